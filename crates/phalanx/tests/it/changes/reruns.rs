//! Commands that are repeated after an interruption, and what the lists say of a change that has stopped halfway.

use std::fs;

use serde_json::Value;
use store::clock::unix_now;
use store::lock_rotation::LockRotation;

use super::{NEW, OLD, Scene, assert_has};
use crate::program::{finish, phalanx};

#[test]
fn every_kind_of_suggestion_can_be_repeated_without_making_a_second_one() {
    let scene = Scene::new();
    let fees = format!("fee-recipient {NEW}");
    let exit = format!("exit --all {}", scene.beacon());
    let removal = format!("remove-validators --validators 1001 {}", scene.beacon());
    let kinds = [
        &removal,
        &fees,
        &exit,
        "builders --none",
        "validators 1",
        "new-shares",
        "remove-operator 3",
        "remove-operator 0",
    ];
    for (earlier, words) in kinds.into_iter().enumerate() {
        let (id, _) = scene.suggest(0, words);
        let (_, screen) = scene.suggest(0, words);
        assert_has(
            &screen,
            &[&format!("This change has already been suggested as {id}"), &format!("phalanx approve {id}")],
        );
        assert_eq!(scene.listed(0).len(), earlier + 1);
        scene.at(0, &format!("retract {id} --yes")).well();
    }
}

#[test]
fn a_repeated_command_approves_again_what_a_restored_node_has_got_back_from_its_peers() {
    let scene = Scene::new();
    let words = format!("fee-recipient {NEW}");
    let (id, _) = scene.suggest(0, &words);
    fs::remove_dir_all(scene.node(0).join(store::names::CHANGES)).expect("removed");
    scene.exchange();
    assert_eq!(scene.listed(0)[0]["waits_for_me"], true);
    assert_eq!(scene.suggest(0, &words).0, id);
    assert_eq!(scene.listed(0)[0]["waits_for_me"], false);
}

