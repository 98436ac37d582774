//! `phalanx suggest remove-validators`, and the commands for the key shares of removed validators.

use eth::{SignatureBytes, SignedVoluntaryExit, VoluntaryExit};
use store::DataDirectory;
use store::exits::ExitStore;

use super::*;
use crate::beacon_node::{start_of, validator};

const LAST_EPOCH: u64 = 9;

impl Scene {
    fn validator(&self, position: usize) -> String {
        keys(&self.node(0), position).0
    }

    /// Starts a beacon node on which the two validators have these statuses. An empty status leaves a validator out.
    fn beacon_with(&self, statuses: [&str; 2]) -> String {
        let known = (0..2).filter(|at| !statuses[*at].is_empty());
        let validators =
            known.map(|at| validator(1_000 + at as u64, &self.validator(at), statuses[at], None));
        format!("--beacon-node={}", start_of(HOODI, validators.collect()))
    }

    /// Lets a stopped node switch to a lock without the first validator. No ceremony has signed that lock.
    fn switch_to_removal(&self, node: usize, last_epoch: u64) {
        let data = DataDirectory::at(&self.node(node));
        let lock = cluster_files::load_lock(data.lock()).expect("a lock");
        let mut definition = lock.definition.clone();
        definition.remove_validators(&[0].into());
        let next =
            cluster::Lock::unsigned(definition.with_hashes().expect("hashed"), lock.validators[1..].to_vec());
        let next = next.expect("hashed");

        let rotation = store::lock_rotation::LockRotation::of(&data);
        rotation.begin(reconfiguration::Id(next.lock_hash), &lock).expect("written");
        let history =
            custody::handover::initial_history([next.validators[0].group_key], Epoch(last_epoch), 32);
        fs::create_dir(rotation.output()).expect("made");
        fs::write(rotation.output().join(names::LOCK), next.to_json()).expect("written");
        fs::write(rotation.output().join(names::SIGNING_HISTORY), history.to_json()).expect("written");

        rotation
            .switch(&store::lock_rotation::NodePaths::new(&data, None), &self.key(node))
            .expect("it switches");
    }

    fn as_recipient(&self, words: &str) -> Said {
        finish(phalanx().current_dir(&self.cluster).args(words.split(' ')))
    }
}

#[test]
fn the_screen_says_from_when_an_active_validator_misses_its_duties() {
    let scene = Scene::new();
    let (key, beacon) = (scene.validator(1), scene.beacon());
    let exits = ExitStore::partial(&DataDirectory::at(&scene.node(0)));
    for (validator, index) in scene.pool(0).pool.lock().validators.iter().zip(1_000..) {
        let message = VoluntaryExit { epoch: Epoch(3), validator_index: ValidatorIndex(index) };
        let exit = SignedVoluntaryExit { message, signature: SignatureBytes([9; 96]) };
        exits.write(&validator.group_key, exit).expect("written");
    }

    let before = current_epoch();
    let screen = scene.typed(0, &format!("suggest remove-validators --validators 1001 {beacon}"), "remove");
    assert!(
        (before..=current_epoch())
            .any(|now| screen.contains(&format!("in epoch {} at the earliest", now + 11)))
    );
    assert_has(
        &screen,
        &[
            "remove 1 validator",
            &format!("1001  {key}  active"),
            "1 validator WILL MISS ALL DUTIES",
            "1 pending exit, which your node will delete",
            "Type \"remove\"",
        ],
    );
    assert!(!screen.contains(&scene.validator(0)), "{screen}");
    assert_eq!(scene.listed(0)[0]["missing"], json!([1, 2, 3]));
}

#[test]
fn a_withdrawn_validator_is_housekeeping_unless_the_approvers_own_beacon_node_disagrees() {
    let scene = Scene::new();
    let withdrawn = scene.beacon_with(["withdrawal_done", "withdrawal_possible"]);
    let screen = scene.typed(0, &format!("suggest remove-validators --withdrawn {withdrawn}"), "yes");
    assert_has(
        &screen,
        &["validators: 2 → 1", &format!("1000  {}  withdrawn", scene.validator(0)), "Type \"yes\""],
    );
    assert!(!screen.contains("warning"), "{screen}");

    scene.exchange();
    let approve = |beacon: String| scene.at(1, &format!("approve {beacon}")).refused(&["--yes"]).stdout;
    assert_has(&approve(scene.beacon()), &["WILL MISS ALL DUTIES"]);
    assert_has(
        &approve(scene.beacon_with(["", "active_ongoing"])),
        &["never deposit to the 1 validator not on chain"],
    );
}

