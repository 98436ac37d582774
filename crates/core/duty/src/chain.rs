//! Rules for choosing among beacon node responses.
//!
//! The I/O code only sends requests and reports results. It calls these functions to pick one of several beacon nodes' responses and to
//! decide what else to request. The simulator calls the same functions.

mod best_block;
mod block_check;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use eth::{Attestation, PayloadAttestationData, Proposal, Root, Slot, SyncCommitteeContribution};
use qbft::Time;

use crate::window::Window;
use crate::{BeaconNodeId, Content, Head};

pub(crate) use self::best_block::{Candidate, best_block};
pub use self::block_check::{BlockCheck, BlockHeader, HeaderQuery};

/// The timeout for requesting attestation data, to learn a beacon node's source and target checkpoints, when this node has several beacon
/// nodes. It is long because a response can take many seconds while the chain is not finalizing.
///
/// This node uses the checkpoints that most of its beacon nodes report. Until this timeout, it waits for any response that could change the
/// majority, so a fast beacon node cannot outvote a slow one.
pub const CHECKPOINTS_TIMEOUT_MS: i64 = 30_000;

/// How many milliseconds to wait for a better response from other beacon nodes, after the first one returns a block, aggregate or sync
/// contribution.
pub const GRACE_MS: i64 = 100;

/// How long after the start of the slot to wait for a beacon node that is still collecting builder bids, when another has already returned
/// a block (Gloas). A beacon node may give builders a full second and only then build the block.
///
/// The first consensus round ends 1.5 s into the slot, so this leaves 300 ms to propose the block to the cluster.
pub const BIDS_TIMEOUT_MS: i64 = 1_200;

const PAYLOAD_POLL_MS: i64 = 250;

/// How long to keep polling for payload attestation data after it is due, in case the beacon node's clock is behind this node's.
const PAYLOAD_GRACE_MS: i64 = 500;

/// How many optimistic heads to remember. Peers only refer to the heads of the last few slots.
const UNVERIFIED_HEADS: usize = 64;

/// Tracks each beacon node's latest head, and which recent heads are still optimistic.
#[derive(Debug, Default)]
pub(crate) struct Heads {
    latest: BTreeMap<BeaconNodeId, Head>,
    /// The blocks that were announced as optimistic and are still not known to be verified, newest first. If such a block is no longer a
    /// head, it may have turned out to be invalid.
    unverified: VecDeque<Root>,
}

impl Heads {
    pub(crate) fn set(&mut self, source: BeaconNodeId, head: Head) {
        self.latest.insert(source, head);
        self.unverified.retain(|block| *block != head.root);
        if !self.is_verified(head.root) {
            self.unverified.push_front(head.root);
            self.unverified.truncate(UNVERIFIED_HEADS);
        }
    }

    /// Returns whether an execution client has verified `block`, as far as the beacon nodes' head events show:
    ///
    /// - `Some(true)`: the block is the current, non-optimistic head of at least one beacon node.
    /// - `Some(false)`: the block was recently announced as an optimistic head, and is not known to be verified.
    /// - `None`: the head events do not tell.
    pub(crate) fn verdict(&self, block: Root) -> Option<bool> {
        let is_verified = self.is_verified(block);
        if is_verified || self.unverified.contains(&block) { Some(is_verified) } else { None }
    }

    /// If `block` is currently some beacon node's head, returns the details from the `head` event in which that beacon node announced it.
    pub(crate) fn announced(&self, block: Root) -> Option<&Head> {
        self.latest.values().find(|head| head.root == block)
    }

    /// Whether some beacon node has this block as its head, and has verified it.
    pub(crate) fn is_verified(&self, block: Root) -> bool {
        self.latest.values().any(|head| is_verified_head(head, block))
    }
}

fn is_verified_head(head: &Head, block: Root) -> bool {
    head.root == block && !head.is_optimistic
}

/// Scores an aggregate by its number of attestations, to choose among beacon nodes' responses.
pub fn aggregate_worth(aggregate: &Attestation) -> usize {
    aggregate.aggregation_bits().iter().filter(|bit| **bit).count()
}

/// Scores a sync contribution by its number of participants, to choose among beacon nodes' responses.
pub fn contribution_worth(contribution: &SyncCommitteeContribution) -> usize {
    contribution.participants().len()
}

/// Returns true if `header` is not optimistic, so that it can be used without waiting for the other beacon nodes' responses. One beacon
/// node that has verified the block outweighs any that have not yet.
pub fn prefers_header(header: &BlockHeader) -> bool {
    !header.is_optimistic
}

/// Returns the block whose header must be requested to fill in [`FetchInfo::is_optimistic`](crate::FetchInfo::is_optimistic). That is the
/// attested head if `content` is attestation data, or the parent if it is a block. `None` for other content, or if the head event
/// `announced` already shows that block as verified.
///
/// The check is needed because some beacon nodes return attestation data or blocks while their head is optimistic, although they should
/// not.
pub fn block_to_verify(content: &Content, announced: Option<&Head>) -> Option<Root> {
    content.basis().filter(|block| !announced.is_some_and(|head| is_verified_head(head, *block)))
}

