//! Exports and imports, and what a damaged file still yields.

use serde_json::{Value, json};

use super::*;

const DAY: u64 = 225;

const NOW: u64 = 3 * DAY + 10;

/// The accounts of two validators. In every tenth epoch the first has a block.
fn paid(epoch: u64) -> Accounts {
    let mut payments = payments(epoch, &[PERFECT, ABSENT]);
    if epoch.is_multiple_of(10) {
        payments
            .blocks
            .insert(Slot(epoch * 32 + 1), PaidBlock { reward: Some(9_000), ..PaidBlock::default() });
    }
    Accounts::of(&payments, &Seen::default(), &validators(2, 32), 4, 3, &spec())
}

/// A history with these epochs, all of them final.
fn with_epochs(epochs: &[u64]) -> (TempDir, HistoryFile) {
    let place = tempfile::tempdir().expect("a directory");
    let file = history(&place, "abcd", &Signatures::default());
    for epoch in epochs {
        file.store(&paid(*epoch)).expect("stored");
        if epoch.is_multiple_of(10) {
            let slot = epoch * 32 + 1;
            let fee = Fee {
                slot,
                time: GENESIS + slot * 12,
                outcome: FeeOutcome::Paid,
                paid_gwei: Some(70),
                ..Fee::default()
            };
            file.store_fee(Root([1; 32]), &fee).expect("stored");
        }
    }
    file.settle(Epoch(NOW)).expect("settled");
    (place, file)
}

fn export(file: &HistoryFile) -> Vec<u8> {
    let mut export = Vec::new();
    Reader::open(file.path(), GENESIS + NOW * 384).and_then(|it| it.export(&mut export)).expect("exported");
    export
}

fn import(file: &HistoryFile, export: &[u8]) -> Result<[u64; 3], ImportError> {
    let counts = import_history(file.path(), export, GENESIS + NOW * 384)?;
    Ok([counts.imported_days, counts.unchanged_days, counts.invalid_days])
}

/// The parts of a report that never expire.
fn lasting(file: &HistoryFile) -> Value {
    let report = report(file, NOW);
    let summary =
        Reader::open(file.path(), GENESIS + NOW * 384).and_then(|it| it.summary()).expect("a summary");
    json!([
        report.total,
        report.validators,
        report.proposals,
        report.fees,
        report.gaps,
        summary.last_day.attestations
    ])
}

fn sources(file: &HistoryFile) -> Vec<&'static str> {
    report(file, NOW).days.iter().map(|day| day.source.name()).collect()
}

fn run(file: &HistoryFile, sql: &str) {
    file.write(|connection| Ok(connection.execute_batch(sql)?)).expect("written");
}

fn lines(export: &[u8]) -> Vec<Value> {
    let plain = zstd::decode_all(export).expect("zstd");
    serde_json::Deserializer::from_slice(&plain).into_iter().collect::<Result<_, _>>().expect("JSON")
}

fn packed(lines: &[Value]) -> Vec<u8> {
    let plain: String = lines.iter().map(|line| format!("{line}\n")).collect();
    zstd::encode_all(plain.as_bytes(), 0).expect("zstd")
}

/// Later releases have to read what this test expects.
#[test]
fn the_format_is_pinned() {
    let (_place, file) = with_epochs(&[10]);
    let fee = json!({
        "slot": 321, "time": GENESIS + 321 * 12, "outcome": "paid", "named_address": null, "paid_gwei": 70, "evidence": "none",
        "own_block_gwei": null, "leader": null, "reason": null, "builder": null, "bid_gwei": null, "promised_gwei": null,
        "trusted_gwei": null, "promise_paid_gwei": null,
    });
    let expected = [
        json!({
            "earnings_format": 1, "genesis_validators_root": Root([7; 32]), "genesis_time": GENESIS, "slot_ms": 12_000,
            "slots_per_epoch": 32, "first_epoch": 1, "operators": ["a", "b", "c", "d"], "validators": [[0, key(0)], [1, key(1)]],
        }),
        json!({
            "date": "2026-01-01", "is_imported": false, "total": [9_140, 10_080, 0, 9_000, 0, 0, 2, 1, 2, 1, 1, 0],
            "validators": [0, 1],
            "columns": [
                [9_540, -400], [9_540, 540], [0, 0], [9_000, 0], [0, 0], [0, 0], [1, 1], [1, 0], [1, 1], [1, 0], [1, 0], [0, 0],
            ],
            "epochs": [[10, true, 9_140, 10_080]],
            "inclusion": [[10, [2, 1, 0]]],
            "proposals": [{
                "slot": 321, "validator": 0, "is_missed": false, "consensus_gwei": 9_000, "execution_gwei": null, "is_estimated": false,
            }],
            "fees": [[Root([1; 32]), fee]],
        }),
    ];
    assert_eq!(lines(&export(&file)), expected);
}

