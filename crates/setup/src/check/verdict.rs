//! The running node's verdict on itself and its cluster, as its dashboard shows it.

use serde_json::Value;

use super::{Finding, Verdict};

/// Nothing for a node of a release that tells no margin. Only what keeps the node from its duties is wrong here.
pub(super) fn findings(verdict: &Value) -> Vec<Finding> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let Some(is_working) = verdict["is_working"].as_bool() else { return Vec::new() };
    let grade = |of: &Value| match of["level"].as_str() {
        Some("good") => Verdict::Good,
        _ if of["state"] == "starting" && !is_working => Verdict::Starting,
        Some("wrong") if !is_working => Verdict::Wrong,
        _ => Verdict::Poor,
    };
    let margin = &verdict["margin"];
    let [able, starting] = ["able", "starting"].map(|key| margin[key].as_u64().unwrap_or(0));
    let is_full = margin["nodes"] == able.saturating_add(starting);
    let troubles = verdict["troubles"].as_array().into_iter().flatten().map(|trouble| {
        let remedy = match trouble["key"] == "duties" {
            true => "`phalanx status` lists them with their reasons.".to_owned(),
            false => text(&trouble["remedy"]),
        };
        let words = format!("{}. {remedy}", text(&trouble["title"]));
        Finding::new("trouble", grade(trouble), words)
    });
    let mut findings = vec![Finding::new("verdict", grade(verdict), text(&verdict["title"]))];
    if margin["text"] != verdict["title"] {
        let grade = if is_full { Verdict::Good } else { Verdict::Poor };
        findings.push(Finding::new("margin", grade, text(&margin["text"])));
    }
    findings.extend(troubles);
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_node_that_can_do_its_duties_is_never_wrong() {
        let worst = |is_working: bool| {
            let verdict =
                json!({ "level": "wrong", "is_working": is_working, "troubles": [{ "level": "wrong" }] });
            findings(&verdict).iter().map(|finding| finding.verdict).max()
        };
        assert_eq!([worst(true), worst(false)], [Some(Verdict::Poor), Some(Verdict::Wrong)]);
        assert_eq!(findings(&json!({ "level": "good" })), [], "an earlier release");
    }

    #[test]
    fn a_node_that_is_starting_has_a_grade_of_its_own_which_scripts_read_as_wrong() {
        let found = findings(&json!({ "level": "poor", "state": "starting", "is_working": false }));
        assert_eq!((found[0].verdict, json!(found[0].verdict)), (Verdict::Starting, json!("wrong")));
    }
}
