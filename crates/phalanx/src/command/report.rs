//! `phalanx report`: what the validators have earned and lost, from the history of this node.

pub(crate) mod transfer;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, anyhow, ensure};
use cluster::utc_time;
use cluster::words::{count, eth_cut};
use earnings::{Csv, Date, Fee, FeeOutcome, FileError, Reader, Report, Source, Totals, by_builder, by_cause};
use error_help::Explanation;
use serde::Serialize;
use store::clock::unix_now;
use store::names;

use crate::arguments::{self, ReportTable};
use crate::screen::columns;
use crate::{json, terminal};

/// The maximum number of rows per list in the text report, except for the list of days. JSON and CSV include all rows.
const ROWS: usize = 20;

pub(crate) fn run(arguments: &arguments::Report) -> anyhow::Result<ExitCode> {
    let (first, last) = arguments.period.dates()?;
    let path = arguments.node.data().path(names::EARNINGS);
    ensure!(
        path.try_exists().with_context(|| unreadable(&path))?,
        Explanation::new(format!(
            "no earnings history found at {}: the node creates it when it runs",
            path.display()
        ))
        .about_file(&path)
    );
    if let Some(file) = &arguments.export {
        return transfer::export(&path, file);
    }
    if let Some(file) = &arguments.import {
        return transfer::import(&path, file);
    }

    confine_to(&path)?;
    let read = Reader::open(&path, unix_now()).and_then(|reader| Ok((reader.report(first, last)?, reader)));
    let (report, reader) = read.map_err(|error| in_words(error, &path))?;

    // A table has no place for this.
    if arguments.csv.is_some() || arguments.json {
        missing_parts(&report)
            .iter()
            .chain(&unknown_amounts(&report))
            .for_each(|part| terminal::warning(part));
    }
    if arguments.json {
        json::set_result(Dated { from: first.to_string(), to: last.to_string(), report });
        return Ok(ExitCode::SUCCESS);
    }

    let mut output = BufWriter::new(io::stdout().lock());
    let written = match arguments.csv {
        Some(table) => csv(table, &reader, &report, (first, last), &mut output),
        None => writeln!(output, "{}", text(&report, first, last).join("\n")),
    };
    match written.and_then(|()| output.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(error).context("cannot write the report")
        }
        _ => Ok(ExitCode::SUCCESS),
    }
}

#[derive(Serialize)]
struct Dated {
    from: String,
    to: String,
    #[serde(flatten)]
    report: Report,
}

/// Leaves this process no file but the history, which an intruder in the node may have written. Even a reader needs to write to it,
/// because SQLite may have to undo an interrupted change.
fn confine_to(history: &Path) -> anyhow::Result<()> {
    let files = earnings::files(history);
    sandbox::confine_if_supported(|path| {
        files.iter().any(|file| file == path).then_some(sandbox::Right::Write)
    })
    .with_context(|| unreadable(history))
}

fn unreadable(history: &Path) -> String {
    format!("cannot read the earnings history in {}", history.display())
}

fn in_words(error: FileError, history: &Path) -> anyhow::Error {
    let error = if error.is_damage() {
        anyhow!(
            Explanation::new("the file is empty or corrupt")
                .help("Restart the node, which recovers the readable days. Then fill the gaps with `phalanx report --import`")
        )
    } else {
        error.into()
    };
    error.context(unreadable(history))
}

fn csv(
    table: ReportTable,
    reader: &Reader,
    report: &Report,
    (first, last): (Date, Date),
    output: impl Write,
) -> io::Result<()> {
    let mut csv = Csv::new(output);
    match table {
        ReportTable::Days => csv.days(report),
        ReportTable::Proposals => csv.proposals(report),
        ReportTable::Fees => csv.fees(report),
        ReportTable::Losses => csv.losses(report),
        ReportTable::Operators => csv.operators(report),
        ReportTable::Validators => {
            csv.validator_head().and_then(|()| csv.validators(first, last, &report.validators))
        }
        ReportTable::ValidatorDays => {
            csv.validator_head()?;
            // One day at a time, so that a slow reader of the output never keeps the node from writing.
            let mut days = report.days.iter().map(|day| Date::at(day.time));
            days.try_for_each(|day| {
                csv.validators(day, day, &reader.validators(day, day).map_err(io::Error::other)?)
            })
        }
    }
}

