//! Stores the cluster changes that operators have suggested under the current cluster lock, and their approvals, with one file per signed
//! message.
//!
//! CLI commands use this directory to pass messages to the node. A command writes a message, and the node finds the file within a second,
//! or at its next start. A file is never changed once it is written.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cluster::{Lock, NodeKey};
use error_help::Explain;
use eth::{Root, SignatureBytes};
use reconfiguration::limits::{AFTER_EXPIRY_S, LIFETIME_S, MESSAGE_BYTES};
use reconfiguration::{Body, Id, Kind, Rejection, SignedMessage, SuggestionPool};

use crate::lock_rotation::LockRotation;
use crate::{DataDirectory, Error, cluster_files, directory, names, replacement_proofs};

/// The name suffix of a *consent file*, which shows that the operator has approved a suggested cluster change on this machine. If the
/// change needs the operator's partial signatures, the file also holds them until enough operators have approved.
const CONSENT: &str = "consent.json";

/// The name suffix of the marker file which shows that this node has applied a suggested cluster change, such as a new fee recipient.
const DONE: &str = "done.json";

/// The name suffix of the marker file for a suggested cluster change that was superseded, for example by a newer fee recipient change.
const OVERTAKEN: &str = "overtaken.json";

/// The suggested cluster changes and the operators' signed messages about them, both in memory and on disk.
pub struct StoredPool {
    /// The in-memory state of the suggested cluster changes. If a `SuggestionPool` method returns a signed message, the caller must pass
    /// that message to [`StoredPool::store`].
    pub pool: SuggestionPool,
    directory: PathBuf,
    /// The names of the files in `directory` that need not be read again, because their content was accepted or permanently rejected. A
    /// typical file holds one signed message about a suggested cluster change, such as an approval.
    handled_files: BTreeSet<String>,
    /// The suggested cluster changes that this operator has declined, but whose decline file is corrupt. The IDs come from the file names.
    /// Intact declines are in `pool`.
    ///
    /// Ignoring a corrupt decline would make an earlier approval by this operator count again, and there is no guarantee that a peer will
    /// resend the decline.
    declined: BTreeSet<Id>,
}

