//! Stores pending voluntary exits on disk.
//!
//! An exit with only this node's partial signature may wait days for the other operators to sign. A fully signed exit may wait weeks until
//! the chain accepts it, for example because the validator has not been active long enough.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use cluster::GroupKey;
use duty::{PartialSet, Signed};
use eth::{Epoch, SignedVoluntaryExit, VoluntaryExit};
use reconfiguration::exits::{self, Dropped};

use crate::{DataDirectory, Error, directory, names};

/// The maximum size of an exit's file. An exit has about three hundred bytes.
const MAX_BYTES: u64 = 4_096;

/// The extension of the empty marker files which record that the operator has cancelled a voluntary exit with `exit drop`.
const DROPPED: &str = "dropped";

/// The word that stands for "all epochs" in the name of a cancellation marker. The empty file `VALIDATOR-EPOCH.dropped` cancels one
/// voluntary exit, and `VALIDATOR-any.dropped` cancels all of the validator's exits.
const ANY_EPOCH: &str = "any";

/// A directory of signed exits, with one file for each validator and epoch.
#[derive(Clone, Debug)]
pub struct ExitStore {
    directory: PathBuf,
}

impl ExitStore {
    /// Returns the store of partial exits: voluntary exits signed with only this node's key share. Its directory is created with the first
    /// exit.
    pub fn partial(data: &DataDirectory) -> ExitStore {
        ExitStore { directory: data.path(names::EXITS) }
    }

    /// Returns the store for fully signed exits. They carry the validator's combined signature, so they stay valid when the key shares
    /// change.
    pub fn complete(data: &DataDirectory) -> ExitStore {
        ExitStore { directory: data.path(names::COMPLETE_EXITS) }
    }

    /// Reads the stored exits, and deletes leftover temporary files. A damaged file is logged and left in place.
    pub fn load(&self) -> Vec<SignedVoluntaryExit> {
        let Ok(entries) = fs::read_dir(&self.directory) else { return Vec::new() };
        let paths = entries.filter_map(|entry| Some(entry.ok()?.path()));
        let (mut paths, others): (Vec<_>, Vec<_>) =
            paths.partition(|path| path.extension().is_some_and(|end| end == "json"));
        // Delete the temporary files of interrupted writes. They hold signed exits, which would otherwise stay on disk after `exit drop`.
        let is_draft = |path: &&PathBuf| {
            path.extension().is_some_and(|end| end.as_encoded_bytes().starts_with(b"draft"))
        };
        for draft in others.iter().filter(is_draft) {
            let _ = fs::remove_file(draft);
        }
        paths.sort();
        let mut exits = Vec::new();
        for path in paths {
            match read(&path) {
                Ok(exit) => exits.push(exit),
                Err(why) => {
                    tracing::warn!(topic = "exit", path = %path.display(), why, "Ignoring file that is not a partial exit");
                }
            }
        }
        exits
    }

    /// Lists the stored exits, each with its validator's key. Skips files that are unreadable, damaged or misnamed.
    pub fn by_validator(&self) -> Vec<(GroupKey, SignedVoluntaryExit)> {
        let Ok(entries) = fs::read_dir(&self.directory) else { return Vec::new() };
        let paths = entries.filter_map(Result::ok).map(|entry| entry.path());
        let read_exit = |path: PathBuf| {
            let (key, _) = path.file_name()?.to_str()?.split_once('-')?;
            let key = GroupKey(key.parse().ok()?);
            let exit = read(&path).ok()?;
            let name_matches_content = path == self.path(&key, exit.message.epoch);
            if name_matches_content { Some((key, exit)) } else { None }
        };
        paths.filter_map(read_exit).collect()
    }

    /// Writes this node's partial signatures of voluntary exits to disk, so that they survive a restart. `set` holds the node's outgoing
    /// signatures, and those for other duties are ignored. Errors are logged.
    pub fn store(&self, set: &PartialSet) {
        for (key, partial) in &set.partials {
            let Signed::Exit(message) = partial.signed else { continue };
            let exit = SignedVoluntaryExit { message, signature: partial.signature };
            if let Err(error) = self.store_newly_signed(key, exit) {
                tracing::error!(
                    topic = "exit", %key, %error,
                    help = "sign it again after a restart",
                    "Failed to save partial exit, so it will be lost when the node stops"
                );
            }
        }
    }

    pub fn write(&self, key: &GroupKey, exit: SignedVoluntaryExit) -> Result<(), Error> {
        let path = self.path(key, exit.message.epoch);
        if read(&path).is_ok_and(|stored| stored == exit) {
            return Ok(());
        }
        write(&path, &serde_json::to_vec(&exit).expect("an exit always makes JSON"))
    }

