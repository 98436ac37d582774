//! `phalanx report` on a small history in the first format of its file.

use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::program::{Said, create, finish, phalanx, run};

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

fn parsed(said: Said) -> Value {
    serde_json::from_str(&said.stdout).expect("one JSON document")
}

#[test]
fn a_year_runs_from_the_first_of_january_to_the_last_of_december() {
    let directory = directory(HISTORY);
    let year = parsed(report(&directory, &["--year=2026", "--json"]).well());
    assert_eq!((&year["from"], &year["to"]), (&json!("2026-01-01"), &json!("2026-12-31")));
    assert_eq!(year["days"][200]["source"], "missing");

    let wrong =
        parsed(report(&directory, &["--year=2026", "--from=2026-01-01", "--json"]).wrong(&["--year"]));
    assert_eq!(wrong["error"]["kind"], "usage");
}

#[test]
fn an_export_is_imported_only_in_its_own_cluster() {
    let (own, foreign) = (directory(HISTORY), directory(include_bytes!("report/with-fees.sqlite")));
    let file = own.path().join("export").display().to_string();
    assert_eq!(
        parsed(report(&own, &["--export", &file, "--json"]).well()),
        json!({ "file": file, "earnings": "whole" })
    );
    report(&own, &["--export", &file]).refused(&["already exists"]);

    let again = parsed(report(&own, &["--import", &file, "--json"]).well());
    assert_eq!((&again["imported_days"], &again["invalid_days"]), (&json!(0), &json!(0)));

    let refused = parsed(report(&foreign, &["--import", &file, "--json"]).refused(&["different cluster"]));
    let error = json!({
        "kind": "failed",
        "message": format!("cannot import {file}: it belongs to a different cluster"),
        "help": ["Use the file that another operator of this cluster has written with `phalanx report --export`"],
    });
    assert_eq!(refused, json!({ "error": error }));
}

#[test]
fn a_fleet_has_one_table_and_fails_if_it_lacks_a_cluster() {
    let fleet = tempfile::tempdir().expect("a directory");
    fs::write(fleet.path().join("fleet.toml"), "").expect("written");
    for (name, history) in [("a", HISTORY), ("b", &HISTORY[7..]), ("c", HISTORY)] {
        fs::create_dir_all(fleet.path().join(name).join(".charon")).expect("made");
        fs::write(fleet.path().join(name).join("earnings.sqlite"), history).expect("written");
    }

    let words = ["fleet", "report", "--from=2026-01-01", "--to=2026-01-01", "--csv"];
    let said = finish(phalanx().current_dir(&fleet).args(words))
        .refused(&["the table lacks b", "a: warning: Totals are incomplete"]);
    let [head, day] = [0, 1].map(|line| include_str!("report/tables.csv").lines().nth(line).expect("a line"));
    assert_eq!(said.stdout, format!("cluster,{head}\r\na,{day}\r\nc,{day}\r\n"));
}

#[test]
#[ignore = "takes over five seconds"]
fn a_backup_carries_the_earnings_and_works_without_a_damaged_history() {
    let (place, cluster) = create(&[]);
    let node = cluster.join("node0");
    fs::write(place.path().join("passphrase"), "a sample, and no secret").expect("written");
    let command = |words: &[&str], data: &std::path::Path| {
        parsed(
            finish(phalanx().current_dir(&place).args(words).args(["--json", "--data-dir"]).arg(data)).well(),
        )
    };
    let lasting = |data: &std::path::Path| {
        let report = command(&["report", "--year=2026"], data);
        json!([report["total"], report["days"], report["validators"], report["proposals"], report["fees"]])
    };

    fs::write(node.join("earnings.sqlite"), &HISTORY[7..]).expect("written");
    let made = command(&["backup", "keys-only", "--password-file=passphrase"], &node);
    assert_eq!((&made["earnings"], &made["are_key_shares_verified"]), (&json!("failed"), &json!(true)));
    assert!(made["warnings"].to_string().contains("does not include the earnings history"), "{made}");

    fs::write(node.join("earnings.sqlite"), include_bytes!("report/with-promises.sqlite")).expect("written");
    let expected = json!({
        "file": "whole", "operator": 0, "validators": 1, "validators_without_key_shares": 0, "are_key_shares_verified": true,
        "lacks_keystore_passphrase": false, "earnings": "whole",
    });
    assert_eq!(command(&["backup", "whole", "--password-file=passphrase"], &node), expected);

    let new = place.path().join("new");
    assert_eq!(command(&["restore", "whole", "--password-file=passphrase"], &new)["earnings"], "whole");
    assert_eq!(lasting(&new), lasting(&node));
}
