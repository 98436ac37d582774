//! Nodes that come back from a backup.

use std::fs;

use super::Cluster;
use crate::program::{Said, finish};

impl Cluster {
    pub(super) fn with_backup(&self, node: usize, command: &str) -> Said {
        self.with_backup_and(node, &[command])
    }

    pub(super) fn with_backup_and(&self, node: usize, words: &[&str]) -> Said {
        let (file, passphrase) =
            (self.place.path().join(format!("{node}.backup")), self.place.path().join("passphrase"));
        fs::write(&passphrase, "a sample, and no secret").expect("written");
        finish(self.command(node, words).arg(file).arg("--password-file").arg(passphrase)).well()
    }

    pub(super) fn lose_disk_and_restore(&self, node: usize) -> Said {
        fs::remove_dir_all(self.directory(node)).expect("it was there");
        self.with_backup(node, "restore")
    }
}

#[test]
#[ignore = "waits for slots"]
fn a_quiet_chain_releases_a_restored_node_only_when_its_operator_vouches_for_the_absent_one() {
    let cluster = Cluster::with_slots_of(1_500);
    cluster.with_backup(2, "backup");
    cluster.lose_disk_and_restore(2);
    let mut nodes: Vec<_> = (0..3).map(|node| cluster.start(node)).collect();
    nodes[2].wait_for("Restored node is still waiting");
    assert!(cluster.status_with(2, "slashing resume --no-new-shares").contains("Ask operator 3"));
    cluster.at(2, &["suggest", "remove-operator", "3", "--yes"]).refused(&["it was restored"]);

    let said = cluster.at(2, &["slashing", "resume", "--no-new-shares"]).well().stdout;
    assert!(said.starts_with("You have confirmed that the cluster has not reshared its keys"), "{said}");
    nodes[2].wait_for("The chain shows no sign of newer key shares");
}

#[test]
#[ignore = "waits for slots"]
fn two_disks_that_fail_in_the_handover_lose_no_shares_and_the_old_ones_wait_for_the_last_backup() {
    let cluster = Cluster::with_slots_of(2_000);
    let mut nodes: Vec<_> = (0..4).map(|node| cluster.start(node)).collect();
    cluster.agree(&[0, 1, 2, 3], &["new-shares"]);
    nodes
        .iter_mut()
        .for_each(|node| drop(node.wait_for("This node's new key shares have not been backed up")));
    for node in [0, 2, 3] {
        assert!(cluster.with_backup(node, "backup").stdout.contains("It includes the new key shares"));
    }
    nodes.truncate(2);
    for node in [2, 3] {
        assert_eq!(cluster.lose_disk_and_restore(node).stderr, "");
    }
    nodes[0].wait_for("Switched to the new cluster lock");
    nodes.extend([2, 3].map(|node| cluster.start(node)));
    for node in &mut nodes[2..] {
        node.wait_for("signing resumes");
    }
    assert!((1..4).all(|node| cluster.lock(node) == cluster.lock(0)));
    let status = cluster.status_with(0, "Waiting for operator 1");
    assert!(status.contains("to run `phalanx backup`") && !status.contains("destroy"), "{status}");

    let passphrase = cluster.place.path().join("passphrase");
    let copy = cluster.place.path().join("copy").display().to_string();
    cluster.at(0, &["keys", "password-files", "--output-dir", &copy]).well();
    finish(
        cluster
            .command(0, &["keys", "encrypt", "--validator-keys-dir", &copy, "--new-password-file"])
            .arg(&passphrase),
    )
    .well();
    custody::load_directory(&cluster.previous_lock_directory(0).join("validator_keys"))
        .expect("the passphrase of a copy is not theirs");
    finish(cluster.command(0, &["keys", "encrypt", "--new-password-file"]).arg(&passphrase)).well();
    let (previous, passphrase) = (
        cluster.previous_lock_directory(0).join("validator_keys"),
        custody::Passphrase::read(&passphrase).expect("it is there"),
    );
    assert!(custody::load_directory(&previous).is_err());
    assert_eq!(custody::load_directory_with(&previous, Some(&passphrase)).expect("they open").len(), 2);

    cluster.with_backup(1, "backup");
    cluster.status_with(1, "so the old key shares will be deleted in epoch");
    assert_eq!(cluster.verdict()["slashable"], 0);
}
