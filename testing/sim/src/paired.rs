//! Paired worlds: one plan under the old rules and under the new. What completes under the old must complete under the new, but for the
//! exceptions that docs/protocol/fast-protocol.md names.
//!
//! The two worlds send other messages at other times, so chance is kept out of the comparison in three ways. Faults begin and end between
//! slots, and no message is lost at random. Heads, requests of clients and the delays of links are the same in both. And a duty counts as
//! lost only if the remaining random choices do not matter: the old rules complete it with each of several streams, the new with none.
//!
//! A liar does other things under other rules. A duty that the old rules complete only with the help of liars was theirs to deny.

use std::collections::{BTreeMap, BTreeSet};

use duty::{Assignment, ConsensusRules, Duty, DutyKind, EngineEvent, Reason, Time};
use eth::{Epoch, Slot};
use qbft::Kind;

use crate::byzantine::Liar;
use crate::checker::Violation;
use crate::faults::Fault;
use crate::plan::{Plan, Planned, QUIET_SLOTS};
use crate::world::fake::Random;
use crate::world::{World, attesting, proposing};

const SLOTS: u64 = 12;

/// The slots after them, in which attestations and aggregates may still complete.
const LAST_SLOTS: u64 = 9;

const BEFORE_SLOT_MS: i64 = 500;

/// The random streams with which a difference must repeat.
const STREAMS: u64 = 4;

/// The one-way delay above which a network link counts as slow. A round trip then exceeds the first timeout.
const SLOW_LINE_MS: i64 = 500;

/// A block that is decided later in its slot had a slow leader.
const SLOW_BLOCK_MS: i64 = 2_000;

/// How a duty of a validator differs between the two worlds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Difference {
    /// It completes under both rules.
    None,
    /// It completes only under the new rules.
    Gained,
    /// Whether it completes depends on the random stream, or the new rules decide it before a fault ends.
    Chance,
    /// The old rules do not complete it either if the liars are silent.
    LiarsHelped,
    /// A quorum has prepared a value whose checkpoints f + 1 nodes refuse.
    CheckpointsRefused,
    /// The node that holds the payload of the block cannot publish it.
    BuilderFailed,
    /// A liar has led a round of a duty that has only seconds.
    LiarLed,
    /// The network links were slower than the timeout. This never excuses a missed attestation.
    SlowLines,
    /// The old rules have waited for a slow leader's block, and the new ones have decided none.
    SlowLeader,
    /// The honest nodes complete the duty only after the faults have ended, also under the old rules. Or it is the aggregate of an
    /// attestation that lacked working nodes.
    Outage,
    /// It completes only under the old rules, and no exception applies.
    Lost,
}

#[derive(Debug, Default)]
pub struct Comparison {
    pub counts: BTreeMap<Difference, u64>,
    pub lost: BTreeSet<Duty>,
}

