//! The running node's verdict on itself and its cluster, as its dashboard shows it.

use diagnosis::status::{self, ClusterState, Level};

use super::{Finding, Verdict};

/// Nothing for a node of a release that tells no margin. Only what keeps the node from its duties is wrong here.
pub(super) fn findings(verdict: &status::Verdict) -> Vec<Finding> {
    let Some(is_working) = verdict.is_working else { return Vec::new() };
    let grade = |level: Level, is_starting: bool| match level {
        Level::Good => Verdict::Good,
        _ if is_starting && !is_working => Verdict::Starting,
        Level::Wrong if !is_working => Verdict::Wrong,
        _ => Verdict::Poor,
    };
    let margin = &verdict.margin;
    let title = verdict.title.as_str();
    let mut findings =
        vec![Finding::new("verdict", grade(verdict.level, verdict.state == ClusterState::Starting), title)];
    if margin.text != title {
        let is_full = margin.nodes == margin.able.saturating_add(margin.starting);
        findings.push(Finding::new(
            "margin",
            if is_full { Verdict::Good } else { Verdict::Poor },
            &margin.text,
        ));
    }
    findings.extend(
        verdict
            .troubles
            .iter()
            .map(|trouble| Finding::new("trouble", grade(trouble.level, false), in_one_line(trouble))),
    );
    findings.extend(
        verdict.tasks.iter().flatten().map(|task| Finding::new("to do", Verdict::Poor, task.remedy.clone())),
    );
    findings
}

fn in_one_line(status::Finding { title, consequence, remedy, .. }: &status::Finding) -> String {
    // A node of an earlier release tells no consequence, and the title of a loss is its consequence already.
    if consequence.is_empty() || consequence.starts_with(title) {
        format!("{title}. {remedy}")
    } else {
        format!("{title}. {consequence} {remedy}")
    }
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