/// An exclusive file lock on the directory of suggested cluster changes. Until it is dropped, no other process acts on those changes.
#[derive(Debug)]
pub struct Claim(#[allow(dead_code, reason = "closing the file ends the claim")] File);

pub fn directory_of(data: &DataDirectory, lock_hash: eth::Root) -> PathBuf {
    data.path(names::CHANGES).join(Id(lock_hash).hex())
}

impl StoredPool {
    /// Loads the suggestion pool from the node's data directory, without writing anything. The pool holds the suggested changes to the
    /// cluster, and the operators' signed messages about them.
    ///
    /// # Errors
    /// The key belongs to no operator of the lock, or the directory cannot be read.
    pub fn open(data: &DataDirectory, lock: Arc<Lock>, key: NodeKey, now: u64) -> Result<StoredPool, Error> {
        let directory = directory_of(data, lock.lock_hash);
        let invalid =
            |error: cluster::Error| Error::Setting { flag: "--private-key-file", why: error.explain() };
        // The history of the node's locks also lists the changes that the cluster has abandoned ("void" changes).
        let lock_history = replacement_proofs::read(data, &lock, &key)?;
        let mut pool = SuggestionPool::new(lock, key).map_err(invalid)?;
        // Record in the pool which changes were abandoned, and which ceremony has started. This must happen before `refresh` loads the
        // messages.
        pool.set_void(&lock_history);
        pool.set_ceremony(LockRotation::of(data).suggestion());
        let mut stored =
            StoredPool { pool, directory, handled_files: BTreeSet::new(), declined: BTreeSet::new() };
        stored.refresh(now)?;
        Ok(stored)
    }

    /// Returns the directory that stores the suggested cluster changes. It belongs to one cluster lock, and is deleted when the node
    /// switches to another lock.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Loads the files that other processes, such as CLI commands, have added to the directory of suggested cluster changes since the last
    /// call. Returns whether any new file was accepted or permanently rejected. A file that cannot be used yet does not count, and is read
    /// again by the next call.
    ///
    /// # Errors
    /// The directory or one of its files cannot be read. The readable files are loaded anyway.
    pub fn refresh(&mut self, now: u64) -> Result<bool, Error> {
        let new_files: Vec<String> =
            self.files()?.into_iter().filter(|name| !self.handled_files.contains(name)).collect();
        let read_result = self.load_messages(&new_files, now);
        self.load_markers(&new_files);
        read_result?;
        Ok(new_files.iter().any(|name| self.handled_files.contains(name)))
    }

    /// Loads the operators' signed messages about suggested cluster changes, such as approvals, from these files into `self.pool`. If a
    /// file cannot be read, loads the others and then returns the error.
    fn load_messages(&mut self, file_names: &[String], now: u64) -> Result<(), Error> {
        let mut messages = Vec::new();
        let mut read_result = Ok(());
        for name in file_names {
            let is_marker = [CONSENT, DONE, OVERTAKEN].iter().any(|ending| name.ends_with(ending));
            if is_marker {
                continue;
            }
            let read = self.read(name).map(|json| serde_json::from_slice::<SignedMessage>(&json).ok());
            self.heed_damaged_decline(name, read.as_ref().ok().and_then(Option::as_ref));
            match read {
                Ok(parsed) => messages.push((parsed, name)),
                Err(error) => read_result = Err(error),
            }
        }
        // The pool needs a suggestion before its approvals, and the approvals before the signatures. The kinds sort in that order.
        messages.sort_by_key(|(message, _)| message.as_ref().map(SignedMessage::kind));
        for (parsed, name) in messages {
            let is_handled = match parsed {
                Some(message) if self.is_withdrawn_approval(&message) => true,
                Some(message) => self.offer_to_pool(message, now),
                // Mark a damaged file as handled, so that it is not read again. A peer will resend the message.
                None => true,
            };
            if is_handled {
                self.handled_files.insert(name.clone());
            }
        }
        read_result
    }

    /// Keeps a suggested cluster change declined even though the file with this operator's signed decline is corrupt.
    ///
    /// An operator can approve a change and later decline it. If the decline were lost, the approval would count again, and the node cannot
    /// rely on its peers to resend the decline. So the file's name, which identifies the change and the operator, is enough to cancel the
    /// approval.
    ///
    /// `content` is the signed message in the file `name`, if readable. Does nothing for an intact file, or for any other kind of file.
    fn heed_damaged_decline(&mut self, name: &str, content: Option<&SignedMessage>) {
        let Some((id, ending)) = parse_file_name(name) else { return };
        if ending != format!("decline-{}.json", self.pool.me().0) {
            return;
        }
        let is_intact = content.is_some_and(|message| self.pool.is_authentic(message));
        if is_intact || !self.declined.insert(id) {
            return;
        }

        let path = self.directory.join(name);
        tracing::warn!(topic = "change", file = %path.display(), "The file recording that you declined a suggestion is corrupt at line \
            1, so any approval you gave it is ignored");
        self.pool.drop_consent(id);
    }

    fn is_withdrawn_approval(&self, message: &SignedMessage) -> bool {
        message.kind() == Kind::Approval
            && message.operator == self.pool.me().0
            && self.declined.contains(&message.id())
    }

    /// Updates the in-memory state of the suggested cluster changes (`self.pool`) from the marker files among `file_names`. A marker's name
    /// shows that the operator has approved a change, that the node has applied it, or that it was superseded.
    fn load_markers(&mut self, file_names: &[String]) {
        for name in file_names {
            let Some((id, ending)) = parse_file_name(name) else { continue };
            // The marker refers to a suggestion that is not in the pool. Skip the marker for now. It is loaded once a peer sends the
            // suggestion.
            if self.pool.entry(id).is_none() {
                continue;
            }
            match ending {
                CONSENT if self.declined.contains(&id) => {}
                CONSENT => self.pool.note_consent(id),
                DONE => self.pool.finish(id),
                OVERTAKEN => self.pool.note_overtaken(id),
                _ => continue,
            }
            self.handled_files.insert(name.clone());
        }
    }

    /// Tries to add a message that was read from disk to `self.pool`, the in-memory state of the suggested cluster changes. Returns true if
    /// the file need not be read again, because the message was accepted or permanently rejected. Returns false if it must be retried
    /// later.
    fn offer_to_pool(&mut self, message: SignedMessage, now: u64) -> bool {
        let is_dated_ahead =
            matches!(&message.body, Body::Suggestion(suggestion) if suggestion.created > now);
        match self.pool.take(message, now) {
            Ok(_) => true,
            // `Unknown`: the message is about a suggestion that is not in the pool. `Misplaced`: the suggestion may not have enough
            // approvals yet for signatures or a report. Retry later, because the suggestion or the approvals may still arrive.
            Err(Rejection::Unknown | Rejection::Misplaced) => false,
            // Retry later: a suggestion dated in the future becomes valid on that date.
            Err(_) if is_dated_ahead => false,
            Err(_) => true,
        }
    }

    /// Takes a file lock on the directory of suggested cluster changes, and then loads any new files. Waits if another process holds the
    /// lock.
    ///
    /// # Errors
    /// The directory cannot be created or read.
    pub fn claim(&mut self, now: u64) -> Result<Claim, Error> {
        let file = self.open_directory()?;
        // An error is ignored, because some file systems do not support locks.
        let _ = file.lock();
        self.refresh(now)?;
        Ok(Claim(file))
    }

    /// Takes a file lock on the directory of suggested cluster changes, and then loads any new files. Unlike [`StoredPool::claim`], returns
    /// `None` instead of waiting if another process holds the lock.
    ///
    /// # Errors
    /// The directory cannot be created or read.
    pub fn try_claim(&mut self, now: u64) -> Result<Option<Claim>, Error> {
        let file = self.open_directory()?;
        // Any other error is ignored, because some file systems do not support locks.
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            return Ok(None);
        }
        self.refresh(now)?;
        Ok(Some(Claim(file)))
    }

    /// Writes to disk a signed message about a suggested cluster change, such as an approval. The message must already be in `self.pool`,
    /// whether it came from a peer or from this operator.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn store(&mut self, message: &SignedMessage) -> Result<(), Error> {
        let kind = match message.kind() {
            Kind::Suggestion => "suggestion",
            Kind::Decline => "decline",
            Kind::Failure => "failure",
            Kind::Approval => "approval",
            Kind::Signatures => "signatures",
            Kind::Changed => "changed",
        };
        self.write(message.id(), &format!("{kind}-{}.json", message.operator), &message.to_json())
    }

    /// Stores this operator's signed `approval` of a suggested cluster change.
    ///
    /// `signatures` are the operator's partial signatures on the validator messages that the change needs, such as exits or builder
    /// registrations. They stay private in a separate local file until enough operators have approved. A change that needs a key ceremony
    /// has no such signatures.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn store_approval(
        &mut self,
        approval: &SignedMessage,
        signatures: &[SignatureBytes],
    ) -> Result<(), Error> {
        let json = serde_json::to_vec(signatures).expect("signatures always make JSON");
        self.write(approval.id(), CONSENT, &json)?;
        self.store(approval)
    }

    /// Reads the partial signatures, such as on exits or builder registrations, that the operator made when approving the suggested cluster
    /// change `id`. They are held back in a local file until enough operators have approved.
    ///
    /// # Errors
    /// That file is missing or damaged.
    pub fn held_signatures(&self, id: Id) -> Result<Vec<SignatureBytes>, Error> {
        let name = format!("{}.{CONSENT}", id.hex());
        let invalid = |error: serde_json::Error| Error::Invalid {
            what: "approval",
            path: self.directory.join(&name),
            why: error.to_string().into(),
        };
        serde_json::from_slice(&self.read(&name)?).map_err(invalid)
    }

    /// Deletes the file with this operator's approval and partial signatures for `id`, a suggested cluster change that is no longer
    /// pending.
    pub fn drop_held_signatures(&mut self, id: Id) {
        let name = format!("{}.{CONSENT}", id.hex());
        self.pool.drop_consent(id);
        if self.handled_files.remove(&name) {
            // If the removal fails, the next `refresh` finds the file again, and the caller retries.
            let _ = crate::directory::remove_durably(&self.directory.join(name));
        }
    }

    /// Records, in memory and on disk, that this node has applied the suggested cluster change `id`.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn finish(&mut self, id: Id) -> Result<(), Error> {
        self.pool.finish(id);
        self.write(id, DONE, b"{}")
    }

    /// Records that the suggested cluster change `id` can no longer take effect, for example because a later change has superseded it.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn close_overtaken(&mut self, id: Id) -> Result<(), Error> {
        self.pool.note_overtaken(id);
        self.write(id, OVERTAKEN, b"{}")
    }

    /// Deletes the files of suggested cluster changes that are no longer needed, such as expired ones. The caller must hold the [`Claim`],
    /// the file lock on their directory.
    pub fn sweep(&mut self, now: u64) {
        let just_expired = self.pool.sweep(now);
        for name in self.files().unwrap_or_default() {
            let path = self.directory.join(&name);
            let Some((id, ending)) = parse_file_name(&name) else { continue };
            if self.pool.entry(id).is_some() {
                continue;
            }
            // A consent file holds this operator's partial signatures. Delete it as soon as the pool has permanently rejected its
            // suggestion.
            let is_useless_consent = ending == CONSENT && self.is_finally_refused(id);
            // Also delete the files of a suggestion that has just expired. Any other file may hold a message that the pool rejected only
            // for being dated in the future. The pool may yet accept that message, so keep the file until the maximum age.
            if just_expired.contains(&id) || is_useless_consent || exceeds_max_age(&path, now) {
                let _ = fs::remove_file(path);
                self.handled_files.remove(&name);
            }
        }
    }

    /// Returns true if this node has read the file of the suggested cluster change `id`, and discarded it as damaged or invalid. The file
    /// is not read again, and the change is not in `self.pool`.
    fn is_finally_refused(&self, id: Id) -> bool {
        let prefix = format!("{}.suggestion-", id.hex());
        // Find the first handled file with this prefix; the set is sorted.
        let first_candidate = self.handled_files.range(prefix.clone()..).next();
        let was_handled = first_candidate.is_some_and(|name| name.starts_with(&prefix));
        // If the file was handled but its suggestion is not in the pool, the suggestion was rejected.
        was_handled && self.pool.entry(id).is_none()
    }

    /// Returns the names of the files in `self.directory` that hold signed messages about suggested cluster changes.
    fn files(&self) -> Result<Vec<String>, Error> {
        let entries = match fs::read_dir(&self.directory) {
            Err(cause) if cause.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(|cause| Error::Read {
                what: "suggestions directory",
                path: self.directory.clone(),
                cause,
                help: "Check the path",
            })?,
        };
        let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
        Ok(names.filter(|name| name.ends_with(".json") && parse_file_name(name).is_some()).collect())
    }

    fn read(&self, name: &str) -> Result<Vec<u8>, Error> {
        let advice_if_not_found = "Approve the suggestion again";
        cluster_files::read("statement", &self.directory.join(name), advice_if_not_found, MESSAGE_BYTES)
    }

    fn write(&mut self, id: Id, ending: &str, json: &[u8]) -> Result<(), Error> {
        self.open_directory()?;
        let name = format!("{}.{ending}", id.hex());
        let path = self.directory.join(&name);
        directory::replace_file(&path, json, 0o600)?;
        directory::give_to_owner_of_parent(&path);
        self.handled_files.insert(name);
        Ok(())
    }

    /// Opens the directory that stores the suggested cluster changes. First creates that directory and its parent, if they are missing.
    fn open_directory(&self) -> Result<File, Error> {
        let parent_and_directory = [self.directory.parent(), Some(&self.directory)];
        for path in parent_and_directory.into_iter().flatten() {
            if fs::DirBuilder::new().mode(0o700).create(path).is_ok() {
                directory::give_to_owner_of_parent(path);
            }
        }
        File::open(&self.directory).map_err(|cause| Error::Write { path: self.directory.clone(), cause })
    }
}

