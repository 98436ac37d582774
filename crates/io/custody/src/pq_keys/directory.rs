//! One ceremony's directory, as the commands see it. No secret leaves it, except into a backup.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::{Path, PathBuf};

use cluster::GroupKey;
use eth::{Address, Root};
use serde::{Deserialize, Serialize};
use threshold_xmss::{Calendar, Code, Outcome, Progress, PublicKey, Record, Terms, VrfRoot};
use zeroize::Zeroizing;

use super::state_file::{FileKey, StateFile};
use crate::{Passphrase, durable};

/// The record and the seeds.
pub const STATE: &str = "state.json";
/// Exists once a backup has the complete keys.
pub const BACKED_UP: &str = "backed-up";

const TERMS: &str = "terms.json";
const CONFIRMED_CODE: &str = "confirmed-code";
const PROGRESS: &str = "progress.json";

/// The state of 64 keys has about 6 MB at the dealer of ten operators.
const MAX_FILE_BYTES: u64 = 32 << 20;

/// The public facts of a complete key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnKey {
    /// The validator's BLS key, which stays its name.
    pub validator: GroupKey,
    /// What the owner registers.
    pub public_key: PublicKey,
    /// What the owner registers with it.
    pub vrf_root: VrfRoot,
    /// When and how often it can sign.
    pub calendar: Calendar,
    /// The fee recipient of a validator that joins the cluster with this key.
    pub joins_with: Option<Address>,
}

impl OwnKey {
    /// Empty until the ceremony is complete.
    pub fn all_of(record: &Record) -> Vec<OwnKey> {
        let plan = &record.terms.plan;
        let own = |key: threshold_xmss::Key| OwnKey {
            validator: GroupKey(key.validator),
            public_key: key.public_key,
            vrf_root: key.vrf_root,
            calendar: plan.calendar(),
            joins_with: plan.joining.get(&key.validator).copied(),
        };
        record.keys().into_iter().map(own).collect()
    }
}

/// The files of one ceremony. Every error names its file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CeremonyDirectory {
    /// The hash of the suggestion.
    pub id: Root,
    path: PathBuf,
}

#[expect(clippy::missing_errors_doc, reason = "a file cannot be read or written, or is damaged")]
impl CeremonyDirectory {
    /// `root` is the directory of all ceremonies.
    pub fn of(root: &Path, id: Root) -> CeremonyDirectory {
        CeremonyDirectory { id, path: root.join(const_hex::encode(id.0)) }
    }

    /// Lists the ceremonies that the operator has approved.
    pub fn all(root: &Path) -> io::Result<Vec<CeremonyDirectory>> {
        let names = match fs::read_dir(root) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            listed => listed.and_then(Iterator::collect::<io::Result<Vec<_>>>).map_err(about(root))?,
        };

