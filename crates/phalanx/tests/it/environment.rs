//! Environment variables: `PHALANX_*` first, then `CHARON_*` for existing compose files.

use std::process::Command;

use crate::beacon_node::{self, HOODI};
use crate::program::{Running, finish, node_directory, phalanx};

#[test]
fn charons_variables_count_unless_ours_are_set() {
    let mut command = phalanx();
    command.args(["create", "cluster", "--withdrawal-addresses=0x00000000219ab540356cbb839cbe05303d7705fa"]);
    command.env("CHARON_FEE_RECIPIENT_ADDRESSES", "0x00000000219ab540356cbb839cbe05303d7705fa");
    command.env("CHARON_NETWORK", "charonia");
    finish(&mut command).refused(&["\"charonia\" is not one of"]);
    command.env("PHALANX_NETWORK", "phalangia");
    finish(&mut command).refused(&["\"phalangia\" is not one of"]);
    command.arg("--network=flagland");
    finish(&mut command).refused(&["\"flagland\" is not one of"]);
}

#[test]
fn an_empty_variable_counts_as_missing() {
    let mut command = phalanx();
    command.args(["create", "cluster", "--withdrawal-addresses=0x00000000219ab540356cbb839cbe05303d7705fa"]);
    command.env("PHALANX_FEE_RECIPIENT_ADDRESSES", "");
    command.env("CHARON_FEE_RECIPIENT_ADDRESSES", "0x00000000219ab540356cbb839cbe05303d7705fa");
    command.env("PHALANX_NETWORK", "").env("CHARON_NETWORK", "charonia").env("CHARON_THRESHOLD", "");
    finish(&mut command).refused(&["\"charonia\" is not one of"]);
}

#[test]
fn quotes_and_line_ends_of_env_files_are_removed() {
    let mut command = phalanx();
    command.args(["create", "cluster"]);
    let address = "0x00000000219ab540356cbb839cbe05303d7705fa";
    command.env("PHALANX_WITHDRAWAL_ADDRESSES", format!("\"{address}\"\r"));
    command.env("PHALANX_FEE_RECIPIENT_ADDRESSES", format!("'{address}, {address}'"));
    command.env("PHALANX_NUM_VALIDATORS", "\"2\"").env("PHALANX_THRESHOLD", "\"\"");
    for value in ["\"phalangia\"", "'phalangia'", "phalangia\r", " phalangia "] {
        command.env("PHALANX_NETWORK", value);
        finish(&mut command).refused(&["\"phalangia\" is not one of"]);
    }
}

/// The variables that the compose file for Charon passes, with empty texts for those that its `.env` lacks.
fn compose(command: &mut Command, beacon_node: &str) {
    for (name, value) in [
        ("CHARON_BEACON_NODE_ENDPOINTS", beacon_node),
        ("CHARON_FALLBACK_BEACON_NODE_ENDPOINTS", ""),
        ("CHARON_BEACON_NODE_TIMEOUT", "3s"),
        ("CHARON_BEACON_NODE_SUBMIT_TIMEOUT", "1m0s"),
        ("CHARON_BEACON_NODE_HEADERS", ""),
        ("CHARON_EXECUTION_CLIENT_RPC_ENDPOINT", "http://nethermind:8545"),
        ("CHARON_LOG_LEVEL", "INFO"),
        ("CHARON_LOG_FORMAT", "logfmt"),
        ("CHARON_P2P_RELAYS", &format!("{beacon_node},{beacon_node}/enr")),
        ("CHARON_P2P_EXTERNAL_HOSTNAME", ""),
        ("CHARON_P2P_EXTERNAL_IP", "203.0.113.7"),
        ("CHARON_P2P_TCP_ADDRESS", "127.0.0.1:0"),
        ("CHARON_VALIDATOR_API_ADDRESS", "localhost:0"),
        ("CHARON_MONITORING_ADDRESS", "127.0.0.1:0"),
        ("CHARON_BUILDER_API", "true"),
        ("CHARON_FEATURE_SET_ENABLE", "eager_double_linear"),
        ("CHARON_FEATURE_SET_DISABLE", ""),
        ("CHARON_LOKI_ADDRESSES", "http://loki:3100/loki/api/v1/push"),
        ("CHARON_LOKI_SERVICE", "charon"),
        ("CHARON_NICKNAME", ""),
        ("CHARON_NO_VERIFY", "false"),
        ("CHARON_PRIVATE_KEY_FILE_LOCK", "true"),
        ("CHARON_OTLP_ADDRESS", ""),
    ] {
        command.env(name, value);
    }
}

#[test]
fn a_compose_file_of_charon_starts_the_node_in_the_node_directory_it_has() {
    let place = node_directory();
    std::fs::create_dir(place.path().join(".charon")).expect("a directory");
    for name in ["cluster-lock.json", "charon-enr-private-key", "signing-history.json"] {
        std::fs::rename(place.path().join(name), place.path().join(".charon").join(name)).expect("moved");
    }
    let mut command = phalanx();
    command.current_dir(place.path()).arg("run");
    compose(&mut command, &beacon_node::start(HOODI));
    let mut running = Running::start(&mut command);
    running.wait_for("Node started");
    let received = running.output();
    for name in ["FEATURE_SET_ENABLE", "LOKI_ADDRESSES", "LOKI_SERVICE"] {
        assert!(received.contains(&format!("CHARON_{name} is ignored: ")), "{name} in {received}");
    }
    for silent in ["FEATURE_SET_DISABLE", "OTLP_ADDRESS", "P2P_RELAYS"] {
        assert!(!received.contains(&format!("CHARON_{silent} ")), "empty: {silent} in {received}");
    }
    assert!(received.lines().all(|line| line.starts_with("ts=")), "warnings are log lines: {received}");
    let (code, said) = running.end("TERM");
    assert_eq!(code, Some(0), "{said}");
}

