//! Each check with the metrics that break it.

use prometheus_client::encoding::text::encode;

use super::*;

const HEALTHY: &str = "\
app_monitoring_readyz{cluster_name=\"a\"} 1
p2p_ping_success{cluster_name=\"a\",peer=\"b\"} 1
p2p_ping_success{cluster_name=\"a\",peer=\"c\"} 1
core_consensus_decided_rounds{protocol=\"qbft\",duty=\"sync_contribution\",timer=\"t\"} 3
core_consensus_decided_rounds{protocol=\"qbft\",duty=\"attester\",timer=\"t\"} 1
core_fetcher_proposal_blinded{cluster_name=\"a\"} 2
app_peerinfo_builder_api_enabled{cluster_name=\"a\",peer=\"me\"} 0
core_fetcher_proposal_local_mismatch_fee_recipient 1
core_scheduler_validator_status{pubkey=\"x\",status=\"active_ongoing\"} 1
";

fn identity() -> Identity {
    Identity { operators: 4, peer_name: "me".to_owned(), ..Identity::default() }
}

/// The checks that fail after these scrapes.
fn failing(scrapes: &[&str]) -> Vec<&'static str> {
    let mut kept = Scrapes::default();
    scrapes.iter().for_each(|text| kept.add(Scrape::read(text)));
    let fails = |(_, name, _, is_failing): &Check| is_failing(&kept, &identity()).then_some(*name);
    CHECKS.iter().filter_map(fails).collect()
}

#[test]
fn a_healthy_node_fails_no_check() {
    assert!(failing(&[HEALTHY, HEALTHY]).is_empty(), "{:?}", failing(&[HEALTHY, HEALTHY]));
}

#[test]
fn each_check_fails_for_its_cause() {
    for (cause, expected) in [
        ("app_monitoring_readyz{cluster_name=\"a\"} 3", "beacon_node_syncing"),
        ("p2p_ping_success{cluster_name=\"a\",peer=\"c\"} 0", "insufficient_connected_peers"),
        ("core_scheduler_validator_status{pubkey=\"y\",status=\"pending_queued\"} 1", "pending_validators"),
        ("core_scheduler_submit_registration_errors_total 1", "high_registration_failures_rate"),
        (
            "app_eth2_latency_seconds_sum{endpoint=\"attestation_data\"} 12\n\
             app_eth2_latency_seconds_count{endpoint=\"attestation_data\"} 10",
            "high_beacon_node_latency",
        ),
        (
            "app_eth2_latency_seconds_sum{endpoint=\"proposal\"} 21\n\
             app_eth2_latency_seconds_count{endpoint=\"proposal\"} 10",
            "high_beacon_node_proposal_latency",
        ),
        ("app_peerinfo_clock_offset_seconds{peer=\"b\"} -0.3", "high_peer_clock_offset"),
        (
            "p2p_ping_latency_secs_sum{peer=\"b\"} 2\np2p_ping_latency_secs_count{peer=\"b\"} 10",
            "high_peer_ping_latency",
        ),
        ("app_eth2_using_fallback 1", "using_fallback_beacon_nodes"),
        (
            "core_consensus_decided_rounds{protocol=\"qbft\",duty=\"attester\",timer=\"t\"} 2",
            "high_consensus_rounds",
        ),
        ("app_peerinfo_builder_api_enabled{cluster_name=\"a\",peer=\"me\"} 1", "local_block_proposal"),
        ("core_fetcher_proposal_local_mismatch_fee_recipient 2", "local_proposal_fee_recipient_mismatch"),
        (
            "app_beacon_node_sse_head_delay_count{addr=\"a\"} 100\n\
             app_beacon_node_sse_head_delay_bucket{le=\"4.0\",addr=\"a\"} 95",
            "high_beacon_node_sse_head_delay",
        ),
        (
            "core_tracker_expect_duties_total{duty=\"sync_message\"} 100\n\
             phalanx_sync_heads_differed_total{duty=\"sync_message\"} 6",
            "sync_message_head_disagreement",
        ),
    ] {
        assert_eq!(failing(&[HEALTHY, &format!("{HEALTHY}{cause}\n")]), [expected], "{cause}");
    }
}

#[test]
fn what_is_long_over_is_forgotten() {
    let bad = format!("{HEALTHY}core_scheduler_submit_registration_errors_total 1\n");
    let mut scrapes = vec![HEALTHY];
    scrapes.extend([bad.as_str(); 9]);
    assert_eq!(failing(&scrapes), ["high_registration_failures_rate"]);
    scrapes.push(&bad);
    assert!(failing(&scrapes).is_empty());
}

#[test]
fn the_outcomes_are_in_the_metrics() {
    let mut registry = Registry::default();
    let checks = HealthChecks::register(&mut registry);
    let mut scrapes = Scrapes::default();
    scrapes.add(Scrape::read("app_monitoring_readyz 3\n"));
    checks.check(&scrapes, &identity());
    checks.check(&scrapes, &identity());
    let mut text = String::new();
    encode(&mut text, &registry).expect("a string takes all");
    let value = |series: &str| {
        let line = text.lines().find(|line| line.starts_with(series)).expect("the series is there");
        line.rsplit(' ').next().expect("a value").to_owned()
    };
    assert_eq!(value("app_health_checks{severity=\"critical\",name=\"beacon_node_syncing\""), "1");
    assert_eq!(
        value("app_health_checks_failed_total{severity=\"critical\",name=\"beacon_node_syncing\""),
        "2"
    );
    assert_eq!(value("app_health_checks{severity=\"warning\",name=\"high_peer_clock_offset\""), "0");
}
