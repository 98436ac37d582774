//! `phalanx run` from the start to a clean end.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;

use eth::{Epoch, Fork, ScheduledFork, Version};

use crate::beacon_node::{self, HOODI};
use crate::documents::documented_metrics;
use crate::program::{Running, Said, node_directory, phalanx, run_in};

pub(crate) fn free_address() -> String {
    devnet::run::ports::free(1).expect("a free port")[0].to_string()
}

pub(crate) fn get(address: &str, path: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(address).expect("somebody listens");
    let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("an answer");
    let (head, body) = response.split_once("\r\n\r\n").expect("a head");
    let code = head.split(' ').nth(1).expect("a status").parse().expect("a number");
    (code, body.to_owned())
}

#[test]
fn a_node_waits_for_its_beacon_node_until_a_signal() {
    for signal in ["TERM", "INT"] {
        let place = node_directory();
        let address = free_address();
        let mut command = run_in(place.path(), &beacon_node::nowhere());
        let mut running = Running::start(command.arg(format!("--monitoring-address={address}")));
        let line = running.wait_for("Waiting for a beacon node");
        assert!(line.contains("unreachable") && line.contains("check that it is running"), "{line}");
        assert_eq!(get(&address, "/livez"), (200, "ok".to_owned()));
        let (code, why) = get(&address, "/readyz");
        assert_eq!((code, why.contains("--beacon-node-endpoints")), (503, true), "{why}");
        let metrics = get(&address, "/metrics").1;
        assert!(
            metrics.lines().any(|line| line.starts_with("app_monitoring_readyz{") && line.ends_with(" 2"))
        );
        let (code, said) = running.end(signal);
        assert_eq!(code, Some(0), "{said}");
        assert!(!place.path().join("slashing-ledger.sqlite").exists(), "nothing was made without a network");
    }
}

#[test]
fn a_node_starts_creates_its_ledger_once_and_ends_cleanly() {
    let place = node_directory();
    let address = free_address();
    let url = beacon_node::start(HOODI);
    for _ in 0..2 {
        let mut command = run_in(place.path(), &url);
        command.args([&format!("--monitoring-address={address}"), "--nickname=nick", "--log-format=logfmt"]);
        let mut running = Running::start(&mut command);
        running.wait_for("Node started");
        assert_eq!(get(&address, "/livez"), (200, "ok".to_owned()));
        let metrics = get(&address, "/metrics").1;
        let documented = documented_metrics().into_iter().map(|metric| (metric.name, metric.kind)).collect();
        let undocumented: Vec<_> = metrics_on(&metrics).difference(&documented).cloned().collect();
        assert!(undocumented.is_empty(), "{undocumented:?}");
        assert!(metrics_on(&metrics).len() > 15, "{metrics}");
        let labelled =
            metrics.lines().find(|line| line.starts_with("cluster_threshold{")).expect("a threshold");
        for label in
            ["cluster_hash=", "cluster_name=\"proof\"", "cluster_network=\"hoodi\"", "nickname=\"nick\""]
        {
            assert!(labelled.contains(label), "{label} in {labelled}");
        }
        assert!(get(&address, "/").1.contains("dashboard.js"));
        let shown = phalanx().args(["status", "--verbose", "--monitoring-address", &address]).output();
        let shown = Said::from(shown.expect("the program starts")).stdout;
        assert!(shown.contains("epoch") && shown.contains("This node is"), "{shown}");
        let (code, said) = running.end("TERM");
        assert_eq!(code, Some(0), "{said}");
        assert!(said.contains("Node stopped"), "{said}");
        assert!(!said.contains("panicked"), "{said}");
        assert!(place.path().join("signing-history.json.imported").exists());
        assert!(!place.path().join("signing-history.json").exists());
    }
}

#[test]
fn a_stop_during_the_wait_for_new_shares_keeps_the_note_of_the_first_start() {
    let (place, url) = (node_directory(), beacon_node::start(HOODI));
    let (data, note) = (store::DataDirectory::at(place.path()), place.path().join("first-epoch.json"));
    let lock_hash = store::cluster_files::load_lock(data.lock()).expect("a lock").lock_hash;
    let begin_after = |epoch| {
        store::lock_rotation::UnusedSharesMarker::of(&data).write(lock_hash, Epoch(epoch)).expect("written")
    };
    begin_after(beacon_node::current_epoch() + 100);
    let written = fs::read(&note).expect("it is there");
    for signal in ["TERM", "INT"] {
        let mut running = Running::start(&mut run_in(place.path(), &url));
        running.wait_for("Key shares become active at");
        let (code, said) = running.end(signal);
        assert_eq!(code, Some(0), "{said}");
        assert_eq!(fs::read(&note).ok().as_ref(), Some(&written), "{said}");
    }
    // Only a start that gets to run uses the note up.
    begin_after(beacon_node::current_epoch() - 1);
    let mut running = Running::start(&mut run_in(place.path(), &url));
    running.wait_for("Node started");
    assert!(!note.exists());
    assert_eq!(running.end("TERM").0, Some(0));
}

/// Names and kinds of metrics. Counters end in `_total`, as in dashboards.
fn metrics_on(page: &str) -> BTreeSet<(String, String)> {
    let types = page.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    types
        .map(|(name, kind)| {
            (if kind == "counter" { format!("{name}_total") } else { name.to_owned() }, kind.to_owned())
        })
        .collect()
}

#[test]
#[ignore = "takes over five seconds"]
fn a_peer_that_cannot_be_reached_is_named_with_the_cause() {
    let place = node_directory();
    let own = free_address();
    let mut command = run_in(place.path(), &beacon_node::start(HOODI));
    command.args([format!("--p2p-tcp-address={own}"), format!("--p2p-peers=1={own}")]);
    let mut running = Running::start(&mut command);
    let line = running.wait_for("Peer unreachable");
    assert!(line.contains("this address belongs to this node"), "{line}");
    assert_eq!(running.end("TERM").0, Some(0));
}

#[test]
fn a_ledger_that_was_deleted_does_not_look_new() {
    let place = node_directory();
    let url = beacon_node::start(HOODI);
    let mut running = Running::start(&mut run_in(place.path(), &url));
    running.wait_for("Node started");
    assert_eq!(running.end("TERM").0, Some(0));
    fs::remove_file(place.path().join("slashing-ledger.sqlite")).expect("it was there");
    crate::program::finish(&mut run_in(place.path(), &url))
        .refused(&["no slashing protection database found", "restore the database"]);
}

#[test]
#[ignore = "takes over five seconds"]
fn a_node_restarts_when_its_beacon_node_reports_another_fork_schedule() {
    let place = node_directory();
    let mut spec = beacon_node::hoodi();
    let (url, reported) = beacon_node::start_reporting(spec.clone());
    let mut running = Running::start(&mut run_in(place.path(), &url));
    running.wait_for("Node started");
    // A more distant fork would let the node wait for its turn.
    let epoch = Epoch(beacon_node::current_epoch() + 2);
    spec.forks.push(ScheduledFork { epoch, version: Version([0x80, 0, 0x09, 0x10]), fork: Fork::Gloas });
    *reported.lock().expect("the mock does not panic") = Some(spec);
    running.wait_for("reports a new fork schedule");
    running.wait_for("Node started");
    let (code, said) = running.end("TERM");
    assert_eq!(code, Some(0), "{said}");
}
