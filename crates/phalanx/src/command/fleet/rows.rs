//! Formats the output of the fleet commands: one line per cluster, worst first, and one line per cause that several clusters share.

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::process::ExitCode;

use cluster::words::count;
use serde::Serialize;
use serde_json::{Value, json};

use crate::fleet::{Member, same_key};
use crate::terminal;

/// A cluster's health, ordered from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Level {
    Wrong,
    Poor,
    Good,
}

/// One node's result in the table printed by `phalanx fleet`, which runs a command for each of an operator's nodes.
#[derive(Debug)]
pub(super) struct Row {
    pub(super) level: Level,
    pub(super) text: String,
    /// The node's problems, worst first.
    pub(super) causes: Vec<Cause>,
    /// The node's own JSON output, such as that of `phalanx status --json` when the row belongs to `phalanx fleet status`. `Null` if there
    /// is none.
    pub(super) details: Value,
}

impl Row {
    pub(super) fn new(level: Level, text: impl Into<String>, causes: Vec<String>) -> Row {
        Row {
            level,
            text: text.into(),
            causes: causes.into_iter().map(Cause::from).collect(),
            details: Value::Null,
        }
    }

    pub(super) fn failed(text: &str, cause: impl Into<String>) -> Row {
        Row::new(Level::Wrong, text, vec![cause.into()])
    }
}

#[derive(Clone, Debug)]
pub(super) struct Cause {
    pub(super) meaning: Meaning,
    pub(super) text: String,
}

/// What makes a problem the same one in several clusters. It omits counts, times and operator numbers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Meaning {
    /// A finding of `status` or `check`. `whom` is a person or a beacon node.
    Finding {
        kind: String,
        whom: String,
        step: String,
    },
    Change {
        action: String,
        progress: String,
    },
    /// Only an equal text is the same problem.
    Text(String),
}

impl From<String> for Cause {
    fn from(text: String) -> Cause {
        Cause { meaning: Meaning::Text(text.clone()), text }
    }
}

/// The reason why a node is unusable, so that every `phalanx fleet` command skips it. Either its directory is missing, or another node in
/// the fleet has the same identity key.
pub(super) struct Rejection {
    title: &'static str,
    pub(super) why: String,
}

impl Rejection {
    pub(super) fn row(&self) -> Row {
        Row::failed(self.title, &self.why)
    }
}

/// Returns the nodes in `all` that every `phalanx fleet` subcommand must skip, by cluster name and with the reason. A node is skipped if
/// its directory is missing, or if another node has the same identity key.
pub(super) fn rejections(all: &[Member]) -> BTreeMap<String, Rejection> {
    let mut rejections = BTreeMap::new();
    let mut by_key: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for member in all {
        if member.is_missing() {
            let why = "The cluster's directory is missing. Put it back, or run `phalanx fleet restore`. If you have left the cluster, run \
                 `phalanx fleet remove NAME`";
            rejections.insert(member.name.clone(), Rejection { title: "Missing", why: why.to_owned() });
        }
        if let Some(identity) = member.identity() {
            by_key.entry(identity).or_default().push(&member.name);
        }
    }
    for twins in by_key.values() {
        for name in twins {
            if let Some(other) = twins.iter().find(|other| *other != name) {
                rejections.insert((*name).to_owned(), Rejection { title: "Refused", why: same_key(other) });
            }
        }
    }
    rejections
}

/// Shows how many clusters are done: updated in place on a terminal, and otherwise as a new line.
pub(super) fn show_progress(done: usize, all: usize) {
    if std::io::stderr().is_terminal() {
        eprint!("\r{done} of {all} clusters{}", if done == all { "\r\x1b[K" } else { "" })
    } else {
        eprintln!("{done} of {all} clusters")
    }
}

/// The summary line below the fleet table, such as the earnings of all clusters together, as text and as JSON.
pub(super) struct Total {
    pub(super) text: String,
    pub(super) json: Value,
}

/// A problem that several of this operator's nodes report, each in a different cluster.
struct Shared<'a> {
    /// The first report of this problem, which represents the reports of all affected clusters. Their texts may differ in details.
    first: &'a Cause,
    clusters: Vec<&'a str>,
    are_texts_equal: bool,
}

/// Prints the rows. The exit code is 1 if any row is a failure.
pub(super) fn show(rows: Vec<(String, Row)>, as_json: bool) -> anyhow::Result<ExitCode> {
    show_with_total(rows, as_json, None)
}

