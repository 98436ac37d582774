//! Descriptions and warnings that an operator reads before and after approving a change.

use change::exit_record::Holder;
use change::{Content, Entry, NewValidators};
use cluster::shown_address;
use cluster::words::{count, duration};
use dkg::NOTICE_EPOCHS;
use store::chain_file::ChainFile;
use store::clock::EpochClock;

use super::SAFE_DIGITS;
use crate::command::changes::pending_changes::PendingChanges;
use crate::command::changes::screen;
use crate::command::exit;

pub(super) const NO_SAVED_BEACON_NODE: &str =
    "no start of the node is saved, so name its beacon node with --beacon-node";

pub(super) const NODE_WILL_STOP: &str =
    "YOU LEAVE THE CLUSTER: your node stops then, and signs for it no more.";

pub(super) const NEW_KEYSTORES_AND_BACKUP_NEEDED: &str = "A validator client or a remote signer needs the new keystores then: the node's \
    log says where they are.\nA new backup is due as soon as the DKG is over.";

pub(super) const PARTIAL_EXITS_ARE_DROPPED: &str = "Partial exits do not carry over to the lower threshold: whoever still wants an exit \
    signs it after the switch. A node of release 0.3.0 or older does carry them over, so its operator first runs \
    `phalanx exit drop --all`.";

/// Returns a warning for each leaving operator who holds *exit files*. An exit file is a fully signed exit, which its holder can publish at
/// any time.
pub(super) fn exit_file_warnings(pending_changes: &PendingChanges<'_>, content: &Content) -> Vec<String> {
    let record = exit::record::read(pending_changes.node);
    let mut warnings = Vec::new();
    for (position, operator) in (0..=u8::MAX).zip(pending_changes.lock.operators().unwrap_or_default()) {
        let has_files = !record.validators_of(Holder::Operator(operator.public_key)).is_empty();
        if has_files && content.removes(qbft::PeerIndex(position)) {
            // The leaving operator may run the cluster's *ejector*, a program that publishes exit files on request. Another operator must
            // then run the ejector, and needs its own exit files to do so.
            warnings.push(format!(
                "{} leaves with EXIT FILES, and can still exit their validators at any time. If it runs your ejector, another \
                 operator has to collect exit files now",
                cluster::OperatorName::at(position)
            ));
        }
    }
    warnings
}

/// Describes a group of new validators: how many, their fee recipient and their withdrawal address.
pub(super) fn describe_group(group: &NewValidators) -> String {
    format!(
        "{}:\n  fees go to    {}\n  stake goes to {}",
        count(group.count, "new validator"),
        shown_address(group.fee_recipient),
        shown_address(group.withdrawal)
    )
}

/// Returns a warning if no existing validator has the same withdrawal address as the new validators.
pub(super) fn unknown_withdrawal_warning(
    pending_changes: &PendingChanges<'_>,
    group: &NewValidators,
) -> Option<String> {
    let lock = &pending_changes.lock;
    let withdrawal_address_at = |position| lock.definition.addresses_of(position)?.withdrawal.address();
    let is_known =
        (0..lock.validators.len()).any(|position| withdrawal_address_at(position) == Some(group.withdrawal));
    if is_known {
        return None;
    }
    Some(format!(
        "no validator of the cluster has the withdrawal address {} yet. It can never be changed: check it with its owner",
        shown_address(group.withdrawal)
    ))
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
