//! The lives of clusters.

use sim::lifecycle::{Flaw, Invariant, Outcome, run};

#[test]
#[ignore = "takes over five seconds"]
fn clusters_live_through_changes_and_restores() {
    let outcomes: Vec<_> = (0..30).map(|seed| run(seed, None)).collect();
    assert_eq!(outcomes.iter().position(|outcome| outcome.broken.is_some()), None);
    assert!(
        outcomes
            .iter()
            .map(|outcome| outcome.counts)
            .any(|it| it.changes > 2 && it.share_bundles > 0 && it.replacements > 0 && it.deletions > 0)
    );
    assert!(outcomes.iter().any(|outcome| outcome.counts.handed_over > 0 && outcome.counts.restores > 0));
    assert!(outcomes.iter().any(|outcome| outcome.counts.imports > 0 && outcome.counts.kills > 0));
    assert_eq!(run(7, None), outcomes[7]);
}

/// Each life ends only when every node signs with the latest lock or has stopped for good.
#[test]
#[ignore = "takes over five seconds"]
fn every_state_of_the_key_shares_comes_up_and_every_fix_leads_out_of_its_state() {
    const STATES: usize = 8;
    const FIXES: usize = 5;
    let (mut states, mut fixes) = (Vec::new(), Vec::new());
    for seed in 0..1_000 {
        let Outcome { broken, states: seen, fixes: followed, .. } = run(seed, None);
        assert_eq!(broken, None, "life {seed}");
        states.retain(|state| !seen.contains(state));
        states.extend(seen);
        fixes.retain(|fix| !followed.contains(fix));
        fixes.extend(followed);
        if states.len() == STATES && fixes.len() == FIXES {
            return;
        }
    }
    panic!("the lives have only the states {states:?} and the remedies {fixes:?}");
}

#[test]
#[ignore = "takes over five seconds"]
fn worlds_detect_each_missing_rule() {
    // Each search begins at a seed that has shown the flaw. If the simulator changes, the search only takes longer.
    for (flaw, invariant, first) in [
        (Flaw::TrustsQuietChain, Invariant::OneThreshold, 44),
        (Flaw::DeletesEarly, Invariant::KeysExist, 9),
        (Flaw::NeverVisits, Invariant::ReplacementIsLearned, 1),
        (Flaw::OnlyFetches, Invariant::OneThreshold, 94),
        (Flaw::IgnoresOtherShares, Invariant::WarnedNodeStops, 159),
        (Flaw::KeepsNoteOfUnusedShares, Invariant::TrustIsEarned, 12),
        (Flaw::DeclaresNoHistory, Invariant::SwitchIsWhole, 49),
        (Flaw::DropsRemovedShares, Invariant::RemovedSharesAreKept, 0),
        (Flaw::ExportsEarly, Invariant::ExportIsSafe, 0),
        (Flaw::TrustsImports, Invariant::OneSigner, 0),
        (Flaw::ForgetsHandover, Invariant::OneSigner, 0),
    ] {
        let seed = (first..first + 1_000).find(|seed| run(*seed, Some(flaw)).broken == Some(invariant));
        assert_eq!(seed.map(|seed| run(seed, None).broken), Some(None), "{flaw:?}");
    }
}

/// In these lives a node is restored with a next lock that adds validators, and with the false proof of a change that was given up.
#[test]
fn voiding_a_false_proof_brings_back_the_lock_that_adds_validators() {
    for seed in [847, 5_784] {
        assert_eq!(run(seed, None).broken, None, "life {seed}");
    }
}

/// Three operators lose their disks before the switch. The locks of the validator's first stay are gone, but its owner has the full key.
#[test]
fn a_returning_validator_depends_on_the_cluster_only_after_the_next_backups() {
    let Outcome { broken, counts, .. } = run(5_556, None);

    assert_eq!(broken, None);
    assert!(counts.returns > 0);
}
