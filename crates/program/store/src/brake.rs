//! Stores the state of the *brake*, which halts signing after a slashing or on evidence of a second signer, until the operator releases it.
//!
//! The node writes one file, which lists the causes. The operator's command writes a second file, which says what is acknowledged. So
//! neither overwrites the other's changes. Both files are kept when the cluster lock is replaced, and are part of backups.

use std::collections::BTreeSet;
use std::path::Path;

use cluster::Artefact;
use duty::{BrakeRecord, Evidence};
use error_help::Explanation;
use eth::{Slot, ValidatorIndex};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::{DataDirectory, Error, cluster_files, json_file, ledger_setup, names};

/// The size limit for each of the two files. It is enough for more than a million validators.
const MAX_BYTES: usize = 16 << 20;

/// The files are world-readable, because the node and the command that releases the brake may run as different users.
const MODE: u32 = 0o644;

#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Causes {
    validators: BTreeSet<ValidatorIndex>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    evidence: BTreeSet<Evidence>,
}

#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Acknowledged {
    validators: BTreeSet<ValidatorIndex>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    evidence_until_slot: Option<Slot>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    bars_released_in: Option<Slot>,
}

impl Causes {
    fn of(record: &BrakeRecord) -> Causes {
        Causes { validators: record.slashed.clone(), evidence: record.evidence.clone() }
    }
}

impl Acknowledged {
    fn of(record: &BrakeRecord) -> Acknowledged {
        Acknowledged {
            validators: record.acknowledged.clone(),
            evidence_until_slot: record.acknowledged_until,
            bars_released_in: record.bars_released_in,
        }
    }
}

/// Reads both files. A missing file counts as empty.
///
/// # Errors
/// A file exists but cannot be read. The caller must not take this error as permission to sign.
pub fn read(data: &DataDirectory) -> Result<BrakeRecord, Error> {
    let Causes { validators: slashed, evidence } = read_file(&data.path(names::BRAKE))?;
    let Acknowledged { validators: acknowledged, evidence_until_slot, bars_released_in } =
        read_file(&data.path(names::BRAKE_ACKNOWLEDGED))?;
    Ok(BrakeRecord {
        slashed,
        acknowledged,
        evidence,
        acknowledged_until: evidence_until_slot,
        bars_released_in,
    })
}

fn read_file<T: Default + DeserializeOwned>(path: &Path) -> Result<T, Error> {
    const WHAT: &str = "list of slashed validators";
    if !ledger_setup::exists(path)? {
        return Ok(T::default());
    }
    // The path exists, so "not found" can only mean a broken symbolic link.
    let advice_if_not_found = "Delete the symlink";
    let json = cluster_files::read(WHAT, path, advice_if_not_found, MAX_BYTES)?;
    // The file is only written once the brake has engaged. So even a damaged file shows that it has.
    let damaged = |error| Error::Invalid {
        what: WHAT,
        path: path.to_owned(),
        why: Explanation::new(format!(
            "{error}. A validator in this cluster was slashed or had a second signer"
        ))
        .help("Make sure that nothing else is signing with these keys, then delete the file"),
    };
    serde_json::from_slice(&json).map_err(damaged)
}

/// Returns copies of the two files, without empty ones. After a cluster change, the copies go into the new data directory.
///
/// # Errors
///
/// As [`read`].
pub fn copies(data: &DataDirectory) -> Result<Vec<Artefact>, Error> {
    fn copy<T: Default + PartialEq + Serialize>(name: &str, content: &T) -> Option<Artefact> {
        (*content != T::default()).then(|| Artefact {
            path: name.to_owned(),
            mode: MODE,
            bytes: serde_json::to_vec(content).expect("numbers always make JSON").into(),
        })
    }

    let record = read(data)?;
    let files = [
        copy(names::BRAKE, &Causes::of(&record)),
        copy(names::BRAKE_ACKNOWLEDGED, &Acknowledged::of(&record)),
    ];
    Ok(files.into_iter().flatten().collect())
}

pub fn write_causes(data: &DataDirectory, record: &BrakeRecord) -> Result<(), Error> {
    json_file::write(&data.path(names::BRAKE), &Causes::of(record), MODE)
}

pub fn write_acknowledged(data: &DataDirectory, record: &BrakeRecord) -> Result<(), Error> {
    json_file::write(&data.path(names::BRAKE_ACKNOWLEDGED), &Acknowledged::of(record), MODE)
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
        let (slashed, acknowledged) = ([7, 12].map(ValidatorIndex).into(), [ValidatorIndex(7)].into());
        let record = BrakeRecord { slashed, acknowledged, ..BrakeRecord::default() };
        write_causes(&data, &record).expect("written");
        write_acknowledged(&data, &record).expect("written");
        let texts = ["brake.json", "brake-acknowledged.json"]
            .map(|name| fs::read_to_string(file(name)).expect("read"));
        assert_eq!(texts, [r#"{"validators":["7","12"]}"#, r#"{"validators":["7"]}"#]);
        assert!(read(&data).expect("read").open().eq([ValidatorIndex(12)]));
        for damage in ["", "{}", r#"{"validators":["7","#] {
            fs::write(file("brake.json"), damage).expect("written");
            assert!(read(&data).is_err_and(|error| error.to_string().contains("then delete the file")));
        }
    }

    #[test]
    fn evidence_and_its_acknowledgement_keep_their_format_and_are_copied() {
        const FILES: [(&str, &str); 2] = [
            (
                "brake.json",
                r#"{"validators":[],"evidence":[{"slot":"40","validator":"7","kind":"double_vote"},{"slot":"41","validator":"8","kind":"foreign_block"},{"slot":"42","validator":"9","kind":"foreign_attestation"}]}"#,
            ),
            ("brake-acknowledged.json", r#"{"validators":[],"evidence_until_slot":"41"}"#),
        ];
        let place = tempfile::tempdir().expect("a directory");
        let data = DataDirectory::at(place.path());
        for (name, text) in FILES {
            fs::write(place.path().join(name), text).expect("written");
        }

        let record = read(&data).expect("read");
        assert!(record.open_evidence().map(|evidence| evidence.validator).eq([ValidatorIndex(9)]));

        let copies = copies(&data).expect("read");
        let copied: Vec<_> = copies.iter().map(|copy| (copy.path.as_str(), &copy.bytes[..])).collect();
        assert_eq!(copied, FILES.map(|(name, text)| (name, text.as_bytes())));
    }
}
