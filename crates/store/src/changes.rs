//! Stores the suggested changes for the node's cluster lock, with one file for each statement.
//!
//! The operator's commands also reach the node through this directory. A command writes a statement, and the node finds the file within a
//! second, or at its next start. A file is never changed once it is written.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use change::limits::{AFTER_EXPIRY_S, LIFETIME_S, STATEMENT_BYTES};
use change::{Board, Body, Id, Kind, Refusal, Statement};
use cluster::{Lock, NodeKey};
use eth::{Root, SignatureBytes};

use crate::lock_rotation::LockRotation;
use crate::{DataDirectory, Error, cluster_files, directory, ends, names};

/// The ending of the file that shows that the operator has approved a suggestion on this machine. The file holds the operator's partial
/// signatures, if the change needs any, until enough operators have approved.
const CONSENT: &str = "consent.json";

/// The ending of the file that shows that this node has carried out a suggestion.
const DONE: &str = "done.json";

/// A board of suggestions, together with the files that store it.
pub struct StoredBoard {
    /// The board. Every statement that its methods return must be passed to [`StoredBoard::store`].
    pub board: Board,
    directory: PathBuf,
    /// The names of the files that need not be read again, because the board has accepted them or refused them for good.
    known: BTreeSet<String>,
}

/// A lock on the directory of suggestions. Until it is dropped, no other process acts on a suggestion.
#[derive(Debug)]
pub struct Claim(#[allow(dead_code, reason = "closing the file ends the claim")] File);

impl StoredBoard {
    /// Reads the board from the node's data directory, without writing anything.
    ///
    /// # Errors
    /// The key belongs to no operator of the lock, or the directory cannot be read.
    pub fn open(data: &DataDirectory, lock: Arc<Lock>, key: NodeKey, now: u64) -> Result<StoredBoard, Error> {
        let directory = data.path(names::CHANGES).join(Id(lock.lock_hash).hex());
        let invalid =
            |error: cluster::Error| Error::Setting { flag: "--private-key-file", why: error.to_string() };
        let ends = ends::read(data, &lock, &key)?;
        let mut board = Board::new(lock, key).map_err(invalid)?;
        board.set_void(&ends);
        board.set_ceremony(LockRotation::of(data).suggestion());
        let mut stored = StoredBoard { board, directory, known: BTreeSet::new() };
        stored.refresh(now)?;
        Ok(stored)
    }

    /// Returns the directory with the suggestions for this lock. It is deleted when the node switches to another lock.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Loads the files that other processes have written since the last call. Returns whether there were any.
    ///
    /// # Errors
    /// The directory or one of its files cannot be read. The readable files are loaded anyway.
    pub fn refresh(&mut self, now: u64) -> Result<bool, Error> {
        let new: Vec<String> = self.files()?.into_iter().filter(|name| !self.known.contains(name)).collect();
        let mut statements = Vec::new();
        let mut failure = None;
        for name in new.iter().filter(|name| !name.ends_with(CONSENT) && !name.ends_with(DONE)) {
            match self.read(name) {
                Ok(json) => statements.push((serde_json::from_slice::<Statement>(&json).ok(), name)),
                Err(error) => failure = Some(error),
            }
        }
        statements.sort_by_key(|(statement, _)| statement.as_ref().map(Statement::kind));
        for (statement, name) in statements {
            // A damaged file is not read again, because a peer sends its statement again.
            let must_retry = statement.is_some_and(|statement| self.add_or_postpone(statement, now));
            if !must_retry {
                self.known.insert(name.clone());
            }
        }
        for name in &new {
            let Some((id, ending)) = parse_file_name(name) else { continue };
            // If a peer has yet to send the suggestion again, its notes are read in a later call.
            if self.board.entry(id).is_none() {
                continue;
            }
            match ending {
                CONSENT => self.board.note_consent(id),
                DONE => self.board.finish(id),
                _ => continue,
            }
            self.known.insert(name.clone());
        }
        if let Some(error) = failure {
            return Err(error);
        }
        Ok(new.iter().any(|name| self.known.contains(name)))
    }

    /// Adds a stored statement to the board. Returns true if the board refuses the statement now but may accept it later, because its
    /// suggestion or approvals are still missing, or because it is dated ahead of the clock.
    fn add_or_postpone(&mut self, statement: Statement, now: u64) -> bool {
        let is_dated_ahead =
            matches!(&statement.body, Body::Suggestion(suggestion) if suggestion.created > now);
        match self.board.take(statement, now) {
            Ok(_) => false,
            Err(Refusal::Unknown | Refusal::Misplaced) => true,
            Err(_) => is_dated_ahead,
        }
    }

    /// Locks the directory of suggestions, waiting for other processes if necessary, and then loads their new files.
    ///
    /// # Errors
    /// The directory cannot be made or read.
    pub fn claim(&mut self, now: u64) -> Result<Claim, Error> {
        let file = self.open_directory()?;
        // An error is ignored, because some file systems do not support locks.
        let _ = file.lock();
        self.refresh(now)?;
        Ok(Claim(file))
    }

    /// Like [`StoredBoard::claim`], but returns `None` instead of waiting if another process holds the lock.
    ///
    /// # Errors
    /// The directory cannot be made or read.
    pub fn try_claim(&mut self, now: u64) -> Result<Option<Claim>, Error> {
        let file = self.open_directory()?;
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            return Ok(None);
        }
        self.refresh(now)?;
        Ok(Some(Claim(file)))
    }

    /// Stores a statement that the board has accepted or signed.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn store(&mut self, statement: &Statement) -> Result<(), Error> {
        let kind = match statement.kind() {
            Kind::Suggestion => "suggestion",
            Kind::Decline => "decline",
            Kind::Failure => "failure",
            Kind::Approval => "approval",
            Kind::Signatures => "signatures",
            Kind::Changed => "changed",
        };
        self.write(statement.id(), &format!("{kind}-{}.json", statement.operator), &statement.to_json())
    }

    /// Stores the result of [`Board::approve`], with the partial signatures that the node releases once enough operators have approved. A
    /// change that needs a ceremony has no such signatures.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn store_approval(
        &mut self,
        approval: &Statement,
        signatures: &[SignatureBytes],
    ) -> Result<(), Error> {
        let json = serde_json::to_vec(signatures).expect("signatures always make JSON");
        self.write(approval.id(), CONSENT, &json)?;
        self.store(approval)
    }

    /// Reads the partial signatures that the operator made when approving the suggestion.
    ///
    /// # Errors
    /// The file of the signatures is missing or damaged.
    pub fn held_signatures(&self, id: Id) -> Result<Vec<SignatureBytes>, Error> {
        let name = format!("{}.{CONSENT}", id.hex());
        let invalid = |error: serde_json::Error| Error::Invalid {
            what: "approval",
            path: self.directory.join(&name),
            why: error.to_string(),
        };
        serde_json::from_slice(&self.read(&name)?).map_err(invalid)
    }

    /// Deletes the operator's consent to a closed suggestion, together with the partial signatures in that file.
    pub fn drop_held_signatures(&mut self, id: Id) {
        let name = format!("{}.{CONSENT}", id.hex());
        self.board.drop_consent(id);
        if self.known.remove(&name) {
            // If the removal fails, the next `refresh` finds the file again, and the caller retries.
            let _ = fs::remove_file(self.directory.join(name));
        }
    }

    /// Notes that this node has carried a suggestion out.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn finish(&mut self, id: Id) -> Result<(), Error> {
        self.board.finish(id);
        self.write(id, DONE, b"{}")
    }

    /// Deletes the files of suggestions that expired long ago. The caller must hold the [`Claim`].
    pub fn sweep(&mut self, now: u64) {
        let expired = self.board.sweep(now);
        // A slow clock can also keep a suggestion off the board. So its files stay until even the longest-lived suggestion would be over.
        let is_old = |path: &Path| {
            let written = path.metadata().and_then(|file| file.modified()).ok();
            let written = written.and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok());
            written.is_some_and(|written| now > written.as_secs() + LIFETIME_S + AFTER_EXPIRY_S)
        };
        for name in self.files().unwrap_or_default() {
            let path = self.directory.join(&name);
            let Some((id, ending)) = parse_file_name(&name) else { continue };
            if self.board.entry(id).is_some() {
                continue;
            }
            if expired.contains(&id) || is_old(&path) || (ending == CONSENT && self.is_refused(id)) {
                let _ = fs::remove_file(path);
                self.known.remove(&name);
            }
        }
    }

    /// Whether the board has refused this stored suggestion for good, for example because it expired while the node was off.
    fn is_refused(&self, id: Id) -> bool {
        let prefix = format!("{}.suggestion-", id.hex());
        self.known.range(prefix.clone()..).next().is_some_and(|name| name.starts_with(&prefix))
    }

    /// Returns the names of all files in the directory that belong to a suggestion.
    fn files(&self) -> Result<Vec<String>, Error> {
        let entries = match fs::read_dir(&self.directory) {
            Err(cause) if cause.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(|cause| Error::Read {
                what: "directory of suggestions",
                path: self.directory.clone(),
                cause,
                remedy: "Check the path",
            })?,
        };
        let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
        Ok(names.filter(|name| name.ends_with(".json") && parse_file_name(name).is_some()).collect())
    }

    fn read(&self, name: &str) -> Result<Vec<u8>, Error> {
        cluster_files::read("statement", &self.directory.join(name), "Approve again", STATEMENT_BYTES)
    }

    fn write(&mut self, id: Id, ending: &str, json: &[u8]) -> Result<(), Error> {
        self.open_directory()?;
        let name = format!("{}.{ending}", id.hex());
        let path = self.directory.join(&name);
        directory::replace_file(&path, json, 0o600)?;
        directory::give_to_owner_of_parent(&path);
        self.known.insert(name);
        Ok(())
    }

    fn open_directory(&self) -> Result<File, Error> {
        for path in [self.directory.parent(), Some(&self.directory)].into_iter().flatten() {
            if fs::DirBuilder::new().mode(0o700).create(path).is_ok() {
                directory::give_to_owner_of_parent(path);
            }
        }
        File::open(&self.directory).map_err(|cause| Error::Write { path: self.directory.clone(), cause })
    }
}

