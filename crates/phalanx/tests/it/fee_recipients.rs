//! `phalanx fee-recipient sign|apply|list`: the operators exchange files.

mod edit;

use std::fs;
use std::path::PathBuf;

use tempfile::TempDir;

use crate::beacon_node::{self, HOODI};
use crate::program::{ADDRESS, Running, Said, create, json, keys, run, run_in};

const NEW: &str = "0x1111111111111111111111111111111111111111";
const OVERRIDES: &str = "builder_registrations_overrides.json";

struct Scene {
    place: TempDir,
    cluster: PathBuf,
}

impl Scene {
    fn new() -> Scene {
        let (place, cluster) = create(&["--num-validators=2"]);
        Scene { place, cluster }
    }

    fn lock(&self) -> String {
        format!("--lock-file={}", self.cluster.join("node0/cluster-lock.json").display())
    }

    fn file(&self, node: usize) -> String {
        self.place.path().join(format!("from-{node}.json")).display().to_string()
    }

    fn sign(&self, node: usize, more: &[&str]) -> Said {
        let keystores = self.cluster.join(format!("node{node}/validator_keys"));
        let keystores = format!("--validator-keys-dir={}", keystores.display());
        let output = format!("--output={}", self.file(node));
        let own = ["fee-recipient", "sign", &self.lock(), &keystores, &output].map(str::to_owned);
        run(own.into_iter().chain(more.iter().map(ToString::to_string)))
    }

    fn apply(&self, nodes: &[usize]) -> Said {
        let own = ["fee-recipient", "apply", &self.lock()].map(str::to_owned);
        run(own.into_iter().chain(nodes.iter().map(|node| self.file(*node))))
    }

    fn node(&self, node: usize) -> PathBuf {
        self.cluster.join(format!("node{node}"))
    }

    /// Operators 0 to 2 sign a change, in place of the one that they signed before.
    fn sign_all(&self, what: &[&str]) {
        (0..3).for_each(|node| drop(fs::remove_file(self.file(node))));
        self.sign(0, what).well();
        (1..3).for_each(|node| drop(self.sign(node, &[&self.file(0)]).well()));
    }

    fn change(&self, what: &[&str]) {
        self.sign_all(what);
        self.apply(&[0, 1, 2]).well();
    }

    fn list(&self) -> String {
        run(["fee-recipient", "list", &self.lock()]).well().stdout
    }
}

#[test]
fn a_threshold_of_operators_changes_a_fee_recipient() {
    let scene = Scene::new();
    let (key, _) = keys(&scene.cluster.join("node0"), 1);
    let before = scene.list();
    scene.sign(0, &["--validator-public-keys", &key, "--fee-recipient", NEW]).well();
    for node in [2, 3] {
        scene.sign(node, &[&scene.file(0)]).well();
    }
    scene.apply(&[0, 3]).refused(&["1 more operator must sign", "signed so far: operator 0, operator 3"]);
    assert_eq!(scene.list(), before);
    scene.apply(&[0, 2, 3]).well();
    let (changed, same): (Vec<&str>, Vec<&str>) = {
        let after = Box::leak(scene.list().into_boxed_str());
        after.lines().partition(|line| line.contains(NEW))
    };
    assert!(changed.len() == 1 && changed[0].starts_with(&key), "{changed:?}");
    assert!(same.len() == 1 && before.lines().any(|line| line == same[0]), "{same:?}");
    let overrides = json(&scene.cluster.join("node0/builder_registrations_overrides.json"));
    assert_eq!(overrides[0]["v1"]["message"]["fee_recipient"], NEW);
}

