//! The validator client's `proposer-config.json`, as a node and the checks handle it.

use std::fs;

use crate::beacon_node::{self, HOODI};
use crate::program::{Running, finish, json, node_directory, phalanx, run_in};

const OTHER_ADDRESS: &str = "0x9999999999999999999999999999999999999999";

#[test]
fn a_node_writes_the_named_file_and_reports_an_edit_without_undoing_it() {
    let place = node_directory();
    let file = place.path().join("client/settings.json");
    let mut command = run_in(place.path(), &beacon_node::start(HOODI));
    command.args(["--validator-keys-dir=", "--proposer-config-file"]).arg(&file);

    let mut node = Running::start(&mut command);
    node.wait_for("Wrote proposer config");
    let mut content = json(&file);
    let lock = json(&place.path().join("cluster-lock.json"));
    let registration = &lock["distributed_validators"][0]["builder_registration"]["message"];
    let written = content["default_config"]["fee_recipient"].as_str().expect("an address");
    assert_eq!(written.to_lowercase(), registration["fee_recipient"]);
    assert!(!place.path().join("vc-config").exists());

    content["default_config"]["fee_recipient"] = OTHER_ADDRESS.into();
    fs::write(&file, content.to_string()).expect("written");
    node.wait_for(&format!("phalanx suggest fee-recipient {OTHER_ADDRESS}"));
    assert_eq!(json(&file), content);
}

#[test]
fn the_checks_of_a_stopped_node_report_another_fee_recipient_in_charons_file() {
    let place = node_directory();
    let content = format!(r#"{{"version":1,"default_config":{{"fee_recipient":"{OTHER_ADDRESS}"}}}}"#);
    fs::create_dir(place.path().join("vc-config")).expect("a directory");
    fs::write(place.path().join("vc-config/proposer-config.json"), content).expect("written");
    let beacon_node = beacon_node::start(HOODI);

    for words in [&["check"][..], &["config", "check"]] {
        let mut command = phalanx();
        command.current_dir(place.path()).args(words);
        let said = finish(command.args(["--beacon-node", &beacon_node, "--monitoring-address=127.0.0.1:0"]));
        let printed = said.stdout + &said.stderr;
        assert!(printed.contains(&format!("phalanx suggest fee-recipient {OTHER_ADDRESS}")), "{printed}");
    }
}