fn text(report: &Report, first: Date, last: Date) -> Vec<String> {
    let mut lines = vec![format!("Earnings from {first} to {last} (UTC), in ETH")];
    if report.days.is_empty() {
        lines.push("No data for this period. The history starts when a validator becomes active.".to_owned());
        lines.extend(fees(report));
        lines.extend(missing_parts(report));
        append_sections(&mut lines, [bids_from_stake(report), promises(report)]);
        return lines;
    }
    let total = report.total.totals;
    let mut sections = Vec::new();
    lines.push(format!(
        "Earned {} of a possible {} (reward efficiency {}): attestations {}, sync committees {}, blocks {}.",
        eth(total.earned_gwei),
        eth(total.possible_gwei),
        percent(total.earned_percent()),
        eth(total.earned_gwei.saturating_sub(total.sync_gwei).saturating_sub(total.block_gwei)),
        eth(total.sync_gwei),
        eth(total.block_gwei),
    ));
    if total.blocks > 0 {
        let unknown =
            report.proposals.iter().filter(|it| !it.is_missed && it.execution_gwei.is_none()).count();
        let all = total.execution_reported_gwei.saturating_add(total.execution_estimated_gwei);
        lines.push(format!(
            "Additional execution rewards: {} verified, ~{} unverified, {} unknown.",
            eth(total.verified_fees_gwei),
            eth(all.saturating_sub(total.verified_fees_gwei)),
            count(unknown, "block"),
        ));
    }
    if total.lost_fees_gwei > 0 {
        lines.push(format!("Blocks underpaid the fee recipient by {}.", eth(total.lost_fees_gwei)));
    }
    lines.extend(fees(report));
    lines.extend(missing_parts(report));
    let imported = report.days.iter().filter(|day| day.source == Source::Imported).count();
    if imported > 0 {
        lines.push(format!("The totals include {} imported from another operator.", count(imported, "day")));
    }

    let days = report.days.iter().map(|day| {
        [
            sums(&day.date, &day.period.totals),
            vec![day.period.gap_epochs.to_string(), day.source.name().to_owned()],
        ]
        .concat()
    });
    sections.push(table(
        "Day|Earned|Possible|Efficiency|Included|Correct head|Blocks|Gap epochs|Source",
        1,
        days.collect(),
        None,
    ));

    let mut validators: Vec<_> = report.validators.iter().collect();
    let title = if validators.len() > ROWS { "Validator (largest losses)" } else { "Validator" };
    if validators.len() > ROWS {
        validators.sort_by_key(|it| it.totals.earned_gwei.saturating_sub(it.totals.possible_gwei));
    }
    let validators = validators.iter().map(|it| sums(&it.index.to_string(), &it.totals)).collect();
    sections.push(table(
        &format!("{title}|Earned|Possible|Efficiency|Included|Correct head|Blocks"),
        1,
        validators,
        Some("validators"),
    ));

    let proposals = report.proposals.iter().map(|it| {
        let known = |gwei: Option<i64>, mark: &str| {
            gwei.map_or("unknown".to_owned(), |gwei| format!("{mark}{}", eth(gwei)))
        };
        let (consensus, execution) = if it.is_missed {
            ("missed".to_owned(), "-".to_owned())
        } else {
            (
                known(it.consensus_gwei, ""),
                known(it.execution_gwei, if it.is_execution_verified { "" } else { "~" }),
            )
        };
        vec![utc_time(it.time), it.slot.to_string(), it.validator.to_string(), consensus, execution]
    });
    sections.push(table(
        "Proposal|Slot|Validator|Consensus|Execution",
        1,
        proposals.collect(),
        Some("proposals"),
    ));
    sections.push(missed_blocks(report));
    sections.push(bids_from_stake(report));
    sections.push(promises(report));
    sections.push(losses(report));

    let operators = report.operators.iter().map(|it| {
        vec![
            it.name.clone(),
            percent(it.percent()),
            format!("{} of {}", it.signed, it.attestations),
            it.missing_in_losses.to_string(),
        ]
    });
    let mut operators =
        table("Operator|Participation|Signed|Absent in missed duties", 1, operators.collect(), None);
    operators.push("Participation is the share of the cluster's attestations that each operator signed within an epoch, as seen by".to_owned());
    let rest = "this node while it was running. Speed is not counted. Compare reports from several nodes before paying operators.";
    operators.push(rest.to_owned());
    sections.push(operators);

    let gaps = report
        .gaps
        .iter()
        .rev()
        .map(|it| vec![utc_time(it.time), it.epoch.to_string(), it.epochs.to_string()]);
    sections.push(table("Data gap|First epoch|Epochs", 1, gaps.collect(), Some("")));
    append_sections(&mut lines, sections);
    lines
}

