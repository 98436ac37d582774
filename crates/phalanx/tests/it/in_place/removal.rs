//! A validator leaves a running cluster.

use serde_json::Value;

use super::{Cluster, OTHER_ADDRESS, keystores};
use crate::process::wait_until;
use crate::program;

#[test]
#[ignore = "waits for slots"]
fn a_removed_validator_stays_removed_after_a_restore_and_its_slashing_stops_nobody() {
    let cluster = Cluster::with_slots_of(1_500);
    let mut nodes: Vec<_> = (0..4).map(|node| cluster.start(node)).collect();
    cluster.agree(&[0, 1, 2], &["fee-recipient", OTHER_ADDRESS]);
    nodes.iter_mut().for_each(|node| drop(node.wait_for("Fee recipient and gas limit updated")));
    wait_until(|| cluster.attested_in().is_some());
    cluster.with_backup(3, "backup");

    let listed: Value =
        serde_json::from_str(&cluster.at(0, &["validators", "--json"]).well().stdout).expect("JSON");
    let index = listed["validators"][0]["index"].to_string().replace('"', "");
    let (key, _) = program::keys(&cluster.directory(0), 0);
    let shares = keystores(&cluster.directory(3));
    cluster.agree(&[0, 1, 2, 3], &["remove-validators", "--validators", &index]);

    nodes[2].wait_for("the key ceremony is in progress");
    drop(nodes.remove(2));
    nodes.insert(2, cluster.start(2));
    for node in &mut nodes {
        node.wait_for("the cluster stops signing for 1 validator at");
    }
    for node in &mut nodes {
        node.wait_for("Switched to the new cluster lock");
        assert!(node.wait_for("Node started").contains("validators=1"), "{}", node.output());
    }

    cluster.status_with(3, "is stored on 3 of 3 peers");
    drop(nodes.pop());
    cluster.chain.slash(&index);
    let slashed_in = cluster.verdict()["epoch"].as_u64();

    cluster.lose_disk_and_restore(3);
    nodes.push(cluster.start(3));
    nodes[3].wait_for("recovered the current key shares");
    nodes[3].wait_for("Node started");
    nodes[3].wait_for("signing resumes");
    assert_eq!(cluster.lock(3), cluster.lock(0));
    assert_eq!(keystores(&cluster.directory(3)), shares[1..]);
    assert!(cluster.at(3, &["keys", "list-removed"]).well().stdout.contains(&key));

    // The restored node is needed for the threshold.
    drop(nodes.remove(0));
    let stopped_in = cluster.verdict()["epoch"].as_u64().max(slashed_in);
    wait_until(|| cluster.attested_in() > stopped_in);
    assert!((0..4).all(|node| !cluster.directory(node).join("brake.json").exists()));

    let fees = cluster.at(1, &["fee-recipient", "list"]).well();
    assert!(fees.stdout.contains(OTHER_ADDRESS) && !fees.stderr.contains("warning"), "{}", fees.stderr);
    assert_eq!(cluster.verdict()["slashable"], 0);
}
