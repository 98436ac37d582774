//! Nodes that are killed and restart.

use cluster::{Enr, NewCluster};
use dkg::{Ceremony, Change, Compatibility, Input, Output, Stage};
use qbft::PeerIndex;

use sim::ceremony::{Simulation, cluster, new_operator};

/// Tests one moment in so many. The simulator's ceremonies (`cargo sim -- --ceremonies`) test the others.
const STEP: usize = 5;

/// For each tested moment, runs a ceremony in which one node is killed then and restarts from its journal.
fn kill_at_moments(begin: impl Fn() -> Simulation, victim: PeerIndex, first: usize) {
    let mut whole = begin();
    whole.run();
    let moments = whole.node(victim).journal.len();
    assert!(moments > 40, "a DKG has that many moments, not {moments}");
    for moment in (first..moments).step_by(STEP) {
        let mut simulation = begin();
        while simulation.node(victim).journal.len() < moment {
            let (to, input) = simulation.in_flight.pop_front().expect("the moment comes");
            simulation.deliver(to, input, &mut |_, output| vec![output]);
        }
        simulation.restart(victim);
        simulation.run();
        let waiting: Vec<_> = simulation.nodes.iter().map(|node| node.ceremony.waiting()).collect();
        assert!(
            simulation.nodes.iter().all(|node| node.is_finished),
            "killed after input {moment}: {waiting:?}"
        );
        simulation.agreed();
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_node_killed_at_any_moment_takes_part_again() {
    kill_at_moments(|| Simulation::new(4, 1), PeerIndex(1), 1);
}

#[test]
#[ignore = "takes over five seconds"]
fn so_it_does_with_the_other_algorithm_validator_after_validator() {
    kill_at_moments(|| Simulation::with(4, 2, "pedersen"), PeerIndex(1), 2);
}

fn replace(running: &NewCluster, compatibility: Compatibility) -> Simulation {
    let new = new_operator(1);
    let change = Change::ReplaceOperator { leaving: PeerIndex(2), joining: Enr::new(&new, None, None) };
    Simulation::change(running, &[new], &change, compatibility)
}

#[test]
#[ignore = "takes over five seconds"]
fn so_does_one_that_shares_out_its_old_share() {
    let running = cluster(4, 1);
    kill_at_moments(|| replace(&running, Compatibility::PhalanxOnly), PeerIndex(1), 3);
}

#[test]
#[ignore = "takes over five seconds"]
fn so_does_one_that_joins() {
    let running = cluster(4, 2);
    kill_at_moments(|| replace(&running, Compatibility::WithCharon), PeerIndex(2), 4);
}

#[test]
#[ignore = "takes over five seconds"]
fn so_does_one_that_only_helps_before_it_leaves() {
    let running = cluster(4, 2);
    let helper = vec![PeerIndex(1)];
    let remove = Change::RemoveOperators { leaving: helper.clone(), helping: helper, threshold: None };
    kill_at_moments(
        || Simulation::change(&running, &[], &remove, Compatibility::WithCharon),
        PeerIndex(1),
        5,
    );
}

#[test]
fn a_node_killed_at_the_end_looks_for_those_who_may_still_wait_for_it() {
    let victim = PeerIndex(1);
    let mut simulation = Simulation::new(4, 1);
    while simulation.node(victim).ceremony.waiting().stage < Stage::Leaving {
        let (to, input) = simulation.in_flight.pop_front().expect("the end comes");
        simulation.deliver(to, input, &mut |_, output| vec![output]);
    }
    let node = simulation.node(victim);
    let mut ceremony = Ceremony::new(node.plan.clone(), node.seed.clone());
    let mut out = Vec::new();
    for input in node.journal.iter().cloned().chain([Input::Restarted]) {
        ceremony.step(input, &mut out);
    }
    assert!(!out.contains(&Output::Finished), "it may not have told them that it has its keys");
    // All peers have left.
    [0, 2, 3].into_iter().for_each(|peer| ceremony.step(Input::Left(PeerIndex(peer)), &mut out));
    assert!(out.contains(&Output::Finished));
}

/// It may have restarted, too, and wait for us.
#[test]
fn a_restarted_node_waits_again_for_peers_that_had_left() {
    let victim = PeerIndex(1);
    let mut simulation = Simulation::new(4, 1);
    simulation.run_with(&mut |from, output| match output {
        Output::Step(step) if from != victim && step == Stage::Leaving.step() => Vec::new(),
        output => vec![output],
    });
    let ceremony = &mut simulation.node(victim).ceremony;
    let mut out = Vec::new();
    ceremony.step(Input::Left(PeerIndex(2)), &mut out);
    assert_eq!(ceremony.waiting().peers, [0, 3].map(PeerIndex));
    ceremony.step(Input::Restarted, &mut out);
    assert_eq!(ceremony.waiting().peers, [0, 2, 3].map(PeerIndex));
    assert_eq!(out, []);
}
