//! Forks that follow each other, and forks that this release does not support.

use cluster::utc_minute;
use eth::{Epoch, Fork};

use super::*;
use crate::banner::Banner;
use crate::forks::{ForkReadiness, Gap};
use crate::risk::Degradation;
use crate::samples::{healthy, scheduled, unsupported_fork};
use crate::status::NodeStatus;

type Plant = fn(&mut Facts);

const GLOAS_S: u64 = 86_400;
const HEZE_S: u64 = 2 * GLOAS_S;
const ZETA_S: u64 = 3 * GLOAS_S;

fn at(now: u64) -> Facts {
    let forks = scheduled(&[(Fork::Gloas, GLOAS_S), (Fork::Heze, HEZE_S)]);
    Facts { now, forks, has_passed_fork_tests: true, ..healthy(4) }
}

fn with_zeta(now: u64) -> Facts {
    let mut facts = at(now);
    facts.forks.unsupported = Some(unsupported_fork(ZETA_S));
    facts.readiness = if now < ZETA_S { Readiness::ForkAhead } else { Readiness::ForkUnknown };
    facts
}

#[test]
fn the_line_names_the_next_fork() {
    let [gloas, heze, zeta] = [GLOAS_S, HEZE_S, ZETA_S].map(utc_minute);
    for (facts, expected) in [
        (at(0), format!("Gloas fork: {gloas}, then Heze on {heze}, readiness checks passed")),
        (at(GLOAS_S), format!("Heze fork: {heze}, readiness checks passed")),
        (at(HEZE_S), format!("Heze fork: active since {heze}, readiness checks passed")),
        (with_zeta(GLOAS_S), format!("Heze fork: {heze}, readiness checks passed")),
        (with_zeta(HEZE_S), format!("Zeta fork: {zeta}, not supported")),
        (with_zeta(ZETA_S), format!("Zeta fork: active since {zeta}, not supported")),
    ] {
        assert_eq!(diagnose(&facts).facts.pop(), Some(expected));
    }
}

#[test]
fn what_is_not_ready_for_heze_is_reported_before_gloas() {
    let causes: [(Plant, &str); 4] = [
        (
            |facts| facts.fork_gaps = vec![Gap::BeaconNodeLacksFork("b".to_owned(), Fork::Heze, Epoch(9))],
            "has not scheduled Heze for epoch 9",
        ),
        (
            |facts| {
                facts.fork_gaps =
                    vec![Gap::SignerRefuses("s".to_owned(), vec!["blocks".to_owned()], Fork::Heze)]
            },
            "Under Heze, s refuses to sign blocks",
        ),
        (|facts| facts.nodes[2].unscheduled_fork = Some(Fork::Heze), "operator 2 have not scheduled Heze"),
        (|facts| facts.nodes[3].unsupported_fork = Some(Fork::Heze), "of operator 3 does not support Heze"),
    ];
    for (plant, words) in causes {
        let mut facts = at(0);
        plant(&mut facts);

        let verdict = diagnose(&facts);
        let [finding] = &verdict.problems[..] else { panic!("{words}: {:?}", verdict.problems) };
        assert!(finding.cause.contains(words) && finding.title.contains("Heze fork"), "{finding:?}");
        assert_eq!(verdict.fork_readiness, ForkReadiness::NotReady);
    }
}

#[test]
fn a_loss_since_gloas_is_not_put_off_until_heze() {
    let facts = Facts { fork_gaps: vec![Gap::ClientSignsNoPreferences], ..at(GLOAS_S) };
    assert_eq!(diagnose(&facts).title, "The cluster may have been losing fees since the Gloas fork");
}

#[test]
fn no_other_problem_hides_an_unsupported_fork() {
    let others = [
        Readiness::ForkAhead,
        Readiness::BeaconNodeAlone,
        Readiness::BeaconNodeDown,
        Readiness::TooFewPeers,
        Readiness::Brake,
        Readiness::SharesExpired,
    ];
    for readiness in others {
        let verdict = diagnose(&Facts { readiness, ..with_zeta(0) });
        let finding = verdict.to_do().find(|finding| finding.key == Subject::Fork).expect("it is shown");
        let title =
            format!("This release does not support the Zeta fork, which begins on {}", utc_minute(ZETA_S));
        assert_eq!(
            (&finding.title, finding.consequence.as_str()),
            (&title, "All duties will stop at the fork.")
        );
    }
}

#[test]
fn after_an_unsupported_fork_the_cluster_is_down_for_that_one_reason() {
    let mut facts = with_zeta(ZETA_S);
    facts.degradations.insert(Degradation::FeeRecipients(0), "it refused".to_owned());
    facts.nodes[1..].iter_mut().for_each(|node| node.says_unable = true);

    let verdict = diagnose(&facts);
    let headline = format!(
        "Cluster down: this release does not support the Zeta fork, which began on {}",
        utc_minute(ZETA_S)
    );
    assert_eq!(
        (verdict.problems.len(), verdict.state, verdict.is_earning),
        (1, ClusterState::Stopped, Some(false))
    );
    assert!(verdict.facts.iter().all(|line| !line.contains("succeeded")), "{:?}", verdict.facts);
    assert!(!crate::is_proven_over(Subject::Standstill, &facts, &verdict));
    assert_eq!(Banner::of(&NodeStatus { verdict, ..NodeStatus::default() }).headline, headline);
}

#[test]
fn upgraded_peers_keep_the_cluster_up() {
    let verdict = diagnose(&with_zeta(ZETA_S));
    assert!(verdict.title.starts_with("Your node is not signing: this release"), "{}", verdict.title);
    assert_eq!(verdict.is_earning, None);
}

#[test]
fn a_stored_refusal_without_a_fork_is_one_of_gloas() {
    let refusal = |fork| Gap::SignerRefuses("s".to_owned(), vec!["blocks".to_owned()], fork);
    assert_eq!(
        serde_json::from_str(r#"{"signer_refuses":["s",["blocks"]]}"#).ok(),
        Some(refusal(Fork::Gloas))
    );

    let stored = r#"{"signer_refuses":["s",["blocks"],"heze"]}"#;
    assert_eq!(serde_json::to_string(&refusal(Fork::Heze)).expect("JSON"), stored);
    assert_eq!(serde_json::from_str(stored).ok(), Some(refusal(Fork::Heze)));
}
