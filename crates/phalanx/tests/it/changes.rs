//! Tests `phalanx suggest`, `approve`, `decline`, `retract` and `changes`. The tests copy the signed messages between directories, in place
//! of running nodes.

mod approvals;
mod builders;
mod consequences;
mod fee_tables;
mod imports;
mod newcomers;
mod removals;
mod reruns;

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use eth::{Epoch, ValidatorIndex};
use qbft::PeerIndex;
use reconfiguration::{Body, Content, Exiting, SignedMessage, Suggestion};
use serde_json::{Value, json};
use store::changes::StoredPool;
use store::clock::unix_now;
use store::{cluster_files, names};
use tempfile::TempDir;

use crate::beacon_node::{HOODI, current_epoch, start_with};
use crate::program::{Said, create, finish, keys, phalanx};

const OLD: &str = "0x00000000219ab540356cBB839Cbe05303d7705Fa";
const NEW: &str = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed";

/// A cluster of four with two validators, whose nodes do not run.
struct Scene {
    place: TempDir,
    cluster: PathBuf,
}

impl Scene {
    fn new() -> Scene {
        let (place, cluster) = create(&["--num-validators=2"]);
        Scene { place, cluster }
    }

    fn node(&self, node: usize) -> PathBuf {
        self.cluster.join(format!("node{node}"))
    }

    fn at(&self, node: usize, words: &str) -> Said {
        finish(phalanx().current_dir(self.node(node)).args(words.split(' ')))
    }

    /// Runs a command in a terminal, types `response` at its prompt, and returns the output up to the prompt.
    fn typed(&self, node: usize, words: &str, response: &str) -> String {
        let mut command = phalanx();
        command.args(words.split(' ')).current_dir(self.node(node));
        crate::terminal::answered(command, response)
    }

    fn pool(&self, node: usize) -> StoredPool {
        let lock = cluster_files::load_lock(&self.node(node).join(names::LOCK)).expect("a lock");
        StoredPool::open(
            &store::DataDirectory::at(&self.node(node)),
            Arc::new(lock),
            self.key(node),
            unix_now(),
        )
        .expect("a pool")
    }

    fn key(&self, node: usize) -> cluster::NodeKey {
        cluster_files::load_key(&self.node(node).join(names::PRIVATE_KEY)).expect("a key")
    }

    /// Copies every node's signed messages to all other nodes.
    fn exchange(&self) {
        let mut pools: Vec<StoredPool> = (0..4).map(|node| self.pool(node)).collect();
        let entries = pools.iter().flat_map(|stored| stored.pool.entries());
        let all: Vec<SignedMessage> = entries.flat_map(reconfiguration::Entry::messages).cloned().collect();
        pools
            .iter_mut()
            .for_each(|stored| all.iter().for_each(|one| stored.store(one).expect("it is stored")));
    }

    /// A suggestion of operator 3 that no command would make.
    fn made_up(&self, created: u64, content: Content) -> SignedMessage {
        let body = Body::Suggestion(Suggestion { created, expires: created + 3_600, content });
        SignedMessage::sign(self.pool(3).pool.lock().lock_hash, PeerIndex(3), body, &self.key(3))
    }

    fn listed(&self, node: usize) -> Vec<Value> {
        serde_json::from_str(&self.at(node, "changes --json").well().stdout).expect("it is JSON")
    }

    /// Suggests, carries the suggestion to all, and returns its short name with the screen.
    fn suggest(&self, node: usize, words: &str) -> (String, String) {
        let screen = self.at(node, &format!("suggest {words} --yes")).well().stdout;
        self.exchange();
        (screen["Suggestion ".len()..][..8].to_owned(), screen)
    }

    fn beacon(&self) -> String {
        let validators = (0..2).map(|validator| keys(&self.node(0), validator).0).collect();
        format!("--beacon-node={}", start_with(HOODI, validators).0)
    }
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(text.contains(part), "expected {part:?} in: {text}"));
}

