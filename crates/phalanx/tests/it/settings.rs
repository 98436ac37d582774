//! Every command knows the node: from its directory, from the parent, and with `--data-dir`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use store::names;

use crate::beacon_node::{self, HOODI};
use crate::program::{Running, create, finish, keys, node_directory, phalanx};
use crate::run_ends::free_address;

fn typed(place: &Path, words: &str) -> Command {
    let mut command = phalanx();
    command.current_dir(place).args(words.split(' '));
    command
}

#[test]
#[ignore = "takes over five seconds"]
fn after_up_no_command_needs_a_flag_to_find_files_password_and_beacon_node() {
    let (place, cluster) = create(&[]);
    let (parent, node) = (place.path(), place.path().join(".charon"));
    fs::rename(cluster.join("node0"), &node).expect("moved");
    fs::rename(node.join("validator_keys/keystore-insecure-0.txt"), parent.join("password")).expect("moved");
    let (beacon_node, _) = beacon_node::start_with(HOODI, vec![keys(&node, 0).0]);
    let words = format!(
        "up --beacon-node {beacon_node} --beacon-node-headers Key=Hunter2 --validator-keys-password-file password --builder-api false \
         --p2p-tcp-address {} --monitoring-address {} --validator-api-address 127.0.0.1:0 stray",
        free_address(),
        free_address()
    );
    let mut running = Running::start(&mut typed(parent, &words));
    running.wait_for("ignoring an extra argument");
    running.wait_for("Node started");
    assert_eq!(
        fs::metadata(node.join(names::LAST_START)).expect("saved").permissions().mode() & 0o777,
        0o600
    );

    for (here, more) in [(parent, ""), (&node, ""), (&cluster, " --data-dir ../.charon")] {
        for words in [
            "config check",
            "enr",
            "cluster verify",
            "exit list",
            "exit sign --all --yes --output-dir signed-exits",
            "deposit sign --all",
            "fee-recipient sign --all --gas-limit 45000000",
            "fee-recipient list",
        ] {
            let said = finish(&mut typed(here, &format!("{words}{more}"))).well();
            assert!(
                !said.stdout.contains("Hunter2") && !said.stderr.contains("warning"),
                "{words}: {}",
                said.stderr
            );
        }
        assert!(finish(&mut typed(here, &format!("status --verbose{more}"))).stdout.contains("Operators"));
    }
    running.end("TERM");
    Running::start(&mut typed(&node, "up")).wait_for("Node started");
}

#[test]
fn config_check_examines_a_node_of_up_as_up_starts_it_and_warns_of_nothing_in_effect() {
    let (_place, cluster) = create(&[]);
    let (node, beacon_node) = (cluster.join("node0"), beacon_node::start(HOODI));
    let with_variables = |words| {
        let mut command = typed(&cluster, words);
        command.env("PHALANX_BEACON_NODE_ENDPOINTS", &beacon_node).env("PHALANX_NETWORK", "hoodi");
        command
            .env("PHALANX_VALIDATOR_API_ADDRESS", "127.0.0.1:0")
            .env("PHALANX_MONITORING_ADDRESS", "127.0.0.1:0");
        command.env("PHALANX_P2P_TCP_ADDRESS", free_address()).env("TMPDIR", "/nowhere");
        command
    };
    let mut running =
        Running::start(&mut with_variables("up --data-dir node0 --full-blocks no --record-minutes 120"));
    running.wait_for("Node started");
    let said = finish(&mut with_variables("config check --data-dir node0")).well();
    assert!(!said.stderr.contains("warning"), "{}", said.stderr);

    let mut check = with_variables("config check --data-dir node0");
    let said = finish(check.env("PHALANX_NETWORK", "mainnet").env("PHALANX_NODES", "7")).well();
    for name in ["PHALANX_NETWORK", "PHALANX_NODES"] {
        assert!(said.stderr.contains(&format!("{name} has no effect on a running node")), "{}", said.stderr);
    }

    fs::write(node.join("validator_keys/keystore-insecure-0.txt"), "").expect("written");
    finish(&mut with_variables("config check --data-dir node0")).refused(&["keystore-insecure-0.json"]);
    fs::remove_file(node.join(names::LOCK)).expect("it was there");
    finish(&mut with_variables("config check --data-dir node0")).refused(&[names::LOCK]);
}

