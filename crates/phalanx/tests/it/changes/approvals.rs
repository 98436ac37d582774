//! An approval changes what its screen has shown and nothing else, in any file and in any other cluster.
//!
//! Each test compares all files of all nodes before and after, and expects exactly the differences that the table lists.

mod carried_out;
mod files;

use std::collections::BTreeSet;
use std::path::Path;

use cluster::builders::BuilderList;
use cluster::{Enr, GroupKey, Lock, NodeKey};
use custody::EnvelopeKey;
use eth::{SignatureBytes, SignedVoluntaryExit, VoluntaryExit};
use reconfiguration::import::{Import, ImportedValidator};
use reconfiguration::{FeeGroup, NewValidators, Newcomer};
use store::DataDirectory;
use store::exits::ExitStore;
use threshold_xmss::{Plan, Size, VRF_SLOTS};

use self::files::{Difference, Files};
use super::*;
use crate::beacon_node::hoodi;

const EXIT_EPOCH: Epoch = Epoch(5);

const OUTSIDER: GroupKey = GroupKey(eth::PublicKeyBytes([0xab; 48]));

/// One kind of suggestion. If it concerns validators, it names the second of two.
struct Kind {
    content: Content,
    /// What the screen has to show. Here and below, `NAMED` stands for the key of the named validator.
    shown: &'static [&'static str],
    /// The files that an approval deletes. Each approval also adds its signed message and the operator's consent.
    deleted: &'static [&'static str],
    /// What running nodes then change beside their suggestions. `None` for a key ceremony, which replaces most files.
    carried_out: Option<&'static [(Difference, &'static str)]>,
}

fn kinds() -> Vec<Kind> {
    let address = NEW.parse().expect("an address");
    let exiting = vec![Exiting { position: 1, index: ValidatorIndex(1001) }];
    let envelope_key = EnvelopeKey::parse(&EnvelopeKey::generate()).expect("a key");
    let record = Enr::new(&NodeKey::from_bytes(&[9; 32]).expect("a key"), None, None).to_string();
    let newcomer = Newcomer { record, addresses: Vec::new() };
    let ceremony = |content, shown| Kind { content, shown, deleted: &[], carried_out: None };
    vec![
        Kind {
            content: Content::Fees {
                timestamp: unix_now(),
                groups: vec![FeeGroup { fee_recipient: address, gas_limit: 60_000_000, validators: vec![1] }],
            },
            shown: &["fee recipient or gas limit of 1 validator", NEW, "NAMED"],
            deleted: &[],
            carried_out: Some(&[
                (Difference::Added, names::FEE_OVERRIDES),
                (Difference::Added, names::PREVIOUS_FEE_RECIPIENTS),
                (Difference::Changed, names::PROPOSER_CONFIG),
            ]),
        },
        Kind {
            content: Content::Builders(builder_list("https://new.example", unix_now())),
            shown: &["new.example is new", "present.example is removed"],
            deleted: &[],
            carried_out: Some(&[
                (Difference::Changed, names::BUILDERS),
                (Difference::Changed, names::PROPOSER_CONFIG),
            ]),
        },
        Kind {
            content: Content::ExitFiles {
                epoch: EXIT_EPOCH,
                validators: exiting.clone(),
                recipient: envelope_key.recipient(),
            },
            shown: &["exit files for 1 validator", "Nothing is broadcast now", "NAMED"],
            deleted: &[],
            carried_out: Some(&[(Difference::Added, names::EXIT_RECORD)]),
        },
        Kind {
            content: Content::Exit { epoch: EXIT_EPOCH, validators: exiting },
            shown: &["exit 1 validator", "NAMED"],
            deleted: &["exits/NAMED-5.dropped", "exits/NAMED-any.dropped"],
            carried_out: Some(&[
                (Difference::Added, "complete-exits/NAMED-5.json"),
                (Difference::Changed, names::EXIT_RECORD),
            ]),
        },
        ceremony(
            Content::Validators(vec![NewValidators {
                count: 3,
                fee_recipient: address,
                withdrawal: address,
            }]),
            &["validators: 2 → 5", NEW],
        ),
        ceremony(
            Content::ImportValidators(Import {
                dealer: 3,
                timestamp: unix_now(),
                validators: vec![ImportedValidator {
                    public_key: OUTSIDER,
                    fee_recipient: address,
                    withdrawal: OLD.parse().expect("an address"),
                }],
            }),
            &["validators: 2 → 3", OLD, NEW, "KNOWS THE FULL KEYS"],
        ),
        ceremony(
            Content::RemoveValidators(vec![1]),
            &["validators: 2 → 1", "1001  NAMED  active", "WILL MISS ALL DUTIES"],
        ),
        ceremony(
            Content::PqKeys(Plan {
                dealer: Some(3),
                validators: vec![OUTSIDER.0],
                joining: [(OUTSIDER.0, crate::program::ADDRESS.parse().expect("an address"))].into(),
                first_epoch: ((unix_now() - hoodi().genesis.genesis_time) / 384) as u32,
                size: Size::Small,
                leaves: 512,
                vrf_first_slot: ((unix_now() - hoodi().genesis.genesis_time) / 12) as u32,
                vrf_slots: VRF_SLOTS,
            }),
            &["validator 1002", "JOINS this cluster at Izar", "SEE THE FULL KEYS"],
        ),
        ceremony(Content::NewShares, &["reshare the validator keys"]),
        ceremony(
            Content::ReplaceOperator { leaving: 0, joining: newcomer.clone() },
            &[") leaves", "joins as operator 0", "up to an epoch of duties"],
        ),
        ceremony(Content::AddOperators(vec![newcomer]), &["joins as operator 4", "3 of 4 → 4 of 5"]),
        ceremony(
            Content::RemoveOperators { leaving: vec![0], helping: Vec::new(), threshold: None },
            &[") leaves", "3 of 4 → 2 of 3"],
        ),
    ]
}

