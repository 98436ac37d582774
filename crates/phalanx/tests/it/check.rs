//! `phalanx check`.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::beacon_node::{self, HOODI};
use crate::program::{Running, create, finish, foreign_directory, keys, node_directory, phalanx, run_in};
use crate::run_ends::{free_address, get};
use crate::web::{HttpResponse, serve};

struct Report {
    code: Option<i32>,
    findings: Vec<Value>,
}

impl Report {
    /// Checks a machine. Later flags override its beacon node and addresses.
    fn of_machine(place: &Path, flags: &[&str]) -> Report {
        let mut command = phalanx();
        command.env("PHALANX_BEACON_NODE_ENDPOINTS", beacon_node::start(HOODI));
        command
            .env("PHALANX_MONITORING_ADDRESS", free_address())
            .env("PHALANX_P2P_TCP_ADDRESS", free_address());
        let said = finish(command.current_dir(place).args(["check", "--json"]).args(flags));
        Report { code: said.code, findings: serde_json::from_str(&said.stdout).expect(&said.stderr) }
    }

    fn of_node(place: &Path, flags: &[&str]) -> Report {
        let files = ["--lock-file=cluster-lock.json", "--private-key-file=charon-enr-private-key"];
        Report::of_machine(place, &[&files, flags].concat())
    }

    fn about(&self, subject: &str) -> Option<&Value> {
        self.findings.iter().find(|finding| finding["subject"].as_str().expect("text").starts_with(subject))
    }

    #[track_caller]
    fn says(&self, subject: &str, verdict: &str, part: &str) -> &Report {
        let finding = self.about(subject).unwrap_or_else(|| panic!("no {subject} in {:?}", self.findings));
        assert!(finding["verdict"] == verdict && finding["text"].to_string().contains(part), "{finding}");
        self
    }
}

#[test]
fn each_part_of_a_node_is_examined_by_itself() {
    let (place, nowhere) = (node_directory(), beacon_node::nowhere());
    let open = serve(|_| HttpResponse::good(""));
    let peers = format!("--p2p-peers=1={open},3={nowhere}").replace("http://", "");
    let report = Report::of_node(
        place.path(),
        &[&peers, "--builder-api", &format!("--builder-urls={open},{nowhere}/key")],
    );
    report.says("spares", "good", "Add a second to --beacon-node-endpoints");
    report.says("cluster files", "good", "operator 0").says("slashing ledger", "good", "first start");
    report.says("operator 1", "good", "ping").says("operator 2", "poor", "--p2p-peers").says(
        "operator 3",
        "poor",
        "firewall",
    );
    report.says(&format!("builder {open}"), "good", "ms").says(
        &format!("builder {nowhere}/…"),
        "poor",
        "--builder-urls",
    );
    report.says("blocks", "good", "pass --uplink-mbit");
    Report::of_node(place.path(), &[&peers, "--uplink-mbit=25"]).says("blocks", "good", "at 25 Mbit/s");
    assert!(report.about("operator 0").is_none() && place.path().join("signing-history.json").exists());

    let report = Report::of_node(place.path(), &["--beacon-node", &nowhere]);
    report.says(&format!("beacon node {nowhere}"), "wrong", "").says("cluster files", "good", "");
    assert_eq!(report.code, Some(1));
}

#[test]
fn a_machine_is_examined_before_it_joins_a_cluster() {
    let place = tempfile::tempdir().expect("a directory");
    let report = Report::of_machine(place.path(), &[]);
    report
        .says("cluster files", "poor", "phalanx up")
        .says("port", "poor", "is available")
        .says("builders", "good", "");
    report.says("spec", "good", "hoodi").says("forks", "good", "");
    // How these are depends on the machine.
    for (subject, part) in [
        ("clock", "synchronised"),
        ("disk space", "GB free"),
        ("disk sync", " ms"),
        ("beacon node", "5 peers"),
    ] {
        assert!(report.about(subject).expect(subject).to_string().contains(part), "{:?}", report.findings);
    }
    assert_eq!(fs::read_dir(place.path()).expect("readable").count(), 0);
    Report::of_node(place.path(), &[])
        .says("cluster files", "wrong", "cluster-lock.json")
        .says("spec", "good", "");
}

#[test]
fn a_beacon_node_that_is_behind_another_is_wrong_although_it_calls_itself_synced() {
    let place = tempfile::tempdir().expect("a directory");
    let [stale, current] = [HOODI; 2].map(beacon_node::start);
    let endpoints = format!("--beacon-node-endpoints={stale}{},{current}", beacon_node::BEHIND);
    let report = Report::of_machine(place.path(), &[&endpoints]);
    report.says(&format!("head of {stale}/"), "wrong", &format!("slots behind {current}"));
    assert_eq!(report.code, Some(1));
}

