//! The file of the slashing protection database (the *ledger*): an SQLite database for one process, with one disk sync for each commit.
//!
//! The record of a message must survive a power loss once the message may be signed. So a commit returns only after the write-ahead log is
//! synced (`journal_mode=WAL`, `synchronous=FULL`). Opening fails unless the file is intact and belongs to this node. An empty database is
//! created only on explicit request.

mod access;
mod digest;
mod handover;
mod open;
mod rows;
mod schema;
mod wal;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cluster::GroupKey;
use eth::Root;
use rusqlite::{Connection, TransactionBehavior, params};
use slashing::{Batch, Contents, Floor, Handover, Record, Signable, Store, StoreError};

use access::Lock;
use digest::{Digest, Row};
pub(crate) use open::sync_directory_of;
use rows::Validator;
use schema::{floor_to_columns, root_of, sql_number};

use crate::Error;

/// The network and the cluster that a slashing protection database belongs to.
#[derive(Clone, Debug)]
pub struct Owner {
    /// The genesis validators root, which identifies the network.
    pub genesis_validators_root: Root,
    /// The hash of the node's cluster lock. The database stores it to detect that the lock has changed. Such a change alone does not
    /// invalidate the signing history.
    pub lock_hash: Root,
    /// The validators in the cluster lock.
    pub validators: Vec<GroupKey>,
}

/// An open slashing protection database, stored in an SQLite file. The file stays locked until this value is dropped.
///
/// The methods block while they wait for the disk. After a failed commit, all methods fail. To recover, drop this value and reopen the
/// file, which checks and syncs whatever has reached the disk.
#[derive(Debug)]
pub struct SqliteStore {
    connection: Connection,
    path: PathBuf,
    genesis_validators_root: Root,
    lock_hash: Root,
    digest: Digest,
    validators: BTreeMap<GroupKey, Validator>,
    handover: Option<Handover>,
    /// The slashing protection records, as read when the file was opened. They stay here until `Store::load` hands them to the caller.
    contents: Option<Contents>,
    added: Vec<GroupKey>,
    previous_lock: Option<Root>,
    is_broken: bool,
    /// The lock file, or `None` on a read-only disk. This field comes last, so that the lock is released after SQLite has closed the file.
    lock: Option<Lock>,
}

impl SqliteStore {
    /// Creates an empty ledger for its owner. The file appears complete or not at all.
    ///
    /// # Errors
    /// A file exists at that path (a ledger is never overwritten), another process has it open, or the disk fails.
    pub fn create(path: &Path, owner: &Owner) -> Result<SqliteStore, Error> {
        open::create(path, owner)
    }

    /// Opens an existing slashing protection database for the network and cluster that `owner` describes. Adds any of `owner.validators`
    /// that are not in the file yet.
    ///
    /// # Errors
    ///
    /// - The file is missing. To start without history, use [`create`](SqliteStore::create).
    /// - The file is not an intact slashing protection database, or belongs to another network, cluster or release.
    /// - The file was last used with another cluster lock, and stores an expiry epoch for that lock's key shares ([`Error::OtherShares`]).
    ///   The expiry applies to the whole file, so it would stop the shares of `owner` too. A file without an expiry may move to another
    ///   lock of the same cluster.
    /// - Another process has the file open, or the disk fails.
    pub fn open(path: &Path, owner: &Owner) -> Result<SqliteStore, Error> {
        open::open(path, Some(owner))
    }

    /// Opens the ledger, or creates it if there is none. The caller must check that it is safe to start with an empty ledger.
    ///
    /// # Errors
    /// The errors of [`open`](SqliteStore::open) for an existing file, and of [`create`](SqliteStore::create) for a new file.
    pub fn open_or_create(path: &Path, owner: &Owner) -> Result<SqliteStore, Error> {
        if path.try_exists().map_err(|error| Error::io(path, "look for", error))? {
            SqliteStore::open(path, owner)
        } else {
            SqliteStore::create(path, owner)
        }
    }

    /// Opens a slashing protection database to export or show it, without checking which network and cluster it belongs to. The disk may be
    /// mounted read-only.
    ///
    /// # Errors
    /// The errors of [`open`](SqliteStore::open), except for those about the wrong network, cluster or cluster lock.
    pub fn open_unowned(path: &Path) -> Result<SqliteStore, Error> {
        open::open(path, None)
    }

