//! Sums the per-slot duty records into totals for the report.

use std::collections::{BTreeMap, BTreeSet};

use duty::{Duty, DutyKind};
use eth::{Slot, Spec, ValidatorIndex};
use mockchain::WrongVotes;

use super::latency::Latencies;
use super::record::{Due, Fraction, Record};

/// The maximum number of missed duties that are kept for looking up their reasons.
const MISSED_KEPT: usize = 100_000;
/// The maximum number of slots with missing sync committee signatures that the report lists.
const SYNC_GAPS_KEPT: usize = 64;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Duties {
    /// How many duties of this kind the cluster's validators should have performed during the run.
    pub expected: u64,
    /// The number of duties whose message reached the chain. A block only counts if it arrived before attestations were due.
    pub done: u64,
    /// The number of duties whose message arrived after the end of their slot.
    pub late: u64,
    /// The fraction of the expected duties of this kind whose message was included in a canonical block. `None` for duty kinds that blocks
    /// do not include.
    pub included: Option<Fraction>,
    /// The time from each duty's start to the arrival of its first valid message.
    pub latencies: Latencies,
}

/// A duty whose message never reached the chain, or a block that arrived too late.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Missed {
    pub duty: Duty,
    /// The validator, if it is known.
    pub validator: Option<ValidatorIndex>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Blocks {
    /// The number of blinded blocks, which came from a builder.
    pub blinded: u64,
    /// The number of unblinded blocks, which a beacon node built locally.
    pub full: u64,
    pub blobs: u64,
    pub fees_right: Fraction,
}

/// The duty totals over all completed slots of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub slots: u64,
    /// The totals for each kind of duty. Kinds with no duties are omitted.
    pub duties: BTreeMap<DutyKind, Duties>,
    /// Statistics on the blocks that the cluster proposed: how many were blinded, their blobs, and how many had the right fee recipient.
    pub blocks: Blocks,
    pub sync_bits: Fraction,
    /// The slots with missing sync committee signatures, each with the fraction of the expected signatures that was included. Holds at most
    /// `SYNC_GAPS_KEPT` slots.
    pub sync_gaps: Vec<(Slot, Fraction)>,
    /// The fraction of attestations with the correct head, if known.
    pub right_heads: Option<Fraction>,
    /// The counts of attestations with a wrong head, target or source, including rejected ones. `None` if unknown.
    pub wrong_votes: Option<WrongVotes>,
    /// The missed duties, up to `MISSED_KEPT` of them. Any further misses are still counted in the other fields.
    pub missed: Vec<Missed>,
    pub missed_by_slot: BTreeMap<Slot, u64>,
    /// The slots whose blocks count as missed, because they arrived after attestations were due.
    pub late_blocks: BTreeSet<Slot>,
}

impl Duties {
    /// Returns the number of expected duties that were not completed.
    pub fn missed(&self) -> u64 {
        self.expected - self.done
    }

    /// Returns true if no duty was missed, and every message was included in a block. Inclusion is only required for duty kinds that go
    /// into blocks.
    pub fn is_whole(&self) -> bool {
        self.missed() == 0 && self.included.is_none_or(Fraction::is_whole)
    }

    fn add(&mut self, due: &Due, slot_ns: i64, is_timed: bool) {
        self.expected += 1;
        if let Some(included) = due.included {
            let one = Fraction { part: u64::from(included), whole: 1 };
            self.included.get_or_insert_default().add(one);
        }
        let Some(arrived_ns) = due.arrived_ns else { return };
        self.done += 1;
        if is_timed {
            self.late += u64::from(arrived_ns >= slot_ns);
            if let Some(begin_ns) = due.begin_ns {
                self.latencies.add_ns(arrived_ns - begin_ns);
            }
        }
    }
}

impl Tally {
    pub fn missed_count(&self) -> u64 {
        self.duties.values().map(Duties::missed).sum()
    }

    /// Returns true if the duty is a proposal whose block arrived too late.
    pub(super) fn is_late_block(&self, duty: Duty) -> bool {
        duty.kind == DutyKind::Proposer && self.late_blocks.contains(&duty.slot)
    }

