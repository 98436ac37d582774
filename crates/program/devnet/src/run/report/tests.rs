//! Tests the text of a report and when it is clean.

use eth::{Epoch, ValidatorIndex};
use mockchain::{ChainConfig, Counts};

use super::super::load::EndpointLoad;
use super::super::overload::{Delay, Setting};
use super::super::record::{BlockRecord, Due, Record};
use super::*;

fn due(kind: DutyKind, included: Option<bool>) -> Due {
    let (validator, arrived_ns) = (Some(ValidatorIndex(1)), Some(50_000_000));
    Due { kind, validator, begin_ns: Some(0), arrived_ns, included }
}

fn record() -> Record {
    Record {
        due: vec![
            due(DutyKind::Proposer, Some(true)),
            due(DutyKind::Attester, Some(true)),
            due(DutyKind::Aggregator, None),
            due(DutyKind::SyncMessage, None),
            Due { begin_ns: None, ..due(DutyKind::Exit, Some(true)) },
        ],
        block: Some(BlockRecord { blinded: false, blobs: 2, fees_right: true }),
        sync_bits: Some(Fraction { part: 32, whole: 32 }),
        right_heads: Some(Fraction { part: 1, whole: 1 }),
        wrong_votes: Some(WrongVotes { head: 3, target: 2, source: 1 }),
        is_timed: true,
    }
}

fn report(record: &Record) -> Report {
    let spec = ChainConfig::interop(eth::Preset::Minimal, 2000, 0, 4).spec();
    let mut tally = Tally::default();
    tally.add(Slot(3), record, &spec);
    let processor = std::time::Duration::from_millis(5000);
    let program =
        ProgramRecord { nodes: 4, processor, memory: 120 << 20, sent: 10 << 20, ..ProgramRecord::default() };
    let requests = BTreeMap::from([("GET /a".to_owned(), 10), ("POST /b".to_owned(), 3)]);
    let endpoints = vec![EndpointLoad { requests, blocks: 1 }, EndpointLoad::default()];
    Report {
        interrupted: false,
        nodes: 4,
        validators: 4,
        builder: false,
        slot_ms: 2000,
        first: Slot(3),
        tally,
        missed: Vec::new(),
        not_observed: None,
        chain_status: ChainStatus { head: Slot(3), justified: Epoch(0), finalized: Epoch(0) },
        disagreements: Vec::new(),
        heads_that_differ: Vec::new(),
        problems: Vec::new(),
        stalls: Vec::new(),
        directory: None,
        overload: None,
        timing: None,
        load: Some(Load { slots: 2, endpoints: vec![endpoints; 2] }),
        checks: Some(ChainChecks { counts: Counts::default(), rejections: Vec::new() }),
        programs: BTreeMap::from([("phalanx".to_owned(), program)]),
    }
}

#[test]
fn each_kind_of_duty_has_its_row() {
    let report = report(&record());
    assert_eq!(
        report.to_string(),
        "4 nodes, 4 validators, slots 3 to 3 (2000 ms each)\n\
         \n\
         duty           expected     done   missed     late   included   end to end p50      p99\n\
         proposals             1        1        0        0          1            50 ms    50 ms\n\
         attestations          1        1        0        0          1            50 ms    50 ms\n\
         aggregates            1        1        0        0          -            50 ms    50 ms\n\
         sync messages         1        1        0        0          -            50 ms    50 ms\n\
         exits                 1        1        0        0          1                -        -\n\
         \n\
         chain              head 3, justified epoch 0, finalized epoch 0\n\
         blocks             1 full, 0 blinded; 2 blobs; 1 of 1 paid the cluster's fee recipient\n\
         correct head       1 of 1 attestations\n\
         incorrect votes    3 wrong head, 2 wrong target, 1 wrong source\n\
         sync aggregates    32 of 32 signatures included; heads differed in 0 slots\n\
         requests           6.5/0.0, 6.5/0.0 per slot, by node and beacon node\n\
         blocks built       1/0, 1/0, by node and beacon node\n\
         resources per node 1.25 s CPU, 30 MiB memory, 2.5 MiB sent (phalanx, 4 running)\n\
         signatures         0 checked, 0 invalid; 0 duplicates\n\
         rejected           0 messages\n\
         slashable          0\n\
         CLEAN: no missed duties, no errors"
    );
    assert!(report.is_clean());
}

