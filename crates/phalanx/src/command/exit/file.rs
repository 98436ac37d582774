//! Partial and complete exits as files that the operators exchange.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use eth::{PublicKeyBytes, SignedVoluntaryExit};
use serde::{Deserialize, Serialize};

use crate::command::partials;

/// Longest file that is read.
const MAX_BYTES: u64 = 4_096;

/// One operator's signature for an exit.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct PartialExit {
    /// The validator.
    pub(super) public_key: PublicKeyBytes,
    /// The index of the share that signed, from 1.
    pub(super) share_index: u8,
    /// The exit, signed with the share.
    pub(super) signed_exit: SignedVoluntaryExit,
}

impl PartialExit {
    /// Writes `exit-<validator>-share<index>.json`, and replaces an older file of the same share.
    pub(super) fn write(&self, directory: &Path) -> anyhow::Result<PathBuf> {
        let name = format!("exit-{}-share{}.json", self.public_key, self.share_index);
        let older = partials::read::<PartialExit>(&directory.join(&name), "", MAX_BYTES)
            .ok()
            .map(|older| older.signed_exit.message);
        if let Some(older) = older.filter(|older| *older != self.signed_exit.message) {
            eprintln!(
                "warning: this replaces the file for validator {} and epoch {}, whose copies stay valid",
                older.validator_index, older.epoch
            );
        }
        write(directory, &name, self)
    }
}

/// Writes a file completely or not at all. Only its owner can read it: a complete exit, or enough partial ones, end a validator.
pub(super) fn write(directory: &Path, name: &str, content: &impl Serialize) -> anyhow::Result<PathBuf> {
    fs::create_dir_all(directory).with_context(|| format!("cannot make {}", directory.display()))?;
    let path = directory.join(name);
    let json = serde_json::to_vec_pretty(content).context("cannot write JSON")?;
    store::directory::replace_file(&path, &json, 0o600)?;
    if path.metadata().is_ok_and(|file| file.uid() == 0) && crate::ownership::nearest_user(&path).is_some() {
        eprintln!("warning: only root can read {}: pass it on with `chown`", path.display());
    }
    Ok(path)
}

/// The complete exit in this file, if it has one.
pub(super) fn read_complete(path: &Path) -> Option<SignedVoluntaryExit> {
    path.is_file().then(|| partials::read(path, "", MAX_BYTES).ok())?
}

/// Reads the partial exits among these files, and every `exit-*-share*.json` in the directory.
pub(super) fn read_all(
    files: &[PathBuf],
    directory: Option<&Path>,
) -> anyhow::Result<Vec<(PathBuf, PartialExit)>> {
    let mut paths: Vec<PathBuf> =
        files.iter().filter(|path| read_complete(path).is_none()).cloned().collect();
    if let Some(directory) = directory {
        let entries =
            fs::read_dir(directory).with_context(|| format!("cannot read {}", directory.display()))?;
        let found = entries.filter_map(|entry| Some(entry.ok()?.path()));
        let (found, others): (Vec<PathBuf>, Vec<PathBuf>) = found.partition(|path| is_partial_exit(path));
        for path in others.iter().filter(|path| name_of(path).ends_with(".json") && !files.contains(path)) {
            // A complete exit may be kept here for later, so it is published only if it is named.
            let why = match read_complete(path) {
                Some(_) => "it is a complete exit, which `phalanx exit broadcast --from FILE` publishes",
                None => "partial exits are named exit-*-share*.json",
            };
            eprintln!("{}", crate::terminal::one_line(&format!("{} is left out: {why}", path.display())));
        }
        paths.extend(found);
    }
    paths.sort();
    paths.dedup();
    let read = |path: PathBuf| {
        let exit = partials::read(&path, "phalanx exit sign", MAX_BYTES)?;
        Ok((path, exit))
    };
    paths.into_iter().map(read).collect()
}

fn is_partial_exit(path: &Path) -> bool {
    name_of(path).starts_with("exit-") && name_of(path).contains("-share") && name_of(path).ends_with(".json")
}

fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}
