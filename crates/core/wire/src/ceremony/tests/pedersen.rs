//! The messages of Pedersen's algorithm and of changes of running clusters.

use dkg::{Deal, Deals, Justification, Justifications, PedersenKeys, PedersenMessage, Response, Responses};
use eth::Epoch;

use super::*;

const SESSION: [u8; 32] = [0x55; 32];
const SIGNATURE: [u8; 96] = [0x66; 96];

fn encoded(message: PedersenMessage, channel: Channel) -> Vec<u8> {
    let output = Output::Pedersen { to: PEER, message: Arc::new(message.clone()) };
    assert_eq!(codec(ME).outgoing(&output).expect("it is for a peer").channel, channel);
    let bytes = sent(&codec(ME), &output);
    assert_eq!(decoded(channel, bytes.clone()), Ok(Input::Pedersen { from: ME, message }));
    bytes
}

fn deals(deals: usize, points: usize) -> PedersenMessage {
    let deals = (0..).take(deals).map(|member| Deal { member, sealed: [member as u8 + 1; 96] }).collect();
    let commitment = vec![[9; 48]; points];
    PedersenMessage::Deals(Deals { dealer: 1, deals, commitment, session: SESSION, signature: SIGNATURE })
}

#[test]
fn keys_for_the_ceremony_are_encoded_as_specified() {
    let type_url = b"type.googleapis.com/dkg.dkgpb.v1.NodePubKeyMessage";
    let id = b"/charon/dkg/pedersen/1.0.0/node_pubkeys";
    // An operator without shares omits the field.
    let shares = field(3, &[field(1, &[2; 48]), field(1, &[3; 48])].concat());
    for (keys, shares) in [(vec![[2; 48], [3; 48]], shares), (Vec::new(), Vec::new())] {
        let sealed =
            codec(ME).encode(&Announcement::PedersenKeys(PedersenKeys { key: [1; 48], shares: keys }));
        let message = [field(1, &DEFINITION), field(2, &[1; 48]), shares].concat();
        assert_eq!(*sealed.wire, *[field(1, type_url), field(2, &message)].concat());
        let request =
            sent(&codec(ME), &Output::RequestEndorsement { of: PEER, announcement: sealed.clone() });
        assert_eq!(request, [field(1, id), field(3, &sealed.wire)].concat());
        let requested = Input::Endorse { from: ME, announcement: sealed, request_id: RequestId(u64::MAX) };
        assert_eq!(decoded(Channel::Endorse, request), Ok(requested));
    }
}

#[test]
fn the_last_epoch_of_old_shares_is_encoded_as_specified() {
    let sealed = codec(ME).encode(&Announcement::SignedUpTo { epoch: Epoch(300), session: SESSION });
    let type_url = b"type.googleapis.com/phalanx.wire.SignedUpTo";
    let encoded = [&[0x08, 0xac, 0x02][..], &field(2, &SESSION)].concat();
    assert_eq!(*sealed.wire, *[field(1, type_url), field(2, &encoded)].concat());
    let request = sent(&codec(ME), &Output::RequestEndorsement { of: PEER, announcement: sealed.clone() });
    assert_eq!(request, [field(1, b"/phalanx/dkg/signed_up_to"), field(3, &sealed.wire)].concat());
    let requested = Input::Endorse { from: ME, announcement: sealed, request_id: RequestId(u64::MAX) };
    assert_eq!(decoded(Channel::Endorse, request), Ok(requested));
}

#[test]
fn deals_are_encoded_as_specified() {
    // The number 0 of a member is omitted, but its entry is not.
    let first = field(2, &field(2, &[1; 96]));
    let second = field(2, &[vec![0x08, 1], field(2, &[2; 96])].concat());
    let points = [field(3, &[9; 48]), field(3, &[9; 48])].concat();
    let expected = [vec![0x08, 1], first, second, points, field(4, &SESSION), field(5, &SIGNATURE)].concat();
    assert_eq!(encoded(deals(2, 2), Channel::Deals), expected);
}