#[test]
fn config_check_fails_for_a_file_that_stops_up_and_for_a_keystore_that_the_start_drops() {
    let (_place, cluster) = create(&["--num-validators=2"]);
    let nowhere = beacon_node::nowhere();
    let check = format!(
        "config check --data-dir node0 --validator-keys-dir node0/validator_keys --beacon-node {nowhere}"
    );
    finish(&mut typed(&cluster, &check)).well();
    fs::write(cluster.join("node0/validator_keys/keystore-insecure-1.txt"), "").expect("written");
    finish(&mut typed(&cluster, &check))
        .refused(&["could not use all of its keystores", "keystore-insecure-1.json"]);
    fs::write(cluster.join("node0/phalanx.toml"), "graffiti = hello").expect("written");
    for words in [check, format!("up --data-dir node0 --beacon-node {nowhere}")] {
        finish(&mut typed(&cluster, &words)).wrong(&["not valid TOML"]);
    }
}

#[test]
fn config_check_refuses_keystores_that_would_stay_locked() {
    let (_place, cluster) = create(&[]);
    let node = cluster.join("node0");
    fs::rename(node.join("validator_keys/keystore-insecure-0.txt"), node.join("right")).expect("moved");
    fs::write(node.join("wrong"), "another one").expect("written");
    let check =
        format!("config check --validator-keys-dir validator_keys --beacon-node {}", beacon_node::nowhere());
    for (more, is_locked) in [
        ("", true),
        (" --validator-keys-password-file wrong", true),
        (" --validator-keys-password-file right", false),
    ] {
        let said = finish(&mut typed(&node, &format!("{check}{more}")));
        assert_eq!(said.code, Some(is_locked.into()), "{more}: {}", said.stderr);
        assert_eq!(
            said.stderr.contains("passphrase is missing or wrong"),
            is_locked,
            "{more}: {}",
            said.stderr
        );
    }
}

#[test]
fn a_command_that_finds_no_node_or_no_start_says_how_to_name_it() {
    let (place, cluster) = create(&[]);
    for words in [
        "enr",
        "cluster show",
        "keys encrypt",
        "slashing show",
        "fee-recipient list",
        "exit list",
        "check",
        "run",
        "backup",
        "status",
    ] {
        let said = finish(&mut typed(place.path(), words)).stderr;
        assert!(
            said.contains("No node found in .charon")
                && !said.contains("--lock-file")
                && !said.contains("create cluster"),
            "{words}: {said}"
        );
    }
    finish(&mut typed(place.path(), "up")).wrong(&[
        "error: no beacon node given",
        "no existing node found in .charon",
        "--beacon-node",
        "phalanx restore",
    ]);
    finish(&mut typed(&cluster, "slashing resume --data-dir node0")).wrong(&["--slashed", "--no-new-shares"]);
    let said = finish(&mut typed(&cluster, "exit list --data-dir node0"));
    assert!(said.stderr.contains("No saved settings found in node0"), "{}", said.stderr);
    assert_eq!(said.code, Some(2));
    finish(&mut typed(&cluster, "status --data-dir nod0")).refused(&["directory nod0 does not exist"]);
    finish(&mut typed(&cluster, "config check --data-dir nod0")).wrong(&["directory nod0 does not exist"]);
}

#[test]
fn an_error_about_a_missing_flag_says_what_is_missing() {
    let place = tempfile::tempdir().expect("a directory");
    let address = crate::program::ADDRESS;
    for (flags, cause) in [
        ("--new".to_owned(), "a new cluster needs a withdrawal address\nhelp: add --withdrawal-addresses"),
        (format!("--withdrawal-addresses {address}"), "--withdrawal-addresses requires --new\nhelp: "),
        (
            format!("--new --withdrawal-addresses {address} --testnet-fork-version 0x00000042"),
            "a custom network needs a genesis time\nhelp: add --testnet-genesis-timestamp",
        ),
    ] {
        let words = format!(
            "up {flags} --beacon-node {} --p2p-tcp-address {} --monitoring-address {} --validator-api-address 127.0.0.1:0",
            beacon_node::start(HOODI),
            free_address(),
            free_address()
        );
        finish(&mut typed(place.path(), &words)).refused(&[&format!("error: {cause}")]);
    }
}

