//! Tests that requests to a remote signer match the API specification.

use std::sync::{Arc, Mutex};
use std::time::Instant;

use custody::{Consent, Message, OrderedMessage, Signer, SigningOrder};
use duty::Signed;
use eth::containers::minimal::fulu::BlockContents;
use eth::{
    AggregateAndProof, Attestation, AttestationData, BuilderRequestAuth, CommitteeIndex,
    ContributionAndProof, Epoch, Fork, PayloadAttestationData, Preset, Proposal, ProposerPreferences, Root,
    SignatureBytes, Slot, SubcommitteeIndex, SyncAggregatorSelectionData, SyncCommitteeContribution,
    ValidatorIndex, ValidatorRegistration, VoluntaryExit,
};
use serde_json::{Value, json};
use signer::RemoteSigner;
use slashing::{DutyId, Item, Request, Signable};

use crate::remote::{TIMEOUT, config, lock, spec};
use crate::remote_server::{Server, response};
use crate::setting::*;

const PROOF: SignatureBytes = SignatureBytes([3; 96]);

pub(crate) fn order(message: Message) -> SigningOrder {
    let (spec, until) = (spec(), Instant::now() + TIMEOUT);
    let what = match &message {
        Message::Duty(Signed::Attestation { data, .. }) => {
            Signable::Attestation { source: data.source.epoch, target: data.target.epoch }
        }
        Message::Duty(Signed::Block(proposal)) => Signable::Block { slot: proposal.slot() },
        Message::Duty(Signed::Exit(exit)) => {
            return SigningOrder::exits(&Consent::given_by_operator(&[(key(1), *exit)]), &spec, until);
        }
        Message::Deposit(deposit, genesis) => {
            return SigningOrder::deposits(&Consent::given_by_operator(&[*deposit]), *genesis, until);
        }
        Message::Registration(registration) => {
            return SigningOrder::registrations(
                &Consent::given_by_operator(&[*registration]),
                spec.genesis.genesis_fork_version,
                until,
            );
        }
        _ => return SigningOrder::unslashable([(key(1), message)], &spec, until).expect("harmless"),
    };
    let slot = match what {
        Signable::Block { slot } => slot,
        Signable::Attestation { .. } => Slot(0),
    };
    let items = vec![Item { key: key(1), what, signing_root: message.signing_root(&spec) }];
    let permit = signing_permit(Request { duty: DutyId { slot, kind: what.kind() }, items });
    SigningOrder::permitted(permit, OrderedMessage::all([(key(1), message)], &spec), until)
}

async fn requested(message: impl Into<Message>, statuses: &'static [u16]) -> Vec<Value> {
    let statuses = Mutex::new(statuses.iter());
    let next = move || statuses.lock().expect("no panic").next().copied().expect("no more requests");
    let server = Server::start(move |_| response(next(), &PROOF.to_string())).await;
    let signer = RemoteSigner::new(config(&server.url), &lock(1), spec()).expect("an address");
    let signed = signer.sign(order(message.into())).await;
    assert_eq!(signed, [Ok(PROOF)]);
    let received = server.received();
    received.iter().map(|request| serde_json::from_str(&request.body).expect("JSON")).collect()
}

async fn expect(message: impl Into<Message>, kind: &str, field: &str, value: Value) {
    let message = message.into();
    let expected = json!({
        "type": kind,
        "signingRoot": message.signing_root(&spec()),
        "fork_info": {
            // Of Electra and Fulu in the minimal preset.
            "fork": { "previous_version": "0x05000001", "current_version": "0x06000001", "epoch": "0" },
            "genesis_validators_root": NETWORK,
        },
        field: value,
    });
    assert_eq!(requested(message, &[200]).await, [expected]);
}

pub(crate) fn data() -> AttestationData {
    let mut data =
        AttestationData { slot: Slot(17), beacon_block_root: root(4), ..AttestationData::default() };
    data.target.epoch = Epoch(2);
    data
}

