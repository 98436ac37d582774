//! Two marker files that make a restarted node resume an unfinished safety check. They are stored next to the slashing protection database,
//! and written only if a node's first start needs that check.
//!
//! **Doppelganger check.** If the key shares were split from existing keys, another client may still attest with those keys. So at its
//! first start, the node watches for such attestations. If the node restarts during the check, the marker makes it resume for the
//! validators that have not passed. Later starts run no new check, because it would mistake the cluster's own attestations for another
//! client's.
//!
//! **Migration from Charon.** Charon keeps no slashing protection database. So a new database lacks what Charon has signed. While this
//! marker exists, the node:
//!
//! - signs only after the last epoch and slot that Charon could have signed;
//! - waits for its peers to confirm that the database is up to date, even with `--trust-ledger`, which normally skips that wait.

use std::collections::BTreeSet;
use std::path::PathBuf;

use cluster::GroupKey;
use eth::Epoch;
use serde::{Deserialize, Serialize};
use slashing::Interchange;

use super::{declaration, declared, exists, read_history};
use crate::{DataDirectory, Error, directory, json_file, names};

/// The size limit for the list of unchecked validators. It is enough for more than 100,000.
const MAX_LIST_BYTES: usize = 16 << 20;

/// The content of `keys-watched`. The file is empty if the check covers all validators and none is barred.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Watched {
    Unchecked(BTreeSet<GroupKey>),
    WithBarred { unchecked: Option<BTreeSet<GroupKey>>, barred: BTreeSet<GroupKey> },
}

impl Watched {
    fn write(&self, data: &DataDirectory) -> Result<(), Error> {
        json_file::write(&data.path(names::KEYS_WATCHED), self, 0o644)
    }
}

/// Returns whether the node must run the doppelganger check at this start. If so, makes sure that a marker file records the check, so that
/// a restart resumes it.
///
/// An unfinished check always continues. A new one begins only at the node's first start, and only if another client might still sign with
/// the keys. Call this before creating the slashing protection database, whose absence is what identifies the first start.
///
/// # Errors
/// A signing history file that is waiting to be imported cannot be read, or the marker cannot be written.
pub fn begin_doppelganger_check(data: &DataDirectory, now: Epoch) -> Result<bool, Error> {
    let needs_check = needs_doppelganger_check(data, now)?;
    if needs_check && data.node_state().wait.is_none() {
        write_doppelganger_marker(data)?;
    }
    Ok(needs_check)
}

/// Returns whether this start needs a doppelganger check. Unlike [`begin_doppelganger_check`], writes nothing.
///
/// # Errors
/// A signing history file that is waiting to be imported cannot be read.
pub fn needs_doppelganger_check(data: &DataDirectory, now: Epoch) -> Result<bool, Error> {
    // `wait` is set during an unfinished doppelganger check.
    let has_unfinished_check = data.node_state().wait.is_some();
    if has_unfinished_check {
        return Ok(true);
    }
    let is_first_start = !exists(data.ledger())?;
    let Some((_, history)) = declared(data)? else { return Ok(false) };
    // Two signs show that another client has used the keys, and might still be running. One is that the keys were split from existing
    // keystores. The other is a signing history that ends before the current epoch. A history that reaches the current epoch does not
    // count, because it probably comes from this cluster itself.
    let may_sign_elsewhere = are_keys_split(data) || has_only_past_attestations(&history, now);
    Ok(is_first_start && may_sign_elsewhere)
}

/// Whether this node has never started, and its key shares were split from existing validator keys. Its first start must then run a
/// doppelganger check, because another client may still use those keys.
///
/// # Errors
/// The directory cannot be read.
pub fn awaits_doppelganger_check(data: &DataDirectory) -> Result<bool, Error> {
    // The first start creates the ledger. So a node without a ledger has not started yet.
    Ok(are_keys_split(data) && !exists(data.ledger())?)
}

