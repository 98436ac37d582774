//! Stores failures, such as a beacon node failing to build a block, so that they are still reported after a restart. There are two files:
//!
//! - `attempts.json`: the latest result of each component, such as a beacon node or signer. The node writes it.
//! - `dismissed-failures.json`: the slots whose failures the operator no longer wants reported. `phalanx status --dismiss` writes it.
//!
//! Each file has one writer, so the node and the command never overwrite each other's changes. No duty depends on either file.

use std::collections::BTreeSet;

use error_help::Explanation;
use eth::Slot;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{DataDirectory, Error, cluster_files, json_file, ledger_setup, names};

/// The size above which `attempts.json` or `dismissed-failures.json` is rejected when read. This is only a sanity limit: a node writes
/// about 20 KiB.
const MAX_BYTES: usize = 4 << 20;

/// The maximum number of slots in `dismissed-failures.json`, through which `phalanx status --dismiss` tells the node to stop reporting the
/// failures in a slot.
///
/// The oldest slots are dropped first. A dismissal that the node has already read is not lost, because the node saves it in
/// `attempts.json`.
const MOST_SLOTS: usize = 1_024;

const WHAT: &str = "failure history";

/// The files are world-readable, because the operator's command and the node may run as different users.
const MODE: u32 = 0o644;

/// Reads `attempts.json`. Each entry is the latest result of one component at one task, such as whether a certain beacon node could build a
/// block.
///
/// Skips entries that do not parse as `T`, because another release may have written them.
///
/// # Errors
/// The file exists, but cannot be read or is not a JSON list.
pub fn read<T: DeserializeOwned>(data: &DataDirectory) -> Result<Vec<T>, Error> {
    read_list(data, names::ATTEMPTS, WHAT)
}

/// Stores the outcome of the latest attempt by each beacon node, signer, peer or other dependency at each kind of work, such as building a
/// block. Replaces all earlier entries.
///
/// # Errors
/// The file cannot be written.
pub fn write<T: Serialize>(data: &DataDirectory, attempts: &[T]) -> Result<(), Error> {
    write_list(data, names::ATTEMPTS, attempts)
}

/// Returns the slots whose failures, such as a missed block, the operator has acknowledged with `phalanx status --dismiss`. The set is
/// empty if `dismissed-failures.json` is missing or damaged.
pub fn dismissed(data: &DataDirectory) -> BTreeSet<Slot> {
    read_list(data, names::DISMISSED, WHAT).unwrap_or_default().into_iter().collect()
}

/// Records that the operator has acknowledged the duty failures in `slot` with `phalanx status --dismiss`, so that the status stops
/// reporting them.
///
/// # Errors
/// The file cannot be written.
pub fn dismiss(data: &DataDirectory, slot: Slot) -> Result<(), Error> {
    let earlier = dismissed(data).into_iter().rev().filter(|other| *other != slot);
    let slots: Vec<Slot> = [slot].into_iter().chain(earlier).take(MOST_SLOTS).collect();
    write_list(data, names::DISMISSED, &slots)
}

/// Reads a file with a JSON list, and skips the items that do not parse. `what` names the file in errors.
pub(crate) fn read_list<T: DeserializeOwned>(
    data: &DataDirectory,
    name: &'static str,
    what: &'static str,
) -> Result<Vec<T>, Error> {
    let path = data.path(name);
    if !ledger_setup::exists(&path)? {
        return Ok(Vec::new());
    }

    let json = cluster_files::read(what, &path, "Delete the symlink", MAX_BYTES)?;
    let items: Vec<serde_json::Value> = serde_json::from_slice(&json).map_err(|error| Error::Invalid {
        what,
        path,
        why: Explanation::new(error.to_string()).help("Delete the file"),
    })?;
    Ok(items.into_iter().filter_map(|item| serde_json::from_value(item).ok()).collect())
}

pub(crate) fn write_list<T: Serialize>(
    data: &DataDirectory,
    name: &'static str,
    items: &[T],
) -> Result<(), Error> {
    json_file::write(&data.path(name), items, MODE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dismissals_keep_their_format_and_replace_a_damaged_file() {
        let place = tempfile::tempdir().expect("a directory");
        let data = DataDirectory::at(place.path());
        let file = place.path().join("dismissed-failures.json");
        std::fs::write(&file, "[\"3").expect("written");
        assert!(dismissed(&data).is_empty());

        for slot in [7, 9, 9] {
            dismiss(&data, Slot(slot)).expect("written");
        }
        assert_eq!(std::fs::read_to_string(&file).expect("read"), r#"["9","7"]"#);
    }

    #[test]
    fn an_unknown_entry_costs_no_other() {
        let place = tempfile::tempdir().expect("a directory");
        std::fs::write(place.path().join("attempts.json"), r#"[1, {"newer": true}, 2]"#).expect("written");
        assert_eq!(read::<u8>(&DataDirectory::at(place.path())).expect("a list"), [1, 2]);
    }
}