pub(crate) fn aggregate() -> AggregateAndProof {
    let votes = Attestation::of_committee(Preset::Minimal, CommitteeIndex(1), &[true, false], data(), PROOF);
    AggregateAndProof::new(ValidatorIndex(7), votes.expect("a committee"), PROOF)
}

#[tokio::test]
async fn slashable_messages_are_sent_whole() {
    let vote = Signed::Attestation { data: data(), validator: None, committee: CommitteeIndex(1) };
    let zero = json!({ "epoch": "0", "root": Root::ZERO });
    let target = json!({ "epoch": "2", "root": Root::ZERO });
    let value =
        json!({ "slot": "17", "index": "0", "beacon_block_root": root(4), "source": zero, "target": target });
    expect(vote, "ATTESTATION", "attestation", value).await;

    let mut contents = BlockContents::default();
    contents.block.slot = Slot(17);
    contents.block.proposer_index = ValidatorIndex(3);
    let proposal = Proposal::new(Fork::Fulu, &contents).expect("Fulu is built in");
    let header = json!({
        "slot": "17",
        "proposer_index": "3",
        "parent_root": Root::ZERO,
        "state_root": Root::ZERO,
        "body_root": proposal.header().body_root,
    });
    let value = json!({ "version": "FULU", "block_header": header });
    expect(Signed::Block(Arc::new(proposal)), "BLOCK_V2", "beacon_block", value).await;
}

#[tokio::test]
async fn messages_of_proposers_and_aggregators_are_sent_whole() {
    let validator = ValidatorIndex(7);
    expect(Signed::Randao { epoch: Epoch(2) }, "RANDAO_REVEAL", "randao_reveal", json!({ "epoch": "2" }))
        .await;
    let selection = Signed::CommitteeSelection { slot: Slot(17), validator };
    expect(selection, "AGGREGATION_SLOT", "aggregation_slot", json!({ "slot": "17" })).await;
    let value = json!({ "version": "FULU", "data": aggregate() });
    let signed = Signed::Aggregate(Arc::new(aggregate()));
    expect(signed, "AGGREGATE_AND_PROOF_V2", "aggregate_and_proof", value).await;
}

/// The chain of these tests is of Fulu, so some of them name that fork; the signer computes the domain from `fork_info`.
#[tokio::test]
async fn messages_of_gloas_are_sent_whole() {
    let mut contents = eth::containers::minimal::gloas::BlockContents::default();
    contents.execution_payload_envelope.payload.slot_number = 17;
    let proposal = Proposal::new(Fork::Gloas, &contents).expect("Gloas is built in");
    let value = json!({ "version": "GLOAS", "data": contents.execution_payload_envelope });
    let payload = proposal.own_payload().expect("a full block");
    expect(payload, "EXECUTION_PAYLOAD_ENVELOPE", "execution_payload_envelope", value).await;

    let mut contents: eth::containers::minimal::heze::BlockContents = contents.upgrade();
    contents.execution_payload_envelope.execution_requests.validator_pq_registrations =
        vec![Default::default()].into();
    let proposal = Proposal::new(Fork::Heze, &contents).expect("Heze is built in");
    let value = json!({ "version": "HEZE", "data": contents.execution_payload_envelope });
    let payload = proposal.own_payload().expect("a full block");
    expect(payload, "EXECUTION_PAYLOAD_ENVELOPE", "execution_payload_envelope", value).await;

    let data = PayloadAttestationData { slot: Slot(17), payload_present: true, ..Default::default() };
    let value = json!({ "version": "FULU", "data": data });
    let signed = Signed::PayloadAttestation { data, validator: ValidatorIndex(7) };
    expect(signed, "PAYLOAD_ATTESTATION_MESSAGE", "payload_attestation_message", value).await;

    let preferences = ProposerPreferences { proposal_slot: Slot(17), ..Default::default() };
    let value = json!({ "version": "FULU", "data": preferences });
    expect(Signed::ProposerPreferences(preferences), "PROPOSER_PREFERENCES", "proposer_preferences", value)
        .await;
}