/// Appends each non-empty section, preceded by a blank line.
fn append_sections(lines: &mut Vec<String>, sections: impl IntoIterator<Item = Vec<String>>) {
    for section in sections.into_iter().filter(|section| !section.is_empty()) {
        lines.push(String::new());
        lines.extend(section);
    }
}

/// Summarises whether the proposed blocks paid the validators' fee recipients, as seen on chain. Adds lines for blocks that underpaid the
/// fee recipient or did not pay it.
fn fees(report: &Report) -> Vec<String> {
    let checked: BTreeSet<u64> = report.fees.iter().map(|fee| fee.slot).collect();
    let unchecked = report.proposals.iter().filter(|it| !it.is_missed && !checked.contains(&it.slot)).count();
    if checked.len() + unchecked == 0 {
        return Vec::new();
    }
    let with = |outcome| report.fees.iter().filter(move |fee| fee.outcome == outcome);
    let mut parts =
        vec![format!("{} paid the fee recipient", count(with(FeeOutcome::Paid).count(), "block"))];
    let faults: Vec<_> = report.fees.iter().filter(|fee| fee.outcome.is_fault()).collect();
    if !faults.is_empty() {
        parts.push(format!("{} DID NOT pay, or underpaid", faults.len()));
    }
    let unknown = unchecked + with(FeeOutcome::Unknown).count();
    if unknown > 0 {
        parts.push(format!("{unknown} could not be checked"));
    }
    let mut lines = vec![format!("Fee check: {}.", parts.join("; "))];
    lines.extend(
        faults
            .iter()
            .take(ROWS)
            .map(|fee| format!("  Slot {}, {}: {}", fee.slot, fee.outcome.name(), fee.text())),
    );
    if faults.len() > ROWS {
        lines.push(format!("  and {} more: see --csv fees", faults.len() - ROWS));
    }
    let mut reasons = BTreeMap::new();
    for reason in report.fees.iter().filter_map(|fee| fee.reason) {
        *reasons.entry(reason).or_insert(0_usize) += 1;
    }
    for (reason, blocks) in reasons {
        lines.push(format!("  {} not checked: {}", count(blocks, "block"), reason.text()));
    }
    lines
}

/// Describes the steps that each missed block went through, as seen by this node.
fn missed_blocks(report: &Report) -> Vec<String> {
    let missed = report.proposals.iter().filter(|it| it.is_missed).filter_map(|it| it.steps.as_ref());
    missed
        .take(ROWS)
        .map(|steps| format!("Missed the block at slot {}. {}", steps.slot, steps.text()))
        .collect()
}

/// Returns a table of what each builder has paid to the fee recipients. From Gloas on, a builder pays its bid out of its stake.
///
/// Each row has a builder's number of blocks and the sum of its bids for those blocks. The largest sum comes first. Blocks that paid
/// nothing to the fee recipient are left out.
fn bids_from_stake(report: &Report) -> Vec<String> {
    let mut builders = by_builder(&report.fees);
    builders.retain(|it| it.staked_blocks > 0);
    builders.sort_by_key(|it| std::cmp::Reverse(it.staked_gwei));

    let rows =
        builders.into_iter().map(|it| vec![it.name, it.staked_blocks.to_string(), eth(it.staked_gwei)]);
    table("Builder|Blocks|Paid from stake", 1, rows.collect(), Some("fees"))
}

/// Formats a table of what each builder promised to pay and what it paid. After Gloas, a bid may promise a payment inside the execution
/// payload, which the protocol does not enforce. Builders with the most broken promises come first.
fn promises(report: &Report) -> Vec<String> {
    let mut builders = by_builder(&report.fees);
    builders.retain(|it| it.promises > 0);
    builders.sort_by_key(|it| std::cmp::Reverse(it.broken_promises));

    let rows = builders.into_iter().map(|it| {
        let counts = [it.promises, it.broken_promises, it.unchecked_promises].map(|count| count.to_string());
        [it.name].into_iter().chain(counts).chain([it.promised_gwei, it.promise_paid_gwei].map(eth)).collect()
    });
    table("Builder|Promises|Broken|Unknown|Promised|Paid", 1, rows.collect(), Some("fees"))
}

fn missing_parts(report: &Report) -> Vec<String> {
    let late = report.history_begins.map(|time| {
        format!(
            "This node's history starts at {}. If the validators were active before then, import the earlier days from another operator \
             with `phalanx report --import`.",
            utc_time(time)
        )
    });
    let gaps = report.total.gap_epochs;
    let known = report.total.known_epochs;
    let gaps = if gaps > 0 {
        Some(format!("Totals are incomplete: no data for {gaps} of {}.", count(gaps + known, "epoch")))
    } else {
        None
    };
    let damaged = (report.damaged_rows > 0).then(|| {
        format!("The report omits {} of the history file.", count(report.damaged_rows, "damaged row"))
    });
    late.into_iter().chain(gaps).chain(damaged).collect()
}

