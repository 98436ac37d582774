//! The journal of a key ceremony. It stores all of a node's inputs, so that the node can resume after a crash.
//!
//! The journal is an SQLite file of encrypted entries. Each entry is on disk before the node acts on it, so the entries determine what the
//! node has sent. The file is removed when the ceremony is over.
//!
//! Entries contain parts of new keys, so they are encrypted with AES-256-GCM, using the entry's number as the nonce. The key is derived
//! from the journal's salt, the node's identity key and the new keystores' passphrase, if any. The salt and the identity key are on the
//! disk. So if the disk is stolen, only the passphrase protects the entries.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use aes_gcm::aead::{Aead, KeyInit, Payload};
use aes_gcm::{Aes256Gcm, Nonce};
use cluster::NodeKey;
use error_help::Explanation;
use eth::Root;
use rusqlite::{Connection, ErrorCode, OptionalExtension};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use crate::error::database_help;
use crate::ledger_file::sync_directory_of;
use crate::{Error, Passphrase};

const LABEL: &[u8] = b"phalanx/ceremony/journal/v1";

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS ceremony (hash BLOB NOT NULL, salt BLOB NOT NULL) STRICT;
    CREATE TABLE IF NOT EXISTS entries (number INTEGER PRIMARY KEY, sealed BLOB NOT NULL) STRICT;
";

/// One record in a key ceremony's journal, unencrypted. The first record is the ceremony's random seed. Each later record is a serialised
/// input, such as a peer's message. Wiped from memory when dropped.
pub type Entry = Zeroizing<Vec<u8>>;

/// An encrypted file that records a node's inputs during a key ceremony, so that the node can resume after a crash. Only one process can
/// have it open.
pub struct CeremonyJournal {
    path: PathBuf,
    connection: Connection,
    cipher: Aes256Gcm,
    ceremony: Root,
    next: u64,
}

impl CeremonyJournal {
    /// Opens or creates the journal of the ceremony with the ID `ceremony`. Returns the journal and its entries, in order.
    ///
    /// # Errors
    /// The journal belongs to another ceremony or node, is damaged or in use, or the disk fails.
    pub fn open(
        path: &Path,
        key: &NodeKey,
        passphrase: Option<&Passphrase>,
        ceremony: Root,
    ) -> Result<(CeremonyJournal, Vec<Entry>), Error> {
        let created = OpenOptions::new().create(true).append(true).mode(0o600).open(path);
        created.and_then(|file| file.sync_all()).map_err(|error| {
            journal_error(
                path,
                Explanation::new(error.to_string())
                    .help("If that location is not writable, choose another with --journal-file"),
            )
        })?;
        sync_directory_of(path)?;
        let failed = |error| database_error(path, &error);
        let connection = connect(path).map_err(failed)?;
        let salt = read_salt(path, &connection, ceremony)?;
        let cipher = cipher_of(key, passphrase, salt);
        let mut journal = CeremonyJournal { path: path.to_owned(), connection, cipher, ceremony, next: 0 };
        let entries = journal.read().or_else(|_| {
            // Retry without the passphrase, because the ceremony may have begun before the passphrase was set.
            journal.cipher = cipher_of(key, None, salt);
            journal.read()
        })?;
        journal.next = entries.len() as u64;
        Ok((journal, entries))
    }

    /// Appends the entries atomically. The entries are on disk when this function returns.
    ///
    /// # Errors
    /// The disk fails or is full.
    pub fn append(&mut self, entries: &[Entry]) -> Result<(), Error> {
        let failed = |error| database_error(&self.path, &error);
        let transaction = self.connection.unchecked_transaction().map_err(failed)?;
        for (number, entry) in (self.next..).zip(entries) {
            let payload = Payload { msg: entry, aad: self.ceremony.as_bytes() };
            let sealed = self
                .cipher
                .encrypt(&nonce(number), payload)
                .expect("an entry is far below the cipher's limit");
            transaction
                .execute("INSERT INTO entries VALUES (?1, ?2)", (number as i64, sealed))
                .map_err(failed)?;
        }
        transaction.commit().map_err(failed)?;
        self.next += entries.len() as u64;
        Ok(())
    }

    /// Removes the journal: the ceremony is over.
    ///
    /// # Errors
    /// The file cannot be removed.
    pub fn remove(self) -> Result<(), Error> {
        let CeremonyJournal { path, connection, .. } = self;
        connection.close().map_err(|(_, error)| database_error(&path, &error))?;
        fs::remove_file(&path).map_err(|error| Error::io(&path, "remove", error))?;
        // Sync the deletion. The journal holds parts of keys, and must not reappear after a power loss.
        sync_directory_of(&path)
    }

