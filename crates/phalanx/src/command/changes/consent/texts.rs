//! Descriptions and warnings that an operator reads before approving a change that needs a key ceremony.

use change::exit_record::Holder;
use change::{Content, NewValidators};
use cluster::shown_address;
use cluster::words::{count, duration};
use dkg::NOTICE_EPOCHS;
use store::chain_file::ChainFile;
use store::clock::EpochClock;

use crate::command::changes::pending_changes::PendingChanges;
use crate::command::exit;

/// Returns a warning for each leaving operator who holds *exit files*. An exit file is a fully signed exit, which its holder can publish at
/// any time. An *ejector* is a program that publishes such files on request.
pub(super) fn exit_file_warnings(pending_changes: &PendingChanges<'_>, content: &Content) -> Vec<String> {
    let record = exit::record::read(pending_changes.node);
    let mut warnings = Vec::new();
    for (position, operator) in (0..=u8::MAX).zip(pending_changes.lock.operators().unwrap_or_default()) {
        let has_files = !record.validators_of(Holder::Operator(operator.public_key)).is_empty();
        if has_files && content.removes(qbft::PeerIndex(position)) {
            warnings.push(format!(
                "{} leaves with EXIT FILES, and can still exit their validators at any time. If it runs your ejector, another \
                 operator has to collect exit files now",
                cluster::OperatorName::at(position)
            ));
        }
    }
    warnings
}

/// Describes a group of new validators: their number, and the addresses of their fees and their stake.
pub(super) fn describe_group(group: &NewValidators) -> String {
    format!(
        "{}:\n  fees go to    {}\n  stake goes to {}",
        count(group.count, "new validator"),
        shown_address(group.fee_recipient),
        shown_address(group.withdrawal)
    )
}

/// Returns a warning if no existing validator has the new validators' withdrawal address.
pub(super) fn unknown_withdrawal_warning(
    pending_changes: &PendingChanges<'_>,
    group: &NewValidators,
) -> Option<String> {
    let address = |position| pending_changes.lock.definition.addresses_of(position)?.withdrawal.address();
    let is_known = (0..pending_changes.lock.validators.len())
        .any(|position| address(position) == Some(group.withdrawal));
    if is_known {
        return None;
    }
    Some(format!(
        "no validator of the cluster has the withdrawal address {} yet. It can never be changed: check it with its owner",
        shown_address(group.withdrawal)
    ))
}

/// Describes the time from a ceremony to the first epoch of its new shares, as a duration if the chain is known, and otherwise in epochs.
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
