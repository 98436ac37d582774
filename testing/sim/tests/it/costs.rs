//! Tests a sample of the bounds on what duties cost. A few hundred random worlds include too few similar ones to check their averages.

use eth::LocalForks;
use sim::cost::Costs;
use sim::plan::{Plan, QUIET_SLOTS};
use sim::routine_fault::RoutineFault;
use sim::run::run;

/// The number of worlds per sample. An average is only checked with at least thirty.
const WORLDS: usize = 32;

/// Runs fault-free worlds with the fast protocol whose plans match `is_chosen`, and asserts that their costs are within bounds.
fn require_usual_costs(row: &str, is_chosen: fn(&Plan) -> bool) {
    let plans = (0..100_000).map(|seed| Plan::new(seed, QUIET_SLOTS + 2).only(&[]));
    let plans = plans.filter(|plan| {
        let settings = &plan.settings;
        let is_plain =
            settings.forks == LocalForks::FULU && settings.old_nodes.is_empty() && plan.still_lying.is_none();
        is_plain && settings.rules == duty::ConsensusRules::FAST && is_chosen(plan)
    });
    let outcomes = plans.map(|plan| run(&plan, false)).inspect(|outcome| assert_eq!(outcome.violation, None));
    let mut costs = Costs::default();
    let measured = outcomes.filter(|outcome| outcome.costs.table().contains(row)).take(WORLDS);
    assert_eq!(measured.map(|outcome| costs.add(&outcome.costs)).count(), WORLDS);
    assert_eq!(costs.excesses(), Vec::<String>::new(), "\n{}", costs.table());
}

#[test]
#[ignore = "takes over five seconds"]
fn duties_of_healthy_clusters_cost_no_more_than_usual() {
    require_usual_costs("fast_healthy", |plan| plan.dead.is_empty() && plan.routine_fault.is_none());
}

#[test]
#[ignore = "takes over five seconds"]
fn duties_with_a_dead_node_and_a_slow_beacon_node_cost_no_more_than_usual() {
    require_usual_costs("fast_weakened", |plan| {
        !plan.dead.is_empty() && matches!(plan.routine_fault, Some((RoutineFault::SlowBeacon, _)))
    });
}
