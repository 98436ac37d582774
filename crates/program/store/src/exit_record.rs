//! The file that records who may hold signatures of the validators' voluntary exits: an operator who was given signed exits, the cluster's
//! other nodes, or whoever has the output of `phalanx exit sign`.
//!
//! The file only informs the operator. No decision to sign depends on it.

use std::path::Path;
use std::sync::{Mutex, PoisonError};

use error_help::Explanation;
use reconfiguration::exit_record::ExitRecord;

use crate::{DataDirectory, Error, cluster_files, json_file, names};

/// The maximum size in bytes of the file that records who may hold signatures of the validators' voluntary exits. A holder may be another
/// node, or an operator who was given signed exits. The file needs about 110 bytes per validator for each holder.
pub const MAX_BYTES: usize = 16 << 20;

const WHAT: &str = "the exit record";

/// Serializes updates to the exit record's file. Two tasks of a node read, extend and rewrite that file, and neither may undo the other's
/// additions.
static WRITING: Mutex<()> = Mutex::new(());

/// Reads the record of who may hold signatures for the validators' voluntary exits. A missing file counts as an empty record.
///
/// # Errors
/// The file cannot be read, or is damaged.
pub fn read(data: &DataDirectory) -> Result<ExitRecord, Error> {
    read_file(&data.path(names::EXIT_RECORD))
}

/// Reads a record of exits from this path. A missing file counts as an empty record.
///
/// # Errors
/// The file cannot be read, or is damaged.
pub fn read_file(path: &Path) -> Result<ExitRecord, Error> {
    if matches!(path.try_exists(), Ok(false)) {
        return Ok(ExitRecord::default());
    }
    let json = cluster_files::read(WHAT, path, "", MAX_BYTES)?;
    let damaged = |_| {
        cluster_files::invalid(
            WHAT,
            path,
            Explanation::new("the file is corrupt").help("Copy it from another operator, or delete it"),
        )
    };
    serde_json::from_slice(&json).map_err(damaged)
}

/// Adds entries to the record of exits in the data directory.
///
/// # Errors
/// The file cannot be written, or is damaged. A damaged file stays as it is.
pub fn add(data: &DataDirectory, updates: &ExitRecord) -> Result<(), Error> {
    let _writing = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
    let mut record = read(data)?;
    let has_changed = record.merge(updates);
    if !has_changed {
        return Ok(());
    }
    json_file::write(&data.path(names::EXIT_RECORD), &record, 0o644)
}

#[cfg(test)]
mod tests {
    use cluster::{GroupKey, NodeKey};
    use eth::{Epoch, PublicKeyBytes, ValidatorIndex, VoluntaryExit};
    use reconfiguration::exit_record::Holder;

    use super::*;

    fn record(holder: Holder, validator: u8) -> ExitRecord {
        let exit = VoluntaryExit { epoch: Epoch(5), validator_index: ValidatorIndex(validator.into()) };
        ExitRecord::of(holder, &[(GroupKey(PublicKeyBytes([validator; 48])), exit)])
    }

    #[test]
    fn the_stored_form_never_changes_and_the_record_only_grows() {
        let place = tempfile::tempdir().expect("a directory");
        let data = DataDirectory::at(place.path());
        let operator = Holder::Operator(NodeKey::from_bytes(&[1; 32]).expect("a key").public_key());
        for (holder, validator) in [(Holder::Cluster, 1), (operator, 1), (Holder::File, 2), (operator, 1)] {
            add(&data, &record(holder, validator)).expect("it is written");
        }
        let expected = concat!(
            r#"[{"holder":{"operator":"0x031b84c5567b126440995d3ed5aaba0565d71e1834604819ff9c17f5e9d5dd078f"},"#,
            r#""validators":{"0xONE":"1"}},{"holder":"file","validators":{"0xTWO":"2"}},"#,
            r#"{"holder":"cluster","validators":{"0xONE":"1"}}]"#
        );
        let expected = expected.replace("ONE", &"01".repeat(48)).replace("TWO", &"02".repeat(48));
        assert_eq!(
            std::fs::read_to_string(place.path().join("exit-record.json")).expect("it is there"),
            expected
        );
        let holders = read(&data).expect("it is read").holders_of(&GroupKey(PublicKeyBytes([1; 48])));
        assert_eq!(holders, [operator, Holder::Cluster]);
    }

    #[test]
    fn a_damaged_record_is_named_and_never_replaced() {
        let place = tempfile::tempdir().expect("a directory");
        let (data, file) = (DataDirectory::at(place.path()), place.path().join("exit-record.json"));
        std::fs::write(&file, "[{").expect("it is written");
        let rejection = add(&data, &record(Holder::File, 1)).expect_err("it is damaged");
        assert!(rejection.to_string().contains("Copy it from another operator"), "{rejection}");
        assert_eq!(std::fs::read_to_string(&file).expect("it is there"), "[{");
    }
}