    /// Copies the ledger into memory, checks the copy and returns its contents. Writes nothing, and works while a node has the file open.
    ///
    /// # Errors
    /// The errors of [`open`](SqliteStore::open) that concern the file's content.
    pub fn examine(path: &Path, owner: Option<&Owner>) -> Result<Contents, Error> {
        open::examine(path, owner)
    }

    /// Checks that no file is in the way of a new ledger.
    ///
    /// # Errors
    /// A ledger or a write-ahead log already exists at `path`.
    pub fn require_no_ledger_files(path: &Path) -> Result<(), Error> {
        open::require_no_ledger_files(path)
    }

    /// Raises the ledger's schema version, as opening it for a node does.
    ///
    /// # Errors
    /// The ledger is missing, in use or damaged, or cannot be written.
    pub fn upgrade(path: &Path) -> Result<(), Error> {
        open::upgrade(path)
    }

    /// Whether a process currently has the slashing protection database at `path` open.
    pub fn is_in_use(path: &Path) -> bool {
        // The `.lock` file is beside the real ledger file, so resolve symbolic links.
        let path = &path.canonicalize().unwrap_or_else(|_| path.to_owned());
        access::beside(path, ".lock").exists() && matches!(Lock::take(path), Err(Error::LedgerInUse { .. }))
    }

    /// Returns the path of the ledger file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the hash of the cluster lock that this slashing protection database was last used with.
    pub fn lock_hash(&self) -> Root {
        self.lock_hash
    }

    /// Returns the validators from the cluster lock that were not in the database file, and so were added when it was opened. They start
    /// without a signing history.
    pub fn added(&self) -> &[GroupKey] {
        &self.added
    }

    /// Returns the hash of the cluster lock that the slashing protection database was used with before, if it has now been opened with a
    /// different one. Otherwise returns `None`.
    pub fn previous_lock(&self) -> Option<Root> {
        self.previous_lock
    }

    fn require_intact(&self) -> Result<(), StoreError> {
        if self.is_broken {
            let path = self.path.display();
            return Err(StoreError::new(format!(
                "an earlier write to {path} failed: reopen the slashing DB"
            )));
        }
        Ok(())
    }

    /// Runs `write` in one transaction. If the transaction fails, the store stays marked as broken and refuses further operations.
    fn change(
        &mut self,
        write: impl FnOnce(&Connection, &mut State<'_>) -> rusqlite::Result<()>,
    ) -> Result<(), StoreError> {
        self.require_intact()?;
        // Set `is_broken` before the write, so that it stays set after an error or a panic.
        self.is_broken = true;
        let done = self.transact(write);
        done.map_err(|error| {
            StoreError::caused(format!("cannot write {}: {error}", self.path.display()), error)
        })?;
        self.is_broken = false;
        Ok(())
    }

    /// Runs `change` and stores the updated checksum of all rows (`ledger.digest`) in the same transaction.
    fn transact(
        &mut self,
        change: impl FnOnce(&Connection, &mut State<'_>) -> rusqlite::Result<()>,
    ) -> rusqlite::Result<()> {
        let SqliteStore { connection, digest, validators, handover, .. } = self;
        let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
        let mut state = State { digest, validators, handover };
        change(&transaction, &mut state)?;
        transaction.prepare_cached("UPDATE ledger SET digest = ?1")?.execute([&digest.0[..]])?;
        transaction.commit()
    }
}

impl Store for SqliteStore {
    fn load(&mut self) -> Result<Contents, StoreError> {
        self.require_intact()?;
        match self.contents.take() {
            Some(contents) => Ok(contents),
            None => self.read_all().map_err(|error| StoreError::caused(error.to_string(), error)),
        }
    }

    /// Writes the batch in one transaction: new validators, lower bounds for signing, records of signed messages, and any change to the key
    /// shares' expiry epoch.
    fn commit(&mut self, batch: &Batch) -> Result<(), StoreError> {
        // The write makes the cached contents outdated.
        self.contents = None;
        self.change(|connection, state| {
            batch.validators.iter().try_for_each(|key| state.add_validator(connection, *key))?;
            batch.floors.iter().try_for_each(|(key, floor)| state.set_floor(connection, key, floor))?;
            batch.records.iter().try_for_each(|(key, record)| state.append(connection, key, record))?;
            if let Some(change) = batch.handover {
                state.change_handover(connection, change)?;
            }
            Ok(())
        })
    }

    /// Stores each validator's new lower bounds for signing (its `Floor`), and deletes the records of signed blocks and attestations below
    /// those bounds.
    fn compact(&mut self, floors: &[(GroupKey, Floor)]) -> Result<(), StoreError> {
        // The write makes the cached contents outdated.
        self.contents = None;
        self.change(|connection, state| {
            floors.iter().try_for_each(|(key, floor)| state.set_floor(connection, key, floor))?;
            state.delete_below_floors(connection)
        })?;
        // Merge the deletions into the database, and begin a new write-ahead log. Do this now, so that it does not delay a duty later.
        self.start_log()
    }
}

impl Drop for SqliteStore {
    fn drop(&mut self) {
        // A store without a lock file cannot write to the disk. Either the disk is read-only, or the store is an in-memory copy.
        let can_write_to_disk = self.lock.is_some();
        if self.is_broken || !can_write_to_disk {
            return;
        }
        if let Err(error) = self.finish() {
            tracing::warn!(
                topic = "ledger", path = %self.path.display(), %error,
                "Slashing DB closed without merging its write-ahead log"
            );
        }
    }
}

/// The in-memory copies of the slashing protection database's checksum, validators and `handover`. The handover is the last epoch in which
/// the key shares may sign before new shares replace them.
///
/// A transaction updates these copies together with the file. If the transaction fails, the copies may no longer match the file, so the
/// store is marked as broken.
struct State<'a> {
    digest: &'a mut Digest,
    validators: &'a mut BTreeMap<GroupKey, Validator>,
    handover: &'a mut Option<Handover>,
}

impl State<'_> {
    fn add_validator(&mut self, connection: &Connection, key: GroupKey) -> rusqlite::Result<()> {
        if self.validators.contains_key(&key) {
            return Ok(());
        }
        let group_key = key.0.as_bytes();
        connection.prepare_cached("INSERT INTO validators (group_key) VALUES (?1)")?.execute([group_key])?;
        let validator = Validator { id: connection.last_insert_rowid(), floor: Floor::default() };
        self.digest.toggle(validator.row(&key));
        self.validators.insert(key, validator);
        Ok(())
    }

