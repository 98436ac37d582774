//! A snapshot from before a change, whose node knows no address of any peer.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Cluster;
use crate::program::Running;

/// Copies the directory of node 3.
pub(super) fn take(cluster: &Cluster) -> PathBuf {
    let snapshot = cluster.place.path().join("snapshot");
    let copied = Command::new("cp").arg("-a").arg(cluster.directory(3)).arg(&snapshot).status();
    assert!(copied.expect("cp runs").success());
    snapshot
}

/// Starts the snapshot in place of the stopped node 3. It cannot dial, so the peers that dial it must tell it that its lock was replaced.
pub(super) fn assert_learns_of_replacement(cluster: &Cluster, snapshot: &Path) {
    fs::remove_dir_all(cluster.directory(3)).expect("it was there");
    fs::rename(snapshot, cluster.directory(3)).expect("it is moved");
    let mut command =
        cluster.command(3, &["run", "--no-validator-api", "--monitoring-address", &cluster.monitoring[3]]);
    command.args(["--beacon-node-endpoints", &cluster.chain.url(), "--p2p-tcp-address", &cluster.ports[3]]);
    command.arg("--validator-keys-dir").arg(cluster.directory(3).join("validator_keys"));
    let mut outdated = Running::start(&mut command);
    outdated.wait_for("Peers proved that this node's key shares expire");

    let status = cluster.status_with(3, "has new key shares that this node does not have");
    assert!(status.contains("run `phalanx restore` with your latest backup"), "{status}");
    cluster.at(3, &["keys", "drop-former", "--yes"]).refused(&["nothing was deleted", "validator_keys"]);
    assert_eq!(cluster.verdict()["slashable"], 0);
}
