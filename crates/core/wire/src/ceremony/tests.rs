//! The encodings, byte by byte, and what is refused.

mod pedersen;

use std::sync::Arc;

use bls::Proof;
use cluster::GroupKey;
use dkg::{EndorsedAnnouncement, FrostCommitment, FrostKey, Share, SignatureSet};
use eth::PublicKeyBytes;
use sha2::{Digest as _, Sha256};
use zeroize::Zeroizing;

use super::*;

const ME: PeerIndex = PeerIndex(1);
const PEER: PeerIndex = PeerIndex(2);
const DEFINITION: [u8; 32] = [7; 32];
const ROUND1: &str = "/charon/dkg/frost/2.0.0/round1/cast";
const CASTS: &str = "type.googleapis.com/dkg.dkgpb.v1.FrostRound1Casts";

fn codec(me: PeerIndex) -> Codec {
    Codec::new(me, (0..4).map(PeerIndex), (DEFINITION, [9; 32]), CharonVersion::V1_11)
}

/// A byte string field of protobuf, with at most two bytes of length.
fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
    let length = match bytes.len() {
        short @ 0..=127 => vec![short as u8],
        long => vec![long as u8 | 0x80, (long >> 7) as u8],
    };
    [vec![number << 3 | 2], length, bytes.to_vec()].concat()
}

fn sent(codec: &Codec, output: &Output) -> Vec<u8> {
    let outgoing = codec.outgoing(output).expect("it is for a peer");
    let message = outgoing.bytes.to_vec();
    assert_eq!(Codec::subject(outgoing.channel, &message), outgoing.subject);
    message
}

fn decoded(channel: Channel, bytes: Vec<u8>) -> Result<Input, Reject> {
    codec(PEER).input(&IncomingMessage { from: ME, channel, bytes, request_id: None })
}

fn commitments() -> Announcement {
    let proof = Proof { challenge: [0xcc; 32], response: [0xdd; 32] };
    Announcement::FrostCommitments(vec![
        FrostCommitment { validator: 0, proof, commitment: vec![[1; 48], [2; 48]] },
        FrostCommitment { validator: 300, proof, commitment: vec![[3; 48], [4; 48]] },
    ])
}

#[test]
fn commitments_and_their_envelopes_are_encoded_as_specified() {
    let opening = |parties: &[u8], points: [u8; 2]| {
        let points = points.map(|point| field(4, &[point; 48])).concat();
        field(1, &[field(1, parties), field(2, &[0xdd; 32]), field(3, &[0xcc; 32]), points].concat())
    };
    // A validator numbered 0 is left out, as is the target: everybody.
    let value = [opening(&[0x10, 2], [1, 2]), opening(&[0x08, 0xac, 0x02, 0x10, 2], [3, 4])].concat();
    let any = [field(1, CASTS.as_bytes()), field(2, &value)].concat();
    let sealed = codec(ME).encode(&commitments());
    assert_eq!(*sealed.wire, *any);

    let request = Output::RequestEndorsement { of: PEER, announcement: sealed.clone() };
    let request = sent(&codec(ME), &request);
    assert_eq!(request, [field(1, ROUND1.as_bytes()), field(3, &any)].concat());
    let requested =
        Input::Endorse { from: ME, announcement: sealed.clone(), request_id: RequestId(u64::MAX) };
    assert_eq!(decoded(Channel::Endorse, request), Ok(requested));

    let reply = response(Topic::FrostCommitments, &[5; 65]);
    assert_eq!(reply, [field(1, ROUND1.as_bytes()), field(2, &[5; 65])].concat());
    let endorsement = Input::Endorsement { by: ME, topic: Topic::FrostCommitments, signature: vec![5; 65] };
    assert_eq!(decoded(Channel::Endorsement, reply), Ok(endorsement));

    let announcement =
        EndorsedAnnouncement { announcement: sealed, signatures: vec![vec![6; 65], vec![7; 65]] };
    let message = Output::Announce { to: PEER, announcement: Arc::new(announcement.clone()) };
    let message = sent(&codec(ME), &message);
    let signatures = [field(3, &[6; 65]), field(3, &[7; 65])].concat();
    assert_eq!(message, [field(1, ROUND1.as_bytes()), field(2, &any), signatures].concat());
    assert_eq!(decoded(Channel::Announcement, message), Ok(Input::Announced { from: ME, announcement }));
}

#[test]
fn signatures_cover_more_since_v1_11() {
    let content = commitments();
    let new = codec(ME).encode(&content);
    let (_, value) = any::decode(&new.wire).expect("it is our own");
    let parts = [&[9; 32], ROUND1.as_bytes(), CASTS.as_bytes(), value];
    let lengths = parts.map(|part| [&(part.len() as u64).to_be_bytes(), part].concat()).concat();
    assert_eq!(new.digest[..], Sha256::digest(lengths)[..]);
    let old = Codec { charon_version: CharonVersion::V1_10, ..codec(ME) }.encode(&content);
    assert_eq!(old.digest[..], Sha256::digest([CASTS.as_bytes(), value].concat())[..]);
    assert_eq!(old.wire, new.wire);
}