/// Whether the file at `path`, which belongs to a suggested cluster change such as a new fee recipient, is old enough to delete. A change
/// is open for approval for at most `LIFETIME_S`, and its files are then kept for `AFTER_EXPIRY_S`.
fn exceeds_max_age(path: &Path, now: u64) -> bool {
    let Ok(modified) = path.metadata().and_then(|file| file.modified()) else { return false };
    let Ok(unix_time) = modified.duration_since(std::time::UNIX_EPOCH) else { return false };
    now > unix_time.as_secs() + LIFETIME_S + AFTER_EXPIRY_S
}

/// Whether a file name could refer to a consent file, or to a temporary copy of one. A consent file records that the operator approved a
/// cluster change on this machine. Returns true when in doubt.
///
/// Some file systems ignore case or normalise Unicode. So every non-ASCII name counts as a match, as does every name that contains
/// `consent.json` in upper or lower case.
pub fn is_consent(name: &str) -> bool {
    !name.is_ascii() || name.to_ascii_lowercase().contains(CONSENT)
}

/// Whether the operator has approved, on this machine, an unexpired suggested cluster change that needs a key ceremony, such as a
/// resharing.
///
/// Only a *consent file* counts, which the operator's command writes and names after the hash of the change. The node's sandbox prevents
/// the node from writing such files. The approval message that is sent to peers does not count, because a compromised node could sign one
/// itself.
pub fn has_approved_ceremony(data: &DataDirectory, now: u64) -> bool {
    list_paths(&data.path(names::CHANGES)).iter().any(|directory| has_approved_ceremony_in(directory, now))
}

