//! `phalanx exit sign|broadcast|list`: the operators exchange files.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use eth::{PublicKeyBytes, SignedVoluntaryExit};
use serde_json::Value;
use tempfile::TempDir;

use crate::beacon_node::{HOODI, TOO_EARLY, current_epoch, nowhere, start_of, start_with, validator};
use crate::program::{Said, create, json, keys, run};

/// A cluster of four with two validators, and a beacon node that knows them.
struct Scene {
    place: TempDir,
    cluster: PathBuf,
    beacon: String,
    exits: Arc<Mutex<Vec<Value>>>,
    validators: Vec<String>,
}

impl Scene {
    fn new() -> Scene {
        let (place, cluster) = create(&["--num-validators=2"]);
        let validators: Vec<String> =
            (0..2).map(|validator| keys(&cluster.join("node0"), validator).0).collect();
        let (beacon, exits) = start_with(HOODI, validators.clone());
        Scene { place, cluster, beacon, exits, validators }
    }

    fn lock(&self) -> String {
        format!("--lock-file={}", self.cluster.join("node0/cluster-lock.json").display())
    }

    fn beacon(&self) -> String {
        format!("--beacon-node-endpoints={}", self.beacon)
    }

    fn files(&self) -> PathBuf {
        self.place.path().join("exits")
    }

    fn sign(&self, node: usize, more: &[&str]) -> Said {
        let keystores = self.cluster.join(format!("node{node}/validator_keys"));
        let keystores = format!("--validator-keys-dir={}", keystores.display());
        let files = format!("--output-dir={}", self.files().display());
        let own = ["exit", "sign", &self.lock(), &self.beacon(), &keystores, &files].map(str::to_owned);
        run(own.into_iter().chain(more.iter().map(|argument| (*argument).to_owned())))
    }

    fn broadcast(&self, more: &[&str]) -> Said {
        let from = format!("--from-dir={}", self.files().display());
        let own = ["exit", "broadcast", &self.lock(), &self.beacon(), &from].map(str::to_owned);
        run(own.into_iter().chain(more.iter().map(|argument| (*argument).to_owned())))
    }

    fn given(&self) -> Vec<Value> {
        self.exits.lock().expect("the beacon node does not panic").clone()
    }

    fn file(&self, validator: usize, share: usize) -> PathBuf {
        self.files().join(format!("exit-{}-share{share}.json", self.validators[validator]))
    }
}

fn is_good(scene: &Scene, exit: &Value, validator: usize) -> bool {
    let exit: SignedVoluntaryExit = serde_json::from_value(exit.clone()).expect("an exit");
    let key: PublicKeyBytes = scene.validators[validator].parse().expect("a key");
    // The fork versions of the mock's chain.
    let domain = eth::compute_domain(
        eth::DomainType::VoluntaryExit,
        eth::Version([0x40, 0, 0x09, 0x10]),
        crate::beacon_node::GENESIS_VALIDATORS_ROOT,
    );
    let root = eth::signing_root(eth::Container::root(&exit.message), domain);
    let key = bls::PublicKey::from_bytes(&key.0).expect("a key");
    let signature = bls::Signature::from_bytes(exit.signature.as_bytes()).expect("a signature");
    signature.verify(root.as_bytes(), &key)
}

#[test]
fn three_of_four_operators_exit_a_validator_by_files() {
    let scene = Scene::new();
    for node in [0, 2, 3] {
        let said = scene.sign(node, &["--validator-index=1000", "--exit-epoch=1", "--yes"]).well();
        assert!(said.stderr.contains("An exit cannot be undone"), "{}", said.stderr);
        assert!(
            said.stderr.contains("Duties will continue") && said.stderr.contains("32 ETH will arrive at"),
            "{}",
            said.stderr
        );
        assert!(scene.file(0, node + 1).exists(), "{}", said.stdout);
    }
    fs::write(scene.files().join("from-alice.json"), "{}").expect("a file");
    let said = scene.broadcast(&["--dry-run"]).well();
    assert!(said.stderr.contains("from-alice.json: partial exits are named"), "{}", said.stderr);
    assert_eq!(said.stdout, "validator 1000: the exit is fully signed and valid; nothing was broadcast\n");
    assert_eq!(scene.given(), [] as [Value; 0]);
    let said = scene.broadcast(&[]).well();
    assert_eq!(said.stdout, "validator 1000: exit broadcast\n");
    let [exit] = &scene.given()[..] else { panic!("one exit") };
    assert_eq!(
        (&exit["message"]["validator_index"], &exit["message"]["epoch"]),
        (&"1000".into(), &"1".into())
    );
    assert!(is_good(&scene, exit, 0), "{exit}");
}