#[test]
fn the_way_of_a_block_is_tried_as_far_as_that_does_no_harm() {
    let place = tempfile::tempdir().expect("a directory");
    let [limited, open] = [HOODI; 2].map(beacon_node::start);
    let endpoints = format!("--beacon-node-endpoints={limited}{},{open}", beacon_node::LIMITED);
    Report::of_machine(place.path(), &[&endpoints])
        .says(&format!("proposals at {limited}/"), "poor", "Raise the request size limit")
        .says(&format!("proposals at {open}"), "good", "accepts requests")
        .says("next block", "good", "not been tested");
}

#[test]
fn beacon_nodes_that_differ_only_in_their_paths_are_named_as_the_node_names_them() {
    let place = tempfile::tempdir().expect("a directory");
    let host = beacon_node::start(HOODI);
    let endpoints =
        format!("--beacon-node-endpoints={host}{},{host}{}", beacon_node::BEHIND, beacon_node::LIMITED);
    Report::of_machine(place.path(), &[&endpoints]).says(
        &format!("proposals at {host}/…#2"),
        "poor",
        "Raise the request size limit",
    );
}

#[test]
fn what_cannot_sign_is_wrong() {
    let (_place, cluster) = create(&["--num-validators=2"]);
    let (node, own) = (cluster.join("node0"), ["--validator-keys-dir=validator_keys"]);
    Report::of_node(&node, &own).says("keystores", "good", "2 of 2");
    Report::of_node(&node, &["--validator-keys-dir=../node1/validator_keys"]).says(
        "keystores",
        "wrong",
        "node1",
    );
    fs::write(node.join("validator_keys/keystore-insecure-1.txt"), "mistyped").expect("written");
    Report::of_node(&node, &own).says("keystores", "wrong", "password");

    let shares = [0, 1].map(|validator| keys(&node, validator).1.remove(0));
    let signer = |shares: &[String]| {
        let list = Value::from(shares).to_string();
        format!("--web3signer-url={}", serve(move |_| HttpResponse::good(list.clone())))
    };
    Report::of_node(&node, &[&signer(&[])]).says("remote signer", "wrong", "0 of 2");
    Report::of_node(&node, &[&signer(&shares[..1])]).says("remote signer", "poor", "1 of 2");
    Report::of_node(&node, &[&signer(&shares[..1]), &signer(&shares[1..])]).says(
        "remote signer",
        "good",
        "1 of 2",
    );
}

#[test]
fn a_ledger_that_the_node_would_refuse_is_wrong_and_none_is_changed() {
    const LEDGER: &str = "slashing-ledger.sqlite";
    let (place, foreign) = (node_directory(), foreign_directory());
    let mut node = Running::start(&mut run_in(place.path(), &beacon_node::start(HOODI)));
    node.wait_for("Node started");
    Report::of_node(place.path(), &[]).says("slashing ledger", "good", "intact");
    node.end("TERM");
    let ledger = fs::read(place.path().join(LEDGER)).expect("it exists");
    Report::of_node(place.path(), &[]).says("slashing ledger", "good", "intact");
    assert!(fs::read(place.path().join(LEDGER)).expect("it exists") == ledger);

    fs::write(foreign.path().join(LEDGER), &ledger).expect("written");
    Report::of_node(foreign.path(), &[]).says("slashing ledger", "wrong", LEDGER);
    for length in [0, ledger.len() / 2] {
        fs::write(place.path().join(LEDGER), &ledger[..length]).expect("written");
        Report::of_node(place.path(), &[]).says("slashing ledger", "wrong", LEDGER);
    }
}

#[test]
fn a_running_node_reports_what_its_peers_see() {
    let (place, address) = (node_directory(), free_address());
    let mut command = run_in(place.path(), &beacon_node::start(HOODI));
    let mut node = Running::start(command.args(["--monitoring-address", &address]));
    node.wait_for("Node started");
    Report::of_node(place.path(), &["--monitoring-address", &address]).says(
        "port",
        "poor",
        "no peer has connected",
    );
    Report::of_node(foreign_directory().path(), &["--monitoring-address", &address]).says(
        "port",
        "poor",
        "is available",
    );

    // No peer of a test is outside, so the node's own page is served with other values.
    let mut status: Value = serde_json::from_str(&get(&address, "/status.json").1).expect("JSON");
    status["node"]["is_reached_from_outside"] = true.into();
    status["peers"][1]["builder_api"] = true.into();
    status["ready"]["code"] = 15.into();
    let page = status.to_string();
    let address = serve(move |_| HttpResponse::good(page.clone())).replace("http://", "");
    let report = Report::of_node(place.path(), &["--monitoring-address", &address]);
    report.says("port", "good", "from outside").says("clock", "wrong", "peers").says(
        "builders",
        "poor",
        "different",
    );
}

