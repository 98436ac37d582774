//! What the running node knows of the cluster's beacon nodes, in the sentences of its dashboard.

use serde_json::Value;

use super::{Finding, Verdict};

/// Nothing if the node has not reviewed its beacon nodes yet.
pub(super) fn findings(nodes: &Value) -> Vec<Finding> {
    let grade = |is_good| if is_good { Verdict::Good } else { Verdict::Poor };
    let own = list(&nodes["own"]).iter().map(|own| {
        Finding::new(
            format!("condition of {}", text(&own["name"])),
            grade(own["remedy"].is_null()),
            text(&own["line"]),
        )
    });
    let exposure = &nodes["exposure"];
    // Clients that are not known are nothing good, and the exposure names their operators.
    let reported = list(&nodes["operators"]).iter().filter(|operator| {
        !list(&operator["clients"]).is_empty() && !list(&exposure["unknown"]).contains(&operator["name"])
    });
    let clients = reported.map(|operator| {
        let clients: Vec<&str> = list(&operator["clients"]).iter().map(text).collect();
        Finding::good(format!("clients of {}", text(&operator["name"])), clients.join("; "))
    });
    let is_safe = exposure["harm"] == "nothing"
        && list(&exposure["unknown"]).is_empty()
        && exposure["lacks_second_client"] == false;
    let exposure =
        list(&exposure["lines"]).iter().map(|line| Finding::new("exposure", grade(is_safe), text(line)));
    let split = list(&nodes["split"]).iter().map(|line| Finding::new("split", Verdict::Wrong, text(line)));
    own.chain(clients).chain(exposure).chain(split).collect()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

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
        assert!(findings(&Value::Null).is_empty(), "an earlier release has no such field");
    }
}
