//! Validates a leader's block before this node sends PREPARE: checks the block itself, and compares it with the local beacon node's view.

use cluster::GroupKey;
use eth::{Address, Fork, Hash32, Proposal, Root, Slot};

use super::Validity;
use crate::{BlockPosition, BlockStatus, FetchInfo, HeadPayload, ProposerSlot, Reason};

/// A block with an empty payload, proposed by the consensus leader, is rejected only if the block from this node's own beacon node pays at
/// least this much (0.01 ETH).
///
/// Honest execution clients sometimes build an empty payload. A rejection delays the block by a consensus round, which is not worth it for
/// a smaller amount.
const WORTH_A_ROUND_GWEI: u64 = 10_000_000;

/// By how much a block may pay less than this node's own bid, if that is more than `WORTH_A_ROUND_GWEI`. Honest beacon nodes get their bids
/// at slightly different times.
const BID_TOLERANCE_PERCENT: u64 = 10;

/// The local state against which a leader's block is validated.
pub(crate) struct ProposerView<'a> {
    pub(crate) slot: Slot,
    pub(crate) fork: Fork,
    /// The slot's proposer, or `None` if not known yet.
    pub(crate) proposer: Option<&'a ProposerSlot>,
    /// The complete RANDAO reveal, or `None` until it has been combined.
    pub(crate) randao_reveal: Option<eth::Reveal>,
    /// The status of the block's parent in the local beacon node, or `None` until the beacon node has responded.
    pub(crate) parent: Option<BlockStatus>,
    /// How many blocks the proposed block would orphan: those in the local beacon node's chain after its parent and before its slot. Zero
    /// if it builds on the latest of that chain's blocks.
    pub(crate) later_blocks: u8,
    /// Whether this node had received and verified its head block before the attestations of that block's slot were due.
    pub(crate) is_head_timely: bool,
    pub(crate) fee_recipients: &'a [Address],
    pub(crate) takes_builders: bool,
    /// The value of the block's builder bid in Gwei, or `None` if it has no bid.
    ///
    /// A bid has a payment that the chain enforces, and may promise a further payment that the chain does not enforce. The promised part
    /// counts only up to the `trusted_gwei` that the cluster has configured for that builder.
    pub(crate) bid_gwei: Option<u64>,
    /// The minimum acceptable bid, in Gwei.
    pub(crate) min_bid_gwei: u64,
    /// The block that this node would propose itself, if its beacon node has built one. Validation compares the consensus leader's block
    /// with it, for example to see whether the leader's block pays enough.
    pub(crate) alternative: Alternative,
    /// Whether this node's own request for a block has failed. For example, the beacon node returned an error or timed out, or this node
    /// rejected the block that it returned.
    pub(crate) has_own_block_failed: bool,
    /// The payload that the block's parent committed to, if a local beacon node has reported it (Gloas).
    pub(crate) parents_payload: Option<HeadPayload>,
    /// Whether validation is relaxed, so that the cluster does not miss the proposal. The block is then allowed to orphan the latest block
    /// of this node's chain. Its payment also goes unchecked, except for a builder's bid in the first round.
    ///
    /// Validation is relaxed when an honest node probably sees the chain differently from this one. With at most f faulty nodes, there are
    /// two signs of such a difference:
    ///
    /// - f + 1 nodes have proposed or voted for the block.
    /// - Consensus has gone undecided for at least f + 1 rounds (`is_late`), which faulty leaders alone cannot cause.
    pub(crate) is_lenient: bool,
    /// Whether consensus has taken so long that validation is relaxed: at least f + 1 rounds and at least f + 1 seconds, where f is the
    /// number of faulty nodes tolerated.
    ///
    /// This node then does not check which payload the block builds on. Honest beacon nodes can disagree on that, and further rejections
    /// would make the cluster miss the proposal.
    pub(crate) is_late: bool,
    /// Whether at least f + 1 nodes have proposed or voted for the block, where f is the number of faulty nodes tolerated. At least one of
    /// those nodes is honest.
    ///
    /// Always false if f = 0, because the consensus leader alone would reach that count without a second opinion.
    pub(crate) is_seconded: bool,
    /// Whether consensus on the block is still within the time of its first round. If the nodes end round 1 early, this stays true until
    /// round 1 would have timed out.
    ///
    /// This early, there is still time to reject a low builder bid and try another leader. Later, further rejections risk missing the
    /// proposal.
    pub(crate) is_first_round: bool,
    /// Whether so many nodes are offline that one refusal blocks the quorum.
    pub(crate) needs_every_vote: bool,
}