    /// Stores a validator's *floor*: the lower bounds on the source and target epochs of a new attestation, and on the slot of a new block.
    /// Slashing protection refuses any new message below the floor.
    fn set_floor(&mut self, connection: &Connection, key: &GroupKey, floor: &Floor) -> rusqlite::Result<()> {
        let validator = require_registered(self.validators.get_mut(key))?;
        if validator.floor == *floor {
            return Ok(());
        }
        let [source, target, slot] = floor_to_columns(floor)?;
        connection
            .prepare_cached(
                "UPDATE validators SET floor_source = ?2, floor_target = ?3, floor_slot = ?4 WHERE id = ?1",
            )?
            .execute(params![validator.id, source, target, slot])?;
        // The first toggle removes the old row from the digest. The second toggle adds the new row.
        self.digest.toggle(validator.row(key));
        validator.floor = *floor;
        self.digest.toggle(validator.row(key));
        Ok(())
    }

    fn append(&mut self, connection: &Connection, key: &GroupKey, record: &Record) -> rusqlite::Result<()> {
        let validator = require_registered(self.validators.get(key))?.id;
        let signing_root = record.signing_root.as_ref().map(Root::as_bytes);
        let row = match record.what {
            Signable::Attestation { source, target } => {
                let source = sql_number(source.0)?;
                let target = sql_number(target.0)?;
                connection
                    .prepare_cached(
                        "INSERT INTO attestations (validator, source_epoch, target_epoch, signing_root) \
                         VALUES (?1, ?2, ?3, ?4)",
                    )?
                    .execute(params![validator, source, target, signing_root])?;
                let id = connection.last_insert_rowid();
                Row::Attestation { id, validator, source, target, signing_root }
            }
            Signable::Block { slot } => {
                let slot = sql_number(slot.0)?;
                connection
                    .prepare_cached("INSERT INTO blocks (validator, slot, signing_root) VALUES (?1, ?2, ?3)")?
                    .execute(params![validator, slot, signing_root])?;
                Row::Block { id: connection.last_insert_rowid(), validator, slot, signing_root }
            }
        };
        // Add the new row to the digest, which is a checksum of the ledger's rows.
        self.digest.toggle(row);
        Ok(())
    }

