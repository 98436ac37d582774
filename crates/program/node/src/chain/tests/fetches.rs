//! Which failed requests for duties and their data are worth a warning.

use std::collections::BTreeMap;

use duty::WantedContribution;
use eth::{CommitteeIndex, SubcommitteeIndex};

use super::*;

/// Whether the node reports a duty whose beacon node responds with this status. The fetch log gives out a duty's errors only once.
async fn is_reported(kind: DutyKind, what: Fetch, code: u16) -> bool {
    is_reported_at(50, kind, what, code).await
}

/// The same, when this percentage of the duty's slot has passed. The slot lasts far longer than the test.
async fn is_reported_at(percent: u64, kind: DutyKind, what: Fetch, code: u16) -> bool {
    let body = json!({ "code": code, "message": "NOT_FOUND: no matching aggregate found" });
    let chain = changed(chain_responding(move |_| (code, body.clone())).await, |config| {
        Arc::make_mut(&mut config.spec).slot_duration_ms = 1_000_000;
        config.clock = Clock::new(store::clock::unix_now() - 5_000 - 10 * percent);
    });
    let duty = Duty::new(Slot(5), kind);
    let input = chain.clone().fetch(duty, what, None, None).await;
    assert!(matches!(input, Input::FetchFailed { .. }), "the engine must learn of it");
    chain.state.fetches.lock().note_failed(duty, None, String::new(), &[]).is_none()
}

#[tokio::test]
async fn a_beacon_node_without_an_aggregate_causes_no_warning_but_other_failures_do() {
    let committees = BTreeMap::from([(CommitteeIndex(0), vec![KEYS[0]])]);
    let aggregates = || Fetch::Aggregates { data_root: Root([1; 32]), committees: committees.clone() };
    let contributions = || {
        let wanted =
            WantedContribution { key: KEYS[0], subcommittee: SubcommitteeIndex(0), block: Root([1; 32]) };
        Fetch::Contributions(vec![wanted])
    };

    assert!(!is_reported(DutyKind::Aggregator, aggregates(), 404).await);
    assert!(!is_reported(DutyKind::SyncContribution, contributions(), 404).await);
    assert!(is_reported(DutyKind::Aggregator, aggregates(), 400).await);
    assert!(is_reported(DutyKind::SyncContribution, contributions(), 400).await);
    assert!(is_reported(DutyKind::Attester, Fetch::Attestation(Vec::new()), 404).await);
}

#[tokio::test]
async fn refused_payload_attestation_data_causes_a_warning_only_from_its_due_time_to_the_end_of_its_slot() {
    for (percent, expected) in [(50, false), (80, true), (101, false)] {
        let what = Fetch::PayloadAttestation(vec![KEYS[0]]);
        assert_eq!(
            is_reported_at(percent, DutyKind::PayloadAttestation, what, 400).await,
            expected,
            "{percent}%"
        );
    }
}

#[tokio::test]
async fn payload_committees_are_not_overdue_before_gloas_has_begun() {
    for (fork, expected) in [(Fork::Fulu, false), (Fork::Gloas, true)] {
        let chain = chain_of(fork, Router::new()).await;
        let epoch = chain.config.spec.epoch_of(chain.current_slot());
        assert_eq!(chain.are_overdue(DutyKind::PayloadAttestation, epoch), expected, "{fork}");
        assert!(chain.are_overdue(DutyKind::Attester, epoch), "{fork}");
        assert!(!chain.are_overdue(DutyKind::Attester, Epoch(epoch.0 + 100)), "{fork}");
    }
}