/// Whether this node's own beacon node has built a block for the slot, may still build one, or has run out of time.
///
/// That block is the reference for validating the consensus leader's block. For example, it shows how much the proposer could earn.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Alternative {
    /// The local beacon node has not built a block yet, and this node is still waiting for one to compare with the consensus leader's
    /// block.
    Awaited,
    /// The local beacon node did not build a block in time, so there is nothing to compare the consensus leader's block with.
    Missing,
    /// The local beacon node has built a block for the slot. The field summarises it, for comparison with the consensus leader's block.
    Built(OwnBlock),
}

/// A summary of the local beacon node's block, for comparison with a leader's block.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnBlock {
    pub(crate) parent: Root,
    /// Whether the block has a builder's bid (Gloas).
    pub(crate) has_bid: bool,
    /// What the block pays the fee recipient, in Gwei, if that is known.
    pub(crate) pays_gwei: Option<u64>,
    /// The block hash of the execution payload on which the local beacon node's block builds (Gloas).
    pub(crate) parent_payload: Option<Hash32>,
    /// Whether the block builds on its parent block's execution payload. From Gloas on, a block can instead skip that payload, for example
    /// if it arrived late, and build on the one before. `None` if unknown.
    pub(crate) keeps_parents_payload: Option<bool>,
}

impl OwnBlock {
    /// Extracts from `proposal`, the local beacon node's block, what is needed to compare it with the consensus leader's block: what it
    /// builds on, and what it pays. `bid_gwei` is the value of its builder bid, if it has one.
    pub(crate) fn of(proposal: &Proposal, bid_gwei: Option<u64>, info: &FetchInfo) -> OwnBlock {
        let payload_gwei = if proposal.is_payload_empty() { Some(0) } else { info.payload_gwei };
        OwnBlock {
            parent: proposal.parent_root(),
            has_bid: bid_gwei.is_some(),
            pays_gwei: bid_gwei.or(payload_gwei),
            parent_payload: proposal.parent_payload(),
            keeps_parents_payload: info
                .committed_by_parent
                .map(|hash| proposal.parent_payload() == Some(hash)),
        }
    }
}

/// Validates the block that the consensus leader proposes for the validator `key`. Returns `Wait` while this node lacks the information to
/// decide.
///
/// The block must have the right slot, fork, blob count, proposer and RANDAO reveal. The local beacon node must have fully verified its
/// parent. The block must not be much worse than this node's own, in what it builds on or what it pays.
///
/// The fee recipient must be right too, except in a builder's block before Gloas, where it cannot be checked. Such a block passes only if
/// the cluster accepts builder blocks.
pub(crate) fn proposer(key: GroupKey, proposal: &Proposal, view: &ProposerView<'_>) -> Validity {
    let slot = (view.slot, view.fork);
    if let Err(reason) = intrinsic(proposal, slot, view.fee_recipients, view.takes_builders) {
        return Validity::Refuse(reason);
    }
    // The signature does not cover blobs, so a block that others have decided without them is still worth signing: the
    // beacon node that built it may have them.
    if !proposal.blobs_fit() {
        return Validity::Refuse(Reason::BlobsMissing);
    }
    let Some(duty) = view.proposer else { return Validity::Wait(Reason::DutiesUnknown) };
    if key != duty.key || proposal.proposer_index() != duty.validator {
        return Validity::Refuse(Reason::WrongProposer);
    }
    match (view.randao_reveal, view.parent) {
        (Some(reveal), _) if reveal != proposal.randao_reveal() => Validity::Refuse(Reason::WrongRandao),
        (None, _) => Validity::Wait(Reason::RandaoIncomplete),
        (Some(_), None) => Validity::Wait(Reason::ParentUnknown),
        (Some(_), Some(BlockStatus::Unknown)) => Validity::Refuse(Reason::ParentUnknown),
        (Some(_), Some(BlockStatus::Optimistic)) => Validity::Wait(Reason::BlockOptimistic),
        (Some(_), Some(BlockStatus::Known { .. })) => compared(proposal, view),
    }
}