/// The plan of a seed under the new rules: 4 to 13 nodes, of which one to f lie all the time. The seed selects the kind of liar.
pub fn plan(seed: u64) -> Plan {
    let mut plan = Plan::of_single_beacon_nodes(seed, SLOTS + QUIET_SLOTS);
    let mut random = Random::new(seed ^ 0x0a17_ed00);
    let settings = &mut plan.settings;
    (settings.nodes, settings.rules) = (settings.nodes.max(4), ConsensusRules::FAST);
    (settings.most_liars, settings.is_observed, settings.split_keys) =
        (qbft::faults(settings.nodes), true, None);
    (settings.uplink_mbit, settings.propose_every) = (None, settings.propose_every.clamp(1, 2));
    // The run is too short for a later fork.
    if let (last, Epoch(1..)) = settings.forks.last() {
        settings.forks = settings.forks.with(last, Epoch(1));
    }
    let liars: Vec<Liar> = Liar::ALL.into_iter().chain(Liar::FAST).collect();
    let liar = liars.get(seed as usize % (liars.len() + 1)).map(|liar| Fault::Corrupt(*liar));
    let corruptions = (0..=random.below(settings.most_liars)).filter_map(|_| {
        Some(Planned { number: 0, at: Time(0), node: random.below(settings.nodes), fault: liar? })
    });
    let mut faults: Vec<Planned> = corruptions.collect();
    // One fault in a slot leaves duties to complete. More would leave nothing to compare.
    let mut by_slot = BTreeMap::new();
    for planned in &plan.faults {
        let fault = match planned.fault {
            Fault::CrashBetween(_) => Fault::Crash,
            Fault::Network { delay_ms, .. } => Fault::Network { delay_ms, duplicated: 0, lost: 0 },
            other => other,
        };
        let slot = planned.at.0 / 12_000_000_000 + 1;
        by_slot
            .insert(slot, Planned { at: Time(0).plus_ms(slot * 12_000 - BEFORE_SLOT_MS), fault, ..*planned });
    }
    faults.extend(
        by_slot
            .into_values()
            .filter(|planned| planned.at < Time(0).plus_ms(SLOTS as i64 * 12_000 - BEFORE_SLOT_MS)),
    );
    faults.iter_mut().enumerate().for_each(|(number, planned)| planned.number = number);
    plan.faults = faults;
    plan
}

/// A world that has run to its end, and the nodes that could not publish in each slot.
pub struct Finished {
    pub world: World,
    unable: BTreeSet<(u64, usize)>,
    slots_with_slow_lines: BTreeSet<u64>,
    published_during_faults: BTreeSet<(Duty, Assignment)>,
}

/// Runs the plan under these rules, with one of the random streams. Under the old rules a change of the release is a plain restart.
///
/// # Errors
/// [`Violation`]: the broken invariant.
pub fn run(plan: &Plan, rules: ConsensusRules, stream: u64, keep_lines: bool) -> Result<Finished, Violation> {
    let mut settings = plan.settings.clone();
    (settings.rules, settings.paired) = (rules, Some(stream));
    let (mut world, mut unable) = (World::new(settings), BTreeSet::new());
    if keep_lines {
        world.log.keep_lines();
    }
    let (mut faults, mut slots_with_slow_lines) = (plan.faults.iter().peekable(), BTreeSet::new());
    for slot in 0..SLOTS {
        while let Some(Planned { at, node, fault, .. }) =
            faults.next_if(|planned| planned.at <= world.at(slot, 0))
        {
            world.try_run_until(*at)?;
            world.log.remark(world.now, &format!("node {node}: {fault:?}"));
            match fault {
                Fault::OtherRelease if rules == ConsensusRules::CHARON => {
                    _ = world.inject_fault(Fault::Crash, *node) && world.inject_fault(Fault::Start, *node);
                }
                _ => _ = world.inject_fault(*fault, *node),
            }
        }
        slots_with_slow_lines.extend((world.settings.delay_ms.1 > SLOW_LINE_MS).then_some(slot));
        for ms in [0, 5_000] {
            world.try_run_until(world.at(slot, ms))?;
            unable.extend(
                (0..world.nodes.len()).filter(|node| !world.can_publish(*node)).map(|node| (slot, node)),
            );
        }
    }
    world.try_run_until(world.at(SLOTS, -BEFORE_SLOT_MS))?;
    let published_during_faults = world.checks.all_published().collect();
    world.end_faults(&[]);
    world.try_run_until(world.at(SLOTS + LAST_SLOTS, 0))?;
    Ok(Finished { world, unable, slots_with_slow_lines, published_during_faults })
}

