//! One validator's signing history, and the slashing rules that new messages are checked against (EIP-3076, "conditions").
//!
//! The newest [`RETAINED_VOTES`] attestations and [`RETAINED_BLOCKS`] proposals are kept in full. Pruning a record raises the *floor*.
//! Every new message below the floor is refused. An attestation above the floor has a higher target than any pruned attestation, and an
//! equal or higher source. So the two cannot form a double vote or a surround vote, and pruning is safe.

use eth::{Epoch, Root, Slot};

use crate::{Floor, Record, Rejection, Signable, Watermark};

/// How many of a validator's newest attestations are kept in full. At one attestation per epoch, they cover about 3.4 hours.
pub const RETAINED_VOTES: usize = 32;

/// How many of a validator's newest block proposals are stored with their slot and signing root. Of older proposals, only the highest slot
/// is remembered.
pub const RETAINED_BLOCKS: usize = 32;

/// Epochs and slots at or above this number are refused. No chain gets that far, and the store keeps numbers in 63 bits.
const UNREACHABLE: u64 = 1 << 63;

/// Whether a permitted message is already recorded in the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Novelty {
    /// The message is new, and has to be recorded.
    New,
    /// The message is already recorded with the same signing root, so signing it again is safe.
    Repeated,
}

/// One validator's signing history: its most recent attestations and blocks, and a lower bound for signing (`floor`). The bound rules out
/// any message that could conflict with older, pruned records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct History {
    floor: Floor,
    votes: Vec<SignedAttestation>,
    blocks: Vec<Proposal>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SignedAttestation {
    target: Epoch,
    source: Epoch,
    signing_root: Option<Root>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Proposal {
    slot: Slot,
    signing_root: Option<Root>,
}

impl History {
    /// Checks a message against the five conditions of EIP-3076.
    pub(crate) fn check(&self, what: Signable, signing_root: Root) -> Result<Novelty, Rejection> {
        match what {
            Signable::Attestation { source, target } => {
                self.check_attestation(SignedAttestation { target, source, signing_root: Some(signing_root) })
            }
            Signable::Block { slot } => self.check_block(Proposal { slot, signing_root: Some(signing_root) }),
        }
    }

    /// Checks an attestation against conditions 3 to 5 of EIP-3076: no double vote and no surround vote. A new attestation also needs a
    /// source epoch at or above the lower bound in `self.floor`, and a target epoch above it.
    fn check_attestation(&self, vote: SignedAttestation) -> Result<Novelty, Rejection> {
        check_in_range(vote.source.0)?;
        check_in_range(vote.target.0)?;
        if vote.source > vote.target {
            return Err(Rejection::SourceAfterTarget {
                source_epoch: vote.source,
                target_epoch: vote.target,
            });
        }
        // Check for conflicts even if this attestation is already recorded. It may have been recorded but never signed. If an import has
        // since added a conflicting record, signing it now could get the validator slashed.
        for earlier in &self.votes {
            if *earlier != vote {
                earlier.check_not_slashable_with(&vote)?;
            }
        }
        if self.votes.binary_search(&vote).is_ok() {
            return Ok(Novelty::Repeated);
        }
        self.check_vote_floor(vote)?;
        Ok(Novelty::New)
    }

    /// Refuses an attestation that could be slashable together with a pruned attestation.
    fn check_vote_floor(&self, vote: SignedAttestation) -> Result<(), Rejection> {
        let Some(floor) = self.floor.vote else { return Ok(()) };
        if vote.source < floor.source {
            return Err(Rejection::SourceBelowFloor { source_epoch: vote.source, floor: floor.source });
        }
        if vote.target <= floor.target {
            return Err(Rejection::TargetBelowFloor { target_epoch: vote.target, floor: floor.target });
        }
        Ok(())
    }

    /// Checks a block against conditions 1 and 2 of EIP-3076: no double proposal, and no new block at or below the slot in `self.floor`,
    /// the lower bound for signing.
    fn check_block(&self, block: Proposal) -> Result<Novelty, Rejection> {
        check_in_range(block.slot.0)?;
        if self.blocks.iter().any(|earlier| earlier.slot == block.slot && *earlier != block) {
            return Err(Rejection::ConflictingBlock { slot: block.slot });
        }
        if self.blocks.binary_search(&block).is_ok() {
            return Ok(Novelty::Repeated);
        }
        match self.floor.block {
            Some(floor) if block.slot <= floor => Err(Rejection::SlotBelowFloor { slot: block.slot, floor }),
            _ => Ok(Novelty::New),
        }
    }

    /// Adds a record, even if the slashing rules would refuse it. Then prunes the oldest records.
    ///
    /// EIP-3076 refuses anything below the lowest known record. So if attestations have no lower bound for signing (`floor`) yet, the first
    /// recorded attestation becomes that bound. The same goes for blocks.
    pub(crate) fn record(&mut self, record: Record) {
        let mark = Watermark::of(record.what);
        let Record { what, signing_root } = record;
        match what {
            Signable::Attestation { source, target } => {
                self.floor.vote = self.floor.vote.or(mark.vote);
                insert(&mut self.votes, SignedAttestation { target, source, signing_root });
                self.prune_votes();
            }
            Signable::Block { slot } => {
                self.floor.block = self.floor.block.or(mark.block);
                insert(&mut self.blocks, Proposal { slot, signing_root });
                self.prune_blocks();
            }
        }
        self.assert_sound();
    }

    /// Asserts that the records are sorted and within the retention limits, and that a lower bound for signing is set for each kind of
    /// record present. A damaged database file cannot trigger these assertions: [`History::record`] establishes all this for any input.
    fn assert_sound(&self) {
        assert!(self.votes.is_sorted() && self.blocks.is_sorted(), "records are out of order");
        assert!(
            self.votes.len() <= RETAINED_VOTES && self.blocks.len() <= RETAINED_BLOCKS,
            "records were not pruned"
        );
        assert!(self.votes.is_empty() || self.floor.vote.is_some(), "attestations have no low watermark");
        assert!(self.blocks.is_empty() || self.floor.block.is_some(), "blocks have no low watermark");
    }

    /// Removes the oldest attestations until at most `RETAINED_VOTES` remain. Raises the *floor*, the limit below which new messages are
    /// refused, so that no new attestation can conflict with a removed one.
    fn prune_votes(&mut self) {
        while self.votes.len() > RETAINED_VOTES {
            let SignedAttestation { source, target, .. } = self.votes.remove(0);
            // Several records may have the same epochs but different signing roots. Their attestations conflict, so none of them may be
            // signed again. If only one of these records remained, the conflict would be forgotten. So remove them all together.
            self.votes.retain(|vote| (vote.source, vote.target) != (source, target));
            self.raise(Watermark::of(Signable::Attestation { source, target }));
        }
    }

    /// Removes the oldest blocks until at most `RETAINED_BLOCKS` remain. Raises the lower bound for signing, so that new blocks at or below
    /// a removed block's slot are refused.
    fn prune_blocks(&mut self) {
        while self.blocks.len() > RETAINED_BLOCKS {
            let Proposal { slot, .. } = self.blocks.remove(0);
            // A slot may have several records, for conflicting blocks. If only one record stayed, the ledger would see no conflict, and
            // would permit that block again as a harmless repeat. So prune all records of this slot together.
            self.blocks.retain(|block| block.slot != slot);
            self.raise(Watermark::of(Signable::Block { slot }));
        }
    }

    /// Raises the validator's lower bounds for signing to the source epoch, target epoch and block slot in `at_least`. No bound is ever
    /// lowered. The bounds apply only to new messages, not to repeats of a message whose signing root is still recorded.
    pub(crate) fn raise(&mut self, at_least: impl Into<Watermark>) {
        let current = Watermark::from(self.floor);
        let raised = current.raised_to(at_least.into());
        self.floor = Floor::from(raised);
    }

    /// Returns the lower bounds on the source epoch, target epoch and block slot of any new message that this validator signs.
    pub(crate) fn floor(&self) -> Floor {
        self.floor
    }

    /// Returns the highest source epoch, target epoch and block slot in this history. Each is the maximum over all records and
    /// `self.floor`, the lower bound for signing, so pruned records count too.
    pub(crate) fn watermark(&self) -> Watermark {
        self.records()
            .fold(self.floor.into(), |mark: Watermark, record| mark.raised_to(Watermark::of(record.what)))
    }

    /// Returns the highest target epoch among the attestation records.
    pub(crate) fn last_attested(&self) -> Option<Epoch> {
        self.votes.last().map(|vote| vote.target)
    }

    /// Whether the history contains this record.
    pub(crate) fn holds(&self, record: &Record) -> bool {
        self.records().any(|held| held == *record)
    }

    /// Returns all retained records: first the attestations, then the blocks, each in ascending order.
    pub(crate) fn records(&self) -> impl Iterator<Item = Record> + '_ {
        let votes = self.votes.iter().map(|vote| Record {
            what: Signable::Attestation { source: vote.source, target: vote.target },
            signing_root: vote.signing_root,
        });
        let blocks = self.blocks.iter().map(|block| Record {
            what: Signable::Block { slot: block.slot },
            signing_root: block.signing_root,
        });
        votes.chain(blocks)
    }

    /// Checks `record` against each retained record, and returns the first slashing condition that is broken. It does not check the
    /// validator's lower bound for signing.
    ///
    /// `record` is assumed to be a new message, so signing roots are not compared, and even an identical record counts as a conflict. A
    /// caller that allows repeats must check for them first.
    pub(crate) fn conflict(&self, record: &Record) -> Option<Rejection> {
        self.conflict_with(record, |_| true)
    }

    /// Returns the slashing condition, if any, that `record` definitely breaks, given the records in this history.
    ///
    /// Two records with the same epochs or slot may describe the same message, which is not slashable. So such a pair counts as a conflict
    /// only if both records have a signing root, and the roots differ.
    pub(crate) fn certain_conflict(&self, record: &Record) -> Option<Rejection> {
        let is_different_message = |held: &Record| {
            let roots_differ = match (held.signing_root, record.signing_root) {
                (Some(held_root), Some(new_root)) => held_root != new_root,
                _ => false,
            };
            held.what != record.what || roots_differ
        };
        self.conflict_with(record, is_different_message)
    }

    /// Returns the slashing condition that `record` breaks, if any. Compares it only with the records that `is_compared` accepts.
    fn conflict_with(&self, record: &Record, is_compared: impl Fn(&Record) -> bool) -> Option<Rejection> {
        if let Signable::Attestation { source, target } = record.what
            && source > target
        {
            return Some(Rejection::SourceAfterTarget { source_epoch: source, target_epoch: target });
        }
        self.records().filter(is_compared).find_map(|held| broken_slashing_condition(&held, record))
    }
}

