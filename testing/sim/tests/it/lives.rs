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

/// Each flaw, with the invariant that it breaks in the life with that seed.
const FLAWS: [(Flaw, Invariant, u64); 11] = [
    (Flaw::TrustsQuietChain, Invariant::OneThreshold, 83),
    (Flaw::DeletesEarly, Invariant::KeysExist, 50),
    (Flaw::NeverVisits, Invariant::ReplacementIsLearned, 1),
    (Flaw::OnlyFetches, Invariant::OneThreshold, 802),
    (Flaw::IgnoresOtherShares, Invariant::WarnedNodeStops, 282),
    (Flaw::KeepsNoteOfUnusedShares, Invariant::TrustIsEarned, 13),
    (Flaw::DeclaresNoHistory, Invariant::SwitchIsWhole, 49),
    (Flaw::DropsRemovedShares, Invariant::RemovedSharesAreKept, 0),
    (Flaw::ExportsEarly, Invariant::ExportIsSafe, 37),
    (Flaw::TrustsImports, Invariant::OneSigner, 20),
    (Flaw::ForgetsHandover, Invariant::OneSigner, 31),
];

#[test]
fn worlds_detect_each_missing_rule() {
    for (flaw, invariant, seed) in FLAWS {
        let broken = [Some(flaw), None].map(|flaw| run(seed, flaw).broken);
        assert_eq!(
            broken,
            [Some(invariant), None],
            "{flaw:?}: take its new seed from `by_hand_find_a_seed_for_each_flaw`"
        );
    }
}

#[test]
#[ignore = "takes minutes"]
#[expect(clippy::print_stdout, reason = "a person copies the seeds")]
fn by_hand_find_a_seed_for_each_flaw() {
    for (flaw, invariant, known) in FLAWS {
        let seed =
            [known].into_iter().chain(0..2_000).find(|seed| run(*seed, Some(flaw)).broken == Some(invariant));
        println!("{flaw:?}: {}", seed.expect("some life shows the flaw"));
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