    /// Deletes an exit. Call this once it has been published, or if the chain will never accept it.
    pub fn delete(&self, key: &GroupKey, epoch: Epoch) {
        // Ignore an error, because the file may not exist. This node may have received the exit from other operators and never stored it.
        let _ = fs::remove_file(self.path(key, epoch));
    }

    /// Durably deletes the exits for which `should_discard` is true, and returns them.
    ///
    /// # Errors
    /// A file cannot be deleted.
    pub fn discard(
        &self,
        should_discard: impl Fn(&GroupKey, &VoluntaryExit) -> bool,
    ) -> Result<Vec<VoluntaryExit>, Error> {
        let mut discarded = Vec::new();
        for (key, exit) in self.by_validator().iter().filter(|(key, exit)| should_discard(key, &exit.message))
        {
            let path = self.path(key, exit.message.epoch);
            fs::remove_file(&path).map_err(|cause| Error::Write { path, cause })?;
            discarded.push(exit.message);
        }
        if !discarded.is_empty() {
            directory::sync_directory(&self.directory)?;
        }
        Ok(discarded)
    }

    /// Writes a note that the operator has cancelled ("dropped") this exit. Without the note, the node would rebuild the exit from the
    /// peers' partial signatures. The note stays until the operator signs that exit again.
    ///
    /// # Errors
    /// The note cannot be written.
    pub fn note_dropped(&self, key: &GroupKey, epoch: Epoch) -> Result<(), Error> {
        write(&self.note_path(&Dropped(*key, Some(epoch))), &[])
    }

    /// Records that these validators must not exit, by writing one marker file per validator. A marker blocks all of its validator's exits,
    /// including those that the node only receives later.
    ///
    /// # Errors
    /// A marker file cannot be written.
    pub fn note_staying(&self, keys: &BTreeSet<GroupKey>) -> Result<(), Error> {
        let directory = self.notes_directory();
        make_directory(&directory)?;
        // The notes are empty files, so a single sync of the directory makes all of them durable.
        for path in keys.iter().map(|key| self.note_path(&Dropped(*key, None))) {
            fs::write(&path, []).map_err(|cause| Error::Write { path: path.clone(), cause })?;
            directory::give_to_owner_of_parent(&path);
        }
        directory::sync_directory(&directory)
    }

    /// Returns true if a marker file says that the operator has cancelled this exit.
    pub fn is_dropped(&self, key: &GroupKey, epoch: Epoch) -> bool {
        exits::is_dropped(*key, epoch, |note| crate::prohibitions::is_set(&self.note_path(note)))
    }

    /// Undoes the operator's cancellation (`exit drop`) of this voluntary exit, by deleting the files that record it. Call this when the
    /// operator signs or approves the exit again.
    pub fn want_again(&self, key: &GroupKey, epoch: Epoch) {
        for note in exits::notes_against(*key, epoch) {
            // A leftover note keeps only this node from publishing the exit.
            let _ = directory::remove_durably(&self.note_path(&note));
        }
    }

    /// Stores a voluntary exit that the operator has just signed with this node's key share. This undoes any earlier cancellation of the
    /// exit with `exit drop`, by deleting the cancellation's marker files.
    ///
    /// # Errors
    /// The exit's file cannot be written.
    pub fn store_newly_signed(&self, key: &GroupKey, exit: SignedVoluntaryExit) -> Result<(), Error> {
        // The new signature overrides the operator's earlier decision to drop this exit.
        self.want_again(key, exit.message.epoch);
        self.write(key, exit)
    }

    /// Moves the files that record the operator's cancellations of exits to `successor`, the exit store for the new key shares. A
    /// cancellation applies to the validator, so it stays valid after a resharing.
    pub(crate) fn move_notes(&self, successor: &ExitStore) -> Result<(), Error> {
        for note in self.notes() {
            let path = successor.notes_directory().join(note.file_name());
            fs::rename(note.path(), &path).map_err(|cause| Error::Write { path, cause })?;
        }
        directory::sync_directory(&successor.notes_directory())
    }

    /// Lists the empty `.dropped` files, which record the voluntary exits that the operator has cancelled.
    fn notes(&self) -> impl Iterator<Item = fs::DirEntry> {
        let entries = fs::read_dir(self.notes_directory()).into_iter().flatten().flatten();
        entries.filter(|entry| entry.path().extension().is_some_and(|end| end == DROPPED))
    }

