//! A slashing stops the other validators of running nodes, until their operators go on.

use serde_json::Value;

use super::Cluster;
use crate::process::wait_until;
use crate::program;

const STOPPED: &str = "so this node has stopped signing attestations and blocks for all validators";

impl Cluster {
    pub(super) fn attested_in(&self) -> Option<u64> {
        let has_attested = |epoch: &&Value| epoch["duties"]["attestation"]["done"].as_u64() > Some(0);
        let verdict = self.verdict();
        verdict["epochs"]
            .as_array()?
            .iter()
            .filter(has_attested)
            .filter_map(|one| one["epoch"].as_u64())
            .max()
    }
}

#[test]
#[ignore = "waits for slots"]
fn a_slashing_stops_the_other_validator_also_after_a_restore_until_three_operators_have_acknowledged_it() {
    let cluster = Cluster::with_slots_of(1_500);
    let mut nodes: Vec<_> = (0..4).map(|node| cluster.start(node)).collect();
    wait_until(|| cluster.attested_in().is_some());
    let resume = |node, which: &str| cluster.at(node, &["slashing", "resume", "--slashed", which, "--yes"]);
    resume(0, "all").refused(&["there is no slashing brake to release"]);

    let listed: Value =
        serde_json::from_str(&cluster.at(0, &["validators", "--json"]).well().stdout).expect("JSON");
    let index = listed["validators"][0]["index"].to_string().replace('"', "");
    cluster.chain.slash(&index);
    nodes.iter_mut().for_each(|node| drop(node.wait_for(STOPPED)));
    let stopped_in = cluster.verdict()["epoch"].as_u64();
    let status = cluster.status_with(1, "Slashing detected: this node has stopped attesting and proposing");
    assert!(status.contains(&format!("--slashed {index}`")) && !status.contains("failed nodes"), "{status}");

    wait_until(|| (0..4).all(|node| cluster.directory(node).join("brake.json").exists()));
    cluster.with_backup(3, "backup");
    drop(nodes.pop());
    cluster.lose_disk_and_restore(3);
    assert_eq!(program::json(&cluster.directory(3).join("brake.json"))["validators"][0], *index);
    nodes.push(cluster.start(3));
    nodes[3].wait_for(STOPPED);

    resume(0, "999999").refused(&["has no record of validator 999999 being slashed", &index]);
    resume(0, "first").wrong(&["expected a validator index", "`all`"]);
    cluster.at(0, &["slashing", "resume", "--slashed", &index]).refused(&["--yes"]);
    for (node, which) in [(0, &*index), (1, "all")] {
        assert!(resume(node, which).well().stdout.starts_with("Slashing brake released on this node"));
        nodes[node].wait_for("Slashing brake released: signing can resume");
    }
    wait_until(|| cluster.verdict()["epoch"].as_u64() > stopped_in.map(|epoch| epoch + 2));
    assert!(cluster.attested_in() <= stopped_in);
    resume(2, "all").well();
    wait_until(|| cluster.attested_in() > stopped_in);
    assert_eq!(cluster.verdict()["slashable"], 0);
}
