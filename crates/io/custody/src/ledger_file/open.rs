//! Creates and opens a ledger file.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::GroupKey;
use eth::Root;
use rusqlite::config::DbConfig;
use rusqlite::{Connection, ErrorCode, OpenFlags};
use slashing::{Contents, Floor, StoreError};

use super::access::{self, Lock, beside};
use super::digest::{Digest, Row};
use super::schema::{APPLICATION_ID, SCHEMA_VERSION, TABLES, raise_version, version_of};
use super::{Owner, SqliteStore};
use crate::Error;

/// SQLite runs a checkpoint automatically when the write-ahead log reaches this many pages (64 MiB). This is only a backstop, because
/// [`SqliteStore::start_log`] normally checkpoints much earlier.
const CHECKPOINT_PAGES: u32 = 16_384;

pub(super) fn create(path: &Path, owner: &Owner) -> Result<SqliteStore, Error> {
    let lock = Lock::take(path)?;
    require_no_ledger_files(path)?;
    let draft = beside(path, ".new");
    remove_leftovers(&draft)?;
    write_empty(&draft, owner)?;
    crate::durable::rename(&draft, path).map_err(|error| Error::io(path, "create", error))?;
    open_locked(path, Some(owner), lock)
}

/// Fails if a ledger or a write-ahead log already exists at `path`.
pub(super) fn require_no_ledger_files(path: &Path) -> Result<(), Error> {
    if path.symlink_metadata().is_ok() {
        return Err(Error::LedgerExists { path: path.to_owned() });
    }
    // Refuse a leftover write-ahead log, because SQLite would apply its commits to the new ledger.
    let log = beside(path, "-wal");
    if log.symlink_metadata().is_ok() {
        return Err(Error::LedgerLogLeft { path: log });
    }
    Ok(())
}

/// Checks that the ledger exists, and resolves links in its path. SQLite keeps the write-ahead log beside the real file.
fn find(path: &Path) -> Result<PathBuf, Error> {
    if !path.try_exists().map_err(|error| Error::io(path, "look for", error))? {
        return Err(Error::LedgerMissing { path: path.to_owned() });
    }
    path.canonicalize().map_err(|error| Error::io(path, "look for", error))
}

/// Checks the slashing protection database's integrity and, if `owner` is given, that it belongs to that network and cluster. Returns its
/// contents. Uses an in-memory copy, so it writes nothing and works while a node has the file open.
pub(super) fn examine(path: &Path, owner: Option<&Owner>) -> Result<Contents, Error> {
    let path = &find(path)?;
    let (database, has_log) = access::copy(path)?;
    let in_memory = || {
        let mut connection = Connection::open_in_memory()?;
        let is_read_only = true;
        connection.deserialize_read_exact("main", &database[..], database.len(), is_read_only)?;
        connection.pragma_update(None, "trusted_schema", false)?;
        connection.pragma_update(None, "cell_size_check", true)?;
        Ok(connection)
    };
    let connection = in_memory().map_err(|error| ledger_error(path, error))?;
    // A commit to this `store` would never reach the disk, so the store must stay inside this function.
    let (store, contents) = read(path, connection, has_log, None)?;
    if let Some(owner) = owner {
        // This call fails if the ledger belongs to another owner.
        store.new_validators_of(owner)?;
    }
    Ok(contents)
}

/// Opens an existing ledger. `owner` is the network and cluster lock that the ledger must belong to. A caller that only exports or shows
/// the ledger passes `None`.
pub(super) fn open(path: &Path, owner: Option<&Owner>) -> Result<SqliteStore, Error> {
    // Locking the ledger creates a lock file. Find the ledger first, so that a missing ledger gets no such file.
    let path = &find(path)?;
    let lock_result = Lock::take(path);
    let is_disk_read_only =
        matches!(&lock_result, Err(Error::Io { cause, .. }) if cause.kind() == ErrorKind::ReadOnlyFilesystem);
    // Exporting or showing the ledger also works on a read-only disk.
    if is_disk_read_only && owner.is_none() {
        return open_to_read(path);
    }
    let file_lock = lock_result?;
    open_locked(path, owner, file_lock)
}

pub(super) fn upgrade(path: &Path) -> Result<(), Error> {
    let path = &find(path)?;
    let mut store = open_locked(path, None, Lock::take(path)?)?;
    Ok(store.change(|connection, _| raise_version(connection))?)
}

