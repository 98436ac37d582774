//! Lost finality, changed fee recipients and suspended processes: that they happen in a world, and what they may cost.

use std::collections::BTreeSet;

use duty::Signed;
use eth::Address;
use sim::faults::Fault;
use sim::world::beacon::FEE_RECIPIENT;
use sim::world::{Settings, World, attesting};

#[test]
fn no_duty_is_missed_without_finality_or_while_the_fee_recipient_changes() {
    let new = Address([0xa1; 20]);
    let mut world = World::new(Settings {
        propose_every: 1,
        forks: "gloas@2,heze@3".parse().expect("a schedule"),
        ..Settings::default()
    });
    world.run_until(world.at(3, 5_000));
    world.inject_fault(Fault::LosesFinality, 0);
    world.inject_fault(Fault::FeeRecipient(new), 0);
    world.run_until_slot(29);
    world.assert_nothing_missed(1..28);

    let paid_in = |epoch: u64| -> BTreeSet<Address> {
        let blocks = world.nodes[0].blocks.iter().filter(|block| block.slot().0 / 8 == epoch);
        blocks.map(|block| block.proposal().fee_recipient()).collect()
    };
    assert_eq!([paid_in(2), paid_in(3)], [[FEE_RECIPIENT, new].into(), [new].into()]);
    let sent = world.nodes[0].sent_partials.iter().flat_map(|(_, set)| set.partials.values());
    let votes = sent.filter_map(|partial| match partial.signed {
        Signed::Attestation { data, .. } => Some((data.source.epoch.0, data.target.epoch.0)),
        _ => None,
    });
    assert_eq!(votes.collect::<BTreeSet<_>>(), [(0, 0), (0, 1), (0, 2), (0, 3)].into());
}

#[test]
fn a_suspended_node_costs_no_vote_and_takes_part_again_afterwards() {
    let mut world = World::new(Settings::default());
    world.run_until(world.at(2, 2_250));
    world.inject_fault(Fault::Suspended(140_000), 1);
    world.run_until_slot(13);
    assert!((3..13).all(|slot| !world.has_signed(1, attesting(slot))));
    world.run_until_slot(17);
    assert!(world.has_signed(1, attesting(15)));
    world.assert_no_vote_missed(1..16);
}
