//! Finds, reads and writes *declared* signing histories, and marks them as imported. A declared history is an EIP-3076 file that waits in
//! the data directory until the node imports it into the ledger.
//!
//! `create cluster` writes a declared history next to the cluster lock. If that directory is read-only (a Kubernetes secret, for example),
//! the history goes next to the ledger.

use std::path::{Path, PathBuf};
use std::{fs, io};

use custody::Owner;
use error_help::Explanation;
use slashing::Interchange;

use super::{check_import, exists, in_file, read_history};
use crate::{DataDirectory, Error, directory, names};

/// A signing history file (EIP-3076) that is waiting to be imported into the ledger.
pub(super) struct Declaration {
    pub(super) path: PathBuf,
    /// The signing history of the cluster's validators, as read from the EIP-3076 file at `self.path`.
    pub(super) history: Interchange,
    /// Why this EIP-3076 file cannot be renamed to mark it as imported, or `None` if it can.
    ///
    /// Never create a slashing protection database from the file while this is set. If the database were later lost, the node would import
    /// the file again, and miss all signatures made since the first import.
    pub(super) marking_error: Option<io::Error>,
}

impl Declaration {
    /// Whether this EIP-3076 file can be renamed to mark it as imported. That fails in a read-only directory, or if the file is a mount
    /// point.
    ///
    /// If false, never create a slashing protection database from the file. If the database were later lost, the node would import the file
    /// again, and miss all signatures made since the first import.
    pub(super) fn can_be_marked_imported(&self) -> bool {
        self.marking_error.is_none()
    }
}

/// Returns the paths at which an EIP-3076 signing history may be waiting for the node to import it: first next to the cluster lock, then
/// next to the slashing protection database.
pub(super) fn places(data: &DataDirectory) -> Vec<PathBuf> {
    let mut places = vec![data.path(names::SIGNING_HISTORY)];
    if data.ledger().parent() != data.lock().parent() {
        places.push(with_suffix(data.ledger(), names::SIGNING_HISTORY_SUFFIX));
    }
    places
}

/// Returns the paths of the signing history files that are waiting to be imported.
pub(super) fn find(data: &DataDirectory) -> Result<Vec<PathBuf>, Error> {
    let mut found = Vec::new();
    for place in places(data) {
        if exists(&place)? {
            found.push(place);
        }
    }
    Ok(found)
}

/// Reads all EIP-3076 signing history files (*declarations*) that are waiting to be imported into the slashing protection database. `owner`
/// names that database's network and validators, which are used if a file omits them.
///
/// After the import, each file is renamed to mark it as imported. So this function also checks that the files can be renamed.
pub(super) fn read_all(data: &DataDirectory, owner: &Owner) -> Result<Vec<Declaration>, Error> {
    let declaration = |path: PathBuf| {
        let history = read(&path, owner)?;
        let marking_error = require_markable(&path).err();
        Ok(Declaration { path, history, marking_error })
    };
    find(data)?.into_iter().map(declaration).collect()
}

/// Reads an EIP-3076 signing history file, and checks that it can be imported for the network and validators that `owner` describes.
fn read(path: &Path, owner: &Owner) -> Result<Interchange, Error> {
    let mut declared = read_history(path)?;
    // An empty history means that none of the owner's validators has ever signed. So there are no records to check.
    if directory::is_empty_history(&declared) {
        declared.metadata.genesis_validators_root = owner.genesis_validators_root;
        declared.add_never_signed(owner.validators.iter().map(|key| key.0));
        return Ok(declared);
    }
    // The root is zero if the file was written before the network was known. In that case, assume that the history is for the network of
    // `owner`.
    if declared.metadata.genesis_validators_root.is_zero() {
        declared.metadata.genesis_validators_root = owner.genesis_validators_root;
    }
    check_import(owner, &declared).map_err(|error| in_file(path, error))?;
    Ok(declared)
}

