//! Runs a plan to its end or to the first broken invariant.

use std::any::Any;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::checker::{Invariant, Violation};
use crate::cost::{Conditions, Costs, Meter};
use crate::coverage::WorldCoverage;
use crate::plan::{Plan, QUIET_SLOTS};
use crate::routine_fault::RoutineFault;
use crate::trace::Trace;
use crate::world::{Stage, World};

/// The number of slots after the faults end in which duties may still be missed. Nodes have to reconnect, and without head events it takes
/// a few slots until they fetch their duties again.
const RECOVERY_SLOTS: u64 = 4;

/// Slots at the end whose duties may not be finished.
const LAST_SLOTS: u64 = 2;

#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The first broken invariant.
    pub violation: Option<Violation>,
    pub hash: u64,
    pub events: u64,
    pub met: BTreeMap<(&'static str, Stage), u64>,
    /// What duties cost once all faults had ended.
    pub costs: Costs,
    pub reached: WorldCoverage,
    /// The log lines, if logging was requested.
    pub lines: Vec<String>,
}

/// Runs the plan to its end, or to the first broken invariant.
pub fn run(plan: &Plan, keep_lines: bool) -> Outcome {
    let mut outcome = Outcome::default();
    let mut world = World::new(plan.settings.clone());
    if keep_lines {
        world.log.keep_lines();
    }
    let verdict = catch_unwind(AssertUnwindSafe(|| run_to_end(&mut world, plan, &mut outcome)));
    outcome.violation = verdict.unwrap_or_else(|panic| Err(panicked(panic.as_ref()))).err();
    outcome.hash = world.log.hash();
    outcome.events = world.log.events();
    outcome.lines = world.log.lines().to_vec();
    outcome.reached = world.reached;
    outcome
}

/// Runs the plan, and returns the trace of each of its validators.
///
/// # Errors
/// An invariant does not hold.
pub fn traces(plan: &Plan) -> Result<Vec<Trace>, Violation> {
    let mut world = World::new(plan.settings.clone());
    world.keep_traces();
    run_to_end(&mut world, plan, &mut Outcome::default())?;
    Ok(world.traces.unwrap_or_default().of_validators.into_values().collect())
}

thread_local! {
    /// Where this thread panicked last.
    static PLACE: Cell<Option<String>> = const { Cell::new(None) };
}

/// Stops panics from being printed. They are reported with their place, as broken invariants.
pub fn silence_panics() {
    std::panic::set_hook(Box::new(|panic| PLACE.set(panic.location().map(ToString::to_string))));
}

fn panicked(panic: &(dyn Any + Send)) -> Violation {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message");
    let place = PLACE.take().map(|place| format!(" at {place}")).unwrap_or_default();
    Violation { invariant: Invariant::NoPanic, detail: format!("a node panicked{place}: {text}") }
}

fn run_to_end(world: &mut World, plan: &Plan, outcome: &mut Outcome) -> Result<(), Violation> {
    for planned in &plan.faults {
        world.try_run_until(planned.at)?;
        let stage = world.nodes[planned.node].stage;
        if world.inject_fault(planned.fault, planned.node) {
            if !planned.fault.is_repair() {
                *outcome.met.entry((planned.fault.name(), stage)).or_default() += 1;
            }
            let text = format!("#{}: node {}: {:?}", planned.number, planned.node, planned.fault);
            world.log.remark(world.now, &text);
        }
    }
    world.try_run_until(world.at(plan.faults_end, 0))?;
    let mut dead = plan.dead.clone();
    world.limit_dead(&mut dead);
    world.log.remark(world.now, &format!("faults end; nodes {dead:?} are dead"));
    world.end_faults(&dead);
    if let Some(liar) = plan.still_lying {
        world.restart_as_liars(&dead, liar);
    }
    let mut votes = plan.recovery + RECOVERY_SLOTS..plan.end - LAST_SLOTS;
    world.try_run_until(world.at(votes.start, 0))?;
    let fault_from = votes.start;
    if world.has_waiting_node() {
        // Without finality it would wait for two epochs. In the other worlds that lost it, no duty may be missed without it.
        world.chain.last_justified = None;
        votes.start = votes.start.next_multiple_of(world.spec.slots_per_epoch);
    }
    if let Some(slot) = world.end_of_forgotten_attestation() {
        votes.start = votes.start.max(slot.0);
    }
    world.meter = Meter::of(votes.clone());
    if let Some((routine_fault, node)) = plan.routine_fault
        && world.tolerates(routine_fault, &dead)
    {
        world.run_routine_fault(routine_fault, node, fault_from..votes.end)?;
    }
    world.try_run_until(world.at(plan.end, 0))?;
    // With too many liars two values may have been decided, and duties are missed for that reason. A last lie may also arrive after
    // the faults have ended.
    let is_comparable = !world.checks.has_too_many_liars() && !world.lacks_too_many(&dead);
    // Nodes that a liar excluded are problem enough.
    if !is_comparable || world.routine_fault.is_some() && !world.checks.excluded.is_empty() {
        return Ok(());
    }
    check_recovery(world, votes)?;
    if let Some(conditions) = conditions(world, &dead) {
        outcome.costs = Costs::of_world((world.is_fast(), conditions), &world.meter);
    }
    Ok(())
}

