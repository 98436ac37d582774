//! Whether a block may be prepared: what is wrong with it in itself, and what the own beacon node has against it.

use cluster::GroupKey;
use eth::{Address, Fork, Proposal, Root, SignatureBytes, Slot};

use super::Judgement;
use crate::{BlockPosition, BlockStatus, ProposerSlot, Reason};

/// What the own payload must pay before an empty one is refused: 0.01 ETH. Honest execution clients sometimes give an empty
/// payload, and for less it is not worth making the block a round later.
const WORTH_A_ROUND_GWEI: u64 = 10_000_000;

/// What this node knows when it judges a block.
pub(crate) struct ProposerView<'a> {
    pub(crate) slot: Slot,
    /// The slot's fork.
    pub(crate) fork: Fork,
    /// The validator that proposes; none while unknown.
    pub(crate) proposer: Option<&'a ProposerSlot>,
    /// The complete RANDAO reveal, once it is.
    pub(crate) randao_reveal: Option<SignatureBytes>,
    /// What the own beacon node says of the block's parent; none while it has not said anything.
    pub(crate) parent: Option<BlockStatus>,
    /// How many blocks the own beacon node has after that parent.
    pub(crate) later_blocks: u8,
    /// The addresses that it may pay.
    pub(crate) fee_recipients: &'a [Address],
    /// Whether the cluster takes blocks of builders.
    pub(crate) takes_builders: bool,
    /// The least that a bid has to pay, in Gwei.
    pub(crate) min_bid_gwei: u64,
    /// The block that this node would propose.
    pub(crate) alternative: Alternative,
    /// Whether an honest peer has accepted the block, or an honest leader has had its round in vain. An old parent and a low
    /// payment are then honest differences between beacon nodes, and this block is better than none.
    pub(crate) is_lenient: bool,
    /// Whether this is the first round.
    pub(crate) is_first_round: bool,
}

/// The block that this node would propose in place of the leader's.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Alternative {
    /// The own beacon node may still build one in time.
    Awaited,
    /// The own beacon node has built none in time.
    Missing,
    /// The own beacon node has built this one.
    Built(OwnBlock),
}

/// What a leader's block is compared with.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnBlock {
    pub(crate) parent: Root,
    /// Whether it has a builder's bid (Gloas).
    pub(crate) has_bid: bool,
    /// What it pays the fee recipient, in Gwei, if that is known.
    pub(crate) pays_gwei: Option<u64>,
}

impl OwnBlock {
    /// The own beacon node's block, whose payload it may have reported to pay so much.
    pub(crate) fn of(proposal: &Proposal, reported_gwei: Option<u64>) -> OwnBlock {
        let payload_gwei = if proposal.is_payload_empty() { Some(0) } else { reported_gwei };
        let bid_gwei = proposal.bid_gwei();
        OwnBlock {
            parent: proposal.parent_root(),
            has_bid: bid_gwei.is_some(),
            pays_gwei: bid_gwei.or(payload_gwei),
        }
    }
}

/// Judges a block for a slot.
pub(crate) fn proposer(key: GroupKey, proposal: &Proposal, view: &ProposerView<'_>) -> Judgement {
    let slot = (view.slot, view.fork);
    if let Err(reason) = intrinsic(proposal, slot, view.fee_recipients, view.takes_builders) {
        return Judgement::Refuse(reason);
    }
    // The signature does not cover blobs, so a block that others have decided without them is still worth signing: the
    // beacon node that built it may have them.
    if !proposal.blobs_fit() {
        return Judgement::Refuse(Reason::BlobsMissing);
    }
    let Some(duty) = view.proposer else { return Judgement::Wait(Reason::DutiesUnknown) };
    if key != duty.key || proposal.proposer_index() != duty.validator {
        return Judgement::Refuse(Reason::WrongProposer);
    }
    match (view.randao_reveal, view.parent) {
        (Some(reveal), _) if reveal != proposal.randao_reveal() => Judgement::Refuse(Reason::WrongRandao),
        (None, _) => Judgement::Wait(Reason::RandaoIncomplete),
        (Some(_), None) => Judgement::Wait(Reason::ParentUnknown),
        (Some(_), Some(BlockStatus::Unknown)) => Judgement::Refuse(Reason::ParentUnknown),
        (Some(_), Some(BlockStatus::Optimistic)) => Judgement::Wait(Reason::BlockOptimistic),
        (Some(_), Some(BlockStatus::Known { .. })) => compared(proposal, view),
    }
}

