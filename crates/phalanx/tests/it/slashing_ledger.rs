//! `phalanx slashing`: imports and exports lose no signatures.

use std::fs;
use std::path::{Path, PathBuf};

use custody::SqliteStore;
use eth::Epoch;
use serde_json::{Value, json};
use slashing::{Handover, Ledger};

use crate::beacon_node::GENESIS_VALIDATORS_ROOT;
use crate::program::{
    Running, finish, foreign_directory, json as read_json, keys, node_directory, run_in, slashing,
};

fn history(keys: &[&str], root: &str) -> Value {
    let data: Vec<_> = keys
        .iter()
        .map(|key| {
            json!({
                "pubkey": key,
                "signed_blocks": [{ "slot": "640" }],
                "signed_attestations": [{ "source_epoch": "18", "target_epoch": "19" }],
            })
        })
        .collect();
    json!({ "metadata": { "interchange_format_version": "5", "genesis_validators_root": root }, "data": data })
}

fn write(directory: &Path, history: &Value) -> String {
    let path = directory.join("history.json");
    fs::write(&path, history.to_string()).expect("a file");
    path.display().to_string()
}

fn ledger(directory: &Path) -> PathBuf {
    directory.join("slashing-ledger.sqlite")
}

/// A node directory without a declared history, as after a migration from another client.
fn undeclared_directory() -> tempfile::TempDir {
    let place = node_directory();
    fs::remove_file(place.path().join("signing-history.json")).expect("there was one");
    place
}

/// Both validators' histories by this node's share keys, as its validator client exports them.
fn by_share_keys(directory: &Path) -> Value {
    let shares = [0, 1].map(|validator| keys(directory, validator).1[0].clone());
    history(&shares.each_ref().map(String::as_str), &GENESIS_VALIDATORS_ROOT.to_string())
}

#[test]
fn a_validator_clients_history_is_exported_with_the_validators_keys() {
    let place = undeclared_directory();
    let path = write(place.path(), &by_share_keys(place.path()));
    let said = slashing(place.path(), &["import", &path]).well();
    assert!(said.stdout.starts_with("Imported the history of 2 validators into"), "{}", said.stdout);
    assert!(said.stdout.trim_end().ends_with("(newly created)"), "{}", said.stdout);

    let output = place.path().join("export.json").display().to_string();
    slashing(place.path(), &["export", &output]).well();
    let exported = read_json(Path::new(&output));
    let mut groups = [0, 1].map(|validator| keys(place.path(), validator).0);
    groups.sort();
    assert_eq!(exported["metadata"]["genesis_validators_root"], GENESIS_VALIDATORS_ROOT.to_string());
    for (entry, group) in exported["data"].as_array().expect("a list").iter().zip(&groups) {
        assert_eq!(entry["pubkey"], **group);
        assert_eq!(entry["signed_attestations"], json!([{ "source_epoch": "18", "target_epoch": "19" }]));
        assert_eq!(entry["signed_blocks"], json!([{ "slot": "640" }]));
    }

    slashing(place.path(), &["export", &output])
        .refused(&["export.json already exists", "will not be overwritten"]);
    assert_eq!(read_json(Path::new(&output)), exported);
    let printed = slashing(place.path(), &["export", "-"]).well();
    assert_eq!(serde_json::from_str::<Value>(&printed.stdout).expect("JSON"), exported);
}

#[test]
fn keys_that_another_program_has_split_are_watched_and_those_of_a_previous_cluster_are_not() {
    for are_whole in [true, false] {
        let place = undeclared_directory();
        let groups = [0, 1].map(|validator| keys(place.path(), validator).0);
        let whole = history(&groups.each_ref().map(String::as_str), &GENESIS_VALIDATORS_ROOT.to_string());
        let path = write(place.path(), &if are_whole { whole } else { by_share_keys(place.path()) });
        let said = slashing(place.path(), &["import", &path]).well();
        assert_eq!(said.stderr.contains("run a doppelganger check"), are_whole, "{}", said.stderr);
        assert_eq!(place.path().join(store::names::KEYS_WATCHED).exists(), are_whole);
    }
}