#[test]
fn a_change_at_one_running_node_reaches_running_peers_and_those_that_start_later() {
    let (scene, beacon_node) = (Scene::new(), beacon_node::start(HOODI));
    let first = devnet::run::ports::free(1).expect("a free port")[0];
    let directory = |node: usize| scene.cluster.join(format!("node{node}"));
    let start = |node| {
        let flag =
            if node == 0 { format!("--p2p-tcp-address={first}") } else { format!("--p2p-peers=0={first}") };
        Running::start(run_in(&directory(node), &beacon_node).arg(flag))
    };
    let mut nodes = [0, 1].map(|node| {
        let mut running = start(node);
        running.wait_for("Node started");
        running
    });
    scene.sign(0, &["--all", "--fee-recipient", NEW]).well();
    for node in [2, 3] {
        scene.sign(node, &[&scene.file(0)]).well();
    }
    assert!(scene.apply(&[0, 2, 3]).well().stdout.contains("A running node will load it within seconds"));
    for node in &mut nodes {
        assert!(node.wait_for("Fee recipient and gas limit updated").contains(NEW));
    }
    assert!(start(2).wait_for("Fee recipient and gas limit updated").contains(NEW));
    let overrides = |node| json(&directory(node).join("builder_registrations_overrides.json"));
    assert_eq!([overrides(1), overrides(2)], [overrides(0), overrides(0)]);
}

#[test]
fn what_cannot_be_signed_is_refused_in_words() {
    let scene = Scene::new();
    scene.sign(0, &["--all"]).refused(&["nothing to change"]);
    scene
        .sign(0, &["--all", "--fee-recipient=0x0000000000000000000000000000000000000000"])
        .refused(&["zero address"]);
    scene.sign(0, &["--all", "--gas-limit=36000000"]).well();
    scene.sign(0, &["--all", "--gas-limit=36000000"]).refused(&["already exists"]);
    let lock = scene.cluster.join("node0/cluster-lock.json").display().to_string();
    scene
        .sign(1, &[&lock])
        .refused(&["it looks like a cluster lock, not a `phalanx fee-recipient sign` file"]);
    // The file of one operator under the name of another's share.
    let mut forged = json(scene.file(0).as_ref());
    forged["share_index"] = 2.into();
    std::fs::write(scene.file(1), forged.to_string()).expect("written");
    scene.apply(&[0, 1]).refused(&["from-1.json", "not a valid signature by operator 1"]);
}

#[test]
fn a_file_with_a_harmful_change_is_not_signed() {
    let scene = Scene::new();
    scene.sign(0, &["--all", "--gas-limit=61000000"]).well();
    let honest = json(scene.file(0).as_ref());
    let in_a_day = store::clock::unix_now() + 86_400;
    let cases = [
        ("timestamp", u64::MAX.to_string(), "seconds ahead"),
        ("timestamp", in_a_day.to_string(), "seconds ahead"),
        ("fee_recipient", eth::Address::ZERO.to_string(), "zero address"),
        (
            "pubkey",
            honest["registrations"][0]["message"]["pubkey"].as_str().expect("a key").to_owned(),
            "listed twice",
        ),
        ("pubkey", eth::PublicKeyBytes([1; 48]).to_string(), "not a validator in this cluster"),
    ];
    for (field, value, why) in cases {
        let mut harmful = honest.clone();
        harmful["registrations"][1]["message"][field] = value.into();
        fs::write(scene.file(0), harmful.to_string()).expect("written");
        scene.sign(1, &[&scene.file(0), "--yes"]).refused(&[why]);
        assert!(!fs::exists(scene.file(1)).expect("a directory"), "{field}");
    }
}

#[test]
fn the_change_is_shown_once_and_signed_at_a_terminal_only_after_yes() {
    let scene = Scene::new();
    let old = cluster::shown_address(ADDRESS.parse().expect("an address"));
    let shown = format!("2 validators: fee recipient {old} → {NEW}, gas limit 60000000 (unchanged)");
    let said = scene.sign(0, &["--all", "--fee-recipient", NEW]).well();
    assert!(said.stdout.starts_with(&shown) && said.stdout.matches(NEW).count() == 1, "{}", said.stdout);
    let keystores = scene.node(1).join("validator_keys");
    let (from, to) = (scene.file(0), scene.file(1));
    for (response, is_signed) in [("no", false), ("yes", true)] {
        let mut sign = crate::program::phalanx();
        sign.args(["fee-recipient", "sign", &from, &scene.lock(), "--output", &to, "--validator-keys-dir"])
            .arg(&keystores);
        let screen = crate::terminal::answered(sign, response);
        assert!(screen.contains(&shown) && screen.contains("Sign?"), "{screen}");
        assert_eq!(fs::exists(&to).expect("a directory"), is_signed, "{screen}");
    }
}