    /// Returns the directory of the empty marker files (*notes*) that record cancelled exits.
    ///
    /// A node has two `ExitStore`s, one for partially signed exits and one for fully signed exits. Both use the same markers, which lie
    /// among the partially signed exits.
    fn notes_directory(&self) -> PathBuf {
        self.directory.with_file_name(names::EXITS)
    }

    fn note_path(&self, Dropped(key, epoch): &Dropped) -> PathBuf {
        let epoch = epoch.map_or(ANY_EPOCH.to_owned(), |epoch| epoch.to_string());
        self.notes_directory().join(format!("{key}-{epoch}.{DROPPED}"))
    }

    /// Checks that all files can be opened. Without this check, [`ExitStore::by_validator`] could skip a file for lack of permission.
    ///
    /// # Errors
    /// The directory or a file is there, and cannot be opened.
    pub fn require_readable(&self) -> Result<(), Error> {
        let opened = fs::read_dir(&self.directory)
            .and_then(|mut entries| entries.try_for_each(|entry| fs::File::open(entry?.path()).map(drop)));
        match opened {
            Err(cause) if cause.kind() != std::io::ErrorKind::NotFound => {
                let help = "Run the command as the user that runs the node";
                Err(Error::Read { what: "the exits in", path: self.directory.clone(), cause, help })
            }
            _ => Ok(()),
        }
    }

    pub fn has(&self, key: &GroupKey, epoch: Epoch) -> bool {
        self.path(key, epoch).exists()
    }

    fn path(&self, key: &GroupKey, epoch: Epoch) -> PathBuf {
        self.directory.join(format!("{key}-{epoch}.json"))
    }
}

/// Copies exits into the new data directory after a cluster change. The copy includes fully signed exits and cancellations. Partial exits
/// were signed with the old key shares, so they are not copied.
///
/// # Errors
/// An old file cannot be opened, or a new one cannot be written.
pub fn copy_to_changed_cluster(old: &DataDirectory, new: &DataDirectory) -> Result<(), Error> {
    let old_exits = ExitStore::complete(old);
    let new_exits = ExitStore::complete(new);
    ExitStore::partial(old).require_readable()?;
    old_exits.require_readable()?;
    // Copy the cancellations before the exits, so that a crash cannot revive a cancelled exit.
    for note in old_exits.notes() {
        write(&new_exits.notes_directory().join(note.file_name()), &[])?;
    }
    for (key, exit) in old_exits.by_validator() {
        new_exits.write(&key, exit)?;
    }
    Ok(())
}

/// Writes a file durably, creating its directory if necessary. This code may run as root, so each new file or directory gets the same owner
/// as its parent directory.
fn write(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    make_directory(path.parent().unwrap_or(path))?;
    directory::replace_file(path, bytes, 0o600)?;
    directory::give_to_owner_of_parent(path);
    Ok(())
}

fn make_directory(path: &Path) -> Result<(), Error> {
    if path.exists() {
        return Ok(());
    }
    fs::create_dir_all(path).map_err(|cause| Error::Write { path: path.to_owned(), cause })?;
    directory::give_to_owner_of_parent(path);
    // Do not use `Path::parent` here. For a bare name, it returns an empty path, which cannot be opened.
    let parent = path.with_file_name(".");
    directory::sync_directory(&parent)
}

