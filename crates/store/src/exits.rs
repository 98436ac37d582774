//! Exits that wait. This node's partial ones wait for the other operators, who may take days to sign. Complete ones wait for the chain,
//! which may take weeks.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use change::exits::{self, Dropped};
use cluster::GroupKey;
use duty::{PartialSet, Signed};
use eth::{Epoch, SignedVoluntaryExit, VoluntaryExit};

use crate::{DataDirectory, Error, directory, names};

/// Longest file that is read. An exit has about three hundred bytes.
const MAX_BYTES: u64 = 4_096;

/// How the note of a dropped exit ends.
const DROPPED: &str = "dropped";

/// Stands for the epoch in the note that drops every exit of a validator.
const ANY_EPOCH: &str = "any";

/// The store. Clones share the directory.
#[derive(Clone, Debug)]
pub struct ExitStore {
    directory: PathBuf,
}

impl ExitStore {
    /// This node's partial exits, next to this ledger. The directory is created with the first exit.
    pub fn partial(data: &DataDirectory) -> ExitStore {
        ExitStore { directory: data.path(names::EXITS) }
    }

    /// The complete exits, next to this ledger. They have the validator's own signature, so they outlast all key shares.
    pub fn complete(data: &DataDirectory) -> ExitStore {
        ExitStore { directory: data.path(names::COMPLETE_EXITS) }
    }

    /// Reads the stored exits. Files that are no exits are named in the log and stay where they are.
    pub fn load(&self) -> Vec<SignedVoluntaryExit> {
        let Ok(entries) = fs::read_dir(&self.directory) else { return Vec::new() };
        let paths = entries.filter_map(|entry| Some(entry.ok()?.path()));
        let (mut paths, others): (Vec<_>, Vec<_>) =
            paths.partition(|path| path.extension().is_some_and(|end| end == "json"));
        // A process that was killed while it wrote leaves a draft, with a signature that would outlive its exit.
        let is_draft = |path: &&PathBuf| {
            path.extension().is_some_and(|end| end.as_encoded_bytes().starts_with(b"draft"))
        };
        others.iter().filter(is_draft).for_each(|draft| drop(fs::remove_file(draft)));
        paths.sort();
        let mut exits = Vec::new();
        for path in paths {
            match read(&path) {
                Ok(exit) => exits.push(exit),
                Err(why) => {
                    tracing::warn!(
                        topic = "exit", path = %path.display(), why,
                        "ignoring a file that is no partial exit"
                    );
                }
            }
        }
        exits
    }

    /// The stored exits with their validators.
    pub fn by_validator(&self) -> Vec<(GroupKey, SignedVoluntaryExit)> {
        let paths = fs::read_dir(&self.directory).into_iter().flatten().flatten().map(|entry| entry.path());
        let stored = |path: PathBuf| {
            let key = GroupKey(path.file_name()?.to_str()?.split_once('-')?.0.parse().ok()?);
            let exit = read(&path).ok()?;
            let has_own_name = path == self.path(&key, exit.message.epoch);
            if has_own_name { Some((key, exit)) } else { None }
        };
        paths.filter_map(stored).collect()
    }

    /// Stores the exits of a set that this node sends.
    pub fn store(&self, set: &PartialSet) {
        for (key, partial) in &set.partials {
            let Signed::Exit(message) = partial.signed else { continue };
            let exit = SignedVoluntaryExit { message, signature: partial.signature };
            if let Err(error) = self.sign_anew(key, exit) {
                tracing::error!(
                    topic = "exit", %key, %error,
                    "cannot store the partial exit: this node will forget it when it stops. Sign it again after a \
                     restart"
                );
            }
        }
    }

    /// Stores one exit.
    ///
    /// # Errors
    /// Its file cannot be written.
    pub fn write(&self, key: &GroupKey, exit: SignedVoluntaryExit) -> Result<(), Error> {
        let path = self.path(key, exit.message.epoch);
        if read(&path).is_ok_and(|stored| stored == exit) {
            return Ok(());
        }
        write(&path, &serde_json::to_vec(&exit).expect("an exit always makes JSON"))
    }

    /// Deletes an exit that is published or will never be accepted.
    pub fn delete(&self, key: &GroupKey, epoch: Epoch) {
        // The file is missing if another operator submitted the exit.
        let _ = fs::remove_file(self.path(key, epoch));
    }

    /// Deletes the exits that are not wanted any more, so that they do not return after a power loss. Returns them.
    ///
    /// # Errors
    /// A file cannot be deleted.
    pub fn discard(
        &self,
        is_meant: impl Fn(&GroupKey, &VoluntaryExit) -> bool,
    ) -> Result<Vec<VoluntaryExit>, Error> {
        let mut discarded = Vec::new();
        for (key, exit) in self.by_validator().iter().filter(|(key, exit)| is_meant(key, &exit.message)) {
            let path = self.path(key, exit.message.epoch);
            fs::remove_file(&path).map_err(|cause| Error::Write { path, cause })?;
            discarded.push(exit.message);
        }
        if !discarded.is_empty() {
            directory::sync_directory(&self.directory)?;
        }
        Ok(discarded)
    }

    /// Notes that the operator has dropped this exit. Peers send their partial signatures again, and would complete it anew. The note
    /// lies among the partial exits, and stays until the operator signs that exit again.
    ///
    /// # Errors
    /// The note cannot be written.
    pub fn note_dropped(&self, key: &GroupKey, epoch: Epoch) -> Result<(), Error> {
        write(&self.note_path(&Dropped(*key, Some(epoch))), &[])
    }