/// Prepares a block from the beacon node for proposal in the cluster's consensus.
///
/// If `blind` is set and the block can be blinded, returns the blinded block and the full one, which goes into
/// [`FetchInfo::whole_block`](crate::FetchInfo::whole_block). Otherwise returns the block unchanged and `None`. Take `blind` from the
/// [`Fetch::Block`](crate::Fetch::Block) request.
pub fn block_to_propose(built: Proposal, blind: bool) -> (Arc<Proposal>, Option<Arc<Proposal>>) {
    if blind && let Some(blinded) = built.blind() {
        return (Arc::new(blinded), Some(Arc::new(built)));
    }
    let slim = built.without_attestations();
    let whole = (slim.lacks_attestations() && built.has_payload()).then(|| Arc::new(built));
    (Arc::new(slim), whole)
}

/// Whether this payload attestation data can no longer change, so that this node may propose it in the cluster's consensus. The answer
/// depends on the data's two flags:
///
/// - `payload_present` and `blob_data_available` are both true: final at once.
/// - `blob_data_available` is false, whatever the other flag says: final when the payload attestation is due, because blobs may arrive
///   until then.
/// - Only `payload_present` is false: final midway between the payload's deadline and the attestation's. The margin lets the beacon node
///   finish importing a payload that arrived just in time.
pub(crate) fn is_final(data: &PayloadAttestationData, slot: Slot, now: Time, window: &Window) -> bool {
    let spec = window.spec();
    let in_slot_ns = now.0.saturating_sub(window.slot_start(slot).0);
    if !data.blob_data_available {
        return in_slot_ns >= spec.payload_attestation_due_ns();
    }
    data.payload_present || in_slot_ns >= spec.payload_due_ns().midpoint(spec.payload_attestation_due_ns())
}

/// Returns when to poll the beacon node for payload attestation data again. That is after `PAYLOAD_POLL_MS`, or when the payload
/// attestation is due if that comes first. Once it is due, the data can no longer change, so there is no reason to wait longer.
pub(crate) fn next_payload_poll(slot: Slot, now: Time, window: &Window) -> Time {
    let due = payload_attestation_due(slot, window);
    let after_delay = now.plus_ms(PAYLOAD_POLL_MS);
    if now < due { after_delay.min(due) } else { after_delay }
}

pub(crate) fn payload_attestation_due(slot: Slot, window: &Window) -> Time {
    Time(window.slot_start(slot).0.saturating_add(window.spec().payload_attestation_due_ns()))
}

/// Whether to keep polling for payload attestation data, which a beacon node can return only once it has the block of `slot`. True until
/// shortly after the slot's payload attestations are due, when it becomes too late to make them.
pub(crate) fn may_block_still_come(slot: Slot, now: Time, window: &Window) -> bool {
    now < payload_attestation_due(slot, window).plus_ms(PAYLOAD_GRACE_MS)
}

#[cfg(test)]
mod tests {
    use eth::{Fork, Genesis, Preset, Spec, Version};

    use super::*;

    #[test]
    fn missing_blobs_are_final_when_attestations_are_due_and_a_late_payload_halfway_there() {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0; 4]),
        };
        let window = Window::new(Spec::local(Preset::Minimal, genesis, 12_000, Fork::Gloas));
        let at = |ms| window.slot_start(Slot(3)).plus_ms(ms);
        let is_final = |payload_present, blob_data_available, ms| {
            let data = PayloadAttestationData { payload_present, blob_data_available, ..Default::default() };
            is_final(&data, Slot(3), at(ms), &window)
        };
        assert_eq!(
            [6_000, 7_499, 7_500].map(|ms| is_final(false, true, ms)),
            [false, false, true],
            "due after 9 s"
        );
        assert_eq!(
            [(true, false), (false, true), (true, true)].map(|(a, b)| is_final(a, b, 6_000)),
            [false, false, true]
        );
        for payload_present in [false, true] {
            assert_eq!([8_999, 9_000].map(|ms| is_final(payload_present, false, ms)), [false, true]);
        }
        let polls = [8_000, 8_900, 9_000].map(|ms| next_payload_poll(Slot(3), at(ms), &window));
        assert_eq!(polls, [8_250, 9_000, 9_250].map(at));
        assert_eq!([9_499, 9_500].map(|ms| may_block_still_come(Slot(3), at(ms), &window)), [true, false]);
    }

    #[test]
    fn an_optimistic_head_stays_unverified_after_the_beacon_node_has_left_it() {
        let head = |byte, is_optimistic| Head {
            slot: Slot(9),
            root: Root([byte; 32]),
            previous_dependent_root: Root::ZERO,
            current_dependent_root: Root::ZERO,
            is_optimistic,
        };
        let mut heads = Heads::default();
        heads.set(BeaconNodeId(0), head(1, true));
        heads.set(BeaconNodeId(0), head(2, false));
        assert_eq!([1, 2, 3].map(|byte| heads.verdict(Root([byte; 32]))), [Some(false), Some(true), None]);
        heads.set(BeaconNodeId(1), head(1, false));
        assert_eq!(heads.verdict(Root([1; 32])), Some(true));
    }
}
