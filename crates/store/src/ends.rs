//! The file with the ends of a node's locks. It outlives every switch, and backups have it.

use std::fs;
use std::path::PathBuf;

use change::{Ends, Id, LockSummary};
use cluster::{Artefact, Lock, NodeKey};

use crate::{DataDirectory, Error, cluster_files, directory, ledger_setup, names};

/// With this file in the directory of an abandoned ceremony, release 0.3.0 has noted that the change is void.
const VOID: &str = "void";

/// The longest file. A change of seven operators adds about 3 KiB.
const MAX_BYTES: usize = 16 << 20;

/// What the node with this ledger, lock and key has stored.
///
/// # Errors
/// The file is there and cannot be read.
pub fn read(data: &DataDirectory, lock: &Lock, key: &NodeKey) -> Result<Ends, Error> {
    let path = data.path(names::ENDS);
    let read = || cluster_files::read("the ends of cluster locks", &path, "Delete the link", MAX_BYTES);
    let json = if ledger_setup::exists(&path)? { Some(read()?) } else { None };
    let mut ends = Ends::open(LockSummary::of(lock), key.clone(), &json.unwrap_or_default());
    abandoned(data).filter(|(_, kept)| kept.join(VOID).exists()).for_each(|(id, _)| ends.void(id));
    Ok(ends)
}

/// The ceremonies that the node has given up, each with the directory that keeps its files.
pub fn abandoned(data: &DataDirectory) -> impl Iterator<Item = (Id, PathBuf)> {
    let entries = fs::read_dir(data.path(names::FORMER_LOCKS)).into_iter().flatten().flatten();
    let with_id = |kept: PathBuf| {
        Some((Id(fs::read_to_string(kept.join(names::SUGGESTION)).ok()?.parse().ok()?), kept))
    };
    entries.map(|entry| entry.path()).filter_map(with_id)
}

/// Stores them.
///
/// # Errors
/// The file cannot be written.
pub fn write(data: &DataDirectory, ends: &Ends) -> Result<(), Error> {
    let path = data.path(names::ENDS);
    directory::replace_file(&path, &ends.to_json(), 0o644).map(|()| directory::give_to_owner_of_parent(&path))
}

/// The file for the directory of a node whose lock replaces this one. The node then knows that a peer with earlier shares is behind it, and
/// can pass the proof of their end on. `earlier` is the operator's old directory, which a newcomer lacks.
pub fn of_successor(replaced: &Lock, key: &NodeKey, earlier: Option<&DataDirectory>) -> Artefact {
    // A file that cannot be read must not keep the new key shares from being stored.
    let known = earlier.and_then(|data| read(data, replaced, key).ok());
    let ends = known.unwrap_or_else(|| Ends::open(LockSummary::of(replaced), key.clone(), &[]));
    Artefact { path: names::ENDS.to_owned(), mode: 0o644, bytes: ends.to_json().into() }
}

/// Notes the void changes also where release 0.3.0 looks for them, so that going back to it revives none.
///
/// # Errors
/// A note cannot be written.
pub fn note_void_for_older_releases(data: &DataDirectory, ends: &Ends) -> Result<(), Error> {
    for id in ends.void_changes() {
        let known = abandoned(data).find(|(abandoned, _)| abandoned == id).map(|(_, kept)| kept);
        // A restored node lacks the directory of the ceremony.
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
