//! The operators that a ceremony waits for, what ends it, and what identifies it.

use cluster::Enr;
use dkg::{
    Announcement, Cause, Change, Compatibility, Input, Output, PedersenMessage, Plan, Seed, Share,
    SignedObject, Stage,
};
use qbft::PeerIndex;

use crate::lying::falsified;
use sim::ceremony::{Simulation, cluster, new_operator};

const SILENT: PeerIndex = PeerIndex(2);
const WATCHED: PeerIndex = PeerIndex(1);

/// The operators that a node waits for when another one does not send some of its messages.
fn waits_for(mut simulation: Simulation, is_kept: impl Fn(&Output) -> bool) -> (Stage, Vec<PeerIndex>) {
    simulation.run_with(&mut |from, output| match from == SILENT && is_kept(&output) {
        true => vec![],
        false => vec![output],
    });
    let waiting = simulation.node(WATCHED).ceremony.waiting();
    (waiting.stage, waiting.peers)
}

#[test]
fn an_operator_that_keeps_its_part_of_the_keys_is_named() {
    let found = waits_for(Simulation::new(4, 1), |output| matches!(output, Output::Shares { .. }));
    assert_eq!(found, (Stage::Keys, vec![SILENT]));
    let found =
        waits_for(Simulation::with(4, 1, "pedersen"), |output| matches!(output, Output::Pedersen { .. }));
    assert_eq!(found, (Stage::Keys, vec![SILENT]));
    let found = waits_for(Simulation::with(4, 1, "pedersen"), |output| matches!(output, Output::Encode(_)));
    assert_eq!(found, (Stage::Keys, vec![SILENT]));
}

#[test]
fn an_operator_that_keeps_its_signatures_is_named() {
    let keeps = |stage: SignedObject| move |output: &Output| matches!(output, Output::Signatures { set, .. } if set.object == stage);
    assert_eq!(waits_for(Simulation::new(4, 1), keeps(SignedObject::LockHash)), (Stage::Lock, vec![SILENT]));
    let deposits = waits_for(Simulation::new(4, 1), keeps(SignedObject::Deposits(1)));
    assert_eq!(deposits, (Stage::Deposits, vec![SILENT]));
    let registrations = waits_for(Simulation::new(4, 1), keeps(SignedObject::Registrations));
    assert_eq!(registrations, (Stage::Registrations, vec![SILENT]));
}

/// Another operator may have the complete lock by then, so this one continues until it has it, too.
#[test]
fn a_peer_that_gives_up_ends_nothing_once_our_node_has_signed() {
    let mut simulation = Simulation::new(4, 1);
    while !simulation.node(WATCHED).ceremony.has_signed() {
        let (to, input) = simulation.in_flight.pop_front().expect("it comes to that");
        simulation.deliver(to, input, &mut |_, output| vec![output]);
    }
    assert_eq!(simulation.node(WATCHED).ceremony.waiting().stage, Stage::NodeSignatures);
    let gave_up = Input::GaveUp { peer: SILENT, why: "out of patience".to_owned() };
    simulation.deliver(WATCHED, gave_up, &mut |_, output| vec![output]);
    simulation.run();
    simulation.agreed();
}

/// A ledger's handover promise is withdrawn only if one was requested.
#[test]
fn a_new_cluster_that_fails_releases_no_promise() {
    let mut simulation = Simulation::new(4, 1);
    let mut released = 0;
    simulation.run_with(&mut |from, output| match output {
        Output::Signatures { to, set } if from == SILENT && set.object == SignedObject::LockHash => {
            vec![Output::Signatures { to, set: falsified(&set) }]
        }
        other => {
            released += usize::from(other == Output::WithdrawHandover);
            vec![other]
        }
    });
    let failure = simulation.node(WATCHED).failure.clone().expect("the signature is wrong");
    assert_eq!(
        (&failure.culprits[..], failure.cause),
        (&[SILENT][..], Cause::Signatures(SignedObject::LockHash))
    );
    assert_eq!(released, 0);
}

