//! The per-slot record of which duties were expected from the cluster, and what became of them.

use duty::DutyKind;
use eth::ValidatorIndex;
use mockchain::WrongVotes;

/// The results of the cluster's duties in a slot.
#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    /// The duties that the cluster should have performed in this slot, each with its outcome.
    pub(super) due: Vec<Due>,
    /// The slot's block, if a validator of the cluster proposed it.
    pub(super) block: Option<BlockRecord>,
    /// The fraction of sync committee signatures included in the next slot's block. `None` if that block is missing.
    pub(super) sync_bits: Option<Fraction>,
    /// The fraction of attestations with the correct head, if known.
    pub(super) right_heads: Option<Fraction>,
    /// The counts of attestations with a wrong head, target or source, if known.
    pub(super) wrong_votes: Option<WrongVotes>,
    /// Whether this record has arrival times for the cluster's signed messages, such as attestations.
    ///
    /// The embedded chain notes when each message arrives. With an external beacon node, the devnet sees only the blocks, which do not show
    /// when a message arrived.
    pub(super) is_timed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Due {
    pub(super) kind: DutyKind,
    /// The validator that had to perform the duty. `None` if unknown, such as for a missing aggregate whose aggregator the chain cannot
    /// identify.
    pub(super) validator: Option<ValidatorIndex>,
    /// When the duty could start, in nanoseconds into the slot. Its latency is measured from this time. `None` if it has no defined start.
    pub(super) begin_ns: Option<i64>,
    /// When the duty's message reached the chain, in nanoseconds into the slot. Zero if the time is unknown, and `None` if it never
    /// arrived.
    pub(super) arrived_ns: Option<i64>,
    /// Whether a canonical block includes the duty's message. `None` for duty types that blocks do not include.
    pub(super) included: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BlockRecord {
    pub(super) blinded: bool,
    pub(super) blobs: usize,
    pub(super) fees_right: bool,
}

/// A count out of a total, such as 30 of 32 attestations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fraction {
    pub part: u64,
    pub whole: u64,
}

impl Record {
    pub(super) fn completed(&self, kind: DutyKind) -> Fraction {
        let due = self.due.iter().filter(|due| due.kind == kind);
        let part = due.clone().filter(|due| due.arrived_ns.is_some()).count();
        Fraction { part: part as u64, whole: due.count() as u64 }
    }
}

impl Fraction {
    pub fn is_whole(self) -> bool {
        self.part == self.whole
    }

    pub(super) fn add(&mut self, other: Fraction) {
        self.part += other.part;
        self.whole += other.whole;
    }
}

impl std::fmt::Display for Fraction {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} of {}", self.part, self.whole)
    }
}
