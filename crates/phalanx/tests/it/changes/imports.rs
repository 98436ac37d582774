//! `phalanx suggest validators --split-existing-keys`.

use super::*;
use crate::beacon_node::{GENESIS_VALIDATORS_ROOT, start_of, validator};

/// A cluster, and one keystore in the directory `keys` beside its nodes.
struct Importing {
    scene: Scene,
    key: String,
}

impl Importing {
    fn new() -> Importing {
        let scene = Scene::new();
        let secret = bls::SecretKey::from_wide_be(&[7]).expect("not zero");
        let key = eth::PublicKeyBytes(secret.public_key().to_bytes()).to_string();

        fs::create_dir(scene.cluster.join("keys")).expect("made");
        custody::write_directory(&scene.cluster.join("keys"), &[secret], custody::Protection::Insecure)
            .expect("written");

        let importing = Importing { scene, key };
        importing.write_history("history.json", &importing.key, current_epoch());
        importing
    }

    fn write_history(&self, name: &str, key: &str, target: u64) {
        let vote = json!({ "source_epoch": (target - 1).to_string(), "target_epoch": target.to_string() });
        let history = json!({
            "metadata": { "interchange_format_version": "5", "genesis_validators_root": GENESIS_VALIDATORS_ROOT },
            "data": [{ "pubkey": key, "signed_blocks": [], "signed_attestations": [vote] }],
        });
        fs::write(self.scene.cluster.join(name), history.to_string()).expect("written");
    }

    fn on_chain(&self, status: &str) -> Value {
        validator(77, &self.key, status, None)
    }

    fn suggest(&self, on_chain: Value, more: &str) -> Said {
        let beacon = start_of(HOODI, vec![on_chain]);
        self.scene.at(0, &format!("suggest validators --split-existing-keys --split-keys-dir ../keys --beacon-node={beacon} {more}"))
    }

    fn has_stored_keys(&self, node: usize) -> bool {
        self.scene.node(node).join(names::KEYS_TO_IMPORT).exists()
    }
}

const WITH_HISTORY: &str = "--signing-history ../history.json --yes";

#[test]
fn only_the_dealer_stores_the_keys_and_each_approver_checks_its_own_chain() {
    let importing = Importing::new();
    let (scene, active) = (&importing.scene, importing.on_chain("active_ongoing"));

    let screen = importing.suggest(active.clone(), WITH_HISTORY).well().stdout;
    let address = format!("withdrawal address  {OLD} (on chain)");
    assert_has(
        &screen,
        &["import 1 existing validator", &format!("77  {}", importing.key), &address, "KNOWS THE FULL KEYS"],
    );
    assert_has(
        &importing.suggest(active.clone(), WITH_HISTORY).well().stdout,
        &["has already been suggested"],
    );

    scene.exchange();
    let approve = |on_chain: Value| format!("approve --beacon-node={}", start_of(HOODI, vec![on_chain]));
    let mut elsewhere = active.clone();
    elsewhere["validator"]["withdrawal_credentials"] = json!(format!("0x02{}{}", "00".repeat(11), &NEW[2..]));
    scene
        .at(1, &approve(elsewhere))
        .refused(&[&format!("has the withdrawal address {NEW} on chain, not {OLD}")]);
    scene.at(1, &approve(importing.on_chain("active_slashed"))).refused(&["was slashed"]);

    assert_has(&scene.typed(1, &approve(active), "import"), &[&address, "operator 0 KNOWS THE FULL KEYS"]);
    assert_eq!(scene.listed(1)[0]["approved"], json!([0, 1]));
    assert_eq!([0, 1].map(|node| importing.has_stored_keys(node)), [true, false]);

    let id = scene.listed(0)[0]["id"].take();
    scene.at(0, &format!("retract {} --yes", id.as_str().expect("an ID"))).well();
    assert!(!importing.has_stored_keys(0));
}

