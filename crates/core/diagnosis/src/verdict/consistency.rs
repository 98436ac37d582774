//! Tests that `diagnose` never produces a self-contradictory status, whatever combination of `Facts` it gets.

use duty::DutyKind;
use duty::beacon_nodes::Condition;

use super::{ClusterState, Facts, Level, Readiness, diagnose};
use crate::attempts::{Fault, FeeLoss, Miss};
use crate::risk::Degradation;
use crate::samples::{fail, healthy, restart, tally};
use crate::status::Restart;
use crate::validator_status::Stage;

/// The variations that the test combines. Each row holds alternative ways to modify one aspect of `Facts`. The first entry in each row
/// changes nothing.
const CHOICES: [&[fn(&mut Facts)]; 7] = [
    &[
        |_| {},
        |facts| facts.readiness = Readiness::Brake,
        |facts| facts.readiness = Readiness::SharesExpired,
        |facts| facts.readiness = Readiness::LedgerClosed,
        |facts| {
            (facts.readiness, facts.forks.unsupported) =
                (Readiness::ForkAhead, Some(crate::samples::unsupported_fork(86_400)))
        },
        |facts| {
            (facts.readiness, facts.nodes[0].beacon_node) = (Readiness::BeaconNodeDown, Some(Condition::Down))
        },
        |facts| restart(facts, &[0]),
    ],
    &[
        |_| {},
        |facts| facts.nodes[1].is_connected = false,
        |facts| facts.nodes[1].says_unable = true,
        |facts| facts.nodes[1].has_other_lock = true,
        |facts| restart(facts, &[1]),
    ],
    &[
        |_| {},
        |facts| facts.nodes[2].is_silent = true,
        |facts| facts.nodes[2].beacon_node = Some(Condition::Behind),
    ],
    &[
        |_| {},
        |facts| facts.attestations.clear(),
        |facts| facts.attestations = vec![tally(9, 0), tally(8, 0)],
        |facts| facts.attestations = vec![tally(9, 1), tally(8, 0)],
    ],
    &[
        |_| {},
        |facts| {
            facts.blocks = vec![tally(9, 0)];
            fail(facts, Fault::Missed(Miss::LeftOut));
        },
        |facts| {
            _ = facts
                .other_duties
                .insert(DutyKind::SyncMessage, (2..10).rev().map(|slot| tally(slot, 0)).collect())
        },
    ],
    &[|_| {}, |facts| slash(facts, 0), |facts| slash(facts, 1)],
    &[
        |_| {},
        |facts| facts.is_split = true,
        |facts| _ = facts.degradations.insert(Degradation::FeeRecipients(0), String::new()),
        |facts| fail(facts, Fault::Fees(FeeLoss::Missing)),
    ],
];

/// Pairs of phrases that contradict each other. The status text that `diagnose` produces must never contain both phrases of a pair.
const CONTRADICTIONS: [(&str, &str); 14] = [
    ("Healthy", "0 of "),
    ("Healthy", "are being missed"),
    ("Healthy", "Ask "),
    ("Healthy", "is rejecting"),
    ("Healthy", "paid less"),
    ("Healthy", "immediately"),
    ("Cluster down", "tolerates"),
    ("Cluster down", "failure will stop the cluster"),
    ("Cluster down", "Starting:"),
    ("Cluster down", "are being missed"),
    ("may stop at any moment", "tolerates"),
    ("Slashing detected", "Contact the operators"),
    ("Slashing detected", "are being missed"),
    ("Cluster state unknown", "is offline"),
];

fn slash(facts: &mut Facts, acknowledged: usize) {
    (facts.validators, facts.slashed, facts.acknowledged) = (2, 1, acknowledged);
    facts.stages = [(Stage::Active, None), (Stage::Slashed, None)].into_iter().collect();
}

#[test]
#[ignore = "takes over five seconds"]
fn no_combination_of_facts_makes_lines_that_contradict_each_other() {
    let mut all = Vec::from([3, 4, 7].map(healthy));
    for choices in CHOICES {
        let variants = |facts: Facts| {
            choices.iter().map(move |choose| {
                let mut facts = facts.clone();
                choose(&mut facts);
                facts
            })
        };
        all = all.into_iter().flat_map(variants).collect();
    }
    for facts in all {
        let verdict = diagnose(&facts);
        let lines =
            [vec![verdict.title.clone()], verdict.facts.clone(), super::tests::advice(&verdict)].concat();
        let has = |part: &str| lines.iter().any(|line| line.contains(part));
        for (one, other) in CONTRADICTIONS {
            assert!(!(has(one) && has(other)), "{one:?} and {other:?}: {lines:#?}");
        }
        assert!(
            lines.iter().enumerate().all(|(at, line)| !lines[..at].contains(line)),
            "a line comes twice: {lines:#?}"
        );
        assert!(verdict.level != Level::Good || verdict.state == ClusterState::Working, "{lines:#?}");
        assert!(
            verdict.level != Level::Wrong || verdict.to_do().next().is_some(),
            "nothing to do: {lines:#?}"
        );
        assert!(facts.slashed > facts.acknowledged || !has("signing anywhere else"), "{lines:#?}");
        let is_free = Restart::of(&verdict, &facts) == Some(Restart::Survived);
        let is_needed = verdict.nodes[0].text == "works" && has("failure will stop the cluster");
        assert!(
            !(is_free && (is_needed || has("Cluster down") || has("may stop"))),
            "a restart is invited: {lines:#?}"
        );
    }
}