#[test]
fn a_refused_exit_does_not_affect_the_others() {
    let scene = Scene::new();
    for node in 0..3 {
        scene.sign(node, &["--validator-index=1000", &format!("--exit-epoch={TOO_EARLY}"), "--yes"]).well();
        scene.sign(node, &["--validator-index=1001", "--exit-epoch=1", "--yes"]).well();
    }
    let said =
        scene.broadcast(&[]).refused(&["validator 1000", "too young", "1 of 2 exits were not broadcast"]);
    assert_eq!(said.stdout, "validator 1001: exit broadcast\n");
    assert_eq!(scene.given().len(), 1);
}

#[test]
fn the_number_of_missing_operators_is_reported() {
    let scene = Scene::new();
    scene.sign(0, &["--validator-index=1001", "--yes"]).well();
    scene.sign(1, &["--validator-index=1001", "--yes"]).well();
    scene.broadcast(&[]).refused(&[
        &scene.validators[1],
        "1 more operator must sign",
        "signed so far: operator 0, operator 1",
    ]);
    assert_eq!(scene.given(), [] as [Value; 0]);
}

#[test]
fn different_epochs_do_not_combine() {
    let scene = Scene::new();
    scene.sign(0, &["--validator-index=1000", "--exit-epoch=1", "--yes"]).well();
    scene.sign(1, &["--validator-index=1000", "--exit-epoch=2", "--yes"]).well();
    scene.broadcast(&[]).refused(&["different exits", "epoch 1 in", "epoch 2 in", "Agree on one epoch"]);
}

#[test]
fn a_file_of_an_earlier_attempt_is_left_out() {
    let scene = Scene::new();
    for (node, epoch) in [(0, 1), (1, 1), (2, 1), (3, 0)] {
        scene.sign(node, &["--validator-index=1000", &format!("--exit-epoch={epoch}"), "--yes"]).well();
    }
    let said = scene.broadcast(&[]).well();
    assert_eq!(said.stdout, "validator 1000: exit broadcast\n");
    assert!(said.stderr.contains("share4.json: skipped"), "{}", said.stderr);
    assert_eq!(scene.given()[0]["message"]["epoch"], "1");
}

#[test]
fn a_wrong_signature_is_named_by_its_file() {
    let scene = Scene::new();
    for node in 0..3 {
        scene.sign(node, &["--validator-index=1000", "--exit-epoch=1", "--yes"]).well();
    }
    // The second operator's file with the third operator's signature.
    let mut wrong = json(&scene.file(0, 2));
    wrong["signed_exit"]["signature"] = json(&scene.file(0, 3))["signed_exit"]["signature"].clone();
    fs::write(scene.file(0, 2), wrong.to_string()).expect("written");
    scene.broadcast(&[]).refused(&["share2.json", "not a valid signature by operator 1"]);
    assert_eq!(scene.given(), [] as [Value; 0]);
}

#[test]
fn exits_are_signed_only_after_a_confirmation() {
    let scene = Scene::new();
    scene.sign(0, &["--validator-index=1000"]).refused(&["cannot prompt for confirmation", "--yes"]);
    assert!(!scene.files().exists());
    let said = scene.sign(0, &[]);
    assert_eq!(said.code, Some(2), "which validator must be said: {}", said.stderr);
}

#[test]
fn all_selects_the_validators_that_can_exit_and_lists_the_others() {
    let (place, cluster) = create(&["--num-validators=7"]);
    let node = cluster.join("node0");
    let keys: Vec<String> = (0..7).map(|validator| keys(&node, validator).0).collect();
    let activated = current_epoch() - 3;
    let too_young = format!("has not been active long enough: it can exit from epoch {}", activated + 256);
    let validators = [
        ("active_ongoing", Some(activated), too_young.as_str()),
        ("pending_queued", Some(u64::MAX), "is awaiting activation"),
        ("active_exiting", None, "is already exiting"),
        ("active_slashed", None, "was slashed"),
        ("withdrawal_done", None, "has already exited"),
        ("active_ongoing", None, ""),
    ];
    let known = (1_000..).zip(&validators).zip(&keys);
    let known = known.map(|((index, (status, since, _)), key)| validator(index, key, status, *since));
    let beacon = format!("--beacon-node-endpoints={}", start_of(HOODI, known.collect()));
    let lock = format!("--lock-file={}", node.join("cluster-lock.json").display());
    let keystores = format!("--validator-keys-dir={}", node.join("validator_keys").display());
    let sign = |more: &[&str]| {
        run(["exit", "sign", &lock, &beacon, &keystores, "--yes"].into_iter().chain(more.iter().copied()))
    };
    // No node listens at the address of --node.
    let to_nobody = format!("--node={}", nowhere());
    let said =
        sign(&["--all", &to_nobody]).refused(&["6 validators cannot exit now", "did not accept the exit"]);
    for ((_, _, why), key) in validators.iter().zip(&keys).take(5) {
        assert!(said.stderr.contains(&format!("  {key} {why}")), "{why}: {}", said.stderr);
    }
    assert!(said.stderr.contains(&format!("  {} is not on chain yet", keys[6])), "{}", said.stderr);
    assert!(said.stderr.contains(&format!("  1005  {}", keys[5])), "{}", said.stderr);
    sign(&["--validator-index=1001", &to_nobody]).refused(&["nothing to sign", "is awaiting activation"]);

    // A file can wait until the chain accepts the exit.
    let files = place.path().join("exits");
    let said = sign(&["--all", &format!("--output-dir={}", files.display())]).well();
    assert!(said.stderr.contains("5 validators cannot exit now"), "{}", said.stderr);
    assert_eq!(fs::read_dir(files).expect("a directory").count(), 2);
}