/// Schedules a doppelganger check for the node's first start, because an imported signing history may come from a client that is still
/// running. Call this before the import. Returns whether the check was scheduled.
///
/// Does nothing if a node has already run in this directory.
///
/// Also does nothing if the cluster seems to have just reshared its keys, because the check would mistake the old key shares for a
/// doppelganger. A resharing writes a history that reaches ahead to the old shares' last epoch. So a resharing is assumed in either of
/// these cases:
///
/// - `last_target`, the imported history's highest attestation target, is after `now`.
/// - Another history that awaits import has a target of `now` or later. If `now` is unknown, any target counts.
///
/// # Errors
/// The directory or a signing history file cannot be read, or the marker cannot be written.
pub fn begin_doppelganger_check_at_import(
    data: &DataDirectory,
    last_target: Epoch,
    now: Option<Epoch>,
) -> Result<bool, Error> {
    // A ceremony for new key shares writes a signing history that ends at the handover epoch. So a target epoch in the future indicates
    // such a ceremony.
    let is_from_changed_cluster = now.is_some_and(|current| last_target > current);
    if is_from_changed_cluster {
        return Ok(false);
    }
    let has_node_run = first_existing(traces_of_a_node(data))?.is_some();
    if has_node_run || may_old_shares_still_sign(data, now)? {
        return Ok(false);
    }
    write_doppelganger_marker(data).map_err(declaration::advise_other_ledger_file)?;
    Ok(true)
}

/// Whether the old key shares from before a resharing might still sign in the current epoch, `now`.
///
/// A resharing writes an EIP-3076 file for the node to import, with an attestation whose target is the old shares' last epoch. So this
/// returns true if any file that awaits import has a target of `now` or later. If the current epoch is unknown (`None`), any attestation in
/// such a file gives true.
fn may_old_shares_still_sign(data: &DataDirectory, now: Option<Epoch>) -> Result<bool, Error> {
    for file in declaration::find(data)? {
        let Some(last_target) = last_target_of_any_validator(&read_history(&file)?) else { continue };
        if now.is_none_or(|current| last_target >= current) {
            return Ok(true);
        }
    }
    Ok(false)
}

pub fn are_keys_split(data: &DataDirectory) -> bool {
    crate::prohibitions::is_set(&data.path(names::KEYS_SPLIT))
}

/// Requests the doppelganger check for all validators, and keeps those barred that are. The marker is deleted when the check is over.
pub(crate) fn write_doppelganger_marker(data: &DataDirectory) -> Result<(), Error> {
    let barred = barred_validators(data);
    if barred.is_empty() {
        directory::replace_file(&data.path(names::KEYS_WATCHED), b"", 0o644)
    } else {
        Watched::WithBarred { unchecked: None, barred }.write(data)
    }
}

/// Returns the validators that a running doppelganger check still covers. `None` stands for all, and is also the result for a marker that
/// cannot be read.
///
/// A restored node checks all validators, because peers that sign for one may be refusing another.
pub fn unchecked_validators(data: &DataDirectory) -> Option<BTreeSet<GroupKey>> {
    match read_watched(data)? {
        Watched::Unchecked(unchecked) => Some(unchecked),
        Watched::WithBarred { unchecked, .. } => unchecked,
    }
}

/// Whether an unfinished check holds back a restored node, or any of these validators.
pub fn is_checking_any(data: &DataDirectory, validators: &BTreeSet<GroupKey>) -> bool {
    let state = data.node_state();
    state.wait.is_some()
        && match unchecked_validators(data) {
            Some(listed) => !listed.is_disjoint(validators),
            None => state.is_restored() || !validators.is_empty(),
        }
}

/// Returns the unchecked validators that another client has used, and that never pass for being quiet.
pub fn barred_validators(data: &DataDirectory) -> BTreeSet<GroupKey> {
    match read_watched(data) {
        Some(Watched::WithBarred { barred, .. }) => barred,
        _ => BTreeSet::new(),
    }
}

/// Removes the bars from the marker, for the node's next start. The validators stay under the check.
///
/// # Errors
/// The marker cannot be written.
pub fn release_barred_validators(data: &DataDirectory) -> Result<(), Error> {
    let Some(Watched::WithBarred { unchecked, .. }) = read_watched(data) else { return Ok(()) };
    Watched::WithBarred { unchecked, barred: BTreeSet::new() }.write(data)
}