#[test]
fn a_run_with_a_missing_duty_is_not_clean() {
    let spoiled = |spoil: &dyn Fn(&mut Record)| {
        let mut record = record();
        spoil(&mut record);
        report(&record)
    };
    for kind in 0..record().due.len() {
        assert!(!spoiled(&|record| record.due[kind].arrived_ns = None).is_clean());
    }
    assert!(!spoiled(&|record| record.due[1].included = Some(false)).is_clean(), "not included");
    let gap = spoiled(&|record| record.sync_bits = Some(Fraction { part: 31, whole: 32 }));
    assert!(!gap.is_clean());
    assert!(gap.to_string().contains("were not included for these slots: 3\n"), "{gap}");
    assert_eq!(gap.problem_lines(), ["slot 3: 31 of 32 sync committee signatures included"]);
    let block = |blinded, fees_right| {
        spoiled(&|record| record.block = Some(BlockRecord { blinded, blobs: 0, fees_right }))
    };
    assert!(!block(false, false).is_clean(), "the fees go elsewhere");
    assert!(!block(true, true).is_clean(), "the cluster uses no builder");
    assert!(Report { builder: true, ..block(true, true) }.is_clean());
    assert!(!Report { builder: true, ..block(false, true) }.is_clean(), "the builder was never used");
    let missed = Report {
        missed: vec!["undecided (node 0)".to_owned()],
        ..spoiled(&|record| record.due[1].arrived_ns = None)
    };
    assert!(missed.to_string().contains("\n! slot 3: attester of validator 1 missed: undecided (node 0)\n"));
    assert!(missed.to_string().ends_with("NOT CLEAN"));
}

#[test]
fn an_overload_replaces_the_duties_that_it_explains_and_hides_nothing_else() {
    let mut record = record();
    record.due[1].arrived_ns = None;
    record.due[2].arrived_ns = None;
    record.sync_bits = Some(Fraction { part: 0, whole: 32 });
    let mut report = report(&record);
    report.tally.add(Slot(9), &record, &ChainConfig::interop(eth::Preset::Minimal, 2000, 0, 4).spec());
    report.missed = ["first of slot 3", "second of slot 3", "first of slot 9"].map(str::to_owned).to_vec();
    report.stalls = vec![(Slot(3), Duration::from_millis(600))];
    report.problems = vec!["node 1 exited unexpectedly".to_owned()];
    let counts = Counts { slashable: 1, ..Counts::default() };
    report.checks = Some(ChainChecks { counts, rejections: vec!["a double vote".to_owned()] });
    let setting = Setting { slot_ms: 2000, is_embedded: true, is_optimised: true };
    let delay = Delay { waited: Duration::from_millis(1300), late: Duration::from_millis(600) };
    report.overload =
        Overload::find(setting, &BTreeMap::from([(Slot(3), delay)]), &report.tally.missed_by_slot);
    assert_eq!(
        report.problem_lines(),
        [
            "node 1 exited unexpectedly",
            "this machine is too busy for 2000 ms slots: a node waited 1.3 s for CPU time in one slot, and 2 duties were missed. Use \
             --slot-ms 6000 or fewer --validators, or stop other programs",
            "slot 9: attester of validator 1 missed: first of slot 9",
            "and 1 more missed duties",
            "slot 9: 0 of 32 sync committee signatures included",
            "rejected: a double vote",
        ]
    );
    assert!(report.to_string().contains("\nslashable          1\n"));
    assert!(report.to_string().starts_with("! this machine is too busy for 2000 ms slots"));
    assert!(report.to_string().contains("! slot 3: attester of validator 1 missed: first of slot 3\n"));
    assert!(!report.is_clean());
}

