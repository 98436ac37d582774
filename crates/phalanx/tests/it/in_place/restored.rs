//! Nodes that come back from a backup.

use std::fs;

use super::Cluster;
use crate::program::{Said, finish};

impl Cluster {
    /// Runs `backup` or `restore` with the operator's one backup file.
    fn with_backup(&self, node: usize, command: &str) -> Said {
        let (file, passphrase) =
            (self.place.path().join(format!("{node}.backup")), self.place.path().join("passphrase"));
        fs::write(&passphrase, "a sample, and no secret").expect("written");
        finish(self.command(node, &[command]).arg(file).arg("--password-file").arg(passphrase)).well()
    }

    fn lose_disk_and_restore(&self, node: usize) -> Said {
        fs::remove_dir_all(self.directory(node)).expect("it was there");
        self.with_backup(node, "restore")
    }
}

#[test]
fn a_quiet_chain_releases_a_restored_node_only_when_its_operator_answers_for_the_absent_one() {
    let cluster = Cluster::with_slots_of(1_000);
    cluster.with_backup(2, "backup");
    cluster.lose_disk_and_restore(2);
    let mut nodes: Vec<_> = (0..3).map(|node| cluster.start(node)).collect();
    nodes[2].wait_for("nothing confirms that the restored key shares are still the cluster's");
    assert!(cluster.status_with(2, "Ask operator 3").contains("slashing resume --no-new-shares"));
    cluster.at(2, &["suggest", "remove-operator", "3", "--yes"]).refused(&["it was restored"]);

    let said = cluster.at(2, &["slashing", "resume", "--no-new-shares"]).well().stdout;
    assert!(said.starts_with("You have confirmed that the cluster has got no new key shares"), "{said}");
    nodes[2].wait_for("no other key shares attest for these validators");
}