impl Kind {
    /// What a fleet's screen has to show. It leaves out what differs between clusters in which the same happens.
    fn shown_in_fleet(&self) -> &'static [&'static str] {
        match self.content {
            Content::Fees { .. } => &["1 validator: the fee recipient changes to", NEW, "NAMED"],
            Content::Builders(_) => self.shown,
            Content::ExitFiles { .. } => {
                &["1 validator: the author receives exit files", "Nothing is broadcast now"]
            }
            Content::Exit { .. } => &["exit validators", "NAMED"],
            Content::Validators(_) => &["3 validators: new validators use withdrawal address", NEW],
            Content::ImportValidators(_) | Content::RemoveValidators(_) => self.shown,
            Content::PqKeys(_) => &["threshold  3 of 4 operators", "SEE THE FULL KEYS"],
            Content::NewShares => &["reshare the keys"],
            Content::ReplaceOperator { .. } => &["operator 0 leaves", "a new operator joins"],
            Content::AddOperators(_) => &["a new operator joins", "3 of 4 → 4 of 5"],
            Content::RemoveOperators { .. } => &["operator 0 leaves", "3 of 4 → 2 of 3"],
        }
    }

    fn name(&self) -> String {
        match json!(self.content) {
            Value::String(name) => name,
            Value::Object(fields) => fields.keys().next().expect("one field").clone(),
            other => panic!("{other} names no variant"),
        }
    }

    fn approval(&self, lock: &Lock, id: &str, operator: usize) -> Vec<(Difference, String)> {
        let pool = format!("{}/{}", names::CHANGES, reconfiguration::Id(lock.lock_hash).hex());
        let mut differences = vec![
            (Difference::Added, format!("{pool}/{id}.approval-{operator}.json")),
            (Difference::Added, format!("{pool}/{id}.consent.json")),
        ];
        if matches!(self.content, Content::PqKeys(_)) {
            differences.push((Difference::Added, format!("{}/{id}/terms.json", names::PQ_KEYS)));
        }
        differences.extend(self.deleted.iter().map(|file| (Difference::Deleted, with_key(file, lock))));
        differences
    }
}

fn with_key(text: &str, lock: &Lock) -> String {
    text.replace("NAMED", &lock.validators[1].group_key.to_string())
}

fn builder_list(url: &str, timestamp: u64) -> BuilderList {
    let builder = store::builders::from_url(&url.parse().expect("a URL")).expect("a builder");
    BuilderList { timestamp, builders: vec![builder] }
}

impl Scene {
    fn lock(&self) -> Lock {
        cluster_files::load_lock(&self.node(0).join(names::LOCK)).expect("a lock")
    }

    /// Gives a node what its operator has decided earlier, so that an approval has something to spoil: a list of builders, notes
    /// against exits, and a suggestion that waits. Nodes have the same suggestion only if `suggested_at` is the same.
    fn give_earlier_decisions(&self, node: usize, suggested_at: u64) {
        let data = DataDirectory::at(&self.node(node));
        store::builders::write(&data, &builder_list("https://present.example", 1)).expect("it is stored");
        let validators: BTreeSet<GroupKey> = self.lock().validators.iter().map(|one| one.group_key).collect();
        let exits = ExitStore::partial(&data);
        exits.note_staying(&validators).expect("it is noted");
        for validator in &validators {
            for epoch in [EXIT_EPOCH, Epoch(EXIT_EPOCH.0 + 1)] {
                exits.note_dropped(validator, epoch).expect("it is noted");
            }
        }
        let unrelated = Content::Builders(builder_list("https://unrelated.example", 2));
        self.pool(node).store(&self.made_up(suggested_at, unrelated)).expect("it is stored");
    }

    /// Gives a stopped node a partial exit of the first validator. A running node would find its signature wrong.
    fn give_partial_exit(&self, node: usize) {
        let message = VoluntaryExit { epoch: Epoch(3), validator_index: ValidatorIndex(1000) };
        let exit = SignedVoluntaryExit { message, signature: SignatureBytes([9; 96]) };
        let exits = ExitStore::partial(&DataDirectory::at(&self.node(node)));
        exits.write(&self.lock().validators[0].group_key, exit).expect("it is stored");
    }
}

