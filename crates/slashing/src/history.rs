//! One validator's records and the rules over them (EIP-3076, "conditions").
//!
//! The newest [`RETAINED_VOTES`] votes and [`RETAINED_BLOCKS`] proposals are kept exactly. Pruned records raise the
//! floor, below which everything is refused. A vote above the floor (source not lower, target higher) can
//! neither double, surround nor be surrounded by anything at or below it, so pruning never makes signing less safe.

use eth::{Epoch, Root, Slot};

use crate::{Floor, Record, Refusal, Signable, Watermark};

/// How many of a validator's newest votes are kept exactly (one a epoch: about 3.4 hours).
pub const RETAINED_VOTES: usize = 32;

/// How many of a validator's newest proposals are kept exactly.
pub const RETAINED_BLOCKS: usize = 32;

/// Epochs and slots from here on are refused: no chain reaches them, and stores keep numbers in 63 bits.
const UNREACHABLE: u64 = 1 << 63;

/// Whether a permitted message is on record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Novelty {
    /// Not seen before: to be recorded.
    New,
    /// Recorded with the same signing root: granted again.
    Repeated,
}

/// The records of one validator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct History {
    floor: Floor,
    votes: Vec<Vote>,
    blocks: Vec<Proposal>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Vote {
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
    /// Judges a message by the five conditions of EIP-3076.
    pub(crate) fn judge(&self, what: Signable, signing_root: Root) -> Result<Novelty, Refusal> {
        match what {
            Signable::Attestation { source, target } => {
                self.judge_vote(Vote { target, source, signing_root: Some(signing_root) })
            }
            Signable::Block { slot } => self.judge_block(Proposal { slot, signing_root: Some(signing_root) }),
        }
    }

    /// Conditions 3 to 5.
    fn judge_vote(&self, vote: Vote) -> Result<Novelty, Refusal> {
        reachable(vote.source.0)?;
        reachable(vote.target.0)?;
        if vote.source > vote.target {
            return Err(Refusal::SourceAfterTarget { source_epoch: vote.source, target_epoch: vote.target });
        }
        // Only an import adds a conflicting record. Then this message may never have been signed, and is refused.
        self.votes.iter().filter(|earlier| **earlier != vote).try_for_each(|other| other.tolerates(&vote))?;
        if self.votes.binary_search(&vote).is_ok() {
            return Ok(Novelty::Repeated);
        }
        self.above_vote_floor(vote)?;
        Ok(Novelty::New)
    }

    fn above_vote_floor(&self, vote: Vote) -> Result<(), Refusal> {
        let Some(floor) = self.floor.vote else { return Ok(()) };
        if vote.source < floor.source {
            return Err(Refusal::SourceBelowFloor { source_epoch: vote.source, floor: floor.source });
        }
        if vote.target <= floor.target {
            return Err(Refusal::TargetBelowFloor { target_epoch: vote.target, floor: floor.target });
        }
        Ok(())
    }

    /// Conditions 1 and 2.
    fn judge_block(&self, block: Proposal) -> Result<Novelty, Refusal> {
        reachable(block.slot.0)?;
        if self.blocks.iter().any(|earlier| earlier.slot == block.slot && *earlier != block) {
            return Err(Refusal::ConflictingBlock { slot: block.slot });
        }
        if self.blocks.binary_search(&block).is_ok() {
            return Ok(Novelty::Repeated);
        }
        match self.floor.block {
            Some(floor) if block.slot <= floor => Err(Refusal::SlotBelowFloor { slot: block.slot, floor }),
            _ => Ok(Novelty::New),
        }
    }

    /// Adds a record, whether or not the rules would permit it, and prunes the oldest.
    ///
    /// The first record of a kind also becomes that kind's floor: EIP-3076 refuses what is below the lowest known.
    pub(crate) fn record(&mut self, record: Record) {
        let mark = Watermark::of(record.what);
        let Record { what, signing_root } = record;
        match what {
            Signable::Attestation { source, target } => {
                self.floor.vote = self.floor.vote.or(mark.vote);
                insert(&mut self.votes, Vote { target, source, signing_root });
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

    /// What the rules rely on. [`record`](History::record) establishes it for any records in any order, so no stored ledger can break it.
    fn assert_sound(&self) {
        assert!(self.votes.is_sorted() && self.blocks.is_sorted(), "records are out of order");
        assert!(
            self.votes.len() <= RETAINED_VOTES && self.blocks.len() <= RETAINED_BLOCKS,
            "records were not pruned"
        );
        assert!(self.votes.is_empty() || self.floor.vote.is_some(), "votes have no floor");
        assert!(self.blocks.is_empty() || self.floor.block.is_some(), "blocks have no floor");
    }

    fn prune_votes(&mut self) {
        while self.votes.len() > RETAINED_VOTES {
            let Vote { source, target, .. } = self.votes.remove(0);
            // A record that forbids another one must not be pruned before it.
            self.votes.retain(|vote| (vote.source, vote.target) != (source, target));
            self.raise(Watermark::of(Signable::Attestation { source, target }));
        }
    }

    fn prune_blocks(&mut self) {
        while self.blocks.len() > RETAINED_BLOCKS {
            let Proposal { slot, .. } = self.blocks.remove(0);
            self.blocks.retain(|block| block.slot != slot);
            self.raise(Watermark::of(Signable::Block { slot }));
        }
    }

    /// Raises the floor; it never falls. Exact records below it can still be repeated.
    pub(crate) fn raise(&mut self, floor: impl Into<Watermark>) {
        self.floor = Watermark::from(self.floor).raised_to(floor.into()).into();
    }

    /// The floor.
    pub(crate) fn floor(&self) -> Floor {
        self.floor
    }

    /// The highest source, target and slot known.
    pub(crate) fn watermark(&self) -> Watermark {
        self.records()
            .fold(self.floor.into(), |mark: Watermark, record| mark.raised_to(Watermark::of(record.what)))
    }

    /// Whether this record is kept.
    pub(crate) fn holds(&self, record: &Record) -> bool {
        self.records().any(|held| held == *record)
    }

    /// All exact records, votes first, each kind in rising order.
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

    /// The slashing condition that a record breaks against this history, if any. Floors do not count. A record with an unknown
    /// signing root counts as another message.
    pub(crate) fn conflict(&self, record: &Record) -> Option<Refusal> {
        self.conflict_with(record, |_| true)
    }

    /// The same, but only if two different messages were certainly signed. An unknown signing root may be the same.
    pub(crate) fn certain_conflict(&self, record: &Record) -> Option<Refusal> {
        let is_another = |held: &Record| {
            let roots = held.signing_root.zip(record.signing_root);
            held.what != record.what || roots.is_some_and(|(one, other)| one != other)
        };
        self.conflict_with(record, is_another)
    }

    fn conflict_with(&self, record: &Record, counts: impl Fn(&Record) -> bool) -> Option<Refusal> {
        if let Signable::Attestation { source, target } = record.what
            && source > target
        {
            return Some(Refusal::SourceAfterTarget { source_epoch: source, target_epoch: target });
        }
        self.records().filter(counts).find_map(|held| contradiction(&held, record))
    }
}

/// The slashing condition that two records break together, if any.
fn contradiction(held: &Record, record: &Record) -> Option<Refusal> {
    match (held.what, record.what) {
        (
            Signable::Attestation { source: earlier_source, target: earlier_target },
            Signable::Attestation { source, target },
        ) => {
            let earlier =
                Vote { target: earlier_target, source: earlier_source, signing_root: held.signing_root };
            earlier.tolerates(&Vote { target, source, signing_root: record.signing_root }).err()
        }
        (Signable::Block { slot: earlier }, Signable::Block { slot }) if earlier == slot => {
            Some(Refusal::ConflictingBlock { slot })
        }
        _ => None,
    }
}

impl Vote {
    /// Condition 3: the slashing conditions for attestations of the consensus specification.
    fn tolerates(&self, vote: &Vote) -> Result<(), Refusal> {
        let earlier_source = self.source;
        let earlier_target = self.target;
        if vote.target == earlier_target {
            return Err(Refusal::DoubleVote { target_epoch: earlier_target });
        }
        if vote.source < earlier_source && earlier_target < vote.target {
            return Err(Refusal::Surrounding { earlier_source, earlier_target });
        }
        if earlier_source < vote.source && vote.target < earlier_target {
            return Err(Refusal::Surrounded { earlier_source, earlier_target });
        }
        Ok(())
    }
}

/// Refuses numbers that no chain reaches.
pub(crate) fn reachable(number: u64) -> Result<(), Refusal> {
    if number >= UNREACHABLE { Err(Refusal::NumberOutOfRange { number }) } else { Ok(()) }
}

fn insert<T: Ord>(sorted: &mut Vec<T>, element: T) {
    if let Err(place) = sorted.binary_search(&element) {
        // Doubling would leave half of each validator's records unused for good.
        sorted.reserve_exact(1);
        sorted.insert(place, element);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic = "blocks have no floor"]
    fn a_history_that_has_lost_its_floor_takes_no_record() {
        let mut history = History::default();
        history.record(Record { what: Signable::Block { slot: Slot(1) }, signing_root: None });
        history.floor = Floor::default();
        let what = Signable::Attestation { source: Epoch(0), target: Epoch(1) };
        history.record(Record { what, signing_root: None });
    }
}