#[test]
fn an_approver_sees_old_and_new_and_who_has_responded_and_its_shares_sign_just_that() {
    let scene = Scene::new();
    let (id, _) = scene.suggest(0, &format!("fee-recipient {}", NEW.to_lowercase()));
    let declined = scene.at(3, &format!("decline {id} --yes")).well();
    assert_has(&declined.stdout, &[&format!("2 validators: fee recipient {NEW}, gas limit 60000000")]);
    scene.exchange();
    let said = scene.at(1, &format!("approve {id} --yes")).well();
    let entry = &scene.listed(1)[0];
    let time = |key: &str| cluster::utc_time(entry[key].as_u64().expect("a time"));
    let expected = format!(
        "Suggestion {id}: change the fee recipient or gas limit of 2 validators
  author      operator 0, at {}
  expires     {}, in 7 days
  needs       3 of the 4 operators
  approved    operator 0
  declined    operator 3
  waiting for operators 1 and 2
  you are     operator 1

2 validators: fee recipient {OLD} → {NEW}, gas limit 60000000 (unchanged)
  {}
  {}

You have approved this change. The change will be applied once it is approved by operator 2.
Ask them to run this on their own nodes:
  phalanx approve {id}
With --yes, use this ID: {}
",
        time("created_s"),
        time("expires_s"),
        keys(&scene.node(0), 0).0,
        keys(&scene.node(0), 1).0,
        &entry["id"].as_str().expect("a hash")[..32]
    );
    assert_eq!(said.stdout, expected);
    assert_has(&said.stderr, &["node is not running", "With --yes, use the 32-digit ID"]);
    for (key, value) in [
        ("state", json!("open")),
        ("approved", json!([0, 1])),
        ("declined", json!([3])),
        ("missing", json!([2])),
    ] {
        assert_eq!(entry[key], value);
    }

    let stored = scene.pool(1);
    let (lock, entry) = (stored.pool.lock(), stored.pool.entries()[0]);
    let claim = |(message, signature): (eth::ValidatorRegistration, _)| duty::Verify {
        key: cluster::GroupKey(message.pubkey),
        share: bls::ShareIndex::new(2),
        signing_root: store::fees::root(&message, HOODI),
        signature,
    };
    let signed = entry
        .content()
        .registrations(lock)
        .into_iter()
        .zip(stored.held_signatures(entry.id).expect("they are held"));
    let keys = cluster_files::key_table(lock, &scene.node(1)).expect("the lock is valid");
    assert_eq!(keys.verify(&signed.map(claim).collect::<Vec<_>>()), [true, true]);
}

#[test]
fn nothing_is_stored_without_a_yes_and_a_script_has_to_name_what_it_approves() {
    let scene = Scene::new();
    scene.at(0, "suggest new-shares").refused(&["--yes"]);
    assert!(!scene.node(0).join(names::CHANGES).exists());
    scene.at(1, "approve").refused(&["no suggestion needs your approval", "is not running"]);
    let (id, _) = scene.suggest(0, "new-shares");
    scene.at(1, "approve --yes").refused(&["--yes requires a suggestion ID"]);
    scene.at(1, &format!("approve {} --yes", &id[..4])).refused(&["at least 8"]);
    scene.at(1, "approve 0123456789ab --yes").refused(&["not found on this node"]);
    scene.at(1, &format!("approve {id} --yes --number 12345")).refused(&["adds no operator"]);
    for (response, approved) in [("no", json!([0])), ("yes", json!([0, 1]))] {
        let screen = scene.typed(1, "approve", response);
        assert_has(
            &screen,
            &[
                "reshare the validator keys",
                "take effect about 64 minutes later",
                "Make a new backup",
                "Approve?",
            ],
        );
        assert_eq!(scene.listed(1)[0]["approved"], approved);
    }
}

#[test]
fn edit_makes_no_directory_that_would_lack_an_unfinished_doppelganger_check() {
    let scene = Scene::new();
    std::fs::write(scene.node(0).join(names::KEYS_WATCHED), "").expect("written");
    scene
        .at(0, "edit reshare")
        .refused(&["still running its doppelganger check", "Permanently stop any other client"]);
    std::fs::write(scene.node(0).join(names::CHANGE_JOURNAL), "").expect("written");
    scene.at(0, "edit reshare").refused(&["still running its doppelganger check"]);
    std::fs::write(scene.node(1).join(names::KEYS_SPLIT), "").expect("written");
    scene.at(1, "edit reshare").refused(&["has not run its doppelganger check yet", "Let the node run"]);
}

