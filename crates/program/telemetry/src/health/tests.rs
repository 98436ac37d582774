//! Each check with the readings that break it.

use net::PeerReading;
use prometheus_client::encoding::text::encode;

use super::*;

fn healthy() -> Readings {
    let peer = PeerReading { responds_to_pings: true, ..PeerReading::default() };
    Readings { peers: vec![peer; 2], quorum: 3, wants_builders: true, rounds: 1, ..Readings::default() }
}

/// The checks that fail after these readings.
fn failing(readings: &[Readings]) -> Vec<&'static str> {
    let kept = readings.iter().rev().cloned().collect();
    let fails = |(_, name, _, is_failing): &Check| is_failing(&Window::of(&kept)).then_some(*name);
    CHECKS.iter().filter_map(fails).collect()
}

#[test]
fn a_healthy_node_fails_no_check() {
    let local = Readings { is_block_local: true, wants_builders: false, ..healthy() };
    assert_eq!(failing(&[healthy(), local]), [""; 0]);
}

#[test]
fn each_check_fails_for_its_cause() {
    type Cause = fn(&mut Readings);
    let causes: [(Cause, &str); CHECKS.len()] = [
        (|now| now.is_syncing = true, "beacon_node_syncing"),
        (|now| now.peers[1].responds_to_pings = false, "insufficient_connected_peers"),
        (|now| now.has_pending_validators = true, "pending_validators"),
        (|now| now.registration_errors = 1, "high_registration_failures_rate"),
        (|now| now.requests = [("attestation_data", (12.0, 10))].into(), "high_beacon_node_latency"),
        (|now| now.requests = [("proposal", (21.0, 10))].into(), "high_beacon_node_proposal_latency"),
        (|now| now.peers[0].clock_offset_s = -0.3, "high_peer_clock_offset"),
        (|now| now.peers[0].round_trips = (2.0, 10), "high_peer_ping_latency"),
        (|now| now.uses_fallback = true, "using_fallback_beacon_nodes"),
        (|now| now.rounds = 2, "high_consensus_rounds"),
        (|now| now.is_block_local = true, "local_block_proposal"),
        (|now| now.is_fee_recipient_wrong = true, "local_proposal_fee_recipient_mismatch"),
        (|now| (now.heads, now.late_heads) = (100, 5), "high_beacon_node_sse_head_delay"),
        (|now| (now.sync_duties, now.differing_heads) = (100, 6), "sync_message_head_disagreement"),
    ];
    for (cause, expected) in causes {
        let mut now = healthy();
        cause(&mut now);
        assert_eq!(failing(&[healthy(), now]), [expected]);
    }
}

#[test]
fn what_is_long_over_is_forgotten() {
    let bad = Readings { registration_errors: 1, ..healthy() };
    let mut readings = vec![healthy()];
    readings.extend(vec![bad.clone(); 9]);
    assert_eq!(failing(&readings), ["high_registration_failures_rate"]);
    readings.push(bad);
    assert!(failing(&readings).is_empty());
}

#[test]
fn the_outcomes_are_in_the_metrics() {
    let mut registry = Registry::default();
    let checks = HealthChecks::register(&mut registry);
    let kept = [Readings { is_syncing: true, ..Readings::default() }].into();
    checks.check(&Window::of(&kept));
    checks.check(&Window::of(&kept));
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
