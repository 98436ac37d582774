//! Finds corrupt or unreadable files in a node's data directory, so that checks and backups can report them. Most such files do not prevent
//! the node from starting, so the damage could otherwise go unnoticed.

use std::fs;
use std::path::{Path, PathBuf};

use serde::de::IgnoredAny;

use crate::row::{Row, Shape};
use crate::{DataDirectory, Error, cluster_files, fees, names, prohibitions, replacement_proofs};

/// The maximum number of bytes to read from a file in the data directory when checking it for damage. A larger file is reported as damaged.
const MAX_BYTES: usize = 16 << 20;

/// Returns a message for each damaged or unreadable file that does not prevent the node from starting.
///
/// `fee_overrides` is the file that overrides the lock's fee recipients.
pub fn find_damaged_files(data: &DataDirectory, fee_overrides: &Path) -> Vec<String> {
    let mut messages = Vec::new();
    if let Err(error) = fees::read(fee_overrides) {
        messages.push(format!("fee recipient changes are being ignored: {error}"));
    }
    for Row { name, shape, loss, .. } in names::TABLE {
        // `loss` describes what the node loses if the file is damaged. It is empty for files that need no check.
        if loss.is_empty() {
            continue;
        }
        for path in files_at(data.path(name)) {
            // A running node may have just deleted the file. So do not report a missing file.
            if !is_intact(&path, *shape) && path.exists() {
                messages.push(format!(
                    "{} is corrupt or unreadable, so {loss}. Restore a copy or delete the file",
                    path.display()
                ));
            }
        }
    }
    messages
}

/// Returns a message for each damaged file that prevents the node from starting.
pub fn find_blockers(data: &DataDirectory) -> Vec<String> {
    let errors = [prohibitions::left_lock(data).err(), replacement_proofs::checked_json(data).err()];
    errors.iter().flatten().map(Error::to_string).collect()
}

/// Returns the JSON files in a directory. If the path is not a readable directory, returns the path itself.
fn files_at(path: PathBuf) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(&path) else { return vec![path] };
    let paths = entries.flatten().map(|entry| entry.path());
    paths.filter(|file| file.extension() == Some("json".as_ref())).collect()
}

/// Whether the file at `path` can be read and parsed. `shape` selects the expected format:
///
/// - `Shape::File`: any JSON.
/// - `Shape::Directory`: a signed voluntary exit. This shape means that the file was found in a subdirectory of the data directory, and the
///   only subdirectories that get checked hold exits.
fn is_intact(path: &Path, shape: Shape) -> bool {
    let Ok(bytes) = cluster_files::read("the file", path, "", MAX_BYTES) else { return false };
    match shape {
        Shape::Directory => serde_json::from_slice::<eth::SignedVoluntaryExit>(&bytes).is_ok(),
        Shape::File => serde_json::from_slice::<IgnoredAny>(&bytes).is_ok(),
    }
}