#[test]
fn a_waiting_node_is_reported_only_in_its_own_directory() {
    let (place, address) = (node_directory(), free_address());
    let mut command = run_in(place.path(), &beacon_node::nowhere());
    let mut node = Running::start(command.args(["--monitoring-address", &address]));
    node.wait_for("Waiting for a beacon node");

    let is_waiting = |place: &Path| {
        let findings = Report::of_node(place, &["--monitoring-address", &address]).findings;
        findings.iter().any(|finding| finding.to_string().contains("still waiting for a beacon node"))
    };
    assert!(is_waiting(place.path()));
    assert!(!is_waiting(foreign_directory().path()));
}

/// The flag for a beacon node on whose chain this node's validators have this status. It serves no blocks.
fn chain_with_validators(place: &Path, status: &str) -> String {
    let lock = store::cluster_files::load_lock(&place.join("cluster-lock.json")).expect("a lock");
    let keys = lock.validators.iter().map(|validator| validator.group_key.to_string());
    let validators = (0..).zip(keys).map(|(index, key)| beacon_node::validator(index, &key, status, None));
    format!("--beacon-node-endpoints={}", beacon_node::start_of(HOODI, validators.collect()))
}

#[test]
fn a_stopped_node_is_reported_only_after_its_first_start_and_with_active_validators() {
    let place = node_directory();
    let active = chain_with_validators(place.path(), "active_ongoing");
    let before_first_start = Report::of_node(place.path(), &[&active]);
    assert!(before_first_start.about("node").is_none());

    fs::write(place.path().join("earnings.sqlite"), "").expect("written");
    Report::of_node(place.path(), &[&active]).says("node", "poor", "not running");

    assert!(Report::of_node(place.path(), &[]).about("node").is_none(), "before the deposit");
    for status in ["pending_queued", "exited_unslashed"] {
        let chain = chain_with_validators(place.path(), status);
        assert!(Report::of_node(place.path(), &[&chain]).about("node").is_none(), "{status}");
    }
}

#[test]
fn a_beacon_node_without_the_block_search_fails_only_if_split_keys_depend_on_it() {
    let place = node_directory();
    let chain = chain_with_validators(place.path(), "active_ongoing");
    Report::of_node(place.path(), &[&chain]).says("block search", "poor", "second signer");

    fs::write(place.path().join("keys-split"), "").expect("written");
    Report::of_node(place.path(), &[&chain]).says("block search", "wrong", "in any proxy");
    assert!(!place.path().join("keys-watched").exists(), "the command begins no check");
    assert!(
        Report::of_node(place.path(), &[&chain, "--doppelganger-epochs=0"]).about("block search").is_none()
    );

    for marker in ["keys-watched", "restored"] {
        fs::write(place.path().join(marker), "").expect("written");
    }
    Report::of_node(place.path(), &[&chain]).says("block search", "poor", "in any proxy");
}

#[test]
fn readable_passwords_are_a_warning_whose_command_ends_it() {
    use std::os::unix::fs::PermissionsExt;

    let set_mode =
        |path: &Path, mode| fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("changed");
    let (_place, cluster) = create(&[]);
    // The default directory for temporary files may be private.
    let place = tempfile::tempdir_in("/tmp").expect("a directory");
    let copied =
        std::process::Command::new("cp").arg("-Rp").arg(cluster.join("node0/.")).arg(place.path()).status();
    assert!(copied.expect("cp runs").success());

    let keystores = place.path().canonicalize().expect("a path").join("validator_keys");
    let check = || Report::of_node(place.path(), &["--validator-keys-dir=validator_keys"]);
    set_mode(place.path(), 0o755);
    set_mode(&keystores, 0o755);
    assert!(check().about("permissions").is_none(), "a keystore is useless without its password");

    set_mode(&keystores.join("keystore-insecure-0.txt"), 0o644);
    check().says("permissions", "poor", &format!("`chmod o= {}`", keystores.display()));

    set_mode(&keystores, 0o750);
    assert!(check().about("permissions").is_none());
}