/// The last stage of block validation: checks that the consensus leader's block is not much worse than this node could propose itself. The
/// block is rejected for any of these faults:
///
/// - It would orphan too many blocks of the local chain (`is_stale`).
/// - From Gloas on, it does not build on its parent's execution payload although it could (`parent_payload`).
/// - It pays the proposer too little, such as under half of what the local block pays (`payment`).
/// - It cannot prove that it pays nearly as much as this node's own bid (`proven_payment`).
fn compared(proposal: &Proposal, view: &ProposerView<'_>) -> Validity {
    if is_stale(proposal, view) {
        return Validity::Refuse(Reason::StaleParent);
    }
    let of_payment = if is_payment_validated(view) { payment(proposal, view) } else { Validity::Accept };
    both(parent_payload(proposal, view), both(of_payment, proven_payment(view)))
}

/// Combines two rules. A rejection frees the round for the next leader, so it does not wait for the other rule.
fn both(first: Validity, second: Validity) -> Validity {
    match (first, second) {
        (Validity::Accept, _) | (Validity::Wait(_), Validity::Refuse(_)) => second,
        _ => first,
    }
}

/// Checks that the block provably pays nearly as much as this node's own bid (Gloas). A self-built payload proves nothing, so a leader
/// could use one to keep the fees.
///
/// A rejection is cheap, because this node can then propose its better block. The rule ends with round 1's timer, so that it costs no block.
/// It is off while every vote is needed: the node with the best bid would then hold up each round until its own.
fn proven_payment(view: &ProposerView<'_>) -> Validity {
    if view.fork < Fork::Gloas || !view.takes_builders || !view.is_first_round || view.needs_every_vote {
        return Validity::Accept;
    }

    match view.alternative {
        Alternative::Awaited if !view.is_seconded => Validity::Wait(Reason::OwnViewMissing),
        Alternative::Built(OwnBlock { has_bid: true, pays_gwei: Some(own), .. }) => {
            let tolerance = (own / 100 * BID_TOLERANCE_PERCENT).max(WORTH_A_ROUND_GWEI);
            let is_enough = view.bid_gwei.unwrap_or(0) >= own.saturating_sub(tolerance);
            if is_enough { Validity::Accept } else { Validity::Refuse(Reason::PaysTooLittle) }
        }
        _ => Validity::Accept,
    }
}

/// Whether to check what the consensus leader's block pays the proposer, such as the size of its builder bid.
///
/// The check normally applies. When validation is relaxed so as not to miss the proposal (`view.is_lenient`), only a builder's bid is
/// checked, and only in the first round. A low bid is how a dishonest leader could profit.
///
/// Even that check is skipped if this node has no block of its own to compare with, the bid is above zero, and f + 1 nodes back the block
/// (`view.is_seconded`). A node with its own block does not defer to those f + 1 nodes. They may have accepted a low bid only for lack of a
/// good block of their own.
fn is_payment_validated(view: &ProposerView<'_>) -> bool {
    if !view.is_lenient {
        return true;
    }
    let Some(bid_gwei) = view.bid_gwei else { return false };
    let can_validate = bid_gwei == 0 || matches!(view.alternative, Alternative::Built(_));
    view.is_first_round && (can_validate || !view.is_seconded)
}