#[test]
fn a_change_that_cannot_take_effect_is_not_applied() {
    let scene = Scene::new();
    scene.change(&["--all", "--gas-limit=45000000"]);
    scene.apply(&[0, 1, 2]).well();
    let outdated = [0, 1, 2].map(|node| fs::read(scene.file(node)).expect("a file"));
    scene.change(&["--all", "--fee-recipient", NEW]);
    let before = scene.list();
    for (node, file) in outdated.iter().enumerate() {
        fs::write(scene.file(node), file).expect("written");
    }
    scene.apply(&[0, 1, 2]).refused(&["nothing was changed", NEW]);
    assert_eq!(scene.list(), before);
}

#[test]
fn a_cluster_whose_file_has_the_last_timestamp_can_change_its_fee_recipient() {
    let scene = Scene::new();
    let lock = store::cluster_files::load_lock(&scene.node(0).join("cluster-lock.json")).expect("a lock");
    let shares =
        (0..3).map(|node| custody::load_directory(&scene.node(node).join("validator_keys")).expect("shares"));
    let mut message = lock.validators[0].builder_registration.expect("there is one").message;
    (message.fee_recipient, message.timestamp) = (eth::Address::ZERO, u64::MAX);
    let root = store::fees::root(&message, lock.definition.fork_version);
    let partial = |(number, shares): (u8, Vec<custody::LoadedKeystore>)| {
        let share = bls::ShareIndex::new(number).expect("not zero");
        (share, eth::SignatureBytes(shares[0].secret.sign(root.as_bytes()).to_bytes()))
    };
    let partials = (1..).zip(shares).map(partial).collect();
    let keys = store::cluster_files::key_table(&lock, "lock".as_ref()).expect("valid keys");
    let combined = keys.combine(&[duty::Combine::new(lock.validators[0].group_key, root, partials)]);
    let frozen =
        eth::SignedValidatorRegistration { message, signature: combined[0].signature.expect("a threshold") };
    let file = serde_json::json!([{ "version": "v1", "v1": frozen }]);
    fs::write(scene.node(0).join(OVERRIDES), file.to_string()).expect("written");

    let listed = run(["fee-recipient", "list", &scene.lock()]).well();
    assert!(listed.stderr.contains("is ignored until then"), "{}", listed.stderr);
    assert_eq!(listed.stdout.matches(ADDRESS).count(), 2);
    scene.change(&["--all", "--fee-recipient", NEW]);
    assert_eq!(scene.list().matches(NEW).count(), 2);
}

#[test]
fn a_change_of_the_gas_limit_alone_never_brings_back_a_previous_fee_recipient() {
    let scene = Scene::new();
    scene.change(&["--all", "--fee-recipient", NEW]);
    (0..3).for_each(|node| fs::remove_file(scene.file(node)).expect("removed"));
    let elsewhere = scene.place.path().join("elsewhere.json");
    fs::rename(scene.node(0).join(OVERRIDES), &elsewhere).expect("moved");
    let named = format!("--overrides-file={}", elsewhere.display());

    // The first operator lacks the change, and the second one has it.
    scene.sign(0, &["--all", "--gas-limit=45000000"]).well();
    scene.sign(1, &[&scene.file(0), &named]).refused(&[&format!("from {NEW} to {ADDRESS}")]);

    // The node runs with the flag, and the command lacks it.
    let (key, _) = keys(&scene.node(0), 0);
    let paid = serde_json::json!([{ "pubkey": key, "fee_recipient": NEW, "former": [] }]);
    fs::write(scene.node(0).join("former-fee-recipients.json"), paid.to_string()).expect("written");
    scene.sign(1, &["--all", "--gas-limit=45000000"]).refused(&[NEW, "--overrides-file"]);

    // The first operator has the change, and the others lack it.
    scene.sign_all(&["--all", "--gas-limit=45000000", &named]);
    let as_of = &json(scene.file(2).as_ref())["fee_recipients_as_of"][&key];
    assert_eq!(
        as_of.to_string(),
        json(&elsewhere)[0]["v1"]["message"]["timestamp"].as_str().expect("a time")
    );
    scene.apply(&[0, 1, 2]).well();
    assert_eq!(scene.list().matches(&format!("{NEW} gas limit 45000000")).count(), 2);
}

