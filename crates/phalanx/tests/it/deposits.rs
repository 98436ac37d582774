//! `phalanx deposit sign|combine`: the operators exchange files.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use eth::{DepositData, Hash32, PublicKeyBytes, SignatureBytes};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::program::{Said, create, json as read_json, keys, run};
use crate::run_ends::free_address;

/// A cluster of four with two validators, and the directory for the operators' files.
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

    fn file(&self, node: usize) -> PathBuf {
        self.place.path().join(format!("from-{node}.json"))
    }

    fn output(&self) -> PathBuf {
        self.place.path().join("launchpad")
    }

    fn sign(&self, node: usize, more: &[&str]) -> Said {
        let keystores = self.cluster.join(format!("node{node}/validator_keys"));
        let keystores = format!("--validator-keys-dir={}", keystores.display());
        let output = format!("--output={}", self.file(node).display());
        run(["deposit", "sign", &self.lock(), &keystores, &output].into_iter().chain(more.iter().copied()))
    }

    fn combine(&self, nodes: &[usize]) -> Said {
        let output = format!("--output-dir={}", self.output().display());
        let own = ["deposit", "combine", &self.lock(), &output].map(str::to_owned);
        run(own.into_iter().chain(nodes.iter().map(|node| self.file(*node).display().to_string())))
    }
}

fn is_good(entry: &Value) -> bool {
    fn bytes<const N: usize>(entry: &Value, field: &str) -> [u8; N] {
        const_hex::decode_to_array(entry[field].as_str().expect("text")).expect("hex")
    }
    let deposit = DepositData {
        pubkey: PublicKeyBytes(bytes(entry, "pubkey")),
        withdrawal_credentials: Hash32(bytes(entry, "withdrawal_credentials")),
        amount: entry["amount"].as_u64().expect("a number"),
        signature: SignatureBytes(bytes(entry, "signature")),
    };
    let root = cluster::Network::from_name("hoodi").expect("known").deposit_root(&deposit.message());
    let key = bls::PublicKey::from_bytes(deposit.pubkey.as_bytes()).expect("a key");
    let signature = bls::Signature::from_bytes(deposit.signature.as_bytes()).expect("a signature");
    signature.verify(root.as_bytes(), &key)
}

#[test]
fn three_of_four_operators_make_further_deposits_by_files() {
    let scene = Scene::new();
    for node in [0, 1, 3] {
        let said = scene.sign(node, &["--all", "--deposit-amounts=8,32"]).well();
        assert!(said.stdout.contains(&format!("4 deposits signed by operator {node}")), "{}", said.stdout);
    }
    let said = scene.combine(&[0, 1, 3]).well();
    assert_eq!(said.stdout.lines().count(), 2, "{}", said.stdout);
    for part in [
        "0x00000000219ab540356cBB839Cbe05303d7705Fa  2 validators",
        "phalanx deposit check",
        "is the deposit contract",
        "do not deposit anything yourself",
        "the largest last",
    ] {
        assert!(said.stderr.contains(part) && said.stderr.matches("WARNING").count() == 1, "{}", said.stderr);
    }
    for (name, amount) in
        [("deposit-data-8eth.json", 8_000_000_000_u64), ("deposit-data.json", 32_000_000_000)]
    {
        let file = read_json(&scene.output().join(name));
        let entries = file.as_array().expect("a list");
        assert_eq!(entries.len(), 2);
        assert!(entries.iter().all(|entry| entry["amount"] == amount && is_good(entry)), "{file}");
    }
    // The cluster was created with the same deposit, so the files are equal.
    let made = read_json(&scene.cluster.join("node0/deposit-data.json"));
    assert_eq!(read_json(&scene.output().join("deposit-data.json")), made);
}

#[test]
fn whoever_combines_deposits_for_another_address_than_the_locks_is_warned() {
    let (scene, elsewhere) = (Scene::new(), "0x1111111111111111111111111111111111111111");
    (0..3).for_each(|node| drop(scene.sign(node, &["--all", "--withdrawal-addresses", elsewhere]).well()));
    let said = scene.combine(&[0, 1, 2]).well().stderr;
    assert!(said.contains(elsewhere) && said.contains("does not match the cluster lock"), "{said}");
}

