//! Implements `phalanx fleet check` and `phalanx fleet report`, with helpers that run a command for each node in a fleet (a directory of
//! many nodes). Each node's command runs in a separate process, so one damaged data directory does not affect the other nodes.

use std::ffi::OsString;
use std::fmt;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, ExitCode, Output, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::Context;
use cluster::words::{count, eth_cut};
use earnings::Date;
use error_help::Explanation;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::rows::{self, Cause, Level, Row};
use super::status;
use crate::arguments::FleetFlags;
use crate::command::changes::nicknames::Nicknames;
use crate::fleet::{Fleet, Member};
use crate::settings::fleet::OF_ONE_NODE;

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
pub(super) fn run_at(member: &Member, words: &[OsString], input: &str) -> anyhow::Result<Output> {
    run_with(member, words, input, None, |_| {})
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

/// Runs `phalanx` for one node, with an optional extra environment variable. `warn` receives each warning while the command is still
/// running.
pub(super) fn run_with(
    member: &Member,
    words: &[OsString],
    input: &str,
    variable: Option<(&str, &str)>,
    warn: impl Fn(&str) + Send,
) -> anyhow::Result<Output> {
    let mut command = command_at(member, words)?;
    command.envs(variable);
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .context("cannot run the phalanx executable")?;
    // A command that has failed early reads nothing, and says why.
    let _ = child.stdin.take().map(|mut pipe| pipe.write_all(input.as_bytes()));
    let lines = BufReader::new(child.stderr.take().context("cannot read the command's output")?).split(b'\n');
    std::thread::scope(|scope| {
        let listening = scope.spawn(move || {
            let lines = lines.map_while(Result::ok).inspect(|line| {
                if let Some(warning) = String::from_utf8_lossy(line).strip_prefix("warning: ") {
                    warn(warning);
                }
            });
            lines.collect::<Vec<_>>().join(&b'\n')
        });
        let output = child.wait_with_output()?;
        Ok(Output { stderr: listening.join().expect("no thread panics"), ..output })
    })
}

/// Returns the stderr lines that start with `word`, in lower or upper case, with that prefix removed.
pub(super) fn said(output: &Output, word: &str) -> Vec<String> {
    let capitals = word.to_uppercase();
    let text = String::from_utf8_lossy(&output.stderr);
    let lines = text.lines().filter_map(|line| line.strip_prefix(word).or(line.strip_prefix(&capitals)));
    lines.map(str::to_owned).collect()
}

pub(super) fn failure(output: &Output) -> anyhow::Error {
    let Some(cause) = said(output, "error: ").pop() else {
        return anyhow::anyhow!("the command failed ({})", output.status);
    };
    said(output, "help: ").into_iter().fold(Explanation::new(cause), Explanation::help).into()
}

/// Runs `phalanx` with the arguments `words` and `--json`, on the data directory of the node `member`. Returns the parsed output and any
/// warnings.
fn json_at(member: &Member, words: &[String]) -> anyhow::Result<(Value, Vec<String>)> {
    let words: Vec<OsString> = words.iter().map(OsString::from).chain(["--json".into()]).collect();
    let output = run_at(member, &words, "")?;
    let json = serde_json::from_slice(&output.stdout).map_err(|_| failure(&output))?;
    Ok((json, said(&output, "warning: ")))
}

pub(super) fn check(flags: &FleetFlags) -> anyhow::Result<ExitCode> {
    let operators = status::nicknames(&flags.choice)?;
    let rows = each(flags, CHECKS_AT_ONCE, |member| {
        let (details, of_settings) = json_at(member, &["check".to_owned()])?;
        let nicknames = operators.get(&member.name).cloned().unwrap_or_default();
        let graded = |verdict: &str| -> Vec<Cause> {
            let findings =
                details.as_array().into_iter().flatten().filter(|finding| finding["verdict"] == verdict);
            findings.map(|finding| cause_of(finding, member, &nicknames)).collect()
        };
        let faults = graded("wrong");
        // A misspelt setting is a warning of the command, and no finding.
        let mut warnings: Vec<Cause> = of_settings.into_iter().map(Cause::from).collect();
        warnings.extend(graded("poor"));
        let (level, text) = match (faults.len(), count(warnings.len(), "warning")) {
            (0, _) if warnings.is_empty() => (Level::Good, "All checks passed".to_owned()),
            (0, warnings) => (Level::Poor, format!("{warnings}, no failures")),
            (faults, warnings) => (Level::Wrong, format!("{}, {warnings}", count(faults, "failure"))),
        };
        Ok(Row { level, text, causes: [faults, warnings].concat(), details })
    })?;
    rows::show(rows, flags.json)
}

/// Converts a problem from one node's JSON output into a `Cause`, so that the same problem in several clusters can be shown once. Problems
/// count as the same if their texts differ only in measured values or in the name of the node's data directory.
fn cause_of(finding: &Value, member: &Member, nicknames: &Nicknames) -> Cause {
    let [subject, text] =
        ["subject", "text"].map(|key| nicknames.apply(finding[key].as_str().unwrap_or_default()));
    let anywhere = text.replace(&format!("/{}/", member.name), "/");
    Cause {
        meaning: format!("{subject}: {}", rows::without_counts(&anywhere)),
        text: format!("{subject}: {text}"),
    }
}

pub(super) fn report(flags: &FleetFlags, from: Option<Date>, to: Option<Date>) -> anyhow::Result<ExitCode> {
    let days =
        [("from", from), ("to", to)].into_iter().filter_map(|(flag, day)| Some(format!("--{flag}={}", day?)));
    let words: Vec<String> = ["report".to_owned()].into_iter().chain(days).collect();
    let rows = each(flags, 2, |member| {
        let (details, _warnings) = json_at(member, &words)?;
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