#[test]
fn a_restored_history_has_the_same_earnings_and_remembers_its_imported_days() {
    let (place, file) = with_epochs(&[1, 10]);
    import(&file, &export(&with_epochs(&[DAY + 5]).1)).expect("imported");

    let restored = HistoryFile::new(place.path().join("restored"), &spec(), Vec::new());
    restore_history(restored.path(), &export(&file)).expect("restored");
    restored.prepare().expect("it is a sound history");
    assert_eq!(lasting(&restored), lasting(&file));
    assert_eq!(sources(&restored), ["own", "imported", "missing", "missing"]);
}

#[test]
fn an_import_fills_gaps_and_counts_nothing_twice() {
    let all = [1, 10, DAY + 4, DAY + 5, DAY + 6, 2 * DAY];
    let (_place, peer) = with_epochs(&all);
    let (_place, own) = with_epochs(&all[..4]);
    assert_eq!(sources(&own), ["own", "own", "missing", "missing"]);

    for expected in [[2, 1, 0], [0, 3, 0]] {
        assert_eq!(import(&own, &export(&peer)).expect("imported"), expected);
        assert_eq!(lasting(&own), lasting(&peer));
    }
    assert_eq!(sources(&own), ["own", "imported", "imported", "missing"]);

    own.store(&paid(DAY + 6)).expect("ignored");
    assert_eq!(lasting(&own), lasting(&peer), "the node may fetch an epoch that was imported meanwhile");
}

#[test]
fn a_history_that_began_later_gets_the_earlier_days() {
    let (_place, peer) = with_epochs(&[10, 2 * DAY]);
    let (_place, own) = with_epochs(&[2 * DAY]);
    run(&own, "UPDATE chain SET first_epoch = 450");

    import(&own, &export(&peer)).expect("imported");
    assert_eq!(lasting(&own), lasting(&peer));
}

#[test]
fn an_import_keeps_the_blocks_and_the_latest_epochs_that_the_export_lacks() {
    let (_place, own) = with_epochs(&[10]);
    for epoch in [4, 11] {
        own.store(&paid(epoch)).expect("stored");
    }
    import(&own, &export(&with_epochs(&[1, 2, 3, 4]).1)).expect("imported");

    let earned = || {
        let report = report(&own, NOW);
        assert_eq!(
            report.validators.iter().map(|it| it.totals.earned_gwei).sum::<i64>(),
            report.total.totals.earned_gwei
        );
        (report.total.totals.earned_gwei, report.total.known_epochs, report.total.totals.verified_fees_gwei)
    };
    assert_eq!(earned(), (5 * 140 + 9_000, 5, 70));

    own.take_back(Epoch(11)).expect("taken back");
    assert_eq!(earned(), (4 * 140 + 9_000, 4, 70));
}

#[test]
fn a_blocks_value_comes_from_whichever_side_knows_it() {
    let with_value = |epochs: &[u64]| {
        let (place, file) = with_epochs(epochs);
        run(
            &file,
            "DELETE FROM fees; UPDATE proposals SET execution_gwei = 34;
             UPDATE days SET execution_reported_gwei = 34 WHERE validator <= 1",
        );
        (place, file)
    };
    let without_value = |epochs: &[u64]| {
        let (place, file) = with_epochs(epochs);
        run(&file, "DELETE FROM fees");
        (place, file)
    };

    for ((_own_place, own), (_peer_place, peer)) in [
        (with_value(&[10]), without_value(&[10, 11])),
        (without_value(&[10, 11]), with_value(&[10])),
        (without_value(&[10, 11]), with_value(&[10, 11])),
    ] {
        for expected in [[1, 0, 0], [0, 1, 0]] {
            assert_eq!(import(&own, &export(&peer)).expect("imported"), expected);
            assert_eq!(lasting(&own), lasting(&with_value(&[10, 11]).1));
        }
    }
}