/// Checks the slashing protection database and opens it for writing. If `owner` is given, the database must belong to that network and
/// cluster, and `owner.lock_hash` replaces the stored cluster lock hash. Otherwise the stored hash stays unchanged.
fn open_locked(path: &Path, owner: Option<&Owner>, file_lock: Lock) -> Result<SqliteStore, Error> {
    let has_log = access::examine(path)?;
    let connection =
        connect(path, OpenFlags::SQLITE_OPEN_READ_WRITE).map_err(|error| ledger_error(path, error))?;
    let (mut store, contents) = read(path, connection, has_log, Some(file_lock))?;
    // All checks come before the first write, so a refused file stays unchanged.
    match owner {
        Some(owner) => store.prepare_for_owner(owner, contents)?,
        None => store.prepare_for_commits(store.lock_hash, contents)?,
    }
    Ok(store)
}

/// Opens a ledger on a read-only disk. Fails unless the ledger was closed cleanly.
fn open_to_read(path: &Path) -> Result<SqliteStore, Error> {
    let has_log = access::examine(path)?;
    if has_log {
        return Err(Error::LedgerNotClosed { path: path.to_owned() });
    }
    // SQLite accepts `immutable` only in a URI.
    let escape = |text: &str| text.replace('%', "%25").replace('?', "%3f").replace('#', "%23");
    let address = format!("file:{}?immutable=1", escape(&path.to_string_lossy()));
    let flags =
        OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let connection =
        Connection::open_with_flags(address, flags).map_err(|error| ledger_error(path, error))?;
    let (mut store, contents) = read(path, connection, has_log, None)?;
    store.contents = Some(contents);
    Ok(store)
}

/// Reads the whole slashing DB, and checks its SQLite integrity and its checksum. Also fails if the database was not closed cleanly and its
/// write-ahead log is missing (`has_log` is false).
fn read(
    path: &Path,
    connection: Connection,
    has_log: bool,
    lock: Option<Lock>,
) -> Result<(SqliteStore, Contents), Error> {
    examine_database(path, &connection)?;
    let header = Header::read(&connection).map_err(|error| ledger_error(path, error))?;
    // The in-use mark means that the ledger was not closed cleanly. Its latest records are then in the write-ahead log. Without those
    // records, the node could sign a slashable message. So fail if the log is missing.
    if header.is_in_use && !has_log {
        return Err(Error::LedgerLogMissing { path: path.to_owned() });
    }
    let mut store = SqliteStore {
        connection,
        path: path.to_owned(),
        genesis_validators_root: header.genesis_validators_root,
        lock_hash: header.lock_hash,
        digest: header.digest,
        validators: Default::default(),
        handover: None,
        contents: None,
        added: vec![],
        previous_lock: None,
        is_broken: false,
        lock,
    };
    let contents = store.read_all()?;
    Ok((store, contents))
}

fn connect(path: &Path, flags: OpenFlags) -> rusqlite::Result<Connection> {
    let connection = Connection::open_with_flags(path, flags | OpenFlags::SQLITE_OPEN_NO_MUTEX)?;
    connection.busy_timeout(Duration::ZERO)?;
    // Set exclusive locking before enabling WAL, so that SQLite creates no shared-memory file.
    connection.pragma_update(None, "locking_mode", "EXCLUSIVE")?;
    connection.pragma_update(None, "trusted_schema", false)?;
    connection.pragma_update(None, "cell_size_check", true)?;
    connection.pragma_update(None, "synchronous", "FULL")?;
    // On macOS, a plain fsync does not flush the drive's cache.
    connection.pragma_update(None, "fullfsync", true)?;
    connection.pragma_update(None, "checkpoint_fullfsync", true)?;
    // Keep the write-ahead log when the connection closes. On a clean shutdown, `finish` turns this setting off.
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
    // Turn off cache spilling, so that a transaction writes its pages to the log in ascending order. `wal.rs` relies on that order.
    connection.pragma_update(None, "cache_spill", false)?;
    connection.pragma_update_and_check(None, "journal_mode", "WAL", |row| row.get::<_, String>(0))?;
    connection.pragma_update_and_check(None, "wal_autocheckpoint", CHECKPOINT_PAGES, |_| Ok(()))?;
    Ok(connection)
}

fn examine_database(path: &Path, connection: &Connection) -> Result<(), Error> {
    let corrupt = |what: String| Error::LedgerCorrupt { path: path.to_owned(), what };
    let verdict = connection
        .pragma_query_value(None, "integrity_check", |row| row.get::<_, String>(0))
        .map_err(|error| ledger_error(path, error))?;
    if verdict != "ok" {
        return Err(corrupt(verdict));
    }
    match version_of(connection).map_err(|error| ledger_error(path, error))? {
        1..=SCHEMA_VERSION => Ok(()),
        found => Err(Error::UnknownSchema { path: path.to_owned(), found, known: SCHEMA_VERSION }),
    }
}

