//! Records, watermarks and floors.

use cluster::GroupKey;
use eth::{Epoch, Root, Slot};
use serde::{Deserialize, Serialize};

use crate::Signable;

/// A vote or block that a validator has signed or may have signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Record {
    /// The vote or the proposal.
    pub what: Signable,
    /// The signing root. None if an imported history lacks it; then the record is never permitted again.
    pub signing_root: Option<Root>,
}

/// Source and target epochs of a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct VoteMark {
    /// Epoch of the source checkpoint.
    pub source: Epoch,
    /// Epoch of the target checkpoint.
    pub target: Epoch,
}

/// The highest epochs and slot that a validator has signed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Watermark {
    /// The highest source and target, each for itself. `None`: no vote is known.
    pub vote: Option<VoteMark>,
    /// The highest slot of a block. `None`: no block is known.
    pub block: Option<Slot>,
}

/// The limit below which a validator signs nothing. It moves up with pruned records, imports, and what peers saw.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Floor {
    /// Votes with a lower source are refused, and those whose target is not higher. `None`: no limit.
    pub vote: Option<VoteMark>,
    /// Blocks are refused whose slot is not higher. `None`: no limit.
    pub block: Option<Slot>,
}

impl From<Watermark> for Floor {
    /// The floor that allows only what is above the watermark.
    fn from(Watermark { vote, block }: Watermark) -> Floor {
        Floor { vote, block }
    }
}

impl From<Floor> for Watermark {
    /// The highest that may have been signed if only the floor is known.
    fn from(Floor { vote, block }: Floor) -> Watermark {
        Watermark { vote, block }
    }
}

/// A validator of which more was seen than its ledger held, or may have been.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Behind {
    /// The validator.
    pub key: GroupKey,
    /// What the ledger held.
    pub ledger: Watermark,
    /// What has been seen.
    pub seen: Watermark,
}

impl Behind {
    /// Whether more was seen than the ledger held.
    pub fn is_certain(&self) -> bool {
        self.ledger.raised_to(self.seen) != self.ledger
    }
}

impl Watermark {
    /// The maximum of each epoch and slot.
    pub fn raised_to(self, other: Watermark) -> Watermark {
        Watermark { vote: higher_vote(self.vote, other.vote), block: self.block.max(other.block) }
    }

    /// Whether that vote has a later target, or that block a later slot.
    pub fn is_below(&self, what: Signable) -> bool {
        match what {
            Signable::Attestation { target, .. } => self.vote.is_none_or(|vote| target > vote.target),
            Signable::Block { slot } => self.block.is_none_or(|block| slot > block),
        }
    }

    /// Whether that vote or block may be slashable together with one at or below this watermark: it is not higher, or its source is
    /// earlier.
    pub fn conflicts_with(&self, what: Signable) -> bool {
        let is_source_earlier = match what {
            Signable::Attestation { source, .. } => self.vote.is_some_and(|vote| source < vote.source),
            Signable::Block { .. } => false,
        };
        !self.is_below(what) || is_source_earlier
    }

    /// The epochs and slot that are above those of the other watermark.
    #[must_use]
    pub fn beyond(self, other: Watermark) -> Watermark {
        let above = |ours: Epoch, theirs: Epoch| if ours > theirs { ours } else { Epoch(0) };
        let vote = match (self.vote, other.vote) {
            (Some(ours), Some(theirs)) => {
                let source = above(ours.source, theirs.source);
                let target = above(ours.target, theirs.target);
                if source.max(target) > Epoch(0) { Some(VoteMark { source, target }) } else { None }
            }
            (ours, _) => ours,
        };
        Watermark { vote, block: self.block.filter(|slot| Some(*slot) > other.block) }
    }

    /// Its latest epoch, by the targets of votes. Epoch 0 if nothing is known.
    pub(crate) fn epoch(self, slots_per_epoch: u64) -> Epoch {
        let of_block = self.block.map(|slot| Epoch(slot.0 / slots_per_epoch));
        self.vote.map(|vote| vote.target).max(of_block).unwrap_or_default()
    }

    /// The watermark of a single vote or block.
    pub fn of(what: Signable) -> Watermark {
        match what {
            Signable::Attestation { source, target } => {
                Watermark { vote: Some(VoteMark { source, target }), block: None }
            }
            Signable::Block { slot } => Watermark { vote: None, block: Some(slot) },
        }
    }
}

fn higher_vote(one: Option<VoteMark>, other: Option<VoteMark>) -> Option<VoteMark> {
    match (one, other) {
        (Some(a), Some(b)) => {
            Some(VoteMark { source: a.source.max(b.source), target: a.target.max(b.target) })
        }
        (mark, None) | (None, mark) => mark,
    }
}