#[test]
fn a_plan_names_its_operators_and_differs_from_others() {
    let running = cluster(4, 1);
    let plans =
        |simulation: Simulation| simulation.nodes.into_iter().map(|node| node.plan).collect::<Vec<Plan>>();
    let new = new_operator(1);
    let joining = Enr::new(&new, None, None);
    let replace = Change::ReplaceOperator { leaving: PeerIndex(0), joining };
    let all = [
        plans(Simulation::defined_by(&running, "default")),
        plans(Simulation::change(&running, &[], &Change::Reshare, Compatibility::PhalanxOnly)),
        plans(Simulation::change(&running, &[new], &replace, Compatibility::PhalanxOnly)),
    ];
    for plans in &all {
        let plan = &plans[0];
        assert!(plans.iter().all(|other| other.id() == plan.id() && other.session() == plan.session()));
        for peer in plan.participants() {
            assert_eq!(plan.operator(peer).map(|operator| &operator.public_key), plan.node(peer));
        }
        assert!(plan.operator(PeerIndex(9)).is_none());
    }
    let ids = all.each_ref().map(|plans| plans[0].id());
    assert!(ids[0] != ids[1] && ids[1] != ids[2] && ids[0] != ids[2], "{ids:?}");
    // Charon binds announcements to the definition in a new ceremony, and to the old lock in a reshare.
    assert_eq!(all[0][0].session(), running.lock.definition.definition_hash);
    assert_eq!(all[1][0].session(), running.lock.lock_hash);
}

#[test]
fn secrets_are_not_printed() {
    let share = Share { validator: 3, secret: [0x5a; 32].into() };
    assert_eq!(format!("{share:?}"), "Share of validator 3");
    assert_eq!(format!("{:?}", Seed::new([0x5a; 32])), "Seed(secret)");
}

fn reshare() -> Simulation {
    Simulation::change(&cluster(4, 1), &[], &Change::Reshare, Compatibility::PhalanxOnly)
}

#[test]
fn an_operator_that_keeps_an_announcement_or_an_endorsement_is_named() {
    let endorses = |output: &Output| matches!(output, Output::Endorse { .. });
    assert_eq!(waits_for(Simulation::new(4, 1), endorses), (Stage::Keys, vec![SILENT]));
    let reports = |output: &Output| matches!(output, Output::Encode(Announcement::SignedUpTo { .. }));
    assert_eq!(waits_for(reshare(), reports), (Stage::Keys, vec![SILENT]));
    let share_keys = |output: &Output| matches!(output, Output::Pedersen { message, .. } if matches!(**message, PedersenMessage::ShareKey(_)));
    assert_eq!(waits_for(reshare(), share_keys), (Stage::Keys, vec![SILENT]));
    let keys = |output: &Output| matches!(output, Output::Encode(Announcement::FrostKeys(_)));
    assert_eq!(waits_for(Simulation::new(4, 1), keys), (Stage::Keys, vec![SILENT]));
}

/// A lock with fewer signatures would not prove that all operators have their shares.
#[test]
fn no_operator_gets_a_lock_that_one_node_has_not_signed() {
    for mut simulation in [Simulation::new(4, 1), reshare()] {
        simulation.run_with(&mut |from, output| match output {
            Output::Encode(Announcement::NodeSignature(_)) if from == SILENT => Vec::new(),
            output => vec![output],
        });
        assert!(simulation.nodes.iter().all(|node| node.made.is_none()));
        for node in simulation.nodes.iter().filter(|node| node.plan.me() != SILENT) {
            let waiting = node.ceremony.waiting();
            assert_eq!((waiting.stage, waiting.peers), (Stage::NodeSignatures, vec![SILENT]));
            assert_eq!(node.ceremony.lock(), None);
        }
    }
}

#[test]
fn a_node_waits_for_its_own_ledger() {
    let mut simulation = reshare();
    simulation.run_with(&mut |_, output| match output {
        Output::PromiseHandover(_) => Vec::new(),
        output => vec![output],
    });
    for node in &simulation.nodes {
        let waiting = node.ceremony.waiting();
        assert_eq!((waiting.stage, waiting.peers), (Stage::Lock, vec![node.plan.me()]));
    }
}

/// Operators compare these numbers (docs/protocol/wire.md 6.1 and 6.8).
#[test]
fn stages_have_the_steps_of_the_wire() {
    let all = [
        Stage::Gathering,
        Stage::Keys,
        Stage::Deposits,
        Stage::Registrations,
        Stage::Lock,
        Stage::NodeSignatures,
        Stage::Storing,
        Stage::Done,
        Stage::Leaving,
    ];
    let new = Simulation::new(4, 1).nodes[0].plan.clone();
    assert_eq!(
        all.map(|stage| (stage.step(), new.step(stage))),
        [0, 1, 2, 3, 4, 5, 6, 7, 8].map(|step| (step, step))
    );
    let without_deposits = [0, 1, 4, 5, 6, 7, 8].map(|stage: usize| all[stage]);
    let changed = reshare().nodes[0].plan.clone();
    assert_eq!(without_deposits.map(|stage| changed.step(stage)), [0, 1, 2, 3, 4, 5, 6]);
    assert_eq!(Stage::Keys.to_string(), "generating keys");
}