/// Says which amounts the totals leave out or only estimate. The text report shows these beside each block.
fn unknown_amounts(report: &Report) -> Vec<String> {
    let proposed = || report.proposals.iter().filter(|proposal| !proposal.is_missed);
    let checked: BTreeSet<u64> = report.fees.iter().map(|fee| fee.slot).collect();
    let is_unchecked_promise = |fee: &&Fee| fee.outcome == FeeOutcome::Unknown && fee.promised_gwei > Some(0);

    let counts = [
        (
            proposed().filter(|it| it.consensus_gwei.is_none()).count(),
            "leave out the unknown consensus reward of",
        ),
        (
            proposed().filter(|it| it.execution_gwei.is_none()).count(),
            "leave out the unknown execution reward of",
        ),
        (
            proposed().filter(|it| it.execution_gwei == Some(0) && !checked.contains(&it.slot)).count(),
            "have no execution reward, which has not been checked, for",
        ),
        (
            report.fees.iter().filter(is_unchecked_promise).count(),
            "can only estimate a builder's promised payment, which could not be checked, for",
        ),
    ];
    let warning =
        |(blocks, what)| format!("The totals {what} {}. See --csv proposals.", count(blocks, "block"));
    counts.into_iter().filter(|(blocks, _)| *blocks > 0).map(warning).collect()
}

/// Formats a table of lost rewards, largest first. Each row groups the duties that failed for the same reason, with the same operators
/// absent. An explanation of each reason follows the table.
fn losses(report: &Report) -> Vec<String> {
    let mut causes = by_cause(&report.losses, &report.operators);
    causes.sort_by_key(|cause| std::cmp::Reverse(cause.lost_gwei));
    let rows = causes.iter().map(|it| {
        let missing = if it.missing.is_empty() { "-".to_owned() } else { it.missing.join(", ") };
        vec![it.what.clone(), it.reason.clone(), missing, Date::at(it.time).to_string(), eth(it.lost_gwei)]
    });
    let mut lines = table("Missed duty|Reason|Absent|Last seen|Lost", 4, rows.collect(), Some("losses"));
    let reasons: BTreeMap<_, _> = causes.iter().take(ROWS).map(|cause| (&cause.reason, cause.why)).collect();
    lines.extend(reasons.into_iter().map(|(reason, text)| format!("{reason}: {text}")));
    lines
}

fn sums(name: &str, totals: &Totals) -> Vec<String> {
    let blocks = format!("{} of {}", totals.blocks, totals.blocks.saturating_add(totals.missed_blocks));
    let shares =
        [totals.earned_percent(), totals.included_percent(), totals.correct_heads_percent()].map(percent);
    [name.to_owned(), eth(totals.earned_gwei), eth(totals.possible_gwei)]
        .into_iter()
        .chain(shares)
        .chain([blocks])
        .collect()
}

/// Formats a table under the `|`-separated `heads`, with the first `left` columns left-aligned.
///
/// With `whole_in` set to `None`, all rows are shown. Otherwise the table is cut off after `ROWS` rows, and a hint says how to get the
/// whole table: `--csv NAME` for `Some("NAME")`, or `--json` for `Some("")`.
fn table(heads: &str, left: usize, mut rows: Vec<Vec<String>>, whole_in: Option<&str>) -> Vec<String> {
    if rows.is_empty() {
        return Vec::new();
    }
    let more = if let Some(table) = whole_in
        && rows.len() > ROWS
    {
        let flag = if table.is_empty() { "--json".to_owned() } else { format!("--csv {table}") };
        Some(format!("and {} more: see {flag}", rows.split_off(ROWS).len()))
    } else {
        None
    };
    rows.insert(0, heads.split('|').map(str::to_owned).collect());
    let right = Vec::from_iter(left..rows[0].len());
    columns(&rows, &right).lines().map(str::to_owned).chain(more).collect()
}

fn eth(gwei: i64) -> String {
    eth_cut(gwei, 6)
}

/// Formats a fraction as a percentage, rounded down so that only a perfect result shows as 100%.
fn percent(share: Option<f64>) -> String {
    share.map_or("-".to_owned(), |share| format!("{}%", (share * 100.0 + 1e-9).floor() / 100.0))
}
