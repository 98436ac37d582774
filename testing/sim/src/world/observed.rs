//! The duties of a cluster, what its nodes did, and the invariants at the end of a world.

use std::collections::BTreeSet;
use std::ops::Range;

use cluster::GroupKey;
use duty::{Assignment, Duty, DutyKind, EngineEvent, Reason, Signed, Time};
use eth::{AttestationData, Root, Slot};
use qbft::PeerIndex;

use super::beacon::Beacon;
use super::{Node, World, attesting};
use crate::checker::{Invariant, Verdict, ensure};
use crate::routine_fault::RoutineFault;

impl World {
    pub fn assert_nothing_missed(&self, slots: Range<u64>) {
        self.expect_to_hold(self.check_everything(slots));
    }

    /// The same without duties that depend on selection proofs.
    pub fn assert_no_vote_missed(&self, slots: Range<u64>) {
        self.expect_to_hold(self.check_votes(slots));
    }

    fn expect_to_hold(&self, verdict: Verdict) {
        if let Err(violation) = verdict {
            panic!("seed {}: {violation}", self.settings.seed);
        }
    }

    pub(crate) fn check_everything(&self, slots: Range<u64>) -> Verdict {
        self.expected(slots)
            .into_iter()
            .try_for_each(|(duty, assignment)| self.check_published(duty, assignment))
    }

    pub(crate) fn check_votes(&self, slots: Range<u64>) -> Verdict {
        // Preferences are signed slots before.
        let is_vote = |duty: &Duty| {
            use DutyKind::{Aggregator, ProposerPreferences, SyncContribution};
            !matches!(duty.kind, Aggregator | SyncContribution | ProposerPreferences)
        };
        let votes = self.expected(slots).into_iter().filter(|(duty, _)| is_vote(duty));
        votes.into_iter().try_for_each(|(duty, assignment)| self.check_published(duty, assignment))
    }

    /// With liars: every attestation is published, and decided by every honest node. Liars cannot delay it for an epoch. They can delay
    /// duties that have only seconds.
    pub(crate) fn check_attestations(&self, slots: Range<u64>) -> Verdict {
        let expected = self.expected(slots).into_iter().filter(|(duty, _)| duty.kind == DutyKind::Attester);
        let honest = |node: &usize| self.nodes[*node].engine.is_some() && self.is_honest(*node);
        for (duty, assignment) in
            expected.filter(|(duty, assignment)| !self.has_voted_elsewhere(*duty, *assignment))
        {
            self.check_published(duty, assignment)?;
            for node in (0..self.nodes.len()).filter(honest) {
                ensure(self.decided_in(node, duty).is_some(), Invariant::EveryNodeDecides, || {
                    format!("node {node} has not decided {duty}")
                })?;
                self.check_completed(node, duty, assignment)?;
            }
        }
        Ok(())
    }

    /// Every running node has completed every vote and block of these slots by itself.
    pub(crate) fn check_completions(&self, slots: Range<u64>) -> Verdict {
        let is_validated = |duty: &Duty| duty.kind.is_slashable() || duty.kind == DutyKind::SyncMessage;
        let expected = self.expected(slots).into_iter().filter(|(duty, _)| is_validated(duty));
        for (duty, assignment) in
            expected.filter(|(duty, assignment)| !self.has_voted_elsewhere(*duty, *assignment))
        {
            self.able_nodes(duty).try_for_each(|node| self.check_completed(node, duty, assignment))?;
        }
        Ok(())
    }

    fn check_completed(&self, node: usize, duty: Duty, assignment: Assignment) -> Verdict {
        // Only the node that holds the payload can publish the block. The others must learn that it has.
        let is_reported = |event: &EngineEvent| matches!(event, EngineEvent::Over(report) if report.duty == duty && report.missed.is_none());
        let is_left_to_builder = duty.kind == DutyKind::Proposer
            && !self.chain.is_gloas(duty.slot)
            && self.builder_of(duty.slot).is_some_and(|builder| builder != node);
        let is_done = match is_left_to_builder {
            true => self.when(node, is_reported).is_some() || self.has_lost_its_builder(duty),
            false => self.checks.has_published(node, duty, assignment) || self.has_lost_its_builder(duty),
        };
        ensure(is_done, Invariant::EveryNodeCompletesEveryVote, || {
            format!("node {node} has not published {duty} of {assignment:?}")
        })
    }

