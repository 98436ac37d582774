//! The state of a beacon node, and its faults.

use std::cell::Cell;
use std::collections::BTreeSet;

use duty::Duty;
use eth::{Address, AttestationData, Slot};

use super::transient_fault::{BeaconRequest, TransientFault};

pub const FEE_RECIPIENT: Address = Address([0xfe; 20]);

#[derive(Clone, Debug)]
pub struct Beacon {
    pub is_up: bool,
    /// Whether it takes requests and never responds.
    pub is_hung: bool,
    /// Whether it refuses the first request of each kind for each duty.
    pub refuses_once: bool,
    /// The requests that it has refused for that reason.
    pub refused: BTreeSet<(&'static str, Duty)>,
    /// What happens to its next request of this kind, and to no other.
    pub next_transient_fault: Option<(BeaconRequest, TransientFault)>,
    /// Whether it is down in every other slot.
    pub flaps: bool,
    /// Whether it calls itself syncing, and gives no attestation data and no blocks.
    pub is_syncing: bool,
    /// The last slot whose block it has imported, if it has stopped without saying so.
    pub stalled_at: Option<Slot>,
    /// Whether it accepts the cluster's blocks and passes them on to nobody.
    pub keeps_blocks: bool,
    /// Whether it announces blocks that do not exist in place of the real ones.
    pub announces_phantoms: bool,
    /// Whether its client accepts the chain's invalid fork.
    pub is_misled: bool,
    pub delay_ms: i64,
    pub builds_nothing: bool,
    /// How much longer it takes to build a block.
    pub build_ms: i64,
    /// When in each slot it gets the slot's block. None if it has the block from the slot's start.
    pub block_ms: Option<i64>,
    /// The slot whose block it does not have yet.
    pub lacks_block: Option<Slot>,
    /// Whether it repeats its first attestation data of a slot, and gives none for earlier slots.
    pub caches: bool,
    /// Its first attestation data of the latest slot, if it caches.
    pub cached: Cell<Option<AttestationData>>,
    /// The branch of its head. Honest beacon nodes may differ.
    pub head: u8,
    /// The fork of its checkpoints.
    pub fork: u8,
    /// The shuffling of its duties, if it is wrong.
    pub shuffling: Option<u64>,
    pub fee_recipient: Address,
    pub knows_parents: bool,
    /// The branch that its execution client has not verified.
    pub unverified: Option<u8>,
    /// Whether it gives attestation data and blocks on that branch, against the Beacon API.
    pub responds_while_optimistic: bool,
    /// Whether it reports the first validator as slashed.
    pub reports_slashing: bool,
    /// What it shows of the attestations in blocks.
    pub block_reading: BlockReading,
    pub aggregates: bool,
    /// Votes in its aggregates.
    pub votes: usize,
    /// Members in its contributions.
    pub participants: usize,
    pub invalid_data: Option<InvalidData>,
    pub seen: SeenBlock,
    /// How many of the latest blocks its own blocks leave out.
    pub skips: u64,
    pub builds: Builds,
}

/// How a beacon node responds to the block search and the inclusion check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockReading {
    /// It shows what the chain has.
    Right,
    /// It rejects the requests.
    Refused,
    /// It attributes other validators' attestations to the cluster's, as after a reorg. Their signatures do not verify.
    WrongCommittees,
    /// It makes up attestations and blocks, with public keys under which they verify.
    Forged,
}

/// What a payload with transactions usually pays, in Gwei.
pub const PAYLOAD_GWEI: u64 = 40_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Builds {
    /// An own payload with transactions. It may report what that pays, in Gwei.
    Payload(Option<u64>),
    /// An own payload with transactions and so many blobs.
    Blobs(u8),
    /// An own payload without transactions.
    EmptyPayload,
    /// From Gloas on an own payload that leaves out the parent's payload, which this beacon node lacks.
    WithoutParentsPayload,
    /// From Gloas on, a builder's bid of this many Gwei, regardless of what was requested.
    Bid(u64),
    /// From Gloas on a bid that only promises so many Gwei. The builder with this number has signed it.
    Promise(u8, u64),
}