#[test]
fn show_prints_what_scripts_may_rely_on() {
    let place = undeclared_directory();
    let path = write(place.path(), &by_share_keys(place.path()));
    slashing(place.path(), &["import", &path]).well();
    let shown = slashing(place.path(), &["show", "--json"]).well().stdout;
    let mut groups = [0, 1].map(|validator| keys(place.path(), validator).0);
    groups.sort();
    let entry = |key: &String| json!({ "pubkey": key, "source_epoch": "18", "target_epoch": "19", "block_slot": "640" });
    let expected = json!({
        "genesis_validators_root": GENESIS_VALIDATORS_ROOT.to_string(),
        "last_epoch": null,
        "validators": groups.iter().map(entry).collect::<Vec<_>>(),
    });
    assert_eq!(serde_json::from_str::<Value>(&shown).expect("JSON"), expected);
    let table = slashing(place.path(), &["show"]).well().stdout;
    assert!(table.lines().nth(2).expect("a row").ends_with("      18        19         640"), "{table}");
}

#[test]
fn a_minimal_import_keeps_only_the_bounds() {
    let place = undeclared_directory();
    let first = write(place.path(), &by_share_keys(place.path()));
    slashing(place.path(), &["import", &first]).well();
    let mut later = by_share_keys(place.path());
    later["data"][0]["signed_attestations"][0] = json!({ "source_epoch": "30", "target_epoch": "31" });
    let path = write(place.path(), &later);
    slashing(place.path(), &["import", "--minimal", &path]).well();
    let shown = slashing(place.path(), &["show", "--json"]).well().stdout;
    assert!(shown.contains("\"31\""), "{shown}");
}

/// An entry with empty lists. Some clients export these even for validators that have signed.
fn silent(key: &str) -> Value {
    json!({ "pubkey": key, "signed_blocks": [], "signed_attestations": [] })
}

#[test]
fn histories_of_two_clients_are_merged_into_a_ledger() {
    let root = GENESIS_VALIDATORS_ROOT.to_string();
    let both = |place: &Path| {
        let files = [0, 1].map(|validator| {
            let mut file = history(&[&keys(place, validator).0], &root);
            // Each client once had both keys, but exports signatures of only one.
            file["data"].as_array_mut().expect("a list").push(silent(&keys(place, 1 - validator).0));
            let path = place.join(format!("client {validator}.json"));
            fs::write(&path, file.to_string()).expect("a file");
            path.display().to_string()
        });
        (files[0].clone(), files[1].clone())
    };
    let is_whole = |place: &Path| {
        let shown = slashing(place, &["show", "--json"]).well().stdout;
        assert_eq!(shown.matches("\"target_epoch\": \"19\"").count(), 2, "{shown}");
        assert!(!place.join("signing-history.json").exists());
    };

    let place = undeclared_directory();
    let (one, other) = both(place.path());
    slashing(place.path(), &["import", &one, &other]).well();
    is_whole(place.path());

    let place = undeclared_directory();
    let (one, other) = both(place.path());
    slashing(place.path(), &["import", &format!("--signing-history={one},{other}")]).well();
    is_whole(place.path());

    // The histories are imported one after the other, and the first one twice. The node does not start in between.
    let place = undeclared_directory();
    let (one, other) = both(place.path());
    for _ in 0..2 {
        let said = slashing(place.path(), &["import", &one]).well();
        assert!(
            said.stdout.starts_with("Saved the history of 1 validator for later import"),
            "{}",
            said.stdout
        );
        assert!(said.stderr.contains(&keys(place.path(), 1).0), "{}", said.stderr);
        assert!(!ledger(place.path()).exists());
    }
    let beacon_node = crate::beacon_node::start(crate::beacon_node::HOODI);
    finish(&mut run_in(place.path(), &beacon_node)).refused(&["is unknown", &keys(place.path(), 1).0]);
    slashing(place.path(), &["import", "--minimal", &other]).well();
    is_whole(place.path());
}