pub(super) fn show_with_total(
    mut rows: Vec<(String, Row)>,
    as_json: bool,
    total: Option<Total>,
) -> anyhow::Result<ExitCode> {
    rows.sort_by(|(name, row), (other_name, other)| (row.level, name).cmp(&(other.level, other_name)));
    let shared = shared_causes(&rows);
    if as_json {
        let mut all = in_json(&rows, &shared);
        if let Some(total) = total {
            all["total"] = total.json;
        }
        crate::json::set_result(all);
    } else {
        terminal::say(&page(&rows, &shared))?;
        if let Some(total) = total
            && !rows.is_empty()
        {
            terminal::say(&format!("\n{}", total.text))?;
        }
    }
    let is_wrong = rows.iter().any(|(_, row)| row.level == Level::Wrong);
    Ok(if is_wrong { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Returns the problems (`Cause`) that affect more than one cluster, in the order in which they first appear in `rows`. The caller sorts
/// `rows` with the worst cluster first, so that the worst problems come first too.
fn shared_causes(rows: &[(String, Row)]) -> Vec<Shared<'_>> {
    let mut all: Vec<Shared<'_>> = Vec::new();
    let mut places: BTreeMap<&Meaning, usize> = BTreeMap::new();
    for (name, row) in rows {
        for cause in &row.causes {
            let place = *places.entry(&cause.meaning).or_insert(all.len());
            if place == all.len() {
                all.push(Shared { first: cause, clusters: Vec::new(), are_texts_equal: true });
            }
            let shared = &mut all[place];
            shared.are_texts_equal &= shared.first.text == cause.text;
            if shared.clusters.last() != Some(&name.as_str()) {
                shared.clusters.push(name);
            }
        }
    }
    all.retain(|shared| shared.clusters.len() > 1);
    all
}

fn in_json(rows: &[(String, Row)], shared: &[Shared<'_>]) -> Value {
    let cluster = |(name, row): &(String, Row)| {
        let causes: Vec<&String> = row.causes.iter().map(|cause| &cause.text).collect();
        json!({ "name": name, "level": row.level, "text": row.text, "causes": causes, "details": row.details })
    };
    let clusters: Vec<Value> = rows.iter().map(cluster).collect();
    let shared: Vec<Value> =
        shared.iter().map(|one| json!({ "cause": one.first.text, "clusters": one.clusters })).collect();
    json!({ "clusters": clusters, "shared_causes": shared })
}

fn page(rows: &[(String, Row)], shared: &[Shared<'_>]) -> String {
    if rows.is_empty() {
        return "The fleet has no clusters yet. Join one by running `phalanx up --data-dir NAME` in the fleet directory."
            .to_owned();
    }
    let number = |level| rows.iter().filter(|(_, row)| row.level == level).count();
    let [wrong, poor, good] = [Level::Wrong, Level::Poor, Level::Good].map(number);
    let head = format!("{}: {wrong} FAIL, {poor} WARN, {good} OK", count(rows.len(), "cluster"));
    let mut causes = Vec::new();
    for (mark, Shared { first, clusters, are_texts_equal }) in (1..).zip(shared) {
        let example = if *are_texts_equal { String::new() } else { format!(", such as {}", clusters[0]) };
        causes.push(terminal::one_line(&format!(
            "[{mark}] {} clusters{example}: {}",
            clusters.len(),
            first.text
        )));
    }
    let width = rows.iter().map(|(name, _)| terminal::one_line(name).chars().count()).max().unwrap_or(0);
    let lines: Vec<String> = rows.iter().flat_map(|(name, row)| lines_of(name, row, shared, width)).collect();
    let mut parts = vec![head, causes.join("\n"), lines.join("\n")];
    parts.retain(|part| !part.is_empty());
    parts.join("\n\n")
}

/// Formats one cluster's row in the table that a `phalanx fleet` command prints.
///
/// `shared` holds the problems that several clusters have. The row refers to those by footnote number. The cluster's other problems are
/// written out: one on the row's first line, and the rest on a line each.
fn lines_of(name: &str, row: &Row, shared: &[Shared<'_>], width: usize) -> Vec<String> {
    let level = match row.level {
        Level::Wrong => "FAIL",
        Level::Poor => "WARN",
        Level::Good => "OK  ",
    };
    let mut line = format!("{level}  {:<width$}  {}", terminal::one_line(name), row.text);
    for (mark, one) in (1..).zip(shared) {
        if one.clusters.contains(&name) {
            line.push_str(&format!(" [{mark}]"));
        }
    }
    let mut own =
        row.causes.iter().filter(|cause| shared.iter().all(|one| one.first.meaning != cause.meaning));
    if let Some(Cause { text, .. }) = own.next() {
        let title = format!("{}. ", row.text);
        line.push_str(&format!(". {}", text.strip_prefix(&title).unwrap_or(text)));
    }
    let indent = " ".repeat(level.len() + width + 4);
    let further = own.map(|cause| format!("{indent}{}", terminal::one_line(&cause.text)));
    [terminal::one_line(&line)].into_iter().chain(further).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_of_twenty_clusters_stands_once_and_the_exception_in_its_own_line() {
        let row = |number: usize| {
            let text = format!("dara has been silent for {number} slots");
            let mut row = Row::new(Level::Poor, "One node is missing", Vec::new());
            row.causes.push(Cause { meaning: Meaning::Text("dara is silent".to_owned()), text });
            if number == 7 {
                row.causes
                    .extend(["Backup needed", "It waits for ben"].map(|text| Cause::from(text.to_owned())));
            }
            (format!("pool-{number:02}"), row)
        };
        let rows: Vec<_> = (1..=20).map(row).collect();
        let page = page(&rows, &shared_causes(&rows));
        assert!(
            page.contains("[1] 20 clusters, such as pool-01: dara has been silent for 1 slots\n"),
            "{page}"
        );
        assert!(
            page.contains(
                "pool-07  One node is missing [1]. Backup needed\n               It waits for ben\n"
            ),
            "{page}"
        );
        assert_eq!(page.lines().count(), 25);
    }
}