#[test]
fn a_node_that_has_yet_to_take_new_validators_does_not_call_the_deposits_made() {
    let (scene, (_place, larger)) = (Scene::new(), create(&["--num-validators=3"]));
    let next = scene.cluster.join("node0/.phalanx.next");
    fs::create_dir(&next).and_then(|()| fs::rename(larger.join("node0"), next.join("node"))).expect("moved");
    let beacon_node = format!("--beacon-node-endpoints=http://{}", free_address());
    let said =
        run(["deposit", "check", &scene.lock(), &beacon_node, "--monitoring-address", &free_address()]);
    assert!(said.stdout.starts_with("Do not deposit yet") && said.code == Some(1), "{}", said.stderr);
}

#[test]
fn too_few_or_differing_signatures_make_no_deposit() {
    let scene = Scene::new();
    let (validator, _) = keys(&scene.cluster.join("node0"), 1);
    let only = format!("--validator-public-keys={validator}");
    scene.sign(0, &[&only]).well();
    scene.sign(1, &[&only]).well();
    scene.combine(&[0, 1]).refused(&[
        &validator,
        "1 more operator must sign",
        "signed so far: operator 0, operator 1",
    ]);
    scene.sign(2, &[&only, "--deposit-amounts=16"]).well();
    scene.combine(&[0, 1, 2]).refused(&["must sign (signed so far:", "the same amount"]);
    assert!(!scene.output().exists());
}

#[test]
fn a_wrong_share_is_named_by_its_file() {
    let scene = Scene::new();
    (0..3).for_each(|node| drop(scene.sign(node, &["--all"]).well()));
    // The second operator's file claims to be from the fourth.
    let mut wrong = read_json(&scene.file(1));
    wrong["share_index"] = json!(4);
    fs::write(scene.file(1), wrong.to_string()).expect("written");
    scene.combine(&[0, 1, 2]).refused(&[
        "from-1.json",
        "not a valid signature by operator 3",
        "must sign again",
    ]);
    fs::write(scene.file(1), "{}").expect("written");
    scene.combine(&[0, 1, 2]).refused(&["from-1.json", "not a `phalanx deposit sign` file"]);
    assert!(!scene.output().exists());
}

#[test]
fn invalid_options_are_refused_and_nothing_is_overwritten() {
    let scene = Scene::new();
    let unknown = format!("--validator-public-keys=0x{}", "ab".repeat(48));
    scene.sign(0, &[&unknown]).refused(&["not a validator in this cluster", "phalanx cluster show"]);
    scene.sign(0, &["--all", "--deposit-amounts=33"]).refused(&["between 1 and 32 ETH"]);
    let zero = "--withdrawal-addresses=0x0000000000000000000000000000000000000000";
    scene.sign(0, &["--all", zero]).refused(&["no one controls the zero address"]);
    assert!(!scene.file(0).exists());
    let elsewhere = "--withdrawal-addresses=0x1111111111111111111111111111111111111111";
    let said = scene.sign(0, &["--all", "--compounding", "--deposit-amounts=2048", elsewhere]).well();
    assert!(said.stderr.contains("does not match the cluster lock"), "{}", said.stderr);
    let before = fs::read(scene.file(0)).expect("a file");
    scene.sign(0, &["--all"]).refused(&["already exists", "--output"]);
    assert_eq!(fs::read(scene.file(0)).expect("a file"), before);
    assert_eq!(scene.sign(1, &[]).code, Some(2), "which validators must be said");
}

#[test]
#[ignore = "needs the launchpad's deposit tool"]
fn the_deposit_tool_accepts_the_files() {
    let python = test_inputs::find(test_inputs::Input::DepositTool);
    let scene = Scene::new();
    (0..3).for_each(|node| {
        drop(scene.sign(node, &["--all", "--compounding", "--deposit-amounts=1,256"]).well())
    });
    scene.combine(&[0, 1, 2]).well();
    let accepts = |path: &Path| {
        let oracle = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.ci/deposit_oracle.py");
        let outcome = Command::new(&python).arg(oracle).arg(path).output().expect("the oracle runs");
        assert!(outcome.stderr.is_empty(), "{}", String::from_utf8_lossy(&outcome.stderr));
        outcome.status.success()
    };
    let files = ["deposit-data-1eth.json", "deposit-data-256eth.json"].map(|name| scene.output().join(name));
    let made =
        ["deposit-data-1eth.json", "deposit-data.json"].map(|name| scene.cluster.join("node0").join(name));
    for path in files.iter().chain(&made) {
        assert!(accepts(path), "{}", path.display());
    }
    let mut wrong = read_json(&files[0]);
    wrong[1]["amount"] = json!(2_000_000_000);
    let path = scene.place.path().join("wrong.json");
    fs::write(&path, wrong.to_string()).expect("written");
    assert!(!accepts(&path), "an oracle that accepts everything is none");
}
