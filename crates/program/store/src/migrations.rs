//! Brings the data directory of an earlier release up to date. No other module knows what those releases wrote.
//!
//! Every command converts what it reads in memory, so it also works beside a running 0.8.0 node, and in a read-only directory. Only a
//! starting node writes the result, and only if no other process holds the ledger. It takes these steps, each of which can be repeated
//! after a crash:
//!
//! 1. [`upgrade_ledger`] raises the ledger's schema version. From then on, 0.8.0 and earlier refuse to start.
//! 2. [`Migration::commit`] rewrites `phalanx.toml`, then `last-start.toml`, and then records the directory's version.
//! 3. [`absorb_void_markers`] moves the markers of abandoned changes into the replacement proofs.

mod kept_flags;
mod marked_lines;
mod settings;
mod start;
#[cfg(test)]
mod tests;

use std::fs;
use std::path::{Path, PathBuf};

use error_help::Explanation;
use reconfiguration::{Id, ReplacementProofs};

pub(crate) use self::kept_flags::{KeptFlags, complete_last_start};
pub use self::settings::{Migration, for_restore};
pub use self::start::Start;
use crate::{DataDirectory, Error, cluster_files, directory, names, prohibitions, replacement_proofs};

/// The version of an up-to-date directory. Releases up to 0.8.0 recorded none.
const VERSION: u32 = 1;

/// The file with which 0.3.0 marked an abandoned change, among the archived files of its ceremony. Releases up to 0.8.0 wrote it too.
const VOID: &str = "void";

fn version_of(directory: &Path) -> u32 {
    let bytes = cluster_files::read("version file", &directory.join(names::VERSION), "", 64);
    String::from_utf8_lossy(&bytes.unwrap_or_default()).trim().parse().unwrap_or(0)
}

fn is_current(directory: &Path) -> bool {
    version_of(directory) >= VERSION
}

/// Checks that this release can start a node in the directory.
///
/// # Errors
/// A later release has migrated it.
pub fn require_known_version(directory: &Path) -> Result<(), Error> {
    let found = version_of(directory);
    if found <= VERSION {
        return Ok(());
    }

    let why =
        Explanation::new(format!("it has version {found}, but this release supports version {VERSION}"));
    Err(cluster_files::invalid("data directory", directory, why.help("upgrade Phalanx")))
}

/// Makes earlier releases refuse the ledger before any other file changes. Errors are left for the opening of the ledger to report.
pub fn upgrade_ledger(data: &DataDirectory) {
    if !is_current(&data.lock().with_file_name("")) {
        let _ = custody::SqliteStore::upgrade(data.ledger());
    }
}

/// Escapes the DEL characters that early releases copied from other operators' addresses into config files, which TOML forbids.
pub fn escape_del(text: &str) -> String {
    text.replace('\u{7f}', "\\u007f")
}

/// Returns the directory in which 0.1.0 kept a set-up that has not finished, if there is one.
pub fn set_up_beside(data: &Path) -> Option<PathBuf> {
    let beside = data.with_file_name(format!("{}-setup", data.file_name()?.to_string_lossy()));
    let is_begun =
        [names::FIRST_OPERATOR, names::INVITED_OPERATOR].iter().any(|name| beside.join(name).exists());
    is_begun.then_some(beside)
}

pub(crate) fn void_markers(data: &DataDirectory) -> impl Iterator<Item = (Id, PathBuf)> {
    let markers = replacement_proofs::abandoned(data).map(|(id, ceremony)| (id, ceremony.join(VOID)));
    markers.filter(|(_, marker)| prohibitions::is_set(marker))
}

/// Replaces the markers of abandoned changes by entries in the file of the proofs, which backups include. `proofs` must come from
/// [`replacement_proofs::read`].
///
/// # Errors
/// A file cannot be written. The markers then still count.
pub fn absorb_void_markers(data: &DataDirectory, proofs: &ReplacementProofs) -> Result<(), Error> {
    let markers = Vec::from_iter(void_markers(data));
    if !markers.is_empty() {
        replacement_proofs::write(data, proofs)?;
    }
    markers.iter().try_for_each(|(_, marker)| directory::remove_durably(marker))
}

fn record_version(directory: &Path) -> Result<(), Error> {
    let path = directory.join(names::VERSION);
    directory::replace_file(&path, format!("{VERSION}\n").as_bytes(), 0o644)?;
    directory::give_to_owner_of_parent(&path);
    Ok(())
}

/// Returns why the node must not rewrite this config file, if it exists.
fn why_not_writable(path: &Path) -> Option<&'static str> {
    let metadata = path.symlink_metadata().ok()?;

    // Other nodes may share a link's target. And a rename would replace a file that the operator has write-protected.
    if !metadata.is_file() {
        return Some("it is not a regular file");
    }
    let is_writable = fs::OpenOptions::new().write(true).open(path).is_ok();
    (!is_writable || metadata.permissions().readonly()).then_some("it is read-only")
}
