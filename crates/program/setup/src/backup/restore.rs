//! Recreates a node's data directory from a backup.

use std::path::Path;

use cluster::{GroupKey, Lock, NodeKey, NodePublicKey};
use custody::{Owner, SqliteStore};
use slashing::{Handover, Interchange, Ledger, Strategy};
use store::lock_rotation::{self, LockRotation, own_shares};
use store::{DataDirectory, backups, directory, names};

use super::content::{Backup, EARNINGS_EXPORT, LEDGER_HISTORY, in_result};
use super::error::Error;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The node's zero-based operator index.
    pub operator: usize,
    pub validators: usize,
}

/// Atomically restores the backup into the directory `place`, which must be empty or not exist. The node is marked as restored, so it signs
/// no attestations or blocks until it has checked that its key shares are still current (docs/protocol/rollback-check.md).
///
/// # Errors
/// Fails if the backup is incomplete or inconsistent, or if the directory is not empty or cannot be written.
pub fn restore(backup: &Backup, place: &Path) -> Result<Restored, Error> {
    let (lock, node) = backup.membership()?;
    let share = lock.share_index(&node).map_err(|_| damaged(names::PRIVATE_KEY))?;
    let next = if backup.has_next_lock() {
        Some(next_lock(backup, &lock, &node).ok_or_else(|| damaged(names::NEXT))?)
    } else {
        None
    };
    let is_whole = backup.manifest.shares_verified && backup.keystores() >= lock.validators.len();
    let with_shares: Vec<_> = if is_whole {
        [&lock].into_iter().chain(&next).map(|lock| lock.lock_hash).collect()
    } else {
        Vec::new()
    };
    let history = match backup.file(LEDGER_HISTORY) {
        Some(json) => Some(Interchange::parse(json).map_err(|_| damaged(LEDGER_HISTORY))?),
        // The node had not started yet.
        None if backup.file(names::SIGNING_HISTORY).is_some() && backup.manifest.handover.is_none() => None,
        None => return Err(damaged(LEDGER_HISTORY)),
    };
    let files =
        backup.files.iter().filter(|(name, _)| ![LEDGER_HISTORY, EARNINGS_EXPORT].contains(&name.as_str()));
    directory::write_tree(place, files.map(|(name, bytes)| (name.as_str(), bytes.as_slice())), |draft| {
        let data = DataDirectory::at(draft);
        history.map_or(Ok(()), |history| write_ledger(data.ledger(), backup, &history))?;
        backups::mark_restored(&data)?;
        if next.is_some() {
            LockRotation::of(&data).mark_recovered()?;
        }
        backups::note_backup(&data, lock.lock_hash, &with_shares)
    })?;
    Ok(Restored { operator: usize::from(share.number() - 1), validators: lock.validators.len() })
}

impl Backup {
    pub(super) fn membership(&self) -> Result<(Lock, NodePublicKey), Error> {
        let lock = self.file(names::LOCK).and_then(|json| Lock::parse(json).ok());
        let lock = lock
            .filter(|lock| lock.lock_hash == self.manifest.lock_hash)
            .ok_or_else(|| damaged(names::LOCK))?;
        let text = self.file(names::PRIVATE_KEY).and_then(|bytes| cluster::text::decode(bytes).ok());
        let node = text.and_then(|text| Some(NodeKey::from_text(&text).ok()?.public_key()));
        let node = node.ok_or_else(|| damaged(names::PRIVATE_KEY))?;
        Ok((lock, node))
    }
}

fn damaged(name: &str) -> Error {
    Error::Damaged(format!("{name} is missing or belongs to a different node"))
}

/// Returns the cluster lock that was about to replace `lock` when the backup was made. Returns `None` if there is none, or if the backup is
/// missing anything that this node needs to switch to it.
fn next_lock(backup: &Backup, lock: &Lock, node: &NodePublicKey) -> Option<Lock> {
    let beside = |name: &str| backup.file(&format!("{}/{name}", names::NEXT));
    let next = Lock::parse(backup.file(&in_result(names::LOCK))?).ok()?;
    Interchange::parse(backup.file(&in_result(names::SIGNING_HISTORY))?).ok()?;
    let directory = in_result(names::KEYSTORES);
    let keystores =
        backup.files.keys().filter(|name| name.starts_with(&directory) && name.ends_with(".json"));
    let is_whole = beside(names::SUGGESTION).is_some()
        && Lock::parse(beside(lock_rotation::PREVIOUS_LOCK)?).ok()?.lock_hash == lock.lock_hash
        && next.share_index(node).is_ok()
        && keystores.count() >= own_shares(&next, node).difference(&own_shares(lock, node)).count();
    if is_whole { Some(next) } else { None }
}

/// Creates the restored slashing protection database from `history`, the backup's export of the old database.
///
/// Only validators that appear in `history` are registered. For any other validator, the operator must still import a signing history or
/// declare that it has never signed.
fn write_ledger(path: &Path, backup: &Backup, history: &Interchange) -> Result<(), store::Error> {
    let owner = Owner {
        genesis_validators_root: history.metadata.genesis_validators_root,
        lock_hash: backup.manifest.lock_hash,
        validators: history.keys().into_iter().map(GroupKey).collect(),
    };
    let failed = |cause| store::Error::LedgerRules { path: path.to_owned(), cause };
    let mut ledger = Ledger::open(SqliteStore::create(path, &owner)?).map_err(failed)?;
    // The promise comes first: a ledger refuses it once it has later signatures, which an import may have added to the old one.
    if let Some(promise) = backup.manifest.handover {
        let handover =
            Handover { last_epoch: promise.last_epoch, slots_per_epoch: promise.slots_per_epoch.get() };
        ledger.promise_handover(handover).map_err(failed)?.expect("an empty ledger has signed nothing");
    }
    ledger.import(history, Strategy::Minimal).map(drop).map_err(failed)
}