fn read(path: &Path) -> Result<SignedVoluntaryExit, String> {
    let length = fs::metadata(path).map_err(|error| error.to_string())?.len();
    if length > MAX_BYTES {
        return Err(format!("its size of {length} bytes exceeds the limit of {MAX_BYTES}"));
    }
    let json = fs::read(path).map_err(|error| error.to_string())?;
    serde_json::from_slice(&json).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use duty::{Duty, DutyKind, Partial};
    use eth::{PublicKeyBytes, SignatureBytes, Slot, ValidatorIndex};

    use super::*;

    const KEY: GroupKey = GroupKey(PublicKeyBytes([7; 48]));

    fn set(epoch: u64) -> PartialSet {
        let message = VoluntaryExit { epoch: Epoch(epoch), validator_index: ValidatorIndex(3) };
        let share = bls::ShareIndex::new(1).expect("not zero");
        let partial = Partial { share, signed: Signed::Exit(message), signature: SignatureBytes([9; 96]) };
        PartialSet::single(Duty::new(Slot(8 * epoch), DutyKind::Exit), KEY, partial)
    }

    #[test]
    fn an_exit_survives_a_restart_until_it_is_published() {
        let place = tempfile::tempdir().expect("a directory");
        let exits = ExitStore::partial(&DataDirectory::at(place.path()));
        assert_eq!(exits.load(), []);
        exits.store(&set(5));
        exits.store(&set(5));
        exits.store(&set(6));
        let again = ExitStore::partial(&DataDirectory::at(place.path()));
        let epochs: Vec<u64> = again.load().iter().map(|exit| exit.message.epoch.0).collect();
        assert_eq!(epochs, [5, 6]);
        assert_eq!(again.load()[0].signature, SignatureBytes([9; 96]));
        again.delete(&KEY, Epoch(5));
        again.delete(&KEY, Epoch(5));
        assert_eq!(again.load().len(), 1);
    }

    #[test]
    fn a_changed_cluster_gets_cancellations_and_complete_exits_but_no_partial_ones() {
        let places = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        let [old, new] = places.each_ref().map(|place| DataDirectory::at(place.path()));
        copy_to_changed_cluster(&old, &new).expect("there is nothing to copy");
        ExitStore::partial(&old).store(&set(5));
        let exit = ExitStore::partial(&old).load()[0];
        ExitStore::complete(&old).write(&KEY, exit).expect("written");
        ExitStore::complete(&old).note_dropped(&KEY, Epoch(6)).expect("written");
        for _ in 0..2 {
            copy_to_changed_cluster(&old, &new).expect("copied");
            assert_eq!(ExitStore::partial(&new).load(), []);
            assert_eq!(ExitStore::complete(&new).load(), [exit]);
            assert!(ExitStore::complete(&new).is_dropped(&KEY, Epoch(6)));
        }
        assert!(ExitStore::complete(&old).is_dropped(&KEY, Epoch(6)), "the old node may still run");
    }

    #[test]
    fn an_exit_stays_dropped_until_its_operator_signs_it_again() {
        let place = tempfile::tempdir().expect("a directory");
        let [partial, complete] =
            [ExitStore::partial, ExitStore::complete].map(|store| store(&DataDirectory::at(place.path())));
        complete.note_dropped(&KEY, Epoch(5)).expect("written");
        assert!(partial.load().is_empty() && place.path().join(format!("exits/{KEY}-5.dropped")).exists());
        partial.store(&set(6));
        assert!(complete.is_dropped(&KEY, Epoch(5)));
        partial.store(&set(5));
        assert!(!complete.is_dropped(&KEY, Epoch(5)) && partial.has(&KEY, Epoch(5)));
    }

    #[test]
    fn a_validator_stays_in_every_epoch_until_its_operator_wants_an_exit() {
        let place = tempfile::tempdir().expect("a directory");
        let complete = ExitStore::complete(&DataDirectory::at(place.path()));
        complete.note_staying(&[KEY].into()).expect("written");
        assert!(place.path().join(format!("exits/{KEY}-any.dropped")).exists());
        assert!(complete.is_dropped(&KEY, Epoch(0)) && complete.is_dropped(&KEY, Epoch(77)));
        assert!(!complete.is_dropped(&GroupKey(PublicKeyBytes([8; 48])), Epoch(0)));
        complete.want_again(&KEY, Epoch(77));
        assert!(!complete.is_dropped(&KEY, Epoch(77)));
    }

    #[test]
    fn a_damaged_file_is_ignored_and_does_not_affect_the_others() {
        let place = tempfile::tempdir().expect("a directory");
        let exits = ExitStore::partial(&DataDirectory::at(place.path()));
        exits.store(&set(5));
        let damaged = place.path().join(names::EXITS).join("damaged.json");
        fs::write(&damaged, "{").expect("written");
        fs::write(damaged.with_file_name("huge.json"), vec![b' '; 5_000]).expect("written");
        assert_eq!(exits.load().len(), 1);
        assert!(damaged.exists());
        let drafts = ["a-5.draft", ".a-5.json.draft-77"].map(|name| damaged.with_file_name(name));
        drafts.iter().for_each(|draft| fs::write(draft, "{").expect("written"));
        assert_eq!(exits.load().len(), 1);
        assert!(!drafts.iter().any(|draft| draft.exists()), "drafts of a killed process are deleted");
    }

    #[test]
    fn the_note_for_a_validator_covers_every_epoch_until_an_exit_is_wanted_again() {
        let place = tempfile::tempdir().expect("a directory");
        let (store, key) =
            (ExitStore::complete(&DataDirectory::at(place.path())), GroupKey(PublicKeyBytes([1; 48])));
        assert!(!store.is_dropped(&key, Epoch(7)));
        store.note_staying(&[key].into()).expect("it is noted");
        assert!(store.is_dropped(&key, Epoch(7)));
        store.want_again(&key, Epoch(7));
        assert!(!store.is_dropped(&key, Epoch(7)));
    }
}
