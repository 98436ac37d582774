//! Running nodes carry out what their operators approve, on the chain of a rehearsal.
#![cfg(target_os = "linux")]

mod brake;
mod builders;
mod exit_files;
mod first_day;
mod fleet;
mod import;
mod pq_keys;
mod removal;
mod restored;
mod scripted;
mod snapshot;
mod switch;
mod warnings;

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::process::wait_until;
use crate::program::{self, ADDRESS, Running, Said, finish, phalanx, run};
use crate::rehearsal::Chain;

const OTHER_ADDRESS: &str = "0x1111111111111111111111111111111111111111";

struct Cluster {
    place: TempDir,
    chain: Chain,
    ports: Vec<String>,
    monitoring: Vec<String>,
}

impl Cluster {
    /// Four operators with two validators that are paid.
    fn new() -> Cluster {
        Cluster::with_slots_of(2_000)
    }

    /// The slots are longer on a machine that is slower than the reference machine.
    fn with_slots_of(reference_ms: u64) -> Cluster {
        let cluster = Cluster::unpaid(reference_ms);
        cluster.chain.pay(&cluster.directory(0).join("deposit-data.json")).well();
        cluster
    }

    fn unpaid(reference_ms: u64) -> Cluster {
        let slot_ms = crate::pace::choose_slot_ms(reference_ms);
        let (place, chain) = (tempfile::tempdir().expect("a directory"), Chain::with_slots_of(slot_ms));
        let directory = place.path().join("cluster").display().to_string();
        let params = ["create", "cluster", "--network=rehearsal", "--insecure-keys", "--num-validators=2"];
        let addresses = ["--withdrawal-addresses", ADDRESS, "--fee-recipient-addresses", ADDRESS];
        run(params.iter().chain(&addresses).chain(&["--cluster-dir", &directory])).well();
        let mut ports: Vec<String> =
            devnet::run::ports::free(8).expect("free ports").iter().map(ToString::to_string).collect();
        Cluster { place, chain, monitoring: ports.split_off(4), ports }
    }

    fn directory(&self, node: usize) -> PathBuf {
        self.place.path().join(format!("cluster/node{node}"))
    }

    /// Returns the directory of the node's only previous lock.
    fn previous_lock_directory(&self, node: usize) -> PathBuf {
        let mut all =
            std::fs::read_dir(self.directory(node).join("former-locks")).expect("it is there").flatten();
        all.next().expect("one lock").path()
    }

    fn command(&self, node: usize, words: &[&str]) -> Command {
        let mut command = phalanx();
        command.args(words).arg("--data-dir").arg(self.directory(node));
        command
    }

    fn at(&self, node: usize, words: &[&str]) -> Said {
        finish(&mut self.command(node, words))
    }

    /// Starts a node, always with the flags of the first day.
    fn start(&self, node: usize) -> Running {
        self.start_with(node, &[])
    }

    fn start_with(&self, node: usize, more: &[&str]) -> Running {
        let mut running = self.spawn(node, more);
        running.wait_for("Node started");
        running
    }

    fn spawn(&self, node: usize, more: &[&str]) -> Running {
        let peers = self.ports.iter().enumerate().filter(|(peer, _)| *peer != node);
        let peers: Vec<String> = peers.map(|(peer, port)| format!("{peer}={port}")).collect();
        let mut command = self
            .command(node, &["run", "--no-validator-api", "--monitoring-address", &self.monitoring[node]]);
        command.args(["--beacon-node-endpoints", &self.chain.url(), "--p2p-tcp-address", &self.ports[node]]);
        command.args(["--p2p-peers", &peers.join(",")]).args(more);
        Running::start(command.arg("--validator-keys-dir").arg(self.directory(node).join("validator_keys")))
    }

    /// Waits until the node's status has this text, and returns all of it.
    fn status_with(&self, node: usize, text: &str) -> String {
        let mut status = String::new();
        wait_until(|| {
            status = self.at(node, &["status", "--verbose"]).stdout;
            status.contains(text)
        });
        status
    }

