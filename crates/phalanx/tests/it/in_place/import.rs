//! A validator with an existing key joins a running cluster.

use std::collections::BTreeSet;

use store::names;

use super::{Cluster, keystores};
use crate::process::wait_until;
use crate::program::{ADDRESS, run};

#[test]
#[ignore = "waits for slots"]
fn an_imported_validator_attests_after_its_check_also_with_a_node_from_an_earlier_backup() {
    let cluster = Cluster::with_slots_of(1_500);
    let [earlier, keys] = ["earlier", "keys"].map(|name| cluster.place.path().join(name));
    let [earlier_text, keys_text] = [&earlier, &keys].map(|path| path.display().to_string());

    let addresses = ["--withdrawal-addresses", ADDRESS, "--fee-recipient-addresses", ADDRESS];
    run(["create", "cluster", "--network=rehearsal", "--insecure-keys", "--cluster-dir", &earlier_text]
        .iter()
        .chain(&addresses))
    .well();
    cluster.chain.pay(&earlier.join("node0/deposit-data.json")).well();
    run(["combine", "--yes", "--cluster-dir", &earlier_text, "--output-dir", &keys_text]).well();

    let mut nodes: Vec<_> = (0..4).map(|node| cluster.start(node)).collect();
    wait_until(|| cluster.attested_in().is_some());
    cluster.with_backup(3, "backup");
    cluster.agree(
        &[2, 0, 1, 3],
        &["validators", "--split-existing-keys", "--split-keys-dir", &keys_text, "--no-signing-history"],
    );

    // The dealer is killed in the ceremony.
    nodes[2].wait_for("the key ceremony is in progress");
    drop(nodes.remove(2));
    nodes.insert(2, cluster.start(2));
    for node in &mut nodes {
        node.wait_for("the doppelganger check for 1 imported validator begins at");
    }
    for node in &mut nodes {
        node.wait_for("Switched to the new cluster lock");
        assert!(node.wait_for("Node started").contains("validators=3"), "{}", node.output());
    }
    assert!(!cluster.directory(2).join(names::KEYS_TO_IMPORT).exists());
    assert!(cluster.directory(0).join(names::KEYS_WATCHED).exists());

    cluster.status_with(3, "is stored on 3 of 3 peers");
    let shares_of_fourth = || BTreeSet::from_iter(keystores(&cluster.directory(3)));
    let shares = shares_of_fourth();
    drop(nodes.pop());
    cluster.lose_disk_and_restore(3);
    nodes.push(cluster.start(3));
    // The peers' signatures fit the old lock too, so the node may finish its wait once before it switches.
    nodes[3].wait_for("recovered the current key shares");
    assert!(nodes[3].wait_for("Node started").contains("validators=3"), "{}", nodes[3].output());
    nodes[3].wait_for("signing resumes");
    assert_eq!((cluster.lock(3), shares_of_fourth()), (cluster.lock(0), shares));
    wait_until(|| (0..4).all(|node| !cluster.directory(node).join(names::KEYS_WATCHED).exists()));

    // The restored node is needed for the threshold.
    drop(nodes.remove(0));
    let stopped_in = cluster.verdict()["epoch"].as_u64();
    let have_all_attested = |epoch: &serde_json::Value| {
        epoch["epoch"].as_u64() > stopped_in && epoch["duties"]["attestation"]["done"] == 3
    };
    wait_until(|| cluster.verdict()["epochs"].as_array().expect("a list").iter().any(have_all_attested));
    assert_eq!(cluster.verdict()["slashable"], 0);
}