#[test]
fn bad_input_is_refused_before_anything_is_stored() {
    let importing = Importing::new();
    let (scene, active) = (&importing.scene, || importing.on_chain("active_ongoing"));
    let foreign = format!("0x{}", "ab".repeat(48));
    importing.write_history("ahead.json", &importing.key, current_epoch() + 50);
    importing.write_history("other.json", &foreign, current_epoch());
    let mut bls_credentials = active();
    bls_credentials["validator"]["withdrawal_credentials"] = json!(format!("0x00{}", "11".repeat(31)));

    for (on_chain, flags, cause) in [
        (active(), "--yes", "requires their signing history"),
        (active(), "--signing-history ../other.json --yes", "missing from the signing history"),
        (active(), "--signing-history ../ahead.json --yes", "extends to epoch"),
        (active(), "--signing-history ../history.json", "--yes"),
        (importing.on_chain("exited_slashed"), WITH_HISTORY, "was slashed"),
        (importing.on_chain("active_exiting"), WITH_HISTORY, "is exiting"),
        (importing.on_chain("withdrawal_done"), WITH_HISTORY, "has exited"),
        (validator(5, &foreign, "active_ongoing", None), WITH_HISTORY, "is not a validator on this chain"),
        (bls_credentials, WITH_HISTORY, "set --withdrawal-address"),
    ] {
        importing.suggest(on_chain, flags).refused(&[cause]);
    }

    let (keystore, password) = (
        scene.cluster.join("keys/keystore-insecure-0.json"),
        scene.cluster.join("keys/keystore-insecure-0.txt"),
    );
    fs::rename(&password, scene.cluster.join("password")).expect("moved");
    fs::write(scene.cluster.join("wrong"), "not the password").expect("written");
    importing
        .suggest(active(), &format!("--split-keys-password-file ../wrong {WITH_HISTORY}"))
        .refused(&["password", "--split-keys-dir"]);

    fs::copy(&keystore, keystore.with_file_name("keystore-insecure-1.json")).expect("copied");
    importing
        .suggest(active(), &format!("--split-keys-password-file ../password {WITH_HISTORY}"))
        .refused(&["twice"]);

    let own_shares =
        "suggest validators --split-existing-keys --split-keys-dir validator_keys --no-signing-history --yes";
    scene.at(0, own_shares).refused(&["is not a full validator key"]);

    assert_eq!(scene.listed(0), [json!(null); 0]);
    assert!(!importing.has_stored_keys(0));
}

#[test]
fn the_full_keys_are_in_no_backup_and_go_once_the_suggestion_has_expired() {
    let importing = Importing::new();
    importing.suggest(importing.on_chain("active_ongoing"), WITH_HISTORY).well();

    let scene = &importing.scene;
    fs::write(scene.cluster.join("passphrase"), "a sample, and no secret").expect("written");
    scene.at(0, "backup ../0.backup --password-file ../passphrase").well();
    finish(
        phalanx()
            .current_dir(&scene.cluster)
            .args("restore 0.backup --password-file passphrase --data-dir node9".split(' ')),
    )
    .well();
    assert!(scene.node(9).join(names::LOCK).exists() && !importing.has_stored_keys(9));

    let data = store::DataDirectory::at(&scene.node(0));
    for (now, stays) in [(unix_now(), true), (unix_now() + reconfiguration::limits::USUAL_LIFETIME_S, false)]
    {
        store::keys_to_import::remove_if_unused(&data, now);
        assert_eq!(importing.has_stored_keys(0), stays);
    }
}

#[test]
fn a_fleet_imports_a_key_into_one_cluster_only() {
    let (importing, other) = (Importing::new(), Scene::new());
    let fleet = importing.scene.place.path().join("fleet");
    fs::create_dir(&fleet).expect("made");
    fs::rename(importing.scene.node(1), fleet.join("ours")).expect("moved");
    fs::rename(other.node(1), fleet.join("other")).expect("moved");

    let beacon = start_of(HOODI, vec![importing.on_chain("active_ongoing")]);
    fs::write(fleet.join("fleet.toml"), format!("beacon-node-endpoints = {beacon:?}\n")).expect("written");
    let suggest = |clusters: &[&str]| {
        let mut command = phalanx();
        command
            .current_dir(&fleet)
            .args(["fleet", "suggest", "validators", "--split-existing-keys", "--yes"])
            .args(clusters);
        command.arg("--split-keys-dir").arg(importing.scene.cluster.join("keys"));
        finish(command.arg("--signing-history").arg(importing.scene.cluster.join("history.json")))
    };

    suggest(&[]).refused(&["Name exactly one"]);
    assert_has(
        &suggest(&["--clusters=ours"]).well().stdout,
        &[&importing.key, "KNOWS THE FULL KEYS", "phalanx fleet approve"],
    );
    suggest(&["--clusters=other"]).refused(&["ours already has or is importing"]);
    assert_eq!(
        ["ours", "other"].map(|name| fleet.join(name).join(names::KEYS_TO_IMPORT).exists()),
        [true, false]
    );
}