/// Holds a valid block against the own chain and the own block.
fn compared(proposal: &Proposal, view: &ProposerView<'_>) -> Judgement {
    // A low bid is the one lie that pays. A single honest node without a good block of its own would let it pass, so in the
    // first round each node that has a block decides for itself.
    let insists = view.is_first_round
        && proposal.bid_gwei().is_some()
        && matches!(view.alternative, Alternative::Built(_));
    match view.is_lenient {
        true if !insists => Judgement::Accept,
        false if is_stale(proposal, view) => Judgement::Refuse(Reason::StaleParent),
        _ => payment(proposal, view),
    }
}

/// Whether the block leaves out two blocks of the own chain. It may leave out one: beacon nodes do that on purpose with a
/// block that came late, and the leader's may not have it yet.
fn is_stale(proposal: &Proposal, view: &ProposerView<'_>) -> bool {
    let is_own_parent =
        matches!(view.alternative, Alternative::Built(own) if own.parent == proposal.parent_root());
    view.later_blocks >= BlockPosition::MOST_LATER_BLOCKS && !is_own_parent
}

/// Holds what the block pays against the own block. Only a bid and an empty payload show what they pay.
fn payment(proposal: &Proposal, view: &ProposerView<'_>) -> Judgement {
    let bid = proposal.bid_gwei();
    if bid.is_none() && !proposal.is_payload_empty() {
        return Judgement::Accept;
    }
    let is_enough = match (view.alternative, bid) {
        (Alternative::Awaited, _) => return Judgement::Wait(Reason::OwnViewMissing),
        (Alternative::Missing, Some(bid)) => bid >= view.min_bid_gwei,
        (Alternative::Missing, None) => true,
        (Alternative::Built(own), Some(bid)) => is_fair_bid(bid, own, view),
        (Alternative::Built(own), None) => own.pays_gwei.is_none_or(|pays| pays < WORTH_A_ROUND_GWEI),
    };
    if is_enough { Judgement::Accept } else { Judgement::Refuse(Reason::PaysTooLittle) }
}

/// Whether a bid stands up to the own block. Without this rule a leader could take a bid of its own builder for nothing, and
/// keep the fees.
fn is_fair_bid(bid: u64, own: OwnBlock, view: &ProposerView<'_>) -> bool {
    // The own beacon node saw the public bids too, and preferred a payload whose value it does not report.
    let Some(pays) = own.pays_gwei else { return false };
    // Where the own beacon node found nothing but a bid below the minimum either, another round would bring no better one.
    let minimum = if own.has_bid { view.min_bid_gwei.min(pays) } else { view.min_bid_gwei };
    // Beacon nodes see different bids and transactions. But who wants no builders takes a bid only if it costs nothing.
    let least = if view.takes_builders || own.has_bid { pays / 2 } else { pays };
    bid >= minimum.max(least)
}

/// What is wrong with a block whatever the chain says.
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
    // Before Gloas a builder's payload pays the builder, and the proposer is paid by a transaction in it, which nobody here
    // sees. Since then the builder's bid says where it pays, and the chain enforces it. Beacon nodes fall back on such a bid
    // even if they are asked for none.
    let is_told = !proposal.blinded() || fork >= Fork::Gloas;
    if !is_told && !takes_builders {
        return Err(Reason::BuilderNotWanted);
    }
    if is_told && !fee_recipients.contains(&proposal.fee_recipient()) {
        return Err(Reason::WrongFeeRecipient);
    }
    if !proposal.has_payload() {
        return Err(Reason::PayloadMissing);
    }
    Ok(())
}
