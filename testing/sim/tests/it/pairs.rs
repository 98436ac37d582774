//! A few paired worlds. `cargo sim -- --paired --seeds N` runs many.

use duty::Time;
use sim::byzantine::Liar;
use sim::faults::Fault;
use sim::paired::{self, Difference};
use sim::plan::{Plan, Planned};
use sim::world::Settings;

#[test]
#[ignore = "takes over five seconds"]
fn what_completes_under_the_old_rules_completes_under_the_new() {
    for seed in 12..19 {
        let comparison = paired::compare(&paired::plan(seed))
            .unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        assert!(
            comparison.lost.is_empty() && comparison.counts.contains_key(&Difference::None),
            "seed {seed}: {comparison:?}"
        );
    }
}

fn differences(fault: Fault) -> Vec<Difference> {
    let mut plan = paired::plan(0);
    let settings = Settings {
        propose_every: 1,
        forks: "gloas@1,heze@2".parse().expect("a schedule"),
        ..Settings::default()
    };
    plan = Plan { settings, faults: vec![Planned { number: 0, at: Time(0), node: 1, fault }], ..plan };
    paired::compare(&plan).expect("all invariants hold").counts.into_keys().collect()
}

#[test]
fn a_leader_that_lies_about_its_payload_is_found_as_an_exception() {
    assert_eq!(differences(Fault::Corrupt(Liar::FalsePayload)).last(), Some(&Difference::LiarLed));
}

#[test]
fn sync_committee_messages_of_late_blocks_are_found_as_gains() {
    assert_eq!(
        differences(Fault::LateBlocks { first_ms: 3_500, spread_ms: 1_200 }),
        [Difference::None, Difference::Gained]
    );
}

#[test]
fn lines_with_delays_of_up_to_a_second_and_a_half_cost_no_more_than_under_the_old_rules() {
    let comparison = paired::compare(&paired::plan(7002)).expect("all invariants hold");
    assert!(comparison.lost.is_empty(), "{comparison:?}");
    assert!(!comparison.counts.contains_key(&Difference::SlowLines), "{comparison:?}");
}

#[test]
fn an_attestation_that_is_decided_after_aggregates_are_due_is_still_aggregated() {
    let comparison = paired::compare(&paired::plan(1966)).expect("all invariants hold");
    assert!(comparison.lost.is_empty(), "{comparison:?}");
    assert!(!comparison.counts.contains_key(&Difference::Outage), "{comparison:?}");
}

#[test]
#[ignore = "takes over five seconds"]
fn a_payload_attestation_that_no_rules_complete_before_the_faults_end_counts_as_an_outage() {
    let comparison = paired::compare(&paired::plan(794)).expect("all invariants hold");
    assert!(comparison.lost.is_empty(), "{comparison:?}");
}

#[test]
#[ignore = "takes over five seconds"]
fn the_aggregate_of_an_attestation_that_waits_out_two_faulty_nodes_of_four_needs_no_exception() {
    let comparison = paired::compare(&paired::plan(930)).expect("all invariants hold");
    assert!(comparison.lost.is_empty(), "{comparison:?}");
    assert_eq!(comparison.counts.get(&Difference::Outage), None, "{comparison:?}");
}