/// Whether a file name may refer to an operator's consent or to its temporary file. Some file systems ignore case or normalise Unicode, so
/// any spelling of the ending counts, and so does any name that is not ASCII.
pub fn is_consent(name: &str) -> bool {
    !name.is_ascii() || name.to_ascii_lowercase().contains(CONSENT)
}

/// Whether the operator has approved, on this machine, an unexpired suggestion that needs a ceremony.
///
/// A confined node can write any statement, but cannot write a consent. So a suggestion counts only if a consent file has its hash.
pub fn has_approved_ceremony(data: &DataDirectory, now: u64) -> bool {
    list_paths(&data.path(names::CHANGES)).iter().any(|directory| has_approved_ceremony_in(directory, now))
}

/// Whether this directory of one lock's suggestions has an unexpired suggestion of a ceremony, with the operator's consent.
fn has_approved_ceremony_in(directory: &Path, now: u64) -> bool {
    let mut approved = BTreeSet::new();
    let mut suggestions = Vec::new();
    for path in list_paths(directory) {
        let Some(name) = path.file_name().and_then(|name| name.to_str()) else { continue };
        let Some((id, ending)) = parse_file_name(name) else { continue };
        if ending == CONSENT {
            approved.insert(id);
        } else if ending.starts_with("suggestion-") {
            suggestions.push((id, path));
        }
    }
    suggestions.iter().any(|(id, path)| approved.contains(id) && is_unexpired_ceremony(*id, path, now))
}

/// Whether the file holds the suggestion with this ID, and that suggestion needs a ceremony and has not expired.
fn is_unexpired_ceremony(id: Id, path: &Path, now: u64) -> bool {
    let Ok(json) = cluster_files::read("statement", path, "", STATEMENT_BYTES) else { return false };
    let Ok(statement) = serde_json::from_slice::<Statement>(&json) else { return false };
    let Body::Suggestion(suggestion) = &statement.body else { return false };
    statement.id() == id && now < suggestion.expires && matches!(suggestion.content.ceremony(), Ok(Some(_)))
}

/// Returns the paths in a directory, or none if the directory cannot be read.
fn list_paths(directory: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(directory) else { return Vec::new() };
    entries.flatten().map(|entry| entry.path()).collect()
}

/// Splits a file name into the suggestion's ID and the ending after the first dot.
fn parse_file_name(name: &str) -> Option<(Id, &str)> {
    let (hex, ending) = name.split_once('.')?;
    Some((Id(Root(const_hex::decode_to_array(hex).ok()?)), ending))
}

#[cfg(test)]
mod tests;