#[test]
fn of_two_suggestions_that_conflict_an_operator_approves_one_at_a_time() {
    let scene = Scene::new();
    let (first, _) = scene.suggest(0, "new-shares");
    scene.at(0, "suggest validators 1 --yes").refused(&["conflicts with suggestion", &first]);
    let (second, screen) = scene.suggest(1, &format!("fee-recipient {NEW}"));
    assert_has(
        &screen,
        &[&format!("warning: suggestion {first} by operator 0 (reshare the validator keys) is also pending")],
    );
    assert_has(
        &scene.at(2, "approve").refused(&["2 suggestions match"]).stdout,
        &[&first, &second, "needs your approval"],
    );
    scene.at(2, &format!("approve {second} --yes")).well();
    scene.at(2, &format!("approve {first} --yes")).refused(&[&format!("phalanx decline {second}")]);
    scene.at(2, "retract").refused(&["no open suggestion"]);
    scene.at(2, &format!("retract {second} --yes")).refused(&["only the author, operator 1"]);
    assert_has(
        &scene.at(1, &format!("retract {second} --yes")).well().stdout,
        &["Suggestion status: withdrawn by its author."],
    );
    scene.exchange();
    scene.at(3, &format!("approve {second} --yes")).refused(&["is no longer open: withdrawn"]);
    scene.at(2, &format!("approve {first} --yes")).well();
}

#[test]
fn between_a_ceremony_and_its_new_lock_the_commands_say_what_is_waited_for() {
    let scene = Scene::new();
    scene.suggest(0, "new-shares");
    let mut stored = scene.pool(0);
    stored.finish(stored.pool.entries()[0].id).expect("it is stored");
    scene.at(0, &format!("suggest fee-recipient {NEW} --yes")).refused(&["produced a new cluster lock"]);
    assert_has(&scene.at(0, "changes").well().stdout, &["approved; `phalanx status` shows when"]);
    let note = store::lock_rotation::UnusedSharesMarker::of(&store::DataDirectory::at(&scene.node(1)));
    note.write(stored.pool.lock().lock_hash, Epoch(12)).expect("it is written");
    let address = crate::beacon_node::nowhere().replace("http://", "");
    scene.at(1, &format!("status --monitoring-address {address}")).refused(&["take effect at epoch 13"]);
}

#[test]
fn digits_that_two_suggestions_begin_with_name_neither() {
    let (scene, mut seen) = (Scene::new(), std::collections::BTreeMap::new());
    let (lock, key, now) = (scene.pool(3).pool.lock().lock_hash, scene.key(3), unix_now());
    let twins = (3_600..).find_map(|lifetime| {
        let body = Body::Suggestion(Suggestion {
            created: now,
            expires: now + lifetime,
            content: Content::NewShares,
        });
        let one = SignedMessage::sign(lock, PeerIndex(3), body, &key);
        seen.insert(one.id().hex()[..4].to_owned(), one.clone()).map(|other| [one, other])
    });
    let twins = twins.expect("there are only so many beginnings");
    twins.iter().for_each(|one| scene.pool(1).store(one).expect("it is stored"));
    scene.at(1, &format!("approve {}", &twins[0].id().hex()[..4])).refused(&["2 suggestions match"]);
}