/// The single row of the `ledger` table, which describes the file itself.
struct Header {
    genesis_validators_root: Root,
    lock_hash: Root,
    is_in_use: bool,
    digest: Digest,
}

impl Header {
    fn read(connection: &Connection) -> rusqlite::Result<Header> {
        let header = "SELECT genesis_validators_root, lock_hash, in_use, digest FROM ledger WHERE id = 1";
        connection.query_row(header, [], |row| {
            Ok(Header {
                genesis_validators_root: Root(row.get(0)?),
                lock_hash: Root(row.get(1)?),
                is_in_use: row.get(2)?,
                digest: Digest(row.get(3)?),
            })
        })
    }
}

impl SqliteStore {
    /// Returns the validators of `owner` that this slashing protection database does not have yet.
    ///
    /// Fails if the database cannot be used for `owner`: it is for another network, it has only another cluster's validators, or it stores
    /// an expiry for the key shares of another cluster lock.
    fn new_validators_of(&self, owner: &Owner) -> Result<Vec<GroupKey>, Error> {
        let found = self.genesis_validators_root;
        let expected = owner.genesis_validators_root;
        if found != expected {
            return Err(Error::WrongNetwork { path: self.path.clone(), found, expected });
        }
        let owned: BTreeSet<GroupKey> = owner.validators.iter().copied().collect();
        let is_new = |key: &&GroupKey| !self.validators.contains_key(key);
        let added: Vec<GroupKey> = owned.iter().filter(is_new).copied().collect();
        let has_no_common_validator = added.len() == owned.len();
        if !self.validators.is_empty() && has_no_common_validator {
            return Err(Error::ForeignLock { path: self.path.clone(), recorded: self.lock_hash });
        }
        // `handover` sets an expiry for the key shares. A ledger with such an expiry cannot move to another cluster lock. Dropping the
        // expiry would let the old lock's shares sign again. Keeping the expiry would stop the new lock's shares from signing.
        if let Some(handover) = self.handover
            && self.lock_hash != owner.lock_hash
        {
            return Err(Error::OtherShares {
                path: self.path.clone(),
                lock: self.lock_hash,
                last: handover.last_epoch,
            });
        }
        Ok(added)
    }

    /// Checks that the slashing DB belongs to the network and cluster that `owner` describes. Then adds the cluster's new validators,
    /// stores the hash of the cluster lock, and prepares the file for commits.
    fn prepare_for_owner(&mut self, owner: &Owner, contents: Contents) -> Result<(), Error> {
        // `new_validators_of` also checks the owner. It fails if the ledger belongs to someone else.
        self.added = self.new_validators_of(owner)?;
        self.previous_lock = if self.lock_hash == owner.lock_hash { None } else { Some(self.lock_hash) };
        self.prepare_for_commits(owner.lock_hash, contents)?;
        Ok(self.change(|connection, _| raise_version(connection))?)
    }

    /// Makes a newly opened slashing DB ready for writing. Call this only after the file has passed all checks. `contents` holds the
    /// records that were read from the file, and is kept for `Store::load`.
    ///
    /// Stores `lock_hash`, the hash of the cluster lock. Also sets the file's `in_use` flag, which a clean close resets. After a crash, the
    /// flag shows that the file must have a write-ahead log.
    fn prepare_for_commits(&mut self, lock_hash: Root, mut contents: Contents) -> Result<(), Error> {
        // The checkpoint below empties the write-ahead log. If the ledger has its "in use" mark, an empty log looks like data loss. So
        // first remove the mark.
        self.mark_in_use(false)?;
        // The checkpoint syncs whatever an earlier process wrote but failed to sync.
        self.checkpoint("TRUNCATE")?;
        self.record_owner(lock_hash)?;
        self.mark_in_use(true)?;
        self.start_log()?;
        // `record_owner` has added the new validators to the file. Add them to the cached contents too.
        contents.validators.extend(self.added.iter().map(|key| (*key, Floor::default())));
        self.contents = Some(contents);
        Ok(())
    }

