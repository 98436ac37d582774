//! The contents of a backup: its manifest, its format versions, and the file paths that it may contain.

use std::collections::BTreeMap;

use eth::{Epoch, Root};
use serde::{Deserialize, Serialize};
use store::row::{Backup as Fate, Shape};
use store::{lock_rotation, names};
use zeroize::Zeroizing;

/// The latest backup format version that this release reads and writes. Increment it when the set of files that a backup may contain
/// changes.
pub(super) const FORMAT: u64 = 8;

/// The suffix of the file that marks a voluntary exit as cancelled by the operator. Backups include these files from format version 2 on.
const DROPPED: &str = ".dropped";

/// Three files to back up while a node waits to switch to the result of a key ceremony: the ID of the cluster change, a copy of the lock
/// being replaced, and the new peers' addresses. Both on disk and in the backup, they lie next to the directory with the new lock and
/// keystores.
///
/// The ceremony's journal (its log for resuming after a restart) is not backed up, because the ceremony's result supersedes it.
pub(super) const BESIDE_RESULT: [&str; 3] =
    [names::SUGGESTION, lock_rotation::PREVIOUS_LOCK, names::PEER_ADDRESSES];

/// The files, other than keystores, to back up from the output directory of a cluster change's key ceremony. The node needs them to start
/// using the new cluster lock.
pub(super) const IN_RESULT: [&str; 2] = [names::LOCK, names::SIGNING_HISTORY];

/// The name of the manifest, which is the first file in the archive.
pub(super) const MANIFEST: &str = "backup.json";

/// The name of the backup's EIP-3076 export of the ledger, with each validator's highest signed block and attestation. Only a restore reads
/// it: a starting node never imports a file of this name.
pub(super) const LEDGER_HISTORY: &str = "ledger-history.json";

/// The name of the backup's export of the earnings history, from format version 7 on. A restore builds a new history from it.
pub(super) const EARNINGS_EXPORT: &str = "earnings.jsonl.zst";

/// The name, without the leading `--`, of the command-line flag that gives the path of the keystore passphrase file.
pub const KEYSTORES_PASSPHRASE: &str = "validator-keys-password-file";

/// The name of the command-line option that gives the path of the keymanager API's token file. Backups include that file from backup format
/// version 5 on.
pub(super) const KEYMANAGER_TOKEN: &str = "switch-keymanager-token-file";

/// The names of the command-line flags whose values are paths of passphrase, token or TLS files. The node needs those files in order to
/// start or sign, so a backup includes each one that is configured.
pub const NAMED_FILES: [&str; 8] = [
    KEYSTORES_PASSPHRASE,
    KEYMANAGER_TOKEN,
    "web3signer-ca-file",
    "web3signer-cert-file",
    "web3signer-key-file",
    "vc-tls-cert-file",
    "vc-tls-key-file",
    "vc-tls-client-ca-file",
];

/// Returns the path `named-files/<flag>`, relative to the root of a backup or of a restored data directory.
///
/// Some command-line flags point to a file, such as a passphrase file. A backup stores its copy of such a file at this path.
pub fn named_file(flag: &str) -> String {
    format!("{}/{flag}", names::NAMED_FILES)
}

/// Returns the path inside a backup archive for a key ceremony's output file, such as the new cluster lock. `name` is the file's name.
/// These files belong to a cluster change that has not taken effect yet.
pub(super) fn in_result(name: &str) -> String {
    format!("{}/{}/{name}", names::NEXT, lock_rotation::OUTPUT)
}

/// A backup's metadata, stored as the first file in the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub(super) format: u64,
    /// When the backup was created, in Unix seconds.
    pub made_at: u64,
    pub lock_hash: Root,
    /// The last epoch in which the backed-up key shares may sign before new shares replace them. `None` if the slashing protection database
    /// had no such limit when the backup was made.
    pub handover: Option<Promise>,
    /// True if the backup has all of the node's key shares, and every keystore was decrypted successfully. Releases up to 0.2.0 neither
    /// write nor read this field.
    #[serde(default)]
    pub(super) shares_verified: bool,
}

/// The slashing protection database's commitment to stop signing with the current key shares after an epoch, so that new shares can take
/// over. This is the serialised form of [`slashing::Handover`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promise {
    /// The last epoch in which the backed-up key shares may sign. A key ceremony to replace these shares had set this limit before the
    /// backup was made.
    pub last_epoch: Epoch,
    pub(super) slots_per_epoch: std::num::NonZeroU64,
}

/// The decrypted contents of a backup. It does not implement `Debug`, because it holds keys.
#[derive(PartialEq, Eq)]
pub struct Backup {
    pub manifest: Manifest,
    /// The file contents, keyed by path in the archive. Every path passes [`is_known`].
    ///
    /// During a restore, two files supplied by the operator may be added to this map: a newer cluster lock, and an encrypted copy of the
    /// node's key shares for it.
    pub(super) files: BTreeMap<String, Zeroizing<Vec<u8>>>,
}

impl Backup {
    /// Returns the contents of the file `name`, if the backup has it.
    pub fn file(&self, name: &str) -> Option<&[u8]> {
        self.files.get(name).map(|bytes| bytes.as_slice())
    }

