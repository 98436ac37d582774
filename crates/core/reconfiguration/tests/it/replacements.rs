//! What proves the end of a lock, and what does not.

use cluster::NodeKey;
use eth::{Epoch, Root};
use qbft::PeerIndex;
use reconfiguration::{Body, Id, LockSummary, Rejection, Replacement, ReplacementProofs, SignedMessage};

const ID: Id = Id(Root([7; 32]));

pub(crate) fn key(operator: u8) -> NodeKey {
    NodeKey::from_bytes(&[operator + 1; 32]).expect("it is in range")
}

pub(crate) fn lock(number: u8, shares: u8) -> LockSummary {
    let nodes = (0..4).map(|operator| key(operator).public_key()).collect();
    LockSummary { hash: Root([number; 32]), shares: Root([shares; 32]), nodes }
}

fn report(lock: u8, operator: u8, signer: u8, last: u64) -> SignedMessage {
    let body = Body::Changed { id: ID, last_epoch: Some(Epoch(last)) };
    SignedMessage::sign(Root([lock; 32]), PeerIndex(operator), body, &key(signer))
}

#[test]
fn only_two_operators_of_four_with_the_same_epoch_prove_an_end() {
    let approval = SignedMessage::sign(Root([1; 32]), PeerIndex(1), Body::Approval(ID), &key(1));
    for (second, taken, last) in [
        (report(1, 1, 1, 9), Ok(true), Some(Epoch(9))),
        (report(1, 1, 1, 8), Ok(true), None),
        (report(1, 0, 0, 9), Ok(true), None),
        (report(2, 1, 1, 9), Ok(true), None),
        (report(1, 1, 0, 9), Err(Rejection::Forged), None),
        (report(1, 4, 4, 9), Err(Rejection::Forged), None),
        (approval, Err(Rejection::Forged), None),
    ] {
        let mut proofs = ReplacementProofs::open(lock(1, 1), key(3), b"");
        assert_eq!((proofs.take(&[report(1, 0, 0, 9), second]), proofs.last_epoch()), (taken, last));
    }
}

#[test]
fn a_liar_neither_keeps_a_proof_out_nor_takes_it_back() {
    let mut proofs = ReplacementProofs::open(lock(1, 1), key(3), b"");
    assert_eq!(proofs.take(&[report(1, 0, 0, u64::MAX)]), Ok(false));
    assert_eq!(proofs.take(&[report(1, 0, 0, 2)]), Ok(true));
    assert_eq!(proofs.take(&[report(1, 0, 0, 9), report(1, 1, 1, 9)]), Ok(true));
    assert_eq!(proofs.take(&[report(1, 0, 0, 99)]), Ok(false));
    assert_eq!(proofs.last_epoch(), Some(Epoch(9)));
}

#[test]
fn a_node_that_has_missed_more_validators_learns_from_one_peer_that_its_shares_ended_later() {
    let [mut first, second] = [0, 1].map(|operator| {
        let mut proofs = ReplacementProofs::open(lock(1, 1), key(operator), b"");
        for (last_epoch, next) in [(None, lock(2, 1)), (Some(Epoch(9)), lock(3, 3))] {
            assert!(proofs.report(Replacement { last_epoch, id: ID }));
            proofs = ReplacementProofs::open(next, key(operator), &proofs.to_json());
        }
        proofs
    });
    assert_eq!(first.take(&second.reports(&first.unsettled())), Ok(true));
    assert_eq!((first.replacement(), first.unsettled()), (None, vec![lock(3, 3).hash]));
    let mut stale = ReplacementProofs::open(lock(1, 1), key(3), b"");
    assert_eq!(stale.take(&first.reports(&stale.unsettled())), Ok(true));
    assert_eq!(stale.last_epoch(), Some(Epoch(9)));
}

#[test]
fn one_operator_of_three_proves_nothing_and_a_void_change_does_not_come_back() {
    let mut three = lock(1, 1);
    three.nodes.pop();
    let (mut proofs, reports) =
        (ReplacementProofs::open(three, key(2), b""), [report(1, 0, 0, 9), report(1, 1, 1, 9)]);
    assert_eq!((proofs.take(&reports[..1]), proofs.last_epoch()), (Ok(true), None));
    assert_eq!((proofs.take(&reports), proofs.last_epoch()), (Ok(true), Some(Epoch(9))));
    proofs.mark_abandoned(ID);
    assert_eq!((proofs.take(&reports), proofs.last_epoch()), (Ok(false), None));
    assert!(!proofs.report(Replacement { last_epoch: Some(Epoch(9)), id: ID }));
}

#[test]
fn the_file_of_the_ends_keeps_a_void_change() {
    let mut proofs = ReplacementProofs::open(lock(1, 1), key(3), b"");
    proofs.mark_abandoned(ID);
    let json = String::from_utf8(proofs.to_json()).expect("text");
    assert!(json.ends_with(&format!(r#""reports":[],"void":["{}"]}}]"#, ID.0)), "{json}");
    let mut restored = ReplacementProofs::open(lock(1, 1), key(3), json.as_bytes());
    assert_eq!(
        (restored.take(&[report(1, 0, 0, 9), report(1, 1, 1, 9)]), restored.replacement()),
        (Ok(false), None)
    );
}

/// Later releases have to read the sample.
#[test]
fn the_first_format_is_read_and_a_changed_file_proves_nothing() {
    let sample = include_str!("ends.json").trim_end();
    let mut proofs = ReplacementProofs::open(lock(1, 1), key(3), b"");
    assert_eq!(proofs.take(&[report(1, 0, 0, 9), report(1, 1, 1, 9)]), Ok(true));
    assert_eq!(String::from_utf8_lossy(&proofs.to_json()), sample);
    let last = |json: &str| ReplacementProofs::open(lock(1, 1), key(3), json.as_bytes()).last_epoch();
    assert_eq!(
        [sample, &sample.replace("\"9\"", "\"8\""), &sample[..99]].map(last),
        [Some(Epoch(9)), None, None]
    );
}