#[test]
fn keys_and_node_signatures_are_encoded_as_specified() {
    let keys = Announcement::FrostKeys(vec![FrostKey { validator: 1, group: [1; 48], share: [2; 48] }]);
    let entry = [field(1, &[0x08, 1, 0x10, 2]), field(2, &[1; 48]), field(3, &[2; 48])].concat();
    let type_url = b"type.googleapis.com/dkg.dkgpb.v1.FrostRound2Casts";
    let any = [field(1, type_url), field(2, &field(1, &entry))].concat();
    assert_eq!(*codec(ME).encode(&keys).wire, *any);

    let signature = Announcement::NodeSignature(vec![3; 65]);
    let type_url = b"type.googleapis.com/dkg.dkgpb.v1.MsgNodeSig";
    let message = [field(1, &[3; 65]), vec![0x10, 1]].concat();
    let sealed = codec(ME).encode(&signature);
    assert_eq!(*sealed.wire, *[field(1, type_url), field(2, &message)].concat());
    for sealed in [codec(ME).encode(&keys), sealed] {
        let request =
            sent(&codec(ME), &Output::RequestEndorsement { of: PEER, announcement: sealed.clone() });
        let received = decoded(Channel::Endorse, request);
        assert_eq!(
            received,
            Ok(Input::Endorse { from: ME, announcement: sealed, request_id: RequestId(u64::MAX) })
        );
    }
}

#[test]
fn shares_are_encoded_as_specified_and_only_for_their_member() {
    let shares = vec![Share { validator: 0, secret: Zeroizing::new([8; 32]) }];
    let message = sent(&codec(ME), &Output::Shares { to: PEER, shares: shares.clone() });
    let parties = field(1, &[0x10, 2, 0x18, 3]);
    assert_eq!(message, field(1, &[parties, vec![0x10, 3], field(3, &[8; 32])].concat()));
    assert_eq!(decoded(Channel::Shares, message.clone()), Ok(Input::Shares { from: ME, shares }));

    let incoming = IncomingMessage { from: ME, channel: Channel::Shares, bytes: message, request_id: None };
    let astray = codec(PeerIndex(3)).input(&incoming);
    assert_eq!(astray, Err(Reject::Addressee { found: 3, expected: 4 }));
    assert!(!format!("{incoming:?}").contains('['), "the secret is not shown");
    let mut from_another = incoming;
    from_another.from = PeerIndex(3);
    assert!(matches!(codec(PEER).input(&from_another), Err(Reject::Sender(_))));
}

#[test]
fn signatures_are_encoded_as_specified_and_bound_to_their_sender() {
    let key = |byte| GroupKey(PublicKeyBytes([byte; 48]));
    for (object, slot) in [
        (SignedObject::LockHash, vec![101]),
        (SignedObject::Registrations, vec![102]),
        (SignedObject::Deposits(1), vec![0xc9, 0x01]),
    ] {
        let set = SignatureSet { object, signatures: vec![(key(1), [0; 96]), (key(2), [0; 96])] };
        let message = sent(&codec(ME), &Output::Signatures { to: PEER, set: Arc::new(set.clone()) });
        // Three bytes are four letters: 96 zeros are 128 times A.
        let data = format!("\"{}\"", "A".repeat(128));
        let partial = [field(1, data.as_bytes()), field(2, &[0; 96]), vec![0x18, 2]].concat();
        let name = |byte: &str| format!("0x{}", byte.repeat(48));
        let entry = |byte| field(1, &[field(1, name(byte).as_bytes()), field(2, &partial)].concat());
        let duty = field(1, &[vec![0x08], slot, vec![0x10, 3]].concat());
        assert_eq!(message, [duty, field(2, &[entry("01"), entry("02")].concat())].concat());
        assert_eq!(decoded(Channel::Signatures, message.clone()), Ok(Input::Signatures { from: ME, set }));
        let foreign = IncomingMessage {
            from: PeerIndex(3),
            channel: Channel::Signatures,
            bytes: message,
            request_id: None,
        };
        assert!(matches!(codec(PEER).input(&foreign), Err(Reject::Sender(_))));
    }
}

#[test]
fn announcements_in_the_name_of_another_peer_are_refused() {
    for content in [commitments(), Announcement::NodeSignature(vec![3; 65])] {
        let announcement = codec(ME).encode(&content);
        let bytes = sent(&codec(ME), &Output::RequestEndorsement { of: PEER, announcement });
        let incoming =
            IncomingMessage { from: PeerIndex(3), channel: Channel::Endorse, bytes, request_id: None };
        let refused = codec(PEER).input(&incoming).expect_err("it is another's");
        assert!(matches!(refused, Reject::Sender(_) | Reject::Addressee { .. }), "{refused}");
    }
}

#[test]
fn names_and_types_must_match() {
    let keys = codec(ME).encode(&Announcement::FrostKeys(Vec::new()));
    let mixed = [field(1, ROUND1.as_bytes()), field(3, &keys.wire)].concat();
    assert!(matches!(decoded(Channel::Endorse, mixed), Err(Reject::Announcement(_))));
    let unknown = field(1, b"/charon/dkg/other");
    assert_eq!(Codec::subject(Channel::Endorse, &unknown), Subject::Unknown);
    assert!(matches!(decoded(Channel::Endorse, unknown), Err(Reject::Announcement(_))));
}

#[test]
fn an_entry_without_parties_is_refused_and_too_many_are_not_read() {
    let shares = field(1, &field(3, &[8; 32]));
    assert_eq!(decoded(Channel::Shares, shares), Err(Reject::Missing("key")));
    let many = decoded(Channel::Shares, [0x0a, 0].repeat(20_000));
    assert!(matches!(many, Err(Reject::TooManyEntries { .. })));
}
