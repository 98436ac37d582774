//! What `phalanx check` makes of a running node's status.

use serde_json::{Value, json};

use super::*;

fn node(status: Value) -> RunningNode {
    RunningNode { status: serde_json::from_value(status).expect("a status"), ..RunningNode::default() }
}

fn of_beacon_nodes(nodes: &Value) -> Vec<Finding> {
    node(json!({ "beacon_nodes": nodes })).beacon_node_findings()
}

fn of_verdict(verdict: Value) -> Vec<Finding> {
    node(json!({ "verdict": verdict })).verdict_findings(&[])
}

#[test]
fn the_operators_who_keep_the_cluster_from_the_fast_protocol_are_named() {
    let mut node = node(
        json!({ "peers": [{ "name": "bob" }, { "name": "eve", "operator": "operator 1 (north, eve)" }] }),
    );
    assert!(node.old_nodes().is_empty());

    let protocol = node.status.protocol.insert(Default::default());
    protocol.old_peers = vec!["eve".to_owned()];
    protocol.full_block_nodes = vec!["bob".to_owned()];
    assert_eq!(node.old_nodes(), ["operator 1 (north, eve)"]);
    assert_eq!(node.full_block_nodes(), ["operator 0 (bob)"]);
}

#[test]
fn a_split_is_wrong_and_exposure_is_at_worst_poor() {
    let as_in_json = |it: Finding| Finding::probed(it.title, it.level, it.help);
    let mut nodes = json!({
        "own": [{ "name": "one", "line": "healthy" }, { "name": "two", "line": "down", "remedy": "Start it." }],
        "operators": [{ "name": "a", "clients": ["Teku + Besu", "Prysm + Geth"] }, { "name": "b", "clients": [] }],
        "split": ["They have split."],
        "exposure": { "harm": "wrong_fork", "unknown": [], "lacks_second_client": false, "lines": ["A bug."] },
    });
    assert_eq!(
        of_beacon_nodes(&nodes).into_iter().map(as_in_json).collect::<Vec<_>>(),
        [
            Finding::probed("condition of one", Level::Good, "healthy"),
            Finding::probed("condition of two", Level::Poor, "down"),
            Finding::probed("clients of a", Level::Good, "Teku + Besu; Prysm + Geth"),
            Finding::probed("exposure", Level::Poor, "A bug."),
            Finding::probed("split", Level::Wrong, "They have split."),
        ]
    );

    nodes["exposure"]["harm"] = "nothing".into();
    assert_eq!(of_beacon_nodes(&nodes)[3].level, Level::Good);
    nodes["exposure"]["unknown"] = json!(["a"]);
    assert_eq!(
        as_in_json(of_beacon_nodes(&nodes).remove(2)),
        Finding::probed("exposure", Level::Poor, "A bug.")
    );
    assert!(of_beacon_nodes(&json!({})).is_empty(), "a node that has just started has no such field");
}

#[test]
fn a_node_that_can_do_its_duties_is_never_wrong() {
    for (is_working, worst) in [(true, Level::Poor), (false, Level::Wrong)] {
        let findings = of_verdict(
            json!({ "level": "wrong", "is_working": is_working, "troubles": [{ "level": "wrong" }] }),
        );
        assert_eq!(findings.iter().map(|finding| finding.level).max(), Some(worst));
    }
}

#[test]
fn a_node_that_is_starting_has_a_subject_of_its_own_and_counts_as_wrong() {
    let findings = of_verdict(json!({ "level": "poor", "state": "starting", "is_working": false }));
    assert_eq!((findings[0].key, findings[0].level), (Subject::Starting, Level::Wrong));
}