#[test]
fn flags_of_charon_without_effect_are_accepted_and_logged() {
    let mut command = phalanx();
    command.args(["run", "--beacon-node-endpoints=http://127.0.0.1:1", "--lock-file=/nowhere"]);
    command.args(["--loki-addresses=a", "--loki-addresses=b", "--private-key-file-lock", "--otlp-insecure"]);
    let said = finish(&mut command).refused(&["cannot read cluster lock"]);
    for flag in ["--loki-addresses", "--private-key-file-lock", "--otlp-insecure"] {
        assert_eq!(said.stderr.matches(&format!("{flag} is ignored: ")).count(), 1, "{}", said.stderr);
    }
}

#[test]
fn the_log_goes_to_a_file_in_the_format_that_was_requested() {
    let place = tempfile::tempdir().expect("a temporary directory");
    for (format, start, part) in [
        ("console", "20", "topic=\"cmd\""),
        ("logfmt", "ts=20", " level=warn msg=\"--loki-addresses is ignored"),
        ("json", "{", "\"topic\":\"cmd\""),
    ] {
        let path = place.path().join(format);
        let mut command = phalanx();
        command.args([
            "run",
            "--beacon-node-endpoints=http://127.0.0.1:1",
            "--lock-file=/nowhere",
            "--loki-addresses=a",
        ]);
        command.args([&format!("--log-format={format}"), &format!("--log-output-path={}", path.display())]);
        finish(&mut command).refused(&["cannot read cluster lock", "loki-addresses is ignored"]);
        let line = std::fs::read_to_string(&path).expect("a log");
        assert!(line.starts_with(start) && line.contains(part), "{format}: {line}");
    }
}

fn config_check(files: &[(&str, &str)], arguments: &[&str]) -> Command {
    let place = tempfile::tempdir().expect("a directory").keep();
    for (name, text) in files {
        std::fs::write(place.join(name), text).expect("written");
    }
    let mut command = phalanx();
    command.current_dir(&place).args(["config", "check"]).args(arguments);
    command
}

#[test]
fn configuration_files_count_after_flags_and_variables() {
    let ours = "beacon-node-endpoints = [\"http://u:secret@127.0.0.1:1\"]\nnickname = \"ours\"\nbuilder-api = true\n";
    let charons = "nickname: charons\ngraffiti: charons\np2p-tcp-address: 0.0.0.0:3610\n";
    let mut command = config_check(&[("phalanx.toml", ours), ("charon.yaml", charons)], &[]);
    command.env("PHALANX_GRAFFITI", "variable");
    let said = finish(&mut command).well().stdout;
    for line in [
        "--beacon-node-endpoints http://127.0.0.1:1/ (credentials hidden)    from phalanx.toml",
        "--nickname ours    from phalanx.toml",
        "--builder-api true    from phalanx.toml",
        "--graffiti variable    from PHALANX_GRAFFITI",
        "--p2p-port-mapping false    from PHALANX_P2P_PORT_MAPPING",
        "--p2p-tcp-address 0.0.0.0:3610    from charon.yaml",
    ] {
        assert!(said.lines().any(|said| said == line), "{line}\n{said}");
    }
    assert_eq!(said.lines().count(), 6, "{said}");
}

#[test]
fn a_wrong_configuration_file_is_refused_by_name() {
    let ours = |text| config_check(&[("phalanx.toml", text)], &[]);
    finish(&mut ours("beacon-node-endpoint = \"a\"\n"))
        .wrong(&["phalanx.toml", "unknown flag --beacon-node-endpoint"]);
    finish(&mut ours("[run]\n")).wrong(&["phalanx.toml", "must be a value or a list"]);
    finish(&mut config_check(&[], &["--config-file", "missing.toml"])).wrong(&["missing.toml"]);
    finish(&mut ours("threshold = 3\nbuilder-api = \"maybe\"\n")).wrong(&["--builder-api"]);
}

#[test]
fn charons_variable_for_keystores_does_not_make_the_node_sign() {
    for (name, counts) in [("CHARON_VALIDATOR_KEYS_DIR", false), ("PHALANX_VALIDATOR_KEYS_DIR", true)] {
        let ours = "beacon-node-endpoints = [\"http://127.0.0.1:1\"]\n";
        let said = finish(config_check(&[("phalanx.toml", ours)], &[]).env(name, "keys")).well().stdout;
        assert_eq!(said.contains("--validator-keys-dir keys"), counts, "{name}: {said}");
    }
}

#[test]
fn the_operator_names_all_nodes_or_none() {
    let (place, beacon_node) = (node_directory(), beacon_node::start(HOODI));
    let named = |names: &str| {
        let mut command = crate::program::run_in(place.path(), &beacon_node);
        command.env("PHALANX_PEER_NAMES", names);
        command
    };
    for (names, why) in
        [("a,b,c", "4 unique names"), ("a,b,c,a", "4 unique names"), ("a,b,c,\"d", "invalid name")]
    {
        finish(&mut named(names)).wrong(&["--peer-names", why]);
    }
    let said = Running::start(&mut named("far-north, east, south, west")).wait_for("Node started");
    assert!(said.contains("far-north"), "{said}");
}