#[test]
fn a_removal_of_all_validators_of_none_or_of_a_foreign_one_is_refused() {
    let scene = Scene::new();
    let beacon = scene.beacon();
    for (words, cause) in [
        ("--validators 1000,1001".to_owned(), "no validator would remain"),
        ("--validators 7".to_owned(), "no validator in this cluster has index 7"),
        (format!("--validators 0x{}", "ab".repeat(48)), "is not a validator in this cluster"),
    ] {
        scene.at(0, &format!("suggest remove-validators {words} {beacon} --yes")).refused(&[cause]);
    }

    let nothing = scene.at(0, &format!("suggest remove-validators --withdrawn {beacon} --yes")).well();
    assert_has(&nothing.stdout, &["no validator has been withdrawn"]);
    assert_eq!(scene.listed(0), [json!(null); 0]);
}

#[test]
fn a_removal_is_refused_while_a_complete_exit_is_waiting() {
    let scene = Scene::new();
    let message = VoluntaryExit { epoch: Epoch(3), validator_index: ValidatorIndex(1_001) };
    let exit = SignedVoluntaryExit { message, signature: SignatureBytes([9; 96]) };
    let key = scene.pool(0).pool.lock().validators[1].group_key;
    ExitStore::complete(&DataDirectory::at(&scene.node(0))).write(&key, exit).expect("written");

    let suggest = |index| {
        scene.at(0, &format!("suggest remove-validators --validators {index} {} --yes", scene.beacon()))
    };
    suggest(1_001).refused(&["exit"]);
    suggest(1_000).well();
}

#[test]
fn a_fleet_removes_each_validator_from_its_own_cluster() {
    let (scene, other, place) = (Scene::new(), Scene::new(), tempfile::tempdir().expect("a directory"));
    for (name, cluster) in [("ours", &scene), ("other", &other)] {
        let settings =
            format!("beacon-node-endpoints = {:?}\n", cluster.beacon().replace("--beacon-node=", ""));
        fs::write(cluster.node(1).join(names::CONFIGURATION), settings).expect("written");
        fs::rename(cluster.node(1), place.path().join(name)).expect("moved");
    }
    fs::write(place.path().join("fleet.toml"), "").expect("written");
    let typed = |words: &str| finish(phalanx().current_dir(place.path()).args(words.split(' ')));
    let suggestions = || {
        ["ours", "other"].map(|name| typed(&format!("changes --data-dir={name}")).stdout.contains("remove 1"))
    };

    let (key, foreign) = (scene.validator(1), format!("0x{}", "ab".repeat(48)));
    typed(&format!("fleet suggest remove-validators --validators {key},{foreign} --yes"))
        .refused(&["nothing was changed", "is not a validator in any of these clusters"]);
    assert_eq!(suggestions(), [false, false]);

    let screen = typed(&format!("fleet suggest remove-validators --validators {key} --yes")).well().stdout;
    assert_has(&screen, &[&key, "WILL MISS ALL DUTIES", "phalanx fleet approve"]);
    assert_eq!(suggestions(), [true, false]);
}

#[test]
fn a_threshold_of_exports_gives_the_removed_key_and_nothing_else() {
    let scene = Scene::new();
    let (removed, staying) = (scene.validator(0), scene.validator(1));
    let code = scene.as_recipient("keys new-recipient owner.key").well().stdout;
    let code = code.lines().last().expect("a code").trim();
    scene.as_recipient("keys new-recipient owner.key").refused(&["already exists"]);

    let export = |node: usize, key: &str| {
        scene.at(
            node,
            &format!(
                "keys export ../{node}.shares --validators {key} --recipient-file ../owner.key.pub --yes"
            ),
        )
    };
    export(0, &removed).refused(&["is still in this cluster"]);
    scene.switch_to_removal(3, current_epoch() + 5);
    export(3, &removed).refused(&["the cluster signs for these validators until the end of epoch"]);

    (0..3).for_each(|node| scene.switch_to_removal(node, LAST_EPOCH));
    export(0, &staying).refused(&["is still in this cluster"]);
    export(0, &format!("0x{}", "ab".repeat(48))).refused(&["no key share of a removed validator"]);
    let with_secret = format!("keys export x --validators {removed} --recipient-file ../owner.key --yes");
    let said = scene.at(0, &with_secret).refused(&["does not contain a recipient's public key"]);
    assert!(!said.stderr.contains("AGE-SECRET"), "{}", said.stderr);

    export(0, &removed).refused(&["has no backup of its current cluster lock"]);
    fs::write(scene.cluster.join("passphrase"), "a sample, and no secret").expect("written");
    for node in 0..3 {
        scene.at(node, &format!("backup ../{node}.backup --password-file ../passphrase")).well();
        assert_has(&export(node, &removed).well().stderr, &[code, &removed]);
    }

    scene.as_recipient("keys new-recipient second.key").well();
    let second =
        format!("keys export ../x --validators {removed} --recipient-file ../second.key.pub --yes --json");
    scene.at(0, &second).refused(&["already exported", code, "--replace-recipient"]);
    assert!(!scene.cluster.join("x").exists());
    let result = scene.at(0, &format!("{second} --replace-recipient")).well().stdout;
    assert_eq!(serde_json::from_str::<Value>(&result).expect("JSON")["validators"], json!([removed]));

    let combine = |key: &str, nodes: usize| {
        let files: String = (0..nodes).map(|node| format!(" --share-file {node}.shares")).collect();
        scene.as_recipient(&format!("combine --recipient-key-file {key}{files} --output-dir keys --yes"))
    };
    combine("owner.key", 2).refused(&["3 key shares are needed, but found only 2"]);
    combine("owner.key.pub", 3).refused(&["does not contain a recipient's secret key"]);
    assert!(!scene.cluster.join("keys").exists());
    combine("owner.key", 3).well();

    let whole = custody::load_directory(&scene.cluster.join("keys")).expect("it opens");
    assert!(
        whole
            .iter()
            .map(|key| eth::PublicKeyBytes(key.secret.public_key().to_bytes()).to_string())
            .eq([removed.clone()])
    );
    let history = crate::program::json(&scene.cluster.join("keys-history/signing-history.json"));
    let root = crate::beacon_node::hoodi().genesis.genesis_validators_root;
    let signed = json!([{
        "pubkey": removed,
        "signed_blocks": [{ "slot": "319" }],
        "signed_attestations": [{ "source_epoch": "8", "target_epoch": "9" }],
    }]);
    assert_eq!((&history["metadata"]["genesis_validators_root"], &history["data"]), (&json!(root), &signed));
}

