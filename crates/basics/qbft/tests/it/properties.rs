//! Properties of every run of a cluster: agreement, validity, one message of a kind in a round, and termination.
//!
//! [`Network`] asserts the safety properties at every step. These tests choose the runs and check termination.

use std::collections::BTreeSet;

use proptest::prelude::*;
use qbft::{PeerIndex, Time, faults};

use crate::liars::Lie;
use crate::network::{Behaviour, Network, NetworkFaults, Random, Rules, some_faulty, value_of};

#[test]
fn a_fair_network_decides_the_leaders_value_in_the_first_round() {
    for peers in [1, 3, 4, 5, 6, 7, 10, 13] {
        let mut network = Network::new(peers as u64, &vec![Behaviour::Honest; peers], 5, NetworkFaults::FAIR);
        assert!(network.run_until_decided(1_000), "n = {peers}");
        let leader = network.config.leader(qbft::Round::FIRST);
        assert!(
            network
                .decisions
                .values()
                .all(|d| (d.value, d.round) == (value_of(leader.0), qbft::Round::FIRST))
        );
    }
}

#[test]
fn each_crashed_leader_costs_one_round() {
    for peers in [4, 7, 10, 13] {
        for crashed in 0..=faults(peers) {
            let leader_offset = peers as u64 - 1;
            // Peer r − 1 leads round r, so the leaders of the first rounds have crashed.
            let mut behaviours = vec![Behaviour::Honest; peers];
            behaviours[..crashed].fill(Behaviour::Crashing { at_ms: 0 });
            let mut network = Network::new(7, &behaviours, leader_offset, NetworkFaults::FAIR);
            assert!(network.run_until_decided(60_000), "n = {peers}, crashed = {crashed}");
            for decision in network.decisions.values() {
                assert_eq!(decision.round.number(), 1 + crashed as u64, "n = {peers}");
                assert!(decision.at < Time(0).plus_ms(1_000 * crashed as i64 + 500));
            }
        }
    }
}

#[test]
fn an_equivocating_first_leader_costs_no_safety_and_two_rounds_at_most() {
    for seed in 0..50 {
        let mut behaviours = [Behaviour::Honest; 4];
        behaviours[0] = Behaviour::Liar(Lie::Equivocation);
        let mut network = Network::new(seed, &behaviours, 3, NetworkFaults::FAIR);
        assert!(network.run_until_decided(60_000));
        // Its proposals double round 1 up to the end of round 2; round 3 has an honest leader.
        assert!(network.decisions.values().all(|decision| decision.round.number() <= 3));
    }
}

#[test]
fn an_honest_peer_does_not_contradict_itself_among_too_many_liars() {
    // There is no agreement if f + 1 lie, but honest peers stay consistent, and none panics.
    for seed in 0..50 {
        let mut behaviours = [Behaviour::Liar(Lie::Everything); 4];
        behaviours[seed as usize % 4] = Behaviour::Honest;
        Network::new(seed, &behaviours, seed, random_faults(&mut Random::new(seed)))
            .run_until_decided(20_000);
    }
}

