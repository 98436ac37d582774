//! Exposes private decoders to the fuzz targets. Built only with the `fuzzing` feature.

use bls::Proof;
use cluster::hash::hash_bytes;
use cluster::{GroupKey, NodeKey};
use dkg::{
    Announcement, Deal, Deals, EndorsedAnnouncement, FrostCommitment, FrostKey, Input, Justification,
    Justifications, Output, PedersenKeys, PedersenMessage, Response, Responses, Share, SignatureSet,
    SignedObject, Topic,
};
use eth::{Epoch, PublicKeyBytes};
use prost::Message as _;
use qbft::PeerIndex;

use crate::ceremony::{Channel, CharonVersion, Codec, IncomingMessage, response};
use crate::charon::any::UNSIGNED_DATA_SET;
use crate::charon::{PeerInfo, priorities, proto};
use crate::phalanx::registrations;

/// Fuzzes the `PeerInfo` decoder. If `bytes` can be decoded, asserts that encoding and decoding the result again gives the same value.
pub fn peer_info(bytes: &[u8]) {
    let Ok(info) = PeerInfo::decode(bytes) else { return };
    let _ = (info.is_supported(), info.reads_plural_contributions());
    assert_eq!(PeerInfo::decode(&info.encode()), Ok(info));
}

/// Fuzzes the decoder for a peer's lists of supported versions, protocols and block types. Asserts that anything it accepts is unchanged
/// after encoding and decoding it again.
pub fn priorities(bytes: &[u8]) {
    let Ok(decoded) = priorities::read(bytes) else { return };
    assert_eq!(priorities::read(&priorities::encode_priorities(&decoded)), Ok(decoded));
}

/// Decodes an SSZ list of signed validator registrations for builders, and asserts that re-encoding it yields the same bytes.
pub fn registrations(bytes: &[u8]) {
    let Ok(decoded) = registrations::decode(bytes) else { return };
    assert_eq!(registrations::encode(&decoded), bytes);
}

pub fn peer_info_sample() -> Vec<u8> {
    let info = PeerInfo {
        version: "v1.10.0".to_owned(),
        lock_hash: vec![7; 32],
        sent_at_ns: 1_700_000_000_123_456_789,
        git_hash: "0123abc".to_owned(),
        started_at_ns: 1_600_000_000_000_000_000,
        builder_api: true,
        follows_on_builders: false,
        nickname: "north".to_owned(),
        client: "phalanx".to_owned(),
        is_able: Some(true),
        has_backup: Some(true),
        has_promised: false,
        next_lock_hash: Some(vec![9; 32]),
        last_fork_epoch: Some(411_392),
        fork_gaps: 0,
        latest_fork: Some(8),
        repaired_slot: None,
        moves_validators: false,
        makes_pq_keys: false,
        ability: Some(crate::charon::Ability::Signs),
        sole_relays: Vec::new(),
        release: "0.8.0".to_owned(),
    };
    info.encode()
}

/// Fuzzes the codec for key ceremony messages. If `bytes` decode, this encodes the message and decodes it again. Bytes that do not decode
/// are ignored.
///
/// # Panics
/// If the round trip changes the message.
pub fn ceremony(channel: Channel, bytes: &[u8]) {
    let here = ceremony_codec(HERE);
    let there = ceremony_codec(THERE);
    let read =
        |bytes: Vec<u8>| here.input(&IncomingMessage { from: THERE, channel, bytes, request_id: None });
    let Ok(input) = read(bytes.to_vec()) else { return };
    let again = match input.clone() {
        Input::Endorse { announcement, .. } => Output::RequestEndorsement { of: HERE, announcement },
        Input::Announced { announcement, .. } => {
            Output::Announce { to: HERE, announcement: announcement.into() }
        }
        Input::Shares { shares, .. } => Output::Shares { to: HERE, shares },
        Input::Signatures { set, .. } => Output::Signatures { to: HERE, set: set.into() },
        Input::Pedersen { message, .. } => Output::Pedersen { to: HERE, message: message.into() },
        _ => return,
    };
    assert_eq!(read(encoded(&there, &again)), Ok(input));
}

