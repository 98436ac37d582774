//! An intruder in every network process. It can change any message, and name any sender.

use super::*;
use crate::derive::Secret;
use crate::messages::json;
use crate::session::{Ephemeral, Session};

pub(super) fn query_with(channel_key: &Secret, requester: u8, responder: u8, topic: Topic) -> Vec<u8> {
    let session = Session { channel_key, requester, responder, topic: &json(&topic) };
    json(&Query {
        ceremony: Root([9; 32]),
        topic,
        offer: Some(session.offer(&Ephemeral::new(&Secret([4; 32])))),
    })
}

#[test]
fn no_seed_moves_before_the_operator_has_confirmed_the_right_code() {
    let mut cluster = Cluster { confirms: false, ..Cluster::new(terms(3, 1)) };
    cluster.run();
    let code = cluster.keepers[0].record.unconfirmed_code().expect("paired");
    assert_eq!(code.to_string().to_uppercase().replace('-', " ").parse(), Ok(code));

    for (disk, typed) in cluster.disks.iter().zip([code, code, "00".repeat(20).parse().expect("a code")]) {
        disk.borrow_mut().confirmed = Some(typed);
    }
    assert_eq!(cluster.run(), [Outcome::Unfinished; 3]);
    assert_eq!(Vec::from_iter(cluster.keepers.iter().map(|keeper| keeper.secrets.seeds.len())), [1, 1, 0]);
}

#[test]
fn a_faked_peer_gives_different_codes() {
    let [mut left, mut right] = [0, 10].map(|starts| {
        let mut cluster = Cluster { confirms: false, starts, ..Cluster::new(terms(2, 1)) };
        (0..2).for_each(|operator| cluster.restart(operator));
        cluster.run();
        cluster
    });

    let codes =
        [left.keeper(0), right.keeper(1)].map(|honest| honest.record.unconfirmed_code().expect("paired"));
    assert_ne!(codes[0], codes[1]);
}

#[test]
fn keepers_with_other_terms_never_pair() {
    let mut cluster = Cluster::new(terms(2, 1));
    cluster.terms.chain_id = 1;
    cluster.restart(1);

    cluster.run();
    let Progress { stage, waiting_for, .. } = cluster.keeper(0).progress();
    assert_eq!((stage, waiting_for), (Stage::Pairing, vec![1]));
}

#[test]
fn a_query_is_answered_only_with_its_own_senders_tag() {
    let mut cluster = Cluster::confirmed(terms(3, 1));
    cluster.work(0);
    let (right, deal) = (cluster.keepers[1].secrets.channel_keys[&0].clone(), Topic::Deal { key: 0 });

    let mut own_offer = Query::parse(&query_with(&right, 1, 0, deal)).expect("a query");
    own_offer.offer.as_mut().expect("an offer").key = Ephemeral::new(&Secret([5; 32])).offer();
    let other_topic =
        Query { topic: deal, ..Query::parse(&query_with(&right, 1, 0, Topic::Report)).expect("a query") };

    for (case, sender, query, is_answered) in [
        ("honest", 1, query_with(&right, 1, 0, deal), true),
        ("under another name", 2, query_with(&right, 1, 0, deal), false),
        ("from the keeper itself", 0, query_with(&right, 0, 0, deal), false),
        ("reflected", 1, query_with(&right, 0, 1, deal), false),
        ("with a guessed key", 1, query_with(&Secret([0; 32]), 1, 0, deal), false),
        ("with the intruder's offer", 1, json(&own_offer), false),
        ("with another topic", 1, json(&other_topic), false),
        ("without a session", 1, json(&Query { ceremony: Root([9; 32]), topic: deal, offer: None }), false),
    ] {
        assert_eq!(!cluster.keeper(0).respond(sender, &query).is_empty(), is_answered, "{case}");
    }
}

#[test]
fn changed_and_replayed_responses_only_delay_the_key() {
    let (mut cluster, mut random) = (Cluster::confirmed(terms(4, 1)), fastrand::Rng::with_seed(3));
    let mut seen: Vec<Vec<u8>> = vec![Vec::new()];

    for _ in 0..40 {
        cluster.round(&mut |response| match random.u8(..6) {
            0 if !response.bytes.is_empty() => {
                let at = random.usize(..response.bytes.len());
                response.bytes[at] ^= 1;
            }
            1 => response.bytes = seen[random.usize(..seen.len())].clone(),
            _ => seen.push(response.bytes.clone()),
        });
    }

    cluster.finish();
    assert!(cluster.disks.iter().all(|disk| disk.borrow().stock == cluster.disks[0].borrow().stock));
}

#[test]
fn a_recording_reveals_no_seed_even_with_every_stored_key() {
    let (mut cluster, mut deals, mut all) = (Cluster::new(terms(3, 1)), Vec::new(), Vec::<u8>::new());
    let record = |response: &mut InFlight| match response.topic {
        Topic::Deal { .. } => deals.push((response.requester, response.bytes.clone())),
        Topic::Batches { .. } => {}
        _ => all.extend(&response.bytes),
    };
    assert_eq!(cluster.run_until(record, |_| false), [Outcome::Complete; 3]);
    all.extend(deals.iter().flat_map(|(_, bytes)| bytes));

    let stored = cluster.keepers.iter().flat_map(|keeper| {
        let seeds = &keeper.secrets.seeds[0];
        keeper.secrets.channel_keys.values().chain(seeds.masks.values()).chain([&seeds.vrf])
    });
    for secret in stored {
        for spelling in [secret.0.to_vec(), const_hex::encode(secret.0).into_bytes()] {
            assert!(!all.windows(spelling.len()).any(|part| part == spelling));
        }
        for (requester, bytes) in &deals {
            let channel_key = &cluster.keepers[0].secrets.channel_keys[requester];
            let session = Session {
                channel_key,
                requester: *requester,
                responder: 0,
                topic: &json(&Topic::Deal { key: 0 }),
            };
            assert!(session.open(&Ephemeral::new(secret), bytes).is_none());
        }
    }
    assert_eq!(deals.len(), 2);
}

#[test]
fn queries_for_what_does_not_exist_get_nothing() {
    let mut cluster = Cluster::new(terms(2, 1));
    cluster.finish();
    let channel_key = cluster.keepers[1].secrets.channel_keys[&0].clone();

    for topic in [
        Topic::Deal { key: 0 },
        Topic::Manifest { key: usize::MAX },
        Topic::Batches { key: 0, first: 33, count: 1 },
        Topic::Batches { key: 0, first: u32::MAX, count: u32::MAX },
        Topic::Audit {
            key: 0,
            statement: cluster.keepers[0].record.keys[0].statement().expect("computed"),
            round: audit::Round::Coin,
        },
    ] {
        assert!(cluster.keeper(0).respond(1, &query_with(&channel_key, 1, 0, topic)).is_empty(), "{topic:?}");
    }
    assert!(
        cluster.keeper(0).query(7).is_none()
            && cluster.keeper(0).receive(7, b"{}").is_ok_and(|is_news| !is_news)
    );
}