#[test]
fn an_approver_compares_an_exit_with_its_own_beacon_node() {
    let scene = Scene::new();
    let beacon = scene.beacon();
    scene.at(0, "suggest exit --all --yes").refused(&["--beacon-node"]);
    scene
        .at(0, &format!("suggest exit --validators 1 {beacon} --yes"))
        .refused(&["in this cluster has index 1"]);
    let (id, _) = scene.suggest(0, &format!("exit --validators 1001 {beacon}"));
    let screen = scene.at(1, &format!("approve {id} {beacon} --yes")).well().stdout;
    assert_has(
        &screen,
        &["exit 1 validator", "cannot be undone", &format!("  1001  {}", keys(&scene.node(0), 1).0)],
    );
    for (index, epoch, why) in
        [(1001, 1, "your beacon node disagrees"), (1000, current_epoch() + 9, "is in the future")]
    {
        let validators = vec![Exiting { position: 0, index: ValidatorIndex(index) }];
        let lie = scene.made_up(unix_now(), Content::Exit { epoch: Epoch(epoch), validators });
        scene.pool(1).store(&lie).expect("it is stored");
        scene.at(1, &format!("approve {} {beacon} --yes", lie.id())).refused(&[why]);
    }
}

#[test]
fn new_validators_get_the_clusters_addresses_unless_others_are_named() {
    let scene = Scene::new();
    let (_, screen) = scene.suggest(0, "validators 3");
    assert_has(
        &screen,
        &[
            "validators: 2 → 5",
            &format!("withdrawal address  {OLD}"),
            "Do not deposit until `phalanx deposit check` tells you to",
        ],
    );
    scene
        .at(1, &format!("suggest validators 1 --withdrawal-address {NEW} --yes"))
        .refused(&["--fee-recipient-address"]);
    let (_, screen) =
        scene.suggest(1, &format!("validators 1 --withdrawal-address {NEW} --fee-recipient-address {OLD}"));
    assert_has(
        &screen,
        &[&format!("warning: no validator in this cluster uses the withdrawal address {NEW}")],
    );
}

#[test]
fn leaving_operators_help_only_if_they_must_and_a_lost_margin_is_named() {
    let scene = Scene::new();
    let (id, screen) = scene.suggest(1, "remove-operator 1");
    let parts = [
        ") leaves",
        ") becomes operator 1",
        "3 of 4 → 2 of 3",
        "needs       operators 0, 2 and 3",
        "YOU ARE LEAVING",
    ];
    assert_has(&screen, &parts);
    assert_has(&screen, &["does not need your approval"]);
    scene.at(1, &format!("approve {id} --yes")).refused(&["is not involved in that change"]);
    let (place, cluster) = create(&["--nodes=7"]);
    let screen = Scene { place, cluster }.at(6, "suggest remove-operator 4 5 6 --yes").well().stdout;
    assert_has(
        &screen,
        &[
            "operators 0, 1, 2, 3 and 6",
            "tolerates 2 nodes offline, but after this change it will tolerate only 1",
        ],
    );
}

#[test]
fn what_cannot_be_done_is_refused_before_anybody_is_prompted() {
    let scene = Scene::new();
    for (words, why) in [
        ("fee-recipient", "nothing to change"),
        ("fee-recipient 0x0000000000000000000000000000000000000000", "zero address"),
        ("fee-recipient --gas-limit 60", "60 is not a realistic gas limit"),
        ("validators 0", "1 to 1000 validators"),
        ("validators 4000000000", "1 to 1000 validators"),
        ("remove-operator 4", "no operator 4"),
        ("remove-operator 1 1", "twice"),
        ("replace-operator 9", "no operator 9"),
        ("replace-operator 2", "is not running"),
        ("add-operator --invitation-validity 721h", "30 days"),
        ("add-operator --yes", "--no-wait"),
        ("new-shares --valid-for 721h", "30 days"),
    ] {
        scene.at(0, &format!("suggest {words}")).refused(&[why]);
    }
    let foreign = format!("--validator-keys-dir={}", scene.node(1).join(names::KEYSTORES).display());
    scene.at(0, &format!("suggest fee-recipient {NEW} {foreign} --yes")).refused(&["belong to operator 1"]);
    fs::remove_file(scene.node(0).join("validator_keys/keystore-insecure-1.json")).expect("it is there");
    scene.at(0, "suggest new-shares --yes").refused(&["cannot take part in the key ceremony", "restore"]);
    assert_eq!(scene.listed(0), [] as [Value; 0]);
}