/// Runs the plan under both rules, and compares what completes.
///
/// # Errors
/// [`Violation`]: an invariant that breaks in one of the worlds.
pub fn compare(plan: &Plan) -> Result<Comparison, Violation> {
    let pair = |stream| {
        Ok((
            run(plan, ConsensusRules::CHARON, stream, false)?,
            run(plan, ConsensusRules::FAST, stream, false)?,
        ))
    };
    let (old, new) = pair(0)?;
    let mut differences: BTreeMap<(Duty, Assignment), Difference> = BTreeMap::new();
    differences.extend(
        new.published()
            .filter(|(duty, assignment)| !old.has_done(*duty, *assignment))
            .map(|one| (one, Difference::Gained)),
    );
    differences.extend(
        old.published().map(|(duty, assignment)| ((duty, assignment), new.explain(&old, duty, assignment))),
    );
    let mut rare_exceptions = BTreeMap::new();
    if differences.values().any(|difference| *difference == Difference::Lost) {
        let unaided = run(&with_silent_liars(plan), ConsensusRules::CHARON, 0, false)?;
        for ((duty, assignment), difference) in &mut differences {
            if *difference == Difference::Lost && !unaided.has_done(*duty, *assignment) {
                *difference = Difference::LiarsHelped;
            }
            rare_exceptions.extend(
                new.rare_exception(&unaided, *duty, *assignment).map(|why| ((*duty, *assignment), why)),
            );
        }
    }
    for stream in 1..STREAMS {
        if !differences.values().any(|difference| *difference == Difference::Lost) {
            break;
        }
        let (old, new) = pair(stream)?;
        for ((duty, assignment), difference) in
            differences.iter_mut().filter(|(_, one)| **one == Difference::Lost)
        {
            if !old.has_done(*duty, *assignment) || new.explain(&old, *duty, *assignment) != Difference::Lost
            {
                *difference = Difference::Chance;
            }
        }
    }
    let mut comparison = Comparison::default();
    for ((duty, assignment), difference) in differences {
        // These come last, so that they count only what nothing else explains.
        let rare = rare_exceptions.remove(&(duty, assignment)).filter(|_| difference == Difference::Lost);
        let difference = rare.unwrap_or(difference);
        *comparison.counts.entry(difference).or_default() += 1;
        comparison.lost.extend((difference == Difference::Lost).then_some(duty));
    }
    Ok(comparison)
}

fn with_silent_liars(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    let lies =
        plan.faults.iter_mut().filter(|planned| matches!(planned.fault, Fault::Corrupt(_) | Fault::Lie(_)));
    lies.for_each(|planned| planned.fault = Fault::Corrupt(Liar::Silent));
    plan
}

impl Finished {
    fn published(&self) -> impl Iterator<Item = (Duty, Assignment)> {
        // An envelope is of no use without its block.
        let is_of_use =
            |duty: Duty| duty.kind != DutyKind::Payload || self.world.is_on_chain(proposing(duty.slot.0));
        self.world.checks.all_published().filter(move |(duty, _)| duty.slot.0 < SLOTS && is_of_use(*duty))
    }

    /// A validator attests once in an epoch, in whichever slot.
    fn has_done(&self, duty: Duty, assignment: Assignment) -> bool {
        let world = &self.world;
        world.checks.is_published(duty, assignment) || world.has_voted_elsewhere(duty, assignment)
    }

    /// When the first honest node decided the duty.
    fn decided_at(&self, duty: Duty) -> Option<Time> {
        let is_decision =
            |event: &EngineEvent| matches!(event, EngineEvent::Decided { duty: of, .. } if *of == duty);
        let honest = (0..self.world.nodes.len()).filter(|node| !self.is_liar(*node));
        honest.filter_map(|node| self.world.when(node, is_decision)).min()
    }

    fn changes_before_decision(&self, duty: Duty) -> Option<i64> {
        Some(self.decided_at(duty)?.plus_ms(BEFORE_SLOT_MS).0 / self.world.spec.slot_duration_ns())
    }

