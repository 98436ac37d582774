//! Proposing a block, and the RANDAO reveal that it needs first.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::GroupKey;
use eth::{Proposal, Reveal, Root, SignedProposal, Slot};

use super::{Proposed, Steps, Submitted, View};
use crate::agreement::Agreement;
use crate::held_payload::needs_payload;
use crate::partials::Complete;
use crate::priority::CommonPriorities;
use crate::validation::{self, ProposerView, Validity};
use crate::{
    Assignment, BlockPosition, BlockStatus, ClientQuery, ClientResponse, Content, Duty, DutyKind, Fetch,
    Protocol, Publication, Reason, Signed,
};

pub(super) struct Proposer;

/// The RANDAO reveal. It is used only inside the block, and never published by itself.
pub(super) struct Randao;

impl Steps for Proposer {
    fn assignments(&self, view: View<'_>, slot: Slot) -> Vec<Assignment> {
        view.proposer(slot).map(|duty| Assignment::from(duty.key)).into_iter().collect()
    }

    fn has_no_validator(&self, view: View<'_>, slot: Slot) -> bool {
        view.knows(slot, DutyKind::Proposer) && view.proposer(slot).is_none()
    }

    fn missing(&self, view: View<'_>, slot: Slot, _assignment: Option<&Assignment>) -> Option<Reason> {
        let state = view.duties.get(&Duty::new(slot, DutyKind::Proposer))?;
        let Content::Proposer { proposal, .. } = state.decision()? else { return None };
        state.whole_blocks.lacks_part_of(proposal).then_some(Reason::LeaderDidNotPublish)
    }

    fn fetch(&self, view: View<'_>, slot: Slot) -> Option<Fetch> {
        let key = view.proposer(slot)?.key;
        let randao_reveal = randao_reveal(view, slot, &key)?;
        // If too many nodes refuse builders' blocks, proposing one would only make the slot wait for the next leader.
        let is_shared =
            |common: &CommonPriorities| !common.rules_out_builders(view.config.peers, view.config.threshold);
        let is_listed = view.config.lists_builders(view.fork(slot));
        let from_builders = is_listed || (view.config.takes_builders && view.common.is_none_or(is_shared));
        let blind = view.config.rules.protocol == Protocol::Fast
            && !view.config.rules.needs_full_blocks
            && view.presence.allows_fast(view.now)
            && view.presence.needing_full_blocks(view.now).next().is_none();
        let has_old_peer = view.presence.surely_old(view.now).next().is_some();
        Some(Fetch::Block { key, randao_reveal, from_builders, has_old_peer, blind })
    }

    fn validate(&self, view: View<'_>, slot: Slot, proposed: &Proposed<'_>) -> Validity {
        let Content::Proposer { key, proposal } = proposed.content else {
            return Validity::Refuse(Reason::WrongKindOfValue);
        };
        let Some(config) = view.config.validators.get(key) else {
            return Validity::Refuse(Reason::ForeignValidator);
        };
        let view = ProposerView {
            slot,
            fork: view.fork(slot),
            proposer: view.proposer(slot),
            randao_reveal: randao_reveal(view, slot, key),
            parent: parent_status(view, slot, proposed.agreement, &proposal.parent_root()),
            later_blocks: proposed.agreement.position(&proposal.parent_root()).later_blocks,
            is_head_timely: view.schedule.is_head_timely() && !is_head_old(view, slot),
            fee_recipients: &config.recipients_in(view.spec().epoch_of(slot)),
            takes_builders: view.config.takes_builders_in(view.fork(slot)),
            bid_gwei: proposed.agreement.bid_gwei(proposal),
            min_bid_gwei: view.config.min_bid_gwei,
            alternative: proposed.agreement.alternative(view.now),
            has_own_block_failed: proposed.agreement.own.has_failed(),
            parents_payload: proposed.agreement.own.head_payloads.get(&proposal.parent_root()).copied(),
            is_lenient: proposed.is_late || proposed.is_vouched_for,
            is_late: proposed.is_late,
            // With f = 0 the leader's own vote already vouches for its block.
            is_seconded: proposed.is_vouched_for && qbft::faults(view.config.peers) > 0,
            is_first_round: proposed.agreement.is_first_round(view.now),
            needs_every_vote: needs_every_vote(view, proposed),
        };
        validation::proposer(*key, proposal, &view)
    }

    fn response(
        &self,
        decision: &Content,
        _permitted: &BTreeMap<GroupKey, Root>,
        query: &ClientQuery,
    ) -> Result<ClientResponse, Reason> {
        match (decision, query) {
            (Content::Proposer { proposal, .. }, ClientQuery::Block { .. }) => {
                Ok(ClientResponse::Block(Arc::clone(proposal)))
            }
            _ => Err(Reason::NotTheDecidedValue),
        }
    }

    fn is_signed(&self, _view: View<'_>, slot: Slot, _key: &GroupKey, signed: &Signed) -> bool {
        match signed {
            Signed::Block(proposal) => proposal.slot() == slot,
            Signed::BlockRoot { slot: signed, .. } => *signed == slot,
            _ => false,
        }
    }

