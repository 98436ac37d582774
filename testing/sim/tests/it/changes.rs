//! Suggestions and approvals in the simulator.

use sim::ceremony::End;
use sim::changes::{Flaw, Invariant, run};

#[test]
#[ignore = "takes over five seconds"]
fn the_invariants_hold_in_random_worlds_of_changes() {
    let (mut signed, mut reshared, mut refused) = (0, 0, 0);
    for seed in 0..24 {
        let outcome = run(seed, None, false);
        assert_eq!(outcome.broken, None, "seed {seed}");
        signed += outcome.signed;
        reshared += usize::from(outcome.ceremony == Some(End::Keys));
        refused += outcome.refused;
    }
    assert!(signed > 10 && reshared > 3 && refused > 100, "{signed}, {reshared}, {refused}");
}

#[test]
#[ignore = "takes over five seconds"]
fn the_checker_detects_nodes_that_break_a_rule_of_changes() {
    // Each search begins at a seed that has shown the flaw. If the simulator changes, the search only takes longer.
    for (flaw, invariant, first) in [
        (Flaw::TrustsRelayedApproval, Invariant::OwnConsent, 7),
        (Flaw::ActsAlone, Invariant::EnoughApprovals, 0),
        (Flaw::ActsLate, Invariant::NothingAfterExpiry, 60),
        (Flaw::ForgetsNewLock, Invariant::OneNewLock, 0),
        (Flaw::NeverSweeps, Invariant::Bounded, 0),
        (Flaw::IgnoresApprovals, Invariant::CarriedOut, 0),
    ] {
        let breaks =
            |seed| run(seed, Some(flaw), false).broken.is_some_and(|(broken, _)| broken == invariant);
        assert!((first..first + 200).any(breaks), "{flaw:?}");
    }
}

#[test]
fn the_same_seed_gives_the_same_world_of_changes() {
    let hash = |seed| run(seed, None, false).hash;
    assert_eq!(hash(1), hash(1));
    assert_ne!(hash(1), hash(2));
}
