//! The node, the relay and `up` as services among others: their log's file, SIGHUP, proxies, and what they call their peers.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::beacon_node::{self, HOODI};
use crate::process::wait_until;
use crate::program::{ADDRESS, Running, create, finish, node_directory, phalanx, run, run_in};
use crate::run_ends::{free_address, get};

/// Each service with its files in the node's directory, its log in a file there, and this address for its peers.
fn services(place: &Path, p2p: &str) -> [(&'static str, Command); 3] {
    let url = beacon_node::start(HOODI);
    let (mut relay, mut up) = (phalanx(), phalanx());
    relay.args(["relay", "--http-address=127.0.0.1:0", "--data-dir"]).arg(place.join("relay"));
    up.args(["up", "--new", "--network=hoodi", "--insecure-keys", "--withdrawal-addresses", ADDRESS]);
    up.args(["--beacon-node", &url, "--data-dir"]).arg(place.join("up"));
    [("run", run_in(place, &url)), ("relay", relay), ("up", up)].map(|(name, mut command)| {
        command
            .args(["--p2p-tcp-address", p2p, "--log-output-path"])
            .arg(place.join(name).with_extension("log"));
        (name, command)
    })
}

#[test]
fn a_service_outlives_sighup_and_logs_into_a_file_of_the_old_name() {
    let place = node_directory();
    for (name, mut command) in services(place.path(), &free_address()) {
        let log = place.path().join(name).with_extension("log");
        // By default `up` logs only errors while it waits for the others.
        let running = Running::start(command.arg("--log-level=phalanx=info"));
        wait_until(|| log.exists());
        fs::rename(&log, log.with_extension("1")).expect("rotated");
        // The file exists a moment before the log takes lines, so the signal is repeated.
        wait_until(|| {
            let sent = Command::new("kill").args(["-s", "HUP", &running.id().to_string()]).status();
            assert!(sent.expect("kill is there").success());
            fs::read_to_string(&log).is_ok_and(|text| text.contains("Ignoring SIGHUP"))
        });
    }
}

#[test]
fn the_reason_for_a_failed_start_is_the_last_line_of_the_file_in_its_format() {
    // The first fails when the log runs, and the second before it has started.
    for (level, reason) in [("--log-level=info", "cannot listen"), ("--log-level=loud", "--log-level")] {
        let (place, taken) =
            (node_directory(), std::net::TcpListener::bind("127.0.0.1:0").expect("a free port"));
        for (name, mut command) in services(place.path(), &taken.local_addr().expect("bound").to_string()) {
            assert_ne!(finish(command.args([level, "--log-format=json"])).code, Some(0), "{name}");
            let log = fs::read_to_string(place.path().join(name).with_extension("log")).expect(name);
            let last: Value = serde_json::from_str(log.lines().last().expect(name)).expect("JSON");
            assert!(
                last["level"] == "ERROR" && last["message"].to_string().contains(reason),
                "{name}: {last}"
            );
        }
    }
}

#[test]
fn a_proxy_in_the_environment_is_named_and_not_used() {
    for variable in ["HTTP_PROXY", "https_proxy", "ALL_PROXY"] {
        let place = node_directory();
        let mut command = run_in(place.path(), &beacon_node::start(HOODI));
        let mut running = Running::start(command.env(variable, beacon_node::nowhere()));
        assert!(running.wait_for(&format!("{variable} is set")).contains("--use-proxy"));
        running.wait_for("Node started");
    }
}

#[test]
fn a_beacon_node_is_reached_through_the_proxy_on_request() {
    let (place, proxy) = (node_directory(), crate::web::serve(|_| crate::web::HttpResponse::good("no JSON")));
    let mut command = run_in(place.path(), "http://beacon.invalid");
    let mut running = Running::start(command.arg("--use-proxy").env("HTTP_PROXY", proxy));
    running.wait_for("using the proxy in HTTP_PROXY");
    running.wait_for("violates the Beacon API");
}

#[test]
fn status_says_that_the_node_waits_for_its_beacon_node() {
    let (place, address) = (node_directory(), free_address());
    let mut command = run_in(place.path(), &beacon_node::nowhere());
    let mut running = Running::start(command.args(["--monitoring-address", &address]));
    running.wait_for("Waiting for a beacon node");
    run(["status", "--monitoring-address", &address]).refused(&["is still waiting for a beacon node"]);
}

#[test]
fn a_peer_is_reached_by_its_host_name_and_shown_by_number_and_nickname() {
    let ((_place, cluster), url) = (create(&[]), beacon_node::start(HOODI));
    let (p2p, monitoring) = (free_address(), free_address());
    let node = |position: usize, flags: &[&str]| {
        let mut command = run_in(&cluster.join(format!("node{position}")), &url);
        Running::start(command.args(["--nickname=anna", "--peer-names=a,b,c,d"]).args(flags))
    };
    let mut second = node(1, &["--p2p-tcp-address", &p2p]);
    second.wait_for("Node started");
    let by_name = format!("--p2p-peers=1={}", p2p.replace("127.0.0.1", "localhost"));
    let mut first = node(0, &[&by_name, "--monitoring-address", &monitoring]);
    first.wait_for("Peer connected");
    wait_until(|| {
        get(&monitoring, "/status.json").1.contains(r#""name":"b","operator":"operator 1 (anna, b)""#)
    });
    let page = run(["status", "--verbose", "--monitoring-address", &monitoring]).stdout;
    for operator in ["operator 0 (anna, a)", "operator 1 (anna, b)", "operator 2 (c)"] {
        assert!(page.contains(operator), "{page}");
    }
    let suggest = ["suggest", "fee-recipient", "--gas-limit=50000000", "--yes", "--data-dir"];
    let screen = run(suggest.into_iter().chain(cluster.join("node0").to_str())).well().stdout;
    assert!(screen.contains("author      operator 0 (anna, a), at"), "{screen}");
}