    /// Notes that the operator wants no exit of these validators, whatever its epoch. The node need not have heard of one yet.
    ///
    /// # Errors
    /// A note cannot be written.
    pub fn note_staying(&self, keys: &BTreeSet<GroupKey>) -> Result<(), Error> {
        let directory = self.notes();
        make_directory(&directory)?;
        // The notes are empty, so one sync of the directory serves thousands of validators.
        for path in keys.iter().map(|key| self.note_path(&Dropped(*key, None))) {
            fs::write(&path, []).map_err(|cause| Error::Write { path: path.clone(), cause })?;
            directory::give_to_owner_of_parent(&path);
        }
        directory::sync_directory(&directory)
    }

    /// Whether a note says that the operator does not want this exit.
    pub fn is_dropped(&self, key: &GroupKey, epoch: Epoch) -> bool {
        exits::is_dropped(*key, epoch, |note| self.note_path(note).exists())
    }

    /// Whether the operator has dropped this exit, which has become complete. If so, the exit also gets a note with its epoch, which is the
    /// only kind that release 0.3.0 reads.
    pub fn withholds(&self, key: &GroupKey, epoch: Epoch) -> bool {
        if !self.is_dropped(key, epoch) {
            return false;
        }
        if !self.note_path(&Dropped(*key, Some(epoch))).exists() {
            // This release goes by the other note, and the next call tries again.
            let _ = self.note_dropped(key, epoch);
        }
        true
    }

    /// Deletes the notes against an exit that the operator has signed or approved since.
    pub fn want_again(&self, key: &GroupKey, epoch: Epoch) {
        // Mostly there is none.
        exits::notes_against(*key, epoch).iter().for_each(|note| drop(fs::remove_file(self.note_path(note))));
    }

    /// Stores a partial exit that the operator has signed, also if it had dropped it before.
    ///
    /// # Errors
    /// Its file cannot be written.
    pub fn sign_anew(&self, key: &GroupKey, exit: SignedVoluntaryExit) -> Result<(), Error> {
        self.want_again(key, exit.message.epoch);
        self.write(key, exit)
    }

    /// Moves the notes into the store that is to take this one's place. They concern validators, so they outlast all key shares.
    pub(crate) fn move_notes(&self, successor: &ExitStore) -> Result<(), Error> {
        let entries = fs::read_dir(self.notes()).into_iter().flatten().flatten();
        for note in entries.filter(|entry| entry.path().extension().is_some_and(|end| end == DROPPED)) {
            let path = successor.notes().join(note.file_name());
            fs::rename(note.path(), &path).map_err(|cause| Error::Write { path, cause })?;
        }
        directory::sync_directory(&successor.notes())
    }

    fn notes(&self) -> PathBuf {
        self.directory.with_file_name(names::EXITS)
    }

    fn note_path(&self, Dropped(key, epoch): &Dropped) -> PathBuf {
        let epoch = epoch.map_or(ANY_EPOCH.to_owned(), |epoch| epoch.to_string());
        self.notes().join(format!("{key}-{epoch}.{DROPPED}"))
    }

    /// Checks that all files can be read, so that [`ExitStore::by_validator`] passes over none.
    ///
    /// # Errors
    /// The directory or a file is there, and cannot be opened.
    pub fn require_readable(&self) -> Result<(), Error> {
        let opened = fs::read_dir(&self.directory)
            .and_then(|mut entries| entries.try_for_each(|entry| fs::File::open(entry?.path()).map(drop)));
        match opened {
            Err(cause) if cause.kind() != std::io::ErrorKind::NotFound => {
                let remedy = "Run the command as the node's user";
                Err(Error::Read { what: "the exits in", path: self.directory.clone(), cause, remedy })
            }
            _ => Ok(()),
        }
    }

    /// Whether this exit is stored.
    pub fn has(&self, key: &GroupKey, epoch: Epoch) -> bool {
        self.path(key, epoch).exists()
    }

    fn path(&self, key: &GroupKey, epoch: Epoch) -> PathBuf {
        self.directory.join(format!("{key}-{epoch}.json"))
    }
}

/// Writes a file and its directory durably. A command may run as root, and the node has to go on using both.
fn write(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    make_directory(path.parent().unwrap_or(path))?;
    directory::replace_file(path, bytes, 0o600).map(|()| directory::give_to_owner_of_parent(path))
}

fn make_directory(path: &Path) -> Result<(), Error> {
    if path.exists() {
        return Ok(());
    }
    fs::create_dir_all(path).map_err(|cause| Error::Write { path: path.to_owned(), cause })?;
    directory::give_to_owner_of_parent(path);
    directory::sync_directory(&path.with_file_name("."))
}

fn read(path: &Path) -> Result<SignedVoluntaryExit, String> {
    let length = fs::metadata(path).map_err(|error| error.to_string())?.len();
    if length > MAX_BYTES {
        return Err(format!("it has {length} bytes, and the limit is {MAX_BYTES}"));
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
    fn a_withheld_exit_gets_the_note_that_older_releases_read() {
        let place = tempfile::tempdir().expect("a directory");
        let (store, key) =
            (ExitStore::complete(&DataDirectory::at(place.path())), GroupKey(PublicKeyBytes([1; 48])));
        let note = place.path().join(format!("exits/{key}-7.dropped"));
        assert!(!store.withholds(&key, Epoch(7)) && !note.exists());
        store.note_staying(&[key].into()).expect("it is noted");
        assert!(store.withholds(&key, Epoch(7)) && note.exists());
        store.want_again(&key, Epoch(7));
        assert!(!store.withholds(&key, Epoch(7)));
    }
}
