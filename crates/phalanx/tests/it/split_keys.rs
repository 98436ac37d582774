//! `phalanx create cluster --split-existing-keys`: only with the keys' signing history.

use std::fs;
use std::path::{Path, PathBuf};

use bls::SecretKey;
use custody::Protection;
use serde_json::json;
use tempfile::TempDir;

use crate::beacon_node::GENESIS_VALIDATORS_ROOT;
use crate::program::{Said, create_arguments, json as read_json, run, slashing};

fn secret(number: u8) -> SecretKey {
    let mut bytes = [0; 32];
    bytes[31] = number;
    SecretKey::from_bytes(&bytes).expect("a small number is a key")
}

fn pubkey(number: u8) -> String {
    let bytes = secret(number).public_key().to_bytes();
    bytes.iter().fold("0x".to_owned(), |text, byte| format!("{text}{byte:02x}"))
}

fn keystores() -> TempDir {
    let place = tempfile::tempdir().expect("a temporary directory");
    fs::create_dir(place.path().join("keys")).expect("a directory");
    custody::write_directory(&place.path().join("keys"), &[secret(7), secret(8)], Protection::Insecure)
        .expect("keystores");
    place
}

fn history(place: &Path, numbers: &[u8]) -> PathBuf {
    let data: Vec<_> = numbers
        .iter()
        .map(|number| {
            json!({
                "pubkey": pubkey(*number),
                "signed_blocks": [{ "slot": "640" }],
                "signed_attestations": [{ "source_epoch": "18", "target_epoch": "19" }],
            })
        })
        .collect();
    let root = GENESIS_VALIDATORS_ROOT.to_string();
    let metadata = json!({ "interchange_format_version": "5", "genesis_validators_root": root });
    let path = place.join("history.json");
    fs::write(&path, json!({ "metadata": metadata, "data": data }).to_string()).expect("a file");
    path
}

fn split(place: &Path, more: &[&str]) -> Said {
    let mut arguments = create_arguments(&place.join("cluster"));
    arguments.push("--split-existing-keys".to_owned());
    arguments.push(format!("--split-keys-dir={}", place.join("keys").display()));
    arguments.extend(more.iter().map(|argument| (*argument).to_owned()));
    run(arguments)
}

#[test]
fn keys_without_a_history_are_not_split() {
    let place = keystores();
    split(place.path(), &[]).refused(&[
        "Stop every validator client",
        "--signing-history",
        "--no-signing-history",
    ]);
    assert!(!place.path().join("cluster").exists());
}

#[test]
fn each_node_is_informed_that_its_keys_were_split() {
    let place = keystores();
    split(place.path(), &["--no-signing-history"]).well();
    assert!((0..4).all(|node| place.path().join(format!("cluster/node{node}/keys-split")).exists()));
}

#[test]
fn a_history_that_lacks_a_key_is_refused() {
    let place = keystores();
    let path = history(place.path(), &[7]);
    let flag = format!("--signing-history={}", path.display());
    split(place.path(), &[&flag]).refused(&[&pubkey(8), "contains no signatures for these validators"]);
    assert!(!place.path().join("cluster").exists());
}

#[test]
fn histories_of_two_clients_are_merged() {
    let place = keystores();
    let files = [7, 8].map(|number| {
        let named = place.path().join(format!("client-{number}.json"));
        fs::rename(history(place.path(), &[number]), &named).expect("renamed");
        named.display().to_string()
    });
    split(place.path(), &[&format!("--signing-history={}", files.join(","))]).well();
    let declared = read_json(&place.path().join("cluster/node1/signing-history.json"));
    assert_eq!(declared["data"].as_array().expect("a list").len(), 2);
    fs::remove_dir_all(place.path().join("cluster")).expect("removed");
    let [one, other] = files.map(|file| format!("--signing-history={file}"));
    split(place.path(), &[&one, &other]).well();
}

#[test]
fn a_key_without_a_signature_in_the_history_needs_a_confirmation() {
    let place = keystores();
    let path = history(place.path(), &[7, 8]);
    let mut file = read_json(&path);
    file["data"][1]["signed_blocks"] = json!([]);
    file["data"][1]["signed_attestations"] = json!([]);
    fs::write(&path, file.to_string()).expect("a file");
    let flag = format!("--signing-history={}", path.display());
    let said = split(place.path(), &[&flag]).refused(&[&pubkey(8), "--others-never-signed"]);
    let (_, lacking) = said.stderr.split_once("contains no signatures for").expect("a list");
    assert!(!lacking.contains(&pubkey(7)) && !place.path().join("cluster").exists(), "{}", said.stderr);
    split(place.path(), &[&flag, "--others-never-signed"]).well();
    let declared = read_json(&place.path().join("cluster/node1/signing-history.json"));
    assert_eq!(declared["data"].as_array().expect("a list").len(), 2, "the node starts without a question");
}