#[tokio::test]
async fn messages_of_the_sync_committee_are_sent_whole() {
    let (slot, validator) = (Slot(17), ValidatorIndex(7));
    let value = json!({ "beacon_block_root": root(4), "slot": "17" });
    let signed = Signed::SyncMessage { slot, block: root(4), validator };
    expect(signed, "SYNC_COMMITTEE_MESSAGE", "sync_committee_message", value).await;

    let subcommittee_index = SubcommitteeIndex(2);
    let signed =
        Signed::SyncSelection { data: SyncAggregatorSelectionData { slot, subcommittee_index }, validator };
    let value = json!({ "slot": "17", "subcommittee_index": "2" });
    expect(signed, "SYNC_COMMITTEE_SELECTION_PROOF", "sync_aggregator_selection_data", value).await;

    let contribution =
        SyncCommitteeContribution::new(Preset::Minimal, slot, root(4), subcommittee_index, &[1], PROOF);
    let contribution = ContributionAndProof::new(validator, contribution.expect("a place"), PROOF);
    let value = json!(contribution);
    let signed = Signed::Contribution(Arc::new(contribution));
    expect(signed, "SYNC_COMMITTEE_CONTRIBUTION_AND_PROOF", "contribution_and_proof", value).await;
}

/// Signers compute the domain from the fork in the request, or know of EIP-7044 themselves: both get it right.
#[tokio::test]
async fn exits_name_capella() {
    let exit = VoluntaryExit { epoch: Epoch(2), validator_index: ValidatorIndex(7) };
    let request = requested(Signed::Exit(exit), &[200]).await.remove(0);
    assert_eq!(request["type"], "VOLUNTARY_EXIT");
    assert_eq!(request["voluntary_exit"], json!({ "epoch": "2", "validator_index": "7" }));
    let fork = json!({ "previous_version": "0x03000001", "current_version": "0x03000001", "epoch": "0" });
    assert_eq!(request["fork_info"]["fork"], fork);
}

#[tokio::test]
async fn registrations_have_no_fork() {
    let registration =
        ValidatorRegistration { gas_limit: 60_000_000, pubkey: key(1).0, ..Default::default() };
    let message = Message::Registration(registration);
    let expected = json!({
        "type": "VALIDATOR_REGISTRATION",
        "signingRoot": message.signing_root(&spec()),
        "validator_registration": registration,
    });
    assert_eq!(requested(message, &[200]).await, [expected]);
}

#[tokio::test]
async fn requests_to_builders_have_no_fork() {
    let data = b"builder.example".to_vec().try_into().expect("a short name");
    let message = Message::from(Signed::BuilderRequest(BuilderRequestAuth { data, slot: Slot(17) }));
    let expected = json!({
        "type": "BUILDER_REQUEST_AUTH",
        "signingRoot": message.signing_root(&spec()),
        "builder_request_auth": {
            "version": "FULU",
            "data": { "data": "0x6275696c6465722e6578616d706c65", "slot": "17" },
        },
    });
    assert_eq!(requested(message, &[200]).await, [expected]);
}

#[tokio::test]
async fn a_signer_that_lacks_the_newer_type_of_aggregates_is_sent_the_older() {
    let requests = requested(Signed::Aggregate(Arc::new(aggregate())), &[400, 200]).await;
    let (newer, older) = (&requests[0], &requests[1]);
    assert_eq!([&newer["type"], &older["type"]], ["AGGREGATE_AND_PROOF_V2", "AGGREGATE_AND_PROOF"]);
    assert_eq!(older["aggregate_and_proof"], newer["aggregate_and_proof"]["data"]);
    assert_eq!([&older["signingRoot"], &older["fork_info"]], [&newer["signingRoot"], &newer["fork_info"]]);
}
