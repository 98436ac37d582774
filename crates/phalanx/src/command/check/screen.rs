//! The screen of `phalanx check`: one row per subject, problems first, and a summary line.

use std::collections::BTreeMap;

use cluster::words::count;
use diagnosis::status::{Finding, Level, Subject, Topic};
use diagnosis::words::capitalized;

use crate::screen::Grade;
use crate::terminal::one_line;

/// Formats the findings of `phalanx check`. With `is_verbose`, each probe gets its own line.
pub(super) fn screen(findings: &[Finding], is_verbose: bool) -> String {
    let problems = problems(findings);
    let mut topics: BTreeMap<Topic, Vec<(Grade, String)>> = BTreeMap::new();

    if is_verbose {
        for finding in findings {
            topics.entry(finding.topic).or_default().push((grade(finding), text(finding)));
        }
    } else {
        for finding in &problems {
            topics.entry(finding.topic).or_default().push((grade(finding), text(finding)));
        }
        for (topic, brief) in briefs(findings) {
            topics.entry(topic).or_insert_with(|| vec![(Grade::Ok, brief)]);
        }
    }

    let mut rows = Vec::from_iter(topics);
    rows.iter_mut().for_each(|(_, entries)| entries.sort_by_key(|(grade, _)| *grade));
    rows.sort_by_key(|(_, entries)| entries[0].0);

    let mut lines = Vec::new();
    for (topic, entries) in &rows {
        for (position, (grade, text)) in entries.iter().enumerate() {
            let label = if position == 0 { topic.label() } else { "" };
            lines.push(format!("{grade}  {label:<12}  {}", one_line(text)));
        }
    }
    format!("{}\n\n{}", lines.join("\n"), summary(&problems))
}

fn grade(finding: &Finding) -> Grade {
    match (finding.key, finding.level) {
        (Subject::Untested, _) => Grade::Note,
        (Subject::Starting, _) => Grade::Wait,
        (_, Level::Wrong) => Grade::Fail,
        (_, Level::Poor) => Grade::Warn,
        // A default that comes with advice is a warning for people. JSON keeps calling it good, so that no script starts to alert.
        (_, Level::Good) if !finding.step.is_empty() => Grade::Warn,
        (_, Level::Good) => Grade::Ok,
    }
}

/// Selects the problems to show. Symptoms, which are findings that the fix for another finding also resolves, are normally hidden.
///
/// If every FAIL finding is a symptom, those findings are shown anyway. Otherwise the command would exit with an error and show no failure.
fn problems(findings: &[Finding]) -> Vec<&Finding> {
    let worst_cause = findings.iter().filter(|it| !it.is_symptom).map(grade).min().unwrap_or(Grade::Ok);
    let is_shown = |it: &&Finding| match grade(it) {
        Grade::Fail => !it.is_symptom || worst_cause != Grade::Fail,
        Grade::Wait | Grade::Warn => !it.is_symptom,
        Grade::Todo | Grade::Note | Grade::Ok => false,
    };
    findings.iter().filter(is_shown).collect()
}

/// Returns a short summary for each topic of `phalanx check`, such as keys or peers. The output shows the summary for a topic that has no
/// problems.
fn briefs(findings: &[Finding]) -> impl Iterator<Item = (Topic, String)> {
    let mut briefs: BTreeMap<Topic, Vec<&str>> = BTreeMap::new();
    for finding in findings.iter().filter(|finding| !finding.brief.is_empty()) {
        briefs.entry(finding.topic).or_default().push(&finding.brief);
    }
    briefs.into_iter().map(|(topic, parts)| (topic, parts.join(", ")))
}