#[derive(Clone, Copy)]
enum Approval {
    AtOneNode,
    InFleet,
}

/// Approves each kind in a fleet of three nodes. `meant` approves. `sibling` has the same suggestion, but the command leaves that
/// node out. `other` is of another cluster, in which another suggestion waits.
fn assert_each_kind_changes_only_what_is_shown(approval: Approval) {
    let scene = Scene::new();
    let other = Scene::new();
    let members = [("meant", &scene, 1), ("sibling", &scene, 2), ("other", &other, 1)];
    let now = unix_now();
    for (_, cluster, node) in members {
        cluster.give_earlier_decisions(node, now);
        cluster.give_partial_exit(node);
    }
    let lock = Arc::new(scene.lock());
    let on_chain = lock.validators.iter().map(|one| one.group_key).chain([OUTSIDER]);
    let beacon_node = start_with(HOODI, on_chain.map(|key| key.to_string()).collect()).0;
    let settings = format!("beacon-node-endpoints = {beacon_node:?}\n");
    for kind in kinds() {
        let place = tempfile::tempdir().expect("a directory");
        let fleet = place.path();
        fs::write(fleet.join("fleet.toml"), &settings).expect("written");
        for (name, cluster, node) in members {
            Files::read(&cluster.node(node)).copy_to(&fleet.join(name));
        }
        let suggestion = scene.made_up(unix_now(), kind.content.clone());
        for (name, node) in [("meant", 1), ("sibling", 2)] {
            let data = DataDirectory::at(&fleet.join(name));
            let mut pool =
                StoredPool::open(&data, Arc::clone(&lock), scene.key(node), unix_now()).expect("a pool");
            pool.store(&suggestion).expect("it is stored");
        }
        let id = suggestion.id().hex();

        let before = Files::read(fleet);
        let screen = approve(approval, fleet, &id, !kind.content.newcomers(&lock).is_empty());
        let differences = Files::read(fleet).differences_from(&before);

        let in_meant = |(difference, file)| (difference, format!("meant/{file}"));
        let expected: BTreeSet<_> = kind.approval(&lock, &id, 1).into_iter().map(in_meant).collect();
        assert_eq!(differences, expected, "{}", kind.name());
        let shown = match approval {
            Approval::AtOneNode => kind.shown,
            Approval::InFleet => kind.shown_in_fleet(),
        };
        for part in shown {
            assert_has(&screen, &[&with_key(part, &lock)]);
        }
        let unnamed = lock.validators[0].group_key.to_string();
        if !kind.content.changes_lock() {
            assert!(!screen.contains(&unnamed), "{screen}");
        }
    }
}

fn approve(approval: Approval, fleet: &Path, id: &str, has_newcomer: bool) -> String {
    let typed = |words: &[&str]| finish(phalanx().current_dir(fleet).args(words)).well().stdout;
    let mut number = String::new();
    if has_newcomer {
        let listed: Vec<Value> =
            serde_json::from_str(&typed(&["changes", "--json", "--data-dir=meant"])).expect("it is JSON");
        let entry = listed.iter().find(|entry| entry["id"] == id).expect("it is listed");
        number = format!("--number={}", entry["number"].as_str().expect("a number"));
    }
    match (approval, has_newcomer) {
        (Approval::AtOneNode, false) => typed(&["approve", id, "--yes", "--data-dir=meant"]),
        (Approval::AtOneNode, true) => typed(&["approve", id, &number, "--yes", "--data-dir=meant"]),
        (Approval::InFleet, false) => typed(&["fleet", "approve", id, "--yes", "--clusters=meant,other"]),
        // In a fleet the number alone names what is approved.
        (Approval::InFleet, true) => typed(&["fleet", "approve", &number, "--yes", "--clusters=meant,other"]),
    }
}

#[test]
fn each_kind_of_suggestion_has_a_row() {
    // The error for an unknown variant lists all known ones, each between backticks.
    let error = serde_json::from_value::<Content>(json!("unknown")).expect_err("no such kind").to_string();
    let (_, list) = error.split_once("expected one of").expect("the error lists the variants");
    let variants: BTreeSet<String> = list.split('`').skip(1).step_by(2).map(str::to_owned).collect();
    assert_eq!(BTreeSet::from_iter(kinds().iter().map(Kind::name)), variants);
}

#[test]
fn an_approval_of_any_kind_changes_only_what_it_has_shown() {
    assert_each_kind_changes_only_what_is_shown(Approval::AtOneNode);
}

#[test]
#[ignore = "takes over five seconds"]
fn a_fleets_approval_of_any_kind_changes_only_what_it_has_shown() {
    assert_each_kind_changes_only_what_is_shown(Approval::InFleet);
}