#[test]
fn an_overtaken_suggestion_cannot_be_approved_and_its_repeat_is_a_new_one() {
    let scene = Scene::new();
    let words = "builders https://relay.example";
    let (id, _) = scene.suggest(0, words);
    for node in [0, 1] {
        let later_list = format!(r#"{{"timestamp":{},"builders":[]}}"#, unix_now() + 1);
        fs::write(scene.node(node).join("builders.json"), later_list).expect("written");
    }

    assert_eq!(scene.listed(1)[0]["state"], "overtaken");
    scene.at(1, &format!("approve {id} --yes")).refused(&["superseded by another change"]);
    scene.at(0, &format!("suggest {words} --yes")).well();
    assert_eq!(scene.listed(0).iter().filter(|change| change["state"] == "open").count(), 1);
}

#[test]
fn the_nodes_marker_closes_a_suggestion() {
    let scene = Scene::new();
    scene.suggest(0, &format!("exit --all {}", scene.beacon()));
    let mut locks = fs::read_dir(scene.node(0).join(store::names::CHANGES)).expect("it is there").flatten();
    let marker = format!("{}.overtaken.json", scene.listed(0)[0]["id"].as_str().expect("a hash"));
    fs::write(locks.next().expect("one lock").path().join(marker), "{}").expect("written");
    assert_eq!(scene.listed(0)[0]["state"], "overtaken");
}

#[test]
fn a_fleet_skips_only_the_clusters_that_have_agreed_on_these_builders() {
    let scene = Scene::new();
    fs::write(scene.cluster.join("fleet.toml"), "").expect("written");
    fs::write(scene.node(0).join("builders.json"), r#"{"timestamp":1,"builders":[]}"#).expect("written");
    let words = ["fleet", "suggest", "builders", "--none", "--yes", "--clusters", "node0,node1"];
    let screen = finish(phalanx().current_dir(&scene.cluster).args(words)).well().stdout;
    assert_has(&screen, &["In 1 cluster: this change has already been made."]);
    assert_eq!([0, 1].map(|node| scene.listed(node).len()), [0, 1]);
}

#[test]
fn a_fleet_names_the_earlier_suggestion_again_and_skips_a_change_that_is_made() {
    let scene = Scene::new();
    fs::write(scene.cluster.join("fleet.toml"), "").expect("written");
    let suggest = |clusters: &str, address: &str| {
        let words = ["fleet", "suggest", "fee-recipient", address, "--yes", "--clusters", clusters];
        finish(phalanx().current_dir(&scene.cluster).args(words)).well().stdout
    };
    assert_has(&suggest("node0", OLD), &["In 1 cluster: this change has already been made."]);
    suggest("node0", NEW);
    let screen = suggest("node0,node1", NEW);
    let [first, second] =
        [0, 1].map(|node| scene.listed(node)[0]["id"].as_str().expect("a hash")[..32].to_owned());
    assert_has(
        &screen,
        &[
            "In 1 cluster: this change has already been suggested",
            &format!("phalanx fleet approve {first} {second}"),
        ],
    );
}

#[test]
fn the_list_of_exits_names_who_has_approved_a_suggested_one() {
    let scene = Scene::new();
    let beacon = scene.beacon();
    let list = format!("exit list {beacon} --monitoring-address=127.0.0.1:1");
    let (id, _) = scene.suggest(0, &format!("exit --all {beacon}"));
    scene.at(2, &format!("approve {id} --yes {beacon}")).well();
    assert_has(&scene.at(2, &list).well().stdout, &["0,2 (2 of 3)", &format!("`phalanx approve {id}`")]);
    let rows: Value =
        serde_json::from_str(&scene.at(2, &format!("{list} --json")).well().stdout).expect("JSON");
    assert_eq!(rows[0]["partial_exits"], serde_json::json!([]));
    assert_eq!(rows[0]["approvals"][1]["share_index"], 3);
    assert_eq!(rows[0]["approvals"][1]["suggestion"], scene.listed(2)[0]["id"]);
    scene.at(0, &format!("retract {id} --yes")).well();
    assert!(!scene.at(0, &list).well().stdout.contains("of 3)"));
}

#[test]
fn a_node_that_is_still_in_a_failed_ceremony_does_not_say_that_nothing_has_changed() {
    let scene = Scene::new();
    let (short, _) = scene.suggest(0, "new-shares");
    for node in 1..4 {
        scene.at(node, &format!("approve {short} --yes")).well();
    }
    scene.exchange();
    let mut stored = scene.pool(1);
    let id = stored.pool.entries()[0].id;
    let failure = stored.pool.fail(id, unix_now()).expect("it is agreed");
    stored.store(&failure).expect("it is stored");
    scene.exchange();
    LockRotation::of(&store::DataDirectory::at(&scene.node(0)))
        .begin(id, stored.pool.lock())
        .expect("written");
    assert_has(
        &scene.at(0, "changes").well().stdout,
        &["  failed; but this node has not finished the key ceremony"],
    );
    assert_has(&scene.at(1, "changes").well().stdout, &["  failed\n"]);
}

#[test]
fn a_script_can_tell_a_needless_change_and_a_busy_cluster_from_a_failure() {
    let scene = Scene::new();
    let result = |node, words: &str| {
        let said = scene.at(node, &format!("{words} --yes --json"));
        (said.code, serde_json::from_str::<Value>(&said.stdout).expect("JSON"))
    };

    let (code, same) = result(0, &format!("suggest fee-recipient {OLD}"));
    assert_eq!(
        (code, &same["outcome"], scene.listed(0).len()),
        (Some(0), &serde_json::json!("unchanged"), 0)
    );

    scene.suggest(0, "new-shares");
    let (code, second) = result(0, "suggest validators 1");
    assert_eq!((code, &second["error"]["kind"]), (Some(1), &serde_json::json!("busy")));
}

#[test]
fn waiting_ends_with_a_failure_when_the_change_is_declined() {
    let scene = Scene::new();
    let (id, _) = scene.suggest(0, "new-shares");

    let waited = std::thread::scope(|scope| {
        let waiting = scope.spawn(|| scene.at(1, &format!("approve {id} --yes --wait --json")));
        crate::process::wait_until(|| scene.listed(1)[0]["approved"] == serde_json::json!([0, 1]));
        scene.at(2, &format!("decline {id} --yes")).well();
        scene.exchange();
        waiting.join().expect("it ends")
    });

    let result: Value = serde_json::from_str(&waited.stdout).expect("JSON");
    assert_eq!((waited.code, &result["state"]), (Some(1), &serde_json::json!("declined")));
}