/// Writes `history` to `signing-history.json`, which the node later imports into its slashing protection database. Replaces any earlier
/// version, and returns the path. The file goes next to the cluster lock. If that directory is read-only, it goes next to the database,
/// with the database's name as a prefix.
pub(super) fn write(data: &DataDirectory, history: &Interchange) -> Result<PathBuf, Error> {
    let json = history.to_json();
    let replace = |place: &Path| {
        if exists(place)? {
            // A later import of the history renames this file to mark it as used. Fail now if the file cannot be renamed.
            require_markable(place).map_err(|cause| Error::Write { path: place.to_owned(), cause })?;
        }
        directory::replace_file(place, json.as_bytes(), 0o644)
    };
    let mut candidates = places(data);
    // Try the candidates in order, and skip the read-only ones. If the last one is read-only too, advise another path for the ledger. The
    // list is never empty: it always contains the path next to the lock.
    let last_resort = candidates.pop().expect("the path next to the lock");
    for place in candidates {
        match replace(&place) {
            Ok(()) => return Ok(place),
            Err(Error::Write { cause, .. }) if is_read_only(&cause) => continue,
            Err(error) => return Err(error),
        }
    }
    match replace(&last_resort) {
        Ok(()) => Ok(last_resort),
        Err(Error::Write { cause, .. }) if is_read_only(&cause) => {
            Err(advise_other_ledger_file(Error::Write { path: last_resort, cause }))
        }
        Err(error) => Err(error),
    }
}

/// Turns an error about a read-only location into advice to choose another path for the ledger. Other errors are returned unchanged.
pub(super) fn advise_other_ledger_file(error: Error) -> Error {
    match error {
        Error::Write { path, cause } if is_read_only(&cause) => {
            let path = path.display();
            let why = Explanation::new(format!("cannot write {path} ({cause})"))
                .help("choose a writable path for the slashing DB");
            Error::Setting { flag: "--slashing-ledger-file", why }
        }
        other => other,
    }
}

/// Checks that the signing history file at `path` can be renamed, which marks it as imported into the slashing protection database. The
/// directory must be writable, and the file must not be a mount point. The rename happens only after the database is created, so this check
/// finds the problem in advance.
pub(super) fn require_markable(path: &Path) -> io::Result<()> {
    let trial = with_suffix(path, ".trial");
    // A failed removal is ignored, because it only leaves an unused file behind.
    let remove_trial_file = || drop(fs::remove_file(&trial));
    // A killed run may have left the trial file.
    remove_trial_file();

    // Create a file to test whether the directory would allow a rename. On a full disk, creating a file fails even though a rename would
    // work. So the test fails only on "permission denied" or "read-only".
    let created = fs::File::create_new(&trial).map(drop);
    remove_trial_file();
    if let Err(error) = created
        && is_read_only(&error)
    {
        return Err(error);
    }

    // A file that is a mount point cannot be renamed. Creating a hard link to such a file fails with `CrossesDevices`, so use that as the
    // test. Other errors prove nothing.
    let linked = fs::hard_link(path, &trial);
    remove_trial_file();
    match linked {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => Err(error),
        _ => Ok(()),
    }
}

/// Whether the error shows that a path is permanently unwritable for this user. This includes `CrossesDevices`: the file is then a mount
/// point, and cannot be renamed.
fn is_read_only(error: &io::Error) -> bool {
    use io::ErrorKind::{CrossesDevices, PermissionDenied, ReadOnlyFilesystem};
    matches!(error.kind(), CrossesDevices | PermissionDenied | ReadOnlyFilesystem)
}

/// Marks a signing history file as imported by renaming it.
pub(super) fn mark(path: &Path) -> Result<(), Error> {
    fs::rename(path, with_suffix(path, names::IMPORTED_SUFFIX))
        .map_err(|cause| Error::Marking { path: path.to_owned(), cause })
}

pub(super) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}
