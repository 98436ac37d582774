//! The shape of the command line: its commands and flags, and wrong usage.

use crate::program::{phalanx, run};

pub(crate) const COMMANDS: [&[&str]; 74] = [
    &["backup"],
    &["restore"],
    &["up"],
    &["run"],
    &["suggest", "fee-recipient"],
    &["suggest", "builders"],
    &["suggest", "exit"],
    &["suggest", "exit-files"],
    &["suggest", "validators"],
    &["suggest", "new-shares"],
    &["suggest", "replace-operator"],
    &["suggest", "add-operator"],
    &["suggest", "remove-operator"],
    &["approve"],
    &["decline"],
    &["retract"],
    &["changes"],
    &["suggest", "pq-keys"],
    &["pq-keys", "list"],
    &["pq-keys", "confirm"],
    &["validators", "register"],
    &["dkg"],
    &["edit", "add-validators"],
    &["edit", "reshare"],
    &["edit", "replace-operator"],
    &["edit", "add-operators"],
    &["edit", "remove-operators"],
    &["create", "cluster"],
    &["create", "dkg"],
    &["create", "enr"],
    &["enr"],
    &["cluster", "show"],
    &["cluster", "verify"],
    &["cluster", "sign"],
    &["cluster", "typed-data"],
    &["cluster", "merge"],
    &["slashing", "init"],
    &["slashing", "import"],
    &["slashing", "export"],
    &["slashing", "show"],
    &["slashing", "resume"],
    &["replay"],
    &["validators", "list"],
    &["validators", "top-up"],
    &["validators", "compound"],
    &["validators", "consolidate"],
    &["validators", "withdraw"],
    &["validators", "exit"],
    &["exit", "sign"],
    &["exit", "broadcast"],
    &["exit", "list"],
    &["deposit", "check"],
    &["deposit", "sign"],
    &["deposit", "combine"],
    &["fee-recipient", "sign"],
    &["fee-recipient", "apply"],
    &["fee-recipient", "list"],
    &["config", "check"],
    &["check"],
    &["status"],
    &["notify", "test"],
    &["relay"],
    &["combine"],
    &["devnet"],
    &["rehearsal", "start"],
    &["rehearsal", "chain"],
    &["rehearsal", "deposit"],
    &["rehearsal", "send"],
    &["rehearsal", "verdict"],
    &["keys", "encrypt"],
    &["keys", "password-files"],
    &["completions"],
    &["manual"],
    &["version"],
];

pub(crate) fn flags(command: &[&str]) -> Vec<String> {
    let said = run(command.iter().chain(&["--help"])).well();
    let names = said.stdout.lines().filter_map(|line| {
        // A flag may have a letter too: `-h, --help`.
        let line = line.trim_start();
        let long =
            line.split_once(", ").filter(|(letter, _)| letter.len() == 2).map_or(line, |(_, long)| long);
        let name = long.strip_prefix("--")?;
        Some(name.split([' ', '=', '[']).next().unwrap_or_default().to_owned())
    });
    names.collect()
}

#[test]
#[ignore = "takes over five seconds"]
fn every_command_has_a_help() {
    for command in COMMANDS {
        assert!(flags(command).contains(&"help".to_owned()), "{command:?}");
    }
}

