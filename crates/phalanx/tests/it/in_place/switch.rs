//! What a node does ahead of its switch.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;

use serde_json::Value;

use super::Cluster;
use crate::process::wait_until;
use crate::web::{Answer, serve};

#[test]
fn the_next_lock_is_verified_and_a_keymanager_that_refuses_once_gets_the_keystores_before_the_switch() {
    let ((sender, imported), has_refused) = (mpsc::channel(), AtomicBool::new(false));
    let manager = serve(move |body| match body {
        "" => Answer::good(r#"{"data":[]}"#),
        _ if has_refused.swap(true, Ordering::SeqCst) => {
            sender.send(serde_json::from_str::<Value>(body).expect("JSON")).expect("the test runs");
            Answer::good(r#"{"data":[{"status":"imported"},{"status":"duplicate"}]}"#)
        }
        _ => Answer { status: "503 Service Unavailable", ..Answer::good("starting") },
    });
    let cluster = Cluster::with_slots_of(1_000);
    let token = cluster.place.path().join("token");
    fs::write(&token, "bearer-4711\n").expect("written");
    let flags = [
        "--switch-keymanager-address",
        &manager,
        "--switch-keymanager-token-file",
        &token.display().to_string(),
    ];
    let mut nodes: Vec<_> =
        (0..4).map(|node| cluster.start_with(node, if node == 0 { &flags } else { &[] })).collect();
    cluster.agree(&[0, 1, 2, 3], &["new-shares"]);
    nodes[0].wait_for("the keymanager does not have the new keystores yet");
    nodes[0].wait_for("the keymanager has imported the new keystores");
    let marker = |place: &str| fs::read(cluster.directory(1).join(place).join("verified-lock")).ok();
    wait_until(|| marker(".phalanx.next").is_some());
    let (present, ahead) = (marker(""), marker(".phalanx.next"));

    // Operator 2's copy of the next lock is damaged, so its node neither switches while it runs nor at a start.
    let next = cluster.directory(2).join(".phalanx.next/node/cluster-lock.json");
    nodes[2].wait_for("the new key shares begin at");
    let (intact, mut damaged) = (fs::read(&next).expect("it is there"), crate::program::json(&next));
    damaged["node_signatures"].as_array_mut().expect("a list").swap(0, 1);
    fs::remove_file(&next).and_then(|()| fs::write(&next, damaged.to_string())).expect("written");
    let former = cluster.lock(2);
    wait_until(|| cluster.lock(0) != former);
    drop(nodes.remove(2));
    nodes.insert(2, cluster.start(2));
    nodes[2].wait_for("this node does not switch to its next lock");
    assert_eq!(cluster.lock(2), former);
    fs::write(&next, intact).expect("written");

    for node in &mut nodes {
        node.wait_for("has switched to the new cluster lock");
        node.wait_for("the node is running");
    }
    assert!(marker("") == ahead && ahead != present);
    let (keystores, lock) = (imported.recv().expect("a request").to_string(), cluster.lock(0));
    for validator in lock["distributed_validators"].as_array().expect("a list") {
        let share = validator["public_shares"][0].as_str().expect("a key");
        assert!(keystores.contains(share.trim_start_matches("0x")), "{share}");
    }
    assert!(!nodes[0].heard().contains("bearer-4711"), "{}", nodes[0].heard());
}
