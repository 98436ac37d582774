//! Checks a ledger file before SQLite opens it. No other process may be using the file. The file's header and write-ahead log must be
//! intact.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use super::schema::APPLICATION_ID;
use super::wal::{self, Wal};
use crate::Error;

const SQLITE_MAGIC: &[u8; 16] = b"SQLite format 3\0";
const SQLITE_HEADER_BYTES: usize = 100;
const APPLICATION_ID_AT: usize = 68;
const FORMAT_VERSIONS: std::ops::Range<usize> = 18..20;

/// The maximum number of attempts to copy the ledger. An attempt fails if a running node changes the file meanwhile.
const COPY_ATTEMPTS: usize = 20;

/// An operating system lock on a separate file beside the ledger. This process holds the lock.
///
/// SQLite's own lock is not enough. POSIX releases that lock as soon as any code in this process closes the ledger file.
#[derive(Debug)]
pub(super) struct Lock {
    _file: File,
}

impl Lock {
    /// Takes the lock, or fails if another process has it.
    pub(super) fn take(ledger: &Path) -> Result<Lock, Error> {
        let path = beside(ledger, ".lock");
        let mut options = OpenOptions::new();
        options.create(true).truncate(false).write(true);
        let file = options.open(&path).map_err(|error| Error::io(&path, "open the lock file", error))?;
        match file.try_lock() {
            Ok(()) => Ok(Lock { _file: file }),
            Err(TryLockError::WouldBlock) => Err(Error::LedgerInUse { path: ledger.to_owned() }),
            Err(TryLockError::Error(error)) => Err(Error::io(&path, "lock", error)),
        }
    }
}

/// A path with a suffix added to its file name.
pub(super) fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Checks that the file is a Phalanx slashing protection database, and that its write-ahead log has no damage that SQLite would silently
/// ignore. Returns true if the log has any frames, in which case the main file alone may lack the latest commits.
pub(super) fn examine(path: &Path) -> Result<bool, Error> {
    let mut header = Vec::new();
    let file = File::open(path).map_err(|error| Error::io(path, "open", error))?;
    // Reading can fail, for example if the path is a directory. Ignore the error: the header is then too short, so the next check refuses
    // the file.
    let _ = file.take(SQLITE_HEADER_BYTES as u64).read_to_end(&mut header);
    examine_header(path, &header)?;
    examine_log(path, &read_log(path)?)
}

/// Copies a ledger into memory and checks the copy. The node may keep running meanwhile.
///
/// Merges the write-ahead log into the copy. Returns the copy, and whether the log had any frames.
pub(super) fn copy(path: &Path) -> Result<(Vec<u8>, bool), Error> {
    let size_and_time =
        |file: &Path| file.metadata().ok().map(|metadata| (metadata.len(), metadata.modified().ok()));
    let file_states = || [size_and_time(path), size_and_time(&beside(path, "-wal"))];
    for _ in 0..COPY_ATTEMPTS {
        let before = file_states();
        let mut database = std::fs::read(path).map_err(|error| Error::io(path, "open", error))?;
        let log = read_log(path)?;
        // Retry if the node has written to either file during the copy.
        if file_states() != before {
            continue;
        }
        examine_header(path, &database)?;
        let has_log = examine_log(path, &log)?;
        if has_log {
            wal::merge(&mut database, &log);
        }
        // SQLite cannot open an in-memory database in WAL mode, so set the header's format versions to 1 (no WAL).
        if let Some(versions) = database.get_mut(FORMAT_VERSIONS) {
            versions.fill(1);
        }
        return Ok((database, has_log));
    }
    Err(Error::io(path, "copy", std::io::Error::other("the file keeps changing")))
}

fn examine_header(path: &Path, database: &[u8]) -> Result<(), Error> {
    let what = match database.get(..SQLITE_HEADER_BYTES) {
        None => "the file is too short to be a database",
        Some(header) if !header.starts_with(SQLITE_MAGIC) => "it is not an SQLite database",
        Some(header) if !header[APPLICATION_ID_AT..].starts_with(&APPLICATION_ID.to_be_bytes()) => {
            "it is another program's SQLite database"
        }
        Some(_) => return Ok(()),
    };
    Err(Error::NotALedger { path: path.to_owned(), what: what.to_owned() })
}

fn read_log(path: &Path) -> Result<Vec<u8>, Error> {
    let log = beside(path, "-wal");
    match std::fs::read(&log) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        other => other.map_err(|error| Error::io(&log, "read", error)),
    }
}

/// Refuses a damaged write-ahead log. Returns whether the log has any frames.
fn examine_log(path: &Path, log: &[u8]) -> Result<bool, Error> {
    let what = match wal::examine(log) {
        Wal::Empty => return Ok(false),
        Wal::Sound => return Ok(true),
        Wal::HeaderDamaged => "the header of its write-ahead log is unreadable",
        Wal::Damaged => "commits in its write-ahead log are unreadable",
    };
    Err(Error::LedgerCorrupt { path: path.to_owned(), what: what.to_owned() })
}