#[test]
fn a_restored_history_has_its_last_day() {
    let (place, file) = with_epochs(&[NOW - 4, NOW - 3]);
    let restored = HistoryFile::new(place.path().join("restored"), &spec(), Vec::new());
    restore_history(restored.path(), &export(&file)).expect("restored");

    assert_eq!(lasting(&restored)[5], json!([[2, 1, 0], [2, 1, 0], null]));
}

#[test]
fn a_lost_row_is_reported_also_after_a_restore_until_an_import_repairs_it() {
    let (_peer_place, peer) = with_epochs(&[10, DAY + 5]);
    for damage in [
        "UPDATE days SET earned_gwei = 'x' WHERE day = 20454 AND validator = 2",
        "UPDATE validators SET public_key = 'x' WHERE id = 2",
    ] {
        let (place, own) = with_epochs(&[10, DAY + 5]);
        run(&own, damage);
        let restored = HistoryFile::new(place.path().join("restored"), &spec(), Vec::new());
        restore_history(restored.path(), &export(&own)).expect("restored");
        assert_eq!(import(&peer, &export(&own)).expect("imported"), [0, 2, 0], "{damage}");

        for file in [own, restored] {
            assert_eq!(report(&file, NOW).damaged_rows, 1, "{damage}");
            import(&file, &export(&peer)).expect("imported");
            assert_eq!(lasting(&file), lasting(&peer), "{damage}");
        }
    }
}

#[test]
fn damage_beside_the_daily_totals_costs_none_of_them() {
    for table in ["proposals", "fees", "imported_days", "epochs", "inclusion", "operators", "the end"] {
        let (_place, file) = with_epochs(&[10, DAY + 5]);
        let query = "SELECT ifnull((SELECT rootpage FROM sqlite_schema WHERE name = ?), 0)";
        let page = rusqlite::Connection::open(file.path())
            .and_then(|it| it.query_row(query, [table], |row| row.get::<_, u32>(0)));

        let mut bytes = std::fs::read(file.path()).expect("read");
        match page.expect("found") as usize {
            0 => bytes.truncate(bytes.len() - 4_096),
            page => bytes[(page - 1) * 4_096..][..4_096].fill(0),
        }
        std::fs::write(file.path(), bytes).expect("written");

        assert_eq!(file.salvage(&file.set_aside().expect("moved")).expect(table).imported_days, 2, "{table}");
        assert_eq!(report(&file, NOW).total.totals.earned_gwei, 18_280, "{table}");
    }
}

#[test]
fn a_foreign_newer_or_damaged_export_changes_nothing() {
    let (_place, own) = with_epochs(&[1]);
    let before = lasting(&own);
    let whole = export(&with_epochs(&[1, 2]).1);
    let with = |field: &str, value: Value| {
        let mut lines = lines(&whole);
        lines[0][field] = value;
        packed(&lines)
    };
    let mut flipped = whole.clone();
    *flipped.last_mut().expect("a checksum") ^= 1;

    for (wrong, cause) in [
        (with("operators", json!(["x"])), "different cluster"),
        (with("validators", json!([[0, key(9)]])), "different cluster"),
        (with("genesis_time", json!(7)), "different cluster"),
        (with("earnings_format", json!(2)), "newer release"),
        (with("slots_per_epoch", json!(0)), "not an earnings export"),
        (whole[..whole.len() - 9].to_vec(), "damaged"),
        (flipped, "damaged"),
        (b"date,earned".to_vec(), "not an earnings export"),
        (Vec::new(), "not an earnings export"),
    ] {
        let error = import(&own, &wrong).expect_err(cause).to_string();
        assert!(error.contains(cause), "{error}");
        assert_eq!(lasting(&own), before);
    }
}

