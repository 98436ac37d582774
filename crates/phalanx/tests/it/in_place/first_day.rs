//! A backup of a cluster's first day after three changes, and a node that has missed its own removal.

use std::fs;
use std::path::PathBuf;

use super::{Cluster, keystores, wait_for_ceremony_and_switch};
use crate::process::wait_until;
use crate::program::Running;

impl Cluster {
    fn change<'a>(
        &self,
        operators: &[usize],
        words: &[&str],
        nodes: impl IntoIterator<Item = &'a mut Running>,
    ) {
        self.agree(operators, words);
        for node in nodes {
            wait_for_ceremony_and_switch(node);
            node.wait_for("Node started");
        }
    }

    fn bundle(&self, holder: usize, operator: usize) -> PathBuf {
        let lock = self.lock(holder);
        self.directory(holder).join(format!(
            "parcels/operator{operator}-{}.json",
            &lock["lock_hash"].as_str().expect("a hash")[2..10]
        ))
    }
}

#[test]
#[ignore = "waits for slots"]
fn a_first_day_backup_signs_for_all_validators_after_three_changes_and_a_removed_node_learns_its_end() {
    let cluster = Cluster::with_slots_of(1_500);
    cluster.with_backup(3, "backup");
    let mut nodes = [0, 1, 2, 3].map(|node| cluster.start(node));
    cluster.change(&[0, 1, 2, 3], &["new-shares"], &mut nodes);
    cluster.status_with(3, "is stored on 3 of 3 peers");
    let outdated = cluster.place.path().join("outdated");
    fs::create_dir(&outdated).expect("made");
    let brought =
        [("--parcel", cluster.bundle(0, 3)), ("--lock-file", cluster.directory(0).join("cluster-lock.json"))]
            .map(|(flag, file)| {
                fs::copy(file, outdated.join(flag)).expect("copied");
                format!("{flag}={}", outdated.join(flag).display())
            });

    cluster.change(&[0, 1, 2, 3], &["validators", "1"], &mut nodes);
    let deposits = cluster.directory(0).join("remaining-deposits/deposit-data.json");
    wait_until(|| {
        cluster.at(0, &["deposit", "check", "--without-backups"]).code == Some(0) && deposits.exists()
    });
    cluster.chain.pay(&deposits).well();
    let [mut first, removed, mut second, mut lost] = nodes;
    drop(removed);
    cluster.change(&[0, 2, 3], &["remove-operator", "1"], [&mut first, &mut second, &mut lost]);
    cluster.status_with(3, "is stored on 2 of 2 peers");

    drop(second);
    let mut removed = cluster.start(1);
    removed.wait_for("Peers proved that this node's key shares expire");
    removed.wait_for("You have left the cluster");
    drop(removed);
    cluster.at(1, &["keys", "drop-former", "--yes"]).well();
    assert!(!custody::has_keystores(&cluster.directory(1).join("validator_keys")));
    cluster.at(1, &["slashing", "resume", "--no-new-shares"]).refused(&["have proved"]);
    fs::remove_dir_all(cluster.directory(2).join("parcels")).expect("it was there");
    let second = cluster.start(2);
    wait_until(|| cluster.bundle(2, 2).exists());

    // The operator supplies an outdated share bundle, and the only running peer has a damaged one.
    let shares = keystores(&cluster.directory(3));
    drop((lost, second));
    fs::write(cluster.bundle(0, 2), "{}").expect("written");
    fs::remove_dir_all(cluster.directory(3)).expect("it was there");
    cluster.with_backup_and(3, &["restore", &brought[0], &brought[1]]);
    let mut restored = cluster.start(3);
    restored.wait_for("Switched to the new cluster lock");
    cluster.status_with(3, "From operator 0");
    let second = cluster.start(2);
    restored.wait_for("Switched to the new cluster lock");
    cluster.status_with(3, "has caught up after being restored from a backup");
    wait_until(|| {
        cluster.verdict();
        !cluster.directory(3).join("recovery").exists()
    });
    assert_eq!(cluster.lock(3), cluster.lock(0));
    assert!(shares.len() == 3 && shares.iter().all(|share| keystores(&cluster.directory(3)).contains(share)));

    // Now no attestation is made without the restored node.
    drop(second);
    let since = cluster.verdict()["epoch"].as_u64();
    wait_until(|| {
        let verdict = cluster.verdict();
        let mut epochs = verdict["epochs"].as_array().expect("a list").iter();
        epochs.any(|epoch| epoch["epoch"].as_u64() > since && epoch["duties"]["attestation"]["done"] == 3)
    });
    assert_eq!(cluster.verdict()["slashable"], 0);
}
