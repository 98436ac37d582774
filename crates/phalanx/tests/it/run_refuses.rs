//! What `phalanx run` refuses, with its messages, and that `phalanx config check` says the same.

use std::collections::BTreeMap;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use serde_json::json;

use crate::beacon_node::{self, GENESIS_VALIDATORS_ROOT, HOODI};
use crate::program::{
    Said, finish, foreign_directory, json as read_json, keys, node_directory, phalanx, run_in, slashing,
};
use crate::run_ends::free_address;

fn run_here(directory: &Path, more: &[&str]) -> Said {
    run_with(directory, &beacon_node::nowhere(), more)
}

/// Runs `config check` without a temporary directory, and then the node. Both have to end with the same words and the same code.
#[track_caller]
fn run_with(directory: &Path, beacon_node: &str, more: &[&str]) -> Said {
    let mut start = run_in(directory, beacon_node);
    start.args(more).current_dir(directory);
    let mut check = phalanx();
    check
        .args(["config", "check"])
        .args(start.get_args().skip(1))
        .current_dir(directory)
        .env("TMPDIR", "/nowhere");
    check.envs(start.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let before = contents(directory);
    let checked = finish(&mut check);
    assert!(contents(directory) == before, "the check has changed a file");
    let said = finish(&mut start);
    let error = |said: &Said| {
        let line = said.stderr.lines().find_map(|line| line.strip_prefix("error: "));
        line.unwrap_or_default()
            .trim_start_matches("the node would not start with this configuration: ")
            .to_owned()
    };
    assert_eq!((error(&checked), checked.code), (error(&said), said.code));
    said
}

fn contents(directory: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let paths = fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path());
    paths.map(|path| (path.clone(), fs::read(path).ok())).collect()
}

/// Creates the ledger of a node whose validators have never signed.
fn import(directory: &Path, root: &str) {
    let entry = |validator| json!({ "pubkey": keys(directory, validator).0, "signed_blocks": [], "signed_attestations": [] });
    let metadata = json!({ "interchange_format_version": "5", "genesis_validators_root": root });
    let count = read_json(&directory.join("cluster-lock.json"))["distributed_validators"]
        .as_array()
        .map_or(0, Vec::len);
    let history = json!({ "metadata": metadata, "data": (0..count).map(entry).collect::<Vec<_>>() });
    let path = directory.join("history.json");
    fs::write(&path, history.to_string()).expect("a file");
    slashing(directory, &["import", "--others-never-signed", &path.display().to_string()]).well();
}

#[test]
fn a_lock_that_is_missing_or_garbage() {
    let place = node_directory();
    let lock = place.path().join("cluster-lock.json");
    fs::write(&lock, b"\xff\xfe not a lock").expect("a file");
    run_here(place.path(), &[]).refused(&[
        "cluster lock",
        "cluster-lock.json is invalid",
        "copy the file again",
    ]);
    fs::write(&lock, "not a lock").expect("a file");
    run_here(place.path(), &[]).refused(&["cluster-lock.json is invalid", "intact copy"]);
    fs::write(&lock, "[".repeat(100_000)).expect("a file");
    run_here(place.path(), &[]).refused(&["cluster-lock.json is invalid"]);
    fs::remove_file(&lock).expect("it was there");
    run_here(place.path(), &[]).refused(&["cannot read cluster lock", "--lock-file"]);
}

#[test]
fn a_lock_that_was_tampered_with() {
    let place = node_directory();
    let path = place.path().join("cluster-lock.json");
    let mut lock = read_json(&path);
    lock["cluster_definition"]["name"] = json!("mine");
    fs::write(&path, lock.to_string()).expect("a file");
    run_here(place.path(), &[]).refused(&["edited or is corrupt", "another operator"]);
}

#[test]
fn a_threshold_below_the_quorum_even_unverified() {
    let place = node_directory();
    let path = place.path().join("cluster-lock.json");
    let mut lock = read_json(&path);
    for (threshold, part) in
        [(2, "below the safe minimum of 3 for 4 operators"), (260, "260 for 4 operators")]
    {
        lock["cluster_definition"]["threshold"] = json!(threshold);
        fs::write(&path, lock.to_string()).expect("a file");
        run_here(place.path(), &["--no-verify"]).refused(&[part]);
    }
}

#[test]
fn a_key_of_no_operator() {
    let (place, foreign) = (node_directory(), foreign_directory());
    let key = place.path().join("charon-enr-private-key");
    fs::copy(foreign.path().join("charon-enr-private-key"), &key).expect("a copy");
    run_here(place.path(), &[])
        .refused(&["does not belong to any operator", "the private key and cluster lock that were created"]);
    fs::write(&key, "not hex").expect("a file");
    run_here(place.path(), &[]).refused(&["private key", "64 hex digits"]);
    fs::remove_file(&key).expect("it was there");
    run_here(place.path(), &[]).refused(&["cannot read private key", "--private-key-file"]);
}