    /// The exception that would apply if the duty were lost. `unaided` has the old rules, and silent liars.
    fn rare_exception(&self, unaided: &Finished, duty: Duty, assignment: Assignment) -> Option<Difference> {
        let is_slow = |at: Time| at > self.world.at(duty.slot.0, SLOW_BLOCK_MS);
        match duty.kind {
            _ if !unaided.published_during_faults.contains(&(duty, assignment)) => Some(Difference::Outage),
            DutyKind::Attester => None,
            DutyKind::Aggregator if self.has_waited_out_an_outage(unaided, duty.slot) => {
                Some(Difference::Outage)
            }
            _ if self.slots_with_slow_lines.contains(&duty.slot.0) => Some(Difference::SlowLines),
            DutyKind::Proposer if self.decided_at(duty).is_none() => {
                unaided.decided_at(duty).is_some_and(is_slow).then_some(Difference::SlowLeader)
            }
            _ => None,
        }
    }

    /// Whether the old rules had no quorum for the slot's attestation until aggregates were due, and these had none until the faults ended.
    fn has_waited_out_an_outage(&self, unaided: &Finished, slot: Slot) -> bool {
        let (attestation, spec) = (attesting(slot.0), &self.world.spec);
        let due = Time(spec.slot_start_ns(slot) + spec.aggregate_due_ns(slot));
        unaided.decided_at(attestation).is_some_and(|at| at > due)
            && self.published_during_faults.iter().all(|(published, _)| *published != attestation)
    }

    /// What has become of a duty that the old rules have completed. A duty shares the exception of the one that it builds on.
    fn explain(&self, old: &Finished, duty: Duty, assignment: Assignment) -> Difference {
        let slot = duty.slot.0;
        let changes = self.changes_before_decision(duty).zip(old.changes_before_decision(duty));
        match duty.kind {
            _ if self.has_done(duty, assignment) || self.world.is_on_chain(duty) => Difference::None,
            // A client signs once. An earlier decision has it sign under other faults.
            _ if changes.is_some_and(|(new, old)| new < old) => Difference::Chance,
            DutyKind::Attester | DutyKind::Aggregator
                if self.is_locked_on_refused_checkpoints(attesting(slot)) =>
            {
                Difference::CheckpointsRefused
            }
            DutyKind::Proposer | DutyKind::Payload => match self.world.builder_of(duty.slot) {
                Some(builder) if self.is_liar(builder) => Difference::LiarLed,
                Some(builder) if self.unable.contains(&(slot, builder)) => Difference::BuilderFailed,
                None if self.world.is_payload_held(duty.slot) || self.has_liar_proposed(proposing(slot)) => {
                    Difference::LiarLed
                }
                _ => Difference::Lost,
            },
            // These have seconds too, and skipped rounds bring other leaders to their turn.
            DutyKind::SyncContribution | DutyKind::PayloadAttestation
                if self.changes_before_decision(duty).is_none() && self.has_liar_proposed(duty) =>
            {
                Difference::LiarLed
            }
            _ => Difference::Lost,
        }
    }

    fn is_liar(&self, node: usize) -> bool {
        self.world.checks.liars.contains(&self.world.nodes[node].peer)
    }

    fn has_liar_proposed(&self, duty: Duty) -> bool {
        let mut liars = (0..self.world.nodes.len()).filter(|node| self.is_liar(*node));
        liars.any(|liar| self.world.nodes[liar].votes.contains(&(duty, Kind::PrePrepare)))
    }

    /// Whether a node has prepared a value, and too few nodes accept its checkpoints. Liars need not vote for it again.
    fn is_locked_on_refused_checkpoints(&self, duty: Duty) -> bool {
        let world = &self.world;
        let refuses = |node: &usize| world.refused(*node, duty).contains(&Reason::CheckpointsDiffer);
        let nodes = || 0..world.settings.nodes;
        world.nodes.iter().any(|node| node.votes.contains(&(duty, Kind::Commit)))
            && nodes().any(|node| refuses(&node))
            && nodes().filter(|node| refuses(node) || self.is_liar(*node)).count()
                > qbft::faults(world.settings.nodes)
    }
}
