//! What the running node knows of the cluster's beacon nodes, in the sentences of its dashboard.

use diagnosis::status::{BeaconNodes, Harm};

use super::{Finding, Verdict};

/// Nothing if the node has not reviewed its beacon nodes yet.
pub(super) fn findings(nodes: &BeaconNodes) -> Vec<Finding> {
    let grade = |is_good| if is_good { Verdict::Good } else { Verdict::Poor };
    let own = nodes.own.iter().map(|own| {
        Finding::new(format!("condition of {}", own.name), grade(own.remedy.is_none()), &own.line)
    });
    let exposure = &nodes.exposure;
    // Clients that are not known are nothing good, and the exposure names their operators.
    let reported = nodes
        .operators
        .iter()
        .filter(|operator| !operator.clients.is_empty() && !exposure.unknown.contains(&operator.name));
    let clients = reported
        .map(|operator| Finding::good(format!("clients of {}", operator.name), operator.clients.join("; ")));
    let is_safe =
        exposure.harm == Harm::Nothing && exposure.unknown.is_empty() && !exposure.lacks_second_client;
    let exposure = exposure.lines.iter().map(|line| Finding::new("exposure", grade(is_safe), line));
    let split = nodes.split.iter().map(|line| Finding::new("split", Verdict::Wrong, line));
    own.chain(clients).chain(exposure).chain(split).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn findings(json: &serde_json::Value) -> Vec<Finding> {
        super::findings(&serde_json::from_value(json.clone()).expect("a part of a status"))
    }

    #[test]
    fn a_split_is_wrong_and_exposure_is_at_worst_poor() {
        let mut nodes = json!({
            "own": [{ "name": "one", "line": "healthy" }, { "name": "two", "line": "down", "remedy": "Start it." }],
            "operators": [{ "name": "a", "clients": ["Teku + Besu", "Prysm + Geth"] }, { "name": "b", "clients": [] }],
            "split": ["They have split."],
            "exposure": { "harm": "wrong_fork", "unknown": [], "lacks_second_client": false, "lines": ["A bug."] },
        });
        assert_eq!(
            findings(&nodes),
            [
                Finding::good("condition of one", "healthy"),
                Finding::new("condition of two", Verdict::Poor, "down"),
                Finding::good("clients of a", "Teku + Besu; Prysm + Geth"),
                Finding::new("exposure", Verdict::Poor, "A bug."),
                Finding::new("split", Verdict::Wrong, "They have split."),
            ]
        );
        nodes["exposure"]["harm"] = "nothing".into();
        assert_eq!(findings(&nodes)[3].verdict, Verdict::Good);
        nodes["exposure"]["unknown"] = json!(["a"]);
        assert_eq!(findings(&nodes)[2], Finding::new("exposure", Verdict::Poor, "A bug."));
        assert!(findings(&json!({})).is_empty(), "an earlier release has no such field");
    }
}