    fn changes(&self, node: usize) -> Vec<Value> {
        serde_json::from_str(&self.at(node, &["changes", "--json"]).well().stdout).expect("a list")
    }

    /// Suggests at the first of these operators, and approves at the others. Returns the suggestion's hash.
    fn agree(&self, operators: &[usize], words: &[&str]) -> String {
        let screen = self.at(operators[0], &[&["suggest"], words, &["--yes"]].concat()).well().stdout;

        // Suggestions made in the same second are listed by hash, so the new one is not always the last.
        let changes = self.changes(operators[0]);
        let mut ids = changes.iter().filter_map(|change| change["id"].as_str());
        let id = ids.find(|id| screen.contains(&format!("Suggestion {}:", &id[..8]))).expect(&screen);

        operators[1..].iter().for_each(|node| self.approve(*node, id));
        id.to_owned()
    }

    fn approve(&self, node: usize, id: &str) {
        self.wait_for_suggestion(node, id);
        self.at(node, &["approve", id, "--yes"]).well();
    }

    #[track_caller]
    fn wait_for_suggestion(&self, node: usize, id: &str) {
        wait_until(|| self.changes(node).iter().any(|change| change["id"] == id));
    }

    fn lock(&self, node: usize) -> Value {
        program::json(&self.directory(node).join("cluster-lock.json"))
    }

    fn verdict(&self) -> Value {
        serde_json::from_str(&self.chain.request(&["verdict", "--json"]).stdout).expect("a verdict")
    }
}

/// Waits until a node has carried out a change that was just approved, and has switched to the new lock.
#[track_caller]
fn wait_for_ceremony_and_switch(node: &mut Running) {
    node.wait_for_any(&["the new key shares become active at", "this node will load the new validators at"]);
    node.wait_for("Switched to the new cluster lock");
}

fn keystores(directory: &Path) -> Vec<String> {
    let found =
        custody::KeystoreDirectory::read(&directory.join("validator_keys"), None).expect("it is there").0;
    found.declared().map(|(_, key)| key.expect("it is declared").to_string()).collect()
}