#[test]
fn the_flags_of_run_are_these() {
    let expected = [
        "data-dir",
        "use-proxy",
        "local-hosts-only",
        "lock-file",
        "private-key-file",
        "slashing-ledger-file",
        "trust-ledger",
        "no-verify",
        "execution-client-rpc-endpoint",
        "testnet-name",
        "testnet-fork-version",
        "testnet-chain-id",
        "testnet-genesis-timestamp",
        "testnet-capella-hard-fork",
        "record-minutes",
        "nickname",
        "notify",
        "heartbeat",
        "help",
        "beacon-node-endpoints",
        "fallback-beacon-node-endpoints",
        "beacon-node-timeout",
        "beacon-node-submit-timeout",
        "beacon-node-headers",
        "spare-beacon-node-endpoints",
        "beacon-node-quorum",
        "beacon-node-clients",
        "two-client-rule",
        "builder-api",
        "builder-boost-factor",
        "builder-urls",
        "builder-min-bid",
        "graffiti",
        "optional-requests",
        "pq-upload-mbit",
        "overrides-file",
        "validator-keys-dir",
        "validator-keys-password-file",
        "web3signer-url",
        "web3signer-ca-file",
        "web3signer-cert-file",
        "web3signer-key-file",
        "doppelganger-epochs",
        "after-charon",
        "confine",
        "require-confinement",
        "peer-names",
        "config-file",
        "validator-api-address",
        "no-validator-api",
        "full-blocks",
        "proposer-config-file",
        "vc-tls-cert-file",
        "vc-tls-key-file",
        "vc-tls-client-ca-file",
        "switch-keymanager-address",
        "switch-keymanager-token-file",
        "monitoring-address",
        "p2p-relays",
        "p2p-tcp-address",
        "p2p-udp-address",
        "p2p-external-ip",
        "p2p-external-hostname",
        "p2p-peers",
        "p2p-port-mapping",
        "log-format",
        "log-level",
        "log-color",
        "log-output-path",
    ];
    let (mut found, mut expected) = (flags(&["run"]), expected.map(str::to_owned).to_vec());
    found.sort();
    expected.sort();
    assert_eq!(found, expected);
}

#[test]
fn the_flags_of_devnet_are_these() {
    let expected = [
        "bad-blocks",
        "beacon-fault",
        "beacon-node",
        "beacon-nodes",
        "blobs",
        "block-at-ms",
        "build-ms",
        "builder",
        "ceremony",
        "clients",
        "config-file",
        "demo",
        "dir",
        "exit",
        "foreign",
        "fork",
        "head-spread-ms",
        "help",
        "json",
        "kill",
        "last-justified",
        "log-color",
        "log-format",
        "log-level",
        "log-output-path",
        "no-sync-duties",
        "node-flags",
        "nodes",
        "one-subcommittee-from",
        "pace-factor",
        "payload-kib",
        "preset",
        "relay",
        "relay-only",
        "reorg",
        "replace",
        "restart",
        "round-trip-ms",
        "seed",
        "signer",
        "slot-ms",
        "slots",
        "slots-per-epoch",
        "slow-node",
        "switch",
        "uplink-mbit",
        "use-proxy",
        "validators",
    ];
    let found: std::collections::BTreeSet<String> = flags(&["devnet"]).into_iter().collect();
    assert_eq!(found.into_iter().collect::<Vec<_>>(), expected);
}

#[test]
fn help_shows_no_value_of_the_environment() {
    let mut command = phalanx();
    command.args(["run", "--help"]).env("PHALANX_BEACON_NODE_ENDPOINTS", "http://user:secret@node:5052");
    let said = crate::program::finish(&mut command).well();
    assert!(said.stdout.contains("PHALANX_BEACON_NODE_ENDPOINTS") && !said.stdout.contains("secret"));
}

#[test]
fn wrong_usage_exits_with_two() {
    for arguments in [&["run", "--no-such-flag"][..], &["run"], &[], &["sing"], &["slashing"], &["create"]] {
        let said = run(arguments);
        assert_eq!(said.code, Some(2), "{arguments:?}: {}", said.stderr);
    }
}

#[test]
fn a_closed_pipe_is_no_error() {
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let output = phalanx().arg("version").stdout(writer).output().expect("the program starts");
    assert!(
        output.status.success() && output.stderr.is_empty(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn only_flags_of_a_custom_network_have_its_heading() {
    let help = run(["run", "--help"]).well().stdout;
    let (_, section) = help.split_once("Custom network:\n").expect("the heading");
    let section = section.split("\n\n").next().expect("a section");
    let flags = section.lines().map(str::trim).filter(|line| line.starts_with("--"));
    assert!(
        flags.clone().count() > 0 && flags.clone().all(|flag| flag.starts_with("--testnet-")),
        "{section}"
    );
}