/// Whether `directory` records the operator's approval of an unexpired suggested cluster change that needs a key ceremony.
/// [`has_approved_ceremony`] calls this for the directory of each cluster lock.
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

/// Whether the file holds the suggested cluster change `approved_id`, and that change has not expired and needs a key ceremony, such as a
/// resharing.
fn is_unexpired_ceremony(approved_id: Id, path: &Path, now: u64) -> bool {
    let Ok(json) = cluster_files::read("statement", path, "", MESSAGE_BYTES) else { return false };
    let Ok(message) = serde_json::from_slice::<SignedMessage>(&json) else { return false };
    let Body::Suggestion(suggestion) = &message.body else { return false };
    // The ID is the suggestion's hash, so only the approved suggestion matches.
    let is_approved_suggestion = message.id() == approved_id;
    let is_unexpired = now < suggestion.expires;
    let needs_ceremony = || suggestion.content.ceremony().is_ok_and(|change| change.is_some());
    is_approved_suggestion && is_unexpired && needs_ceremony()
}

/// Returns the paths in a directory, or none if the directory cannot be read.
fn list_paths(directory: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(directory) else { return Vec::new() };
    entries.flatten().map(|entry| entry.path()).collect()
}

/// Splits a file name at the first dot. Returns the suggestion's ID and everything after that dot, such as `consent.json`.
fn parse_file_name(name: &str) -> Option<(Id, &str)> {
    let (hex, ending) = name.split_once('.')?;
    Some((Id(Root(const_hex::decode_to_array(hex).ok()?)), ending))
}

#[cfg(test)]
mod tests;
