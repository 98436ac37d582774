//! Finds damaged files that a node would ignore at its start, so that checks and backups can report them.

use std::fs;
use std::path::Path;

use serde::de::IgnoredAny;

use crate::row::{Row, Shape};
use crate::{DataDirectory, cluster_files, fees, names};

/// The maximum size of a file that is checked for damage.
const MAX_BYTES: usize = 16 << 20;

/// Returns a message for each damaged or unreadable file that the node would ignore at its start.
pub fn passed_over(data: &DataDirectory, overrides: &Path) -> Vec<String> {
    let fees =
        fees::read(overrides).err().map(|error| format!("changed fee recipients do not count: {error}"));
    let mut found = Vec::from_iter(fees);
    for Row { name, shape, loss: consequence, .. } in names::TABLE.iter().filter(|row| !row.loss.is_empty()) {
        let place = data.path(name);
        let is_directory = *shape == Shape::Directory;
        let paths = match fs::read_dir(&place) {
            Ok(inside) => inside
                .flatten()
                .map(|entry| entry.path())
                .filter(|path| path.extension() == Some("json".as_ref()))
                .collect(),
            Err(_) => vec![place],
        };
        let is_sound = |bytes: Vec<u8>| {
            // The only directories that are checked are those of exits.
            if is_directory {
                serde_json::from_slice::<eth::SignedVoluntaryExit>(&bytes).is_ok()
            } else {
                serde_json::from_slice::<IgnoredAny>(&bytes).is_ok()
            }
        };
        for path in paths {
            // A file that no longer exists is not reported, because a running node may have just deleted it.
            let is_usable = cluster_files::read("the file", &path, "", MAX_BYTES).is_ok_and(is_sound);
            if !is_usable && path.exists() {
                found.push(format!(
                    "{} is damaged or cannot be read, so {consequence}. Put a copy back, or delete it",
                    path.display()
                ));
            }
        }
    }
    found
}
