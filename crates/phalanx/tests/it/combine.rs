//! `phalanx combine`: recovers whole keys from the shares of enough nodes.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::beacon_node::GENESIS_VALIDATORS_ROOT;
use crate::program::{Said, create, json as read_json, keys, run, slashing};

fn combine(arguments: &[&str], output: &Path) -> Said {
    let output = format!("--output-dir={}", output.display());
    run(["combine", "--yes", &output].into_iter().chain(arguments.iter().copied()))
}

fn of_cluster(cluster: &Path) -> String {
    format!("--cluster-dir={}", cluster.display())
}

/// Records in a node's ledger that the cluster's validators have signed up to this epoch.
fn signed_up_to(cluster: &Path, node: usize, epoch: u64, slot: u64) {
    let directory = cluster.join(format!("node{node}"));
    let validator = |index| {
        json!({
            "pubkey": keys(&directory, index).0,
            "signed_blocks": [{ "slot": slot.to_string() }],
            "signed_attestations": [
                { "source_epoch": (epoch - 1).to_string(), "target_epoch": epoch.to_string() },
            ],
        })
    };
    let root = GENESIS_VALIDATORS_ROOT.to_string();
    let metadata = json!({ "interchange_format_version": "5", "genesis_validators_root": root });
    let path = directory.join("more.json");
    let history = json!({ "metadata": metadata, "data": [validator(0), validator(1)] });
    fs::write(&path, history.to_string()).expect("a file");
    slashing(&directory, &["import", &path.display().to_string()]).well();
}

#[test]
fn a_threshold_of_nodes_recovers_the_whole_keys_and_their_history() {
    let (place, cluster) = create(&["--num-validators=2"]);
    fs::remove_file(cluster.join("node1/cluster-lock.json")).expect("a lost node");
    signed_up_to(&cluster, 0, 20, 700);
    signed_up_to(&cluster, 2, 25, 650);
    let output = place.path().join("whole");
    let said = combine(&[&of_cluster(&cluster)], &output).well();
    assert!(said.stderr.contains("WARNING") && said.stderr.contains("slashed"), "{}", said.stderr);
    assert!(said.stderr.contains("node1: no cluster-lock.json found"), "{}", said.stderr);
    assert!(
        !said.stderr.contains("more nodes that ran"),
        "two ledgers of four have seen everything: {}",
        said.stderr
    );
    let whole = custody::load_directory(&output).expect("they decrypt");
    let found: Vec<String> =
        whole.iter().map(|key| const_hex::encode_prefixed(key.secret.public_key().to_bytes())).collect();
    assert_eq!(found, [0, 1].map(|index| keys(&cluster.join("node0"), index).0));
    let history = read_json(&history_beside(&output));
    assert_eq!(history["metadata"]["genesis_validators_root"], GENESIS_VALIDATORS_ROOT.to_string());
    let data = history["data"].as_array().expect("a list");
    assert_eq!(data.len(), 2);
    for validator in data {
        let votes: &Value = &validator["signed_attestations"];
        assert_eq!(votes.as_array().map(Vec::len), Some(1), "{votes}");
        assert_eq!((&votes[0]["source_epoch"], &votes[0]["target_epoch"]), (&json!("24"), &json!("25")));
        assert_eq!(validator["signed_blocks"][0]["slot"], "700");
    }
}

/// Validator clients take every JSON file among the keystores for a keystore.
fn history_beside(keystores: &Path) -> std::path::PathBuf {
    assert!(!keystores.join("signing-history.json").exists());
    format!("{}-history/signing-history.json", keystores.display()).into()
}

/// The declared history of new shares after a change of operators. It names no network.
fn declare(cluster: &Path, node: usize, epoch: u64) {
    let directory = cluster.join(format!("node{node}"));
    let lock = cluster::Lock::parse(&fs::read(directory.join("cluster-lock.json")).expect("a lock"))
        .expect("a lock");
    let keys = lock.validators.iter().map(|validator| validator.group_key);
    let declared = custody::handover::initial_history(keys, eth::Epoch(epoch), 32);
    let path = directory.join("signing-history.json");
    fs::remove_file(&path).and_then(|()| fs::write(&path, declared.to_json())).expect("a file");
}

