//! Hosts of a ceremony that exchange messages.

use std::sync::Arc;
use std::time::Duration;

use ::cluster::GroupKey;
use dkg::{
    Announcement, EndorsedAnnouncement, Input, Output, PedersenMessage, Share, SignatureSet, SignedObject,
    Topic,
};
use eth::PublicKeyBytes;
use net::ceremony::{Config, Event, Host};
use qbft::PeerIndex;
use wire::ceremony::{Channel, CharonVersion, IncomingMessage};

use super::{Operator, config, start, start_all, with_host};
use crate::cluster::TIMEOUT;

const FIRST: PeerIndex = PeerIndex(0);
const SECOND: PeerIndex = PeerIndex(1);

async fn two() -> (Operator, Operator) {
    let mut both = start_all((0..2).map(|me| config(me, 2))).await.into_iter();
    let (mut first, mut second) = (both.next().expect("two"), both.next().expect("two"));
    first.expect(Event::Joined(SECOND)).await;
    second.expect(Event::Joined(FIRST)).await;
    (first, second)
}

async fn frame(operator: &mut Operator, wanted: Channel) -> IncomingMessage {
    let frame = |event| match event {
        Event::Message(frame) if frame.channel == wanted => Some(frame),
        _ => None,
    };
    operator.wait_for(frame).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_operators_join_each_other_and_exchange_names() {
    let mut operators = start_all((0..4).map(|me| config(me, 4))).await;
    for (me, operator) in (0..).zip(&mut operators) {
        let (mut joined, mut named) = (Vec::new(), Vec::new());
        while joined.len() < 3 || named.len() < 3 {
            match operator.wait_for(Some).await {
                Event::Joined(peer) => joined.push(peer.0),
                Event::Named { peer, nickname, version } => {
                    assert_eq!((nickname, version.as_str()), (format!("operator {}", peer.0), "v1.11"));
                    named.push(peer.0);
                }
                other => panic!("nothing else has happened: {other:?}"),
            }
        }
        joined.sort_unstable();
        assert_eq!(joined, (0..4).filter(|peer| *peer != me).collect::<Vec<_>>());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn indices_may_have_gaps_but_no_duplicates() {
    let numbered = |me: u8, numbers: [u8; 2]| {
        let mut config = config(me, 2);
        config.host.me = PeerIndex(numbers[usize::from(me)]);
        config.host.peers.iter_mut().zip(numbers).for_each(|(peer, number)| peer.index = PeerIndex(number));
        config
    };
    let mut both = start_all((0..2).map(|me| numbered(me, [2, 5]))).await;
    both[0].expect(Event::Joined(PeerIndex(5))).await;
    both[1].expect(Event::Joined(PeerIndex(2))).await;
    let twice = Host::start(numbered(0, [3, 3])).await.err();
    assert!(matches!(twice, Some(net::Error::SameNumber(PeerIndex(3)))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_hands_over_its_registrations_but_not_more_than_were_requested() {
    let (first, second) = two().await;
    let two = [eth::SignedValidatorRegistration::default(); 2];
    first.host.offer_registrations(&two);
    second.host.offer_registrations(&[]);
    assert_eq!(second.host.registrations_of(FIRST, 2).await, Some(two.to_vec()));
    assert_eq!(second.host.registrations_of(FIRST, 1).await, None);
    assert_eq!(first.host.registrations_of(SECOND, 2).await, Some(Vec::new()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn steps_are_reported() {
    let (first, mut second) = two().await;
    for step in 1..4 {
        first.host.send(&Output::Step(step));
        second.expect(Event::Reached { peer: FIRST, step }).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_endorsement_returns_to_the_operator_that_requested_it() {
    let (mut requester, mut requested) = two().await;
    for (of, by) in [(SECOND, FIRST), (FIRST, SECOND)] {
        let announcement = requester.host.codec().encode(&Announcement::NodeSignature(vec![3; 65]));
        requester.host.send(&Output::RequestEndorsement { of, announcement: announcement.clone() });
        let request = frame(&mut requested, Channel::Endorse).await;
        let input = requested.host.codec().input(&request).expect("it is proper");
        let request_id = request.request_id.expect("the peer waits for the answer");
        assert_eq!(input, Input::Endorse { from: by, announcement, request_id });
        requested.host.send(&Output::Endorse { request_id, signature: [4; 65] });
        let response = frame(&mut requester, Channel::Endorsement).await;
        let endorsement = Input::Endorsement { by: of, topic: Topic::NodeSignature, signature: vec![4; 65] };
        assert_eq!(requester.host.codec().input(&response), Ok(endorsement));
        std::mem::swap(&mut requester, &mut requested);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn announcements_shares_and_signatures_arrive() {
    let (mut speaker, mut listener) = two().await;
    for (to, from) in [(SECOND, FIRST), (FIRST, SECOND)] {
        let announcement = speaker.host.codec().encode(&Announcement::NodeSignature(vec![3; 65]));
        let announcement = EndorsedAnnouncement { announcement, signatures: vec![vec![1; 65], vec![2; 65]] };
        let shares = vec![Share { validator: 0, secret: [8; 32].into() }];
        let key = GroupKey(PublicKeyBytes([1; 48]));
        let set = SignatureSet { object: SignedObject::LockHash, signatures: vec![(key, [5; 96])] };
        speaker.host.send(&Output::Announce { to, announcement: Arc::new(announcement.clone()) });
        speaker.host.send(&Output::Shares { to, shares: shares.clone() });
        speaker.host.send(&Output::Signatures { to, set: Arc::new(set.clone()) });
        let mut received = Vec::new();
        while received.len() < 3 {
            if let Event::Message(frame) = listener.wait_for(Some).await {
                received.push(listener.host.codec().input(&frame).expect("it is proper"));
            }
        }
        assert!(received.contains(&Input::Announced { from, announcement }));
        assert!(received.contains(&Input::Shares { from, shares }));
        assert!(received.contains(&Input::Signatures { from, set }));
        std::mem::swap(&mut speaker, &mut listener);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_message_per_validator_is_lost() {
    let (speaker, mut listener) = two().await;
    let key = |number: u16| {
        let mut key = [1; 48];
        key[..2].copy_from_slice(&number.to_be_bytes());
        key
    };
    // An operator that leaves the cluster sends the same message for each validator.
    let mut said: Vec<_> = (0..300).map(key).map(Some).chain([None; 20]).collect();
    for key in &said {
        let message = Arc::new(PedersenMessage::ShareKey(*key));
        speaker.host.send(&Output::Pedersen { to: SECOND, message });
    }
    let mut received = Vec::new();
    while received.len() < said.len() {
        let frame = frame(&mut listener, Channel::ShareKeys).await;
        match listener.host.codec().input(&frame).expect("it is proper") {
            Input::Pedersen { from: FIRST, message: PedersenMessage::ShareKey(key) } => received.push(key),
            other => panic!("nobody said {other:?}"),
        }
    }
    said.sort_unstable();
    received.sort_unstable();
    assert_eq!(received, said);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_peer_is_reported_as_left_and_joined() {
    let (first, mut second) = two().await;
    let address = first.host.listening().to_vec();
    second.host.send(&Output::Step(1));
    first.host.send(&Output::Step(1));
    second.expect(Event::Reached { peer: FIRST, step: 1 }).await;
    first.host.leave(Duration::ZERO).await;
    second.expect(Event::Left(FIRST)).await;
    let mut again = start(with_host(config(0, 2), |host| host.listen = address)).await;
    // It resumes at the step in its journal.
    again.host.send(&Output::Step(5));
    again.expect(Event::Joined(SECOND)).await;
    let (mut has_joined, mut step) = (false, 1);
    while !has_joined || step < 5 {
        match second.wait_for(Some).await {
            Event::Joined(FIRST) => has_joined = true,
            Event::Reached { peer: FIRST, step: reached } => step = reached,
            _ => {}
        }
    }
    second.host.send(&Output::Shares { to: FIRST, shares: Vec::new() });
    assert_eq!(frame(&mut again, Channel::Shares).await.from, SECOND);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_with_another_definition_is_refused_until_it_has_ours() {
    let stranger = Config { definition_hash: [8; 32], ..config(0, 2) };
    let mut both = start_all([stranger, config(1, 2)]).await;
    let refused = |peer| {
        move |event| match event {
            Event::Refused { peer: other, why } if other == peer => Some(why),
            Event::Joined(_) => panic!("they do not mean the same DKG"),
            _ => None,
        }
    };
    assert!(both[0].wait_for(refused(SECOND)).await.contains("definition"));
    assert!(both[1].wait_for(refused(FIRST)).await.contains("definition"));
    let address = both[0].host.listening().to_vec();
    both[0].host.leave(Duration::ZERO).await;
    let _first = start(with_host(config(0, 2), |host| host.listen = address)).await;
    both[1].expect(Event::Joined(FIRST)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_of_another_charon_version_is_refused() {
    let old = Config { charon_version: CharonVersion::V1_10, ..config(0, 2) };
    let mut both = start_all([old, config(1, 2)]).await;
    for operator in &mut both {
        let refused = operator.wait_for(|event| match event {
            Event::Refused { why, .. } => Some(why),
            _ => None,
        });
        assert!(refused.await.starts_with("version mismatch"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_node_without_a_ceremony_is_reported_as_such() {
    let busy = crate::cluster::start(crate::cluster::config(0, 2)).await;
    let mut config = config(1, 2);
    config.host.peers[0].addresses = busy.host.listening().to_vec();
    let refused = Event::Refused {
        peer: FIRST,
        why: "its node is running but has not joined a key ceremony".to_owned(),
    };
    start(config).await.expect(refused).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peers_learn_why_an_operator_aborts() {
    let (first, mut second) = two().await;
    first.host.send(&Output::Step(1));
    second.host.send(&Output::Step(1));
    second.expect(Event::Reached { peer: FIRST, step: 1 }).await;
    first.host.give_up("peer 3 cheated");
    tokio::time::timeout(TIMEOUT, first.host.leave(2 * TIMEOUT)).await.expect("the other has heard it");
    second.expect(Event::GaveUp { peer: FIRST, why: "peer 3 cheated".to_owned() }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hosts_stay_until_all_peers_are_done() {
    let (first, second) = two().await;
    let leaving = first.host.clone();
    let mut left = tokio::spawn(async move { leaving.leave(2 * TIMEOUT).await });
    let early = tokio::time::timeout(Duration::from_millis(300), &mut left).await;
    assert!(early.is_err(), "the second may still need it");
    let both = async {
        second.host.leave(2 * TIMEOUT).await;
        left.await.expect("it ends");
    };
    tokio::time::timeout(TIMEOUT, both).await.expect("a host does not wait for peers that have left");
}