impl Builds {
    pub(in crate::world) fn reported_gwei(self) -> Option<u64> {
        match self {
            Builds::Payload(reported) => reported,
            Builds::Blobs(_)
            | Builds::EmptyPayload
            | Builds::WithoutParentsPayload
            | Builds::Bid(_)
            | Builds::Promise(..) => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InvalidData {
    OtherSlot,
    /// The target is absurdly far ahead.
    AbsurdTarget,
    /// The source is not before the target.
    SourceAfterTarget,
    Zero,
    /// The vote surrounds earlier ones.
    Surrounding,
}

impl InvalidData {
    pub const ALL: [InvalidData; 5] = [
        InvalidData::OtherSlot,
        InvalidData::AbsurdTarget,
        InvalidData::SourceAfterTarget,
        InvalidData::Zero,
        InvalidData::Surrounding,
    ];

    pub(super) fn apply(self, data: &mut AttestationData) {
        match self {
            InvalidData::OtherSlot => data.slot.0 += 1,
            InvalidData::AbsurdTarget => data.target.epoch.0 = 1 << 63,
            InvalidData::SourceAfterTarget => data.source.epoch.0 = data.target.epoch.0 + 1,
            InvalidData::Zero => *data = AttestationData::default(),
            InvalidData::Surrounding => {
                data.source.epoch.0 = data.source.epoch.0.saturating_sub(1);
                data.target.epoch.0 += 1;
            }
        }
    }
}

impl Beacon {
    /// The last slot up to this one whose block it would have, if there is one.
    pub(in crate::world) fn head_slot(&self, slot: Slot) -> Slot {
        let arrived = Slot(slot.0.saturating_sub((self.lacks_block == Some(slot)).into()));
        self.stalled_at.map_or(arrived, |stalled_at| arrived.min(stalled_at))
    }

    pub(in crate::world) fn responds(&self) -> bool {
        self.is_up && !self.is_hung
    }

    /// Whether its execution client has not verified its head.
    pub(in crate::world) fn is_optimistic(&self) -> bool {
        self.unverified == Some(self.head)
    }

    /// Whether the beacon node serves attestation data and blocks. Otherwise it responds with 503, as the Beacon API specifies.
    pub(in crate::world) fn serves_duties(&self) -> bool {
        !self.is_syncing && (!self.is_optimistic() || self.responds_while_optimistic)
    }
}

impl Default for Beacon {
    fn default() -> Beacon {
        Beacon {
            is_up: true,
            is_hung: false,
            refuses_once: false,
            refused: BTreeSet::new(),
            next_transient_fault: None,
            flaps: false,
            is_syncing: false,
            stalled_at: None,
            keeps_blocks: false,
            announces_phantoms: false,
            is_misled: false,
            delay_ms: 20,
            builds_nothing: false,
            build_ms: 0,
            block_ms: None,
            lacks_block: None,
            caches: false,
            cached: Cell::new(None),
            head: 0,
            fork: 0,
            shuffling: None,
            fee_recipient: FEE_RECIPIENT,
            knows_parents: true,
            unverified: None,
            responds_while_optimistic: false,
            reports_slashing: false,
            block_reading: BlockReading::Right,
            aggregates: true,
            votes: 30,
            participants: 6,
            invalid_data: None,
            seen: SeenBlock::Full,
            skips: 0,
            builds: Builds::Payload(Some(PAYLOAD_GWEI)),
        }
    }
}

/// What a beacon node has seen of a slot's block when votes are due. It matters since Gloas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SeenBlock {
    /// The block and its payload.
    #[default]
    Full,
    /// The block alone.
    Empty,
    /// Nothing: its head is the block before, with a payload.
    Missing,
    /// Nothing: its head is the block before, whose payload it lacks.
    MissingAfterEmpty,
    /// It says that the payload was there before the votes, which cannot be.
    TooEarly,
}

impl SeenBlock {
    pub(super) const ALL: [SeenBlock; 5] = [
        SeenBlock::Full,
        SeenBlock::Empty,
        SeenBlock::Missing,
        SeenBlock::MissingAfterEmpty,
        SeenBlock::TooEarly,
    ];

    pub const FAULTS: [SeenBlock; 4] =
        [SeenBlock::Empty, SeenBlock::Missing, SeenBlock::MissingAfterEmpty, SeenBlock::TooEarly];

    pub(in crate::world) fn is_missing(self) -> bool {
        matches!(self, SeenBlock::Missing | SeenBlock::MissingAfterEmpty)
    }
}