#[test]
#[ignore = "takes over five seconds"]
fn the_first_history_of_new_shares_counts_without_a_network() {
    let (place, cluster) = create(&["--num-validators=2"]);
    declare(&cluster, 3, 30);
    let output = place.path().join("whole");
    let said = combine(&[&of_cluster(&cluster)], &output).well();
    assert!(said.stdout.contains("Add the network's genesis_validators_root to the file"), "{}", said.stdout);
    signed_up_to(&cluster, 0, 20, 700);
    let output = place.path().join("again");
    combine(&[&of_cluster(&cluster)], &output).well();
    let history = read_json(&history_beside(&output));
    assert_eq!(history["metadata"]["genesis_validators_root"], GENESIS_VALIDATORS_ROOT.to_string());
    assert_eq!(history["data"][1]["signed_attestations"][0]["target_epoch"], "30");
    assert_eq!(history["data"][1]["signed_blocks"][0]["slot"], "991");
}

#[test]
fn too_few_nodes_recover_no_key() {
    let (place, cluster) = create(&[]);
    let output = place.path().join("whole");
    let node = |index: usize| format!("--node-dir={}", cluster.join(format!("node{index}")).display());
    let (validator, _) = keys(&cluster.join("node0"), 0);
    combine(&[&node(0), &node(3), &node(0)], &output)
        .refused(&[&validator, "3 key shares are needed, but found only 2 (1, 4)"]);
    assert!(!output.exists());
    let said = combine(&[&node(0), &node(3), &node(1)], &output).well();
    assert!(said.stdout.contains("No signing history was found for these keys"), "{}", said.stdout);
    assert!(said.stderr.contains("add the directories of 2 more nodes that ran"), "{}", said.stderr);
    assert!(!history_beside(&output).exists());
}

#[test]
fn existing_files_are_never_overwritten() {
    let (place, cluster) = create(&[]);
    let output = place.path().join("whole");
    fs::create_dir(&output).expect("a directory");
    fs::write(output.join("keystore-0.json"), "mine").expect("a file");
    combine(&[&of_cluster(&cluster)], &output).refused(&["exists and is not empty"]);
    assert_eq!(fs::read_to_string(output.join("keystore-0.json")).expect("a file"), "mine");
    assert_eq!(fs::read_dir(&output).expect("a directory").count(), 1);
}

#[test]
fn nodes_of_different_clusters_and_foreign_keys_are_named() {
    let ((place, cluster), (_elsewhere, other)) = (create(&[]), create(&[]));
    let output = place.path().join("whole");
    let node =
        |cluster: &PathBuf, index| format!("--node-dir={}", cluster.join(format!("node{index}")).display());
    let mixed = [node(&cluster, 0), node(&other, 1), node(&cluster, 2)];
    let mixed: Vec<&str> = mixed.iter().map(String::as_str).collect();
    combine(&mixed, &output).refused(&["belong to different clusters", "node1"]);

    let (wrong, right) = (other.join("node1/validator_keys"), cluster.join("node1/validator_keys"));
    fs::remove_dir_all(&right).and_then(|()| fs::rename(wrong, &right)).expect("mixed up");
    combine(&[&of_cluster(&cluster)], &output).refused(&[
        "node1/validator_keys",
        "not a key share of this cluster",
        "--node-dir",
    ]);
    assert!(!output.exists());
}

#[test]
fn keys_are_recovered_only_after_a_confirmation() {
    let (place, cluster) = create(&[]);
    let output = format!("--output-dir={}", place.path().join("whole").display());
    run(["combine", &of_cluster(&cluster), &output]).refused(&["cannot prompt for confirmation", "--yes"]);
    assert!(!place.path().join("whole").exists());
    let empty = place.path().join("empty");
    fs::create_dir(&empty).expect("a directory");
    combine(&[&of_cluster(&empty)], &place.path().join("whole"))
        .refused(&["no node directory", "--node-dir"]);
}

#[test]
fn the_history_of_old_shares_is_not_called_complete() {
    let (place, cluster) = create(&["--num-validators=2"]);
    signed_up_to(&cluster, 0, 20, 600);
    let store =
        custody::SqliteStore::open_unowned(&cluster.join("node0/slashing-ledger.sqlite")).expect("a ledger");
    let handover = slashing::Handover { last_epoch: eth::Epoch(30), slots_per_epoch: 32 };
    assert_eq!(
        slashing::Ledger::open(store).expect("sound").promise_handover(handover).expect("written"),
        Ok(())
    );
    let said = combine(&[&of_cluster(&cluster)], &place.path().join("whole")).well().stdout;
    assert!(
        said.contains("after epoch 30, so this signing history is INCOMPLETE")
            && !said.contains("everything"),
        "{said}"
    );
}
