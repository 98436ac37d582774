//! Whole screens, as the files in `screens/` have them. `PHALANX_WRITE_SCREENS=1` writes those anew.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::beacon_node::nowhere;
use crate::program::{Said, node_directory, run};
use crate::web::{Answer, serve};

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/screens").join(name)
}

#[track_caller]
fn assert_screen(name: &str, screen: &str) {
    let path = file(&format!("{name}.txt"));
    if std::env::var_os("PHALANX_WRITE_SCREENS").is_some() {
        fs::write(&path, screen).expect("the snapshot can be written");
    }
    assert_eq!(screen, fs::read_to_string(path).expect("the snapshot is there"), "{name}");
}

/// What a node has told in a rehearsal, without the parts that only the dashboard reads.
fn status(name: &str) -> Value {
    crate::program::json(&file(&format!("{name}.json")))
}

/// Runs a command that asks a node with this status.
fn asking(status: Value, words: &[&str]) -> Said {
    let node = serve(move |_| Answer::good(status.to_string())).replace("http://", "");
    run([words, &["--monitoring-address", &node]].concat())
}

#[test]
fn the_help_groups_the_commands() {
    assert_screen("help", &run(["--help"]).well().stdout);
    assert_screen("help-short", &run(["-h"]).well().stdout);
}

#[test]
fn status_has_the_verdict_then_the_facts_and_then_what_to_do() {
    for (name, code) in [("healthy", 0), ("starting", 1), ("one-dead", 0), ("stopped", 1), ("findings", 0)] {
        let said = asking(status(name), &["status"]);
        assert_screen(name, &said.stdout);
        assert_eq!(said.code, Some(code), "{name}");
    }
    crate::dialogues::assert_dialogue(
        "watch.md",
        "phalanx status",
        &asking(status("findings"), &["status"]).stdout,
    );
}

#[test]
fn no_payment_is_advised_while_the_nodes_restart_in_turns() {
    let (place, mut told) = (node_directory(), status("healthy"));
    // The chain has not begun, so the next epochs are known.
    (told["genesis_time"], told["slot_ms"], told["slots_per_epoch"]) =
        (json!(4_102_444_800_u64), json!(12_000), json!(5));
    [1, 2].into_iter().for_each(|peer| told["peers"][peer]["is_switching"] = json!(true));
    let directory = format!("--data-dir={}", place.path().display());
    let said = asking(told, &["deposit", "check", &directory, "--beacon-node", &nowhere()]);
    assert_screen("deposit-in-turns", &said.stdout);
    assert_eq!(said.code, Some(1));
}

#[test]
fn an_error_has_its_remedy_on_a_line_of_help() {
    let said = run(["status", "--data-dir=/usr"]);
    assert_eq!(
        said.stderr,
        "error: There is no node in /usr\nhelp: go into the node's directory, or name it with --data-dir\n"
    );
}

#[test]
fn a_set_up_that_is_not_finished_is_not_taken_for_a_wrong_directory() {
    let place = tempfile::tempdir().expect("a directory");
    fs::create_dir(place.path().join(store::names::SET_UP)).expect("made");
    run(["status", &format!("--data-dir={}", place.path().display())]).refused(&["is not finished"]);
}
