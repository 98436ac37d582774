//! The suggestions for the node's cluster lock, and all that was said about them: one file for each statement.
//!
//! The directory is also how commands reach the node. They write a statement, and the node finds it within a second, or at its
//! next start. A file is written once and never changed.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use change::limits::{AFTER_EXPIRY_S, LIFETIME_S, STATEMENT_BYTES};
use change::{Board, Body, Id, Kind, Refusal, Statement};
use cluster::{Lock, NodeKey};
use eth::{Root, SignatureBytes};

use crate::succession::Succession;
use crate::{DataDirectory, Error, cluster_files, directory, ends, names};

/// After a suggestion's hash: the operator has approved it on this machine. The file holds the signatures of its shares, if the
/// change needs any, until enough operators have approved.
const CONSENT: &str = "consent.json";

/// After a suggestion's hash: this node has carried it out.
const DONE: &str = "done.json";

/// A node's board with its files.
pub struct StoredBoard {
    /// The suggestions. What its methods return has to go to [`StoredBoard::store`].
    pub board: Board,
    directory: PathBuf,
    /// The files that the board has got, or that are of no use.
    known: BTreeSet<String>,
}

/// Keeps the node and other commands from deciding anything until it is dropped.
#[derive(Debug)]
pub struct Claim(#[allow(dead_code, reason = "closing the file ends the claim")] File);

impl StoredBoard {
    /// Reads the board of the node with this slashing ledger. Writes nothing.
    ///
    /// # Errors
    /// The key is of no operator of the lock, or the directory cannot be read.
    pub fn open(data: &DataDirectory, lock: Arc<Lock>, key: NodeKey, now: u64) -> Result<StoredBoard, Error> {
        let directory = data.path(names::CHANGES).join(Id(lock.lock_hash).hex());
        let invalid =
            |error: cluster::Error| Error::Setting { flag: "--private-key-file", why: error.to_string() };
        let ends = ends::read(data, &lock, &key)?;
        let mut board = Board::new(lock, key).map_err(invalid)?;
        board.set_void(&ends);
        board.set_ceremony(Succession::of(data).suggestion());
        let mut stored = StoredBoard { board, directory, known: BTreeSet::new() };
        stored.refresh(now)?;
        Ok(stored)
    }

    /// The directory of this lock's files. It is deleted when the node takes another lock.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Reads the files that others have written meanwhile. Returns whether there were any.
    ///
    /// # Errors
    /// The directory or one of its files cannot be read. The other files are taken.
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
            // A damaged statement comes again from a peer. One that waits for its suggestion, for approvals or for the clock is read again.
            let is_ahead =
                |statement: &Statement| matches!(&statement.body, Body::Suggestion(one) if one.created > now);
            let waits = statement.is_some_and(|statement| {
                let is_ahead = is_ahead(&statement);
                self.board
                    .take(statement, now)
                    .is_err_and(|why| is_ahead || matches!(why, Refusal::Unknown | Refusal::Misplaced))
            });
            if !waits {
                self.known.insert(name.clone());
            }
        }
        for name in &new {
            // A suggestion may come after its notes, if a peer has to send it again.
            let Some((id, ending)) = split(name).filter(|(id, _)| self.board.entry(*id).is_some()) else {
                continue;
            };
            match ending {
                CONSENT => self.board.note_consent(id),
                DONE => self.board.finish(id),
                _ => continue,
            }
            self.known.insert(name.clone());
        }
        failure.map_or(Ok(new.iter().any(|name| self.known.contains(name))), Err)
    }

    /// Waits until no other process decides anything, and reads what they have written.
    ///
    /// # Errors
    /// The directory cannot be made or read.
    pub fn claim(&mut self, now: u64) -> Result<Claim, Error> {
        let file = self.open_directory()?;
        // Some file systems have no locks.
        let _ = file.lock();
        self.refresh(now).map(|_| Claim(file))
    }

    /// Like [`StoredBoard::claim`], but does not wait: `None` if another process has the claim.
    ///
    /// # Errors
    /// The directory cannot be made or read.
    pub fn try_claim(&mut self, now: u64) -> Result<Option<Claim>, Error> {
        let file = self.open_directory()?;
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            return Ok(None);
        }
        self.refresh(now).map(|_| Some(Claim(file)))
    }

    /// Stores a statement that the board has taken or made.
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

    /// Stores the result of [`Board::approve`], with the signatures that the node is to release when enough operators have
    /// approved. A ceremony has none.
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

    /// The signatures that the operator made when it approved.
    ///
    /// # Errors
    /// Their file is missing or damaged.
    pub fn held_signatures(&self, id: Id) -> Result<Vec<SignatureBytes>, Error> {
        let name = format!("{}.{CONSENT}", id.hex());
        let invalid = |error: serde_json::Error| Error::Invalid {
            what: "approval",
            path: self.directory.join(&name),
            why: error.to_string(),
        };
        serde_json::from_slice(&self.read(&name)?).map_err(invalid)
    }

    /// Deletes the signatures of a suggestion that is closed.
    pub fn drop_held_signatures(&mut self, id: Id) {
        let name = format!("{}.{CONSENT}", id.hex());
        self.board.drop_consent(id);
        if self.known.remove(&name) {
            // If that fails, the next `refresh` finds the file, and the caller tries again.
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

    /// Deletes the files of suggestions that are over. The caller has the claim.
    pub fn sweep(&mut self, now: u64) {
        let over = self.board.sweep(now);
        // The board may also lack a suggestion because the clock is behind, so its files stay for as long as any can matter.
        let is_old = |path: &Path| {
            let written = path.metadata().and_then(|file| file.modified()).ok();
            let written = written.and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok());
            written.is_some_and(|written| now > written.as_secs() + LIFETIME_S + AFTER_EXPIRY_S)
        };
        for name in self.files().unwrap_or_default() {
            let path = self.directory.join(&name);
            let unknown = split(&name).filter(|(id, _)| self.board.entry(*id).is_none());
            if unknown.is_some_and(|(id, ending)| {
                over.contains(&id) || is_old(&path) || (ending == CONSENT && self.is_refused(id))
            }) {
                let _ = fs::remove_file(path);
                self.known.remove(&name);
            }
        }
    }

    /// Whether the board has refused this stored suggestion for good, as one that expired while the node was off.
    fn is_refused(&self, id: Id) -> bool {
        let prefix = format!("{}.suggestion-", id.hex());
        self.known.range(prefix.clone()..).next().is_some_and(|name| name.starts_with(&prefix))
    }

    /// The names of the files that belong to a suggestion.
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
        Ok(names.filter(|name| name.ends_with(".json") && split(name).is_some()).collect())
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

/// Whether a file of this name is the operator's consent, or its draft. Some file systems ignore the case.
pub fn is_consent(name: &str) -> bool {
    !name.is_ascii() || name.to_ascii_lowercase().contains(CONSENT)
}

/// Whether the operator has approved a ceremony on this machine whose suggestion has not expired.
///
/// A confined node can write any statement, but no consent. So only a suggestion counts whose hash is in the name of a consent.
pub fn has_approved_ceremony(data: &DataDirectory, now: u64) -> bool {
    let list =
        |directory: &Path| fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let is_ceremony = |id: Id, path: &Path| {
        let json = cluster_files::read("statement", path, "", STATEMENT_BYTES).ok();
        let statement = json.and_then(|json| serde_json::from_slice::<Statement>(&json).ok());
        statement.filter(|statement| statement.id() == id).is_some_and(|statement| {
            matches!(statement.body, Body::Suggestion(one) if now < one.expires && matches!(one.content.ceremony(), Ok(Some(_))))
        })
    };
    list(&data.path(names::CHANGES)).any(|directory| {
        let files: Vec<PathBuf> = list(&directory).collect();
        let named = || files.iter().filter_map(|path| Some((split(path.file_name()?.to_str()?)?, path)));
        let approved: BTreeSet<Id> =
            named().filter(|((_, ending), _)| *ending == CONSENT).map(|((id, _), _)| id).collect();
        named().any(|((id, ending), path)| {
            approved.contains(&id) && ending.starts_with("suggestion-") && is_ceremony(id, path)
        })
    })
}

/// The suggestion of a file, and the rest of its name.
fn split(name: &str) -> Option<(Id, &str)> {
    let (hex, ending) = name.split_once('.')?;
    Some((Id(Root(const_hex::decode_to_array(hex).ok()?)), ending))
}

#[cfg(test)]
mod tests;
