//! The markers beside the ledger, which record that a precaution of the first start has not ended.
//!
//! **Doppelganger check.** The engine runs it at the first start of a cluster whose keys were split. A later start would see the
//! attestations of the cluster itself, so a marker shows whether the check is still needed.
//!
//! **After Charon.** A Charon node keeps no ledger, so a ledger that is created in its directory lacks Charon's signatures. The node at
//! first signs only above anything that Charon can have signed, and ignores `--trust-ledger` until the rollback check has passed.

use std::path::PathBuf;
use std::{fs, io};

use eth::Epoch;
use slashing::Interchange;

use super::{declaration, declared, exists, read_history};
use crate::{DataDirectory, Error, directory, names};

/// Writes the marker of the doppelganger check if this is the first start of a cluster whose keys were split, and returns whether
/// the marker exists. Call it before the ledger is created.
///
/// # Errors
/// A declared history cannot be read, or the marker cannot be written.
pub fn begin_doppelganger_check(data: &DataDirectory, now: Epoch) -> Result<bool, Error> {
    if data.node_state().wait.is_some() {
        return Ok(true);
    }
    let is_first = !exists(data.ledger())?;
    let declared = declared(data)?;
    let is_split = are_keys_split(data);
    let Some((_, history)) = declared else { return Ok(false) };
    // Another client may still sign with keys that were split or have signed before.
    let may_sign_elsewhere = is_split || has_signed_before(&history, now);
    if !is_first || !may_sign_elsewhere {
        return Ok(false);
    }
    write_doppelganger_marker(data)?;
    Ok(true)
}

/// Whether the keys were split and their node has never started, so that its doppelganger check is still to come.
///
/// # Errors
/// The directory cannot be read.
pub fn awaits_doppelganger_check(data: &DataDirectory) -> Result<bool, Error> {
    Ok(are_keys_split(data) && !exists(data.ledger())?)
}

/// Writes the marker of the doppelganger check unless a node has already run here, and returns whether it did. Call this before importing a
/// history whose attestations reach `last_target`. Such a history is the only sign that another program has split existing keys.
///
/// No check begins for a changed cluster, because its old key shares keep signing until the handover. A changed cluster is recognised by an
/// imported history that lies beyond `now`, or by a declared history that may reach `now`.
///
/// # Errors
/// The directory or a declaration cannot be read, or the marker cannot be written.
pub fn begin_doppelganger_check_at_import(
    data: &DataDirectory,
    last_target: Epoch,
    now: Option<Epoch>,
) -> Result<bool, Error> {
    let is_history_ahead = now.is_some_and(|now| now < last_target);
    if is_history_ahead || first_existing(traces_of_a_node(data))?.is_some() {
        return Ok(false);
    }
    for file in declaration::find(data)? {
        let Some(last_declared) = read_history(&file)?.last_target(|_| true) else { continue };
        if now.is_none_or(|now| now <= last_declared) {
            return Ok(false);
        }
    }
    write_doppelganger_marker(data).map_err(declaration::advise_other_ledger_file)?;
    Ok(true)
}

fn are_keys_split(data: &DataDirectory) -> bool {
    data.path(names::KEYS_SPLIT).exists()
}

pub(crate) fn write_doppelganger_marker(data: &DataDirectory) -> Result<(), Error> {
    directory::replace_file(&data.path(names::KEYS_WATCHED), b"", 0o644)
}

/// Deletes the marker of the doppelganger check, if there is one.
///
/// # Errors
/// The marker cannot be deleted.
pub fn remove_doppelganger_marker(data: &DataDirectory) -> Result<(), Error> {
    let path = data.path(names::KEYS_WATCHED);
    match fs::remove_file(&path) {
        Err(cause) if cause.kind() != io::ErrorKind::NotFound => Err(Error::Write { path, cause }),
        _ => Ok(()),
    }
}

/// Whether the history shows that the keys have attested elsewhere, with its last target before `now`. A history that reaches the current
/// epoch does not count, because it may come from a changed cluster whose old key shares still sign.
fn has_signed_before(history: &Interchange, now: Epoch) -> bool {
    history.last_target(|_| true).is_some_and(|last| last < now)
}

/// The files, apart from the ledger, that show that Phalanx has run in a directory.
const TRACES: [&str; 3] = [names::PEER_WATERMARKS, names::SELECTIONS, names::AFTER_CHARON];

/// Returns a file that shows that Phalanx has run in this directory, if there is one. A missing ledger was then lost, and may have held the
/// promise of a last epoch.
///
/// # Errors
/// The directory cannot be read.
pub fn trace_of_phalanx(data: &DataDirectory) -> Result<Option<PathBuf>, Error> {
    first_existing(traces_of_a_node(data).into_iter().chain(declaration::places(data)))
}