#[test]
fn invalid_options_are_refused_with_help() {
    let scene = Scene::new();
    scene.sign(0, &["--validator-index=7", "--yes"]).refused(&["no match among the cluster's 2 validators"]);
    scene
        .sign(0, &["--validator-index=1000", "--exit-epoch=99999999", "--yes"])
        .refused(&["is in the future", "the current epoch is"]);
    let foreign = create(&[]);
    let keystores = foreign.1.join("node0/validator_keys");
    let keystores = format!("--validator-keys-dir={}", keystores.display());
    let said = run(["exit", "sign", &scene.lock(), &scene.beacon(), &keystores, "--all", "--yes"]);
    said.refused(&["not a key share of this cluster", "--validator-keys-dir"]);
    let node = format!("--node={}", nowhere());
    let keystores = format!("--validator-keys-dir={}", scene.cluster.join("node0/validator_keys").display());
    let said = run(["exit", "sign", &scene.lock(), &scene.beacon(), &keystores, &node, "--all", "--yes"]);
    said.refused(&["did not accept the exit", "--output-dir"]);
    let said = run(["exit", "broadcast", &scene.lock(), &scene.beacon(), "--from-dir=/nowhere"]);
    said.refused(&["cannot read /nowhere"]);
}

#[test]
fn the_list_shows_the_stage_and_the_signers() {
    let scene = Scene::new();
    scene.sign(1, &["--all", "--exit-epoch=1", "--yes"]).well();
    scene.sign(3, &["--validator-index=1001", "--exit-epoch=1", "--yes"]).well();
    let from = format!("--from-dir={}", scene.files().display());
    let list = |more: &str| run(["exit", "list", &scene.lock(), &scene.beacon(), &from, more]).well().stdout;
    let [first, second] = &scene.validators[..] else { panic!("two validators") };
    assert_eq!(
        run(["exit", "list", &scene.lock(), &scene.beacon(), &from]).well().stdout,
        format!(
            "     index  stage       signed by operator  validator\n\
             \x20     1000  active      1 (1 of 3)          {first}\n\
             \x20     1001  active      1,3 (2 of 3)        {second}\n"
        )
    );
    let rows: Value = serde_json::from_str(&list("--json")).expect("JSON");
    assert_eq!(rows[1]["partial_exits"][1]["share_index"], 4);
    assert_eq!(rows[0]["status"], "active_ongoing");
}