/// Returns the slashing condition, if any, that a validator would break by signing both of these attestations or blocks.
fn broken_slashing_condition(held: &Record, record: &Record) -> Option<Rejection> {
    match (held.what, record.what) {
        (
            Signable::Attestation { source: earlier_source, target: earlier_target },
            Signable::Attestation { source, target },
        ) => {
            let earlier = SignedAttestation {
                target: earlier_target,
                source: earlier_source,
                signing_root: held.signing_root,
            };
            let new = SignedAttestation { target, source, signing_root: record.signing_root };
            earlier.check_not_slashable_with(&new).err()
        }
        (Signable::Block { slot: earlier }, Signable::Block { slot }) if earlier == slot => {
            Some(Rejection::ConflictingBlock { slot })
        }
        _ => None,
    }
}

impl SignedAttestation {
    /// Refuses `vote` if it forms a double vote or a surround vote with this attestation (condition 3 of EIP-3076).
    fn check_not_slashable_with(&self, vote: &SignedAttestation) -> Result<(), Rejection> {
        let earlier_source = self.source;
        let earlier_target = self.target;
        if vote.target == earlier_target {
            return Err(Rejection::DoubleVote { target_epoch: earlier_target });
        }
        if vote.source < earlier_source && earlier_target < vote.target {
            return Err(Rejection::Surrounding { earlier_source, earlier_target });
        }
        if earlier_source < vote.source && vote.target < earlier_target {
            return Err(Rejection::Surrounded { earlier_source, earlier_target });
        }
        Ok(())
    }
}

/// Refuses an epoch or a slot that is too large for any chain to reach.
pub(crate) fn check_in_range(number: u64) -> Result<(), Rejection> {
    if number >= UNREACHABLE { Err(Rejection::NumberOutOfRange { number }) } else { Ok(()) }
}

/// Inserts the element into a sorted vector, unless the vector already contains it.
fn insert<T: Ord>(sorted: &mut Vec<T>, element: T) {
    if let Err(place) = sorted.binary_search(&element) {
        // Grow by one instead of doubling: pruning caps the length, so spare capacity would be wasted.
        sorted.reserve_exact(1);
        sorted.insert(place, element);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic = "blocks have no low watermark"]
    fn a_history_that_has_lost_its_floor_takes_no_record() {
        let mut history = History::default();
        history.record(Record { what: Signable::Block { slot: Slot(1) }, signing_root: None });
        history.floor = Floor::default();
        let what = Signable::Attestation { source: Epoch(0), target: Epoch(1) };
        history.record(Record { what, signing_root: None });
    }
}
