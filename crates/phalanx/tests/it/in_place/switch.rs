//! What a node does ahead of its switch, and for its keymanager.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use super::{Cluster, snapshot};
use crate::process::wait_until;
use crate::program::Running;
use crate::web::{HttpResponse, serve};

/// Starts a mock keymanager that responds like Web3Signer and rejects the first import. Returns its address and the keys that it has
/// received, in order.
fn keymanager() -> (String, Arc<Mutex<Vec<String>>>) {
    let (keys, has_refused) = (Arc::<Mutex<Vec<String>>>::default(), AtomicBool::new(false));
    let held = Arc::clone(&keys);
    let address = serve(move |body| {
        let mut held = held.lock().expect("nothing panics");
        let data: Vec<Value> = match serde_json::from_str::<Value>(body) {
            Err(_) => {
                held.iter().map(|key| json!({ "validating_pubkey": key, "derivation_path": null })).collect()
            }
            Ok(_) if !has_refused.swap(true, Ordering::SeqCst) => {
                return HttpResponse { status: "503 Service Unavailable", ..HttpResponse::good("starting") };
            }
            Ok(import) => {
                let take = |text: &Value| {
                    let keystore: Value = serde_json::from_str(text.as_str().expect("text")).expect("JSON");
                    held.push(format!("0x{}", keystore["pubkey"].as_str().expect("a key")));
                    json!({ "status": "imported", "message": null })
                };
                import["keystores"].as_array().expect("a list").iter().map(take).collect()
            }
        };
        HttpResponse::good(json!({ "data": data }).to_string())
    });
    (address, keys)
}

#[test]
#[ignore = "waits for slots"]
fn a_start_imports_what_the_keymanager_lacks_also_after_a_restore() {
    let ((manager, held), cluster) = (keymanager(), Cluster::with_slots_of(1_500));
    let (shares, token) = (super::keystores(&cluster.directory(0)), cluster.place.path().join("token"));
    held.lock().expect("nothing panics").push(shares[0].clone());
    let mut node = cluster.start_with(0, &["--switch-keymanager-address", &manager]);
    node.wait_for("Imported new keystores into the keymanager");
    assert_eq!(*held.lock().expect("nothing panics"), shares);
    drop(node);

    fs::write(&token, "bearer-4711\n").expect("written");
    let file = format!("--switch-keymanager-token-file={}", token.display());
    drop(cluster.start_with(0, &["--switch-keymanager-address", &manager, &file]));
    cluster.with_backup(0, "backup");
    fs::remove_file(token).expect("it was there");
    assert!(!cluster.lose_disk_and_restore(0).stderr.contains("was not restored"));
    held.lock().expect("nothing panics").clear();
    let mut restored = Running::start(&mut cluster.command(0, &["up"]));
    restored.wait_for("Imported new keystores into the keymanager");
    assert_eq!(*held.lock().expect("nothing panics"), shares);
}

#[test]
#[ignore = "waits for slots"]
fn a_switch_follows_the_check_of_the_next_lock_and_the_keymanagers_import_and_ends_a_snapshot() {
    // Two imports have to fit between the ceremony and the switch, and each takes many seconds on a busy machine.
    let ((manager, held), cluster) = (keymanager(), Cluster::with_slots_of(2_000));
    let snapshot = snapshot::take(&cluster);
    let old_shares = super::keystores(&cluster.directory(0));
    held.lock().expect("nothing panics").clone_from(&old_shares);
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
    nodes[0].wait_for("Failed to import new keystores into the keymanager");
    assert!(nodes[0].wait_for("Imported new keystores into the keymanager").contains("next"));
    let marker = |place: &str| fs::read(cluster.directory(1).join(place).join("verified-lock")).ok();
    wait_until(|| marker(".phalanx.next").is_some());
    let (present, ahead) = (marker(""), marker(".phalanx.next"));

    // Operator 2's copy of the next lock is damaged, so its node neither switches while it runs nor at a start.
    let next = cluster.directory(2).join(".phalanx.next/node/cluster-lock.json");
    nodes[2].wait_for("the new key shares become active at");
    let (intact, mut damaged) = (fs::read(&next).expect("it is there"), crate::program::json(&next));
    damaged["node_signatures"].as_array_mut().expect("a list").swap(0, 1);
    fs::remove_file(&next).and_then(|()| fs::write(&next, damaged.to_string())).expect("written");
    nodes[2].wait_for("this node has not switched to the new cluster lock");
    let previous = cluster.lock(2);
    wait_until(|| cluster.lock(0) != previous);
    drop(nodes.remove(2));
    nodes.insert(2, cluster.start(2));
    nodes[2].wait_for("this node has not switched to the new cluster lock");
    assert_eq!(cluster.lock(2), previous);
    fs::write(&next, intact).expect("written");

    for node in &mut nodes {
        node.wait_for("Switched to the new cluster lock");
        node.wait_for("Node started");
    }
    assert!(marker("") == ahead && ahead != present);
    let shares = [old_shares, super::keystores(&cluster.directory(0))].concat();
    assert_eq!(*held.lock().expect("nothing panics"), shares);
    assert!(!nodes[0].output().contains("bearer-4711"), "{}", nodes[0].output());

    drop(nodes.pop());
    snapshot::assert_learns_of_replacement(&cluster, &snapshot);
}