    /// Returns the block to publish, with the combined signature attached. The block comes from the first of these that matches the
    /// signature:
    ///
    /// 1. The block that consensus decided.
    /// 2. The block that this node built.
    /// 3. The copy that came with a peer's partial signature. This comes last because the signature does not cover blobs and proofs, so
    ///    they may be wrong.
    ///
    /// A cluster node may have blinded the decided block and kept the payload. A beacon node cannot fill in that payload, as it would a
    /// builder's. So case 1 then needs the full block, and the result is empty until this node has it.
    fn publications(
        &self,
        view: View<'_>,
        slot: Slot,
        complete: Vec<(Assignment, Complete)>,
    ) -> Vec<(Vec<Assignment>, Publication)> {
        let Some(state) = view.duties.get(&Duty::new(slot, DutyKind::Proposer)) else { return Vec::new() };
        let decided = match state.agreement.as_deref().and_then(Agreement::decision) {
            Some(Content::Proposer { proposal, .. }) => Some(proposal),
            _ => None,
        };
        let block = |(assignment, Complete { signed, signature, .. }): (Assignment, Complete)| {
            let is_signed = |block: &&Arc<Proposal>| block.block_root() == signed.root();
            let own = state.whole_blocks.own.as_ref().filter(is_signed);
            let proposal = match (decided.filter(is_signed), &signed) {
                (Some(decided), _) if !needs_payload(decided) => decided,
                (Some(decided), _) => state.whole_blocks.whole_of(decided)?,
                (None, Signed::Block(of_peer)) => own.unwrap_or(of_peer),
                (None, _) => own?,
            };
            Some((vec![assignment], Publication::Block(Box::new(Proposal::clone(proposal).sign(signature)))))
        };
        complete.into_iter().filter_map(block).collect()
    }
}

impl Steps for Randao {
    fn is_signed(&self, view: View<'_>, slot: Slot, _key: &GroupKey, signed: &Signed) -> bool {
        matches!(signed, Signed::Randao { epoch } if *epoch == view.spec().epoch_of(slot))
    }
}

/// Returns whether the beacon node knows and has verified `parent`, the parent of a proposed block. `None` until the beacon node has
/// responded.
///
/// If `parent` is the verified block from the latest head event, no query is needed. That shortcut is not used if the event is for a block
/// more than `MOST_LATER_BLOCKS` slots before `slot`, because the event stream may have stalled and missed newer blocks.
fn parent_status(view: View<'_>, slot: Slot, agreement: &Agreement, parent: &Root) -> Option<BlockStatus> {
    if is_head_old(view, slot) {
        return agreement.own.blocks.get(parent).copied().flatten();
    }
    view.block_status(slot, agreement, parent)
}

fn is_head_old(view: View<'_>, slot: Slot) -> bool {
    let room = u64::from(BlockPosition::MOST_LATER_BLOCKS);
    view.schedule.head().is_some_and(|head| head.slot.0.saturating_add(room) < slot.0)
}

/// Returns the RANDAO reveal of validator `key` for its block in `slot`. `None` until the nodes' partial signatures of the reveal have been
/// combined, or from Izar on until the keeper has supplied it.
pub(crate) fn randao_reveal(view: View<'_>, slot: Slot, key: &GroupKey) -> Option<Reveal> {
    if view.fork(slot).has_bls() {
        return view
            .duties
            .signature(Duty::new(slot, DutyKind::Randao), &Assignment::from(*key))
            .map(Reveal::Signature);
    }

    let (proposer, root) = view.duties.get(&Duty::new(slot, DutyKind::Proposer))?.reveal?;
    (proposer == *key).then_some(Reveal::VrfProof(root))
}

pub(crate) fn submitted(view: View<'_>, block: &SignedProposal) -> Result<Submitted, Reason> {
    let duty = Duty::new(block.slot(), DutyKind::Proposer);
    let proposal = match view.duties.agreement(&duty).and_then(Agreement::decision) {
        // A client returns a plain blinded block, which no longer shows that a node holds the payload.
        Some(Content::Proposer { proposal, .. })
            if proposal.is_payload_held() && proposal.block_root() == block.block_root() =>
        {
            Arc::clone(proposal)
        }
        _ => Arc::new(block.proposal().clone()),
    };
    let Some(proposer) = view.proposer(duty.slot) else {
        let is_known = view.knows(duty.slot, duty.kind);
        return Err(if is_known { Reason::NotOurDuty } else { Reason::DutiesUnknown });
    };
    let signed = Signed::Block(proposal);
    Ok(Submitted { duty, key: proposer.key, signed, signature: block.signature(), selection: None })
}

/// Whether the nodes that are online are just a quorum. A leader that withholds its status to bring this about still counts as online.
fn needs_every_vote(view: View<'_>, proposed: &Proposed<'_>) -> bool {
    if view.config.rules.protocol != crate::Protocol::Fast {
        return false;
    }

    let heard = view.presence.speaking(view.now).chain(view.presence.old(view.now));
    let online: std::collections::BTreeSet<_> =
        heard.chain(proposed.agreement.values.supporters(&proposed.hash)).chain([view.config.me]).collect();

    online.len() < view.config.peers && online.len() <= qbft::quorum(view.config.peers)
}
