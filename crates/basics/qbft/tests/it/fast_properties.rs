//! The properties of whole clusters in which nodes prepare their own values and skip rounds, beside old nodes or not.
//!
//! [`Network`] asserts the safety properties at every step. These tests choose the runs and check termination.

use std::collections::BTreeSet;

use proptest::prelude::*;
use qbft::{Time, faults};

use crate::liars::Lie;
use crate::network::{Behaviour, Network, NetworkFaults, Random, Rules};
use crate::properties::{ALL_BUT_EQUIVOCATION, EQUIVOCATION, random_faults, some_peers, stormy_network};

/// Enough for a round in a stable network.
const TIMEOUT_MS: i64 = 400;

/// The longest delay of a message or a verdict in a fair network.
const DELAY_MS: i64 = NetworkFaults::FAIR.stable_delay_ms as i64;

const FAST: Rules = Rules { fast_peers: u8::MAX, timeout_ms: Some(TIMEOUT_MS as u64), views: u8::MAX };

/// The rounds of the decisions in a fair network, in which peer r − 1 leads round r. All must have decided by `end_ms`.
fn rounds_decided(seed: u64, behaviours: &[Behaviour], views: u8, end_ms: i64) -> BTreeSet<u64> {
    let leader_offset = behaviours.len() as u64 - 1;
    let mut network =
        Network::with_rules(seed, behaviours, leader_offset, NetworkFaults::FAIR, Rules { views, ..FAST });
    assert!(network.run_until_decided(60_000), "{behaviours:?}");
    assert!(network.now <= Time(0).plus_ms(end_ms), "{:?} is after {end_ms} ms: {behaviours:?}", network.now);
    network.decisions.values().map(|decision| decision.round.number()).collect()
}

/// A cluster whose first peers behave so. They lead the first rounds.
fn led_by(behaviour: Behaviour, count: usize, peers: usize) -> Vec<Behaviour> {
    (0..peers).map(|peer| if peer < count { behaviour } else { Behaviour::Honest }).collect()
}

#[test]
fn equal_views_decide_after_two_delays_whatever_f_peers_do() {
    let lies = [ALL_BUT_EQUIVOCATION, EQUIVOCATION, &[Lie::Skipping]].concat();
    for peers in [4, 7, 10, 13] {
        for (seed, lie) in (0..).zip(&lies) {
            let behaviours = led_by(Behaviour::Liar(*lie), faults(peers), peers);
            assert_eq!(rounds_decided(seed, &behaviours, 1, 2 * DELAY_MS), [1].into());
        }
    }
}

#[test]
fn split_views_cost_one_round_timeout() {
    for peers in [4, 7, 10, 13] {
        // SKIP, ROUND_CHANGE, PRE_PREPARE, its verdict, PREPARE and COMMIT.
        let end_ms = TIMEOUT_MS + 6 * DELAY_MS;
        assert_eq!(rounds_decided(7, &vec![Behaviour::Honest; peers], 2, end_ms), [2].into());
    }
}

#[test]
fn each_silent_leader_costs_one_short_timeout_and_no_second() {
    for peers in [4, 7, 10, 13] {
        let silent = faults(peers);
        let behaviours = led_by(Behaviour::Liar(Lie::Silence), silent, peers);
        let end_ms = silent as i64 * (TIMEOUT_MS + DELAY_MS) + 5 * DELAY_MS;
        assert_eq!(rounds_decided(7, &behaviours, u8::MAX, end_ms), [silent as u64 + 1].into());
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, failure_persistence: None, ..ProptestConfig::default() })]

    /// Agreement, validity, one message in a round, and termination, with f liars of any kind in any places.
    #[test]
    fn liars_and_storms_cost_a_fast_cluster_time_only(seed: u64, peers in 4usize..=10, leader_offset in 0u64..100, views in 1u8..=4) {
        let lies = [ALL_BUT_EQUIVOCATION, EQUIVOCATION, &[Lie::Skipping; 3]].concat();
        let mut network = stormy_network(seed, peers, leader_offset, &lies, Rules { views, ..FAST });
        let decided = network.run_until_decided(600_000);
        prop_assert!(decided, "{:?}", network.rounds);
    }

    /// The safety properties, whichever nodes are old and however soon the others give up.
    #[test]
    fn liars_never_break_agreement_in_a_mixed_cluster(
        seed: u64, peers in 4usize..=10, fast_peers in 1u8..=10, views in 1u8..=4, timeout_ms in 50u64..500
    ) {
        let lies = [ALL_BUT_EQUIVOCATION, EQUIVOCATION, &[Lie::Skipping, Lie::Everything]].concat();
        let rules = Rules { fast_peers, timeout_ms: Some(timeout_ms), views };
        stormy_network(seed, peers, seed, &lies, rules).run_until_decided(15_000);
    }

    /// Also termination, if lying leaders do not split the others.
    #[test]
    fn skipping_liars_and_storms_cost_a_mixed_cluster_time_only(seed: u64, peers in 4usize..=10, fast_peers in 1u8..=10, views in 1u8..=4) {
        let lies = [ALL_BUT_EQUIVOCATION, &[Lie::Skipping; 3]].concat();
        let mut network = stormy_network(seed, peers, seed, &lies, Rules { fast_peers, views, ..FAST });
        let decided = network.run_until_decided(600_000);
        prop_assert!(decided, "{:?}", network.rounds);
    }

    /// Termination by the timer alone, with a liar in the place from which it can hold a cluster of old nodes.
    #[test]
    fn the_leader_of_repeated_turns_costs_time_only(seed: u64, peers in 4usize..=10, leader_offset in 0u64..100) {
        let liar = (leader_offset + peers as u64 - 1) % peers as u64;
        let random = &mut Random::new(seed);
        let network_faults = random_faults(random);
        let lie = EQUIVOCATION[random.below(2) as usize];
        let behaviours = some_peers(peers, &[liar as u8].into(), network_faults, |_| Behaviour::Liar(lie), random);
        let mut network = Network::with_rules(seed, &behaviours, leader_offset, network_faults, Rules { timeout_ms: None, ..FAST });
        let decided = network.run_until_decided(300_000);
        prop_assert!(decided, "{:?}", network.rounds);
    }
}