/// Puts validators with imported keys under the doppelganger check, and takes those out of it that have left the cluster. A marker that
/// stands for all validators stays as it is.
pub(crate) fn update_unchecked(
    data: &DataDirectory,
    imported: &BTreeSet<GroupKey>,
    removed: &BTreeSet<GroupKey>,
) -> Result<(), Error> {
    let before = match unchecked_validators(data) {
        Some(listed) => listed,
        None if data.node_state().wait.is_some() || imported.is_empty() => return Ok(()),
        None => BTreeSet::new(),
    };
    let unchecked = before.difference(removed).chain(imported).copied().collect();
    write_unchecked_validators(data, &unchecked, &(&barred_validators(data) - removed))
}

fn read_watched(data: &DataDirectory) -> Option<Watched> {
    json_file::read_if_intact(&data.path(names::KEYS_WATCHED), MAX_LIST_BYTES)
}

/// Stores the validators that have not passed the doppelganger check, so that a restart does not check the others again.
///
/// # Errors
/// The marker cannot be written.
pub fn write_unchecked_validators(
    data: &DataDirectory,
    validators: &BTreeSet<GroupKey>,
    barred: &BTreeSet<GroupKey>,
) -> Result<(), Error> {
    let watched = if barred.is_empty() {
        Watched::Unchecked(validators.clone())
    } else {
        Watched::WithBarred { unchecked: Some(validators.clone()), barred: barred.clone() }
    };
    watched.write(data)
}

/// Ends the doppelganger check by deleting the marker file that makes a restarted node resume it. Does nothing if there is no marker.
///
/// # Errors
/// The marker cannot be deleted.
pub fn remove_doppelganger_marker(data: &DataDirectory) -> Result<(), Error> {
    directory::remove_durably(&data.path(names::KEYS_WATCHED))
}

/// Whether the EIP-3076 `history` has attestations, and all of their target epochs are before `now`. This is taken as a sign that the
/// history was exported from another client, which may still be running, so a doppelganger check is needed.
///
/// A history that reaches `now` or later is assumed to come from this cluster. For example, a resharing writes a history with a future
/// epoch, to keep the new key shares from signing early.
fn has_only_past_attestations(history: &Interchange, now: Epoch) -> bool {
    last_target_of_any_validator(history).is_some_and(|last| last < now)
}

fn last_target_of_any_validator(history: &Interchange) -> Option<Epoch> {
    let include_every_validator = |_: &_| true;
    history.last_target(include_every_validator)
}

/// Files which show that Phalanx has run in a data directory, so that the node may already have signed. The slashing protection database
/// shows that too, but its path is configurable, so it is checked separately.
const TRACES: [&str; 3] = [names::PEER_WATERMARKS, names::SELECTIONS, names::AFTER_CHARON];

/// Looks for a file left by an earlier use of Phalanx in the data directory. If one exists, an earlier slashing protection database might
/// have been lost, so the caller must not create an empty one.
///
/// # Errors
/// The directory cannot be read.
pub fn trace_of_phalanx(data: &DataDirectory) -> Result<Option<PathBuf>, Error> {
    let history_files = declaration::places(data);
    first_existing(traces_of_a_node(data).into_iter().chain(history_files))
}

/// Returns the paths to check for signs that a node has run in the data directory: the slashing protection database and related files. Does
/// not check whether they exist.
fn traces_of_a_node(data: &DataDirectory) -> Vec<PathBuf> {
    let history_files = declaration::places(data);
    // A history file gets this suffix once a ledger has imported it.
    let imported_histories =
        history_files.iter().map(|file| declaration::with_suffix(file, names::IMPORTED_SUFFIX));
    let write_ahead_log = declaration::with_suffix(data.ledger(), names::LEDGER_LOG_SUFFIX);
    let other_files = TRACES.iter().map(|name| data.path(name));
    [data.ledger().to_owned(), write_ahead_log]
        .into_iter()
        .chain(imported_histories)
        .chain(other_files)
        .collect()
}

fn first_existing(places: impl IntoIterator<Item = PathBuf>) -> Result<Option<PathBuf>, Error> {
    for place in places {
        if exists(&place)? {
            return Ok(Some(place));
        }
    }
    Ok(None)
}

/// Prepares a data directory for a migration from Charon. Charon keeps no signing history, so this writes an empty one, from which the node
/// creates its slashing protection database at the next start.
///
/// Also writes a marker file, which makes the node sign only after the last epoch and slot that Charon could have signed.
///
/// # Errors
/// The files cannot be written.
pub fn declare_after_charon(data: &DataDirectory) -> Result<(), Error> {
    // Write the marker before the empty history. Without the marker, the empty history would claim that the validators have never signed.
    directory::replace_file(&data.path(names::AFTER_CHARON), b"", 0o644)?;
    declaration::write(data, &directory::empty_history()).map(drop)
}

