//! Tests the stored and wire formats of signed messages and queries. Nodes of different releases hash and sign these bytes.

use cluster::NodeKey;
use eth::{Address, Epoch, Root, SignatureBytes};
use qbft::PeerIndex;
use reconfiguration::{Body, Content, NewValidators, Query, SignedMessage, Suggestion};

use crate::scene::{NOW, Scene, exit, fees, newcomer};

#[test]
fn messages_never_change() {
    let key = NodeKey::from_bytes(&[3; 32]).expect("a key");
    let signed = |body| SignedMessage::sign(Root([7; 32]), PeerIndex(1), body, &key);
    let suggested = [
        fees(5, &[0, 1]),
        exit(),
        Content::Validators(vec![NewValidators {
            count: 2,
            fee_recipient: Address([1; 20]),
            withdrawal: Address([2; 20]),
        }]),
        Content::NewShares,
        Content::ReplaceOperator { leaving: 2, joining: newcomer() },
        Content::AddOperators(vec![newcomer()]),
        Content::RemoveOperators { leaving: vec![2, 3], helping: vec![2], threshold: Some(2) },
    ]
    .map(|content| signed(Body::Suggestion(Suggestion { created: NOW, expires: NOW + 60, content })));
    let id = suggested[0].id();
    let about = [
        Body::Approval(id),
        Body::Decline(id),
        Body::Failure(id),
        Body::Signatures { id, signatures: vec![SignatureBytes([1; 96])] },
        Body::Changed { id, last_epoch: Some(Epoch(20)) },
    ];
    let all: Vec<SignedMessage> = suggested.into_iter().chain(about.map(signed)).collect();
    let written: Vec<String> =
        all.iter().map(|one| String::from_utf8(one.to_json()).expect("JSON is text")).collect();
    let sample: Vec<&str> = include_str!("statements.jsonl").lines().collect();
    assert_eq!(written, sample);
    let read: Vec<SignedMessage> =
        sample.iter().map(|line| serde_json::from_str(line).expect("a message")).collect();
    assert_eq!(read, all);
}

#[test]
fn queries_keep_their_form() {
    let mut scene = Scene::new();
    let id = scene.suggest(1, exit());
    scene.approve(&[0, 1], id);
    let (lock, id) = (scene.lock.lock_hash, id.0);
    let json = format!(r#"{{"lock":"{lock}","has":{{"{id}":{{"suggestion":[1],"approval":[0,1]}}}}}}"#);
    let query = Query::of(&scene.pools[2]);
    assert_eq!(serde_json::to_string(&query).expect("it is written"), json);
    let with_unknown_fields = json.replace("}}}", r#"}},"knows_exit_files":true,"knows_builders":true}"#);
    assert_eq!(serde_json::from_str::<Query>(&with_unknown_fields).expect("it is read"), query);

    let files = scene.suggest(1, crate::scene::exit_files());
    let content = serde_json::to_string(scene.pools[1].entry(files).expect("it is known").content());
    let expected =
        r#"{"exit_files":{"epoch":"5","validators":[{"position":0,"index":"7"}],"recipient":"age1x"}}"#;
    assert_eq!(content.expect("it is written"), expected);
    assert_eq!(query.response(&scene.pools[1]).len(), 1);
}

#[test]
fn a_removal_of_validators_keeps_its_form() {
    let (json, content) = (r#"{"remove_validators":[0,2]}"#, Content::RemoveValidators(vec![0, 2]));
    assert_eq!(serde_json::to_string(&content).expect("it is written"), json);
    assert_eq!(serde_json::from_str::<Content>(json).expect("it is read"), content);
}

#[test]
fn an_import_of_validators_keeps_its_form() {
    let [key, fees, withdrawal] =
        [("01", 48), ("02", 20), ("03", 20)].map(|(byte, count)| byte.repeat(count));
    let validator =
        format!(r#"{{"public_key":"0x{key}","fee_recipient":"0x{fees}","withdrawal":"0x{withdrawal}"}}"#);
    let json = format!(r#"{{"import_validators":{{"dealer":2,"timestamp":7,"validators":[{validator}]}}}}"#);

    let content: Content = serde_json::from_str(&json).expect("it is read");
    assert_eq!(serde_json::to_string(&content).expect("it is written"), json);
}

#[test]
fn a_list_of_builders_keeps_its_form() {
    let list = r#"{"timestamp":7,"builders":[{"url":"https://a","data":"0x61","keys":[],"trusted_gwei":0}]}"#;
    let json = format!(r#"{{"builders":{list}}}"#);
    let content: Content = serde_json::from_str(&json).expect("it is read");
    assert_eq!(serde_json::to_string(&content).expect("it is written"), json);

    let mut scene = Scene::new();
    let mut query = Query::of(&scene.pools[2]);
    query.builders = Some(reconfiguration::builders::BuilderReport::new(
        serde_json::from_str(list).expect("it is read"),
        &[],
    ));
    let start = format!(r#"{{"lock":"{}","has":{{}}"#, scene.lock.lock_hash);
    let signed = "0x7ea4e3dad54f18c433b86a300c430d470892b39c0414dea5001fb2dbdd3b0383";
    let written = format!(r#"{start},"builders":{{"list":{list},"signed":"{signed}"}}}}"#);
    assert_eq!(serde_json::to_string(&query).expect("it is written"), written);

    scene.suggest(1, content);
    assert_eq!(query.response(&scene.pools[1]).len(), 1);
}

#[test]
fn a_plan_of_post_quantum_keys_keeps_its_form() {
    let (key, slots) = ("01".repeat(48), r#""first_epoch":1,"vrf_first_slot":7,"vrf_slots":64"#);
    let to = "02".repeat(20);
    let json = format!(
        r#"{{"pq_keys":{{"dealer":2,"validators":["0x{key}"],"joining":{{"0x{key}":"0x{to}"}},"size":"core","leaves":512,{slots}}}}}"#
    );

    let content: Content = serde_json::from_str(&json).expect("it is read");
    assert_eq!(serde_json::to_string(&content).expect("it is written"), json);
}
