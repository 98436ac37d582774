//! A snapshot from before a change, whose node knows no address of any peer.

use std::fs;
use std::process::Command;

use super::{Cluster, wait_for_ceremony_and_switch};
use crate::program::Running;

#[test]
#[ignore = "waits for slots"]
fn a_snapshot_that_cannot_dial_is_told_of_its_end_by_the_peers_that_dial_it() {
    let cluster = Cluster::with_slots_of(1_500);
    let snapshot = cluster.place.path().join("snapshot");
    let copied = Command::new("cp").arg("-a").arg(cluster.directory(3)).arg(&snapshot).status();
    assert!(copied.expect("cp runs").success());
    let mut nodes = Vec::from([0, 1, 2, 3].map(|node| cluster.start(node)));
    cluster.agree(&[0, 1, 2, 3], &["new-shares"]);
    for node in &mut nodes {
        wait_for_ceremony_and_switch(node);
    }

    drop(nodes.pop());
    fs::remove_dir_all(cluster.directory(3)).expect("it was there");
    fs::rename(snapshot, cluster.directory(3)).expect("it is moved");
    let mut command =
        cluster.command(3, &["run", "--no-validator-api", "--monitoring-address", &cluster.monitoring[3]]);
    command.args(["--beacon-node-endpoints", &cluster.chain.url(), "--p2p-tcp-address", &cluster.ports[3]]);
    command.arg("--validator-keys-dir").arg(cluster.directory(3).join("validator_keys"));
    let mut outdated = Running::start(&mut command);
    outdated.wait_for("the other operators have proven that the key shares of this node end");

    let status = cluster.status_with(3, "has got new key shares that this node lacks");
    assert!(status.contains("run `phalanx restore` with your latest backup"), "{status}");
    cluster.at(3, &["keys", "drop-former", "--yes"]).refused(&["nothing was deleted", "validator_keys"]);
    assert_eq!(cluster.verdict()["slashable"], 0);
}
