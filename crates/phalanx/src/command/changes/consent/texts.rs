//! Descriptions and warnings that an operator reads before and after approving a change.

use change::{Entry, NewValidators};
use cluster::shown_address;
use cluster::words::{count, duration};
use dkg::NOTICE_EPOCHS;
use store::chain_file::ChainFile;
use store::clock::EpochClock;

use super::SAFE_DIGITS;
use crate::command::changes::pending_changes::PendingChanges;
use crate::command::changes::screen;

pub(super) const NO_SAVED_BEACON_NODE: &str =
    "no start of the node is saved, so name its beacon node with --beacon-node";

pub(super) const NODE_WILL_STOP: &str =
    "YOU LEAVE THE CLUSTER: your node stops then, and signs for it no more.";

pub(super) const NEW_KEYSTORES_AND_BACKUP_NEEDED: &str = "A validator client or a remote signer needs the new keystores then: the node's \
    log says where they are.\nA new backup is due as soon as the DKG is over.";

pub(super) const PARTIAL_EXITS_ARE_DROPPED: &str = "Partial exits do not carry over to the lower threshold: whoever still wants an exit \
    signs it after the switch. A node of release 0.3.0 or older does carry them over, so its operator first runs \
    `phalanx exit drop --all`.";

/// Describes a group of new validators: how many, their fee recipient and their withdrawal address.
pub(super) fn describe_group(group: &NewValidators) -> String {
    format!(
        "{}:\n  fees go to    {}\n  stake goes to {}",
        count(group.count, "new validator"),
        shown_address(group.fee_recipient),
        shown_address(group.withdrawal)
    )
}

/// Describes how long after a ceremony the new key shares begin to sign. The text gives a duration if the chain is known, and otherwise a
/// number of epochs.
pub(super) fn describe_notice_period(pending_changes: &PendingChanges<'_>) -> String {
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

/// Returns a message about the approvals that the suggestion `entry` still needs. The message names the missing operators and the command
/// that they have to run.
///
/// `phalanx approve --yes` skips the review, so an operator would not notice a forged suggestion with the same short ID. The message
/// therefore gives a longer ID for use with `--yes`.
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
            return "Enough operators have approved, so its author gets the files.".to_owned();
        }
        return "Enough operators have approved, so the nodes carry it out. `phalanx status` shows how far they are.".to_owned();
    }
    let approvers = if still_needed >= missing.len() {
        screen::names(&missing)
    } else {
        format!("{still_needed} more of {}", screen::names(&missing))
    };
    let instruction = if missing.contains(&pending_changes.board().me()) {
        "Type this here, and ask the others to type it"
    } else {
        "Ask them to type this"
    };
    let approvers = pending_changes.with_nicknames(&approvers);
    let mut text = format!(
        "The nodes carry it out as soon as it is approved by {approvers}.\n{instruction} at their own nodes:\n  phalanx approve {id}"
    );
    let is_for_script = !std::io::IsTerminal::is_terminal(&std::io::stdout());
    if is_for_script {
        text.push_str(&format!("\nWith --yes, name it by these digits: {}", &id.hex()[..SAFE_DIGITS]));
    }
    text
}