#[test]
fn a_change_of_the_gas_limit_is_not_applied_over_a_fee_recipient_that_changed_after_it_was_signed() {
    let scene = Scene::new();
    scene.sign_all(&["--all", "--fee-recipient", NEW]);
    let files = || [0, 1, 2].map(|node| fs::read(scene.file(node)).expect("a file"));
    let restore = |files: [Vec<u8>; 3]| {
        (0..).zip(files).for_each(|(node, file)| fs::write(scene.file(node), file).expect("written"));
    };
    let to_new = files();
    scene.sign_all(&["--all", "--gas-limit=45000000"]);
    // The second change has to be the later one, also if both were signed within a second.
    let time = (store::clock::unix_now() + 1).to_string();
    let mut later = json(scene.file(0).as_ref());
    (0..2).for_each(|one| later["registrations"][one]["message"]["timestamp"] = time.as_str().into());
    fs::write(scene.file(3), later.to_string()).expect("written");
    scene.sign_all(&[&scene.file(3)]);
    let gas_only = files();

    restore(to_new);
    scene.apply(&[0, 1, 2]).well();
    restore(gas_only);
    scene.apply(&[0, 1, 2]).refused(&[&format!("from {NEW} to {ADDRESS}")]);
    assert_eq!(scene.list().matches(NEW).count(), 2);
}

#[test]
fn a_file_that_is_older_than_what_the_node_pays_does_not_give_the_fee_recipient() {
    const LAST: &str = "0x3333333333333333333333333333333333333333";
    let scene = Scene::new();
    scene.change(&["--all", "--fee-recipient", NEW]);
    let note = scene.place.path().join("former-fee-recipients.json");
    let paid =
        serde_json::json!([{ "pubkey": keys(&scene.node(0), 0).0, "fee_recipient": LAST, "former": [] }]);
    fs::write(&note, paid.to_string()).expect("written");
    let ledger = format!("--slashing-ledger-file={}", scene.place.path().join("ledger").display());
    let gas_only = ["--all", "--gas-limit=45000000", &ledger];
    scene.sign(3, &gas_only).refused(&[LAST, "--overrides-file"]);

    // The node has been stopped since before the file was written.
    fs::File::open(note).and_then(|file| file.set_modified(std::time::UNIX_EPOCH)).expect("its time is set");
    scene.sign(3, &gas_only).well();
}

#[test]
fn a_return_to_a_previous_fee_recipient_with_another_gas_limit_needs_a_yes_whatever_the_file_says() {
    const PREVIOUS: &str = "0x3333333333333333333333333333333333333333";
    let scene = Scene::new();
    scene.change(&["--all", "--fee-recipient", NEW]);
    let (key, _) = keys(&scene.node(0), 0);
    let paid = serde_json::json!([{ "pubkey": key, "fee_recipient": NEW, "former": [[PREVIOUS, "1"]] }]);
    fs::write(scene.node(0).join("former-fee-recipients.json"), paid.to_string()).expect("written");
    for (address, as_of) in [(ADDRESS, None), (PREVIOUS, None), (ADDRESS, Some(u64::MAX))] {
        (0..2).for_each(|node| fs::remove_file(scene.file(node)).expect("removed"));
        // This file changes only the gas limit, but does not say so.
        scene
            .sign(0, &["--validator-public-keys", &key, "--gas-limit=45000000", "--fee-recipient", address])
            .well();
        let mut file = json(scene.file(0).as_ref());
        if let Some(as_of) = as_of {
            file["fee_recipients_as_of"][&key] = as_of.into();
        }
        fs::write(scene.file(0), file.to_string()).expect("written");
        let address = cluster::shown_address(address.parse().expect("an address"));
        scene.sign(1, &[&scene.file(0)]).refused(&[&format!("to the previous address {address}"), "--yes"]);
        scene.sign(1, &[&scene.file(0), "--yes"]).well();
    }
}