/// The conditions after the faults, if costs can be compared there.
fn conditions(world: &World, dead: &[usize]) -> Option<Conditions> {
    match world.routine_fault.map(|(routine_fault, _)| routine_fault) {
        _ if world.has_liar() || !world.checks.excluded.is_empty() => None,
        // Since Gloas duties are due earlier, and there are more of them.
        _ if world.settings.forks != eth::LocalForks::FULU => None,
        // Several beacon nodes cost requests, and spare their node a slow one.
        _ if world.nodes.iter().any(|node| node.endpoints.setup.rules.roles.len() > 1) => None,
        None if dead.is_empty() => Some(Conditions::Healthy),
        Some(RoutineFault::SlowBeacon) if !dead.is_empty() => Some(Conditions::Weakened),
        Some(
            RoutineFault::SlowBeacon
            | RoutineFault::Restart { .. }
            | RoutineFault::Flapping { .. }
            | RoutineFault::SlowNetwork,
        ) => Some(Conditions::WithRoutineFault),
        _ => None,
    }
}

/// What must work again after the faults have ended.
fn check_recovery(world: &World, votes: Range<u64>) -> Result<(), Violation> {
    if world.has_liar() {
        world.check_attestations(votes)?;
        return world.check_nobody_waits();
    }
    world.check_votes(votes.clone())?;
    world.check_completions(votes.clone())?;
    world.check_decisions(votes.clone())?;
    if world.routine_fault.is_some() {
        return world.check_nobody_waits();
    }
    // Clients request selection proofs at the start of an epoch. Lost proofs stay missing until the next one.
    let epoch = world.spec.slots_per_epoch;
    let next_epoch = votes.start.next_multiple_of(epoch);
    assert!(QUIET_SLOTS >= epoch + RECOVERY_SLOTS + LAST_SLOTS);
    world.check_everything(next_epoch..votes.end)?;
    world.check_nobody_waits()
}

/// Most worlds that are run to find the faults that are needed for a failure.
const MAX_TRIES: usize = 200;

/// Leaves out ever smaller parts of the plan's faults, as long as the same invariant breaks. Reports how many faults are left each
/// time.
pub fn minimise(plan: &Plan, invariant: Invariant, mut progress: impl FnMut(usize)) -> Plan {
    let mut plan = plan.clone();
    let mut tries = 0;
    let mut breaks = |plan: &Plan| {
        tries += 1;
        tries <= MAX_TRIES && run(plan, false).violation.is_some_and(|found| found.invariant == invariant)
    };
    let mut part = plan.faults.len().div_ceil(2);
    while part > 0 {
        let mut start = 0;
        while start < plan.faults.len() {
            let mut fewer = plan.clone();
            fewer.faults.drain(start..(start + part).min(plan.faults.len()));
            if breaks(&fewer) {
                plan = fewer;
                progress(plan.faults.len());
            } else {
                start += part;
            }
        }
        part /= 2;
    }
    plan
}
