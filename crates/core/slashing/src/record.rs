//! The ledger's basic data types: records of signed messages, watermarks (the highest epochs and slot signed), and floors (the limits below
//! which nothing new is signed).

use cluster::GroupKey;
use eth::{Epoch, Root, Slot};
use serde::{Deserialize, Serialize};

use crate::Signable;

/// An attestation or block in a validator's slashing protection history. Records are written before signing, so the message may never
/// actually have been signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Record {
    /// The attestation's epochs or the block's slot.
    pub what: Signable,
    /// The signing root, if it is known. Without a root, the ledger cannot recognize this message again, and so refuses to permit it a
    /// second time.
    pub signing_root: Option<Root>,
}

/// The source and target epochs of an attestation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AttestationEpochs {
    /// Epoch of the source checkpoint.
    pub source: Epoch,
    /// Epoch of the target checkpoint.
    pub target: Epoch,
}

/// The highest attestation source epoch, attestation target epoch and block slot that a validator has signed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Watermark {
    /// The highest source and the highest target, which may come from different attestations. `None` if no attestation is known.
    pub vote: Option<AttestationEpochs>,
    /// The highest slot of a signed block. `None` if no block is known.
    pub block: Option<Slot>,
}

/// The lower bounds on the attestation epochs and block slot of any new message that a validator signs. They rise when old records are
/// deleted, when a signing history is imported, and when peers report signatures that the slashing DB lacks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Floor {
    /// A new attestation needs a source of at least `vote.source`, and a target above `vote.target`. `None` means no limit.
    pub vote: Option<AttestationEpochs>,
    /// The highest slot for which a new block is refused. `None` means no limit.
    pub block: Option<Slot>,
}

impl From<Watermark> for Floor {
    /// Turns a validator's highest signed epochs and slot into a lower bound for signing, so that only later messages are allowed.
    fn from(Watermark { vote, block }: Watermark) -> Floor {
        Floor { vote, block }
    }
}

impl From<Floor> for Watermark {
    /// Treats a validator's lower bounds for signing (`Floor`) as its highest signed epochs and slot (`Watermark`), with the same numbers.
    /// The slashing DB may lack records at or below the bounds, so it must assume that the validator has signed up to them.
    fn from(Floor { vote, block }: Floor) -> Watermark {
        Watermark { vote, block }
    }
}

/// Compares the slashing DB's records for one validator with what peers have seen this node sign. If `seen` is higher than `ledger`, the DB
/// is missing signatures, for example because it was restored from a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Behind {
    /// The validator's public key.
    pub key: GroupKey,
    /// The highest source epoch, target epoch and block slot that the slashing DB has for the validator.
    pub ledger: Watermark,
    /// The highest source epoch, target epoch and block slot that peers have seen this node sign for the validator.
    pub seen: Watermark,
}

impl Behind {
    /// Whether the slashing DB is certainly missing a signature. True if peers have seen this node sign a higher source epoch, target epoch
    /// or block slot for the validator than the DB has recorded.
    pub fn is_ledger_behind(&self) -> bool {
        self.seen.exceeds(self.ledger)
    }
}

impl Watermark {
    /// Returns the higher source, the higher target and the higher slot of the two watermarks.
    pub fn raised_to(self, other: Watermark) -> Watermark {
        Watermark { vote: highest_epochs(self.vote, other.vote), block: self.block.max(other.block) }
    }

    /// Whether any of the highest signed source epoch, target epoch and block slot is higher in `self` than in `other`.
    pub fn exceeds(self, other: Watermark) -> bool {
        // Raising changes `other` only if some part of `self` is higher.
        other.raised_to(self) != other
    }

    /// Whether this watermark is strictly below the message `what`. Compares target epochs for an attestation, and slots for a block. True
    /// if the watermark has no entry for that kind of message.
    pub fn is_below(&self, what: Signable) -> bool {
        match what {
            Signable::Attestation { target, .. } => self.vote.is_none_or(|vote| target > vote.target),
            Signable::Block { slot } => self.block.is_none_or(|block| slot > block),
        }
    }

    /// Whether `what` could conflict with an already signed message. A block could conflict if its slot is at or below this watermark. An
    /// attestation could conflict if its target is at or below the watermark's target. It could also conflict if its source is below the
    /// watermark's source.
    pub fn conflicts_with(&self, what: Signable) -> bool {
        let is_at_or_below_watermark = match what {
            Signable::Block { slot } => self.block.is_some_and(|highest_slot| slot <= highest_slot),
            Signable::Attestation { target, .. } => self.vote.is_some_and(|highest| target <= highest.target),
        };
        let is_source_earlier = match what {
            Signable::Block { .. } => false,
            Signable::Attestation { source, .. } => self.vote.is_some_and(|highest| source < highest.source),
        };
        is_at_or_below_watermark || is_source_earlier
    }

    /// Returns the parts of `self` that are higher than in `other`, comparing the source epoch, target epoch and block slot separately.
    /// Used to remove already known signatures from a peer's report.
    ///
    /// An epoch that is not higher becomes 0, and a slot that is not higher becomes `None`. If neither epoch is higher, the `vote` field
    /// that holds them becomes `None`.
    #[must_use]
    pub fn beyond(self, other: Watermark) -> Watermark {
        let epoch_if_higher = |ours: Epoch, theirs: Epoch| if ours > theirs { ours } else { Epoch(0) };
        let vote = match (self.vote, other.vote) {
            (Some(ours), Some(theirs)) => {
                let source = epoch_if_higher(ours.source, theirs.source);
                let target = epoch_if_higher(ours.target, theirs.target);
                if source.max(target) > Epoch(0) { Some(AttestationEpochs { source, target }) } else { None }
            }
            (ours, _) => ours,
        };
        let block = if self.block > other.block { self.block } else { None };
        Watermark { vote, block }
    }

    /// Returns the latest epoch in which anything was signed: the highest attestation target or the epoch of the highest block slot,
    /// whichever is later. Returns epoch 0 if neither is set.
    pub(crate) fn epoch(self, slots_per_epoch: u64) -> Epoch {
        let block_epoch = self.block.map(|slot| Epoch(slot.0 / slots_per_epoch));
        self.vote.map(|vote| vote.target).max(block_epoch).unwrap_or_default()
    }

    /// Returns the watermark (the highest signed epochs and slot) of a validator that has signed only `what`.
    pub fn of(what: Signable) -> Watermark {
        match what {
            Signable::Attestation { source, target } => {
                Watermark { vote: Some(AttestationEpochs { source, target }), block: None }
            }
            Signable::Block { slot } => Watermark { vote: None, block: Some(slot) },
        }
    }
}

/// Returns the higher source and the higher target. The two may come from different arguments.
fn highest_epochs(
    one: Option<AttestationEpochs>,
    other: Option<AttestationEpochs>,
) -> Option<AttestationEpochs> {
    match (one, other) {
        (Some(a), Some(b)) => {
            Some(AttestationEpochs { source: a.source.max(b.source), target: a.target.max(b.target) })
        }
        (only, None) | (None, only) => only,
    }
}