/// Checks which execution payload the proposed block builds on (Gloas). The block is rejected if it skips its parent's payload while the
/// local beacon node's block builds on that payload. If the payload arrived in time, fork choice would orphan a block that skips it.
///
/// The rejection stands even if peers have voted for the block. Their votes prove little, because several honest nodes, including the
/// consensus leader, may all have missed the payload.
fn parent_payload(proposal: &Proposal, view: &ProposerView<'_>) -> Validity {
    if view.fork < Fork::Gloas || view.is_late {
        return Validity::Accept;
    }
    let Alternative::Built(own) = view.alternative else {
        return parent_payload_without_own_block(proposal, view);
    };
    if own.parent != proposal.parent_root() || own.parent_payload == proposal.parent_payload() {
        return Validity::Accept;
    }
    // On one parent only two payloads can be built upon. So exactly one of the two blocks drops the parent's payload.
    match own.keeps_parents_payload {
        Some(true) => Validity::Refuse(Reason::ParentPayloadDropped),
        Some(false) => Validity::Accept,
        None if view.is_lenient => Validity::Accept,
        None => Validity::Refuse(Reason::ParentPayloadDropped),
    }
}

/// Checks that the proposed block does not skip its parent's execution payload without cause (Gloas). Used when this node has no block of
/// its own to compare with.
///
/// The block is accepted if this node's own block request has failed and f + 1 nodes back the block. Otherwise a block that skips the
/// payload is judged by what the local beacon nodes say about that payload:
///
/// - Present: reject.
/// - Absent, or nothing is known about the payload: accept.
/// - Known by its hash, but not reported as present or absent: accept only if f + 1 nodes back the block.
///
/// In the last two cases, this node may first wait for its own block, which is better evidence.
fn parent_payload_without_own_block(proposal: &Proposal, view: &ProposerView<'_>) -> Validity {
    // A payload that is present may have arrived too late to build on. Only a local block would show that, so follow the peers.
    if view.has_own_block_failed && view.is_seconded {
        return Validity::Accept;
    }

    let is_own_block_awaited = matches!(view.alternative, Alternative::Awaited);
    let Some(payload) = view.parents_payload else {
        if is_own_block_awaited && !view.is_seconded {
            return Validity::Wait(Reason::OwnViewMissing);
        }
        return Validity::Accept;
    };
    if proposal.parent_payload() == Some(payload.hash) {
        return Validity::Accept;
    }
    match payload.is_present {
        Some(true) => Validity::Refuse(Reason::ParentPayloadDropped),
        Some(false) if view.is_seconded => Validity::Accept,
        // A beacon node need not announce that its head's payload has arrived, so its block is the better evidence.
        _ if is_own_block_awaited => Validity::Wait(Reason::OwnViewMissing),
        Some(false) => Validity::Accept,
        None if view.is_seconded => Validity::Accept,
        None => Validity::Refuse(Reason::ParentPayloadDropped),
    }
}

/// Whether the proposed block builds on too old a parent, and so skips too many blocks of the local chain:
///
/// - Skipping one late block is fine. Beacon nodes do that deliberately.
/// - Skipping one timely block is rejected. That slot's attesters have voted for it, so fork choice would prefer it to the proposed block.
///   `view.is_lenient` lifts this rule, because honest nodes can disagree on timeliness.
/// - Skipping two blocks is rejected even with `view.is_lenient`. The proposed block would be orphaned, and would only put the publishing
///   beacon node on a fork.
///
/// The parent is never too old if the local beacon node has built its own block on it.
fn is_stale(proposal: &Proposal, view: &ProposerView<'_>) -> bool {
    let is_own_parent =
        matches!(view.alternative, Alternative::Built(own) if own.parent == proposal.parent_root());
    let too_many = if view.is_head_timely && !view.is_lenient { 1 } else { BlockPosition::MOST_LATER_BLOCKS };
    view.later_blocks >= too_many && !is_own_parent
}