/// Deletes the marker file which says that the slashing protection database may lack signatures from before the migration from Charon. Call
/// this once the node has finished its startup check for signatures that the database is missing.
pub fn remove_charon_marker(data: &DataDirectory) {
    // A leftover marker only makes the next start more cautious.
    let _ = directory::remove_durably(&data.path(names::AFTER_CHARON));
}

#[cfg(test)]
mod tests {
    use std::fs;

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
            assert!(!begins(7, now, "signing-history.json"), "the DKG has declared the epoch of a handover");
        }
        assert!(!begins(8, Some(9), "ledger"), "a later import");
        assert!(!begins(8, Some(9), names::PEER_WATERMARKS), "the ledger was lost");
    }

    #[test]
    fn a_barred_validator_stays_barred_through_an_import_and_until_its_removal() {
        let place = tempfile::tempdir().expect("a directory");
        let (data, other) = (DataDirectory::at(place.path()), GroupKey(eth::PublicKeyBytes([0xee; 48])));
        let stored = || fs::read_to_string(data.path(names::KEYS_WATCHED)).expect("it is there");

        write_unchecked_validators(&data, &[KEY].into(), &[KEY].into()).expect("written");
        assert_eq!(stored(), format!(r#"{{"unchecked":["{KEY}"],"barred":["{KEY}"]}}"#));

        update_unchecked(&data, &[other].into(), &[].into()).expect("written");
        assert_eq!(
            (unchecked_validators(&data), barred_validators(&data)),
            (Some([KEY, other].into()), [KEY].into())
        );

        update_unchecked(&data, &[].into(), &[KEY].into()).expect("written");
        assert_eq!(stored(), format!(r#"["{other}"]"#));
    }

    #[test]
    fn a_restore_checks_all_validators_again_and_keeps_a_bar() {
        let place = tempfile::tempdir().expect("a directory");
        let data = DataDirectory::at(place.path());
        write_unchecked_validators(&data, &[KEY].into(), &[KEY].into()).expect("written");

        crate::backups::mark_restored(&data).expect("written");

        let stored = fs::read_to_string(data.path(names::KEYS_WATCHED)).expect("read");
        assert_eq!(stored, format!(r#"{{"unchecked":null,"barred":["{KEY}"]}}"#));
        assert_eq!((unchecked_validators(&data), barred_validators(&data)), (None, [KEY].into()));
    }

    #[test]
    fn an_import_never_narrows_a_check_of_all_validators() {
        let place = tempfile::tempdir().expect("a directory");
        let data = DataDirectory::at(place.path());
        crate::backups::mark_restored(&data).expect("written");

        update_unchecked(&data, &[KEY].into(), &[].into()).expect("written");
        assert_eq!(unchecked_validators(&data), None);
    }

    #[test]
    fn the_marker_lists_the_unchecked_validators_and_otherwise_stands_for_all() {
        let place = tempfile::tempdir().expect("a directory");
        let data = DataDirectory::new(place.path().join(names::LOCK), place.path().join("ledger"));
        let marker = data.path(names::KEYS_WATCHED);

        write_unchecked_validators(&data, &[KEY].into(), &[].into()).expect("written");
        assert_eq!(fs::read_to_string(&marker).expect("read"), format!(r#"["0x{}"]"#, "01".repeat(48)));
        assert_eq!(unchecked_validators(&data), Some([KEY].into()));
        assert!(is_checking_any(&data, &[KEY].into()));
        assert!(!is_checking_any(&data, &[GroupKey(PublicKeyBytes([2; 48]))].into()));

        for content in ["", r#"["0x01"#] {
            fs::write(&marker, content).expect("written");
            assert_eq!(unchecked_validators(&data), None, "{content}");
            assert!(is_checking_any(&data, &[KEY].into()) && !is_checking_any(&data, &[].into()));
        }

        crate::backups::mark_restored(&data).expect("written");
        assert!(is_checking_any(&data, &[].into()));
        assert_eq!(unchecked_validators(&data), None);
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
