//! The file that stores the operators' signed reports that a cluster lock was replaced by a newer one, for example after a change of
//! operators. These reports prove to a node that still runs the old cluster lock that it is outdated. The file is kept when the lock
//! changes, and is included in backups.

use std::fs;
use std::path::PathBuf;

use cluster::{Artefact, Lock, NodeKey};
use error_help::Explanation;
use reconfiguration::{Id, LockSummary, ReplacementProofs};

use crate::{DataDirectory, Error, cluster_files, directory, ledger_setup, migrations, names};

/// The maximum size of the file with the proofs that locks were replaced. Each change in a cluster of seven operators adds about 3 KiB.
const MAX_BYTES: usize = 16 << 20;

/// Reads the node's record of past cluster changes: the operators' signed statements that a cluster lock was replaced, and the changes that
/// were abandoned. `lock` is the node's current cluster lock. A missing file counts as empty.
///
/// # Errors
/// The file exists but cannot be read or parsed. It cannot be ignored, because it may record that a resharing has replaced the key shares
/// of `lock`.
pub fn read(data: &DataDirectory, lock: &Lock, key: &NodeKey) -> Result<ReplacementProofs, Error> {
    let json = checked_json(data)?;
    let mut proofs = ReplacementProofs::open(LockSummary::of(lock), key.clone(), &json);
    for (id, _) in migrations::void_markers(data) {
        proofs.mark_abandoned(id);
    }
    Ok(proofs)
}

/// Reads the file with the operators' signed statements that earlier cluster locks were replaced. Checks that it is well formed, and
/// returns its bytes. Returns no bytes if the file does not exist.
pub(crate) fn checked_json(data: &DataDirectory) -> Result<Vec<u8>, Error> {
    let path = data.path(names::REPLACEMENT_PROOFS);
    if !ledger_setup::exists(&path)? {
        return Ok(Vec::new());
    }

    // The path exists, so "not found" can only mean a broken symbolic link.
    let advice_if_not_found = "Delete the symlink";
    let json =
        cluster_files::read("the list of replaced cluster locks", &path, advice_if_not_found, MAX_BYTES)?;
    ReplacementProofs::check_form(&json).map_err(|why| Error::Invalid {
        what: "list of replaced cluster locks",
        path,
        why: Explanation::new(why).help("Restore a copy").help(
            "If you have no copy, delete the file, but only after the other operators confirm that this node has the latest cluster lock",
        ),
    })?;
    Ok(json)
}

/// Returns the key ceremonies that the node has abandoned. Each is given as the ID of the cluster change that it was to carry out, and the
/// directory that holds its files.
pub fn abandoned(data: &DataDirectory) -> impl Iterator<Item = (Id, PathBuf)> {
    // A directory or an entry that cannot be read is skipped.
    let listing = fs::read_dir(data.path(names::PREVIOUS_LOCKS)).ok();
    let entries = listing.into_iter().flat_map(|entries| entries.filter_map(Result::ok));
    // The archive has directories for previous locks and for abandoned ceremonies. Only ceremonies have a file with a suggestion ID, so
    // skip directories without that file.
    let with_id = |directory: PathBuf| {
        let text = fs::read_to_string(directory.join(names::SUGGESTION)).ok()?;
        let id = Id(text.parse().ok()?);
        Some((id, directory))
    };
    entries.map(|entry| entry.path()).filter_map(with_id)
}

/// Stores the operators' signed statements that prove that this node's earlier cluster locks have been replaced by newer ones.
///
/// # Errors
/// The file cannot be written.
pub fn write(data: &DataDirectory, proofs: &ReplacementProofs) -> Result<(), Error> {
    let path = data.path(names::REPLACEMENT_PROOFS);
    directory::replace_file(&path, &proofs.to_json(), 0o644)?;
    directory::give_to_owner_of_parent(&path);
    Ok(())
}

/// Builds the file that lists the cluster's earlier locks, with the operators' signed statements that each was replaced. The file goes into
/// the node's new data directory after a cluster change has replaced `old_lock`. `key` is the node's identity key, which is needed to load
/// the statements.
///
/// The statements are copied from `old_directory`, and are omitted if it is `None` or unreadable. `old_lock` is always listed, so that the
/// node recognises peers that still use it.
pub fn of_successor(old_lock: &Lock, key: &NodeKey, old_directory: Option<&DataDirectory>) -> Artefact {
    // The caller stores this file together with the new key shares, and a read error must not prevent that. So on an error, start without
    // proofs.
    let known = old_directory.and_then(|data| read(data, old_lock, key).ok());
    let proofs =
        known.unwrap_or_else(|| ReplacementProofs::open(LockSummary::of(old_lock), key.clone(), &[]));
    Artefact { path: names::REPLACEMENT_PROOFS.to_owned(), mode: 0o644, bytes: proofs.to_json().into() }
}

#[cfg(test)]
mod tests {
    use eth::Root;

    use super::*;

    #[test]
    fn a_damaged_file_is_refused_with_its_line() {
        let place = tempfile::tempdir().expect("a directory");
        let (data, cluster) = (DataDirectory::at(place.path()), fixtures::cluster());
        for damaged in ["", "[{", "{}"] {
            fs::write(data.path(names::REPLACEMENT_PROOFS), damaged).expect("written");
            let error = read(&data, &cluster.lock, &cluster.nodes[0].key).expect_err("it is refused");
            let said = error.to_string();
            assert!(said.contains(names::REPLACEMENT_PROOFS) && said.contains("line 1"), "{said}");
            assert_eq!(crate::damage::find_blockers(&data), [said]);
        }
    }

    #[test]
    fn a_report_that_no_longer_fits_its_signature_is_refused() {
        let place = tempfile::tempdir().expect("a directory");
        let (data, cluster) = (DataDirectory::at(place.path()), fixtures::cluster());
        let known = || read(&data, &cluster.lock, &cluster.nodes[0].key);
        let mut proofs = known().expect("no file is no error");
        assert!(proofs.report(reconfiguration::Replacement {
            last_epoch: Some(eth::Epoch(1_234_567)),
            id: Id(Root([7; 32]))
        }));
        let json = String::from_utf8(proofs.to_json()).expect("JSON is text");

        fs::write(data.path(names::REPLACEMENT_PROOFS), &json).expect("written");
        assert_eq!(known().expect("it is intact").to_json(), json.as_bytes());

        fs::write(data.path(names::REPLACEMENT_PROOFS), json.replace("1234567", "1234568")).expect("written");
        let said = known().expect_err("it is refused").to_string();
        assert!(
            said.contains(names::REPLACEMENT_PROOFS) && said.contains("operator 0 is missing its signature"),
            "{said}"
        );
    }
}
