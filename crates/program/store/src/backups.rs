//! The files in which a node keeps track of its backups. They are in the slashing ledger's directory, and record three things:
//!
//! - the hash of the cluster lock in the latest backup,
//! - whether the node was restored,
//! - whether the operator has confirmed that the cluster has not reshared its keys since the restored backup was taken.

use eth::Root;
use reconfiguration::BackupNeed;

use crate::{DataDirectory, Error, cluster_files, directory, names};

/// The text in [`names::RESTORED`], the file that marks a node as restored from a backup. It explains the file to an operator who opens it.
const RESTORED_TEXT: &str =
    "This node was restored from a backup. It deletes this file when it has made sure that it may sign.\n";

/// Records that a backup was taken while the node's cluster lock had the hash `lock_hash`.
///
/// `with_shares` lists the hash of each cluster lock for which the backup has all of this node's key shares. While a new lock is waiting to
/// replace the current one, the list can include both.
///
/// # Errors
/// A file cannot be written.
pub fn note_backup(data: &DataDirectory, lock_hash: Root, with_shares: &[Root]) -> Result<(), Error> {
    let write = |name, hashes: &[Root]| {
        let lines: Vec<String> = hashes.iter().map(|hash| format!("{hash}\n")).collect();
        // The backup command and the node may run as different users, so the file is readable by all.
        directory::replace_file(&data.path(name), lines.concat().as_bytes(), 0o644)
    };
    write(names::BACKED_UP_SHARES, with_shares)?;
    write(names::LAST_BACKUP, &[lock_hash])
}

/// Whether the latest backup is known to contain all of this node's key shares for the given cluster lock.
pub fn has_shares(data: &DataDirectory, lock_hash: Root) -> bool {
    file_lists_lock(data, names::BACKED_UP_SHARES, lock_hash) == Some(true)
}

/// Returns the reason why the operator should take a backup, or `None` if the latest backup is up to date. `next` is the hash of the
/// cluster lock that the node will switch to.
pub fn due(data: &DataDirectory, lock_hash: Root, next: Option<Root>) -> Option<BackupNeed> {
    let are_newest_shares_backed_up = has_shares(data, next.unwrap_or(lock_hash));
    if are_newest_shares_backed_up {
        return None;
    }
    if next.is_some() {
        return Some(BackupNeed::NewShares);
    }
    // A backup without key shares can still be up to date: with a remote signer, backups never hold shares. So check only that the last
    // backup contains the present cluster lock.
    match file_lists_lock(data, names::LAST_BACKUP, lock_hash) {
        Some(true) => None,
        Some(false) => Some(BackupNeed::NewLock),
        None => Some(BackupNeed::NoBackup),
    }
}

/// Whether the node was restored from a backup, and has since moved on from the backup's cluster lock to a newer one. `lock_hash` is the
/// hash of the current lock.
pub fn has_caught_up(data: &DataDirectory, lock_hash: Root) -> bool {
    // When a backup is restored, the hash of its lock is written to `LAST_BACKUP`. If that hash is not `lock_hash`, the node has switched
    // to another lock after the restore.
    let Some(is_same_lock) = file_lists_lock(data, names::LAST_BACKUP, lock_hash) else { return false };
    data.node_state().is_restored() && !is_same_lock
}

/// Whether `lock_hash` is among the whitespace-separated cluster lock hashes in the data directory's file `file_name`. Returns `None` if
/// the file cannot be read.
fn file_lists_lock(data: &DataDirectory, file_name: &str, lock_hash: Root) -> Option<bool> {
    let content = cluster_files::read("note", &data.path(file_name), "", 1_024).ok()?;
    Some(String::from_utf8_lossy(&content).split_whitespace().any(|hash| hash == lock_hash.to_string()))
}

/// Writes the marker file which shows that the node was restored from a backup. The node then does not sign until it has passed its safety
/// checks.
///
/// Also writes the marker for the doppelganger check, which is one of them.
///
/// # Errors
/// The markers cannot be written.
pub fn mark_restored(data: &DataDirectory) -> Result<(), Error> {
    crate::ledger_setup::write_doppelganger_marker(data)?;
    directory::replace_file(&data.path(names::RESTORED), RESTORED_TEXT.as_bytes(), 0o644)
}