#[test]
fn an_observer_learns_what_the_voters_decide() {
    for seed in 0..20 {
        let mut behaviours = [Behaviour::Honest; 4];
        behaviours[2] = Behaviour::Observer;
        let mut network = Network::new(seed, &behaviours, 3, NetworkFaults::FAIR);
        assert!(network.run_until_decided(1_000));
        assert!(network.decisions.contains_key(&PeerIndex(2)));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]

    /// Agreement, validity and termination, with crashes and network faults.
    #[test]
    fn crashes_and_storms_cost_time_only(seed: u64, peers in 4usize..=10, leader_offset in 0u64..100) {
        let random = &mut Random::new(seed);
        let network_faults = random_faults(random);
        let faulty = some_faulty(peers, random);
        let crash = |random: &mut Random| Behaviour::Crashing { at_ms: random.below(network_faults.stable_at_ms as u64) as i64 };
        let behaviours = some_peers(peers, &faulty, network_faults, crash, random);
        let mut network = Network::new(seed, &behaviours, leader_offset, network_faults);
        let decided = network.run_until_decided(300_000);
        prop_assert!(decided, "{:?}", network.rounds);
        let proposed: BTreeSet<_> = network.peers().map(|peer| value_of(peer.0)).collect();
        prop_assert!(network.decisions.values().all(|decision| proposed.contains(&decision.value)));

        // A round r that is doubled ends at 2r seconds. By then all are in one round, of which some messages may have
        // been lost; after it come at most f crashed leaders, and then an honest one.
        let together_ms = network_faults.stable_at_ms.max(2_000 * network.round_when_stable as i64);
        let end_ms = together_ms + 1_000 * (faults(peers) as i64 + 2);
        let last = network.decisions.values().map(|decision| decision.at).max();
        prop_assert!(last <= Some(Time(0).plus_ms(end_ms)), "{last:?} is after {end_ms} ms");
    }

    /// Agreement, validity and one message in a round, with liars and network faults.
    #[test]
    fn liars_never_break_agreement(seed: u64, peers in 4usize..=10, leader_offset in 0u64..100) {
        stormy_network(seed, peers, leader_offset, &[ALL_BUT_EQUIVOCATION, EQUIVOCATION].concat(), Rules::OLD)
            .run_until_decided(30_000);
    }

    /// Also termination, if lying leaders do not split the others.
    #[test]
    fn liars_and_storms_cost_time_only(seed: u64, peers in 4usize..=10, leader_offset in 0u64..100) {
        let mut network = stormy_network(seed, peers, leader_offset, ALL_BUT_EQUIVOCATION, Rules::OLD);
        let decided = network.run_until_decided(300_000);
        prop_assert!(decided, "{:?}", network.rounds);
    }

    /// Also termination, if one leader splits the others.
    ///
    /// Doubled rounds follow each other as r, 2r + 1, …, so the leader of a round r ≡ −1 mod n leads again after it. It can delay the
    /// cluster until the duty expires, and so can some pairs of liars. This is a weakness of Charon's timer, which the nodes here
    /// keep.
    #[test]
    fn an_equivocating_leader_costs_time_only(
        seed: u64, peers in 4usize..=10, leader_offset in 0u64..100, liar in 0u64..9
    ) {
        let captor = (leader_offset + peers as u64 - 1) % peers as u64;
        let liar = (captor + 1 + liar % (peers as u64 - 1)) % peers as u64;
        let random = &mut Random::new(seed);
        let network_faults = random_faults(random);
        let lie = EQUIVOCATION[random.below(2) as usize];
        let behaviours = some_peers(peers, &BTreeSet::from([liar as u8]), network_faults, |_| Behaviour::Liar(lie), random);
        let mut network = Network::new(seed, &behaviours, leader_offset, network_faults);
        let decided = network.run_until_decided(300_000);
        prop_assert!(decided, "{:?}", network.rounds);
    }
}

pub(crate) const EQUIVOCATION: &[Lie] = &[Lie::Equivocation, Lie::Everything];

pub(crate) const ALL_BUT_EQUIVOCATION: &[Lie] =
    &[Lie::Silence, Lie::NoProposal, Lie::VoteForAll, Lie::Forgery, Lie::Replay];

pub(crate) fn stormy_network(
    seed: u64,
    peers: usize,
    leader_offset: u64,
    lies: &[Lie],
    rules: Rules,
) -> Network {
    let random = &mut Random::new(seed);
    let network_faults = random_faults(random);
    let faulty = some_faulty(peers, random);
    let lie = |random: &mut Random| Behaviour::Liar(lies[random.below(lies.len() as u64) as usize]);
    let behaviours = some_peers(peers, &faulty, network_faults, lie, random);
    Network::with_rules(seed, &behaviours, leader_offset, network_faults, rules)
}

/// Random network faults, from a few lost messages to a network that loses all.
pub(crate) fn random_faults(random: &mut Random) -> NetworkFaults {
    NetworkFaults {
        stable_at_ms: 1_000 + random.below(8_000) as i64,
        loss_percent: random.below(40),
        duplicate_percent: random.below(30),
        delay_ms: 50 + random.below(1_200),
        stable_delay_ms: 50,
    }
}

/// Some faulty peers. Some honest ones are late, or have no value until the network is stable.
pub(crate) fn some_peers(
    peers: usize,
    faulty: &BTreeSet<u8>,
    network_faults: NetworkFaults,
    fault: impl Fn(&mut Random) -> Behaviour,
    random: &mut Random,
) -> Vec<Behaviour> {
    let keep = (0..peers as u8).map(|peer| match random.below(6) {
        _ if faulty.contains(&peer) => fault(random),
        0 => Behaviour::Empty,
        1 => Behaviour::Late { at_ms: random.below(network_faults.stable_at_ms as u64) as i64 },
        _ => Behaviour::Honest,
    });
    keep.collect()
}
