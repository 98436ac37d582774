//! Descriptions and warnings that an operator reads before and after approving a change.

use cluster::shown_address;
use cluster::words::{count, duration};
use dkg::NOTICE_EPOCHS;
use reconfiguration::{Entry, NewValidators};
use store::chain_file::ChainFile;
use store::clock::EpochClock;

use super::SAFE_DIGITS;
use crate::command::changes::pending_changes::PendingChanges;
use crate::command::changes::screen;

pub(super) const NO_SAVED_BEACON_NODE: &str =
    "this node has no saved settings, so set its beacon node with --beacon-node";

pub(super) const NODE_LEAVES_ITS_SANDBOX: &str = "Your node will restart and run without its sandbox until the change is finished. Confirm the change with the other \
     operators first, by phone or in person.";

pub(super) const REMOVED_SHARES_STAY: &str = "this change does not reshare the keys of removed validators. Exiting them or handing them over still takes the operators \
     who held them at their removal, and their old key shares stay valid. See `phalanx keys list-removed`";

pub(super) const NODE_WILL_STOP: &str =
    "YOU ARE LEAVING THE CLUSTER: after this change, your node will stop and no longer sign for it.";

pub(super) const NEW_KEYSTORES_AND_BACKUP_NEEDED: &str = "If you use a validator client or remote signer, it will need the new keystores. The node's log will show where they are.\nMake a \
     new backup as soon as the key ceremony is complete.";

pub(super) const PARTIAL_EXITS_ARE_DROPPED: &str = "Partial exit signatures do not carry over to the lower threshold. Anyone who still wants an exit must sign it again after the key \
     rotation.";

pub(super) fn describe_group(group: &NewValidators) -> String {
    format!(
        "{}:\n  fee recipient       {}\n  withdrawal address  {}",
        count(group.count, "new validator"),
        shown_address(group.fee_recipient),
        shown_address(group.withdrawal)
    )
}

/// Describes how long after a ceremony the new key shares begin to sign. The text gives a duration if the chain is known, and otherwise a
/// number of epochs.
pub(in crate::command::changes) fn describe_notice_period(pending_changes: &PendingChanges<'_>) -> String {
    let chain_file = ChainFile::of(&pending_changes.node.data());
    // An unreadable chain file counts as an unknown chain.
    let known_chain = chain_file.known(pending_changes.lock.definition.fork_version).unwrap_or(None);
    match known_chain.map(|chain| EpochClock::of(&chain.spec)) {
        Some(clock) => {
            let seconds = NOTICE_EPOCHS * clock.slots_per_epoch * clock.slot_duration_ms / 1_000;
            format!("about {}", duration(seconds))
        }
        None => format!("about {NOTICE_EPOCHS} epochs"),
    }
}

/// Returns a message about the approvals that the suggested cluster change `entry` still needs. It lists the missing operators and the
/// command that they have to run.
///
/// That command identifies the change by a short prefix of its ID, which an attacker could match with a different change. `phalanx approve
/// --yes` skips the review that would reveal this, so output for scripts also gives a longer prefix for use with `--yes`.
pub(in crate::command::changes) fn describe_next_steps(
    pending_changes: &PendingChanges<'_>,
    entry: &Entry,
) -> String {
    let missing = entry.missing();
    let id = entry.id;
    let still_needed = entry.needed.count.saturating_sub(entry.approved().len());
    if still_needed == 0 {
        let is_for_exit_files = entry.content().recipient().is_some();
        if is_for_exit_files {
            return "Enough operators have approved, so the author will receive the exit files.".to_owned();
        }
        return "Enough operators have approved, so the nodes will apply the change. Follow the progress with `phalanx status`.".to_owned();
    }
    let names = screen::names(&missing, &pending_changes.known_roster());
    let approvers =
        if still_needed >= missing.len() { names } else { format!("any {still_needed} of {names}") };
    let instruction = if missing.contains(&pending_changes.pool().me()) {
        "Run this here, and ask the others to run it"
    } else {
        "Ask them to run this"
    };
    let mut text = format!(
        "The change will be applied once it is approved by {approvers}.\n{instruction} on their own nodes:\n  phalanx approve {id}"
    );
    let is_for_script = !std::io::IsTerminal::is_terminal(&std::io::stdout());
    if is_for_script {
        text.push_str(&format!("\nWith --yes, use this ID: {}", &id.hex()[..SAFE_DIGITS]));
    }
    text
}