#[test]
fn the_list_shows_the_signers_that_the_node_knows_and_that_their_epochs_differ() {
    let scene = Scene::new();
    let known = serde_json::json!({
        &scene.validators[0]: { "signers": { "7": [2], "8": [1, 3] }, "outcome": null },
        &scene.validators[1]: { "signers": { "7": [1, 2, 4] }, "outcome": "waiting" },
    });
    let node = crate::web::serve(move |_| crate::web::HttpResponse::good(known.to_string()));
    let list = |node: &str| {
        run([
            "exit",
            "list",
            &scene.lock(),
            &scene.beacon(),
            &node.replace("http://", "--monitoring-address="),
        ])
        .well()
    };
    let said = list(&node).stdout;
    for part in [
        "0,2 (2 of 3)",
        "Validator 1000: signed by operator 1 for epoch 7; operator 0, operator 2 for epoch 8. Signatures for different epochs",
        "Validator 1001: no beacon node has accepted the exit yet",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
    assert!(list(&nowhere()).stderr.contains("cannot show who has signed unless the node is running"));
}

#[test]
fn a_file_that_is_no_partial_exit_is_named() {
    let scene = Scene::new();
    fs::create_dir_all(scene.files()).expect("a directory");
    let broken = scene.files().join("exit-0x00-share1.json");
    fs::write(&broken, "{}").expect("written");
    scene.broadcast(&[]).refused(&["exit-0x00-share1.json", "not a `phalanx exit sign` file"]);
    fs::File::create(&broken).and_then(|file| file.set_len(1 << 30)).expect("written");
    scene.broadcast(&[]).refused(&["exceeds the limit of 67108864 bytes"]);
    assert!(Path::new(&broken).exists());
}

#[test]
fn exits_are_taken_from_a_list_and_none_from_a_damaged_one() {
    let scene = Scene::new();
    (0..3).for_each(|node| drop(scene.sign(node, &["--all", "--exit-epoch=1", "--yes"]).well()));
    let (list, kept) = (scene.place.path().join("list.json"), scene.place.path().join("kept"));
    let publish = |text: String, more: &[&str]| {
        fs::write(&list, text).expect("written");
        let from = format!("--from={}", list.display());
        run([&["exit", "broadcast", &scene.lock(), &scene.beacon(), &from], more].concat())
    };
    let partials: Value = (0..6).map(|number| json(&scene.file(number / 3, number % 3 + 1))).collect();
    publish(partials.to_string(), &["--dry-run", &format!("--output-dir={}", kept.display())]).well();
    let complete: Value =
        scene.validators.iter().map(|key| json(&kept.join(format!("exit-{key}.json")))).collect();
    let text = serde_json::json!({ "data": complete }).to_string();
    let said = publish(text[..text.len() - 20].to_owned(), &[])
        .refused(&["a fully signed exit, but it is truncated"]);
    assert!(!said.stderr.contains("public_key") && scene.given().is_empty(), "{}", said.stderr);
    publish(text, &[]).well();
    assert_eq!(scene.given().len(), 2);
}

#[test]
fn an_exit_is_signed_without_a_network_kept_private_and_published_later_only_by_its_name() {
    use std::os::unix::fs::PermissionsExt;

    let scene = Scene::new();
    let (offline, key) =
        (["--offline", "--exit-epoch=1", "--yes", "--validator-index=1001"], &scene.validators[1]);
    scene.sign(0, &offline).refused(&["--validator-public-key"]);
    for node in 0..3 {
        let said = scene.sign(node, &[&offline[..], &["--validator-public-key", key]].concat()).well().stderr;
        assert!(
            said.contains("has not been checked against a beacon node") && said.contains("--exit-epoch 1."),
            "{said}"
        );
    }
    scene.broadcast(&["--dry-run", &format!("--output-dir={}", scene.files().display())]).well();
    let kept = scene.files().join(format!("exit-{key}.json"));
    for file in [&kept, &scene.file(1, 1)] {
        assert_eq!(file.metadata().expect("it is there").permissions().mode() & 0o777, 0o600);
    }
    let partial = scene.place.path().join("partial.json");
    fs::write(&partial, json(&scene.file(1, 1))["signed_exit"].to_string()).expect("written");
    (1..=3).for_each(|share| fs::remove_file(scene.file(1, share)).expect("it was there"));
    scene.broadcast(&[]).refused(&["it is a fully signed exit", "--from FILE"]);
    scene.broadcast(&[&format!("--from={}", partial.display())]).refused(&["not a valid full signature"]);
    assert_eq!(
        scene.broadcast(&[&format!("--from={}", kept.display())]).well().stdout,
        "validator 1001: exit broadcast\n"
    );
    assert!(matches!(&scene.given()[..], [exit] if is_good(&scene, exit, 1)));
    scene.sign(0, &["--validator-index=1000", "--yes"]).well();
    scene
        .broadcast(&[&format!("--from={}", kept.display())])
        .refused(&["mixed in with partial exits for other validators"]);
}

#[test]
fn a_batch_with_an_incomplete_exit_says_how_each_one_stands() {
    let scene = Scene::new();
    for (node, which) in [(0, "--all"), (1, "--all"), (2, "--validator-index=1000")] {
        scene.sign(node, &[which, "--exit-epoch=1", "--yes"]).well();
    }
    scene.broadcast(&[]).refused(&[
        "1 more operator",
        "validator 1000: the exit is fully signed",
        "nothing was broadcast",
    ]);
    assert_eq!(scene.given(), [] as [Value; 0]);
    scene
        .sign(3, &["--validator-index=1000", "--validator-public-key", &scene.validators[1], "--yes"])
        .refused(&["no match"]);
}

#[test]
fn a_directory_of_partial_exits_does_not_bring_a_dropped_exit_back() {
    let scene = Scene::new();
    let sign = |node| drop(scene.sign(node, &["--validator-index=1000", "--exit-epoch=1", "--yes"]).well());
    [0, 2, 3].into_iter().for_each(sign);
    run(["exit", "drop", "--all", &scene.lock()]).well();
    scene.broadcast(&[]).refused(&["validator 1000, whose exit you dropped", "--from"]);
    assert_eq!(scene.given(), [] as [Value; 0]);
    sign(0);
    scene.broadcast(&[]).well();
    assert_eq!(scene.given().len(), 1);
}