/// Otherwise every node would refuse it later, after the operator has deleted the whole keys.
#[test]
fn an_unusable_history_is_refused_before_keys_are_split() {
    let place = keystores();
    let path = history(place.path(), &[7, 8]);
    let flag = format!("--signing-history={}", path.display());
    let good = read_json(&path);
    let mut foreign = good.clone();
    foreign["metadata"]["genesis_validators_root"] = json!(format!("0x{}", "77".repeat(32)));
    let mut unreachable = good.clone();
    unreachable["data"][0]["signed_attestations"][0]["target_epoch"] = json!((1_u64 << 63).to_string());
    for (history, part) in [(foreign, "a different network"), (unreachable, "impossibly high")] {
        fs::write(&path, history.to_string()).expect("a file");
        split(place.path(), &[&flag]).refused(&[part, "history.json"]);
        assert!(!place.path().join("cluster").exists());
    }
}

#[test]
fn a_file_that_is_no_history_is_refused() {
    let place = keystores();
    let path = place.path().join("history.json");
    let flag = format!("--signing-history={}", path.display());
    split(place.path(), &[&flag]).refused(&["cannot read signing history", "history.json"]);
    fs::write(&path, "{}").expect("a file");
    split(place.path(), &[&flag]).refused(&["signing history", "EIP-3076"]);
    fs::write(
        &path,
        r#"{"metadata":{"interchange_format_version":"4","genesis_validators_root":"0x"},"data":[]}"#,
    )
    .expect("a file");
    split(place.path(), &[&flag]).refused(&["signing history"]);
    assert!(!place.path().join("cluster").exists());
}

#[test]
fn history_and_no_history_exclude_each_other() {
    let place = keystores();
    let said = split(place.path(), &["--signing-history=x", "--no-signing-history"]);
    assert_eq!(said.code, Some(2), "{}", said.stderr);
}

#[test]
fn every_node_gets_the_history_and_the_shares_match_the_keys() {
    let place = keystores();
    let path = history(place.path(), &[7, 8]);
    let said = split(place.path(), &[&format!("--signing-history={}", path.display())]).well();
    assert!(said.stdout.contains("Never run the original keys anywhere again"), "{}", said.stdout);
    let lock = read_json(&place.path().join("cluster/node0/cluster-lock.json"));
    let registration = &lock["distributed_validators"][0]["builder_registration"]["message"];
    let registered_at: u64 = registration["timestamp"].to_string().trim_matches('"').parse().expect("a time");
    assert!(registered_at > 1_760_000_000, "relays know an earlier registration: {registration}");
    let group = |index: usize| lock["distributed_validators"][index]["distributed_public_key"].clone();
    assert_eq!([group(0), group(1)], [json!(pubkey(7)), json!(pubkey(8))]);
    for node in 0..4 {
        let directory = place.path().join(format!("cluster/node{node}"));
        let declared = read_json(&directory.join("signing-history.json"));
        assert_eq!(declared["data"][1]["signed_attestations"][0]["target_epoch"], "19");
        assert!(!directory.join("deposit-data.json").exists(), "the validators have their deposits");
        let shares = custody::load_directory(&directory.join("validator_keys")).expect("they decrypt");
        assert!(shares.iter().all(|share| share.secret.public_key() != secret(7).public_key()));
    }
}

#[test]
fn a_declared_history_is_in_the_ledger_after_any_import() {
    let place = keystores();
    let path = history(place.path(), &[7, 8]);
    split(place.path(), &[&format!("--signing-history={}", path.display())]).well();
    let node = place.path().join("cluster/node0");
    slashing(&node, &["import", &path.display().to_string()]).well();
    let shown: serde_json::Value =
        serde_json::from_str(&slashing(&node, &["show", "--json"]).well().stdout).expect("JSON");
    assert_eq!(shown["validators"][0]["target_epoch"], "19");
    assert!(!node.join("signing-history.json").exists(), "taken in once");
    assert!(node.join("signing-history.json.imported").exists());
}

