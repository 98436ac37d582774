//! Pins every derivation to `model/vectors.txt`, which `model/derivations.py` writes without any code of this crate.

use super::*;
use crate::batch::Batch;
use crate::derive::{Secret, hash};
use crate::messages::json;
use crate::pairing::{Greeting, Paired};
use crate::record::{KeyRecord, Roots};
use crate::session::{Ephemeral, Session};

#[test]
fn all_derivations_match_the_model() {
    let mut terms = terms(4, 1);
    terms.plan.joining.insert(terms.plan.validators[0], eth::Address([7; 20]));
    let greeting = |byte| Greeting { terms: terms.hash(), offer: vec![byte; 3], answer: None };
    let pairing = Paired(vec![greeting(1), greeting(2)]).hash();
    let parameter = terms.parameter(0, &pairing);

    let mut drawn = 0;
    let mut dealer = Dealer::new(parameter.0, 4, || {
        drawn += 1;
        [drawn; 32]
    });
    let batches =
        [0, 1, 2].map(|number| Batch { number, bytes: dealer.next_batch([100 + number as u8; 32]) });

    let public_key = dealer.manifest.public_key();
    let roots = Some(Roots { public_key, vrf_root: VrfRoot([6; 40]) });
    let record =
        KeyRecord { manifest: dealer.manifest.hash(), seeds: dealer.seeds.commitment(), roots, passed: None };

    let message = registration::possession_message(CHAIN_ID, &terms.plan.validators[0], &public_key);
    let seed = hash("shuffle", &[&[8; 20]]);
    let order = [0, 1, 255].map(|position| shuffle::leaf_at(position, 280_000, &seed).to_be_bytes());
    let session = Session { channel_key: &Secret([3; 32]), requester: 1, responder: 0, topic: b"topic" };

    let invitation = joint::Invitation { job: 5, members: vec![3, 0, 1], nonce: Root([2; 32]) };
    let salt = joint::salt(&parameter, &invitation, &[4; 96]);
    let trials = (0..32).map(|byte| u8::from(joint::is_trial(&Root([1; 32]), &[byte; 20])));
    let drawn = (0..4).map(|sender| seeds::Drawn::new(&Secret([sender; 32]), &parameter, [sender, 3], 4));

    let computed: [(&str, &[u8]); 18] = [
        ("terms", &terms.hash().0),
        ("pairing", &pairing.0),
        ("parameter", &parameter.0),
        ("batch", &batches[2].hash(&parameter).0),
        ("public_key", &public_key.0),
        ("statement", &record.statement().expect("it has roots").0),
        ("possession", &message),
        ("randomizer", &search::search(&public_key, 17, &message, [8; 20])),
        ("order", order.as_flattened()),
        ("channel", &pairing::channel_key(&Secret([3; 32]), &pairing, [2, 1]).0),
        ("query", &session.derive("query", &[b"offer"]).0),
        ("response", &session.response_key(b"offer", b"capsule", &Secret([4; 32])).0),
        ("vote", &signing::sample_vote()),
        ("drawn", &seeds::Seeds::assemble(drawn).commitment().0),
        ("link", &joint::link_key(&Secret([3; 32]), &Secret([4; 32]), [2, 1]).0),
        ("salt", &salt),
        ("stream", &joint::stream_key(&Secret([3; 32]), &salt).0),
        ("trials", &Vec::from_iter(trials)),
    ];
    let lines =
        String::from_iter(computed.map(|(name, bytes)| format!("{name} {}\n", const_hex::encode(bytes))));
    assert_eq!(lines, include_str!("../../model/vectors.txt"));
}

#[test]
fn the_queries_keep_their_encoding() {
    let audit = Topic::Audit { key: 1, statement: Root::ZERO, round: audit::Round::Release(2) };
    let topics = [
        Topic::Greeting,
        Topic::Report,
        Topic::Deal { key: 1 },
        Topic::Manifest { key: 1 },
        Topic::Batches { key: 1, first: 2, count: 3 },
        Topic::Seeds { key: 1 },
        Topic::Making(joint::Request::Status { run: Root::ZERO, from: 2 }),
        Topic::Making(joint::Request::Batch { job: 2, hash: Root::ZERO }),
        Topic::Making(joint::Request::Trial { hash: Root::ZERO }),
        audit,
    ];
    let expected = r#"["greeting","report",{"deal":{"key":1}},{"manifest":{"key":1}},{"batches":{"key":1,"first":2,"count":3}},{"seeds":{"key":1}},{"making":{"status":{"run":"ZERO","from":2}}},{"making":{"batch":{"job":2,"hash":"ZERO"}}},{"making":{"trial":{"hash":"ZERO"}}},{"audit":{"key":1,"statement":"ZERO","round":{"release":2}}}]"#;
    assert_eq!(String::from_utf8(json(&topics)), Ok(expected.replace("ZERO", &Root::ZERO.to_string())));

    let query = hostile_node::query_with(&Secret([3; 32]), 1, 0, audit);
    let offer = const_hex::encode_prefixed(Ephemeral::new(&Secret([4; 32])).offer());
    assert!(String::from_utf8_lossy(&query).contains(&format!(r#"}},"offer":{{"key":"{offer}","tag":"0x"#)));
    assert_eq!(ceremony_of(&query), Some(Root([9; 32])));
}