#[test]
fn an_invalid_day_costs_only_that_day() {
    let whole = lines(&export(&with_epochs(&[10, DAY + 5]).1));
    for (field, value) in [
        ("date", json!("2030-01-01")),
        ("date", json!(7)),
        ("validators", json!([0])),
        ("validators", json!([0, 9])),
        ("epochs", json!([[DAY, true, 0, 0]])),
        ("epochs", json!([[10, true, 0, 0], [10, true, 0, 0]])),
        ("total", json!([i64::MAX, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0])),
    ] {
        let (_place, own) = with_epochs(&[]);
        let mut lines = whole.clone();
        lines[1][field] = value;
        assert_eq!(import(&own, &packed(&lines)).expect("imported"), [1, 0, 1], "{field}");
    }
}

#[test]
fn a_damaged_row_costs_only_that_row() {
    let earned = |report: &Report| Vec::from_iter(report.validators.iter().map(|it| it.totals.earned_gwei));
    for (damage, validators, proposals, fees, damaged_rows) in [
        ("UPDATE days SET earned_gwei = 'x' WHERE day = 20454 AND validator = 2", [19_080, -400], 2, 2, 1),
        ("UPDATE days SET included = NULL WHERE day = 20454 AND validator = 0", [19_080, -800], 2, 2, 1),
        ("UPDATE proposals SET validator = 1.5 WHERE epoch = 10", [19_080, -800], 1, 2, 1),
        ("UPDATE fees SET fee = '{' WHERE epoch = 10", [19_080, -800], 2, 1, 1),
        ("UPDATE losses SET count = 'x' WHERE epoch = 10", [19_080, -800], 2, 2, 2),
        ("UPDATE chain SET first_epoch = 'x'", [19_080, -800], 2, 2, 0),
        ("UPDATE chain SET first_epoch = 32769", [19_080, -800], 2, 2, 0),
        ("INSERT INTO open_epochs VALUES (10, 'x', 'x')", [19_080, -800], 2, 2, 0),
    ] {
        let (_place, file) = with_epochs(&[10, DAY + 5]);
        run(&file, damage);
        file.prepare()
            .and_then(|()| file.progress(Epoch(0)))
            .and_then(|_| file.store(&paid(10)))
            .expect(damage);
        Reader::open(file.path(), GENESIS + NOW * 384).and_then(|it| it.summary()).expect(damage);

        let report = report(&file, NOW);
        assert_eq!(
            (
                report.total.totals.earned_gwei,
                earned(&report),
                report.proposals.len(),
                report.fees.len(),
                report.damaged_rows
            ),
            (18_280, validators.to_vec(), proposals, fees, damaged_rows),
            "{damage}"
        );
        assert_eq!(lines(&export(&file)).len(), 3, "{damage}");
    }
}

#[test]
fn a_damaged_page_costs_only_the_days_on_it() {
    let (_place, file) = with_epochs(&[]);
    for day in 0..10 {
        file.store(&accounts(day * DAY + 1, &[PERFECT; 200], &Seen::default())).expect("stored");
    }
    run(
        &file,
        "DELETE FROM open_epochs; UPDATE days SET sync_gwei = 0x0102030405060708 WHERE day = 20459 AND validator = 100",
    );

    let mut bytes = std::fs::read(file.path()).expect("read");
    let marked = bytes.windows(8).position(|it| it == [1, 2, 3, 4, 5, 6, 7, 8]).expect("the mark");
    bytes[marked / 4_096 * 4_096..][..4_096].fill(9);
    std::fs::write(file.path(), bytes).expect("written");
    assert!(file.prepare().is_err_and(|error| error.is_damage()));

    let salvaged = file.salvage(&file.set_aside().expect("moved")).expect("salvaged").imported_days;
    assert!((8..10).contains(&salvaged), "{salvaged}");
    file.prepare().expect("it is a sound history");
    assert_eq!(report(&file, 10 * DAY).total.totals.earned_gwei, salvaged as i64 * 200 * 540);
}

#[test]
fn a_table_of_several_clusters_has_one_head_and_no_formula() {
    let mut written = Vec::new();
    let mut csv = Csv::new(&mut written);
    for (name, with_head) in [("a", true), ("=b", false)] {
        csv.of_cluster(name, b"date,earned\r\n2026-01-01,-5\r\n", with_head).expect("written");
    }
    drop(csv);
    assert_eq!(
        String::from_utf8_lossy(&written),
        "cluster,date,earned\r\na,2026-01-01,-5\r\n'=b,2026-01-01,-5\r\n"
    );
}