    /// Merges the write-ahead log into the database, and begins a new log.
    ///
    /// The first commit to a new log needs an extra sync for the log's header. This function makes that commit, so that no duty has to wait
    /// for it.
    pub(super) fn start_log(&mut self) -> Result<(), StoreError> {
        self.checkpoint("PASSIVE")?;
        // The commit must write a page without changing any data. SQLite always writes the schema version, even if it is unchanged. So set
        // that version to its current value.
        self.change(|connection, _| connection.pragma_update(None, "user_version", version_of(connection)?))
    }

    /// Prepares the ledger for closing. Merges the write-ahead log into the database file, so that only that file remains. If the disk
    /// fails, the log stays until the ledger is opened again.
    pub(super) fn finish(&mut self) -> Result<(), StoreError> {
        self.mark_in_use(false)?;
        self.checkpoint("TRUNCATE")?;
        // Let SQLite checkpoint and delete the log when the connection closes.
        let result = self.connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, false);
        result.map(|_| ()).map_err(|error| StoreError::caused("cannot close the write-ahead log", error))
    }

    fn mark_in_use(&mut self, is_in_use: bool) -> Result<(), StoreError> {
        self.change(|connection, _| {
            connection.execute("UPDATE ledger SET in_use = ?1", [is_in_use]).map(|_| ())
        })
    }

    /// Records which cluster the slashing protection database belongs to. Stores the cluster lock's hash, and inserts the validators in
    /// `self.added`. That field lists the lock's validators that were missing when the database was opened.
    fn record_owner(&mut self, lock_hash: Root) -> Result<(), StoreError> {
        let root = self.genesis_validators_root;
        let old_lock_hash = self.lock_hash;
        let added = self.added.clone();
        self.change(|connection, state| {
            let genesis_validators_root = root.as_bytes();
            // The first toggle removes the old header row from the digest. The second toggle adds the new row.
            state.digest.toggle(Row::Header { genesis_validators_root, lock_hash: old_lock_hash.as_bytes() });
            state.digest.toggle(Row::Header { genesis_validators_root, lock_hash: lock_hash.as_bytes() });
            connection.execute("UPDATE ledger SET lock_hash = ?1", [lock_hash.as_bytes()])?;
            added.iter().try_for_each(|key| state.add_validator(connection, *key))
        })?;
        self.lock_hash = lock_hash;
        Ok(())
    }

    fn checkpoint(&mut self, mode: &str) -> Result<(), StoreError> {
        checkpoint(&self.connection, mode).map_err(|error| {
            self.is_broken = true;
            StoreError::caused(format!("cannot checkpoint {}: {error}", self.path.display()), error)
        })
    }
}

/// Merges the write-ahead log into the database and syncs it.
fn checkpoint(connection: &Connection, mode: &str) -> rusqlite::Result<()> {
    connection
        .query_row(&format!("PRAGMA wal_checkpoint({mode})"), [], |row| row.get::<_, i64>(0))
        .map(|_| ())
}

fn write_empty(draft: &Path, owner: &Owner) -> Result<(), Error> {
    let failed = |error| ledger_error(draft, error);
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE;
    let connection = connect(draft, flags).map_err(failed)?;
    let mut digest = Digest::default();
    let network = owner.genesis_validators_root.as_bytes();
    let lock_hash = owner.lock_hash.as_bytes();
    digest.toggle(Row::Header { genesis_validators_root: network, lock_hash });
    let write = || {
        connection.execute_batch(TABLES)?;
        connection.pragma_update(None, "application_id", APPLICATION_ID)?;
        raise_version(&connection)?;
        // This is the header row. Its `id` is 1, and its `in_use` is 0.
        connection
            .execute("INSERT INTO ledger VALUES (1, ?1, ?2, 0, ?3)", (network, lock_hash, &digest.0))?;
        checkpoint(&connection, "TRUNCATE")
    };
    write().map_err(failed)?;
    // Let SQLite delete the empty write-ahead log on closing.
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, false).map_err(failed)?;
    connection.close().map_err(|(_, error)| failed(error))?;
    let file = File::open(draft).map_err(|error| Error::io(draft, "open", error))?;
    restrict_to_owner(&file).and_then(|()| file.sync_all()).map_err(|error| Error::io(draft, "sync", error))
}

