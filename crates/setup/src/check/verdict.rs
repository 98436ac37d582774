//! The running node's verdict on itself and its cluster, as its dashboard shows it.

use telemetry::node_status;

use super::{Finding, Verdict};

/// Nothing for a node of a release that tells no margin. Only what keeps the node from its duties is wrong here.
pub(super) fn findings(verdict: &node_status::Verdict) -> Vec<Finding> {
    let Some(is_working) = verdict.is_working else { return Vec::new() };
    let grade = |level: &str, is_starting: bool| match level {
        "good" => Verdict::Good,
        _ if is_starting && !is_working => Verdict::Starting,
        "wrong" if !is_working => Verdict::Wrong,
        _ => Verdict::Poor,
    };
    let (margin, title) = (&verdict.margin, verdict.title.as_deref().unwrap_or_default());
    let troubles = verdict.troubles.iter().map(|trouble| {
        let remedy = match trouble.key == "duties" {
            true => "`phalanx status` lists them with their reasons.",
            false => &trouble.remedy,
        };
        Finding::new("trouble", grade(&trouble.level, false), format!("{}. {remedy}", trouble.title))
    });
    let mut findings =
        vec![Finding::new("verdict", grade(&verdict.level, verdict.state == "starting"), title)];
    if margin.text != title {
        let is_full = margin.nodes == margin.able.saturating_add(margin.starting);
        findings.push(Finding::new(
            "margin",
            if is_full { Verdict::Good } else { Verdict::Poor },
            &margin.text,
        ));
    }
    findings.extend(troubles);
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn findings(json: &serde_json::Value) -> Vec<Finding> {
        super::findings(&serde_json::from_value(json.clone()).expect("a part of a status"))
    }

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
