//! `phalanx fee-recipient sign|apply|list`: the operators exchange files.

use std::path::PathBuf;

use tempfile::TempDir;

use crate::beacon_node::{self, HOODI};
use crate::program::{Running, Said, create, json, keys, run, run_in};

const NEW: &str = "0x1111111111111111111111111111111111111111";

struct Scene {
    place: TempDir,
    cluster: PathBuf,
}

impl Scene {
    fn new() -> Scene {
        let (place, cluster) = create(&["--num-validators=2"]);
        Scene { place, cluster }
    }

    fn lock(&self) -> String {
        format!("--lock-file={}", self.cluster.join("node0/cluster-lock.json").display())
    }

    fn file(&self, node: usize) -> String {
        self.place.path().join(format!("from-{node}.json")).display().to_string()
    }

    fn sign(&self, node: usize, more: &[&str]) -> Said {
        let keystores = self.cluster.join(format!("node{node}/validator_keys"));
        let keystores = format!("--validator-keys-dir={}", keystores.display());
        let output = format!("--output={}", self.file(node));
        let own = ["fee-recipient", "sign", &self.lock(), &keystores, &output].map(str::to_owned);
        run(own.into_iter().chain(more.iter().map(ToString::to_string)))
    }

    fn apply(&self, nodes: &[usize]) -> Said {
        let own = ["fee-recipient", "apply", &self.lock()].map(str::to_owned);
        run(own.into_iter().chain(nodes.iter().map(|node| self.file(*node))))
    }

    fn list(&self) -> String {
        run(["fee-recipient", "list", &self.lock()]).well().stdout
    }
}

#[test]
fn a_threshold_of_operators_changes_a_fee_recipient() {
    let scene = Scene::new();
    let (key, _) = keys(&scene.cluster.join("node0"), 1);
    let before = scene.list();
    scene.sign(0, &["--validator-public-keys", &key, "--fee-recipient", NEW]).well();
    for node in [2, 3] {
        scene.sign(node, &[&scene.file(0)]).well();
    }
    scene.apply(&[0, 3]).refused(&["1 more operators must sign", "shares 1, 4 of 3"]);
    assert_eq!(scene.list(), before);
    scene.apply(&[0, 2, 3]).well();
    let (changed, same): (Vec<&str>, Vec<&str>) = {
        let after = Box::leak(scene.list().into_boxed_str());
        after.lines().partition(|line| line.contains(NEW))
    };
    assert!(changed.len() == 1 && changed[0].starts_with(&key), "{changed:?}");
    assert!(same.len() == 1 && before.lines().any(|line| line == same[0]), "{same:?}");
    let overrides = json(&scene.cluster.join("node0/builder_registrations_overrides.json"));
    assert_eq!(overrides[0]["v1"]["message"]["fee_recipient"], NEW);
}

#[test]
fn a_change_at_one_running_node_reaches_running_peers_and_those_that_start_later() {
    let (scene, beacon_node) = (Scene::new(), beacon_node::start(HOODI));
    let first = devnet::run::ports::free(1).expect("a free port")[0];
    let directory = |node: usize| scene.cluster.join(format!("node{node}"));
    let start = |node| {
        let flag =
            if node == 0 { format!("--p2p-tcp-address={first}") } else { format!("--p2p-peers=0={first}") };
        Running::start(run_in(&directory(node), &beacon_node).arg(flag))
    };
    let mut nodes = [0, 1].map(|node| {
        let mut running = start(node);
        running.wait_for("the node is running");
        running
    });
    scene.sign(0, &["--all", "--fee-recipient", NEW]).well();
    for node in [2, 3] {
        scene.sign(node, &[&scene.file(0)]).well();
    }
    assert!(scene.apply(&[0, 2, 3]).well().stdout.contains("a running node takes it within seconds"));
    for node in &mut nodes {
        assert!(node.wait_for("are in effect").contains(NEW));
    }
    assert!(start(2).wait_for("are in effect").contains(NEW));
    let overrides = |node| json(&directory(node).join("builder_registrations_overrides.json"));
    assert_eq!([overrides(1), overrides(2)], [overrides(0), overrides(0)]);
}

#[test]
fn what_cannot_be_signed_is_refused_in_words() {
    let scene = Scene::new();
    scene.sign(0, &["--all"]).refused(&["nothing to change"]);
    scene
        .sign(0, &["--all", "--fee-recipient=0x0000000000000000000000000000000000000000"])
        .refused(&["zero address"]);
    scene.sign(0, &["--all", "--gas-limit=36000000"]).well();
    scene.sign(0, &["--all", "--gas-limit=36000000"]).refused(&["exists already"]);
    let lock = scene.cluster.join("node0/cluster-lock.json").display().to_string();
    scene.sign(1, &[&lock]).refused(&["is no file of `phalanx fee-recipient sign`"]);
    // The file of one operator under the name of another's share.
    let mut forged = json(scene.file(0).as_ref());
    forged["share_index"] = 2.into();
    std::fs::write(scene.file(1), forged.to_string()).expect("written");
    scene.apply(&[0, 1]).refused(&["from-1.json", "not by share 2"]);
}
