//! A changed fee recipient in the directories that `phalanx edit` writes.

use std::fs;
use std::path::{Path, PathBuf};

use super::{NEW, OVERRIDES, Scene};
use crate::beacon_node::GENESIS_VALIDATORS_ROOT;
use crate::ceremony::all;
use crate::program::{json, keys, phalanx, run, slashing};

const OLDER: &str = "0x2222222222222222222222222222222222222222";

/// The fee recipient has changed twice. Only operator 0 knows the last change, from a file of its own choice, and operator 1
/// has the one before.
fn changed_twice() -> Scene {
    let scene = Scene::new();
    scene.change(&["--all", "--fee-recipient", OLDER]);
    fs::copy(scene.node(0).join(OVERRIDES), scene.node(1).join(OVERRIDES)).expect("copied");
    scene.change(&["--all", "--fee-recipient", NEW]);
    fs::rename(scene.node(0).join(OVERRIDES), scene.place.path().join("overrides0")).expect("moved");
    let past = |validator| serde_json::json!({ "pubkey": keys(&scene.node(0), validator).0, "signed_blocks": [], "signed_attestations": [] });
    let history = serde_json::json!({
        "metadata": { "interchange_format_version": "5", "genesis_validators_root": GENESIS_VALIDATORS_ROOT },
        "data": [past(0), past(1)],
    });
    let file = scene.place.path().join("past.json");
    fs::write(&file, history.to_string()).expect("written");
    for node in 0..4 {
        slashing(&scene.node(node), &["import", &file.display().to_string()]).well();
    }
    scene
}

/// Gives a fifth operator a key and the lock. Returns its record.
fn joining(scene: &Scene) -> String {
    let said = run(["create", "enr", "--data-dir", &scene.node(4).display().to_string()]).well();
    fs::copy(scene.node(0).join("cluster-lock.json"), scene.node(4).join("cluster-lock.json"))
        .expect("copied");
    said.stdout.split_whitespace().find(|word| word.starts_with("enr:")).expect("a record").to_owned()
}

fn last_operator(scene: &Scene) -> String {
    let lock = json(&scene.node(0).join("cluster-lock.json"));
    lock["cluster_definition"]["operators"][3]["enr"].as_str().expect("a record").to_owned()
}

fn paying_new(more: &[String], directory: &Path) -> usize {
    let lock = format!("--lock-file={}", directory.join("cluster-lock.json").display());
    let listed = run(["fee-recipient", "list", &lock].into_iter().chain(more.iter().map(String::as_str)));
    listed.well().stdout.matches(NEW).count()
}

/// Runs the change at these operators, in the order of their numbers in the ceremony. All have the last fee recipient
/// afterwards. Operators 0 and 2 name their files.
fn keeps_the_last_change(scene: &Scene, operators: &[usize], what: &[&str]) {
    let addresses = devnet::run::ports::free(operators.len()).expect("free ports");
    let result = |node: usize| -> PathBuf { scene.place.path().join(format!("result{node}")) };
    let named = |node: usize| {
        let flag =
            format!("--overrides-file={}", scene.place.path().join(format!("overrides{node}")).display());
        Vec::from_iter([0, 2].contains(&node).then_some(flag))
    };
    let command = |(number, node): (usize, &usize)| {
        let peers = addresses.iter().enumerate().filter(|(peer, _)| *peer != number);
        let mut command = phalanx();
        command.arg("edit").args(what).args(["--insecure-keys", "--node-is-stopped"]).args(named(*node));
        command.arg(format!("--p2p-tcp-address={}", addresses[number]));
        command.args(peers.map(|(peer, address)| format!("--p2p-peers={peer}={address}")));
        command.arg("--lock-file").arg(scene.node(*node).join("cluster-lock.json"));
        command.arg("--private-key-file").arg(scene.node(*node).join("charon-enr-private-key"));
        command.arg("--output-dir").arg(result(*node));
        command
    };
    for (said, node) in all(operators.iter().enumerate().map(command)).into_iter().zip(operators) {
        let said = said.well();
        assert!(said.stdout.contains(&format!("fee recipient for 2 validators: {NEW}\n")), "{}", said.stdout);
        assert!(!said.stderr.contains("no response about"), "{}", said.stderr);
        assert_eq!([paying_new(&[], &result(*node)), paying_new(&named(*node), &result(*node))], [2, 2]);
        let previous = json(&result(*node).join("former-fee-recipients.json"));
        assert_eq!(
            (&previous[0]["fee_recipient"], &previous[0]["former"]),
            (&NEW.into(), &serde_json::json!([]))
        );
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn the_last_fee_recipient_and_the_stored_chain_survive_new_shares() {
    let (scene, hoodi) = (changed_twice(), crate::beacon_node::HOODI);
    let chain_in =
        |directory: PathBuf| store::chain_file::ChainFile::of(&store::DataDirectory::at(&directory));
    let mut stored = store::chain_file::built_in(hoodi).expect("it is built in");
    stored.settled.0 += 7;
    chain_in(scene.node(0)).write(&stored).expect("written");
    keeps_the_last_change(&scene, &[0, 1, 2, 3], &["reshare"]);
    assert_eq!(
        chain_in(scene.place.path().join("result0")).known(hoodi).expect("it is intact"),
        Some(stored)
    );
}

#[test]
#[ignore = "takes over five seconds"]
fn the_last_fee_recipient_survives_more_validators() {
    let what = ["add-validators", "--fee-recipient-addresses", OLDER, "--withdrawal-addresses", OLDER];
    keeps_the_last_change(&changed_twice(), &[0, 1, 2, 3], &what);
}

#[test]
fn the_last_fee_recipient_the_builders_and_a_dropped_exit_survive_the_removal_of_an_operator() {
    let scene = changed_twice();
    let builders = r#"{"timestamp":1798000000,"builders":[]}"#;
    fs::write(scene.node(0).join("builders.json"), builders).expect("written");
    let dropped = format!("exits/{}-any.dropped", keys(&scene.node(0), 0).0);
    fs::create_dir(scene.node(0).join("exits")).expect("a directory");
    fs::write(scene.node(0).join(&dropped), "").expect("written");

    let what = ["remove-operators", "--operator-enrs-to-remove", &last_operator(&scene)];
    keeps_the_last_change(&scene, &[0, 1, 2], &what);
    let result = scene.place.path().join("result0");
    assert_eq!(fs::read_to_string(result.join("builders.json")).expect("it is copied"), builders);
    assert!(result.join(&dropped).exists());
}

#[test]
#[ignore = "takes over five seconds"]
fn an_operator_that_replaces_another_gets_the_last_fee_recipient_from_its_peers() {
    let scene = changed_twice();
    let (old, new) = (last_operator(&scene), joining(&scene));
    let what = ["replace-operator", "--old-operator-enr", &old, "--new-operator-enr", &new];
    keeps_the_last_change(&scene, &[0, 1, 2, 4], &what);
}

#[test]
#[ignore = "takes over five seconds"]
fn an_added_operator_gets_the_last_fee_recipient_from_its_peers() {
    let scene = changed_twice();
    keeps_the_last_change(
        &scene,
        &[0, 1, 2, 3, 4],
        &["add-operators", "--new-operator-enrs", &joining(&scene)],
    );
}
