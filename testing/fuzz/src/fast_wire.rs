//! Messages of peers in the encodings of the fast protocol.

use duty::beacon_nodes::{BeaconReport, Checkpoints, ClientCode, Clients, Condition, EndpointReport, Role};
use duty::{ConsensusMessage, Duty, DutyKind, PeerMessage, PeerStatus, Signed, SyncHead, Time, Value};
use eth::{BuilderRequestAuth, Root, Slot};
use qbft::{Draft, Hash, Kind, PeerIndex, Round};
use wire::charon;
use wire::phalanx::{encode_message, encode_vote};

use crate::chain::{codec, node_key, spec};
use crate::net_bytes::SLOT;
use crate::samples::{partials, round_change, signed, values, with_payload};

const FROM: PeerIndex = PeerIndex(3);

pub(crate) fn vote(bytes: &[u8]) {
    let Ok(vote) = codec().vote(bytes) else { return };
    assert!(vote.values.iter().all(|value| Some(value.hash) == vote.message.value));
    let again = codec().vote(&encode_vote(&vote, true)).expect("what was read is written and read again");
    assert_eq!((again.duty, again.message, again.values.len()), (vote.duty, vote.message, vote.values.len()));
}

pub(crate) fn vote_seeds() -> Vec<Vec<u8>> {
    let votes = |(kind, value): (DutyKind, Value)| {
        let duty = Duty::new(Slot(SLOT), kind);
        let change = round_change(duty, &value);
        let draft = Draft {
            kind: Kind::PrePrepare,
            round: Round::FIRST,
            value: Some(value.hash),
            prepared_round: 0,
            prepared_value: None,
            justification: Vec::new(),
        };
        let message = charon::sign(&node_key(FROM.0), FROM, duty, draft);
        [
            encode_vote(&change, false),
            encode_vote(&ConsensusMessage { duty, message, values: vec![value] }, true),
        ]
    };
    values(SLOT).into_iter().flat_map(votes).collect()
}

pub(crate) fn peer_message(bytes: &[u8]) {
    let Ok(message) = codec().peer_message(bytes) else { return };
    if let PeerMessage::Value { value, .. } = &message {
        assert_eq!(charon::hash_encoding(&value.bytes), value.hash.0);
    }
    let ours = encode_message(&message);
    let again = codec().peer_message(&ours).expect("what was read is written and read again");
    assert_eq!(encode_message(&again), ours);
}

pub(crate) fn peer_message_seeds() -> Vec<Vec<u8>> {
    let (slot, duty) = (Slot(SLOT), Duty::new(Slot(SLOT), DutyKind::Attester));
    let status = PeerStatus {
        votes_from: Some(slot),
        failed: vec![duty],
        needs_full_blocks: true,
        has_slow_lines: false,
        is_leaving: false,
        next_in_ms: 0,
        sent_at: Time(5),
        echo: Some(Time(-1)),
    };
    let checkpoints = Some(Checkpoints::from(&eth::AttestationData::default()));
    let clients = Clients { consensus: ClientCode::new(*b"LH"), execution: None };
    let endpoint = |condition| EndpointReport {
        role: Role::Fallback,
        clients,
        condition,
        checkpoints,
        is_trailing: true,
    };
    let report = BeaconReport {
        endpoints: Condition::ALL.map(endpoint).into(),
        confirmed: checkpoints,
        head_slot: Some(slot),
        quorum: Some(2),
        two_clients: true,
    };
    let messages = [
        PeerMessage::BeaconNodes(report),
        PeerMessage::Slashed([eth::ValidatorIndex(7)].into()),
        PeerMessage::Evidence(duty::EvidenceReport {
            seen: [duty::Evidence {
                slot: eth::Slot(9),
                validator: eth::ValidatorIndex(7),
                kind: duty::EvidenceKind::DoubleVote,
            }]
            .into(),
            ..Default::default()
        }),
        PeerMessage::Status(status),
        PeerMessage::Skip { duty, round: Round::FIRST.next() },
        PeerMessage::ValueRequest { duty, hash: Hash([1; 32]) },
        PeerMessage::Payload(with_payload(SLOT).into()),
        PeerMessage::BlockRequest { slot, root: Root([1; 32]) },
        PeerMessage::WholeBlock(with_payload(SLOT).into()),
        PeerMessage::SyncHead { slot, head: SyncHead { root: Root([1; 32]), slot: Some(slot) } },
    ];
    let reply = |(kind, value)| PeerMessage::Value { duty: Duty::new(slot, kind), value };
    messages
        .into_iter()
        .chain(values(SLOT).into_iter().map(reply))
        .map(|message| encode_message(&message))
        .collect()
}

pub(crate) fn bundle(bytes: &[u8]) {
    let Ok(decoded) = codec().bundle(bytes, FROM) else { return };
    for partial in decoded.set.partials.values() {
        let _ = partial.signed.signing_root(&spec());
    }
    if decoded.set.partials.is_empty() {
        return;
    }
    let ours = codec().encode_bundle(&decoded.set);
    let again = codec().bundle(&ours, FROM).expect("what was read is written and read again");
    assert!(again.refused.is_empty(), "{:?}", again.refused);
    assert_eq!(codec().encode_bundle(&again.set), ours);
}

/// Each has two validators with short ids, and one with its whole key.
pub(crate) fn bundle_seeds() -> Vec<Vec<u8>> {
    let encoded = |(kind, signed): (DutyKind, Signed)| {
        let of = |validator| partials(FROM.0, SLOT, kind, signed.clone(), validator);
        let mut set = of(1);
        set.partials.extend([2, 3].into_iter().flat_map(|validator| of(validator).partials));
        codec().encode_bundle(&set)
    };
    let request =
        BuilderRequestAuth { data: b"builder".to_vec().try_into().expect("it fits"), slot: Slot(SLOT) };
    let request = (DutyKind::BuilderRequests, Signed::BuilderRequest(request));
    signed(SLOT).into_iter().chain([request]).map(encoded).collect()
}