#[test]
fn responses_and_justifications_are_encoded_as_specified() {
    let end = [field(3, &SESSION), field(4, &SIGNATURE)].concat();
    let responses = vec![Response { dealer: 0, is_right: false }, Response { dealer: 2, is_right: true }];
    let responses = Responses { member: 3, responses, session: SESSION, signature: SIGNATURE };
    let expected = [vec![0x08, 3], field(2, &[]), field(2, &[0x08, 2, 0x10, 1]), end.clone()].concat();
    assert_eq!(encoded(PedersenMessage::Responses(responses), Channel::Responses), expected);

    let justifications = vec![Justification { member: 2, share: [7; 32] }];
    let shown = Justifications { dealer: 0, justifications, session: SESSION, signature: SIGNATURE };
    let expected = [field(2, &[vec![0x08, 2], field(2, &[7; 32])].concat()), end].concat();
    assert_eq!(encoded(PedersenMessage::Justifications(shown), Channel::Justifications), expected);
}

#[test]
fn keys_of_shares_are_encoded_as_specified() {
    let expected = [field(1, &DEFINITION), field(2, &[4; 48])].concat();
    assert_eq!(encoded(PedersenMessage::ShareKey(Some([4; 48])), Channel::ShareKeys), expected);
    assert_eq!(encoded(PedersenMessage::ShareKey(None), Channel::ShareKeys), field(1, &DEFINITION));
    // Charon omits empty fields, but others may write them.
    let empty = [field(1, &DEFINITION), field(2, &[])].concat();
    let left = Input::Pedersen { from: ME, message: PedersenMessage::ShareKey(None) };
    assert_eq!(decoded(Channel::ShareKeys, empty), Ok(left));
}

#[test]
fn lists_longer_than_the_number_of_operators_are_refused() {
    let read = |message| {
        let output = Output::Pedersen { to: PEER, message: Arc::new(message) };
        decoded(Channel::Deals, sent(&codec(ME), &output))
    };
    assert!(read(deals(4, 4)).is_ok());
    assert_eq!(read(deals(5, 1)), Err(Reject::TooManyEntries { limit: 4 }));
    assert_eq!(read(deals(1, 5)), Err(Reject::TooManyEntries { limit: 4 }));
    for channel in [Channel::Deals, Channel::Responses, Channel::Justifications] {
        assert_eq!(decoded(channel, [0x12, 0].repeat(5)), Err(Reject::TooManyEntries { limit: 4 }));
        assert_eq!(decoded(channel, field(9, &[0; 2000])), Err(Reject::Malformed("length")));
        assert_eq!(decoded(channel, Vec::new()), Err(Reject::Malformed("session")));
    }
}

#[test]
fn messages_for_another_definition_are_refused() {
    let other = [field(1, &[8; 32]), field(2, &[4; 48])].concat();
    assert_eq!(decoded(Channel::ShareKeys, other.clone()), Err(Reject::OtherCeremony));
    assert_eq!(codec(PEER).read_ceremony_keys(&other), Err(Reject::OtherCeremony));
}

#[test]
fn operators_keep_their_indices_when_others_do_not_take_part() {
    let codec = |me| {
        let participants = [0, 2, 3].map(PeerIndex);
        Codec::new(PeerIndex(me), participants, (DEFINITION, [9; 32]), CharonVersion::V1_11)
    };
    let key = GroupKey(PublicKeyBytes([1; 48]));
    let set = SignatureSet { object: SignedObject::LockHash, signatures: vec![(key, [0; 96])] };
    let bytes = sent(&codec(3), &Output::Signatures { to: PEER, set: Arc::new(set.clone()) });
    assert_eq!(bytes.last(), Some(&4), "the share index is the operator's index plus one");
    let incoming =
        |from, channel, bytes| IncomingMessage { from: PeerIndex(from), channel, bytes, request_id: None };
    let signed = codec(2).input(&incoming(3, Channel::Signatures, bytes.clone()));
    assert_eq!(signed, Ok(Input::Signatures { from: PeerIndex(3), set }));
    assert!(matches!(codec(2).input(&incoming(1, Channel::Signatures, bytes)), Err(Reject::Sender(_))));

    // Only this message numbers operators by their position among the participants.
    let announcement = codec(3).encode(&Announcement::NodeSignature(vec![3; 65]));
    assert!(announcement.wire.ends_with(&[0x10, 2]));
    let bytes = sent(&codec(3), &Output::RequestEndorsement { of: PEER, announcement: announcement.clone() });
    let requested = Input::Endorse { from: PeerIndex(3), announcement, request_id: RequestId(u64::MAX) };
    assert_eq!(codec(2).input(&incoming(3, Channel::Endorse, bytes.clone())), Ok(requested));
    let refused = codec(3).input(&incoming(2, Channel::Endorse, bytes));
    assert_eq!(refused, Err(Reject::Addressee { found: 2, expected: 1 }));
}