fn remove_leftovers(draft: &Path) -> Result<(), Error> {
    for leftover in [draft.to_owned(), beside(draft, "-wal"), beside(draft, "-journal")] {
        match std::fs::remove_file(&leftover) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(Error::io(&leftover, "remove", error));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Syncs the directory of `path`, so that a new file name survives a crash.
pub(crate) fn sync_directory_of(path: &Path) -> Result<(), Error> {
    crate::durable::sync_name(path).map_err(|error| Error::io(path, "sync the directory of", error))
}

fn restrict_to_owner(file: &File) -> std::io::Result<()> {
    use std::os::unix::fs::PermissionsExt as _;
    file.set_permissions(std::fs::Permissions::from_mode(0o600))
}

/// Converts an SQLite error into an error with advice for the operator.
pub(super) fn ledger_error(path: &Path, error: rusqlite::Error) -> Error {
    let path = path.to_owned();
    match error.sqlite_error_code() {
        Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked) => Error::LedgerInUse { path },
        Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => {
            Error::LedgerCorrupt { path, what: error.to_string() }
        }
        Some(_) => Error::LedgerDisk { path, cause: error },
        // An error without an SQLite code means that a column has the wrong type, or that a row is missing.
        None => Error::LedgerCorrupt { path, what: error.to_string() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// On a disk that is mounted read-only nothing is written, not even a lock file.
    #[test]
    fn a_closed_ledger_is_read_without_writing_and_an_open_one_is_refused() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("100% ledger?#.sqlite");
        let validators = vec![GroupKey(eth::PublicKeyBytes([1; 48]))];
        let owner = Owner {
            genesis_validators_root: Root([7; 32]),
            lock_hash: Root([8; 32]),
            validators: validators.clone(),
        };
        let store = create(&path, &owner).expect("a new ledger");
        assert!(matches!(open_to_read(&path), Err(Error::LedgerNotClosed { .. })), "its node runs");
        drop(store);
        std::fs::remove_file(beside(&path, ".lock")).expect("removes");
        let mut store = open_to_read(&path).expect("opens");
        let read = slashing::Store::load(&mut store).expect("loads");
        assert_eq!(read.validators.iter().map(|(key, _)| *key).collect::<Vec<_>>(), validators);
        let files = directory.path().read_dir().expect("readable").count();
        assert_eq!(files, 1, "the ledger alone");
    }

    #[test]
    fn a_copy_of_an_open_ledger_has_the_commits_of_its_log_and_leaves_the_files_alone() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("ledger.sqlite");
        let owner = Owner {
            genesis_validators_root: Root([7; 32]),
            lock_hash: Root([8; 32]),
            validators: Vec::new(),
        };
        let files = || [path.clone(), beside(&path, "-wal")].map(|file| std::fs::read(file).ok());
        let mut store = create(&path, &owner).expect("a new ledger");
        // So many rows need more pages than the database has.
        for count in 1..=200 {
            let key = GroupKey(eth::PublicKeyBytes([count; 48]));
            store.change(|connection, state| state.add_validator(connection, key)).expect("written");
            let before = files();
            assert_eq!(examine(&path, None).expect("intact").validators.len(), usize::from(count));
            assert!(files() == before);
        }
        let other = Owner { genesis_validators_root: Root([6; 32]), ..owner };
        assert!(matches!(examine(&path, Some(&other)), Err(Error::WrongNetwork { .. })));
        std::fs::remove_file(beside(&path, "-wal")).expect("removes");
        assert!(matches!(examine(&path, None), Err(Error::LedgerLogMissing { .. })));
    }

    /// The log's header has a sync of its own, which no duty should wait for.
    #[test]
    fn no_commit_after_an_opening_or_a_compaction_has_to_write_the_header_of_the_log() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("ledger.sqlite");
        let owner = Owner {
            genesis_validators_root: Root([7; 32]),
            lock_hash: Root([8; 32]),
            validators: Vec::new(),
        };
        let header = || std::fs::read(beside(&path, "-wal")).expect("a log")[..32].to_vec();
        let mut store = create(&path, &owner).expect("a new ledger");
        for key in [1, 2].map(|byte| GroupKey(eth::PublicKeyBytes([byte; 48]))) {
            let prepared = header();
            store.change(|connection, state| state.add_validator(connection, key)).expect("written");
            assert_eq!(header(), prepared);
            slashing::Store::compact(&mut store, &[]).expect("written");
            assert_ne!(header(), prepared, "a new log has begun");
        }
    }

    #[test]
    fn the_directory_of_a_file_is_synced_or_named_in_the_error() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let gone = directory.path().join("gone");
        let failed = sync_directory_of(&gone.join("ledger.sqlite"));
        assert!(matches!(&failed, Err(Error::Io { path, .. }) if path.starts_with(&gone)), "{failed:?}");
        sync_directory_of(Path::new("ledger.sqlite")).expect("a bare name is in the working directory");
    }
}
