//! `phalanx report` on a small history in the first format of its file.

use std::fs;

use serde_json::Value;
use tempfile::TempDir;

use crate::program::{Said, run};

const HISTORY: &[u8] = include_bytes!("report/earnings.sqlite");

fn directory(history: &[u8]) -> TempDir {
    let directory = tempfile::tempdir().expect("a directory");
    fs::write(directory.path().join("earnings.sqlite"), history).expect("written");
    directory
}

fn report(directory: &TempDir, more: &[&str]) -> Said {
    run([&["report", "--data-dir", directory.path().to_str().expect("text")], more].concat())
}

#[test]
fn a_stored_history_reads_the_same_as_text_json_and_csv() {
    let directory = directory(HISTORY);
    let printed = |format: &[&str]| {
        report(&directory, &[&["--from=2026-01-01", "--to=2026-01-01"], format].concat()).well().stdout
    };
    assert_eq!(printed(&[]), include_str!("report/report.txt"));
    let json = |text: &str| serde_json::from_str::<Value>(text).expect("JSON");
    assert_eq!(json(&printed(&["--json"])), json(include_str!("report/report.json")));
    let tables = ["days", "validators", "validator-days", "proposals", "losses", "operators"]
        .map(|table| printed(&["--csv", table]));
    assert_eq!(tables.concat(), include_str!("report/tables.csv").replace('\n', "\r\n"));
}

#[test]
fn stored_checks_of_fees_read_the_same_and_name_the_leader() {
    let directory = directory(include_bytes!("report/with-fees.sqlite"));
    let printed = |format: &[&str]| {
        report(&directory, &[&["--from=2026-12-29", "--to=2026-12-29"], format].concat()).well().stdout
    };
    assert_eq!(printed(&["--csv", "fees"]), include_str!("report/fees.csv").replace('\n', "\r\n"));
    let text = printed(&[]);
    assert!(
        text.contains("Fee check: 2 blocks paid the fee recipient; 2 DID NOT pay, or underpaid;"),
        "{text}"
    );
    let line = text.lines().find(|line| line.starts_with("  Slot 83, diverted: ")).expect("a line");
    assert!(line.ends_with("The block was chosen by operator 1 (hidden-guard)."), "{line}");
}

#[test]
fn stored_promises_show_what_was_promised_and_what_was_paid() {
    let directory = directory(include_bytes!("report/with-promises.sqlite"));
    let printed = |format: &[&str]| {
        report(&directory, &[&["--from=2026-12-29", "--to=2026-12-29"], format].concat()).well().stdout
    };
    assert_eq!(printed(&["--csv", "fees"]), include_str!("report/promises.csv").replace('\n', "\r\n"));
    let text = printed(&[]);
    for expected in [
        "  Slot 79, underpaid: The builder relay.example promised 0.05 ETH, but the payload paid at most 0.01 ETH.",
        "  1 block not checked: Verifying a builder's payment requires an execution client. Set one with --execution",
        "Builder  Blocks  Paid from stake\n7             1         0.000000\n\n",
        "Builder        Promises  Broken  Unknown  Promised      Paid\n\
         relay.example         2       1        0  0.100000  0.060000\n\
         7                     1       0        1  0.050000  0.000000\n",
    ] {
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn wrong_days_and_a_missing_or_damaged_history_are_refused_with_their_cause() {
    let whole = directory(HISTORY);
    report(&whole, &["--from=2026-01-02", "--to=2026-01-01"]).refused(&["--from 2026-01-02 is after"]);
    let said = report(&whole, &["--from=2026-02-30"]);
    assert!(said.code == Some(2) && said.stderr.contains("expected a date"), "{}", said.stderr);
    assert!(report(&whole, &["--to=2025-12-31"]).well().stdout.contains("No data for this period"));
    for damaged in [&HISTORY[7..], &HISTORY[..5_000], &[]] {
        report(&directory(damaged), &[]).refused(&["cannot read the earnings history", "empty or corrupt"]);
    }
    report(&tempfile::tempdir().expect("a directory"), &[])
        .refused(&["no earnings history found", "--data-dir"]);
}

#[test]
fn a_table_comes_with_a_warning_of_what_its_sums_lack() {
    let directory = directory(HISTORY);
    for (from, begins_later) in [("--from=2025-06-01", true), ("--from=2026-01-02", false)] {
        let warned = report(&directory, &[from, "--to=2026-01-02", "--csv=validators"]).well().stderr;
        assert_eq!(
            (warned.contains("history starts at"), warned.contains("no data for")),
            (begins_later, true)
        );
    }
}