/// Checks that the consensus leader's block pays the proposer enough. The reference is the local block, built by this node's own beacon
/// node.
///
/// - A block with a builder's bid must normally pay both the configured minimum bid and half of what the local block pays (`is_fair_bid`).
///   If no local block arrives, any non-zero bid that reaches the minimum passes.
/// - A block with an empty payload pays nothing. It is rejected if the local block pays at least 0.01 ETH (`WORTH_A_ROUND_GWEI`).
/// - Any other block passes, because this node cannot tell what the block pays.
fn payment(proposal: &Proposal, view: &ProposerView<'_>) -> Validity {
    let bid = view.bid_gwei;
    if bid.is_none() && !proposal.is_payload_empty() {
        return Validity::Accept;
    }
    let is_enough = match (view.alternative, bid) {
        // No block pays less, so no comparison is needed. The rejection is lifted if the local block turns out to pay as little.
        (Alternative::Awaited | Alternative::Missing, Some(0)) => false,
        (Alternative::Awaited, _) => return Validity::Wait(Reason::OwnViewMissing),
        (Alternative::Missing, Some(bid)) => bid >= view.min_bid_gwei,
        (Alternative::Missing, None) => true,
        (Alternative::Built(own), Some(bid)) => is_fair_bid(bid, own, view),
        (Alternative::Built(own), None) => own.pays_gwei.is_none_or(|pays| pays < WORTH_A_ROUND_GWEI),
    };
    if is_enough { Validity::Accept } else { Validity::Refuse(Reason::PaysTooLittle) }
}

/// Whether `bid`, the builder's bid in the consensus leader's block, is high enough. The amount is in Gwei. Without this check, the leader
/// could take a bid of zero from a builder that it controls, and keep the fees.
///
/// The reference is `own`, the local beacon node's block. If its value is unknown, no bid passes. Otherwise `bid` must reach both of these
/// amounts:
///
/// - The configured minimum bid, or the bid in `own` if that is lower.
/// - Half the value of `own`. This rises to the whole value of `own` if builders are disabled and `own` is self-built.
fn is_fair_bid(bid: u64, own: OwnBlock, view: &ProposerView<'_>) -> bool {
    // The local beacon node saw the public bids too, and preferred a payload whose value it does not report.
    let Some(pays) = own.pays_gwei else { return false };
    // If the local beacon node also found only a bid below the minimum, another round would bring no better bid.
    let minimum = if own.has_bid { view.min_bid_gwei.min(pays) } else { view.min_bid_gwei };
    // Beacon nodes see different bids and transactions, so half is enough. But a node that wants no builders, and has a payload of its
    // own, accepts a bid only if the bid pays at least as much.
    let least = if view.takes_builders || own.has_bid { pays / 2 } else { pays };
    bid >= minimum.max(least)
}

/// Checks a proposed block without using chain state. It must have the right slot and fork, a payload, and one of `fee_recipients`.
///
/// The fee recipient of a builder's block cannot be checked before Gloas. Such a block passes only if `takes_builders` is true.
pub(super) fn intrinsic(
    proposal: &Proposal,
    (slot, fork): (Slot, Fork),
    fee_recipients: &[Address],
    takes_builders: bool,
) -> Result<(), Reason> {
    if proposal.slot() != slot {
        return Err(Reason::WrongSlot);
    }
    if proposal.fork() != fork {
        return Err(Reason::WrongKindOfValue);
    }
    // Before Gloas a builder's payload pays the builder, and the proposer is paid by a transaction in the payload, which no node of the
    // cluster sees. From Gloas on the builder's bid names the fee recipient, and the chain enforces the payment. Beacon nodes fall back
    // on such a bid even if the request was for a block without builders.
    // A block that a node has blinded itself is no builder's, and must pay the fee recipient like a full one.
    let is_reported = !proposal.blinded() || proposal.is_payload_held() || fork >= Fork::Gloas;
    if !is_reported && !takes_builders {
        return Err(Reason::BuilderNotWanted);
    }
    if is_reported && !fee_recipients.contains(&proposal.fee_recipient()) {
        return Err(Reason::WrongFeeRecipient);
    }
    if !proposal.has_payload() {
        return Err(Reason::PayloadMissing);
    }
    Ok(())
}
