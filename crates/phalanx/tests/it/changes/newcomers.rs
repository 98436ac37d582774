//! A newcomer meets the one node of a cluster that runs.

use std::process::Command;

use cluster::{Enr, NodeKey};
use reconfiguration::{Content, Newcomer};
use store::clock::unix_now;

use super::{OLD, Scene, assert_has};
use crate::beacon_node::{HOODI, start};
use crate::program::{Running, finish, phalanx, run_in};
use crate::run_ends::free_address;

const NO_GAIN: &str = "A cluster of 5 tolerates 1 offline node, and is safe from slashing with up to 1 malicious node. That is the same \
     number of malicious nodes as with 4 nodes. It takes 7 nodes to tolerate 2";

/// The running node of operator 0, and its beacon node.
fn inviter(scene: &Scene, listens: bool) -> (Running, String) {
    let beacon = start(HOODI);
    let mut run = run_in(&scene.node(0), &beacon);
    run.args(listens.then(|| format!("--p2p-tcp-address={}", free_address())));
    let mut node = Running::start(&mut run);
    node.wait_for("Node started");
    (node, beacon)
}

fn invite(scene: &Scene, words: &str) -> String {
    let said = scene.at(0, &format!("suggest {words} --no-wait")).well().stdout;
    said.lines().find(|line| line.starts_with("PHALANX1")).expect("an invitation").to_owned()
}

fn up(scene: &Scene, name: &str, beacon: &str, invitation: &str) -> Command {
    let mut up = phalanx();
    up.args([
        "up",
        invitation,
        "--beacon-node",
        beacon,
        "--no-validator-api",
        "--monitoring-address=127.0.0.1:0",
    ]);
    up.args(["--p2p-tcp-address", &free_address(), "--data-dir"]).arg(scene.place.path().join(name));
    up
}

#[test]
#[ignore = "takes over five seconds"]
fn all_see_one_number_and_a_script_approves_a_newcomer_only_with_it() {
    let scene = Scene::new();
    let (_node, beacon) = inviter(&scene, true);
    let line = invite(&scene, "replace-operator 2");
    assert_eq!(invite(&scene, "replace-operator 2"), line, "run the same command to resume");
    scene.at(0, "suggest add-operator").refused(&["only one operator can join at a time"]);

    let other_chain = start(eth::Version([0; 4]));
    finish(&mut up(&scene, "anna", &other_chain, &line)).refused(&["the cluster is on hoodi"]);
    assert!(scene.listed(0).is_empty(), "that has not used the invitation");
    let said = finish(&mut up(&scene, "anna", &beacon, &line)).refused(&["--accept-terms"]);
    scene.exchange();
    let entry = &scene.listed(1)[0];
    let [id, number] = ["id", "number"].map(|key| entry[key].as_str().expect("a text").to_owned());
    let paid = format!("{OLD}  2 validators");
    assert_has(&said.stdout, &["with 2 validators on hoodi", "joins as operator 2", &paid, &number]);
    assert_has(&said.stdout, &["plans to retire BLS signatures at the Izar fork"]);

    let said = scene.at(1, &format!("approve {id} --yes")).refused(&["--number"]);
    assert_has(&said.stdout, &[") leaves", "needs       operators 0, 1 and 3", &number]);
    scene.at(1, &format!("approve {id} --yes --number 12345")).refused(&["do not approve"]);
    let number = number.replace(' ', "-");
    scene.at(1, &format!("approve {id} --yes --number {number}")).well();
    scene.exchange();
    let mut newcomer = Running::start(up(&scene, "anna", &beacon, &line).args(["--accept-terms", &number]));
    newcomer.wait_for("waiting for operators 0 and 3 to run `phalanx approve`");
    scene.at(3, &format!("decline {id} --yes")).well();
    scene.exchange();
    newcomer.wait_for("is closed: declined by operator 3");
    assert_eq!(newcomer.ended(), Some(1));
}

#[test]
#[ignore = "takes over five seconds"]
fn an_invitation_serves_one_node_and_can_be_withdrawn() {
    let scene = Scene::new();
    let (_node, beacon) = inviter(&scene, true);
    let said = scene.at(0, "suggest add-operator --no-wait").well().stdout;
    assert!(
        said.starts_with(&format!(
            "Before you invite anyone, check how this affects fault tolerance. {NO_GAIN}.\n\nInvitation:\n"
        )),
        "{said}"
    );
    assert_has(&scene.at(0, "suggest add-operator --no-wait --qr").well().stdout, &["█"]);
    let withdrawn = invite(&scene, "add-operator");
    assert_has(&scene.at(0, "changes").well().stdout, &["An unused invitation is valid"]);
    scene.at(0, "retract").well();
    let line = invite(&scene, "add-operator");
    let mut late = Running::start(&mut up(&scene, "late", &beacon, &withdrawn));

    let said = finish(&mut up(&scene, "anna", &beacon, &line)).refused(&["--accept-terms"]);
    assert_has(&said.stdout, &["joins as operator 4", "3 of 4 → 4 of 5", NO_GAIN]);
    finish(&mut up(&scene, "other", &beacon, &line))
        .refused(&["another node has already used this invitation"]);
    assert_eq!(scene.listed(0)[0]["state"], "withdrawn");
    late.wait_for("may also have been withdrawn");
}

#[test]
fn a_node_that_nobody_can_reach_invites_nobody() {
    let scene = Scene::new();
    let _node = inviter(&scene, false);
    scene.at(0, "suggest add-operator").refused(&["has no listening port", "another operator"]);
}

#[test]
fn a_peer_with_many_newcomers_costs_the_list_only_one_number() {
    let scene = Scene::new();
    let mut stored = scene.pool(0);
    for number in 1..=32 {
        let record = Enr::new(&NodeKey::from_bytes(&[number; 32]).expect("a key"), None, None).to_string();
        let content = Content::AddOperators(vec![Newcomer { record, addresses: Vec::new() }]);
        stored.store(&scene.made_up(unix_now() - 100 + u64::from(number), content)).expect("it is stored");
    }
    let has_number: Vec<bool> = scene.listed(0).iter().map(|entry| entry["number"].is_string()).collect();
    assert_eq!(has_number, [vec![false; 31], vec![true]].concat());
}
