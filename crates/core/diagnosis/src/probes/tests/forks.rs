//! The readiness for Gloas.

use super::*;
use crate::forks::{ForkReadiness, Gap};
use crate::probes::signers::RemoteSigner;
use crate::status::Subject;

const READINESS: &str = "fork readiness";

/// The findings of a healthy node whose chain has a date for Gloas, after this change.
fn scheduled(change: impl FnOnce(&mut Probes)) -> Found {
    after(|probes| change(probes.schedule_gloas()))
}

fn run_ready_node(probes: &mut Probes) {
    probes.node().status.verdict.fork_readiness = ForkReadiness::Ready;
}

#[test]
fn each_component_counts_for_the_readiness() {
    scheduled(|_| ()).assert(READINESS, GOOD, "checks passed");
    after(|probes| probes.member().signers.all.clear()).assert(READINESS, GOOD, "not scheduled");
    after(|probes| probes.beacon_nodes.spec = None).assert(READINESS, POOR, "no beacon node reported");

    let untested: [fn(&mut Probes); 6] = [
        |probes| probes.beacon_nodes.endpoints[0].responses = Err("down".to_owned()),
        |probes| {
            probes.builders.probed =
                vec![ProbedBuilder { response: Err("down".to_owned()), ..probed_builder() }]
        },
        |probes| probes.member().signers.all = vec![Signer::Remote(Err("down".to_owned()))],
        |probes| probes.member().signers.all.clear(),
        |probes| probes.cluster = Cluster::NotJoined(String::new()),
        |probes| probes.node().status.verdict.fork_readiness = ForkReadiness::Untested,
    ];
    for change in untested {
        scheduled(change).assert(READINESS, POOR, "not fully verified");
    }

    let unmet: [fn(&mut Probes); 3] = [
        |probes| {
            probes.beacon_nodes.fork_gaps =
                vec![Gap::BeaconNodeLacksFork("a".to_owned(), Fork::Gloas, Epoch(10))]
        },
        |probes| probes.member().execution_gap = Some(Gap::NoExecutionClient),
        |probes| probes.builders.is_on = true,
    ];
    for change in unmet {
        let found = scheduled(change);
        found.assert(READINESS, POOR, "not ready");
        let finding = found.get("next fork").expect("the cause is named");
        assert!(finding.key == Subject::ForkReadiness && finding.help.ends_with('.'), "{finding:?}");
    }
}

#[test]
fn a_missed_announcement_is_not_ready() {
    let found = after(|probes| {
        let mainnet = cluster::Network::from_name("mainnet").expect("it is known");
        let genesis = &mut probes.beacon_nodes.spec.as_mut().expect("a spec").genesis;
        genesis.genesis_time = mainnet.genesis_time;
        genesis.genesis_fork_version = mainnet.genesis_fork_version;
    });
    found.assert(READINESS, POOR, "not ready");
    found.assert("next fork", POOR, "announced date");
}

#[test]
fn a_gap_is_named_only_where_it_applies_and_not_twice() {
    let quiet: [fn(&mut Probes); 6] = [
        |_| (),
        |probes| (probes.builders.is_on, probes.builders.is_settled) = (true, true),
        // The running node reports the following ones itself.
        |probes| {
            probes.builders.is_on = true;
            run_ready_node(probes);
        },
        |probes| {
            probes.member().signers.all.clear();
            run_ready_node(probes);
        },
        run_ready_node,
        |probes| probes.builders.probed = vec![probed_builder()],
    ];
    for change in quiet {
        let found = scheduled(change);
        assert_eq!([found.level("next fork"), found.level(READINESS)], [None, GOOD]);
    }

    assert_eq!(after(|probes| probes.builders.is_on = true).level("next fork"), None, "the fork has no date");
    assert_eq!(
        after(|probes| probes.member().signers.all.clear()).level("next fork"),
        None,
        "the fork has no date"
    );
    scheduled(|probes| probes.member().signers.all.clear()).assert("next fork", POOR, "validator client");

    let gap = Gap::NoExecutionClient;
    for (cause, level) in [(crate::words::sentence(&gap.advice().cause), None), ("Another.".to_owned(), POOR)]
    {
        let found = scheduled(|probes| {
            probes.member().execution_gap = Some(gap.clone());
            probes.node().status.verdict.problems.push(Finding { cause, ..Finding::default() });
        });
        assert_eq!(found.level("next fork"), level);
    }
}

#[test]
fn a_signer_with_a_gap_is_not_good() {
    let gap = Gap::SignerLimitsSize("s".to_owned());
    let found = scheduled(|probes| {
        let signer = RemoteSigner {
            name: "s".to_owned(),
            latency: ms(3),
            keys: keys(&[1, 2]),
            fork_gap: Some(gap.clone()),
        };
        probes.member().signers.all = vec![Signer::Remote(Ok(signer))];
    });
    found.assert("remote signer", POOR, &format!("latency 3 ms. {}", gap.text()));
    found.assert(READINESS, POOR, "not ready");
}