#[test]
#[ignore = "waits for slots"]
fn fees_an_operator_less_and_an_exit_are_carried_out_by_nodes_that_are_killed_meanwhile() {
    let cluster = Cluster::new();
    let mut nodes: Vec<Running> = (0..3).map(|node| cluster.start(node)).collect();
    cluster.agree(&[0, 1, 2], &["fee-recipient", OTHER_ADDRESS]);
    nodes.push(cluster.start(3));
    nodes.iter_mut().for_each(|node| drop(node.wait_for("Fee recipient and gas limit updated")));
    for node in 0..4 {
        wait_until(|| cluster.changes(node).last().is_some_and(|change| change["state"] == "done"));
    }

    let old_shares = keystores(&cluster.directory(2));
    cluster.agree(&[0, 2, 3], &["remove-operator", "1"]);
    nodes[2].wait_for("the key ceremony is in progress");
    drop(nodes.remove(2));
    nodes.insert(2, cluster.start(2));
    nodes[3].wait_for("the new key shares become active at");
    let mut leaving = nodes.remove(1);
    leaving.wait_for("you are leaving the cluster");
    assert_eq!(leaving.ended(), Some(0));
    assert_eq!(keystores(&cluster.directory(1)), [""; 0]);
    let kept = cluster.previous_lock_directory(1);
    assert_eq!(keystores(&kept).len(), 2);
    cluster.at(1, &["keys", "drop-former"]).refused(&["--yes"]);
    let said = cluster.at(1, &["keys", "drop-former", "--yes"]).well().stdout;
    assert!(
        said.starts_with("Deleted the old key shares.") && !kept.join("validator_keys").exists(),
        "{said}"
    );
    let again = cluster.at(1, &["run", "--beacon-node", &cluster.chain.url()]);
    assert!(again.code == Some(2) && again.stderr.contains("have left this cluster"), "{}", again.stderr);

    for node in &mut nodes {
        node.wait_for("Switched to the new cluster lock");
        node.wait_for("Node started");
        assert!(!node.output().contains("doppelganger check for split keys"), "{}", node.output());
    }
    assert_eq!(cluster.lock(2)["cluster_definition"]["operators"].as_array().map(Vec::len), Some(3));
    assert!(keystores(&cluster.directory(2)).iter().all(|share| !old_shares.contains(share)));
    cluster.at(2, &["keys", "drop-former", "--yes"]).refused(&["Run `phalanx backup` first"]);
    let lock = cluster.previous_lock_directory(2).join("../../cluster-lock.json");
    let hash =
        serde_json::from_slice::<Value>(&std::fs::read(&lock).expect("read")).expect("JSON")["lock_hash"]
            .take();
    store::backups::note_backup(
        &store::DataDirectory::new(&lock, &lock),
        serde_json::from_value(hash).expect("a hash"),
        &[],
    )
    .expect("noted");
    cluster.at(2, &["keys", "drop-former", "--yes"]).refused(&["Run `phalanx backup` again"]);
    let (usual, elsewhere) =
        (cluster.directory(2).join("validator_keys"), cluster.directory(2).join("elsewhere"));
    std::fs::rename(&usual, &elsewhere).expect("moved");
    let flag = format!("--validator-keys-dir={}", elsewhere.display());
    cluster.at(2, &["keys", "drop-former", "--yes", &flag]).refused(&["Run `phalanx backup` again"]);
    std::fs::rename(&elsewhere, &usual).expect("moved");
    assert_eq!(keystores(&cluster.previous_lock_directory(2)), old_shares);
    assert!(cluster.at(3, &["fee-recipient", "list"]).well().stdout.contains(OTHER_ADDRESS));
    let switched_in = cluster.verdict()["epoch"].as_u64();
    let has_attested =
        |epoch: &Value| epoch["epoch"].as_u64() > switched_in && epoch["duties"]["attestation"]["done"] == 2;
    wait_until(|| cluster.verdict()["epochs"].as_array().expect("a list").iter().any(has_attested));

    cluster.agree(&[3, 2], &["exit", "--all"]);
    wait_until(|| cluster.verdict()["exits"].as_array().map(Vec::len) == Some(2));
    assert_eq!(cluster.verdict()["slashable"], 0);
}