#[test]
fn keys_are_declared_as_never_signed() {
    let place = keystores();
    let keys = place.path().join("keys");
    fs::copy(keys.join("keystore-insecure-0.json"), keys.join("of-alice.json")).expect("a copy");
    fs::write(keys.join("deposit_data-1.json"), "[]").expect("a file");
    let said = split(place.path(), &["--no-signing-history"]).well();
    assert!(said.stderr.contains("of-alice.json: the same key is being split"), "{}", said.stderr);
    assert!(!said.stderr.contains("deposit_data"), "{}", said.stderr);
    let declared = read_json(&place.path().join("cluster/node2/signing-history.json"));
    assert_eq!(declared["data"], json!([]));
}

#[test]
fn flags_that_contradict_the_splitting_are_refused() {
    let place = keystores();
    for (flag, part) in
        [("--num-validators=2", "--num-validators"), ("--deposit-amounts=32", "--deposit-amounts")]
    {
        split(place.path(), &["--no-signing-history", flag]).refused(&[part]);
    }
    fs::remove_dir_all(place.path().join("keys")).expect("removed");
    split(place.path(), &["--no-signing-history"]).refused(&["keys"]);
    fs::create_dir(place.path().join("keys")).expect("a directory");
    split(place.path(), &["--no-signing-history"]).refused(&["keys"]);
}

#[test]
fn a_split_names_what_its_inputs_reveal() {
    /// Changes the directory with the keys, and returns the history to name.
    type Mistake = fn(&Path) -> Option<PathBuf>;
    let shares: Mistake = |place| {
        let (_old, cluster) = crate::program::create(&[]);
        fs::remove_dir_all(place.join("keys"))
            .and_then(|()| fs::rename(cluster.join("node0"), place.join("keys")))
            .expect("moved");
        None
    };
    let not_deleted: Mistake = |place| {
        let path = history(place, &[7, 8]);
        let data = json!([{ "status": "deleted" }, { "status": "error", "message": "read-only" }, { "status": "not_found" }]);
        fs::write(&path, json!({ "data": data, "slashing_protection": read_json(&path) }).to_string())
            .expect("written");
        Some(path)
    };
    let put_away: Mistake = |place| {
        fs::create_dir(place.join("keys/more")).expect("made");
        custody::write_directory(&place.join("keys/more"), &[secret(9)], Protection::Insecure)
            .expect("written");
        None
    };
    let protected: Mistake = |place| {
        fs::write(place.join("keys/slashing_protection.sqlite"), "").expect("written");
        None
    };
    for (mistake, is_split, text) in [
        (shares, false, "is not a full validator key: it is a key share"),
        (|place| fs::write(place.join("cluster-lock.json"), "{").ok().and(None), false, "may be key shares"),
        (not_deleted, false, "never had key 3"),
        (not_deleted, false, "failed to delete key 2 in the request (\"read-only\")"),
        (|place| Some(history(place, &[7])), false, "for these validators:\n  0x"),
        (put_away, true, "more/keystore-insecure-0.json because of its file name or location"),
        (protected, true, "looks like slashing protection"),
        (|place| Some(history(place, &[7, 8, 9])), true, "which is not being split: keep its keystore"),
        (|place| Some(history(place, &[7, 8])), true, "ends at epoch 19"),
    ] {
        let place = keystores();
        let flag = mistake(place.path()).map(|path| format!("--signing-history={}", path.display()));
        let said = split(place.path(), &[flag.as_deref().unwrap_or("--no-signing-history")]);
        assert!(said.stderr.contains(text), "{text}: {}", said.stderr);
        assert_eq!(
            (said.code == Some(0), place.path().join("cluster").exists()),
            (is_split, is_split),
            "{text}"
        );
    }
}

#[test]
fn each_validator_is_shown_with_its_addresses_and_its_file() {
    let (place, second) = (keystores(), format!("0x{}", "22".repeat(20)));
    let said =
        split(place.path(), &["--no-signing-history", "--fee-recipient-addresses", &second]).well().stdout;
    assert!(said.contains(&format!("{}\n    fee recipient {second}", pubkey(8))), "{said}");
    assert!(
        said.contains("keystore-insecure-1.json\n") && said.contains("The on-chain address applies"),
        "{said}"
    );
}