    /// The running nodes, without one whose problem keeps it from taking part in the duty.
    fn able_nodes(&self, duty: Duty) -> impl Iterator<Item = usize> + '_ {
        // A leader blinds its block while an old node is disconnected, and that node never learns of it.
        let leaves_old_nodes_out = duty.kind == DutyKind::Proposer
            && self.is_payload_held(duty.slot)
            && self.routine_fault.is_some_and(|(routine_fault, _)| routine_fault.breaks_connections());
        let is_away = |node: &usize| {
            self.routine_fault.is_some_and(|(routine_fault, of)| {
                routine_fault.takes_node_away() && of == self.nodes[*node].peer
            })
        };
        (0..self.nodes.len())
            .filter(move |node| self.nodes[*node].engine.is_some() && !is_away(node))
            .filter(move |node| !leaves_old_nodes_out || self.speaks_fast(*node))
    }

    /// Whether a node started with too few peers that had been there for long: it votes from the next epoch on.
    pub fn has_waiting_node(&self) -> bool {
        let mut engines = self.nodes.iter().filter_map(|node| node.engine.as_ref());
        engines.any(|engine| engine.holds().withholds().is_some())
    }

    /// Whether the validator voted in another slot of the epoch, while nodes knew other duties. It cannot vote again.
    pub(crate) fn has_voted_elsewhere(&self, duty: Duty, assignment: Assignment) -> bool {
        let epoch = self.spec.epoch_of(duty.slot);
        duty.kind == DutyKind::Attester && self.checks.has_voted_otherwise(duty, assignment, epoch)
    }

    /// Whether the duty needs a payload whose only holder has crashed in the slot.
    fn has_lost_its_builder(&self, duty: Duty) -> bool {
        let needs_payload =
            if self.chain.is_gloas(duty.slot) { DutyKind::Payload } else { DutyKind::Proposer };
        duty.kind == needs_payload
            && self.builder_of(duty.slot).is_some_and(|builder| self.has_crashed_in(builder, duty.slot))
    }

    fn check_published(&self, duty: Duty, assignment: Assignment) -> Verdict {
        let is_done = self.checks.is_published(duty, assignment)
            || self.has_voted_elsewhere(duty, assignment)
            || self.has_lost_its_builder(duty);
        ensure(is_done, Invariant::EveryDutyIsPublished, || {
            let reports = self.nodes.iter().flat_map(|node| &node.events);
            let whys = reports.filter_map(|(_, event)| match event {
                EngineEvent::Over(report) if report.duty == duty && report.key == assignment.key => {
                    report.missed
                }
                _ => None,
            });
            let whys = whys.map(Reason::code).collect::<Vec<_>>();
            format!("{duty} of {assignment:?} was missed: {whys:?}")
        })
    }

    /// Every running node decided every vote and block of these slots, in the first round whose leader runs and has a value in
    /// time.
    pub(crate) fn check_decisions(&self, slots: Range<u64>) -> Verdict {
        let is_agreed_on = |duty: &Duty| duty.kind.is_slashable();
        let expected = self
            .expected(slots)
            .into_iter()
            .filter(|(duty, assignment)| !self.has_voted_elsewhere(*duty, *assignment));
        let duties: BTreeSet<Duty> =
            expected.into_iter().map(|(duty, _)| duty).filter(is_agreed_on).collect();
        for duty in duties {
            let most = self.latest_round(duty);
            for node in self.able_nodes(duty) {
                let round = self.decided_in(node, duty);
                ensure(round.is_some(), Invariant::EveryNodeDecides, || {
                    format!("node {node} has not decided {duty}")
                })?;
                let is_in_time =
                    most.is_none_or(|most| round <= Some(most) || self.is_skipped_in_time(node, duty, most));
                ensure(is_in_time, Invariant::DecidedByTheFirstAbleLeader, || {
                    format!("node {node} decided {duty} in round {round:?}, not by round {most:?}")
                })?;
            }
        }
        Ok(())
    }

    /// Whether a node that skips rounds decided before the timer alone would have ended `round`. With skipping, the round number says
    /// nothing about the time.
    ///
    /// With a routine fault, the round may take twice as long, as it may under the old rules. A slow node's vote may then just miss a round
    /// that is being skipped, and the next round takes five network delays.
    fn is_skipped_in_time(&self, node: usize, duty: Duty, round: u64) -> bool {
        let (due_ns, extra_ms) = match duty.kind {
            DutyKind::Proposer => (0, 500),
            _ => (self.spec.attestation_due_ns(duty.slot), 0),
        };
        let plain_ms = 1_000 * round as i64 + extra_ms;
        let length_ms =
            if self.routine_fault.is_some() { 2 * plain_ms + 5 * self.settings.delay_ms.1 } else { plain_ms };
        let end = Time(self.at(duty.slot.0, length_ms).0 + due_ns);
        let decided =
            self.when(node, |event| matches!(event, EngineEvent::Decided { duty: of, .. } if *of == duty));
        self.may_skip_rounds() && decided.is_some_and(|at| at <= end)
    }

    /// Whether a node is at times connected to no old peer. That is also so if the only old node is at one end of a flapping connection.
    fn may_skip_rounds(&self) -> bool {
        let is_old = |node: &usize| self.nodes[*node].engine.is_some() && !self.speaks_fast(*node);
        let old: Vec<usize> = (0..self.nodes.len()).filter(is_old).collect();
        match (&old[..], self.routine_fault) {
            ([old], Some((RoutineFault::Flapping { .. }, node))) => {
                [node, (node + 1) % self.settings.nodes].contains(old)
            }
            _ => old.is_empty(),
        }
    }

    /// The latest round that may decide the duty. None if that depends on more than the leaders.
    fn latest_round(&self, duty: Duty) -> Option<u64> {
        let is_a_node_dead = self.nodes[..self.settings.nodes].iter().any(|node| node.engine.is_none());
        let late = match self.routine_fault {
            // Nodes learn duties late, and values later.
            Some((RoutineFault::Reorganisation { .. }, _)) => return None,
            // There is no quorum without the slow node, and a vote may begin a second before its first round ends.
            Some(_) if is_a_node_dead && duty.kind != DutyKind::Proposer => return None,
            routine_fault => {
                routine_fault.filter(|(routine_fault, _)| routine_fault.delays_leader()).map(|(_, node)| node)
            }
        };
        // A leader that only some nodes accept costs two rounds: these nodes wait longer in its round, and the others have then left
        // the next.
        let half_received = self.checks.excluded.iter().filter(|node| self.nodes[**node].engine.is_some());
        let is_able = |round: &u64| {
            let leader = super::leader(duty, *round, self.settings.nodes);
            let is_running = self.nodes[leader].engine.is_some();
            is_running && late != Some(leader) && !self.checks.excluded.contains(&leader)
        };
        (1..).find(is_able).map(|round| round + half_received.count() as u64)
    }

    pub fn expected(&self, slots: Range<u64>) -> Vec<(Duty, Assignment)> {
        let mut expected = Vec::new();
        for slot in slots.map(Slot) {
            let mut expect = |kind, assignments: Vec<Assignment>| {
                expected
                    .extend(assignments.into_iter().map(|assignment| (Duty::new(slot, kind), assignment)));
            };
            let assignments = |duties: Vec<eth::AttesterDuty>| {
                duties.iter().map(|duty| GroupKey(duty.pubkey).into()).collect()
            };
            expect(DutyKind::Attester, assignments(self.chain.attesters(slot)));
            let proposer = self.chain.proposer(slot).filter(|_| slot.0 > 0);
            expect(DutyKind::Proposer, proposer.iter().map(|proposer| proposer.key.into()).collect());
            expect(DutyKind::Aggregator, assignments(self.chain.aggregators(slot)));
            let members = self.chain.signing_members(slot);
            expect(DutyKind::SyncMessage, members.iter().map(|member| member.key.into()).collect());
            let contributors = self.chain.contributors(slot);
            expect(
                DutyKind::SyncContribution,
                contributors.into_iter().map(|(assignment, _)| assignment).collect(),
            );
            let members = self.chain.payload_members(slot);
            expect(DutyKind::PayloadAttestation, members.iter().map(|member| member.key.into()).collect());
            let proposer = proposer.filter(|_| self.chain.is_gloas(slot));
            for kind in [DutyKind::Payload, DutyKind::ProposerPreferences] {
                expect(kind, proposer.iter().map(|proposer| proposer.key.into()).collect());
            }
        }
        expected
    }

    /// Asserts that every validator client request got a response.
    pub fn assert_nobody_waits(&self) {
        self.expect_to_hold(self.check_nobody_waits());
    }

    pub(crate) fn check_nobody_waits(&self) -> Verdict {
        let long_ago = Time(self.now.0 - 3 * self.spec.slot_duration_ns());
        let requested = self.nodes.iter().flat_map(|node| node.actions.values());
        for (since, what) in requested {
            ensure(*since > long_ago, Invariant::EveryRequestGetsResponse, || {
                format!("{what:?} waits since {since:?}")
            })?;
        }
        Ok(())
    }

    pub fn decided_in(&self, node: usize, duty: Duty) -> Option<u64> {
        self.nodes[node].events.iter().find_map(|(_, event)| match event {
            EngineEvent::Decided { duty: decided, round, .. } if *decided == duty => Some(round.number()),
            _ => None,
        })
    }

    /// Returns the time of the node's first event that matches `fits`.
    pub fn when(&self, node: usize, fits: impl Fn(&EngineEvent) -> bool) -> Option<Time> {
        self.nodes[node].events.iter().find(|(_, event)| fits(event)).map(|(at, _)| *at)
    }

    pub fn has_signed(&self, node: usize, duty: Duty) -> bool {
        self.nodes[node].sent_partials.iter().any(|(_, set)| set.duty == duty)
    }

    /// What the cluster has attested to in the slot, if it has published that.
    pub fn vote_in(&self, slot: u64) -> Option<AttestationData> {
        self.checks.published_assignments(attesting(slot)).first()?;
        let honest = self.nodes.iter().filter(|node| node.program.is_none());
        honest.filter_map(|node| node.memory.attested.get(&Slot(slot))).next().copied()
    }

    /// Returns the slots in which honest nodes requested a permit for checkpoints of the invalid fork, each with the node.
    pub fn invalid_permits(&self) -> Vec<(u64, usize)> {
        let is_invalid = |node: &Node, slot: Slot, root: Root| {
            let misled = self.chain.attestation_data(slot, &Beacon { is_misled: true, ..Beacon::default() });
            let signed = Signed::Attestation { data: misled, validator: None, committee: Default::default() };
            // A liar may have proposed another head with these checkpoints.
            let shown =
                node.memory.attested.get(&slot).is_some_and(|data| self.chain.is_invalid(data.target));
            shown || (self.chain.is_invalid(misled.target) && signed.signing_root(&self.spec) == root)
        };
        let mut all = Vec::new();
        for (number, node) in self.nodes.iter().enumerate().filter(|(number, _)| self.is_honest(*number)) {
            let votes = node.endpoints.permits.iter().filter(|(duty, _)| duty.kind == DutyKind::Attester);
            let invalid = votes.filter(|(duty, root)| is_invalid(node, duty.slot, *root));
            all.extend(invalid.map(|(duty, _)| (duty.slot.0, number)));
        }
        all
    }

    pub fn refused(&self, node: usize, duty: Duty) -> Vec<Reason> {
        let reason = |(_, event): &(Time, EngineEvent)| match event {
            EngineEvent::ValueRefused { duty: refused, reason, .. } if *refused == duty => Some(*reason),
            _ => None,
        };
        self.nodes[node].events.iter().filter_map(reason).collect()
    }

    pub fn faults(&self, node: usize) -> Vec<(PeerIndex, duty::DutyFault)> {
        let fault = |(_, event): &(Time, EngineEvent)| match event {
            EngineEvent::Fault { peer, why, .. } => Some((*peer, *why)),
            _ => None,
        };
        self.nodes[node].events.iter().filter_map(fault).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::lies::Lie;
    use crate::world::{Settings, leader, proposing};

    fn broken(verdict: Verdict) -> Option<Invariant> {
        verdict.err().map(|violation| violation.invariant)
    }

    #[test]
    fn a_node_that_completes_nothing_is_found() {
        let mut world = World::new(Settings::default());
        world.nodes[2].workers_are_lost = true;
        world.run_until_slot(9);
        assert_eq!(world.check_votes(2..7), Ok(()));
        assert_eq!(broken(world.check_completions(2..7)), Some(Invariant::EveryNodeCompletesEveryVote));
    }

    #[test]
    fn a_lost_round_of_a_running_leader_is_found() {
        let mut world = World::new(Settings { propose_every: 1, ..Settings::default() });
        world.run_until_slot(7);
        assert_eq!(world.check_decisions(2..6), Ok(()));
        let silent = leader(proposing(7), 1, 4);
        world.nodes[silent].lie = Some(Lie::Silence);
        world.run_until_slot(9);
        assert_eq!(broken(world.check_decisions(7..8)), Some(Invariant::DecidedByTheFirstAbleLeader));
        world.crash(silent);
        assert_eq!(world.check_decisions(7..8), Ok(()), "a dead leader may lose its round");
    }

    #[test]
    fn a_ledger_that_lacks_signatures_seen_by_peers_is_found() {
        let mut world = World::new(Settings { propose_every: 1, ..Settings::default() });
        world.run_until_slot(9);
        let copy = world.backup(2);
        world.crash(2);
        world.start(2);
        world.run_until_slot(12);
        // The node has already queried its peers, so it does not detect the rollback.
        world.checks.rolled_back.insert(2);
        world.restore(2, copy);
        let verdict = world.try_run_until(world.at(14, 0));
        assert_eq!(broken(verdict), Some(Invariant::LedgerHasEverySignature));
    }
}