#[test]
fn empty_lists_do_not_count_as_never_signed() {
    let place = undeclared_directory();
    let groups = [0, 1].map(|validator| keys(place.path(), validator).0);
    let mut file = history(&[], &GENESIS_VALIDATORS_ROOT.to_string());
    file["data"] = groups.iter().map(|key| silent(key)).collect();
    let path = write(place.path(), &file);
    slashing(place.path(), &["import", &path]).refused(&[&groups[0], &groups[1], "--others-never-signed"]);
    assert!(!ledger(place.path()).exists() && !place.path().join("signing-history.json").exists());
    let said = slashing(place.path(), &["import", "--others-never-signed", &path]).well();
    assert!(said.stderr.contains(&groups[1]), "what is taken for granted is said: {}", said.stderr);
    assert!(ledger(place.path()).exists());
    // Validators that the ledger knows need no confirmation.
    slashing(place.path(), &["import", &path]).well();
}

#[test]
fn the_response_of_a_keymanager_is_a_history() {
    let place = undeclared_directory();
    let inside = by_share_keys(place.path()).to_string();
    let response = json!({ "data": [{ "status": "deleted", "message": "" }], "slashing_protection": inside });
    let path = write(place.path(), &response);
    let said = slashing(place.path(), &["import", &path]).well();
    assert!(said.stdout.starts_with("Imported the history of 2 validators into"), "{}", said.stdout);
}

#[test]
fn a_history_of_another_network_creates_no_ledger() {
    let place = undeclared_directory();
    let mut foreign = by_share_keys(place.path());
    foreign["metadata"]["genesis_validators_root"] = json!(format!("0x{}", "77".repeat(32)));
    let path = write(place.path(), &foreign);
    slashing(place.path(), &["import", &path]).refused(&["a different network", &"77".repeat(32)]);
    assert!(!ledger(place.path()).exists() && !place.path().join("signing-history.json").exists());
}

/// Some clients export only validators that have signed. The others can be declared, and the export is kept.
#[test]
fn an_export_and_a_declaration_create_a_ledger_together() {
    let place = undeclared_directory();
    let (group, other) = (keys(place.path(), 0).0, keys(place.path(), 1).0);
    let path = write(place.path(), &history(&[&group], &GENESIS_VALIDATORS_ROOT.to_string()));
    let said = slashing(place.path(), &["import", &path]).well();
    assert!(said.stderr.contains(&other) && said.stderr.contains("--no-signing-history"), "{}", said.stderr);
    let said = slashing(place.path(), &["init", "--no-signing-history"]).well();
    assert!(said.stdout.contains("Marked 1 validator "), "{}", said.stdout);
    let mut running =
        Running::start(&mut run_in(place.path(), &crate::beacon_node::start(crate::beacon_node::HOODI)));
    running.wait_for("Node started");
    running.end("TERM");
    let shown = slashing(place.path(), &["show"]).well().stdout;
    let row = |key: &str| shown.lines().find(|line| line.starts_with(key)).expect("a row").to_owned();
    assert!(!row(&group).contains('-') && row(&other).contains('-'), "{shown}");
}

/// New validators come with their own declaration. For old ones without a ledger the operator has to add one.
#[test]
fn a_declaration_of_some_validators_can_be_completed() {
    let place = undeclared_directory();
    let (group, other) = (keys(place.path(), 0).0, keys(place.path(), 1).0);
    let mut of_new = history(&[&other], &eth::Root::ZERO.to_string());
    of_new["data"][0] = json!({ "pubkey": other, "signed_blocks": [], "signed_attestations": [] });
    let declaration = place.path().join("signing-history.json");
    fs::write(&declaration, of_new.to_string()).expect("a file");
    let said = slashing(place.path(), &["init", "--no-signing-history"]).well();
    assert!(said.stdout.contains("Marked 1 validator "), "{}", said.stdout);
    slashing(place.path(), &["init", "--no-signing-history"]).refused(&["nothing to do"]);
    fs::write(&declaration, of_new.to_string()).expect("a file");
    let path = write(place.path(), &history(&[&group], &GENESIS_VALIDATORS_ROOT.to_string()));
    slashing(place.path(), &["import", &path]).well();
}