#[test]
fn a_port_that_is_in_use() {
    let place = node_directory();
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = taken.local_addr().expect("an address");
    for flag in ["--validator-api-address", "--monitoring-address", "--p2p-tcp-address"] {
        let mut command = run_in(place.path(), &beacon_node::nowhere());
        command.arg(format!("{flag}={address}"));
        finish(&mut command).refused(&["cannot listen on", &address.to_string(), flag]);
    }
}

#[test]
fn neither_a_ledger_nor_a_declaration() {
    let place = node_directory();
    fs::remove_file(place.path().join("signing-history.json")).expect("it was there");
    run_here(place.path(), &[]).refused(&[
        "no slashing protection database found",
        "slashing import",
        "slashing init",
        "restore the database",
    ]);
    assert!(!place.path().join("slashing-ledger.sqlite").exists());
}

#[test]
fn a_declaration_that_is_damaged() {
    let place = node_directory();
    fs::write(place.path().join("signing-history.json"), "{").expect("a file");
    run_here(place.path(), &[]).refused(&["signing-history.json is invalid", "EIP-3076"]);
    assert!(!place.path().join("slashing-ledger.sqlite").exists());
}

#[test]
fn a_ledger_that_is_damaged_is_kept_as_it_is() {
    let place = node_directory();
    let ledger = place.path().join("slashing-ledger.sqlite");
    fs::write(&ledger, "x".repeat(8192)).expect("a file");
    let said = run_with(place.path(), &beacon_node::start(HOODI), &[]);
    said.refused(&["slashing-ledger.sqlite"]);
    assert_eq!(fs::read(&ledger).expect("a file"), "x".repeat(8192).as_bytes());
    assert!(place.path().join("signing-history.json").exists(), "the declaration was not used up");

    fs::remove_file(&ledger).expect("it was there");
    import(place.path(), &GENESIS_VALIDATORS_ROOT.to_string());
    let mut bytes = fs::read(&ledger).expect("a ledger");
    let middle = bytes.len() / 2;
    bytes[middle..].fill(0x55);
    fs::write(&ledger, &bytes).expect("a file");
    run_with(place.path(), &beacon_node::start(HOODI), &[]).refused(&["is corrupt", "two epochs"]);
}

#[test]
fn the_ledger_of_another_cluster_or_network() {
    let (place, foreign) = (node_directory(), foreign_directory());
    let ledger = |directory: &Path| directory.join("slashing-ledger.sqlite");
    import(foreign.path(), &GENESIS_VALIDATORS_ROOT.to_string());
    fs::copy(ledger(foreign.path()), ledger(place.path())).expect("a copy");
    let url = beacon_node::start(HOODI);
    run_with(place.path(), &url, &[]).refused(&["belongs to a different cluster", "its own slashing DB"]);

    fs::remove_file(ledger(place.path())).expect("it was there");
    fs::remove_file(place.path().join("signing-history.json")).expect("it was there");
    let owner = custody::Owner {
        genesis_validators_root: eth::Root([0x77; 32]),
        lock_hash: eth::Root([9; 32]),
        validators: vec![cluster::GroupKey(keys(place.path(), 0).0.parse().expect("a key"))],
    };
    drop(custody::SqliteStore::create(&ledger(place.path()), &owner).expect("a ledger"));
    run_with(place.path(), &url, &[]).refused(&[
        "for a different network",
        &"77".repeat(32),
        "its own slashing DB",
    ]);
}

#[test]
fn a_ledger_another_process_holds() {
    let place = node_directory();
    import(place.path(), &GENESIS_VALIDATORS_ROOT.to_string());
    let held =
        custody::SqliteStore::open_unowned(&place.path().join("slashing-ledger.sqlite")).expect("ours now");
    finish(&mut run_in(place.path(), &beacon_node::start(HOODI)))
        .refused(&["in use by another process", "stop the other"]);
    slashing(place.path(), &["show"]).refused(&["in use by another process"]);
    drop(held);
    slashing(place.path(), &["show"]).well();
}

#[test]
fn a_validator_the_ledger_does_not_know() {
    let (place, foreign) = (node_directory(), foreign_directory());
    import(foreign.path(), &GENESIS_VALIDATORS_ROOT.to_string());
    // The ledger of an earlier lock, which knows only the first validator.
    let path = place.path().join("slashing-ledger.sqlite");
    let (known, unknown) = (keys(place.path(), 0).0, keys(place.path(), 1).0);
    let key = cluster::GroupKey(known.parse().expect("a key"));
    let owner = custody::Owner {
        genesis_validators_root: GENESIS_VALIDATORS_ROOT,
        lock_hash: eth::Root([9; 32]),
        validators: vec![key],
    };
    drop(custody::SqliteStore::create(&path, &owner).expect("a ledger"));
    let declaration = place.path().join("signing-history.json");
    fs::remove_file(&declaration).expect("it was there");
    let url = beacon_node::start(HOODI);
    for _ in 0..2 {
        run_with(place.path(), &url, &[]).refused(&[&unknown, "slashing import", "slashing init"]);
    }
    let said = slashing(place.path(), &["init", "--no-signing-history"]).well();
    assert!(said.stdout.starts_with("Marked 1 validator "), "{}", said.stdout);
}