    /// Adds the duty results in `record` to the totals. Call this once per slot, when that slot's results are final.
    pub(super) fn add(&mut self, slot: Slot, record: &Record, spec: &Spec) {
        self.slots += 1;
        for due in &record.due {
            let duties = self.duties.entry(due.kind).or_default();
            duties.add(due, spec.slot_duration_ns(), record.is_timed);

            // The embedded chain takes a late block, but a real one would orphan it.
            let is_late_block =
                due.kind == DutyKind::Proposer && due.arrived_ns > Some(spec.attestation_due_ns(slot));
            if is_late_block {
                duties.done -= 1;
                self.late_blocks.insert(slot);
            } else if due.arrived_ns.is_some() {
                continue;
            }
            *self.missed_by_slot.entry(slot).or_default() += 1;
            if self.missed.len() < MISSED_KEPT {
                self.missed.push(Missed { duty: Duty::new(slot, due.kind), validator: due.validator });
            }
        }
        if let Some(block) = &record.block {
            self.blocks.blinded += u64::from(block.blinded);
            self.blocks.full += u64::from(!block.blinded);
            self.blocks.blobs += block.blobs as u64;
            self.blocks.fees_right.add(Fraction { part: u64::from(block.fees_right), whole: 1 });
        }
        if let Some(bits) = record.sync_bits {
            self.sync_bits.add(bits);
            if !bits.is_whole() && self.sync_gaps.len() < SYNC_GAPS_KEPT {
                self.sync_gaps.push((slot, bits));
            }
        }
        if let Some(right) = record.right_heads {
            self.right_heads.get_or_insert_default().add(right);
        }
        if let Some(wrong) = record.wrong_votes {
            let all = self.wrong_votes.get_or_insert_default();
            all.head += wrong.head;
            all.target += wrong.target;
            all.source += wrong.source;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::record::BlockRecord;
    use super::*;
    use mockchain::ChainConfig;

    fn due(kind: DutyKind, arrived_ms: Option<i64>, included: Option<bool>) -> Due {
        let arrived_ns = arrived_ms.map(|ms| ms * 1_000_000);
        Due { kind, validator: Some(ValidatorIndex(7)), begin_ns: Some(100_000_000), arrived_ns, included }
    }

    #[test]
    fn a_block_after_the_time_of_attestations_is_missed() {
        let spec = ChainConfig::interop(eth::Preset::Minimal, 12_000, 0, 4).spec();
        let mut tally = Tally::default();
        for (slot, arrived_ms) in [(1, Some(2_900)), (2, Some(3_100)), (3, None)] {
            let due = vec![due(DutyKind::Proposer, arrived_ms, None)];
            let record = Record {
                due,
                block: None,
                sync_bits: None,
                right_heads: None,
                wrong_votes: None,
                is_timed: true,
            };
            tally.add(Slot(slot), &record, &spec);
        }
        assert_eq!(tally.missed_count(), 2);
        assert_eq!(tally.missed_by_slot, [(Slot(2), 1), (Slot(3), 1)].into());
        assert_eq!(tally.late_blocks, [Slot(2)].into());
    }

    #[test]
    fn missed_late_and_not_included_duties_are_counted_apart() {
        let spec = ChainConfig::interop(eth::Preset::Minimal, 3000, 0, 4).spec();
        let attestation = |arrived_ms, included| due(DutyKind::Attester, arrived_ms, Some(included));
        let record = Record {
            due: vec![
                attestation(Some(150), true),
                attestation(Some(160), true),
                attestation(None, false),
                attestation(Some(3001), false),
                due(DutyKind::SyncMessage, Some(130), None),
            ],
            block: Some(BlockRecord { blinded: true, blobs: 3, fees_right: false }),
            sync_bits: Some(Fraction { part: 30, whole: 32 }),
            right_heads: Some(Fraction { part: 3, whole: 3 }),
            wrong_votes: Some(WrongVotes { head: 3, target: 2, source: 1 }),
            is_timed: true,
        };
        let mut tally = Tally::default();
        tally.add(Slot(4), &record, &spec);
        tally.add(Slot(5), &record, &spec);
        let votes = &tally.duties[&DutyKind::Attester];
        assert_eq!((votes.expected, votes.done, votes.missed(), votes.late), (8, 6, 2, 2));
        assert_eq!(votes.included, Some(Fraction { part: 4, whole: 8 }));
        assert_eq!(votes.latencies.percentile_ms(50), Some(60), "counted from when they could begin");
        assert!(!votes.is_whole());
        assert!(tally.duties[&DutyKind::SyncMessage].is_whole());
        let missed = |slot| Missed {
            duty: Duty::new(Slot(slot), DutyKind::Attester),
            validator: Some(ValidatorIndex(7)),
        };
        assert_eq!(tally.missed, [missed(4), missed(5)]);
        assert_eq!(tally.missed_count(), 2);
        let blocks = tally.blocks;
        assert_eq!((blocks.blinded, blocks.full, blocks.blobs), (2, 0, 6));
        assert_eq!(blocks.fees_right, Fraction { part: 0, whole: 2 });
        assert_eq!(tally.wrong_votes, Some(WrongVotes { head: 6, target: 4, source: 2 }));
        assert_eq!(tally.sync_bits, Fraction { part: 60, whole: 64 });
    }
}
