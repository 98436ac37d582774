//! Measures what the duties of some slots cost in one world.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use duty::{Duty, DutyKind, To};
use qbft::{Draft, Kind, Round};

use super::Measure;

/// A time relative to a duty, in milliseconds from the start of its slot.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub(crate) now: i64,
    /// When the cluster could begin to agree.
    pub(crate) could_begin: i64,
    /// When the duty is due. Rounds are counted from here.
    pub(crate) due: i64,
}

/// What the duties of some slots cost in a world.
#[derive(Clone, Debug, Default)]
pub(crate) struct Meter {
    slots: Range<u64>,
    /// How often, and how much in all.
    sums: BTreeMap<(DutyKind, Measure), (i64, i64)>,
    published: BTreeSet<(usize, Duty)>,
    proposals: BTreeMap<(Duty, Round), i64>,
    /// When nodes changed rounds last.
    round_changes: BTreeMap<(usize, Duty), i64>,
    /// The lost rounds of duties that nodes have not decided yet, and their time. They count with the decision: a vote that all
    /// ledgers refuse changes rounds for an epoch, and would outweigh thousands of worlds.
    lost_rounds: BTreeMap<(usize, Duty), (i64, i64)>,
    /// When a peer first sent nodes the proof of a decision.
    proofs: BTreeMap<(usize, Duty), i64>,
}

impl Meter {
    pub(crate) fn of(slots: Range<u64>) -> Meter {
        Meter { slots, ..Meter::default() }
    }

    /// How often each cost was measured, and its sum.
    pub(super) fn sums(&self) -> impl Iterator<Item = (DutyKind, Measure, i64, i64)> {
        let measured = self.sums.iter().filter(|(_, (times, _))| *times > 0);
        measured.map(|((kind, measure), (times, total))| (*kind, *measure, *times, *total))
    }

    /// Selection proofs are signed an epoch ahead, and nothing waits for the agreement on priorities, so their time does not count.
    fn measures(&self, duty: Duty) -> bool {
        let is_proof = matches!(duty.kind, DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution);
        !is_proof && duty.kind != DutyKind::InfoSync && self.slots.contains(&duty.slot.0)
    }

    fn add(&mut self, duty: Duty, measure: Measure, times: i64, total: i64) {
        let kind = if duty.kind == DutyKind::Randao { DutyKind::Proposer } else { duty.kind };
        let sum = self.sums.entry((kind, measure)).or_default();
        *sum = (sum.0 + times, sum.1 + total);
    }

    /// A node sends partial signatures, or another message that is no vote.
    pub(crate) fn sent_other(&mut self, duty: Duty) {
        if self.measures(duty) {
            self.add(duty, Measure::Messages, 0, 1);
        }
    }

    pub(crate) fn sent(&mut self, node: usize, to: To, duty: Duty, draft: &Draft, at: Moment) {
        if !self.measures(duty) {
            return;
        }
        self.add(duty, Measure::Messages, 0, 1);
        match (draft.kind, to) {
            (Kind::PrePrepare, To::All) => {
                let (measure, since) = match draft.round {
                    Round::FIRST => (Measure::Proposal, Some(at.could_begin)),
                    _ => (Measure::LaterProposal, self.round_changes.get(&(node, duty)).copied()),
                };
                if let Some(since) = since {
                    self.add(duty, measure, 1, at.now - since);
                }
                self.proposals.entry((duty, draft.round)).or_insert(at.now);
            }
            (Kind::RoundChange, To::All) => {
                // Rounds end at fixed times, so the length of one is a share of the time that has passed.
                let lost = i64::try_from(draft.round.number() - 1).unwrap_or(i64::MAX);
                let sum = self.lost_rounds.entry((node, duty)).or_default();
                *sum = (sum.0 + lost, sum.1 + at.now - at.due);
                self.round_changes.insert((node, duty), at.now);
            }
            (Kind::Decided, To::Peer(peer)) => {
                self.proofs.entry((usize::from(peer.0), duty)).or_insert(at.now);
            }
            _ => {}
        }
    }

