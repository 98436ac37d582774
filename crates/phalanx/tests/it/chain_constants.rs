//! Tests that neither a beacon node nor a file can make a command use a different time than the chain's.

use std::fs;

use eth::{Genesis, Spec};
use serde_json::json;

use crate::beacon_node::{GENESIS_VALIDATORS_ROOT, HOODI, current_epoch, hoodi, start, start_reporting};
use crate::program::{Running, finish, json, keys, node_directory, phalanx, run, run_in, slashing};

#[test]
#[ignore = "takes over five seconds"]
fn a_beacon_node_with_other_constants_than_the_public_network_is_refused() {
    let earlier = Spec { genesis: Genesis { genesis_time: 1_000, ..hoodi().genesis }, ..hoodi() };
    let faster = Spec { slot_duration_ms: 6_000, ..hoodi() };
    for (spec, difference) in [
        (earlier, "genesis_time is 1000, but the chain has 1742213400"),
        (faster, "SLOT_DURATION_MS is 6000, but the chain has 12000"),
    ] {
        let (place, url) = (node_directory(), start_reporting(spec).0);
        finish(&mut run_in(place.path(), &url)).refused(&[&url, difference]);
        assert!(!place.path().join("slashing-ledger.sqlite").exists());

        let lock = format!("--lock-file={}", place.path().join("cluster-lock.json").display());
        run(["exit", "sign", "--all", "--yes", &lock, "--beacon-node-endpoints", &url])
            .refused(&[difference]);
        let checked = finish(
            phalanx()
                .args(["check", "--beacon-node-endpoints", &url, &lock])
                .arg(format!("--private-key-file={}", place.path().join("charon-enr-private-key").display())),
        );
        assert!(checked.stdout.contains(difference), "{}", checked.stdout);
    }
}

#[test]
fn a_fallback_with_other_constants_is_named_and_the_node_runs() {
    let (place, fallback) =
        (node_directory(), start_reporting(Spec { slot_duration_ms: 6_000, ..hoodi() }).0);
    let mut command = run_in(place.path(), &start(HOODI));
    let mut running = Running::start(command.args(["--fallback-beacon-node-endpoints", &fallback]));
    let named = running.wait_for("is not being used because its SLOT_DURATION_MS is 6000");
    assert!(named.contains(&fallback), "{named}");
    running.wait_for("Node started");
    assert_eq!(running.end("TERM").0, Some(0));
    assert_eq!(json(&place.path().join("chain.json"))["spec"]["SLOT_DURATION_MS"], "12000");
}

#[test]
fn a_history_of_the_far_future_is_imported_only_on_request() {
    let (soon, far) = (current_epoch() + 20, 2 * current_epoch());
    for (target, slot, is_far) in [(soon, soon * 32, false), (far, 1, true), (1, far * 32, true)] {
        let place = node_directory();
        let key = keys(place.path(), 0).0;
        let history = json!({
            "metadata": { "interchange_format_version": "5", "genesis_validators_root": GENESIS_VALIDATORS_ROOT },
            "data": [{
                "pubkey": key,
                "signed_blocks": [{ "slot": slot.to_string() }],
                "signed_attestations": [{ "source_epoch": "0", "target_epoch": target.to_string() }],
            }],
        });
        let path = place.path().join("history.json").display().to_string();
        fs::write(&path, history.to_string()).expect("a file");
        let said = slashing(place.path(), &["import", &path]);
        if is_far {
            said.refused(&[&key, &format!("epoch {far}"), "--accept-future"]);
            assert!(!place.path().join("slashing-ledger.sqlite").exists());
            slashing(place.path(), &["import", "--accept-future", &path]).well();
        }
        assert!(slashing(place.path(), &["show"]).well().stdout.contains(&target.to_string()));
    }
}