    /// Replaces the contents of the file `name`. Does nothing if the backup has no such file.
    pub fn replace(&mut self, name: &str, bytes: Vec<u8>) {
        if let Some(file) = self.files.get_mut(name) {
            *file = Zeroizing::new(bytes);
        }
    }

    /// Returns the export of the earnings history, if the backup has one.
    pub fn earnings(&self) -> Option<&[u8]> {
        self.file(EARNINGS_EXPORT)
    }

    /// Returns true if the backup was taken after a key ceremony had produced a new cluster lock, but before the node started to use that
    /// lock. The backup then also contains the new lock and its key shares.
    pub fn has_next_lock(&self) -> bool {
        self.files.keys().any(|name| name.starts_with(names::NEXT))
    }

    pub fn keystores(&self) -> usize {
        self.files.keys().filter(|name| name.starts_with(names::KEYSTORES) && name.ends_with(".json")).count()
    }
}

/// Returns true if `path` is allowed in a backup. No other path is ever written, which prevents path traversal.
pub(super) fn is_known(path: &str) -> bool {
    let is_plain = |name: &str, start: &str, end: &str| {
        let is_usual = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        name.len() <= 200 && name.bytes().all(is_usual) && name.starts_with(start) && name.ends_with(end)
    };
    match path.split_once('/') {
        _ if path == names::RECOVERY_SECRET => true,
        Some((names::KEYSTORES, name)) => {
            [".json", ".txt"].iter().any(|end| is_plain(name, "keystore-", end))
        }
        Some((names::EXITS, name)) if is_plain(name, "0x", DROPPED) => true,
        Some((names::EXITS | names::COMPLETE_EXITS, name)) => is_plain(name, "0x", ".json"),
        Some((names::NAMED_FILES, flag)) => NAMED_FILES.contains(&flag),
        Some((names::NEXT, rest)) => match rest.split_once('/') {
            Some((lock_rotation::OUTPUT, name)) => {
                IN_RESULT.contains(&name) || (name.starts_with(names::KEYSTORES) && is_known(name))
            }
            Some((names::EXITS, _)) => is_known(rest),
            _ => BESIDE_RESULT.contains(&rest),
        },
        Some((names::REMOVED_VALIDATORS, rest)) => rest.split_once('/').is_some_and(|(id, name)| {
            let is_keystore = name.starts_with(names::KEYSTORES) && is_known(name);
            let is_id = id.len() == 8 && id.bytes().all(|digit| digit.is_ascii_hexdigit());
            is_id && (is_keystore || [names::LOCK, names::LAST_EPOCH, names::EXPORTS].contains(&name))
        }),
        Some((names::PQ_KEYS, rest)) => rest.split_once('/').is_some_and(|(id, name)| {
            let is_id = id.len() == 64 && id.bytes().all(|digit| digit.is_ascii_hexdigit());
            is_id && [custody::pq_keys::STATE, custody::pq_keys::BACKED_UP].contains(&name)
        }),
        Some(_) => false,
        None => {
            let row = names::TABLE.iter().find(|row| row.name == path && row.shape == Shape::File);
            row.is_some_and(|row| matches!(row.backup, Fate::Copied | Fate::Built))
                || [LEDGER_HISTORY, EARNINGS_EXPORT].contains(&path)
                || is_plain(path, "deposit-data", ".json")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A release refuses a backup with a file that it does not know, so a row that joins the backup needs a new format.
    #[test]
    fn the_format_has_the_files_that_it_was_released_with() {
        let rows = names::TABLE.iter().filter(|row| matches!(row.backup, Fate::Copied | Fate::Built));
        let mut names = Vec::from_iter(rows.map(|row| row.name));
        names.sort_unstable();

        let released = ".phalanx.next after-charon brake-acknowledged.json brake.json builder_registrations_overrides.json \
                        builders.json chain.json charon-enr-private-key cluster-lock.json complete-exits exit-record.json exits \
                        former-fee-recipients.json keys-split keys-watched last-start.toml lock-ends.json named-files \
                        peer-addresses.json phalanx.toml pq-keys recovery recovery-keys.json removed-validators shares-begin signing-history.json \
                        validator_keys";
        assert_eq!((FORMAT, names.join(" ").as_str()), (8, released));
    }

    #[test]
    fn the_files_of_removed_validators_stay_in_their_directory() {
        let is_saved = |path: &str| is_known(&format!("removed-validators/{path}"));

        let saved =
            ["0a1b2c3d/cluster-lock.json", "0a1b2c3d/last-epoch", "0a1b2c3d/validator_keys/keystore-0.txt"];
        assert_eq!(saved.map(is_saved), [true; 3]);

        let others = [
            "../cluster-lock.json",
            "0a1b2c3d/../last-epoch",
            "0a1b2c3d/validator_keys/../keystore-0.txt",
            "last-epoch",
        ];
        assert_eq!(others.map(is_saved), [false; 4]);
    }

    #[test]
    fn the_note_of_a_dropped_exit_is_saved() {
        assert!(is_known("exits/0xab-5.dropped"));
    }
}
