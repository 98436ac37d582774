//! A few random worlds. `cargo sim` runs many.

use sim::plan::{Plan, QUIET_SLOTS};
use sim::routine_fault::RoutineFault;
use sim::run::run;

pub(crate) fn planned(seed: u64, slots: u64) -> Plan {
    let of_four = |seed: &u64| Plan::new(*seed, slots).settings.nodes == 4;
    let seed = (seed..).find(of_four).expect("most clusters are of four");
    Plan::new(seed, slots)
}

#[test]
#[ignore = "takes over five seconds"]
fn all_invariants_hold_in_random_worlds() {
    for seed in 100..112 {
        let outcome = run(&Plan::new(seed, 24), false);
        assert!(outcome.violation.is_none(), "seed {seed}: {:?}", outcome.violation);
    }
}

/// A liar's last messages exclude nodes for an epoch, and these count among the f faulty ones. In the last two worlds a node
/// that flooded the others leads a round, and only some of them accept its messages.
#[test]
#[ignore = "takes over five seconds"]
fn nodes_that_liars_excluded_count_as_faulty() {
    for seed in [20_267_600, 20_268_745, 20_270_696, 20_313_485, 20_317_783] {
        let outcome = run(&Plan::of_old_nodes(seed, 32), false);
        assert!(outcome.violation.is_none(), "seed {seed}: {:?}", outcome.violation);
    }
}

/// While its connection to the only old node is down, a node uses the fast protocol, and skips that node's round.
#[test]
fn a_mixed_cluster_may_skip_an_old_leader_whose_connection_flaps() {
    let plan = Plan::new(1, 40).only(&[1405, 1406, 1407, 1408, 1409]);
    assert!(
        matches!(plan.routine_fault, Some((RoutineFault::Flapping { .. }, _))),
        "{:?}",
        plan.routine_fault
    );
    assert_eq!(run(&plan, false).violation, None);
}

#[test]
fn three_nodes_that_lost_their_records_sign_again_after_the_gap_check() {
    let mut plan = Plan::new(428, 18).only(&[6, 10, 52, 58, 63, 66, 67, 84, 85]);
    // The attestations of epoch 0 hold the nodes back until slot 24.
    plan.end = 40;

    assert_eq!(run(&plan, false).violation, None);
}

/// In slot 38, the restarted node has checked only one of the two attesters.
#[test]
fn a_node_may_sign_for_part_of_a_decision_during_its_doppelganger_check() {
    assert_eq!(run(&Plan::new(768, 18).only(&[1]), false).violation, None);
}

#[test]
fn all_invariants_hold_with_real_signatures() {
    let mut plan = planned(5, 20);
    plan.settings.has_real_signatures = true;
    plan.settings.validators = plan.settings.validators.min(3);
    let outcome = run(&plan, false);
    assert!(outcome.violation.is_none(), "{:?}", outcome.violation);
}

#[test]
#[ignore = "takes over five seconds"]
fn faults_hit_nodes_in_many_stages() {
    let mut met = std::collections::BTreeMap::new();
    for seed in 200..212 {
        met.extend(run(&Plan::new(seed, 20), false).met);
    }
    let stages: std::collections::BTreeSet<_> = met.keys().map(|(_, stage)| *stage).collect();
    assert!(stages.len() >= 8, "{stages:?}");
}

#[test]
fn a_routine_fault_costs_no_vote() {
    let problems = [
        RoutineFault::SlowBeacon,
        RoutineFault::Restart { at_ms: 6_000 },
        RoutineFault::Flapping { at_ms: 1_000 },
        RoutineFault::SlowNetwork,
        RoutineFault::Reorganisation { at_ms: 5_000, delay_ms: 500 },
        RoutineFault::Rollback { at_ms: 6_000, ahead_ms: -8_000 },
        RoutineFault::Duplicate { at_ms: 3_000, is_older_cut_off: true },
    ];
    for (nodes, routine_fault) in
        [3, 4].into_iter().flat_map(|nodes| problems.map(|routine_fault| (nodes, routine_fault)))
    {
        let mut plan = Plan::new(1, QUIET_SLOTS + 4).only(&[]);
        (plan.settings.nodes, plan.settings.propose_every) = (nodes, 1);
        (plan.dead, plan.routine_fault) = (Vec::new(), Some((routine_fault, 2)));
        let outcome = run(&plan, false);
        assert_eq!(outcome.violation, None, "{routine_fault:?} among {nodes} nodes");
    }
}