    pub(crate) fn decided(&mut self, node: usize, duty: Duty, round: Round, at: Moment) {
        if !self.measures(duty) {
            return;
        }
        self.add(duty, Measure::Round, 1, i64::try_from(round.number()).unwrap_or(i64::MAX));
        self.add(duty, Measure::Decision, 1, at.now - at.could_begin);
        if let Some((rounds, total)) = self.lost_rounds.remove(&(node, duty)) {
            self.add(duty, Measure::LostRound, rounds, total);
        }
        if let Some(sent) = self.proofs.get(&(node, duty)) {
            self.add(duty, Measure::Proof, 1, at.now - sent);
        } else if let Some(proposed) = self.proposals.get(&(duty, round)) {
            self.add(duty, Measure::Agreement, 1, at.now - proposed);
        }
    }

    /// A node publishes. The copy of a block that is on the chain already has no moment, since nothing has waited for it.
    pub(crate) fn published(&mut self, node: usize, duty: Duty, at: Option<Moment>) {
        if self.measures(duty) && self.published.insert((node, duty)) {
            if let Some(at) = at {
                self.add(duty, Measure::Publication, 1, at.now);
            }
            self.add(duty, Measure::Messages, 1, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use eth::Slot;
    use qbft::PeerIndex;

    use super::*;

    const DUTY: Duty = Duty::new(Slot(3), DutyKind::Proposer);

    fn draft(kind: Kind, round: u64) -> Draft {
        let round = Round::new(round).expect("rounds start at 1");
        Draft { kind, round, value: None, prepared_round: 0, prepared_value: None, justification: Vec::new() }
    }

    fn at(now: i64) -> Moment {
        Moment { now, could_begin: 20, due: 0 }
    }

    #[test]
    fn each_step_of_a_duty_is_measured() {
        let mut meter = Meter::of(3..4);
        meter.sent(0, To::All, DUTY, &draft(Kind::PrePrepare, 1), at(100));
        meter.decided(1, DUTY, Round::FIRST, at(250));
        meter.sent(3, To::All, DUTY, &draft(Kind::RoundChange, 3), at(2_400));
        meter.sent(3, To::All, DUTY, &draft(Kind::PrePrepare, 3), at(2_430));
        meter.sent(1, To::Peer(PeerIndex(3)), DUTY, &draft(Kind::Decided, 1), at(2_450));
        meter.decided(3, DUTY, Round::FIRST, at(2_500));
        meter.sent_other(Duty { kind: DutyKind::Randao, ..DUTY });
        meter.published(1, DUTY, Some(at(400)));
        meter.published(1, DUTY, Some(at(9_000)));
        meter.published(2, DUTY, None);
        let expected = [
            (Measure::Round, 2, 2),
            (Measure::Decision, 2, 230 + 2_480),
            (Measure::Publication, 1, 400),
            (Measure::Messages, 2, 5),
            (Measure::Proposal, 1, 80),
            (Measure::LaterProposal, 1, 30),
            (Measure::Agreement, 1, 150),
            (Measure::LostRound, 2, 2_400),
            (Measure::Proof, 1, 50),
        ];
        let expected = expected.map(|(measure, times, total)| (DutyKind::Proposer, measure, times, total));
        assert_eq!(meter.sums().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn other_slots_and_selection_proofs_do_not_count() {
        let mut meter = Meter::of(4..5);
        meter.published(0, DUTY, Some(at(400)));
        meter.published(0, Duty::new(Slot(4), DutyKind::PrepareAggregator), Some(at(400)));
        assert_eq!(meter.sums().count(), 0);
    }

    #[test]
    fn the_rounds_of_a_duty_that_is_never_decided_do_not_count() {
        let mut meter = Meter::of(3..4);
        meter.sent(3, To::All, DUTY, &draft(Kind::RoundChange, 63), at(62_000));
        assert_eq!(meter.sums().count(), 0);
    }
}
