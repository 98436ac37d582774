//! Partial and complete exits as files that the operators exchange.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use error_help::Explanation;
use eth::{PublicKeyBytes, SignedVoluntaryExit};
use serde::{Deserialize, Serialize};
use store::formats::Format;

use crate::command::partials;
use crate::errors::Help;

/// The maximum size of an exit file, enough for a list with the exits of 65,536 validators.
const MAX_BYTES: usize = 64 << 20;

/// The reason shown when a fully signed exit in the `--from-dir` directory is not used. The operator may be keeping that exit for later. So
/// `phalanx exit broadcast` publishes a fully signed exit only if `--from` names its file.
const KEPT_FOR_LATER: &str =
    "it is a fully signed exit; broadcast it with `phalanx exit broadcast --from FILE`";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct PartialExit {
    pub(super) public_key: PublicKeyBytes,
    /// The 1-based index of the share that signed.
    pub(super) share_index: u8,
    pub(super) signed_exit: SignedVoluntaryExit,
}

impl PartialExit {
    /// Writes `exit-<validator>-share<index>.json`, and replaces an older file of the same share.
    pub(super) fn write(&self, directory: &Path) -> anyhow::Result<PathBuf> {
        let name = format!("exit-{}-share{}.json", self.public_key, self.share_index);
        let path = directory.join(&name);
        if path.symlink_metadata().is_err() {
            return write(directory, &name, self);
        }
        let older = self
            .message_of_same_share(&path)
            .with_context(|| {
                format!(
                    "{} already exists and is not a readable partial exit for this key share",
                    path.display()
                )
            })
            .help("Move the file aside")?;
        if older != self.signed_exit.message {
            eprintln!(
                "warning: replacing the file for validator {} and epoch {}; any copies of it remain valid",
                older.validator_index, older.epoch
            );
        }
        write(directory, &name, self)
    }

    fn message_of_same_share(&self, path: &Path) -> Option<eth::VoluntaryExit> {
        let exits = read(path).ok()?;
        let [(_, only)] = &exits.partial[..] else { return None };
        if (only.public_key, only.share_index) != (self.public_key, self.share_index) {
            return None;
        }
        Some(only.signed_exit.message)
    }
}

/// Writes a fully signed exit to `exit-<validator>.json` in `directory`, and returns the file's path.
///
/// If the file exists, it is overwritten only if it holds an unencrypted exit of the same validator. Any other content is an error, because
/// someone may have put it there on purpose, for example by encrypting the exit.
pub(super) fn write_complete(
    directory: &Path,
    key: &cluster::GroupKey,
    exit: &SignedVoluntaryExit,
) -> anyhow::Result<PathBuf> {
    let name = format!("exit-{key}.json");
    let path = directory.join(&name);
    if path.symlink_metadata().is_ok() {
        let present = read(&path).unwrap_or_default().complete;
        let is_of_validator = matches!(&present[..], [(_, only)] if only.message.validator_index == exit.message.validator_index);
        ensure!(
            is_of_validator,
            Explanation::new(format!(
                "{} already exists and is not a readable exit for this validator",
                path.display()
            ))
            .help("Choose another directory")
        );
    }
    write(directory, &name, exit)
}

/// Writes a file atomically. Only its owner can read it, because a complete exit, or enough partial ones, can exit a validator.
pub(in crate::command) fn write(
    directory: &Path,
    name: &str,
    content: &impl Serialize,
) -> anyhow::Result<PathBuf> {
    fs::create_dir_all(directory)
        .with_context(|| format!("cannot create directory {}", directory.display()))
        .help("choose a directory that you can write to")?;
    let path = directory.join(name);
    let json = serde_json::to_vec_pretty(content).context("cannot write JSON")?;
    store::directory::replace_file(&path, &json, 0o600)?;
    if path.metadata().is_ok_and(|file| file.uid() == 0) && crate::ownership::nearest_user(&path).is_some() {
        eprintln!("warning: only root can read {}; change its owner with `chown`", path.display());
    }
    Ok(path)
}

/// The partial and complete exits read from files, each with its path.
#[derive(Default)]
pub(super) struct Exits {
    pub(super) partial: Vec<(PathBuf, PartialExit)>,
    pub(super) complete: Vec<(PathBuf, SignedVoluntaryExit)>,
}

/// Reads a file that contains either complete or partial exits.
fn read(path: &Path) -> anyhow::Result<Exits> {
    let file = partials::bytes(path, MAX_BYTES)?;
    let mut exits = Exits::default();
    let paths = || std::iter::repeat(path.to_owned());
    match Format::of(&file) {
        Some(Format::COMPLETE_EXIT) => {
            exits.complete.extend(paths().zip(partials::parse(path, &file, Format::COMPLETE_EXIT)?))
        }
        _ => exits.partial.extend(paths().zip(partials::parse(path, &file, Format::PARTIAL_EXIT)?)),
    }
    Ok(exits)
}

pub(super) fn read_all(files: &[PathBuf], directory: Option<&Path>) -> anyhow::Result<Exits> {
    let mut paths = files.to_vec();
    if let Some(directory) = directory {
        let entries =
            fs::read_dir(directory).with_context(|| format!("cannot read {}", directory.display()))?;
        let found = entries.filter_map(|entry| Some(entry.ok()?.path()));
        let (found, others): (Vec<PathBuf>, Vec<PathBuf>) = found.partition(|path| is_partial_exit(path));
        for path in others.iter().filter(|path| name_of(path).ends_with(".json") && !files.contains(path)) {
            let why = if path.is_file() && read(path).is_ok_and(|exits| !exits.complete.is_empty()) {
                KEPT_FOR_LATER
            } else {
                "partial exits are named exit-*-share*.json"
            };
            eprintln!("{}", crate::terminal::one_line(&format!("skipping {}: {why}", path.display())));
        }
        paths.extend(found);
    }
    paths.sort();
    paths.dedup();
    let mut all = Exits::default();
    for path in paths {
        let Exits { partial, complete } = read(&path)?;
        ensure!(
            complete.is_empty() || files.contains(&path),
            "cannot use {}: {KEPT_FOR_LATER}",
            path.display()
        );
        all.partial.extend(partial);
        all.complete.extend(complete);
    }
    Ok(all)
}

fn is_partial_exit(path: &Path) -> bool {
    name_of(path).starts_with("exit-") && name_of(path).contains("-share") && name_of(path).ends_with(".json")
}

fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}
