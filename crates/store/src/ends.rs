//! The file with the proofs that a node's cluster locks have ended. It survives a change of the lock, and is part of backups.

use std::fs;
use std::path::PathBuf;

use change::{Ends, Id, LockSummary};
use cluster::{Artefact, Lock, NodeKey};

use crate::{DataDirectory, Error, cluster_files, directory, ledger_setup, names};

/// The file by which release 0.3.0 marks a change as void, in the directory of its abandoned ceremony.
const VOID: &str = "void";

/// The maximum size of the file of ends. Each change in a cluster of seven operators adds about 3 KiB.
const MAX_BYTES: usize = 16 << 20;

/// Reads what the node knows about the ends of its present and former locks. A missing file gives no ends.
///
/// # Errors
/// The file is there and cannot be read.
pub fn read(data: &DataDirectory, lock: &Lock, key: &NodeKey) -> Result<Ends, Error> {
    let path = data.path(names::ENDS);
    let mut json = Vec::new();
    if ledger_setup::exists(&path)? {
        json = cluster_files::read("the ends of cluster locks", &path, "Delete the link", MAX_BYTES)?;
    }
    let mut ends = Ends::open(LockSummary::of(lock), key.clone(), &json);
    for (id, directory) in abandoned(data) {
        if directory.join(VOID).exists() {
            ends.void(id);
        }
    }
    Ok(ends)
}

/// Returns the ceremonies that the node has given up, each with the directory that keeps its files.
pub fn abandoned(data: &DataDirectory) -> impl Iterator<Item = (Id, PathBuf)> {
    let entries = fs::read_dir(data.path(names::FORMER_LOCKS)).into_iter().flatten().flatten();
    let with_id = |kept: PathBuf| {
        let text = fs::read_to_string(kept.join(names::SUGGESTION)).ok()?;
        let id = Id(text.parse().ok()?);
        Some((id, kept))
    };
    entries.map(|entry| entry.path()).filter_map(with_id)
}

/// Writes the ends of the node's locks to their file.
///
/// # Errors
/// The file cannot be written.
pub fn write(data: &DataDirectory, ends: &Ends) -> Result<(), Error> {
    let path = data.path(names::ENDS);
    directory::replace_file(&path, &ends.to_json(), 0o644)?;
    directory::give_to_owner_of_parent(&path);
    Ok(())
}

/// Returns the file of ends for a new data directory whose lock replaces `replaced`. With that file, the new node recognises peers that
/// still have the old key shares, and can pass on the proof of their end. `earlier` is the operator's old directory, if it has one.
pub fn of_successor(replaced: &Lock, key: &NodeKey, earlier: Option<&DataDirectory>) -> Artefact {
    // A read error is ignored, because it must not keep the new key shares from being stored.
    let known = earlier.and_then(|data| read(data, replaced, key).ok());
    let ends = known.unwrap_or_else(|| Ends::open(LockSummary::of(replaced), key.clone(), &[]));
    Artefact { path: names::ENDS.to_owned(), mode: 0o644, bytes: ends.to_json().into() }
}

/// Also marks the void changes in the way of release 0.3.0, so that they stay void after a downgrade.
///
/// # Errors
/// A note cannot be written.
pub fn note_void_for_older_releases(data: &DataDirectory, ends: &Ends) -> Result<(), Error> {
    for id in ends.void_changes() {
        let known = abandoned(data).find(|(abandoned, _)| abandoned == id).map(|(_, kept)| kept);
        // A restored node lacks the abandoned ceremony's directory, so a new directory is made for the marker.
        let kept =
            known.unwrap_or_else(|| data.path(names::FORMER_LOCKS).join(format!("abandoned-{id}-void")));
        if kept.join(VOID).exists() {
            continue;
        }
        fs::create_dir_all(&kept).map_err(|cause| Error::Write { path: kept.clone(), cause })?;
        directory::give_to_owner_of_parent(&data.path(names::FORMER_LOCKS));
        directory::give_to_owner_of_parent(&kept);
        directory::replace_file(&kept.join(names::SUGGESTION), id.0.to_string().as_bytes(), 0o644)?;
        directory::replace_file(&kept.join(VOID), &[], 0o644)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use eth::Root;

    use super::*;

    #[test]
    fn a_void_change_outlasts_a_release_that_drops_the_field() {
        let place = tempfile::tempdir().expect("a directory");
        let (data, cluster) = (DataDirectory::at(place.path()), crate::fixtures::cluster());
        let known = || read(&data, &cluster.lock, &cluster.nodes[0].key).expect("it is read");
        let (mut ends, id) = (known(), Id(Root([7; 32])));
        ends.void(id);
        for _ in 0..2 {
            note_void_for_older_releases(&data, &ends).expect("it is noted");
        }
        let kept = place.path().join("former-locks/abandoned-07070707-void");
        assert_eq!(abandoned(&data).collect::<Vec<_>>(), [(id, kept.clone())]);
        assert!(kept.join("void").exists() && !data.path(names::ENDS).exists());
        assert_eq!(known().void_changes(), ends.void_changes());
    }
}
