//! Which responses of beacon nodes count.
//!
//! The code that talks to beacon nodes only requests and reports. It uses the functions here to choose between the responses of several
//! beacon nodes and to find out what else to request, and the simulator does the same.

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

/// How long one of several beacon nodes may take for its attestation data. It keeps its vote meanwhile, so that a quick one cannot outvote
/// a slow one, and a chain without finality can make a beacon node take many seconds.
pub const CHECKPOINTS_TIMEOUT_MS: i64 = 30_000;

/// How long after the first block, aggregate or contribution the responses of other beacon nodes are waited for.
pub const GRACE_MS: i64 = 100;

/// How long a block with builders' bids is waited for while another block is ready (Gloas). A beacon node may give the builders a whole
/// second, and has to build afterwards. The leader's first round ends 300 ms later.
pub const BIDS_TIMEOUT_MS: i64 = 1_200;

/// The pause before the engine requests the data of a payload attestation again.
const PAYLOAD_POLL_MS: i64 = 250;

/// How long after payload attestations are due their data is still requested. The beacon node's clock may be behind this node's.
const PAYLOAD_GRACE_MS: i64 = 500;

/// How many optimistic heads are remembered. Peers name only the heads of the last few slots.
const UNVERIFIED_HEADS: usize = 64;

/// The head that each beacon node has announced last.
#[derive(Debug, Default)]
pub(crate) struct Heads {
    latest: BTreeMap<BeaconNodeId, Head>,
    /// The blocks that were announced as optimistic, and not as verified since, the newest first. One that is no longer a head may have
    /// turned out to be invalid.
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

    /// Whether a beacon node has verified the block. `None` if none has it as its head, or has announced it as optimistic.
    pub(crate) fn verdict(&self, block: Root) -> Option<bool> {
        let is_verified = self.is_verified(block);
        if is_verified || self.unverified.contains(&block) { Some(is_verified) } else { None }
    }

    /// The announcement of the block, if some beacon node has it as its head.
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

/// What an aggregate is worth beside that of another beacon node: the votes in it.
pub fn aggregate_worth(aggregate: &Attestation) -> usize {
    aggregate.aggregation_bits().iter().filter(|bit| **bit).count()
}

/// What a contribution is worth beside that of another beacon node: the messages in it.
pub fn contribution_worth(contribution: &SyncCommitteeContribution) -> usize {
    contribution.participants().len()
}

/// Whether to use this header at once. One beacon node that has verified a block outweighs others that have not done so yet.
pub fn prefers_header(header: &BlockHeader) -> bool {
    !header.is_optimistic
}

/// The block whose header must be requested to fill in [`FetchInfo::is_optimistic`](crate::FetchInfo::is_optimistic), if any.
///
/// A beacon node should return no attestation data and no block while its head is optimistic, but some beacon nodes do.
pub fn block_to_verify(content: &Content, announced: Option<&Head>) -> Option<Root> {
    content.basis().filter(|block| !announced.is_some_and(|head| is_verified_head(head, *block)))
}

/// The block to make a value of, and the whole block for [`FetchInfo::whole_block`](crate::FetchInfo::whole_block) if that one is blinded
/// here. `blind` comes from [`Fetch::Block`](crate::Fetch::Block).
pub fn block_to_propose(built: Proposal, blind: bool) -> (Arc<Proposal>, Option<Arc<Proposal>>) {
    if blind && let Some(blinded) = built.blind() {
        return (Arc::new(blinded), Some(Arc::new(built)));
    }
    (Arc::new(built), None)
}

/// Whether this node may propose the data of a payload attestation.
///
/// Blobs count until the attestation is due, so only then is their absence final. A payload counts only until its own due time, but a
/// beacon node may still be importing it then. The beacon node gets half of the remaining time for that.
pub(crate) fn is_final(data: &PayloadAttestationData, slot: Slot, now: Time, window: &Window) -> bool {
    let spec = window.spec();
    let in_slot_ns = now.0.saturating_sub(window.slot_start(slot).0);
    if !data.blob_data_available {
        return in_slot_ns >= spec.payload_attestation_due_ns();
    }
    data.payload_present || in_slot_ns >= spec.payload_due_ns().midpoint(spec.payload_attestation_due_ns())
}

/// When to request the data of a payload attestation again. One request is made at the very moment at which any answer becomes final.
pub(crate) fn next_payload_poll(slot: Slot, now: Time, window: &Window) -> Time {
    let due = payload_attestation_due(slot, window);
    let after_delay = now.plus_ms(PAYLOAD_POLL_MS);
    if now < due { after_delay.min(due) } else { after_delay }
}

pub(crate) fn payload_attestation_due(slot: Slot, window: &Window) -> Time {
    Time(window.slot_start(slot).0.saturating_add(window.spec().payload_attestation_due_ns()))
}

/// Whether a block that arrives now would still get payload attestations.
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