#[test]
fn lines_and_variables_that_do_not_count_are_named() {
    let place = tempfile::tempdir().expect("a directory");
    let yaml = "beacon-node-endpoints: http://a/ http://b/\nbuilder-api: false\nbuilder_api: true\nbuilder-apy: true\ngraffiti: null\n\
                fee-recipient: 0x1111111111111111111111111111111111111111\n";
    fs::write(place.path().join("charon.yaml"), yaml).expect("written");
    let mut check = typed(place.path(), "config check");
    let said = finish(check.env("PHALANX_NICKNAM", "a").env_remove("PHALANX_P2P_PORT_MAPPING"));
    assert!(said.code == Some(3) && said.stderr.contains("ignore 1 line in its settings"), "{}", said.stderr);
    assert_eq!(said.stdout.lines().count(), 2, "{}", said.stdout);
    assert!(
        said.stdout.contains("--builder-api true") && said.stdout.contains(",http://b"),
        "{}",
        said.stdout
    );
    for part in [
        "more than once",
        "unknown flag --builder-apy",
        "graffiti in",
        "phalanx fee-recipient sign",
        "PHALANX_NICKNAM has no effect",
    ] {
        assert!(said.stderr.contains(part), "{part}: {}", said.stderr);
    }
}

#[test]
fn a_restart_after_a_clock_jump_does_not_trust_the_ledger() {
    // After Charon the node reports a confirmation that it gets, since it does not follow it.
    for (has_jumped, is_confirmed) in [("OTHER", true), ("_PHALANX_CLOCK_JUMPED", false)] {
        let place = node_directory();
        fs::remove_file(place.path().join(names::SIGNING_HISTORY)).expect("it was there");
        let mut command = crate::program::run_in(place.path(), &beacon_node::start(HOODI));
        let mut running =
            Running::start(command.args(["--after-charon", "--trust-ledger", "true"]).env(has_jumped, "1"));
        running.wait_for("Node started");
        assert_eq!(running.end("TERM").1.contains("Ignoring --trust-ledger"), is_confirmed);
    }
}

#[test]
fn a_gas_limit_in_millions_is_not_signed() {
    let (_place, cluster) = create(&[]);
    finish(&mut typed(&cluster.join("node0"), "fee-recipient sign --all --gas-limit 45"))
        .refused(&["45 is not a realistic gas limit", "60000000"]);
}

#[test]
fn completions_and_manual_pages_know_the_commands() {
    let place = tempfile::tempdir().expect("a directory");
    for shell in ["bash", "zsh", "fish"] {
        let script = finish(&mut typed(place.path(), &format!("completions {shell}"))).well().stdout;
        assert!(script.contains("fee-recipient") && script.contains("data-dir"), "{shell}");
    }
    finish(&mut typed(place.path(), "manual man1")).well();
    assert!(place.path().join("man1/phalanx.1").is_file());
    assert!(
        fs::read_to_string(place.path().join("man1/phalanx-exit-sign.1"))
            .expect("a page")
            .contains("Example")
    );
}

#[test]
fn a_second_start_leaves_the_settings_of_the_running_node() {
    let place = node_directory();
    let start = || crate::program::run_in(place.path(), &beacon_node::start(HOODI));
    let port = format!("--monitoring-address={}", free_address());
    let mut first = Running::start(start().arg(&port));
    first.wait_for("Node started");
    let saved = || fs::read_to_string(place.path().join(names::LAST_START)).expect("saved");
    let before = saved();
    finish(&mut start()).refused(&[names::LEDGER]);
    let said = finish(start().arg(&port)).refused(&["is already running"]);
    assert!(!said.stderr.contains("another address"), "{}", said.stderr);
    assert_eq!(saved(), before);
}

