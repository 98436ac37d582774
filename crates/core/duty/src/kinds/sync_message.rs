//! Signing the head as a member of the sync committee. There is nothing to agree on: nodes with the same head sign the same message.

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::{Root, Slot, SyncCommitteeMessage};

use super::{Steps, Submitted, View, together};
use crate::partials::Complete;
use crate::{Assignment, Duty, DutyKind, Publication, Reason, Signed};

pub(super) struct SyncMessage;

impl Steps for SyncMessage {
    fn assignments(&self, view: View<'_>, slot: Slot) -> Vec<Assignment> {
        view.sync_members(slot).keys().copied().map(Assignment::from).collect()
    }

    fn is_signed(&self, _view: View<'_>, slot: Slot, _key: &GroupKey, signed: &Signed) -> bool {
        matches!(signed, Signed::SyncMessage { slot: signed, .. } if *signed == slot)
    }

    fn publications(
        &self,
        view: View<'_>,
        slot: Slot,
        complete: Vec<(Assignment, Complete)>,
    ) -> Vec<(Vec<Assignment>, Publication)> {
        let members = view.schedule.sync_committee(view.window, slot);
        let message = |assignment: &Assignment, Complete { signed, signature, .. }| match signed {
            Signed::SyncMessage { slot, block: beacon_block_root, validator } => {
                // The index is not signed, so the one from the local beacon node takes precedence over a peer's.
                let validator_index =
                    members.get(&assignment.key).map_or(validator, |member| member.validator);
                Some(SyncCommitteeMessage { slot, beacon_block_root, validator_index, signature })
            }
            _ => None,
        };
        together(complete, message, Publication::SyncMessages)
    }
}

/// Returns the block root that each validator signed in its sync committee message for `slot`. Lists only messages whose group signature
/// has been combined.
pub(super) fn signed_blocks(view: View<'_>, slot: Slot) -> BTreeMap<GroupKey, Root> {
    let blocks =
        view.complete(slot, DutyKind::SyncMessage).filter_map(|(assignment, complete)| {
            match complete.signed {
                Signed::SyncMessage { block, .. } => Some((assignment.key, block)),
                _ => None,
            }
        });
    blocks.collect()
}

pub(crate) fn submitted(view: View<'_>, message: &SyncCommitteeMessage) -> Result<Submitted, Reason> {
    let SyncCommitteeMessage { slot, beacon_block_root, validator_index, signature } = *message;
    let duty = Duty::new(slot, DutyKind::SyncMessage);
    let key = view.key_of(validator_index)?;
    let members = view.schedule.sync_committee(view.window, slot);
    if view.knows(slot, duty.kind) && !members.contains_key(&key) {
        return Err(Reason::NotOurDuty);
    }
    let signed = Signed::SyncMessage { slot, block: beacon_block_root, validator: validator_index };
    Ok(Submitted { duty, key, signed, signature, selection: None })
}