/// Deletes the file which marks that the node was restored from a backup. Also deletes the file in which the operator confirmed that the
/// cluster has not reshared its keys since that backup.
///
/// Errors are ignored. A leftover marker only makes the next start more cautious, and a leftover confirmation expires after a day.
pub fn remove_restored_marker(data: &DataDirectory) {
    let _ = directory::remove_durably(&data.path(names::RESTORED));
    let _ = directory::remove_durably(&data.path(names::SHARES_CONFIRMED));
}

/// Records the operator's confirmation that the cluster has not reshared its keys since the restored backup was taken. Without it, a
/// restored node waits for all peers to confirm its cluster lock. `now` is in Unix seconds.
///
/// # Errors
/// The file cannot be written.
pub fn confirm_shares(data: &DataDirectory, lock_hash: Root, now: u64) -> Result<(), Error> {
    let note = format!("{lock_hash} {now}\n");
    directory::replace_file(&data.path(names::SHARES_CONFIRMED), note.as_bytes(), 0o644)
}

/// Returns when the operator of a restored node confirmed that no resharing has replaced its key shares, in Unix seconds. Returns `None` if
/// no confirmation for the cluster lock `lock_hash` can be read.
pub fn shares_confirmed_at(data: &DataDirectory, lock_hash: Root) -> Option<u64> {
    let note = cluster_files::read("note", &data.path(names::SHARES_CONFIRMED), "", 1_024).ok()?;
    let text = String::from_utf8(note).ok()?;
    let time = text.strip_prefix(&lock_hash.to_string())?;
    time.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_backup_of_the_next_shares_is_due_at_once_and_stays_good_after_the_switch() {
        let place = tempfile::tempdir().expect("a directory");
        let (data, lock, next) = (DataDirectory::at(place.path()), Root([1; 32]), Root([2; 32]));
        note_backup(&data, lock, &[]).expect("written");
        assert!(!has_shares(&data, lock), "it was made without keystores");
        note_backup(&data, lock, &[lock]).expect("written");
        assert_eq!(
            [due(&data, lock, Some(next)), due(&data, next, None)],
            [Some(BackupNeed::NewShares), Some(BackupNeed::NewLock)]
        );
        note_backup(&data, lock, &[lock, next]).expect("written");
        assert_eq!([due(&data, lock, Some(next)), due(&data, next, None)], [None; 2]);
        let note = fs::read_to_string(place.path().join("backed-up-shares")).expect("it is there");
        assert_eq!(note, format!("{lock}\n{next}\n"));
    }

    #[test]
    fn a_confirmation_holds_for_one_lock_and_one_restore() {
        let place = tempfile::tempdir().expect("a directory");
        let (data, lock) = (DataDirectory::at(place.path()), Root([1; 32]));
        confirm_shares(&data, lock, 77).expect("written");
        let note = fs::read_to_string(place.path().join("shares-confirmed")).expect("it is there");
        assert_eq!(note, format!("0x{} 77\n", "01".repeat(32)));
        assert_eq!([lock, Root([2; 32])].map(|lock| shares_confirmed_at(&data, lock)), [Some(77), None]);
        remove_restored_marker(&data);
        assert_eq!(shares_confirmed_at(&data, lock), None);
    }

    #[test]
    fn a_backup_is_due_until_one_has_the_lock() {
        let place = tempfile::tempdir().expect("a directory");
        let (data, lock) = (DataDirectory::at(place.path()), Root([1; 32]));
        assert!(due(&data, lock, None).is_some_and(|why| why == BackupNeed::NoBackup));
        note_backup(&data, lock, &[]).expect("written");
        let note = fs::read_to_string(place.path().join("last-backup")).expect("it is there");
        assert_eq!(note, format!("0x{}\n", "01".repeat(32)));
        assert_eq!(due(&data, lock, None), None);
        assert!(due(&data, Root([2; 32]), None).is_some_and(|why| why == BackupNeed::NewLock));
    }
}
