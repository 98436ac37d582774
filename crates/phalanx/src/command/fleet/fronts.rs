//! Implements `phalanx fleet check` and `phalanx fleet report`, with helpers that run a command for each node in a fleet (a directory of
//! many nodes). Each node's command runs in a separate process, so one damaged data directory does not affect the other nodes.

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::io::{BufReader, Write};
use std::process::{Child, Command, ExitCode, Output, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, ensure};
use clap::ValueEnum;
use cluster::Roster;
use cluster::words::{count, eth_cut};
use earnings::Csv;
use error_help::Explanation;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::rows::{self, Cause, Level, Meaning, Row};
use super::status;
use crate::arguments::{FleetChoice, FleetFlags, Period, ReportTable};
use crate::fleet::{Fleet, Member};
use crate::json::{Failure, Remarks};
use crate::settings::fleet::OF_ONE_NODE;
use crate::terminal::one_line;

/// How many nodes are checked concurrently. A check mostly waits for responses.
const CHECKS_AT_ONCE: usize = 8;

/// The fraction of the possible rewards that a healthy cluster earns.
const HEALTHY_SHARE: f64 = 0.98;

/// Runs `work` for each selected node in the fleet (a directory of many nodes), on `threads` threads. Returns each node's cluster name with
/// its row of the result table. An error from `work` becomes a failed row.
pub(super) fn each(
    flags: &FleetFlags,
    threads: usize,
    work: impl Fn(&Member) -> anyhow::Result<Row> + Sync,
) -> anyhow::Result<Vec<(String, Row)>> {
    let fleet = Fleet::open(&flags.choice.fleet_dir)?;
    let members = fleet.members(&flags.choice.clusters)?;
    let rejections = rows::rejections(&fleet.members(&[])?);
    let row = |member: &Member| match rejections.get(&member.name) {
        Some(rejection) => rejection.row(),
        None => work(member).unwrap_or_else(|error| Row::failed("Failed", crate::errors::in_full(&error))),
    };
    Ok(at_once(&members, threads, row).into_iter().map(|(member, row)| (member.name.clone(), row)).collect())
}

/// Runs a job for each cluster on the given number of threads, and shows the progress.
pub(super) fn at_once<C: Sync, T: Send>(
    clusters: &[C],
    threads: usize,
    work: impl Fn(&C) -> T + Sync,
) -> Vec<(&C, T)> {
    let next = AtomicUsize::new(0);
    let done = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while let Some(cluster) = clusters.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let result = work(cluster);
                    let mut done = done.lock().expect("no thread panics");
                    done.push((cluster, result));
                    rows::show_progress(done.len(), clusters.len());
                }
            });
        }
    });
    done.into_inner().expect("no thread panics")
}

/// Runs `phalanx` as a child process on one node's data directory, with the arguments `words` and with `input` on stdin. A non-zero exit
/// status is not an error, so the caller must check it.
fn run_at(member: &Member, words: &[OsString], input: &str) -> anyhow::Result<Output> {
    Ok(spawn(command_at(member, words)?, Stdio::piped(), input)?.wait_with_output()?)
}

/// Builds the command that runs `phalanx` with these arguments on one node's data directory.
pub(super) fn command_at(member: &Member, words: &[OsString]) -> anyhow::Result<Command> {
    let mut command = Command::new(std::env::current_exe().context("cannot find the phalanx executable")?);
    for flag in OF_ONE_NODE {
        command.env_remove(format!("PHALANX_{}", flag.to_uppercase().replace('-', "_")));
    }
    command.args(words).arg("--data-dir").arg(std::path::absolute(&member.directory)?);
    Ok(command)
}

fn spawn(mut command: Command, stderr: Stdio, input: &str) -> anyhow::Result<Child> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(stderr);
    let mut child = command.spawn().context("cannot run the phalanx executable")?;

    // A command that has failed early reads nothing, and says why.
    let _ = child.stdin.take().map(|mut pipe| pipe.write_all(input.as_bytes()));
    Ok(child)
}

/// Runs a command that writes [a stream of documents](crate::json::begin_stream), and returns its result. `warn` receives each warning
/// while the command is still running.
pub(super) fn follow(command: Command, input: &str, warn: impl Fn(&str)) -> anyhow::Result<Value> {
    let mut child = spawn(command, Stdio::null(), input)?;
    let stream = BufReader::new(child.stdout.take().context("cannot read the command's output")?);

    let mut last = Value::Null;
    for document in serde_json::Deserializer::from_reader(stream).into_iter::<Value>().map_while(Result::ok) {
        Remarks::deserialize(&document).unwrap_or_default().warnings.iter().for_each(|warning| warn(warning));
        last = document;
    }

    let output = Output { stdout: last.to_string().into(), ..child.wait_with_output()? };
    ensure!(output.status.success(), failure(&output));
    Ok(last)
}

pub(super) fn failure(output: &Output) -> anyhow::Error {
    match serde_json::from_slice(&output.stdout) {
        Ok(Remarks { error: Some(Failure { message, help, .. }), .. }) => {
            help.into_iter().fold(Explanation::new(message), Explanation::help).into()
        }
        _ => ended(output),
    }
}

fn ended(output: &Output) -> anyhow::Error {
    anyhow::anyhow!("the command failed ({})", output.status)
}

/// Runs `phalanx` with the arguments `words` and `--json` on the node's data directory, and returns its result.
pub(super) fn json_at(member: &Member, words: &[impl AsRef<OsStr>], input: &str) -> anyhow::Result<Value> {
    let words: Vec<OsString> = words.iter().map(OsString::from).chain(["--json".into()]).collect();
    let output = run_at(member, &words, input)?;

    let json = serde_json::from_slice::<Value>(&output.stdout).ok();
    json.filter(|json| json.get("error").is_none()).ok_or_else(|| failure(&output))
}