    /// Deletes each validator's records below its *floor*, the validator's lower bound for signing. This is safe because the floor alone
    /// forbids every message that conflicts with those records. Also removes the deleted rows from the digest.
    ///
    /// An attestation is deleted if its target is below the floor's target, and its source is at most the floor's source. The floor then
    /// forbids every vote that conflicts with the deleted attestation:
    ///
    /// - Double or surrounded vote: `vote.target <= deleted.target < floor.target`.
    /// - Surrounding vote: `vote.source < deleted.source <= floor.source`.
    ///
    /// A record with the floor's own target or slot always stays, so that the same message can be signed again.
    fn delete_below_floors(&mut self, connection: &Connection) -> rusqlite::Result<()> {
        let delete_attestations = "DELETE FROM attestations WHERE EXISTS (SELECT 1 FROM validators WHERE validators.id = validator \
                     AND source_epoch <= floor_source AND target_epoch < floor_target) \
                     RETURNING id, validator, source_epoch, target_epoch, signing_root";
        let mut message = connection.prepare_cached(delete_attestations)?;
        let mut rows = message.query([])?;
        while let Some(row) = rows.next()? {
            let root = root_of(row, 4)?;
            let id = row.get(0)?;
            let validator = row.get(1)?;
            let source = row.get(2)?;
            let target = row.get(3)?;
            let signing_root = root.as_ref().map(Root::as_bytes);
            self.digest.toggle(Row::Attestation { id, validator, source, target, signing_root });
        }
        let delete_blocks = "DELETE FROM blocks WHERE slot < \
                      (SELECT floor_slot FROM validators WHERE validators.id = validator) \
                      RETURNING id, validator, slot, signing_root";
        let mut message = connection.prepare_cached(delete_blocks)?;
        let mut rows = message.query([])?;
        while let Some(row) = rows.next()? {
            let root = root_of(row, 3)?;
            let id = row.get(0)?;
            let validator = row.get(1)?;
            let slot = row.get(2)?;
            self.digest.toggle(Row::Block {
                id,
                validator,
                slot,
                signing_root: root.as_ref().map(Root::as_bytes),
            });
        }
        Ok(())
    }
}

/// Turns a missing validator into an error. The ledger registers each validator before use, so a missing validator is a bug.
fn require_registered<T>(validator: Option<T>) -> rusqlite::Result<T> {
    debug_assert!(validator.is_some(), "a batch refers to a validator that was never registered");
    validator.ok_or(rusqlite::Error::QueryReturnedNoRows)
}

#[cfg(test)]
mod tests {
    use eth::{Epoch, PublicKeyBytes, Slot};
    use slashing::{DutyId, Item, Kind, Ledger, Permit, Rejection, Request};

    use super::*;

    const KEY: GroupKey = GroupKey(PublicKeyBytes([1; 48]));

    #[test]
    fn a_full_disk_grants_nothing_until_the_ledger_is_opened_again() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("ledger.sqlite");
        let owner =
            Owner { genesis_validators_root: Root([7; 32]), lock_hash: Root([8; 32]), validators: vec![KEY] };
        let store = SqliteStore::create(&path, &owner).expect("a new ledger");
        store.connection.pragma_update_and_check(None, "max_page_count", 1, |_| Ok(())).expect("a limit");
        let mut ledger = Ledger::open(store).expect("loads");
        let (full_at, refused) = (1..10_000)
            .find_map(|target| Some((target, vote(&mut ledger, target, 1).err()?)))
            .expect("fills");
        assert_eq!(refused.code(), "store_failed");
        assert!(refused.to_string().contains("ledger.sqlite"), "{refused}");
        assert_eq!(vote(&mut ledger, full_at, 1).expect_err("closed"), Rejection::LedgerClosed);
        let mut store = ledger.into_store();
        assert!(store.load().is_err() && store.commit(&Batch::default()).is_err(), "a broken store stays so");
        drop(store);

        let store = SqliteStore::open(&path, &owner).expect("there is space again");
        let mut ledger = Ledger::open(store).expect("loads");
        let granted = vote(&mut ledger, full_at, 2).expect("writes");
        assert_eq!(granted.granted().len(), 1, "what was refused was not recorded");
        let earlier = vote(&mut ledger, full_at - 1, 2).expect("answers");
        assert_eq!(earlier.refused()[0].1.code(), "double_vote", "what was granted was");
    }

    fn vote(ledger: &mut Ledger<SqliteStore>, target: u64, root: u8) -> Result<Permit, Rejection> {
        let what = Signable::Attestation { source: Epoch(0), target: Epoch(target) };
        let items = vec![Item { key: KEY, what, signing_root: Root([root; 32]) }];
        ledger.permit(Request { duty: DutyId { slot: Slot(target * 32), kind: Kind::Attestation }, items })
    }
}