    /// Reads and decrypts all entries, in order.
    fn read(&self) -> Result<Vec<Entry>, Error> {
        let failed = |error| database_error(&self.path, &error);
        let mut query =
            self.connection.prepare("SELECT number, sealed FROM entries ORDER BY number").map_err(failed)?;
        let rows = query.query_map((), |row| Ok((row.get::<_, i64>(0)?, row.get::<_, Vec<u8>>(1)?)));
        let mut entries = Vec::new();
        for (expected, row) in (0..).zip(rows.map_err(failed)?) {
            let (number, sealed) = row.map_err(failed)?;
            let payload = Payload { msg: &sealed, aad: self.ceremony.as_bytes() };
            // A gap in the numbers means that an entry is lost. Without that entry, a replay could contradict messages that the node has
            // already sent.
            let is_in_order = number == expected as i64;
            let decrypted =
                if is_in_order { self.cipher.decrypt(&nonce(expected), payload).ok() } else { None };
            // One error covers both a gap and a failed decryption.
            let plaintext = decrypted.ok_or_else(|| {
                journal_error(
                    &self.path,
                    Explanation::new(
                        "it was written with a different passphrase or node key, or is corrupt",
                    )
                    .help(
                        "Use the node key that started the key ceremony, and the same passphrase if there was one \
                         (--validator-keys-password-file or --ask-passphrase)",
                    )
                    .help(
                        "If both are correct, this node's part of the key ceremony is lost. Unless an operator already has the cluster \
                         lock, all operators must stop, delete their journals and start over",
                    ),
                )
            })?;
            entries.push(Zeroizing::new(plaintext));
        }
        Ok(entries)
    }
}

/// Derives the cipher that encrypts a key ceremony's crash recovery journal. The inputs are the journal's salt, the node's identity key and
/// the optional passphrase.
fn cipher_of(key: &NodeKey, passphrase: Option<&Passphrase>, salt: [u8; 32]) -> Aes256Gcm {
    let mut hash =
        Sha256::new().chain_update(LABEL).chain_update(salt).chain_update(key.to_bytes().as_slice());
    if let Some(passphrase) = passphrase {
        hash.update(passphrase.stretched(salt).as_slice());
    }
    let secret = Zeroizing::new(<[u8; 32]>::from(hash.finalize()));
    Aes256Gcm::new((&*secret).into())
}

fn nonce(number: u64) -> Nonce<<Aes256Gcm as aes_gcm::aead::AeadCore>::NonceSize> {
    let mut bytes = [0; 12];
    bytes[4..].copy_from_slice(&number.to_be_bytes());
    bytes.into()
}

fn connect(path: &Path) -> rusqlite::Result<Connection> {
    let connection = Connection::open(path)?;
    connection.busy_timeout(Duration::ZERO)?;
    connection.pragma_update(None, "locking_mode", "EXCLUSIVE")?;
    connection.pragma_update(None, "synchronous", "FULL")?;
    connection.pragma_update(None, "fullfsync", true)?;
    connection.pragma_update_and_check(None, "journal_mode", "WAL", |row| row.get::<_, String>(0))?;
    connection.execute_batch(TABLES)?;
    Ok(connection)
}

/// Checks that the journal belongs to `ceremony`, and returns the journal's salt. If the journal is new, a random salt is stored first.
fn read_salt(path: &Path, connection: &Connection, ceremony: Root) -> Result<[u8; 32], Error> {
    let failed = |error| database_error(path, &error);
    let known = connection
        .query_row("SELECT hash, salt FROM ceremony", (), |row| {
            Ok((row.get::<_, [u8; 32]>(0)?, row.get::<_, [u8; 32]>(1)?))
        })
        .optional()
        .map_err(failed)?;
    match known {
        Some((hash, salt)) if hash == ceremony.0 => Ok(salt),
        Some((hash, _)) => {
            let what = Explanation::new(format!("it belongs to a different key ceremony ({})", Root(hash)));
            Err(journal_error(path, what.help("finish that ceremony first, or delete the journal")))
        }
        None => {
            let mut salt = [0; 32];
            getrandom::fill(&mut salt).map_err(|error| {
                journal_error(path, format!("failed to get random bytes from the system: {error}"))
            })?;
            connection.execute("INSERT INTO ceremony VALUES (?1, ?2)", (ceremony.0, salt)).map_err(failed)?;
            Ok(salt)
        }
    }
}

/// Converts an SQLite error into an error with advice for the operator.
fn database_error(path: &Path, error: &rusqlite::Error) -> Error {
    match error.sqlite_error_code() {
        Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked) => journal_error(
            path,
            Explanation::new("another process is using it for the key ceremony")
                .help("stop that process first"),
        ),
        _ => journal_error(path, Explanation::new(error.to_string()).help(database_help(error))),
    }
}

fn journal_error(path: &Path, what: impl Into<Explanation>) -> Error {
    Error::Journal { path: path.to_owned(), what: what.into() }
}