/// Formats a finding as `Label: message`, where the label is normally the capitalised `finding.title`. The label is omitted where it adds
/// nothing to the row's heading, such as "Keys".
///
/// Some titles get a clearer label here, such as "Sandbox" for `confinement`. The titles themselves cannot be renamed, because they appear
/// in the JSON output as `subject`.
fn text(finding: &Finding) -> String {
    let label = match finding.title.as_str() {
        "builders" | "cluster files" | "exit files" | "exposure" | "fork readiness" | "forks" | "Gloas"
        | "block search" | "margin" | "next block" | "other files" | "permissions" | "slashing ledger"
        | "split" | "to do" | "trouble" | "verdict" => {
            return finding.help.clone();
        }
        "node" | "spares" => return capitalized(&finding.help),
        "blocks" => "Block timing",
        "building" => "Block production",
        "confinement" => "Sandbox",
        "disk sync" => "Disk write latency",
        "passwords" => "Passwords",
        "port" => "P2P port",
        "spec" => "Chain config",
        title => &capitalized(title),
    };
    format!("{label}: {}", finding.help)
}

fn summary(problems: &[&Finding]) -> String {
    let counted = |wanted: Grade, noun: &str| match problems.iter().filter(|it| grade(it) == wanted).count() {
        0 => format!("no {noun}s"),
        number => count(number, noun),
    };
    let counts = format!("{}, {}", counted(Grade::Warn, "warning"), counted(Grade::Fail, "failure"));

    if problems.iter().any(|finding| finding.key == Subject::Stopped) {
        format!("The node is not running: {counts}")
    } else if problems.iter().any(|finding| finding.key == Subject::Starting) {
        format!("The node is still starting: {counts}")
    } else if problems.is_empty() {
        "All checks passed".to_owned()
    } else {
        capitalized(&counts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn probe(topic: Topic, title: &str, level: Level) -> Finding {
        let (title, help, brief) = (title.to_owned(), "seen".to_owned(), format!("{title} fine"));
        Finding { key: Subject::Probe, topic, level, title, help, brief, ..Finding::default() }
    }

    #[test]
    fn problems_come_first_and_verbose_lists_every_probe() {
        let findings = [
            probe(Topic::Keys, "keystores", Level::Good),
            probe(Topic::Keys, "signer", Level::Good),
            Finding {
                key: Subject::Untested,
                brief: String::new(),
                ..probe(Topic::Keys, "trial", Level::Good)
            },
            probe(Topic::Machine, "disk", Level::Good),
            probe(Topic::Machine, "proxy", Level::Poor),
            probe(Topic::Machine, "clock", Level::Wrong),
        ];
        assert_eq!(
            screen(&findings, false),
            "FAIL  Machine       Clock: seen
WARN                Proxy: seen
OK    Keys          keystores fine, signer fine

1 warning, 1 failure"
        );
        assert_eq!(screen(&findings, true).matches(": seen").count(), findings.len());
        assert!(screen(&findings[..4], false).ends_with("\n\nAll checks passed"));
    }

    #[test]
    fn advice_is_never_ok() {
        let advised = Finding { step: "Add one.".to_owned(), ..probe(Topic::Keys, "a", Level::Good) };
        assert_eq!(screen(&[advised], false), "WARN  Keys          A: seen\n\n1 warning, no failures");
    }

    #[test]
    fn a_failure_is_hidden_as_a_symptom_only_behind_another_failure() {
        let symptom = Finding { is_symptom: true, ..probe(Topic::Node, "symptom", Level::Wrong) };
        let behind = |level| screen(&[symptom.clone(), probe(Topic::Machine, "cause", level)], false);
        assert!(!behind(Level::Wrong).contains("Symptom: seen"));
        assert!(behind(Level::Poor).starts_with("FAIL  Node          Symptom: seen"));
    }

    #[test]
    fn the_summary_says_if_the_node_is_stopped_or_starting() {
        let summary = |key, level| summary(&[&Finding { key, ..probe(Topic::Node, "a", level) }]);
        assert_eq!(summary(Subject::Stopped, Level::Poor), "The node is not running: 1 warning, no failures");
        assert_eq!(
            summary(Subject::Starting, Level::Wrong),
            "The node is still starting: no warnings, no failures"
        );
    }
}