        let mut ids = Vec::from_iter(
            names.iter().filter_map(|entry| const_hex::decode_to_array(entry.file_name().to_str()?).ok()),
        );
        ids.sort_unstable();
        Ok(ids.into_iter().map(|id| CeremonyDirectory::of(root, Root(id))).collect())
    }

    /// Stores the operator's approval, without which the keeper begins nothing.
    pub fn approve(root: &Path, terms: &Terms) -> io::Result<()> {
        let directory = CeremonyDirectory::of(root, terms.id);
        for path in [root, &directory.path] {
            DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(about(path))?;
            File::open(path).and_then(|opened| give_to_owner(&opened, path)).map_err(about(path))?;
            durable::sync_name(path).map_err(about(path))?;
        }
        directory.write(TERMS, &serde_json::to_vec(terms)?)
    }

    /// The path of one of the ceremony's files.
    pub fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// `None` until the keeper has paired with its peers.
    pub fn record(&self) -> io::Result<Option<Record>> {
        self.state()?.map(|state| state.record().map_err(about(&self.file(STATE)))).transpose()
    }

    /// What the keeper has last reported.
    pub fn progress(&self) -> Option<Progress> {
        serde_json::from_slice(&self.read(PROGRESS).ok()??).ok()
    }

    /// Stores the code that the operator has compared.
    pub fn confirm(&self, code: Code) -> io::Result<()> {
        self.write(CONFIRMED_CODE, format!("{code}\n").as_bytes())
    }

    /// Returns the state for a backup, and whether the passphrase opens it. An unfinished ceremony must never be restored.
    pub fn for_backup(
        &self,
        passphrase: Option<&Passphrase>,
    ) -> io::Result<Option<(Zeroizing<Vec<u8>>, bool)>> {
        let is_complete =
            |state: &StateFile| state.record().is_ok_and(|record| record.outcome == Outcome::Complete);
        Ok(self.state()?.filter(is_complete).map(|state| (state.to_bytes(), state.open(passphrase).is_ok())))
    }

    /// Records that a backup has the complete keys.
    pub fn note_backup(&self) -> io::Result<()> {
        self.write(BACKED_UP, b"")
    }

    /// Protects the seeds with another passphrase, or with none. The ceremony must have ended. It is safe to repeat the call.
    pub fn convert(&self, old: Option<&Passphrase>, new: Option<&Passphrase>) -> io::Result<()> {
        let Some(state) = self.state()? else { return Ok(()) };
        let (secrets, _) = state.open(old).or_else(|_| state.open(new)).map_err(about(&self.file(STATE)))?;
        self.write(
            STATE,
            &StateFile::seal(&state.record()?, &secrets, new.map(FileKey::fresh).as_ref()).to_bytes(),
        )
    }

    /// The terms that the operator has approved. A restored ceremony has them only in its record.
    pub fn terms(&self) -> io::Result<Option<Terms>> {
        let parse = |bytes: Zeroizing<Vec<u8>>| {
            serde_json::from_slice(&bytes).map_err(io::Error::from).map_err(about(&self.file(TERMS)))
        };
        self.read(TERMS)?.map(parse).transpose()
    }

    pub(super) fn state(&self) -> io::Result<Option<StateFile>> {
        self.read(STATE)?.map(|bytes| StateFile::parse(&bytes).map_err(about(&self.file(STATE)))).transpose()
    }

    pub(super) fn confirmed_code(&self) -> Option<Code> {
        str::from_utf8(&self.read(CONFIRMED_CODE).ok()??).ok()?.parse().ok()
    }

    /// Without a running keeper, the last report would pass for a current one.
    pub(super) fn delete_progress(&self) {
        let _ = fs::remove_file(self.file(PROGRESS));
    }

    pub(super) fn write_progress(&self, progress: &Progress) -> io::Result<()> {
        self.write(PROGRESS, &serde_json::to_vec(progress)?)
    }

    pub(super) fn read(&self, name: &str) -> io::Result<Option<Zeroizing<Vec<u8>>>> {
        let (path, mut bytes) = (self.file(name), Zeroizing::new(Vec::new()));
        match File::open(&path).and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(|_| Some(bytes)).map_err(about(&path)),
        }
    }

    pub(super) fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        replace(&self.file(name), bytes)
    }
}

/// Replaces a file whole, and returns once it is on disk.
pub(super) fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let draft = path.with_added_extension("draft");
    let write = || {
        // A command that runs as root must not follow a link that the node's user has left.
        let _ = fs::remove_file(&draft);
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&draft)?;
        give_to_owner(&file, &draft)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        durable::rename(&draft, path)
    };
    write().map_err(about(path))
}

/// A command may run as root, and the node as another user.
fn give_to_owner(file: &File, path: &Path) -> io::Result<()> {
    let parent = path.parent().unwrap_or(path).join(".").metadata()?;
    if file.metadata()?.uid() == 0 && parent.uid() != 0 {
        fchown(file, Some(parent.uid()), Some(parent.gid()))
    } else {
        Ok(())
    }
}

pub(super) fn about(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("cannot use {}: {error}", path.display()))
}