/// Returns a sample of each kind of ceremony message, as fuzzing seeds.
pub fn ceremony_samples() -> Vec<(Channel, Vec<u8>)> {
    let codec = ceremony_codec(THERE);
    let proof = Proof { challenge: [1; 32], response: [2; 32] };
    let contents = [
        Announcement::FrostCommitments(vec![FrostCommitment {
            validator: 1,
            proof,
            commitment: vec![[3; 48]; 3],
        }]),
        Announcement::FrostKeys(vec![FrostKey { validator: 1, group: [4; 48], share: [5; 48] }]),
        Announcement::NodeSignature(vec![6; 65]),
        Announcement::PedersenKeys(PedersenKeys { key: [7; 48], shares: vec![[8; 48]; 2] }),
        Announcement::SignedUpTo { epoch: Epoch(1000), session: [7; 32] },
    ];
    let mut samples = vec![(Channel::Endorsement, response(Topic::FrostKeys, &[7; 65]))];
    for content in &contents {
        let announcement = codec.encode(content);
        let send = Output::RequestEndorsement { of: HERE, announcement: announcement.clone() };
        let endorsed = EndorsedAnnouncement { announcement, signatures: vec![vec![8; 65]; 4] };
        let announce = Output::Announce { to: HERE, announcement: endorsed.into() };
        samples.push((Channel::Endorse, encoded(&codec, &send)));
        samples.push((Channel::Announcement, encoded(&codec, &announce)));
    }
    let shares = vec![Share { validator: 1, secret: [9; 32].into() }];
    let signatures = vec![(GroupKey(PublicKeyBytes([1; 48])), [2; 96])];
    let set = SignatureSet { object: SignedObject::Deposits(0), signatures };
    samples.push((Channel::Shares, encoded(&codec, &Output::Shares { to: HERE, shares })));
    samples.push((Channel::Signatures, encoded(&codec, &Output::Signatures { to: HERE, set: set.into() })));
    samples.extend(pedersen_samples(&codec));
    samples
}

fn pedersen_samples(codec: &Codec) -> Vec<(Channel, Vec<u8>)> {
    let session = [1; 32];
    let signature = [2; 96];
    let deals = vec![Deal { member: 0, sealed: [3; 96] }, Deal { member: 2, sealed: [4; 96] }];
    let responses = vec![Response { dealer: 0, is_right: true }, Response { dealer: 1, is_right: false }];
    let justifications = vec![Justification { member: 2, share: [5; 32] }];
    let messages = [
        PedersenMessage::Deals(Deals { dealer: 1, deals, commitment: vec![[6; 48]; 3], session, signature }),
        PedersenMessage::Responses(Responses { member: 1, responses, session, signature }),
        PedersenMessage::Justifications(Justifications { dealer: 1, justifications, session, signature }),
        PedersenMessage::ShareKey(Some([7; 48])),
        PedersenMessage::ShareKey(None),
    ];
    let sample = |message: PedersenMessage| {
        let outgoing = codec.outgoing(&Output::Pedersen { to: HERE, message: message.into() });
        let outgoing = outgoing.expect("it is for a peer");
        (outgoing.channel, outgoing.bytes.to_vec())
    };
    messages.map(sample).to_vec()
}

/// The receiving operator in the fuzzed four-operator ceremony. `THERE` is the sender.
const HERE: PeerIndex = PeerIndex(2);
const THERE: PeerIndex = PeerIndex(1);

fn ceremony_codec(me: PeerIndex) -> Codec {
    Codec::new(me, (0..4).map(PeerIndex), ([7; 32], [7; 32]), CharonVersion::V1_11)
}

fn encoded(codec: &Codec, output: &Output) -> Vec<u8> {
    codec.outgoing(output).expect("it is for a peer").bytes.to_vec()
}

/// The raw wire fields of a consensus message. They are not validated, so that fuzz targets can sign invalid messages.
#[derive(Clone, Debug)]
pub struct RawMessage {
    pub kind: i64,
    pub duty: (u64, i32),
    pub peer: i64,
    pub round: i64,
    /// The last round in which the sender prepared a value.
    pub prepared_round: i64,
    /// The hash of the consensus value, such as a duty's data, that this message proposes or votes for.
    pub value_hash: Vec<u8>,
    /// The hash of the last value that the sender prepared.
    pub prepared_value_hash: Vec<u8>,
}

impl RawMessage {
    pub fn signed(self, key: &NodeKey) -> Vec<u8> {
        let mut message = proto::QbftMessage {
            r#type: self.kind,
            duty: Some(proto::Duty { slot: self.duty.0, r#type: self.duty.1 }),
            peer_index: self.peer,
            round: self.round,
            prepared_round: self.prepared_round,
            signature: Vec::new(),
            value_hash: self.value_hash,
            prepared_value_hash: self.prepared_value_hash,
        };
        message.signature = key.sign(&hash_bytes(&message.encode_to_vec())).to_vec();
        message.encode_to_vec()
    }
}

/// Encodes a consensus envelope from a signed message, its signed justifications, and already encoded values.
pub fn envelope(message: &[u8], justification: &[Vec<u8>], values: &[Vec<u8>]) -> Vec<u8> {
    let justification = justification.iter().map(Vec::as_slice);
    crate::charon::envelope(message, justification, UNSIGNED_DATA_SET, values.iter().map(Vec::as_slice))
}
