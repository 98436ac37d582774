//! `phalanx relay`, and `phalanx status` where nothing runs.

use crate::program::{Running, Said, phalanx};
use crate::run_ends::{free_address, get};

#[test]
fn a_relay_reports_its_addresses_in_the_log_and_over_http() {
    let place = tempfile::tempdir().expect("a directory");
    let http = free_address();
    let mut command = phalanx();
    command.current_dir(place.path()).args(["relay", "--data-dir=relay", "--p2p-tcp-address=127.0.0.1:0"]);
    let mut running = Running::start(command.arg(format!("--http-address={http}")));
    let line = running.wait_for("Relay started");
    assert!(line.contains("/ip4/127.0.0.1/tcp/") && line.contains("/p2p/16Uiu2"), "{line}");
    let (code, list) = get(&http, "/");
    assert_eq!((code, list.contains("/ip4/127.0.0.1/tcp/")), (200, true), "{list}");
    assert_eq!(running.end("TERM").0, Some(0));
}

#[test]
fn the_state_of_a_node_that_does_not_run_is_requested_in_vain() {
    let place = tempfile::tempdir().expect("a directory");
    let status = phalanx()
        .current_dir(place.path())
        .args(["status", "--monitoring-address", &free_address()])
        .output();
    let said = Said::from(status.expect("the program starts"));
    assert_eq!(said.code, Some(1));
    assert!(said.stderr.contains("Check that the node is running"), "{}", said.stderr);
}
