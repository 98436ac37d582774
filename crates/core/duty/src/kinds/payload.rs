//! The duty of signing an execution payload that the proposer built itself (Gloas). This duty needs no consensus of its own, because the
//! cluster already agreed on the payload when it agreed on the block.

use std::sync::Arc;

use cluster::GroupKey;
use eth::{OwnPayload, PayloadSignature, Proposal, Root, Slot};

use super::{Steps, Submitted, View};
use crate::partials::Complete;
use crate::state::DutyState;
use crate::{Assignment, Content, Duty, DutyKind, Publication, Reason, Signed};

pub(super) struct Payload;

impl Steps for Payload {
    fn assignments(&self, view: View<'_>, slot: Slot) -> Vec<Assignment> {
        let decided = decided(view, slot).filter(|(_, proposal)| proposal.own_payload_root().is_some());
        decided.map(|(key, _)| Assignment::from(*key)).into_iter().collect()
    }

    fn missing(&self, view: View<'_>, slot: Slot, _assignment: Option<&Assignment>) -> Option<Reason> {
        let state = view.duties.get(&Duty::new(slot, DutyKind::Payload))?;
        if state.lacks_envelope { Some(Reason::LeaderDidNotPublish) } else { None }
    }

    fn is_signed(&self, view: View<'_>, slot: Slot, key: &GroupKey, signed: &Signed) -> bool {
        let Signed::Payload { slot: signed, root } = signed else { return false };
        // A peer may know the decision before this node does.
        let is_decided = decided(view, slot)
            .is_none_or(|(proposer, proposal)| proposer == key && proposal.own_payload_root() == Some(*root));
        *signed == slot && is_decided
    }

    /// Returns the signed payload envelope for the caller to publish. Returns nothing if this node does not have the payload, which leaves
    /// publication to its peers.
    fn publications(
        &self,
        view: View<'_>,
        slot: Slot,
        complete: Vec<(Assignment, Complete)>,
    ) -> Vec<(Vec<Assignment>, Publication)> {
        let Some(payload) = whole(view, slot).and_then(|block| block.own_payload()) else {
            return Vec::new();
        };
        let publication = |(assignment, Complete { signed, signature, .. })| match signed {
            Signed::Payload { root, .. } if root == payload.root() => {
                Some((vec![assignment], Publication::Payload(Box::new(payload.clone().sign(signature)))))
            }
            _ => None,
        };
        complete.into_iter().filter_map(publication).collect()
    }
}

fn decided<'a>(view: View<'a>, slot: Slot) -> Option<(&'a GroupKey, &'a Arc<Proposal>)> {
    match view.duties.get(&Duty::new(slot, DutyKind::Proposer))?.decision()? {
        Content::Proposer { key, proposal } => Some((key, proposal)),
        _ => None,
    }
}

/// Returns the slot's decided block with its payload, once the payload has arrived.
pub(crate) fn whole<'a>(view: View<'a>, slot: Slot) -> Option<&'a Arc<Proposal>> {
    view.duties.get(&Duty::new(slot, DutyKind::Proposer))?.whole_blocks.whole_of(decided(view, slot)?.1)
}

/// Returns the slot's decided block and its proposer. Fails unless the slashing DB has allowed that block to be signed.
///
/// This is the only slashing check needed before signing the block's payload envelope (Gloas), because the block commits to its payload.
fn permitted_block<'a>(view: View<'a>, slot: Slot) -> Result<(&'a GroupKey, &'a Arc<Proposal>), Reason> {
    let permit = view.duties.get(&Duty::new(slot, DutyKind::Proposer)).and_then(DutyState::permit);
    let ((key, proposal), permit) = decided(view, slot).zip(permit).ok_or(Reason::NotTheDecidedValue)?;
    permit.allows(key, Signed::Block(Arc::clone(proposal)).signing_root(view.spec()))?;
    Ok((key, proposal))
}

/// Returns the self-built execution payload (Gloas) of the block that the cluster agreed on for `slot`.
///
/// Fails if that block's root is not `block`, or if the slashing DB has not allowed it to be signed. Also fails if the payload is an
/// external builder's, or has not reached this node yet.
pub(crate) fn decided_payload(view: View<'_>, slot: Slot, block: Root) -> Result<OwnPayload, Reason> {
    let (_, proposal) = permitted_block(view, slot)?;
    if proposal.block_root() != block || proposal.own_payload_root().is_none() {
        return Err(Reason::NotTheDecidedValue);
    }
    whole(view, slot).and_then(|block| block.own_payload()).ok_or(Reason::LeaderDidNotPublish)
}

pub(crate) fn submitted(view: View<'_>, payload: &PayloadSignature) -> Result<Submitted, Reason> {
    let PayloadSignature { slot, root, signature } = *payload;
    let (key, proposal) = permitted_block(view, slot)?;
    // Until the payload is here, its fee recipient is only what the leader has said of it.
    if proposal.own_payload_root() != Some(root) || whole(view, slot).is_none() {
        return Err(Reason::NotTheDecidedValue);
    }
    let signed = Signed::Payload { slot, root };
    Ok(Submitted { duty: Duty::new(slot, DutyKind::Payload), key: *key, signed, signature, selection: None })
}