#[test]
fn removed_shares_can_sign_an_exit_and_survive_everything_but_their_own_deletion() {
    let scene = Scene::new();
    let (removed, staying, beacon) = (scene.validator(0), scene.validator(1), scene.beacon());
    let id = reconfiguration::Id(scene.pool(0).pool.lock().lock_hash);
    (0..3).for_each(|node| scene.switch_to_removal(node, LAST_EPOCH));

    let directory = format!("removed-validators/{id}");
    let listed = || {
        serde_json::from_str::<Value>(&scene.at(0, "keys list-removed --json").well().stdout).expect("JSON")
    };
    let mut entry = listed()[0].take();
    assert!(entry["directory"].take().as_str().is_some_and(|path| path.ends_with(&directory)));
    assert_eq!(
        entry,
        json!({ "public_key": removed, "last_epoch": "9", "directory": null, "exported_for": [] })
    );

    fs::write(scene.cluster.join("passphrase"), "a sample, and no secret").expect("written");
    scene.at(0, "backup ../0.backup --password-file ../passphrase").well();
    fs::remove_dir_all(scene.node(0)).expect("it was there");
    scene.as_recipient("restore 0.backup --password-file passphrase --data-dir node0").well();
    assert_has(&scene.at(0, "keys drop-former --yes").well().stdout, &["no old key shares"]);

    for node in 0..3 {
        let flags = format!("--data-dir {directory} --output-dir ../exits {beacon}");
        scene
            .at(node, &format!("exit sign --validator-public-key {removed} --exit-epoch 5 {flags} --yes"))
            .well();
    }
    scene.at(0, &format!("exit broadcast --from-dir ../exits --data-dir {directory} {beacon}")).well();

    scene
        .at(0, &format!("keys drop-removed --validators {removed},{staying} --yes"))
        .refused(&["is still in this cluster"]);
    scene.at(0, &format!("keys drop-removed --validators {removed} --force")).refused(&["--yes"]);
    scene
        .at(0, &format!("keys drop-removed --validators {removed} --yes --monitoring-address 127.0.0.1:1"))
        .refused(&["only the running node knows", "--force"]);
    assert_eq!(listed()[0]["public_key"], removed);
    scene.at(0, &format!("keys drop-removed --validators {removed} --yes --force")).well();
    assert_eq!(listed(), json!([]));
}

#[test]
fn dissolving_a_cluster_warns_of_removed_shares_only_while_a_node_has_some() {
    let scene = Scene::new();
    let removed = scene.validator(0);
    (0..3).for_each(|node| scene.switch_to_removal(node, LAST_EPOCH));
    let warns = |output: &str| {
        let words =
            format!("combine --node-dir node0 --node-dir node1 --node-dir node2 --output-dir {output} --yes");
        scene.as_recipient(&words).well().stderr.contains("the keys of removed validators are not included")
    };

    for node in 0..2 {
        scene.at(node, &format!("keys drop-removed --validators {removed} --yes --force")).well();
    }
    assert!(warns("first"));

    scene.at(2, &format!("keys drop-removed --validators {removed} --yes --force")).well();
    assert!(!warns("second"));
}
