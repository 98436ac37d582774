//! Fuzzes the requests that a compromised node can send to its keeper's ledger and key shares. The input has one request per line.

use std::sync::Arc;

use cluster::GroupKey;
use custody::request::{Denial, ReducedMessage, Request, Response};
use custody::{Custody, EpochClock, NodeKeyring};
use eth::{
    AttestationData, BeaconBlockHeader, DomainType, Epoch, Fork, Genesis, Preset, PublicKeyBytes, Root, Slot,
    Spec, Version,
};
use slashing::{AttestationEpochs, DutyId, Item, Kind, Ledger, MemoryStore, Signable, Watermark};

const KEY: GroupKey = GroupKey(PublicKeyBytes([1; 48]));

/// A ledger in memory has nothing on record durably, so the custody may try to sign only what cannot cost the stake.
pub(crate) fn requests(bytes: &[u8]) {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root::ZERO,
        genesis_fork_version: Version([0; 4]),
    };
    let spec = Arc::new(Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu));
    let mut ledger = Ledger::open(MemoryStore::new(Root::ZERO)).expect("an empty store opens");
    ledger.register([KEY]).expect("memory can be written");
    let custody =
        Custody::start(ledger, EpochClock::of(&spec), || Err::<Ledger<MemoryStore>, _>("it never closes"));
    custody.set_keyring_and_spec(&NodeKeyring::new(&[]), spec);
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    for request in bytes.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()) {
        let wanted = if let Request::Sign(wanted) = &request { wanted.clone() } else { Vec::new() };
        let response = runtime.block_on(custody.respond(request)).expect("the ledger's thread lives");
        let json = serde_json::to_vec(&response).expect("an answer makes JSON");
        let Response::Signed(signed) = serde_json::from_slice(&json).expect("the node reads it") else {
            continue;
        };
        for ((bare, _), signatures) in wanted.iter().zip(signed) {
            use DomainType::{
                ApplicationBuilder, BeaconAttester, BeaconProposer, BlsToExecutionChange, Deposit,
                VoluntaryExit,
            };
            let costly = [
                BeaconAttester,
                BeaconProposer,
                VoluntaryExit,
                Deposit,
                BlsToExecutionChange,
                ApplicationBuilder,
            ];
            let is_harmless = matches!(bare, ReducedMessage::Other(purpose, ..) if !costly.contains(purpose));
            assert!(
                is_harmless || signatures.each.iter().all(|one| one.err() == Some(Denial::NotPermitted)),
                "{bare:?}"
            );
        }
    }
    runtime.block_on(custody.close());
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let record = |kind, what| slashing::Request {
        duty: DutyId { slot: Slot(8), kind },
        items: vec![Item { key: KEY, what, signing_root: Root([2; 32]) }],
    };
    let vote = record(Kind::Attestation, Signable::Attestation { source: Epoch(0), target: Epoch(1) });
    let seen = Watermark {
        vote: Some(AttestationEpochs { source: Epoch(1), target: Epoch(2) }),
        block: Some(Slot(9)),
    };
    let others = [DomainType::Randao, DomainType::VoluntaryExit]
        .map(|purpose| ReducedMessage::Other(purpose, Epoch(1), Root::ZERO));
    let wanted = [
        ReducedMessage::Attestation(AttestationData::default()),
        ReducedMessage::Block(BeaconBlockHeader::default()),
    ]
    .into_iter()
    .chain(others);
    let requests = [
        Request::Check(vote.clone()),
        Request::Permit(vote.clone()),
        Request::Permit(record(Kind::Block, Signable::Block { slot: Slot(8) })),
        Request::PermitToSign(vote),
        Request::Sign(wanted.map(|bare| (bare, vec![KEY])).collect()),
        Request::FastForward(vec![(KEY, seen)]),
        Request::SetSlashed([KEY].into()),
        Request::Expire(Epoch(7)),
        Request::PromisedHandover,
        Request::Compact,
    ];
    vec![requests.map(|request| serde_json::to_vec(&request).expect("it makes JSON")).join(&b'\n')]
}
