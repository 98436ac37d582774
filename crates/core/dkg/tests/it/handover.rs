//! Old and new shares never sign in the same epoch (docs/decisions/0013).

use cluster::{Enr, NewCluster};
use dkg::{Announcement, Cause, Change, Compatibility, Output};
use eth::Epoch;
use qbft::{PeerIndex, faults};

use crate::lying::falsified;
use sim::ceremony::{Simulation, cluster, new_operator};

fn replace(running: &NewCluster, leaving: u8) -> Simulation {
    let new = new_operator(1);
    let joining = Enr::new(&new, None, None);
    let change = Change::ReplaceOperator { leaving: PeerIndex(leaving), joining };
    Simulation::change(running, &[new], &change, Compatibility::PhalanxOnly)
}

fn claim(simulation: &mut Simulation, liar: PeerIndex, epoch: Epoch) {
    simulation.run_with(&mut |from, output| match output {
        Output::Encode(Announcement::SignedUpTo { session, .. }) if from == liar => {
            vec![Output::Encode(Announcement::SignedUpTo { epoch, session })]
        }
        other => vec![other],
    });
}

#[test]
#[ignore = "takes over five seconds"]
fn a_liar_neither_puts_it_off_nor_brings_it_forward() {
    for nodes in [4, 7] {
        for epoch in [0, 1_000_000, u64::MAX] {
            let mut simulation = replace(&cluster(nodes, 1), 0);
            claim(&mut simulation, PeerIndex(2), Epoch(epoch));
            assert_eq!(simulation.agreed()[0].last_old_epoch, Some(Epoch(1010)));
        }
    }
}

#[test]
fn who_has_signed_later_than_that_ends_it() {
    let mut simulation = replace(&cluster(4, 1), 0);
    simulation.node(PeerIndex(1)).old.sign(Epoch(1010), Epoch(1011));
    simulation.run();
    let failure = simulation.nodes[1].failure.clone().expect("its ledger cannot promise");
    assert_eq!(failure.cause, Cause::HandoverTooLate { last: Epoch(1010), signed: Epoch(1011) });
    assert_eq!(failure.culprits, []);
    assert!(simulation.nodes.iter().all(|node| node.made.is_none()), "nobody gets shares");
}

/// No operator can have a new lock before we sign it, so the old shares may go on.
#[test]
fn a_promise_is_taken_back_when_nothing_comes_of_it() {
    let mut simulation = replace(&cluster(4, 1), 0);
    let liar = PeerIndex(2);
    simulation.run_with(&mut |from, output| match output {
        Output::Signatures { to, set } if from == liar => {
            vec![Output::Signatures { to, set: falsified(&set) }]
        }
        other => vec![other],
    });
    for node in simulation.nodes.iter().filter(|node| node.plan.me() != liar) {
        assert_eq!(node.failure.as_ref().map(|failure| &failure.culprits[..]), Some(&[liar][..]));
        assert_eq!(node.old.promised(), None);
    }
    // A node that was killed before it could withdraw the promise does so after its restart.
    let killed = PeerIndex(1);
    let promised = simulation.node(killed).old.promise_handover(Epoch(1010));
    assert_eq!(promised.expect("the disk works"), Ok(()));
    simulation.restart(killed);
    assert_eq!(simulation.node(killed).old.promised(), None);
}

/// Charon has no message for a handover, so nothing is promised.
#[test]
fn among_others_nobody_speaks_of_it() {
    let mut simulation = Simulation::change(&cluster(4, 1), &[], &Change::Reshare, Compatibility::WithCharon);
    simulation.run_with(&mut |_, output| {
        assert!(!matches!(output, Output::RequestSignedUpTo | Output::PromiseHandover(_)));
        assert!(!matches!(output, Output::Encode(Announcement::SignedUpTo { .. })));
        vec![output]
    });
    assert_eq!(simulation.agreed()[0].last_old_epoch, None);
}

/// At every moment of a change: once any operator has new shares, too few nodes would still sign with old ones after the
/// handover. The replaced node and as many liars as a cluster tolerates are counted.
#[test]
fn old_shares_are_too_few_after_the_hand_over_before_any_new_one_exists() {
    for nodes in [4, 7] {
        let running = cluster(nodes, 1);
        let old_threshold = running.lock.definition.threshold as usize;
        let mut simulation = replace(&running, 0);
        while let Some((to, input)) = simulation.in_flight.pop_front() {
            simulation.deliver(to, input, &mut |_, output| vec![output]);
            let Some(made) = simulation.nodes.iter().find_map(|node| node.made.as_ref()) else { continue };
            let handover = made.last_old_epoch.expect("new shares replace old ones");
            let old = simulation.nodes.iter().skip(1);
            let free = old.filter(|node| node.old.promised() != Some(handover)).count();
            let replaced = 1;
            assert!(free + replaced + faults(nodes.into()) < old_threshold);
        }
        simulation.agreed();
    }
}

/// The same for all sizes: at most as many operators are absent as the old threshold can spare.
#[test]
fn the_absent_and_the_lying_never_make_up_an_old_key() {
    for nodes in 3..=100usize {
        for threshold in qbft::minimum_threshold(nodes)..=nodes {
            assert!((nodes - threshold) + faults(nodes) < threshold, "{threshold} of {nodes}");
        }
    }
}