#[test]
fn a_beacon_node_of_another_network() {
    let place = node_directory();
    let url = beacon_node::start(eth::Version([0, 0, 0, 0]));
    finish(&mut run_in(place.path(), &url)).refused(&[
        "a different network",
        "0x10000910",
        "0x00000000",
        "use a beacon node on the cluster's network",
    ]);
    assert!(!place.path().join("slashing-ledger.sqlite").exists());
}

#[test]
fn a_wrong_setting_ends_with_the_code_that_no_service_restarts() {
    let place = node_directory();
    run_with(place.path(), "http://127.0.0.1:1?key=secret", &[]).wrong(&["query"]);
    let (nickname, graffiti) =
        (format!("--nickname={}", "n".repeat(33)), format!("--graffiti={}", "g".repeat(33)));
    for (words, part) in [
        (nickname.as_str(), "longer than 32"),
        (&graffiti, "33 bytes"),
        ("--p2p-peers=9=127.0.0.1:1", "operator 9 does not exist; operators are numbered 0 to 3"),
        ("--peer-names=a,b", "--peer-names"),
        ("--p2p-external-hostname=a/b", "--p2p-external-hostname"),
        ("--log-level=node=loud", "--log-level"),
        ("--log-output-path=/nowhere/log", "/nowhere/log"),
        ("--beacon-node-quorum=2", "between 1 and"),
        ("--beacon-node-headers=a(=b", "header"),
        ("--no-validator-api", "no keystores or remote signer to sign with"),
        ("--monitoring-address=127.0.0.1:7 --validator-api-address=:7", "port 7 is also used by"),
        ("--validator-keys-dir=nowhere", "nowhere"),
        ("--validator-keys-dir=. --validator-keys-password-file=no.txt", "no.txt"),
        ("--vc-tls-cert-file=no.crt --vc-tls-key-file=no.key", "no.crt"),
        ("--web3signer-url=https://127.0.0.1:1 --web3signer-ca-file=no.pem", "no.pem"),
        ("--web3signer-url=http://127.0.0.1:1 --web3signer-ca-file=cluster-lock.json", "https://"),
    ] {
        run_here(place.path(), &words.split(' ').collect::<Vec<_>>()).wrong(&[part]);
    }
    for (line, part) in [("graffiti = hello", "not valid TOML"), ("record-minutes = -1", "invalid")] {
        fs::write(place.path().join("phalanx.toml"), line).expect("a file");
        run_here(place.path(), &[]).wrong(&[part]);
    }
}

#[test]
fn what_may_come_right_by_itself_ends_with_the_code_that_a_service_restarts() {
    let place = node_directory();
    // An address may be assigned late, and a disk that the last start had may be mounted late.
    run_here(place.path(), &["--p2p-tcp-address=192.0.2.1:3610"])
        .refused(&["192.0.2.1:3610", "does not have"]);
    fs::write(place.path().join("last-start.toml"), "validator-keys-dir = \"/nowhere/keys\"")
        .expect("a file");
    run_here(place.path(), &["--validator-keys-dir=/nowhere/keys"]).refused(&["/nowhere/keys"]);
}

#[test]
fn files_that_the_node_reads_when_a_beacon_node_has_responded() {
    let url = beacon_node::start(HOODI);
    for (name, part) in [
        (store::names::BRAKE, "list of slashed validators"),
        ("slashing-ledger.sqlite-wal", "earlier slashing DB"),
    ] {
        let place = node_directory();
        fs::write(place.path().join(name), "{").expect("a file");
        run_with(place.path(), &url, &[]).refused(&[part]);
    }
    let place = node_directory();
    fs::create_dir(place.path().join(store::names::REPLACEMENT_PROOFS)).expect("a directory");
    run_with(place.path(), &url, &[]).refused(&["list of replaced cluster locks"]);
}

#[test]
fn a_node_that_has_left_its_cluster() {
    let place = node_directory();
    let lock = read_json(&place.path().join("cluster-lock.json"));
    fs::write(place.path().join(store::names::LEFT), lock["lock_hash"].as_str().expect("a hash"))
        .expect("a file");
    run_here(place.path(), &[]).wrong(&["have left this cluster"]);
    for name in ["status", "check"] {
        let mut command = phalanx();
        command.current_dir(place.path()).args([
            name,
            "--data-dir=.",
            "--monitoring-address",
            &free_address(),
        ]);
        command.env("PHALANX_BEACON_NODE_ENDPOINTS", beacon_node::start(HOODI));
        let said = finish(&mut command);
        let text = format!("{}{}", said.stdout, said.stderr);
        assert!(text.contains("have left this cluster") && !text.contains("keystore"), "{name}: {text}");
        assert_eq!(said.code, Some(1), "{name}: {text}");
    }
}
