//! A few worlds with and without a second signer. `cargo sim -- --signers --seeds N` runs many.

use sim::signers::{self, Kind, Script};
use sim::test_sweep;

fn assert_passes(kind: Kind, worlds: u64) {
    for seed in 0..worlds {
        signers::compare(&Script::new(kind, seed)).unwrap_or_else(|failure| panic!("seed {seed}: {failure}"));
    }
}

#[test]
fn without_a_second_signer_no_node_brakes_and_only_the_listed_waits_cost_duties() {
    assert_passes(Kind::NoSecondSigner, test_sweep::length(6, 500));
}

#[test]
fn an_outdated_group_stays_silent_and_brakes_but_only_if_it_watches_the_chain() {
    assert_passes(Kind::OutdatedGroup, test_sweep::length(3, 100));
}

#[test]
fn a_client_with_the_full_keys_engages_the_brake_but_only_if_the_nodes_watch_the_chain() {
    assert_passes(Kind::FullKeyClient, test_sweep::length(3, 100));
}

#[test]
fn split_keys_and_restored_backups_bar_no_validator_without_a_second_signer() {
    assert_passes(Kind::Checked, test_sweep::length(4, 500));
}

#[test]
fn a_bar_outlasts_the_previous_clients_outage_and_ends_with_its_release() {
    assert_passes(Kind::PreviousClient, test_sweep::length(3, 100));
}
