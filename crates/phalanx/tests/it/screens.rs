//! Whole screens, as the files in `screens/` have them. `PHALANX_WRITE_SCREENS=1` writes those anew.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::beacon_node::nowhere;
use crate::program::{Said, node_directory, run};
use crate::web::{HttpResponse, serve};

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

/// The `/status.json` of a real node, without the parts that only the dashboard reads.
fn status(name: &str) -> Value {
    crate::program::json(&file(&format!("{name}.json")))
}

/// Runs a command against a node with this status. The output shows the default address, in place of the random one.
fn with_status(status: Value, words: &[&str]) -> Said {
    let node = serve(move |_| HttpResponse::good(status.to_string())).replace("http://", "");
    let mut said = run([words, &["--monitoring-address", &node]].concat());
    said.stdout = said.stdout.replace(&node, "127.0.0.1:3620");
    said
}

#[test]
fn the_help_groups_the_commands() {
    assert_screen("help", &run(["--help"]).well().stdout);
    assert_screen("help-short", &run(["-h"]).well().stdout);
}

#[test]
fn status_has_a_headline_each_problem_once_the_key_figures_and_the_operators() {
    for (name, code) in [
        ("healthy", 0),
        ("peer-offline", 0),
        ("beacon-node-down", 1),
        ("cluster-down", 1),
        ("awaiting-deposit", 0),
    ] {
        let said = with_status(status(name), &["status"]);
        assert_screen(name, &said.stdout);
        assert_eq!(said.code, Some(code), "{name}");
    }

    let healthy = with_status(status("healthy"), &["status"]).stdout;
    assert!(healthy.lines().count() <= 16 && healthy.lines().all(|line| line.len() <= 100), "{healthy}");
    crate::dialogues::assert_dialogue("monitor.md", "phalanx status", &healthy);
}

#[test]
fn status_counts_the_recent_blocks_once_one_is_missed() {
    let mut reported = status("cluster-down");
    reported["duties"][1]["kind"] = json!("proposer");
    assert!(
        with_status(reported.clone(), &["status"]).stdout.contains("Last epochs   1 of 2 attestations\n")
    );

    reported["duties"][0]["kind"] = json!("proposer");
    assert!(with_status(reported, &["status"]).stdout.contains("Last epochs   1 of 2 blocks\n"));
}

#[test]
fn verbose_status_adds_the_other_sections() {
    assert_screen(
        "cluster-down-verbose",
        &with_status(status("cluster-down"), &["status", "--verbose"]).stdout,
    );
}

#[test]
fn no_payment_is_advised_while_the_nodes_restart_in_turns() {
    let (place, mut reported) = (node_directory(), status("healthy"));
    // The chain has not begun, so the next epochs are known.
    (reported["genesis_time"], reported["slot_ms"], reported["slots_per_epoch"]) =
        (json!(4_102_444_800_u64), json!(12_000), json!(5));
    [1, 2].into_iter().for_each(|peer| reported["peers"][peer]["is_switching"] = json!(true));
    let directory = format!("--data-dir={}", place.path().display());
    let said = with_status(reported, &["deposit", "check", &directory, "--beacon-node", &nowhere()]);
    assert_screen("deposit-in-turns", &said.stdout);
    assert_eq!(said.code, Some(1));
}

#[test]
fn an_error_has_its_fix_on_a_line_of_help() {
    let said = run(["status", "--data-dir=/usr"]);
    assert_eq!(
        said.stderr,
        "error: No node found in /usr\nhelp: change to the node's data directory, or set it with --data-dir\n"
    );
}

#[test]
fn a_set_up_that_is_not_finished_is_not_taken_for_a_wrong_directory() {
    let place = tempfile::tempdir().expect("a directory");
    fs::create_dir(place.path().join(store::names::SET_UP)).expect("made");
    run(["status", &format!("--data-dir={}", place.path().display())]).refused(&["has not finished"]);
}
