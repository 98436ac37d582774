//! Invariants of consensus: one decision for each duty, and one vote for each round.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use duty::{Duty, DutyKind};
use eth::{AttestationData, Checkpoint, Root, Slot};
use qbft::{Draft, Hash, Kind, Round};
use slashing::{Item, Request};

use super::invariant::{Invariant, Verdict, ensure};
use crate::world::client::ClientAction;

/// Votes are kept for so many slots. A consensus instance lasts an epoch.
const REMEMBERED_SLOTS: u64 = 24;

/// Decisions and votes of all nodes, across all restarts.
#[derive(Debug, Default)]
pub(crate) struct Agreement {
    decided: BTreeMap<Duty, BTreeMap<GroupKey, Root>>,
    /// The value of each duty, also of those that need no permit.
    values: BTreeMap<Duty, Hash>,
    /// The checkpoints that honest nodes' beacon nodes reported: source and target, by slot.
    reported: BTreeSet<(Slot, Checkpoint, Checkpoint)>,
    given: BTreeMap<(ClientAction, Root), Root>,
    /// The value of each node's message, by kind and round.
    votes: BTreeMap<(Duty, usize, Kind, Round), Option<Hash>>,
    /// The duties that a node began since its last restart.
    begun: BTreeSet<(Duty, usize, u32)>,
}

impl Agreement {
    pub(crate) fn agreed(&mut self, node: usize, duty: Duty, value: Hash) -> Verdict {
        let known = self.values.entry(duty).or_insert(value);
        ensure(*known == value, Invariant::OneDecision, || {
            format!("node {node} decided another value for {duty}")
        })
    }

    pub(crate) fn reported(&mut self, data: &AttestationData) {
        self.reported.insert((data.slot, data.source, data.target));
    }

    pub(crate) fn attests(&self, node: usize, data: &AttestationData) -> Verdict {
        ensure(
            self.reported.contains(&(data.slot, data.source, data.target)),
            Invariant::VotesHaveReportedCheckpoints,
            || format!("node {node} votes from {:?} to {:?}", data.source, data.target),
        )
    }

    /// Checks a node's permit request for a decided value: it must match its duty, and agree with all other decisions for that duty.
    pub(crate) fn decided(&mut self, duty: Duty, request: &Request) -> Verdict {
        ensure(
            request.duty.slot == duty.slot && duty.kind.is_slashable(),
            Invariant::DecisionsMatchTheirDuty,
            || format!("a permit for {:?} is requested in {duty}", request.duty),
        )?;

        // A request leaves out the validators that the node's doppelganger check still holds back. `agreed` compares the whole values.
        let known = self.decided.entry(duty).or_default();
        let is_same = |item: &Item| *known.entry(item.key).or_insert(item.signing_root) == item.signing_root;
        ensure(request.items.iter().all(is_same), Invariant::OneDecision, || {
            format!("{duty} has two decisions")
        })
    }

    /// Checks that all validator clients get the same response to the same query. Duties without a permit must have a single decision too.
    pub(crate) fn given(&mut self, query: (ClientAction, Root), response: Root) -> Verdict {
        let known = self.given.entry(query).or_insert(response);
        ensure(*known == response, Invariant::OneDecision, || format!("{query:?} has two different answers"))
    }

    pub(crate) fn signed(&self, node: usize, duty: Duty, key: &GroupKey, root: Root) -> Verdict {
        let decided = self.decided.get(&duty).and_then(|decided| decided.get(key));
        ensure(decided == Some(&root), Invariant::PartialsSignTheDecision, || {
            format!("node {node} signed another value in {duty}")
        })
    }

    pub(crate) fn voted(&mut self, node: usize, duty: Duty, draft: &Draft) -> Verdict {
        if !matches!(draft.kind, Kind::PrePrepare | Kind::Prepare | Kind::Commit) {
            return Ok(());
        }
        let known = self.votes.entry((duty, node, draft.kind, draft.round)).or_insert(draft.value);
        ensure(*known == draft.value, Invariant::OneVotePerRound, || {
            format!("node {node} sent {:?} for two values in round {} of {duty}", draft.kind, draft.round)
        })
    }

    pub(crate) fn began(&mut self, (node, restarts): (usize, u32), duty: Duty, slot: Slot) -> Verdict {
        ensure(self.begun.insert((duty, node, restarts)), Invariant::DutiesBeginOnce, || {
            format!("node {node} began {duty} again")
        })?;
        // A peer whose clock is ahead may begin early, and this node joins it.
        ensure(duty.slot.0 <= slot.0 + 1, Invariant::DutiesBeginOnce, || {
            format!("node {node} began {duty} in slot {slot}")
        })
    }

    pub(crate) fn forget_before(&mut self, slot: u64) {
        let oldest = slot.saturating_sub(REMEMBERED_SLOTS);
        let first = Duty::new(Slot(oldest), DutyKind::Proposer);
        self.votes = self.votes.split_off(&(first, 0, Kind::PrePrepare, Round::FIRST));
        self.begun = self.begun.split_off(&(first, 0, 0));
        self.values = self.values.split_off(&first);
        self.reported.retain(|(slot, ..)| slot.0 >= oldest);
    }
}

#[cfg(test)]
mod tests {
    use eth::Epoch;

    use super::*;

    const DUTY: Duty = Duty { slot: Slot(7), kind: DutyKind::Attester };

    fn broken(verdict: Verdict) -> Option<Invariant> {
        verdict.err().map(|violation| violation.invariant)
    }

    #[test]
    fn two_decisions_without_a_permit_are_found() {
        let mut agreement = Agreement::default();
        assert_eq!(agreement.agreed(0, DUTY, Hash([1; 32])), Ok(()));
        assert_eq!(agreement.agreed(1, DUTY, Hash([1; 32])), Ok(()));
        assert_eq!(broken(agreement.agreed(2, DUTY, Hash([2; 32]))), Some(Invariant::OneDecision));
    }

    #[test]
    fn a_vote_for_unreported_checkpoints_is_found() {
        let mut agreement = Agreement::default();
        let mut data = AttestationData { slot: Slot(7), ..AttestationData::default() };
        agreement.reported(&data);
        assert_eq!(agreement.attests(0, &data), Ok(()));
        data.target.epoch = Epoch(9);
        assert_eq!(broken(agreement.attests(0, &data)), Some(Invariant::VotesHaveReportedCheckpoints));
    }
}
