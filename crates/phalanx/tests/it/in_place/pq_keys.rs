//! Running nodes make a post-quantum key, and the owner registers it.

use std::fs;

use serde_json::{Value, json};

use super::Cluster;
use crate::process::wait_until;
use crate::program::{self, Said};

impl Cluster {
    fn pq_keys(&self, node: usize) -> Value {
        serde_json::from_str(&self.at(node, &["pq-keys", "--json"]).well().stdout).expect("JSON")
    }

    fn wait_for_pq_keys(&self, node: usize, pointer: &str, expected: &Value) {
        wait_until(|| self.pq_keys(node).pointer(pointer) == Some(expected));
    }

    fn register(&self, node: usize, words: &[&str]) -> Said {
        let execution = format!("--execution-client-rpc-endpoint={}/rehearsal/execution", self.chain.url());
        self.at(node, &[&["validators", "register", &execution], words].concat())
    }

    /// Sends the transactions from the owner's wallet.
    fn send_registration(&self, node: usize, words: &[&str]) {
        let file = self.place.path().join("transactions.json");
        fs::write(&file, self.register(node, &[words, &["--json"]].concat()).well().stdout).expect("written");
        self.chain.request(&["send", &file.display().to_string()]).well();
    }
}

#[test]
#[ignore = "waits for slots"]
fn a_key_survives_a_kill_and_a_lost_disk_and_its_registration_becomes_final() {
    let cluster = Cluster::new();
    let mut nodes: Vec<_> = (0..4).map(|node| cluster.start(node)).collect();
    let [own, other] = [0, 1].map(|validator| program::keys(&cluster.directory(0), validator).0);

    let id = cluster.agree(
        &[0, 1, 2, 3],
        &["pq-keys", "--dealer", "--validators", &own, "--size=small", "--lifetime-days=1"],
    );
    (0..4).for_each(|node| {
        cluster.wait_for_pq_keys(node, "/ceremonies/0/progress/stage", &json!("unconfirmed"))
    });
    let code = cluster.pq_keys(0)["ceremonies"][0]["code"].take();
    let code = code.as_str().expect("a code");

    cluster.at(1, &["pq-keys", "confirm", &"0".repeat(40)]).refused(&["different verification code"]);
    (0..4).for_each(|node| _ = cluster.at(node, &["pq-keys", "confirm", code]).well());

    wait_until(|| {
        cluster.directory(3).join(format!("pq-keys/{}/0.stock", id.trim_start_matches("0x"))).exists()
    });
    drop(nodes.pop());
    nodes.push(cluster.start(3));

    (0..4)
        .for_each(|node| cluster.wait_for_pq_keys(node, "/ceremonies/0/progress/stage", &json!("complete")));
    wait_until(|| cluster.changes(0)[0]["state"] == "done");
    cluster.status_with(0, "Post-quantum keys are not backed up");
    cluster.status_with(0, "2 active");
    cluster.register(0, &[&own]).refused(&["cannot be registered yet"]);
    cluster
        .at(0, &["suggest", "remove-operator", "3", "--yes"])
        .refused(&["cannot move them to other operators"]);

    (0..4).for_each(|node| _ = cluster.with_backup(node, "backup"));
    drop(nodes.pop());
    cluster.lose_disk_and_restore(3);
    nodes.push(cluster.start(3));
    cluster.wait_for_pq_keys(3, "/ceremonies/0/is_ready", &json!(true));

    cluster.register(3, &[&other, "--into", &own]).refused(&["registered with this cluster's key"]);
    cluster.send_registration(3, &[&own]);
    cluster.register(3, &[&other, "--into", &own]).refused(&["can hold 32 ETH"]);
    cluster.send_registration(3, &[&own, "--max-balance=100"]);

    let safe = cluster.place.path().join("safe.json");
    cluster.send_registration(3, &[&other, "--into", &own, "--safe", &safe.display().to_string()]);
    let call = format!("{other}{}{}", "00".repeat(32), &own[2..]);
    let contract = "0x8b60B223EedAaffD3d87794C0233a8cB540a8483";
    assert_eq!(program::json(&safe)["transactions"], json!([{ "to": contract, "value": "0", "data": call }]));

    cluster.status_with(0, "1 registered and final; 1 consolidating at Izar");
}