#[test]
fn no_command_chooses_between_a_variable_and_the_default_node() {
    let (place, cluster) = create(&[]);
    fs::rename(cluster.join("node0"), place.path().join(".charon")).expect("moved");
    let other = node_directory();

    for words in
        ["enr", "cluster show", "slashing show", "config check", "check", "keys password-files", "up"]
    {
        for variable in ["PHALANX_DATA_DIR", "CHARON_DATA_DIR"] {
            let said = finish(typed(place.path(), words).env(variable, other.path()));
            assert!(
                said.code != Some(0) && said.stderr.contains("choose one with --data-dir"),
                "{words}: {}",
                said.stderr
            );
        }
    }

    // Charon's key ceremony takes this variable, and its node ignores it.
    let enr = finish(&mut typed(place.path(), "enr")).well().stdout;
    assert_eq!(finish(typed(place.path(), "enr").env("CHARON_DATA_DIR", "unused")).well().stdout, enr);
    let chosen = finish(typed(place.path(), "enr --data-dir .charon").env("PHALANX_DATA_DIR", other.path()));
    assert_eq!(chosen.well().stdout, enr);
}

#[test]
fn a_nodes_file_means_the_same_from_inside_and_outside_and_without_its_comment() {
    let (place, cluster) = create(&[]);
    let node = place.path().join(".charon");
    fs::rename(cluster.join("node0"), &node).expect("moved");
    let paths =
        "lock-file = \".charon/cluster-lock.json\"\nprivate-key-file = \".charon/charon-enr-private-key\"\n";
    let check = format!("config check --json --beacon-node {}", beacon_node::nowhere());

    for (comment, here) in
        ["# Made by `phalanx up`.\n", ""].into_iter().flat_map(|it| [(it, place.path()), (it, &node)])
    {
        fs::write(node.join(names::CONFIGURATION), format!("{comment}{paths}")).expect("written");
        let said = finish(&mut typed(here, &check)).well();
        let resolved: serde_json::Value = serde_json::from_str(&said.stdout).expect("JSON");
        let directory = if here == node { "." } else { ".charon" };
        assert_eq!(
            resolved["settings"]["private-key-file"],
            serde_json::json!({ "values": [format!("{directory}/{}", names::PRIVATE_KEY)], "source": null })
        );
        assert_eq!(resolved["settings"]["beacon-node-endpoints"]["source"], "the command line");

        fs::write(node.join(names::CONFIGURATION), format!("{comment}{paths}record-minutes = \"all\""))
            .expect("written");
        finish(&mut typed(here, &check)).wrong(&["record-minutes"]);
        finish(&mut typed(here, "enr")).well();
    }
}

#[test]
fn an_empty_variable_does_not_turn_client_certificates_off() {
    let place = node_directory();
    let mut check = typed(place.path(), &format!("config check --beacon-node {}", beacon_node::nowhere()));
    let said = finish(check.env("PHALANX_VC_TLS_CLIENT_CA_FILE", "")).well();
    assert!(!said.stderr.contains("CLIENT_CA"), "{}", said.stderr);

    check.env("PHALANX_VC_TLS_CERT_FILE", "cert.pem").env("PHALANX_VC_TLS_KEY_FILE", "key.pem");
    finish(&mut check).wrong(&["PHALANX_VC_TLS_CLIENT_CA_FILE is empty"]);
}

#[test]
fn up_refuses_a_fallback_or_a_spare_of_another_network() {
    for kind in ["fallback", "spare"] {
        let place = tempfile::tempdir().expect("a directory");
        let words = format!(
            "up --new --withdrawal-addresses {} --beacon-node {} --{kind}-beacon-node-endpoints {} --p2p-tcp-address {} \
             --monitoring-address {} --validator-api-address 127.0.0.1:0",
            crate::program::ADDRESS,
            beacon_node::nowhere(),
            beacon_node::start(HOODI),
            free_address(),
            free_address()
        );
        finish(&mut typed(place.path(), &words)).refused(&["is on hoodi"]);
    }
}
