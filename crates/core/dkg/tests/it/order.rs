//! No operator does anything before its condition holds: all have reached the stage, the old ledger has promised, all have
//! signed.

use std::collections::BTreeSet;

use cluster::Enr;
use dkg::{Announcement, Change, Compatibility, Input, Output, SignedObject, Stage};
use eth::Epoch;
use qbft::PeerIndex;

use sim::ceremony::{Simulation, cluster, new_operator};

const LATE: PeerIndex = PeerIndex(2);

/// What an operator sends in a stage, as long as the stage before is not complete.
fn belongs_to(output: &Output) -> Option<Stage> {
    match output {
        Output::Signatures { set, .. } => Some(match set.object {
            SignedObject::Deposits(_) => Stage::Deposits,
            SignedObject::Registrations => Stage::Registrations,
            SignedObject::LockHash => Stage::Lock,
        }),
        Output::Encode(Announcement::NodeSignature(_)) => Some(Stage::NodeSignatures),
        Output::Encode(_) | Output::Shares { .. } => Some(Stage::Keys),
        Output::Store(_) => Some(Stage::Storing),
        Output::Finished => Some(Stage::Leaving),
        _ => None,
    }
}

#[test]
fn no_stage_begins_before_all_operators_have_reached_it() {
    let stages = [
        Stage::Keys,
        Stage::Deposits,
        Stage::Registrations,
        Stage::Lock,
        Stage::NodeSignatures,
        Stage::Storing,
        Stage::Done,
        Stage::Leaving,
    ];
    for stage in stages {
        let mut simulation = Simulation::new(4, 1);
        simulation.run_with(&mut |from, output| {
            let begun = belongs_to(&output).filter(|_| from != LATE);
            assert!(begun < Some(stage), "{from} begins {begun:?} while {LATE} has not reached {stage:?}");
            match output {
                Output::Step(step) if from == LATE && step >= stage.step() => Vec::new(),
                output => vec![output],
            }
        });
        for node in simulation.nodes.iter().filter(|node| node.plan.me() != LATE) {
            let waiting = node.ceremony.waiting();
            assert_eq!((waiting.stage, waiting.peers), (stage, vec![LATE]));
        }
    }
}

/// A peer that has restarted may report its earlier steps again.
#[test]
fn a_lower_step_takes_nothing_back() {
    let mut simulation = Simulation::new(4, 1);
    simulation.run_with(&mut |from, output| match output {
        Output::Step(step) if from == LATE => vec![Output::Step(step), Output::Step(0)],
        output => vec![output],
    });
    simulation.agreed();
}

fn replace() -> Simulation {
    let new = new_operator(1);
    let change = Change::ReplaceOperator { leaving: PeerIndex(0), joining: Enr::new(&new, None, None) };
    Simulation::change(&cluster(4, 1), &[new], &change, Compatibility::PhalanxOnly)
}

/// Once a lock is signed, other operators may have new shares.
#[test]
fn no_old_operator_signs_the_new_lock_before_its_ledger_has_promised_the_handover() {
    let mut simulation = replace();
    let mut promised = BTreeSet::from([PeerIndex(0)]);
    while let Some((to, input)) = simulation.in_flight.pop_front() {
        if input == Input::HandoverPromised {
            promised.insert(to);
        }
        simulation.deliver(to, input, &mut |from, output| {
            let signs =
                matches!(&output, Output::Signatures { .. } | Output::Encode(Announcement::NodeSignature(_)));
            assert!(!signs || promised.contains(&from), "{from} signs without a promise");
            vec![output]
        });
    }
    assert_eq!(promised.len(), 4);
    simulation.agreed();
}

/// The epoch follows from all reports. One that follows from some of them would differ between operators.
#[test]
fn the_last_epoch_is_unknown_until_all_old_operators_have_reported() {
    let mut simulation = replace();
    for (peer, epoch) in [(1, 1003), (2, 1005), (3, 1007)] {
        simulation.node(PeerIndex(peer)).old.sign(Epoch(epoch - 1), Epoch(epoch));
    }
    while let Some((to, input)) = simulation.in_flight.pop_front() {
        simulation.deliver(to, input, &mut |_, output| vec![output]);
        let known = simulation.node(to).ceremony.last_old_epoch();
        assert!(known.is_none_or(|last| last == Epoch(1015)), "{to} computes {known:?}");
    }
    assert_eq!(simulation.agreed()[0].last_old_epoch, Some(Epoch(1015)));
}