/// Returns the paths of the files that exist only where a ledger is or has been.
fn traces_of_a_node(data: &DataDirectory) -> Vec<PathBuf> {
    let declared = declaration::places(data);
    let imported = declared.iter().map(|place| declaration::with_suffix(place, names::IMPORTED_SUFFIX));
    let log = declaration::with_suffix(data.ledger(), names::LEDGER_LOG_SUFFIX);
    let beside = TRACES.iter().map(|name| data.path(name));
    [data.ledger().to_owned(), log].into_iter().chain(imported).chain(beside).collect()
}

fn first_existing(places: impl IntoIterator<Item = PathBuf>) -> Result<Option<PathBuf>, Error> {
    for place in places {
        if exists(&place)? {
            return Ok(Some(place));
        }
    }
    Ok(None)
}

/// Prepares a directory in which Charon has run, so that the next start creates a ledger that is known to lack Charon's signatures.
///
/// # Errors
/// The files cannot be written.
pub fn declare_after_charon(data: &DataDirectory) -> Result<(), Error> {
    // The marker is written first. Without it, the declaration would claim that the validators have never signed.
    directory::replace_file(&data.path(names::AFTER_CHARON), b"", 0o644)?;
    declaration::write(data, &directory::empty_history()).map(drop)
}

/// Deletes the marker of a ledger that was created after Charon. Call this once the ledger is trusted.
pub fn remove_charon_marker(data: &DataDirectory) {
    // Usually there is no marker.
    let _ = fs::remove_file(data.path(names::AFTER_CHARON));
}

#[cfg(test)]
mod tests {
    use cluster::GroupKey;
    use eth::{PublicKeyBytes, Root};
    use serde_json::{Value, json};

    use super::*;

    const KEY: GroupKey = GroupKey(PublicKeyBytes([1; 48]));

    /// A history with an attestation for this target, if any.
    fn history(target: Option<u64>) -> Interchange {
        let votes: Vec<Value> = target
            .iter()
            .map(|epoch| json!({ "source_epoch": "0", "target_epoch": epoch.to_string() }))
            .collect();
        let metadata = json!({ "interchange_format_version": "5", "genesis_validators_root": Root([7; 32]) });
        let data = json!([{ "pubkey": KEY, "signed_blocks": [], "signed_attestations": votes }]);
        let text = json!({ "metadata": metadata, "data": data }).to_string();
        Interchange::parse(text.as_bytes()).expect("a history")
    }

    #[test]
    fn only_the_first_start_with_keys_that_signed_before_begins_a_check() {
        let place = tempfile::tempdir().expect("a directory");
        let data = DataDirectory::new(place.path().join(names::LOCK), place.path().join("ledger"));
        let begins = |target| {
            fs::write(data.path(names::SIGNING_HISTORY), history(target).to_json()).expect("written");
            begin_doppelganger_check(&data, Epoch(9)).expect("readable")
        };
        assert!(!begins(None), "keys that never signed");
        assert!(!begins(Some(20)), "the old shares of a changed cluster sign until then");
        assert!(begins(Some(8)));
        fs::write(data.ledger(), "").expect("written");
        assert!(begins(Some(8)), "the check was not over");
        remove_doppelganger_marker(&data).expect("removed");
        assert!(!begins(Some(8)), "a later start");
    }

    #[test]
    fn an_import_begins_a_check_only_where_no_node_has_run() {
        let begins = |target, now: Option<u64>, file: &str| {
            let place = tempfile::tempdir().expect("a directory");
            let data = DataDirectory::new(place.path().join(names::LOCK), place.path().join("ledger"));
            fs::write(place.path().join(file), history(Some(8)).to_json()).expect("written");
            let begins = begin_doppelganger_check_at_import(&data, Epoch(target), now.map(Epoch));
            assert_eq!(begins.expect("readable"), data.node_state().wait.is_some());
            data.node_state().wait.is_some()
        };
        assert!(begins(9, Some(9), "other") && begins(9, None, "other"));
        assert!(begins(8, Some(9), "signing-history.json"), "an earlier import lacked some validators");
        assert!(!begins(10, Some(9), "other"), "the old shares of a changed cluster sign until then");
        for now in [Some(8), None] {
            assert!(
                !begins(7, now, "signing-history.json"),
                "the ceremony has declared the epoch of a handover"
            );
        }
        assert!(!begins(8, Some(9), "ledger"), "a later import");
        assert!(!begins(8, Some(9), names::PEER_WATERMARKS), "the ledger was lost");
    }

    #[test]
    fn split_keys_are_checked_whatever_their_history_says() {
        for target in [None, Some(9), Some(20)] {
            let place = tempfile::tempdir().expect("a directory");
            let data = DataDirectory::new(place.path().join(names::LOCK), place.path().join("ledger"));
            fs::write(data.path(names::SIGNING_HISTORY), history(target).to_json()).expect("written");
            fs::write(place.path().join(names::KEYS_SPLIT), "").expect("written");
            let begins = || begin_doppelganger_check(&data, Epoch(9)).expect("readable");
            assert!(begins(), "{target:?}");
            fs::write(data.ledger(), "").expect("written");
            remove_doppelganger_marker(&data).expect("removed");
            assert!(!begins(), "a later start");
        }
    }
}