#[test]
fn missed_duties_with_one_cause_share_a_line() {
    let mut record = record();
    record.due[1].arrived_ns = None;
    record.sync_bits = Some(Fraction { part: 0, whole: 32 });
    let mut report = report(&record);
    for slot in [5, 9] {
        report.tally.add(Slot(slot), &record, &ChainConfig::interop(eth::Preset::Minimal, 2000, 0, 4).spec());
    }
    report.missed = ["undecided", "late", "undecided"].map(str::to_owned).to_vec();
    assert_eq!(
        report.grouped_problem_lines(),
        [
            "slots 3 to 9: 2 duties (attester) of validator 1 missed: undecided",
            "slot 5: attester of validator 1 missed: late",
            "sync committee signatures were not included for these slots: 3, 5, 9",
        ]
    );
}

#[test]
fn a_vote_for_another_fork_is_named_and_makes_a_run_not_clean() {
    let checks =
        Some(ChainChecks { counts: Counts { other_fork: 2, ..Counts::default() }, rejections: Vec::new() });
    let text = Report { checks, ..report(&record()) }.to_string();
    assert!(
        text.ends_with("\n! 2 attestations have a source or target from a different fork\nNOT CLEAN"),
        "{text}"
    );
}

fn at_a_distance(late: Vec<(Slot, i64)>) -> Report {
    let mut timing = Timing { late, sent_per_slot: vec![900, 800, 700, 0], ..Timing::default() };
    for ms in [130, 140] {
        timing.attestations.add_ns(ms * 1_000_000);
        timing.blocks.add_ns((ms + 50) * 1_000_000);
    }
    Report { timing: Some(timing), ..report(&record()) }
}

#[test]
fn a_run_at_a_distance_shows_its_times_and_bytes_and_is_not_clean_with_a_late_block() {
    assert!(at_a_distance(Vec::new()).is_clean());
    let text = at_a_distance(vec![(Slot(3), 250)]).to_string();
    let lines = "\n\
        after the head     attestations p50 130 ms, p99 140 ms, measured from when a quorum of running nodes had the head\n\
        after the build    blocks p50 180 ms, p99 190 ms, measured from when the first beacon node built one\n\
        late blocks        1 had less than 1/12 of a slot to propagate before attestations were due\n\
        network traffic    900, 800, 700, 0 bytes sent per slot, by node\n";
    assert!(text.contains(lines), "{text}");
    assert!(
        text.ends_with("\n! slot 3: the block was 250 ms too late to get the slot's attestations\nNOT CLEAN"),
        "{text}"
    );
}

#[test]
fn the_json_has_the_figures_of_the_table() {
    let row = |included: Option<u64>, ms: Option<u64>| {
        let end_to_end = ms.map(|ms| serde_json::json!({ "p50_ms": ms, "p99_ms": ms }));
        serde_json::json!({ "expected": 1, "done": 1, "missed": 0, "late": 0, "included": included, "end_to_end": end_to_end })
    };
    let endpoints = serde_json::json!([
        { "requests_per_slot": 6.5, "by_route": { "GET /a": 5.0, "POST /b": 1.5 }, "blocks": 1 },
        { "requests_per_slot": 0.0, "by_route": {}, "blocks": 0 },
    ]);
    let expected = serde_json::json!({
        "clean": false,
        "interrupted": false,
        "nodes": 4,
        "validators": 4,
        "slots": 1,
        "slot_ms": 2000,
        "duties": {
            "proposals": row(Some(1), Some(50)),
            "attestations": row(Some(1), Some(50)),
            "aggregates": row(None, Some(50)),
            "sync_messages": row(None, Some(50)),
            "exits": row(Some(1), None),
        },
        "distance": {
            "attestations_after_head": { "p50_ms": 130, "p99_ms": 140 },
            "blocks_after_build": { "p50_ms": 180, "p99_ms": 190 },
            "late_blocks": 1,
            "sent_bytes_per_slot": [900, 800, 700, 0],
        },
        "wrong_votes": { "head": 3, "target": 2, "source": 1, "other_fork": 0 },
        "beacon_nodes": [endpoints, endpoints],
        "used_by_a_node": {
            "phalanx": { "nodes": 4, "processor_ms": 1250, "memory_bytes": 30 << 20, "sent_bytes": 5 << 19 },
        },
        "refused": 0,
        "slashable": 0,
        "problems": ["slot 3: the block was 250 ms too late to get the slot's attestations"],
    });
    assert_eq!(at_a_distance(vec![(Slot(3), 250)]).to_json(), expected);
    assert!(report(&record()).to_json()["distance"].is_null());
}
