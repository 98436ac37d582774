//! What a backup holds, and which names its files may have.

use std::collections::BTreeMap;

use eth::{Epoch, Root};
use serde::{Deserialize, Serialize};
use store::row::{Backup as Fate, Shape};
use store::{lock_rotation, names};
use zeroize::Zeroizing;

/// The latest format that this release writes and reads. One with other files gets the next number.
pub(super) const FORMAT: u64 = 6;

/// How the note of a dropped exit ends. Format 1 lacks these.
const DROPPED: &str = ".dropped";

/// The files of a change that waits for its switch, beside the ceremony's result. The journal is left out: the result replaces it.
pub(super) const BESIDE_RESULT: [&str; 3] =
    [names::SUGGESTION, lock_rotation::PREVIOUS_LOCK, names::PEER_ADDRESSES];

/// The files of that result which the switch needs, beside the keystores.
pub(super) const IN_RESULT: [&str; 2] = [names::LOCK, names::SIGNING_HISTORY];

/// The first file of the archive.
pub(super) const MANIFEST: &str = "backup.json";

/// The ledger's highest signatures, as an EIP-3076 file. No node imports a file of this name by itself.
pub(super) const LEDGER_HISTORY: &str = "ledger-history.json";

/// The flag that names the file with the passphrase of the keystores.
pub const KEYSTORES_PASSPHRASE: &str = "validator-keys-password-file";

/// The flag that names the file with the token of the keymanager. Format 4 lacks that file.
pub(super) const KEYMANAGER_TOKEN: &str = "switch-keymanager-token-file";

/// The flags that name further files, without which the node would not start or not sign.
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

/// Where the file that this flag names is in a backup, and in a restored directory.
pub fn named_file(flag: &str) -> String {
    format!("{}/{flag}", names::NAMED_FILES)
}

/// Where a file of the ceremony's result is in a backup.
pub(super) fn in_result(name: &str) -> String {
    format!("{}/{}/{name}", names::NEXT, lock_rotation::OUTPUT)
}

/// What a backup says about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub(super) format: u64,
    /// When it was made, in Unix seconds.
    pub made_at: u64,
    /// The hash of its cluster lock.
    pub lock_hash: Root,
    /// The handover that the ledger had promised, if any.
    pub handover: Option<Promise>,
    /// Whether it has all of the node's key shares, and each keystore has opened. Releases up to 0.2.0 neither write nor read this.
    #[serde(default)]
    pub(super) shares_verified: bool,
}

/// A [`slashing::Handover`] in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promise {
    /// The last epoch in which the key shares sign.
    pub last_epoch: Epoch,
    pub(super) slots_per_epoch: std::num::NonZeroU64,
}

/// The content of a backup. It has no `Debug`, because it holds keys.
#[derive(PartialEq, Eq)]
pub struct Backup {
    /// What it says about itself.
    pub manifest: Manifest,
    /// By their paths in the archive, all of which pass [`is_known`]. A restore may add a parcel and its lock.
    pub(super) files: BTreeMap<String, Zeroizing<Vec<u8>>>,
}

impl Backup {
    /// The content of a file.
    pub fn file(&self, name: &str) -> Option<&[u8]> {
        self.files.get(name).map(|bytes| bytes.as_slice())
    }

    /// Replaces the content of a file that the backup has.
    pub fn replace(&mut self, name: &str, bytes: Vec<u8>) {
        if let Some(file) = self.files.get_mut(name) {
            *file = Zeroizing::new(bytes);
        }
    }

    /// Whether it was made between a ceremony and the switch, and so has the next lock with its key shares too.
    pub fn has_next_lock(&self) -> bool {
        self.files.keys().any(|name| name.starts_with(names::NEXT))
    }

    /// The number of its keystores.
    pub fn keystores(&self) -> usize {
        self.files.keys().filter(|name| name.starts_with(names::KEYSTORES) && name.ends_with(".json")).count()
    }
}

/// The first format that has the file or directory of this name. `None` if no backup has it.
fn first_format(name: &str) -> Option<u64> {
    match names::TABLE.iter().find(|row| row.name == name)?.backup {
        Fate::Copied(format) | Fate::Built(format) => Some(format),
        Fate::Omitted | Fate::Rebuilt => None,
    }
}

/// The first format that has all these files, so that as many releases as possible restore the backup.
pub(super) fn format_for<'a>(paths: impl Iterator<Item = &'a String>) -> u64 {
    let since = |path: &String| {
        if *path == named_file(KEYMANAGER_TOKEN) {
            5
        } else if path.ends_with(DROPPED) {
            2
        } else {
            path.split('/').next().and_then(first_format).unwrap_or(1)
        }
    };
    paths.map(since).max().unwrap_or(1)
}

/// Whether a backup can have a file of this path. Nothing else is ever written, so no path leads out of the directory.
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
        Some(_) => false,
        None => {
            let is_file = names::TABLE.iter().any(|row| row.name == path && row.shape == Shape::File);
            (is_file && first_format(path).is_some())
                || path == LEDGER_HISTORY
                || is_plain(path, "deposit-data", ".json")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Earlier releases refuse a backup with a file that their format lacks, so a row that joins the backup needs a new format.
    #[test]
    fn each_format_has_the_files_that_it_was_released_with() {
        let since = |format| {
            let mut names = Vec::from_iter(
                names::TABLE.iter().map(|row| row.name).filter(|name| first_format(name) == Some(format)),
            );
            names.sort_unstable();
            names.join(" ")
        };
        let first = "after-charon builder_registrations_overrides.json chain.json charon-enr-private-key cluster-lock.json exits \
                     former-fee-recipients.json keys-split last-start.toml named-files peer-addresses.json phalanx.toml \
                     signing-history.json validator_keys";
        let third = "lock-ends.json recovery recovery-keys.json shares-begin";
        assert_eq!(
            [1, 2, 3, 4, 5].map(since),
            [first, ".phalanx.next complete-exits", third, "brake-acknowledged.json brake.json", ""]
        );
    }

    #[test]
    fn the_note_of_a_dropped_exit_is_saved_and_needs_format_2() {
        let paths = ["exits/0xab-5.dropped".to_owned()];
        assert!(is_known(&paths[0]));
        assert_eq!(format_for(paths.iter()), 2);
    }

    #[test]
    fn the_files_of_the_brake_are_saved_and_need_format_4() {
        for paths in [["brake.json".to_owned()], ["brake-acknowledged.json".to_owned()]] {
            assert_eq!((is_known(&paths[0]), format_for(paths.iter())), (true, 4));
        }
    }
}
