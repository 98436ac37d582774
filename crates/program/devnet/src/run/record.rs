//! The results of a slot.

use duty::DutyKind;
use eth::ValidatorIndex;
use mockchain::WrongVotes;

/// The results of the cluster's duties in a slot.
#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    /// The expected duties.
    pub(super) due: Vec<Due>,
    /// The block, if a validator of the cluster proposed it.
    pub(super) block: Option<BlockRecord>,
    /// The sync committee signatures in the next slot's block; none without that block.
    pub(super) sync_bits: Option<Fraction>,
    /// The attestations for the correct head; none if that is not known.
    pub(super) right_heads: Option<Fraction>,
    /// The attestations that depart from the chain; none if that is not known.
    pub(super) wrong_votes: Option<WrongVotes>,
    /// Whether the times of arrival are known.
    pub(super) is_timed: bool,
}

/// One duty of one validator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Due {
    pub(super) kind: DutyKind,
    /// The validator, if it is known.
    pub(super) validator: Option<ValidatorIndex>,
    /// When it could begin, nanoseconds after the slot's start; none if it has no start.
    pub(super) begin_ns: Option<i64>,
    /// When it arrived, nanoseconds after the slot's start; zero if the time is not known.
    pub(super) arrived_ns: Option<i64>,
    /// Whether a block on the branch of the head includes it; none if blocks do not include this type.
    pub(super) included: Option<bool>,
}

/// The properties of a block of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BlockRecord {
    pub(super) blinded: bool,
    pub(super) blobs: usize,
    /// Whether it has the cluster's fee recipient.
    pub(super) fees_right: bool,
}

/// A part of a total.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fraction {
    /// The part.
    pub part: u64,
    /// The total.
    pub whole: u64,
}

impl Record {
    /// How many duties of a type were done.
    pub(super) fn completed(&self, kind: DutyKind) -> Fraction {
        let due = self.due.iter().filter(|due| due.kind == kind);
        let part = due.clone().filter(|due| due.arrived_ns.is_some()).count();
        Fraction { part: part as u64, whole: due.count() as u64 }
    }
}

impl Fraction {
    /// Whether the part is the total.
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