#[test]
fn refused_histories_leave_no_files() {
    let place = undeclared_directory();
    let mut other_version = by_share_keys(place.path());
    other_version["metadata"]["interchange_format_version"] = json!("4");
    let mut unreachable = by_share_keys(place.path());
    unreachable["data"][0]["signed_blocks"][0]["slot"] = json!(u64::MAX.to_string());
    for (history, part) in [(other_version, "version \"4\" is not supported"), (unreachable, "history.json")]
    {
        let path = write(place.path(), &history);
        slashing(place.path(), &["import", &path]).refused(&[part]);
        assert!(!ledger(place.path()).exists() && !place.path().join("signing-history.json").exists());
    }
    slashing(place.path(), &["import", "/nowhere.json"])
        .refused(&["cannot read signing history /nowhere.json"]);
}

#[test]
fn a_history_of_another_network_is_refused_by_an_existing_ledger() {
    let place = undeclared_directory();
    let path = write(place.path(), &by_share_keys(place.path()));
    slashing(place.path(), &["import", &path]).well();
    let mut foreign = by_share_keys(place.path());
    foreign["metadata"]["genesis_validators_root"] = json!(format!("0x{}", "77".repeat(32)));
    let path = write(place.path(), &foreign);
    slashing(place.path(), &["import", &path]).refused(&["a different network", &"77".repeat(32)]);
}

#[test]
fn unknown_keys_are_left_out_and_reported() {
    let place = undeclared_directory();
    let mut history = by_share_keys(place.path());
    let stranger = format!("0x{}", "ab".repeat(48));
    history["data"].as_array_mut().expect("a list").push(json!({
        "pubkey": stranger, "signed_blocks": [], "signed_attestations": [],
    }));
    let path = write(place.path(), &history);
    let said = slashing(place.path(), &["import", &path]).well();
    assert!(said.stderr.contains(&format!("{stranger} is not in this cluster")), "{}", said.stderr);
}

#[test]
fn a_contradictory_history_is_imported_with_a_warning() {
    let place = undeclared_directory();
    let mut history = by_share_keys(place.path());
    history["data"][0]["signed_attestations"] = json!([
        { "source_epoch": "18", "target_epoch": "19", "signing_root": format!("0x{}", "01".repeat(32)) },
        { "source_epoch": "18", "target_epoch": "19", "signing_root": format!("0x{}", "02".repeat(32)) },
    ]);
    let path = write(place.path(), &history);
    let said = slashing(place.path(), &["import", &path]).well();
    assert!(said.stderr.contains("Conflicting signatures may already exist"), "{}", said.stderr);
}

#[test]
fn validators_are_declared_as_never_signed_once() {
    let place = undeclared_directory();
    assert_eq!(slashing(place.path(), &["init"]).code, Some(2), "it must be said in words");
    slashing(place.path(), &["init", "--no-signing-history"]).well();
    slashing(place.path(), &["init", "--no-signing-history"])
        .refused(&["signing-history.json already marks these validators"]);
    fs::remove_file(place.path().join("signing-history.json")).expect("it was there");
    let path = write(place.path(), &by_share_keys(place.path()));
    slashing(place.path(), &["import", &path]).well();
    slashing(place.path(), &["init", "--no-signing-history"])
        .refused(&["already covers every validator", "never overwritten"]);
}

#[test]
fn a_missing_ledger_is_named_with_its_help() {
    let place = node_directory();
    let output = place.path().join("export.json").display().to_string();
    for arguments in [&["show"][..], &["export", &output][..]] {
        slashing(place.path(), arguments)
            .refused(&["no slashing protection database found at", "restore the database"]);
    }
    assert!(!Path::new(&output).exists());
}

