//! Tests when the keeper writes the proposer config, and when it leaves the file alone.

use cluster::builders::BuilderList;
use eth::Address;
use serde_json::{Value, json};

use super::*;

const CLIENT: NodeFacts = NodeFacts { has_client: true, scheduled_gas_limit: None };
const NO_CLIENT: NodeFacts = NodeFacts { has_client: false, ..CLIENT };
const REWRITTEN: Outcome = Outcome { is_rewritten: true, problem: None };

/// Later than the test cluster's lock, in Unix seconds.
const SIGNED_AT: u64 = 1_750_000_000;

/// The files of operator 1.
struct Node {
    _place: tempfile::TempDir,
    config: Config,
    lock: Lock,
}

impl Node {
    fn new() -> Node {
        let place = tempfile::tempdir().expect("a directory");
        let cluster = fixtures::cluster();
        let config = crate::testing::config(place.path(), &cluster, &cluster.lock.to_json());
        Node { _place: place, config, lock: cluster.lock }
    }

    /// As beside a confined node, the writer has to reread the lock.
    fn start(&self) -> Writer {
        Writer::new(self.config.clone(), &Arc::new(self.lock.clone()), 1)
    }

    fn file(&self) -> Value {
        serde_json::from_slice(&fs::read(self.config.proposer_config_path()).expect("it exists"))
            .expect("JSON")
    }

    fn registration(&self, recipient: u8, timestamp: u64) -> SignedValidatorRegistration {
        fixtures::registration(0, recipient, timestamp, self.lock.definition.fork_version)
    }

    fn first_share(&self) -> String {
        self.lock.validators[0].shares[1].0.to_string()
    }
}

#[test]
fn the_file_is_written_only_for_a_validator_client() {
    let node = Node::new();
    let with_keystores = Config { validator_keys_dir: Some("keys".into()), ..node.config.clone() };
    let without_api = Config { validator_api_address: None, ..node.config.clone() };
    for (config, facts) in [(with_keystores, NO_CLIENT), (without_api, CLIENT)] {
        let mut writer = Writer::new(config, &Arc::new(node.lock.clone()), 1);
        writer.create_early();
        assert_eq!(writer.update(facts), Outcome::default());
        assert!(!node.config.data.path(names::VC_CONFIG).exists());
    }

    node.start().create_early();
    assert_eq!(node.file()["default_config"]["fee_recipient"], json!(node.lock.validators[0].fee_recipient));
}

#[test]
fn the_file_follows_fee_recipients_builders_and_the_gas_limit_schedule() {
    let node = Node::new();
    let mut writer = node.start();
    assert_eq!(writer.update(CLIENT), Outcome::default());

    fees::add(&node.config.overrides_file, &[node.registration(7, SIGNED_AT)]).expect("written");
    assert_eq!(writer.update(CLIENT), REWRITTEN);
    assert_eq!(
        node.file()["proposer_config"],
        json!({ node.first_share(): { "fee_recipient": Address([7; 20]) } })
    );

    let builder = store::builders::from_url(&"https://a.example".parse().expect("a URL")).expect("a builder");
    let list = BuilderList { timestamp: 1, builders: vec![builder] };
    store::builders::write(&node.config.data, &list).expect("written");
    assert_eq!(writer.update(CLIENT), REWRITTEN);
    assert_eq!(node.file()["default_config"]["builder"]["builders"], json!([{ "url": "https://a.example" }]));

    store::builders::write(&node.config.data, &BuilderList { timestamp: 2, builders: Vec::new() })
        .expect("written");
    assert_eq!(writer.update(CLIENT), REWRITTEN);
    assert_eq!(node.file()["default_config"].get("builder"), None);

    let scheduled = NodeFacts { scheduled_gas_limit: Some(200_000_000), ..CLIENT };
    assert_eq!(writer.update(scheduled), REWRITTEN);
    assert_eq!(node.file()["default_config"]["gas_limit"], "200000000");

    assert_eq!(writer.update(scheduled), Outcome::default());
    assert_eq!(node.start().update(scheduled), Outcome::default(), "a restart changes nothing");
}

#[test]
fn new_key_shares_replace_the_old_ones_in_the_file() {
    let mut node = Node::new();
    fees::add(&node.config.overrides_file, &[node.registration(7, SIGNED_AT)]).expect("written");
    node.start().update(CLIENT);

    node.lock.validators[0].shares.rotate_left(1);
    let lock = Arc::new(node.lock.clone());
    assert_eq!(Writer::new(node.config.clone(), &lock, 1).update(CLIENT), REWRITTEN);
    assert_eq!(
        node.file()["proposer_config"],
        json!({ node.first_share(): { "fee_recipient": Address([7; 20]) } })
    );
}

#[test]
fn only_registrations_that_are_signed_and_due_reach_the_file() {
    let node = Node::new();
    let message = node.registration(9, SIGNED_AT).message;
    let forged = SignedValidatorRegistration { message, ..node.registration(7, SIGNED_AT) };
    let early = node.registration(8, unix_now() + 3_600);
    fs::write(&node.config.overrides_file, fees::to_json(vec![forged, early])).expect("written");

    let mut writer = node.start();
    writer.update(CLIENT);
    assert_eq!(node.file()["proposer_config"], json!({}));
    assert_eq!(writer.next_due, Some(early.message.timestamp));
}

#[test]
fn an_edited_file_is_kept_and_reported_until_the_operator_deletes_it() {
    let node = Node::new();
    let path = node.config.proposer_config_path();
    let mut writer = node.start();
    writer.update(CLIENT);

    let ours = fs::read_to_string(&path).expect("it exists");
    let recipient = node.lock.validators[0].fee_recipient.expect("there is one").to_string();
    let edited = ours.replace(&recipient, &Address([9; 20]).to_string());
    fs::write(&path, &edited).expect("written");

    let problem = check_proposer_config(&node.config);
    assert!(
        problem.as_ref().is_some_and(|problem| problem.cause.contains("fee recipient 0x0909")),
        "{problem:?}"
    );
    assert_eq!(writer.update(CLIENT).problem, problem);
    assert_eq!(writer.update(CLIENT).problem, problem);
    assert!(node.start().update(NO_CLIENT).problem.is_some(), "also if the node signs itself");
    assert_eq!(fs::read_to_string(&path).expect("it exists"), edited);

    fs::remove_file(&path).expect("removed");
    assert_eq!(writer.update(CLIENT), REWRITTEN);
    assert_eq!(fs::read_to_string(&path).expect("it exists"), ours);
}

#[test]
fn a_failed_write_is_retried_and_reported_only_if_a_client_expects_the_file() {
    let node = Node::new();
    // Unlike permissions, a file in place of the directory also stops root.
    let directory = node.config.data.path(names::VC_CONFIG);
    fs::write(&directory, "").expect("written");

    let mut writer = node.start();
    assert_eq!(writer.update(CLIENT), Outcome::default());

    let named = Config { proposer_config_file: Some(directory.join("named.json")), ..node.config.clone() };
    assert!(Writer::new(named, &Arc::new(node.lock.clone()), 1).update(CLIENT).problem.is_some());

    fs::remove_file(&directory).expect("removed");
    writer.update(CLIENT);
    assert_eq!(node.file()["version"], "v1.0.0");
}
