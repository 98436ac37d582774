//! The dashboard's server and `phalanx status`. `e2e/clients/dashboard.py` tests the page in a browser.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::beacon_node::{self, HOODI};
use crate::pace::step_limit;
use crate::process::wait_until;
use crate::program::{Running, keys, node_directory, run, run_in};
use crate::run_ends::{free_address, get};

/// A node without peers and duties, of whose two validators one is slashed, and its monitoring address.
fn node() -> ((Running, TempDir), String) {
    let (place, address) = (node_directory(), free_address());
    let validator = |index: usize, status| {
        beacon_node::validator(index as u64, &keys(place.path(), index).0, status, None)
    };
    let url =
        beacon_node::start_of(HOODI, vec![validator(0, "active_ongoing"), validator(1, "active_slashed")]);
    let mut running = Running::start(run_in(place.path(), &url).args(["--monitoring-address", &address]));
    running.wait_for("Validators slashed");
    ((running, place), address)
}

fn send_request(address: &str, request: &str, headers: &str) -> impl Iterator<Item = String> + use<> {
    let mut stream = TcpStream::connect(address).expect("the node listens");
    stream.set_read_timeout(Some(step_limit())).expect("a timeout");
    write!(stream, "{request} HTTP/1.1\r\n{headers}\r\n\r\n").expect("sent");
    BufReader::new(stream).lines().map_while(Result::ok)
}

#[test]
fn every_page_has_the_strict_policy_and_only_reads() {
    let (_node, address) = node();
    let head = |request: &str, headers| {
        send_request(&address, request, headers).take_while(|line| !line.is_empty()).collect::<Vec<_>>()
    };
    let policy = "content-security-policy: default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
                  img-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
    for path in [
        "/",
        "/dashboard.js",
        "/dashboard.css",
        "/dashboard/parts.js",
        "/validators.json",
        "/chart.svg?of=steps&width=600",
        "/status.json",
    ] {
        let request = format!("GET {path}");
        let response = head(&request, "Host: localhost");
        assert!(
            response[0].contains("200") && response.iter().any(|line| line == policy),
            "{path}: {response:?}"
        );
        assert!(head(&request, "Host: other.example")[0].contains("403"), "{path}");
        assert!(
            head(&request, "Host: localhost\r\nOrigin: http://other.example")[0].contains("403"),
            "{path}"
        );
        assert!(head(&format!("POST {path}"), "Host: localhost")[0].contains("405"), "{path}");
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn the_page_gets_the_validators_a_page_at_a_time_and_other_readers_get_all() {
    let (_node, address) = node();
    let json = |path| serde_json::from_str::<serde_json::Value>(&get(&address, path).1).expect("JSON");
    let until = Instant::now() + step_limit();
    // The node reports the stages only after it has fetched the queues.
    while json("/validators.json")["found"] == 0 {
        assert!(Instant::now() < until, "the stages stay unknown");
        std::thread::sleep(Duration::from_millis(50));
    }
    let (brief, whole) = (json("/status.json?brief=true"), json("/status.json"));
    assert_eq!(brief["stake"]["stages"], serde_json::json!({ "active": 1, "slashed": 1 }));
    assert!(brief.get("validators").is_none() && whole["validators"][1]["is_slashed"] == true);
    assert_eq!(json("/validators.json?sort=stage&descending=true")["validators"][0]["index"], "1");
    for bad in ["sort=colour", "page=-1", "stage=rich", &format!("search={}", "a".repeat(99))] {
        assert_eq!(get(&address, &format!("/validators.json?{bad}")).0, 400, "{bad}");
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn status_has_the_verdict_and_what_comes_next_and_a_slashed_validator_is_not_active() {
    let (_node, address) = node();
    let status = || run(["status", "--monitoring-address", &address]).stdout;
    wait_until(|| status().contains("1 active, 1 slashed"));
    let page = status();
    let parts = [
        "1 of 2 validators slashed\n",
        "More validators may be slashed",
        "1 active, 1 slashed",
        "no upcoming proposals",
        "OPERATOR",
    ];
    assert!(parts.map(|part| page.find(part).expect(&page)).is_sorted(), "{page}");
}
