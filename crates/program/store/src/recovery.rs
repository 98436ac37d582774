//! Reads and writes the two files that let a node restored from an old backup recover its current key shares.
//!
//! `recovery-keys.json` holds a public *recovery key* for each backup, and the backup holds the private key. The node encrypts its current
//! shares to these keys and stores the result with its peers, where a restored node can fetch it.
//!
//! `shares-begin` records when the current shares replaced the previous ones. A restored node compares this epoch with that of the shares
//! that a peer offers. The shares with the later epoch are newer.

use cluster::Lock;
use eth::Epoch;
use reconfiguration::share_bundle::Generation;
pub use reconfiguration::share_bundle::{RecoveryKey, RecoveryKeys};

use crate::{DataDirectory, Error, cluster_files, directory, json_file, names};

/// The maximum size in bytes of the two files that this module reads: the list of recovery keys, and the record of when the current key
/// shares took over.
const MAX_BYTES: usize = 64 << 10;

/// Reads the public recovery keys of the node's backups, one per backup. The node encrypts its key shares to these keys, so that a node
/// restored from a backup can decrypt shares that were created after the backup.
///
/// Returns no keys if the file is missing or damaged. The node then reminds its operator to create a new backup.
pub fn read_keys(data: &DataDirectory) -> RecoveryKeys {
    json_file::read_if_intact(&data.path(names::RECOVERY_KEYS), MAX_BYTES).unwrap_or_default()
}

/// Stores the public recovery keys of the node's backups. Each backup holds the private half of one recovery key.
///
/// A resharing makes the shares in a backup obsolete. So the node encrypts its new shares to the recovery keys, and gives that copy to its
/// peers. A node restored from the backup can then fetch and decrypt the copy.
///
/// # Errors
/// The file cannot be written.
pub fn write_keys(data: &DataDirectory, keys: &RecoveryKeys) -> Result<(), Error> {
    directory::replace_file(&data.path(names::RECOVERY_KEYS), &keys.to_json(), 0o644)
}

/// Records in the file `shares-begin` when the key shares of `lock` start signing. `last_old_epoch` is the last epoch of the previous
/// shares, and the new shares sign from the epoch after it.
///
/// The recorded epoch orders a cluster's locks: a later epoch means a newer lock. Adding validators keeps the shares and the epoch, so on a
/// tie, the lock with more validators is newer.
pub(crate) fn note_begin(data: &DataDirectory, lock: &Lock, last_old_epoch: Epoch) -> Result<(), Error> {
    let note = format!("{} {last_old_epoch}\n", lock.shares_hash());
    directory::replace_file(&data.path(names::SHARES_BEGIN), note.as_bytes(), 0o644)
}

/// Returns the position of `lock` in the cluster's sequence of cluster locks. Comparing two such [`Generation`] values shows which lock is
/// newer.
///
/// Every new lock either replaces the key shares or adds validators. So locks are ordered by the epoch at which their key shares replaced
/// the previous ones, then by their number of validators. The epoch is read from the file `names::SHARES_BEGIN`.
pub fn generation(data: &DataDirectory, lock: &Lock) -> Generation {
    let note = cluster_files::read("note", &data.path(names::SHARES_BEGIN), "", MAX_BYTES);
    parse_generation(&note.unwrap_or_default(), lock)
}

/// Returns the data that places `lock` in its cluster's history. Of two locks, the one whose key shares started signing later is newer.
///
/// `content` is the content of the file [`names::SHARES_BEGIN`], which records when the shares started. The content is ignored if it is
/// invalid, or was written for other key shares than those of `lock`.
pub fn parse_generation(content: &[u8], lock: &Lock) -> Generation {
    // Format: `<shares hash> <last epoch of the previous shares>`. The epoch is ignored unless the hash matches the shares in `lock`.
    let text = String::from_utf8_lossy(content);
    let after_hash = text.strip_prefix(&lock.shares_hash().to_string());
    let last_old_epoch = after_hash.and_then(|number| number.trim().parse().ok());
    Generation::of(lock, last_old_epoch.map(Epoch))
}

#[cfg(test)]
mod tests {
    use eth::Root;

    use super::*;

    #[test]
    fn bundles_are_for_the_first_and_the_latest_backups_of_other_locks() {
        let mut keys = RecoveryKeys::default();
        (0..20).for_each(|number| keys.add(RecoveryKey { recipient: number.to_string(), lock: Root::ZERO }));
        assert_eq!(keys.recipients(Root([1; 32]), false)[..3], ["0", "5", "6"]);
        assert_eq!([false, true].map(|has_bundle| keys.recipients(Root::ZERO, has_bundle).len()), [0, 16]);
    }
}