pub(super) fn check(flags: &FleetFlags) -> anyhow::Result<ExitCode> {
    let running = status::running(&flags.choice)?;
    let rows = each(flags, CHECKS_AT_ONCE, |member| {
        let details = json_at(member, &["check"], "")?;
        let roster = running.get(&member.name).map(diagnosis::NodeStatus::roster).unwrap_or_default();
        let graded = |verdict: &str| -> Vec<Cause> {
            let findings =
                details.as_array().into_iter().flatten().filter(|finding| finding["verdict"] == verdict);
            findings.map(|finding| cause_of(finding, member, &roster)).collect()
        };
        let faults = graded("wrong");
        let warnings = graded("poor");
        let (level, text) = match (faults.len(), count(warnings.len(), "warning")) {
            (0, _) if warnings.is_empty() => (Level::Good, "All checks passed".to_owned()),
            (0, warnings) => (Level::Poor, format!("{warnings}, no failures")),
            (faults, warnings) => (Level::Wrong, format!("{}, {warnings}", count(faults, "failure"))),
        };
        Ok(Row { level, text, causes: [faults, warnings].concat(), details })
    })?;
    rows::show(rows, flags.json)
}

/// Problems count as the same if they have one subject and one next step, apart from the name of the node's data directory.
fn cause_of(finding: &Value, member: &Member, roster: &Roster) -> Cause {
    let [subject, text, step] =
        ["subject", "text", "step"].map(|key| roster.by_person(finding[key].as_str().unwrap_or_default()));
    let step = if step.is_empty() { &text } else { &step }.replace(&format!("/{}/", member.name), "/");

    Cause {
        text: format!("{subject}: {text}"),
        meaning: Meaning::Finding { kind: subject, whom: String::new(), step },
    }
}

/// Returns the arguments of `phalanx report` with fixed dates, so that all clusters cover the same days even at midnight.
fn report_words(period: &Period) -> anyhow::Result<Vec<OsString>> {
    let (first, last) = period.dates()?;
    Ok(vec!["report".into(), format!("--from={first}").into(), format!("--to={last}").into()])
}

/// Prints one CSV table with the rows of all clusters. A cluster that fails is left out, and makes the exit code 1.
pub(super) fn report_csv(
    choice: &FleetChoice,
    period: &Period,
    table: ReportTable,
) -> anyhow::Result<ExitCode> {
    let mut words = report_words(period)?;
    words.extend(table.to_possible_value().map(|table| format!("--csv={}", table.get_name()).into()));

    let fleet = Fleet::open(&choice.fleet_dir)?;
    let rejections = rows::rejections(&fleet.members(&[])?);
    let table_of = |member: &Member| {
        if let Some(rejection) = rejections.get(&member.name) {
            anyhow::bail!("{}", rejection.why);
        }
        let output = run_at(member, &words, "")?;
        for line in String::from_utf8_lossy(&output.stderr).lines() {
            eprintln!("{}: {line}", one_line(&member.name));
        }
        ensure!(output.status.success(), ended(&output));
        Ok(output.stdout)
    };

    let mut csv = Csv::new(std::io::stdout().lock());
    let (mut code, mut lacks_head) = (ExitCode::SUCCESS, true);
    for member in fleet.members(&choice.clusters)? {
        match table_of(&member) {
            Ok(table) => csv
                .of_cluster(&member.name, &table, std::mem::take(&mut lacks_head))
                .context("cannot write the report")?,
            Err(error) => {
                crate::errors::print(&error.context(format!("the table lacks {}", member.name)));
                code = ExitCode::FAILURE;
            }
        }
    }
    Ok(code)
}

pub(super) fn report(flags: &FleetFlags, period: &Period) -> anyhow::Result<ExitCode> {
    let words = report_words(period)?;
    let rows = each(flags, 2, |member| {
        let details = json_at(member, &words, "")?;
        let sums = Sums::in_report(&details).context("the report contains no totals")?;
        let (level, text) = match sums.share() {
            None => (Level::Poor, "No data for this period".to_owned()),
            Some(share) if share < HEALTHY_SHARE => (Level::Poor, format!("Earned {sums}")),
            Some(_) => (Level::Good, format!("Earned {sums}")),
        };
        Ok(Row { details, ..Row::new(level, text, Vec::new()) })
    })?;
    let known: Vec<Sums> = rows.iter().filter_map(|(_, row)| Sums::in_report(&row.details)).collect();
    let total = Sums {
        earned_gwei: known.iter().map(|sums| sums.earned_gwei).sum(),
        possible_gwei: known.iter().map(|sums| sums.possible_gwei).sum(),
    };
    let text = format!("Total: {} earned {total}", count(known.len(), "cluster"));
    rows::show_with_total(rows, flags.json, Some(rows::Total { text, json: serde_json::to_value(total)? }))
}

/// The validators' actual and possible rewards in Gwei, summed over the period that the report covers.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Sums {
    earned_gwei: i64,
    possible_gwei: i64,
}

impl Sums {
    fn in_report(report: &Value) -> Option<Sums> {
        Sums::deserialize(&report["total"]).ok()
    }

    fn share(self) -> Option<f64> {
        if self.possible_gwei <= 0 {
            return None;
        }
        Some(self.earned_gwei as f64 / self.possible_gwei as f64)
    }
}

impl fmt::Display for Sums {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} ETH", eth_cut(self.earned_gwei, 5), eth_cut(self.possible_gwei, 5))?;
        match self.share() {
            Some(share) => write!(f, " ({}%)", (1_000.0 * share).floor() / 10.0),
            None => Ok(()),
        }
    }
}
