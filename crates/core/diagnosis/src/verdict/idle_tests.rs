//! The verdict on a cluster that has no duties, or has not had one since an outage.

use eth::Slot;

use crate::diagnose;
use crate::facts::{BrokenTrust, Facts, Tally};
use crate::samples::{healthy, tally};
use crate::status::Subject;
use crate::validator_status::Stage;

fn idle(stages: &[Stage]) -> Facts {
    Facts { active: 0, stages: stages.iter().map(|stage| (*stage, None)).collect(), ..healthy(4) }
}

#[test]
fn a_cluster_that_is_down_loses_nothing_while_no_validator_has_duties() {
    let consequence = |mut facts: Facts| {
        facts.nodes[2..].iter_mut().for_each(|node| node.is_connected = false);
        diagnose(&facts).problems.swap_remove(0).consequence
    };

    for stage in [Stage::Queued, Stage::Withdrawn] {
        assert_eq!(consequence(idle(&[stage])), "No validator is active, so nothing is being lost.");
    }
    for facts in [healthy(4), idle(&[]), Facts { is_in_sync_committee: true, ..idle(&[Stage::Exited]) }] {
        assert!(consequence(facts).contains("missing every duty"));
    }
}

#[test]
fn the_headline_says_that_the_validators_have_exited_and_whether_the_stake_is_paid() {
    let title = |stages: &[Stage]| diagnose(&idle(stages)).title;

    assert_eq!(title(&[Stage::Exited, Stage::Withdrawn]), "Validators exited, awaiting withdrawal");
    assert_eq!(title(&[Stage::Withdrawn]), "Validators exited and stake withdrawn");
}

#[test]
fn a_builder_that_underpaid_matters_only_while_blocks_can_come() {
    let is_shown = |facts: Facts| {
        let broken = BrokenTrust { slot: Slot(7), builder: "b".to_owned(), command: String::new() };
        diagnose(&Facts { broken_trust: Some(broken), ..facts }).has(Subject::Fees)
    };

    assert_eq!([is_shown(healthy(4)), is_shown(idle(&[Stage::Withdrawn]))], [true, false]);
}

#[test]
fn after_an_outage_the_cluster_is_starting_until_its_next_attestation() {
    let title = |latest: &[Tally]| {
        let in_outage = Tally { is_in_outage: true, ..tally(8, 0) };
        diagnose(&Facts { attestations: [latest, &[in_outage]].concat(), ..healthy(4) }).title
    };

    assert_eq!(title(&[]), "Starting: waiting for the next attestation");
    assert_eq!(title(&[tally(9, 1)]), "Healthy");
    assert_eq!(title(&[tally(9, 0)]), "Missed duties");
}
