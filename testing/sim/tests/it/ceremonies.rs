//! Key ceremonies in the simulator.

use sim::ceremony::{End, Purpose, run};

#[test]
#[ignore = "takes over five seconds"]
fn the_invariants_hold_in_random_ceremonies() {
    let mut ends = [[0; 3]; 2];
    for seed in 0..50 {
        let outcome = run(seed, false);
        assert_eq!(outcome.broken, None, "seed {seed}");
        ends[outcome.purpose as usize][outcome.end as usize] += 1;
    }
    for purpose in [Purpose::NewKeys, Purpose::Change] {
        let ends = ends[purpose as usize];
        assert!(ends[End::Keys as usize] > 5 && ends[End::Aborted as usize] > 2, "{purpose:?}: {ends:?}");
    }
}

/// In these a node is killed when all have their keys, before every peer knows that it has; in 405 as it says goodbye.
#[test]
fn no_operator_waits_for_a_node_that_was_killed_at_the_end() {
    for seed in [405, 500_352, 500_450, 500_587] {
        let outcome = run(seed, false);
        assert_eq!((outcome.end, outcome.broken), (End::Keys, None), "seed {seed}");
    }
}

#[test]
fn the_same_seed_gives_the_same_ceremony() {
    for (seed, purpose) in [(7, Purpose::NewKeys), (8, Purpose::Change)] {
        assert_eq!(Purpose::of(seed), purpose);
        assert_eq!(run(seed, false).hash, run(seed, false).hash);
    }
    assert_ne!(run(7, false).hash, run(8, false).hash);
}
