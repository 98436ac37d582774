//! No output contains a secret, whatever the flags and the log level.

use crate::beacon_node::{self, HOODI};
use crate::program::{Running, finish, node_directory, phalanx, run, run_in};

const SECRET: &str = "Hunter2";

#[test]
fn a_secret_typed_wrongly_is_not_repeated() {
    let endpoint = "--beacon-node-endpoints=http://127.0.0.1:1";
    for typed in [
        &["run", "--beacon-node-endpoints=http://alice:Hunter2#@127.0.0.1:1"][..],
        &["run", endpoint, "--beacon-node-headers=Authorization Bearer Hunter2"],
        &["run", endpoint, "--beacon-node-headers", "Authorization:", "Hunter2"],
        &["run", endpoint, "--execution-client-rpc-endpoint=127.0.0.1/Hunter2"],
        &["run", endpoint, "--beacon-node-header=Authorization: Hunter2"],
        &["cluster", "show", "htps://alice:Hunter2@127.0.0.1/lock"],
        &["cluster", "show", "http://alice:Hunter2@127.0.0.1:1/Hunter2?key=Hunter2"],
    ] {
        let said = run(typed);
        assert_ne!(said.code, Some(0), "{typed:?}");
        assert!(!said.stderr.contains(SECRET), "{typed:?}: {}", said.stderr);
    }
}

#[test]
fn the_log_of_a_node_has_no_secret_at_any_level() {
    let place = node_directory();
    let beacon = beacon_node::start(HOODI).replace("http://", "http://alice:Hunter2@");
    let mut command = run_in(place.path(), &beacon);
    command.args(["--beacon-node-headers", "Authorization: Bearer Hunter2,X-Key=Hunter2"]);
    // A filter instead of a plain level enables the logs of the libraries too.
    command.arg("--log-level=trace,yamux=off");
    let mut running = Running::start(&mut command);
    running.wait_for("Node started");
    let (_, said) = running.end("TERM");
    assert!(!said.contains(SECRET), "{said}");
}

#[test]
fn missing_credentials_are_reported_with_the_fix() {
    let place = node_directory();
    let lock = format!("--lock-file={}", place.path().join("cluster-lock.json").display());
    let beacon = format!("--beacon-node-endpoints={}", beacon_node::start_locked());
    finish(phalanx().args(["exit", "list", &lock, &beacon])).refused(&["401", "check the credentials"]);
}

#[test]
fn the_configuration_is_shown_without_its_secrets() {
    let place = tempfile::tempdir().expect("a directory");
    let shown = |file: &str| {
        std::fs::write(place.path().join("phalanx.toml"), file).expect("written");
        let said = finish(phalanx().current_dir(place.path()).args(["config", "check"]));
        assert!(
            !said.stdout.contains(SECRET) && !said.stderr.contains(SECRET),
            "{}{}",
            said.stdout,
            said.stderr
        );
        said
    };
    let file = r#"
        beacon-node-endpoints = ["https://a.example/Hunter2", "'http://u:Hunter2@b.example'"]
        beacon-node-headers = "Authorization: Bearer Hunter2"
        web3signer-url = "http://d.example:9000#Hunter2"
        p2p-relays = "https://e.example/Hunter2?key=Hunter2"
        lock-file = "a/b.json"
    "#;
    let page = shown(file).refused(&["would not start"]).stdout;
    for part in [
        "https://a.example/…,http://b.example/ (credentials hidden)",
        "Authorization=…",
        "d.example:9000",
        "a/b.json",
    ] {
        assert!(page.contains(part), "{part}: {page}");
    }
    shown("beacon-node-endpoints = \"c.example:1/Hunter2\"").wrong(&["must start with http://"]);
    shown("\nbeacon-node-endpoints = https://a.example/Hunter2").wrong(&["not valid TOML: line 2"]);
}

#[test]
fn a_devnet_names_its_beacon_node_without_the_access_key() {
    let place = tempfile::tempdir().expect("a directory");
    let url = format!("{}/{SECRET}/", beacon_node::start_locked());
    let said =
        finish(phalanx().current_dir(place.path()).args(["devnet", "--beacon-node", &url])).refused(&["401"]);
    assert!(!said.stderr.contains(SECRET), "{}", said.stderr);
}
