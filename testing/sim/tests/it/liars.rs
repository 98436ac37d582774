//! A cluster tolerates each kind of liar.

use duty::ConsensusRules;
use sim::byzantine::Liar;
use sim::checker::Invariant;
use sim::plan::QUIET_SLOTS;
use sim::run::{minimise, run};
use sim::world::{Settings, World};

use crate::worlds::planned;

fn world_with(liar: Liar, settings: Settings) -> World {
    let mut world = World::new(settings);
    world.run_until_slot(1);
    world.make_liar(2, liar);
    world
}

#[test]
#[ignore = "takes over five seconds"]
fn a_cluster_tolerates_each_liar() {
    let of_old_nodes = Liar::ALL.map(|liar| (liar, ConsensusRules::CHARON));
    let of_new_nodes = Liar::ALL.into_iter().chain(Liar::FAST).map(|liar| (liar, ConsensusRules::FAST));
    for (liar, rules) in of_old_nodes.into_iter().chain(of_new_nodes) {
        let mut world = world_with(liar, Settings { rules, propose_every: 2, ..Settings::default() });
        world.run_until_slot(12);
        // A liar can delay a block until it is too late, but votes have an epoch.
        let missed = (3..8).filter(|slot| {
            let duty = duty::Duty::new(eth::Slot(*slot), duty::DutyKind::Attester);
            world.checks.published_assignments(duty).len() < world.chain.attesters(eth::Slot(*slot)).len()
        });
        assert_eq!(missed.collect::<Vec<u64>>(), Vec::<u64>::new(), "{liar:?}, {:?}", rules.protocol);
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn an_honest_node_keeps_its_own_invariants_among_liars() {
    let partners = [Liar::Equivocator, Liar::JustificationForger, Liar::MutatingRelayer];
    for (number, first) in Liar::ALL.into_iter().enumerate() {
        // In a short sweep, the liars take turns with the partners.
        let in_turn = partners.into_iter().cycle().skip(number);
        for second in in_turn.take(sim::test_sweep::length(1, 3) as usize) {
            let mut world = world_with(first, Settings { propose_every: 1, ..Settings::default() });
            world.make_liar(1, second);
            world.make_liar(3, first);
            assert!(world.checks.has_too_many_liars());
            world.run_until_slot(10);
        }
    }
}

#[test]
fn a_broken_invariant_is_found_without_needless_faults() {
    // A cluster does not tolerate two dead nodes of four. No other fault is needed for the failure.
    let mut plan = planned(7, QUIET_SLOTS + 4);
    (plan.dead, plan.settings.most_liars) = (vec![0, 1], 0);
    let broken = run(&plan, false).violation.expect("two of four are dead");
    assert_eq!(broken.invariant, Invariant::EveryDutyIsPublished);
    let least = minimise(&plan, broken.invariant, |_| ());
    assert!(least.faults.is_empty(), "{:?}", least.faults);
}