#[test]
#[ignore = "waits for slots"]
fn a_ceremony_that_an_approver_has_left_is_withdrawn_and_the_next_one_adds_a_validator() {
    let cluster = Cluster::new();
    drop(cluster.start(3));
    let mut nodes: Vec<Running> = (0..3).map(|node| cluster.start(node)).collect();
    let id = cluster.agree(&[0, 1, 2], &["new-shares"]);
    // Operator 3 approves while its node is off, and only its signed approval reaches the others.
    let pool =
        |node| std::fs::read_dir(cluster.directory(node).join("changes")).expect("it is there").flatten();
    let copy = |from: usize, to: usize, ending: &str| {
        let of_lock = pool(from).next().expect("one lock");
        let target = cluster.directory(to).join("changes").join(of_lock.file_name());
        std::fs::create_dir_all(&target).expect("made");
        std::fs::copy(of_lock.path().join(format!("{id}.{ending}")), target.join("draft")).expect("copied");
        std::fs::rename(target.join("draft"), target.join(format!("{id}.{ending}"))).expect("renamed");
    };
    copy(0, 3, "suggestion-0.json");
    cluster.approve(3, &id);
    copy(3, 0, "approval-3.json");
    nodes[1].wait_for("the key ceremony is waiting for operator 3");
    cluster.at(1, &["edit", "reshare", "--output-dir=unused"]).refused(&["is applying suggestion"]);
    cluster.at(1, &["keys", "password-files"]).refused(&["is applying suggestion"]);
    let (ledger, lock_hash) =
        (cluster.directory(1).join(store::names::LEDGER), cluster.lock(1)["lock_hash"].clone());
    let lock_hash = serde_json::from_value(lock_hash).expect("a hash");
    let other = store::ledger_control::LedgerControl {
        data: store::DataDirectory::new("lock", ledger),
        lock_hash,
        clock: None,
        is_node_stopped: false,
    };
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    for refused in [
        runtime.block_on(other.release()).err(),
        runtime.block_on(other.promise_handover(eth::Epoch(99))).err(),
    ] {
        assert!(refused.is_some_and(|error| error.to_string().contains("is applying suggestion")));
    }
    // Operator 2 does not wait for the others to give up.
    drop(nodes.remove(2));
    assert!(
        cluster.at(2, &["slashing", "resume", "--no-new-shares"]).well().stdout.contains("Change abandoned")
    );
    assert_eq!(cluster.changes(2)[0]["state"], "failed");
    cluster.at(0, &["retract", &id, "--yes"]).well();
    nodes.push(cluster.start(2));
    for node in 0..3 {
        wait_until(|| {
            !cluster.directory(node).join(".phalanx.next").exists()
                && cluster.changes(node)[0]["state"] == "withdrawn"
        });
    }

    nodes.push(cluster.start(3));
    wait_until(|| {
        cluster.changes(3)[0]["state"] == "withdrawn" && !cluster.directory(3).join(".phalanx.next").exists()
    });
    let shares = keystores(&cluster.directory(1));
    cluster.with_backup(3, "backup");
    cluster.agree(&[1, 0, 2, 3], &["validators", "1"]);
    for node in &mut nodes {
        wait_for_ceremony_and_switch(node);
        assert!(node.wait_for("Node started").contains("validators=3"), "{}", node.output());
    }
    let now = keystores(&cluster.directory(1));
    assert!(now.len() == 3 && shares.iter().all(|share| now.contains(share)), "{now:?}");
    assert!((1..4).all(|node| cluster.lock(node) == cluster.lock(0)));
    assert!(
        nodes.iter_mut().all(|node| !node.output().contains("Peer is using a different cluster lock")),
        "turns are no trouble"
    );

    cluster.status_with(3, "is stored on 3 of 3 peers");
    drop(nodes.pop());
    cluster.lose_disk_and_restore(3);
    // A backup in format 1 has no such key.
    std::fs::remove_dir_all(cluster.directory(3).join("recovery")).expect("it was there");
    let outdated = cluster.start(3);
    cluster.status_with(3, "This node's cluster lock differs from the one used by 3 peers");
    cluster.status_with(0, "WRONG LOCK");

    drop(outdated);
    cluster.lose_disk_and_restore(3);
    assert!(cluster.start(3).wait_for("Node started").contains("validators=3"));

    // The operator discards its first backup and moves, so only the peers still have the share bundle for that backup.
    let bundle = |node: usize| {
        let files =
            std::fs::read_dir(cluster.directory(node).join("parcels")).expect("it is there").flatten();
        let mut own = files.filter(|file| file.file_name().to_string_lossy().starts_with("operator3-"));
        own.next().and_then(|file| std::fs::read(file.path()).ok())
    };
    let previous = bundle(0).expect("a peer keeps it");
    std::fs::remove_file(cluster.place.path().join("3.backup")).expect("it was there");
    cluster.with_backup_and(3, &["backup", "--only-this"]);
    cluster.lose_disk_and_restore(3);
    let _moved = cluster.start(3);
    wait_until(|| (0..3).all(|node| bundle(node).is_some_and(|bundle| bundle != previous)));
}

#[test]
#[ignore = "waits for slots"]
fn a_node_that_is_stopped_notifies_its_peers() {
    let cluster = Cluster::new();
    let [mut staying, leaving, _third, _fourth] = [0, 1, 2, 3].map(|node| cluster.start(node));
    for node in [0, 1] {
        cluster.status_with(node, "The cluster is using the fast protocol");
    }
    let (code, said) = leaving.end("TERM");
    assert_eq!(code, Some(0), "{said}");
    assert!(staying.wait_for("Peer is shutting down").contains("operator 1"));
}