#[test]
fn the_ledger_of_another_cluster_is_refused() {
    let (place, foreign) = (undeclared_directory(), foreign_directory());
    let path = write(place.path(), &by_share_keys(place.path()));
    slashing(place.path(), &["import", &path]).well();
    fs::remove_file(foreign.path().join("signing-history.json")).expect("it was there");
    fs::rename(ledger(place.path()), ledger(foreign.path())).expect("moved");
    let before = fs::read(ledger(foreign.path())).expect("a ledger");
    let history = history(&[&keys(foreign.path(), 0).0], &GENESIS_VALIDATORS_ROOT.to_string());
    let path = write(foreign.path(), &history);
    slashing(foreign.path(), &["import", &path]).refused(&["belongs to a different cluster"]);
    assert_eq!(before.len(), fs::read(ledger(foreign.path())).expect("a ledger").len());
}

#[test]
fn key_shares_continue_after_a_failed_change() {
    let place = undeclared_directory();
    let path = write(place.path(), &by_share_keys(place.path()));
    slashing(place.path(), &["import", &path]).well();
    slashing(place.path(), &["resume", "--no-new-shares"]).refused(&["not set to expire"]);
    let open =
        || Ledger::open(SqliteStore::open_unowned(&ledger(place.path())).expect("a ledger")).expect("sound");
    let handover = Handover { last_epoch: Epoch(30), slots_per_epoch: 32 };
    open().promise_handover(handover).expect("written").expect("nothing later is signed");

    let shown = slashing(place.path(), &["show"]).well();
    assert!(shown.stdout.contains("key shares expire after epoch 30"), "{}", shown.stdout);
    assert_eq!(slashing(place.path(), &["resume"]).code, Some(2));
    assert_eq!(open().handover(), Some(handover), "nobody confirmed that there are no new shares");
    let said = slashing(place.path(), &["resume", "--no-new-shares"]).well();
    assert!(said.stdout.contains("remain valid after epoch 30"), "{}", said.stdout);
    assert_eq!(open().handover(), None);
}

/// Charon keeps no ledger. The first one of its directory may lack what Charon signed, and a lost ledger is another matter.
#[test]
fn a_ledger_begins_after_charon_only_once_and_is_not_vouched_for() {
    let place = undeclared_directory();
    assert_eq!(slashing(place.path(), &["init", "--after-charon", "--no-signing-history"]).code, Some(2));
    let said = slashing(place.path(), &["init", "--after-charon"]).well();
    assert!(said.stdout.starts_with("Marked 2 validators"), "{}", said.stdout);
    let beacon_node = crate::beacon_node::start(crate::beacon_node::HOODI);
    let mut running = Running::start(run_in(place.path(), &beacon_node).arg("--trust-ledger"));
    running.wait_for("Ignoring --trust-ledger");
    running.wait_for("Node started");
    running.end("TERM");
    fs::remove_file(ledger(place.path())).expect("it was made");
    slashing(place.path(), &["init", "--after-charon"]).refused(&["shows that Phalanx has already run here"]);
}

#[test]
fn one_flag_takes_over_charons_directory_and_never_replaces_a_lost_ledger() {
    let place = undeclared_directory();
    let beacon_node = crate::beacon_node::start(crate::beacon_node::HOODI);
    for _ in 0..2 {
        let mut running =
            Running::start(run_in(place.path(), &beacon_node).args(["--after-charon", "--trust-ledger"]));
        running.wait_for("Ignoring --trust-ledger");
        running.wait_for("Node started");
        running.end("TERM");
    }
    fs::remove_file(ledger(place.path())).expect("it was made");
    crate::program::finish(run_in(place.path(), &beacon_node).arg("--after-charon"))
        .refused(&["slashing protection database"]);
    assert!(!ledger(place.path()).exists());
}
