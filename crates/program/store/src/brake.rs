//! Stores the state of the *brake*, which halts signing after a validator is slashed, until the operator acknowledges the slashing.
//!
//! The node writes one file, which lists the slashed validators. The operator's command writes a second file, which lists those
//! acknowledged. So neither overwrites the other's changes. Both files are kept when the cluster lock is replaced, and are part of backups.

use std::collections::BTreeSet;
use std::path::Path;

use cluster::Artefact;
use duty::BrakeRecord;
use error_help::Explanation;
use eth::ValidatorIndex;
use serde::{Deserialize, Serialize};

use crate::{DataDirectory, Error, cluster_files, directory, ledger_setup, names};

/// The size limit for each of two files: the list of slashed validators, and the list of those whose slashing the operator has acknowledged
/// so that signing can resume. It is enough for more than a million validators.
const MAX_BYTES: usize = 16 << 20;

/// The permissions of the two files that list slashed validators and acknowledged slashings. They are world-readable, because the node and
/// the CLI command that acknowledges a slashing may run as different users.
const MODE: u32 = 0o644;

#[derive(Serialize, Deserialize)]
struct Content {
    validators: BTreeSet<ValidatorIndex>,
}

/// Reads two lists from the node's data directory: the slashed validators, and those whose slashing the operator has acknowledged. A
/// missing file counts as an empty list.
///
/// # Errors
/// A file exists but cannot be read. The brake halts signing after a slashing, so the caller must not take this error as permission to
/// sign.
pub fn read(data: &DataDirectory) -> Result<BrakeRecord, Error> {
    Ok(BrakeRecord {
        slashed: read_file(&data.path(names::BRAKE))?,
        acknowledged: read_file(&data.path(names::BRAKE_ACKNOWLEDGED))?,
    })
}

/// Reads a list of validator indices from `path`. The file lists either the slashed validators, or those whose slashing the operator has
/// acknowledged so that signing can resume. A missing file counts as an empty list.
fn read_file(path: &Path) -> Result<BTreeSet<ValidatorIndex>, Error> {
    const WHAT: &str = "list of slashed validators";
    if !ledger_setup::exists(path)? {
        return Ok(BTreeSet::new());
    }
    // The path exists, so "not found" can only mean a broken symbolic link.
    let advice_if_not_found = "Delete the symlink";
    let json = cluster_files::read(WHAT, path, advice_if_not_found, MAX_BYTES)?;
    // The file is only written after a slashing. So even a damaged file shows that a validator was slashed.
    let damaged = |error| Error::Invalid {
        what: WHAT,
        path: path.to_owned(),
        why: Explanation::new(format!("{error}. A validator in this cluster was slashed"))
            .help("Make sure that nothing else is signing with these keys, then delete the file"),
    };
    serde_json::from_slice(&json).map(|content: Content| content.validators).map_err(damaged)
}

/// Returns copies of the files that store the state of the brake, which halts signing after a slashing. Empty files are left out. After a
/// cluster change, the copies go into the new data directory.
///
/// # Errors
///
/// As [`read`].
pub fn copies(data: &DataDirectory) -> Result<Vec<Artefact>, Error> {
    let BrakeRecord { slashed, acknowledged } = read(data)?;
    let mut files = Vec::new();
    for (name, validators) in [(names::BRAKE, slashed), (names::BRAKE_ACKNOWLEDGED, acknowledged)] {
        if !validators.is_empty() {
            files.push(Artefact { path: name.to_owned(), mode: MODE, bytes: json(validators).into() });
        }
    }
    Ok(files)
}

/// Records which slashed validators have triggered the *brake*. The brake halts signing after a slashing.
///
/// # Errors
/// The file cannot be written.
pub fn write_slashed(data: &DataDirectory, validators: BTreeSet<ValidatorIndex>) -> Result<(), Error> {
    write_file(&data.path(names::BRAKE), validators)
}

/// Stores all validators whose slashing the operator has acknowledged.
///
/// # Errors
/// The file cannot be written.
pub fn write_acknowledged(data: &DataDirectory, validators: BTreeSet<ValidatorIndex>) -> Result<(), Error> {
    write_file(&data.path(names::BRAKE_ACKNOWLEDGED), validators)
}

fn write_file(path: &Path, validators: BTreeSet<ValidatorIndex>) -> Result<(), Error> {
    directory::replace_file(path, &json(validators), MODE)
}

fn json(validators: BTreeSet<ValidatorIndex>) -> Vec<u8> {
    serde_json::to_vec(&Content { validators }).expect("numbers always make JSON")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_files_keep_their_format_and_a_damaged_one_is_no_released_brake() {
        let place = tempfile::tempdir().expect("a directory");
        let (data, file) = (DataDirectory::at(place.path()), |name| place.path().join(name));
        assert_eq!(read(&data).expect("there is none"), BrakeRecord::default());
        write_slashed(&data, [7, 12].map(ValidatorIndex).into()).expect("written");
        write_acknowledged(&data, [ValidatorIndex(7)].into()).expect("written");
        let texts = ["brake.json", "brake-acknowledged.json"]
            .map(|name| fs::read_to_string(file(name)).expect("read"));
        assert_eq!(texts, [r#"{"validators":["7","12"]}"#, r#"{"validators":["7"]}"#]);
        assert!(read(&data).expect("read").open().eq([ValidatorIndex(12)]));
        for damage in ["", "{}", r#"{"validators":["7","#] {
            fs::write(file("brake.json"), damage).expect("written");
            assert!(read(&data).is_err_and(|error| error.to_string().contains("then delete the file")));
        }
    }
}
