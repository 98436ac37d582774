//! A cluster's life as a script leads it, which reads only JSON and exit codes.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::{Cluster, OTHER_ADDRESS};
use crate::process::wait_until;
use crate::program::Said;

const ALL: [usize; 4] = [0, 1, 2, 3];

#[track_caller]
fn parsed(said: &Said) -> Value {
    serde_json::from_str(&said.stdout)
        .unwrap_or_else(|error| panic!("{error}: {}{}", said.stdout, said.stderr))
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

impl Cluster {
    /// Returns the exit code and the document.
    #[track_caller]
    fn ask(&self, node: usize, words: &[&str]) -> (Option<i32>, Value) {
        let said = self.at(node, &[words, &["--json"]].concat());
        (said.code, parsed(&said))
    }

    #[track_caller]
    fn result(&self, node: usize, words: &[&str]) -> Value {
        let (code, document) = self.ask(node, words);
        assert_eq!(code, Some(0), "{document}");
        document
    }

    #[track_caller]
    fn wait_for_deposit_outcome(&self, outcome: &str, code: i32) -> Value {
        let mut last = (None, Value::Null);
        wait_until(|| {
            last = self.ask(0, &["deposit", "check", "--monitoring-address", &self.monitoring[0]]);
            last.1["outcome"] == outcome
        });
        assert_eq!(last.0, Some(code), "{}", last.1);
        last.1
    }

    /// Makes the backups that must precede a deposit, and then pays for so many validators.
    fn back_up_and_deposit(&self, validators: usize) {
        assert!(!list(&self.wait_for_deposit_outcome("backups_first", 1)["without_backup"]).is_empty());
        for node in ALL {
            self.back_up(node);
        }

        let checked = self.wait_for_deposit_outcome("deposit", 0);
        assert_eq!(list(&checked["validators"]).len(), validators);
        for file in list(&checked["files"]) {
            assert_eq!(self.chain.pay(Path::new(text(&file["path"]))).code, Some(0));
        }
        self.wait_for_deposit_outcome("all_paid", 1);
    }

    fn back_up(&self, node: usize) -> Value {
        let _ = fs::remove_file(self.place.path().join(format!("{node}.backup")));
        let backup = parsed(&self.with_backup_and(node, &["backup", "--json"]));

        assert!(
            Path::new(text(&backup["file"])).exists() && backup["are_key_shares_verified"] == true,
            "{backup}"
        );
        backup
    }

    #[track_caller]
    fn answer(&self, node: usize, command: &str, id: &str) -> Value {
        self.wait_for_suggestion(node, id);
        self.result(node, &[command, id, "--yes"])["outcome"].take()
    }

    #[track_caller]
    fn wait_for_state(&self, id: &str, state: &str) {
        wait_until(|| self.changes(0).iter().any(|change| change["id"] == id && change["state"] == state));
    }

    fn wait_for_stage(&self, stages: &[&str], validators: u64) {
        wait_until(|| {
            let status = self.ask(0, &["status"]).1;
            stages.iter().filter_map(|stage| status["stake"]["stages"][stage].as_u64()).sum::<u64>()
                == validators
        });
    }
}

#[test]
#[ignore = "waits for slots"]
fn a_script_takes_a_cluster_from_its_set_up_to_the_yearly_export() {
    let cluster = Cluster::unpaid(1_500);
    fs::write(cluster.place.path().join("cluster/fleet.toml"), "").expect("written");
    let (code, failed) = cluster.ask(0, &["status", "--monitoring-address", &cluster.monitoring[0]]);
    assert_eq!((code, &failed["error"]["kind"]), (Some(1), &json!("node_unreachable")));

    let _nodes = ALL.map(|node| cluster.spawn(node, &[]));
    cluster.back_up_and_deposit(2);
    cluster.wait_for_stage(&["active"], 2);

    // A third validator, through the fleet.
    let added =
        parsed(&cluster.in_fleet("suggest validators 1 --clusters node0 --yes --json").well())["clusters"][0]
            .take();
    assert_eq!(added["outcome"], "approved");
    for node in 1..4 {
        assert_eq!(cluster.answer(node, "approve", text(&added["id"])), "approved");
    }
    wait_until(|| ALL.iter().all(|node| cluster.ask(*node, &["status"]).1["stake"]["validators"] == 3));
    cluster.back_up_and_deposit(1);

    // A fee change that two operators decline, and one that passes.
    let unwanted =
        cluster.result(0, &["suggest", "fee-recipient", &format!("0x{}", "33".repeat(20)), "--yes"]);
    for node in [1, 2] {
        assert_eq!(cluster.answer(node, "decline", text(&unwanted["id"])), "declined");
    }
    cluster.wait_for_state(text(&unwanted["id"]), "declined");

    let suggest = ["suggest", "fee-recipient", OTHER_ADDRESS, "--yes"];
    let fees = cluster.result(0, &suggest);
    assert_eq!((&fees["outcome"], &fees["approved"]), (&json!("approved"), &json!([0])));
    let again = cluster.result(0, &suggest);
    assert_eq!((&again["outcome"], &again["id"]), (&json!("unchanged"), &fees["id"]));
    for node in [1, 2] {
        assert_eq!(cluster.answer(node, "approve", text(&fees["id"])), "approved");
    }
    cluster.wait_for_state(text(&fees["id"]), "done");
    let recipients = cluster.result(0, &["fee-recipient", "list"])["validators"].take();
    assert_eq!(Vec::from_iter(list(&recipients).iter().map(|it| &it["fee_recipient"])), [OTHER_ADDRESS; 3]);

    wait_until(|| cluster.result(0, &["report"])["total"]["earned_gwei"].as_i64() > Some(0));
    assert_eq!(cluster.back_up(0)["earnings"], "whole");

    // An exit, through the fleet's commands.
    let key = cluster.lock(0)["distributed_validators"][0]["distributed_public_key"].take();
    let exit = parsed(
        &cluster
            .in_fleet(&format!("suggest exit --validators {} --clusters node0 --yes --json", text(&key)))
            .well(),
    );
    let id = text(&exit["clusters"][0]["id"]);
    [1, 2].into_iter().for_each(|node| cluster.wait_for_suggestion(node, id));
    let approved =
        parsed(&cluster.in_fleet(&format!("approve {id} --clusters node1,node2 --yes --json")).well());
    assert_eq!(
        approved["clusters"],
        json!(["node1", "node2"].map(|name| json!({ "name": name, "outcome": "approved", "id": id })))
    );
    cluster.wait_for_stage(&["exiting", "exited", "withdrawn"], 1);
    cluster.wait_for_state(id, "done");

    // The first change belongs to the previous cluster lock.
    let changes = cluster.changes(0);
    let states = [&added["id"], &unwanted["id"], &fees["id"]]
        .map(|id| changes.iter().find(|it| it["id"] == *id).map(|it| text(&it["state"])));
    assert_eq!(states, [Some("done"), Some("declined"), Some("done")]);

    let year = &text(&cluster.result(0, &["report"])["to"])[..4].to_owned();
    let report = cluster.result(0, &["report", "--year", year]);
    let sum = |rows: &Value| list(rows).iter().filter_map(|row| row["earned_gwei"].as_i64()).sum::<i64>();
    assert_eq!(report["from"], format!("{year}-01-01"));
    assert_eq!(
        [sum(&report["days"]), sum(&report["validators"])],
        [report["total"]["earned_gwei"].as_i64().expect("a sum"); 2]
    );
    assert!(list(&report["validators"]).iter().any(|validator| validator["public_key"] == key), "{report}");

    assert_eq!(cluster.result(0, &["replay", "--duty", "999999999/attester"])["coverage"], "future");
    assert!(cluster.result(0, &["replay", "--missed"])["steps"].as_u64() > Some(0));
    assert_eq!(cluster.verdict()["slashable"], 0);
}
