//! The built-in validators that stand in for the rest of the network on the local test chain of `phalanx rehearsal`. They keep the chain
//! growing and finalizing even without a cluster.
//!
//! They propose, attest and sign sync committee messages, but do not aggregate or attest to payloads. Their messages are validated like any
//! others, but from Izar on they need no signature.

use std::sync::Arc;

use eth::izar::XmssSignature;
use eth::{
    Container, DomainType, Root, SignatureBytes, SingleAttestation, Slot, Spec, SyncCommitteeMessage,
    ValidatorIndex, epoch_root, signing_root,
};

use crate::beacon_node::BeaconNode;
use crate::constants::OTHERS;
use crate::keys::interop_key;
use crate::state::{BlobSource, BlockRequest, RandaoReveal, ReceivedPayload, ValidatorMessage, XmssSigned};
use crate::{Shared, validation};

/// In every slot, performs the duties of the built-in validators, which stand in for the rest of the network. A slot that passes while the
/// machine is asleep stays empty.
///
/// Also tallies the performed and missed duties of the validators under test, which are those deposited after genesis.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut slot = Slot(0);
    loop {
        // The fork may have been brought forward.
        let spec = shared.state().spec().clone();
        slot = slot.max(spec.slot_at_ns(shared.now_ns()));
        let start_ns = spec.slot_start_ns(slot);
        shared.clock.until(start_ns).await;
        propose(&shared, &spec, slot).await;
        shared.state().count_duties_until(Slot(slot.0.saturating_sub(1)));
        shared.clock.until(start_ns + spec.attestation_due_ns(slot)).await;
        vote(&shared, &spec, slot).await;
        slot = Slot(slot.0 + 1);
    }
}

/// Proposes the slot's block if its proposer is one of the validators that simulate the rest of the network.
///
/// If the mock chain rejects the block, the rejection appears in the chain's message log, and no error is returned.
async fn propose(shared: &Arc<Shared>, spec: &Spec, slot: Slot) {
    let proposer = shared.state().schedule().proposer(slot);
    if proposer.0 >= OTHERS {
        return;
    }
    let xmss = (!spec.has_bls(slot)).then(XmssSignature::default);
    let randao_reveal = match xmss {
        None => RandaoReveal::Signature(sign(
            spec,
            proposer,
            DomainType::Randao,
            slot,
            epoch_root(spec.epoch_of(slot)),
        )),
        Some(_) => RandaoReveal::VrfProof(Default::default()),
    };
    let (node, graffiti) = (BeaconNode::default(), Default::default());
    let request = BlockRequest {
        node,
        slot,
        randao_reveal,
        graffiti,
        builder_boost_factor: 0,
        winner: Default::default(),
    };
    let Ok(proposal) = validation::produce(shared, request).await else { return };
    let root = proposal.block_root();
    let signature = sign(spec, proposer, DomainType::BeaconProposer, slot, root);
    if is_over(shared, spec, slot) {
        return;
    }
    if validation::block(shared, proposal.sign(signature), xmss).await.is_err() {
        return;
    }
    // From Gloas on, the payload follows its block.
    let Some(message) = shared.state().produced_payload(node.number, slot, &root) else { return };
    let signature = sign(spec, proposer, DomainType::BeaconBuilder, slot, message.root());
    let signed = message.sign(signature);
    submit(
        shared,
        spec.has_bls(slot),
        vec![ReceivedPayload::new(signed, BlobSource::BeaconNode(node.number))],
    )
    .await;
}

async fn vote(shared: &Arc<Shared>, spec: &Spec, slot: Slot) {
    let (data, committees, sync_committee) = {
        let state = shared.state();
        let Ok(data) = state.attestation_data(shared.now_ns(), slot, state.tree().head()) else { return };
        (
            data,
            state.schedule().committees(spec.epoch_of(slot)),
            state.schedule().sync_committee_signing(slot),
        )
    };
    let others = (0..OTHERS).map(ValidatorIndex);
    let attestation = |attester_index| {
        let committee_index = committees.place(attester_index).filter(|place| place.slot == slot)?.committee;
        let signature = sign(spec, attester_index, DomainType::BeaconAttester, slot, data.root());
        Some(SingleAttestation { committee_index, attester_index, data, signature })
    };
    submit(shared, spec.has_bls(slot), others.clone().filter_map(attestation).collect::<Vec<_>>()).await;
    let message = |validator_index| {
        let beacon_block_root = data.beacon_block_root;
        let signature = sign(spec, validator_index, DomainType::SyncCommittee, slot, beacon_block_root);
        SyncCommitteeMessage { slot, beacon_block_root, validator_index, signature }
    };
    let messages: Vec<_> =
        others.filter(|one| sync_committee.positions().contains(one)).map(message).collect();
    if !is_over(shared, spec, slot) {
        validation::messages(shared, messages).await;
    }
}

async fn submit<M: ValidatorMessage>(shared: &Arc<Shared>, has_bls: bool, messages: Vec<M>) {
    if has_bls {
        validation::messages(shared, messages).await;
    } else {
        let unsigned =
            messages.into_iter().map(|message| XmssSigned { message, signature: XmssSignature::default() });
        validation::messages(shared, unsigned.collect()).await;
    }
}

/// Whether the slot has already ended, as can happen on a busy machine. The built-in validators then skip their messages. The chain would
/// reject those as late, and the user would mistake the rejections for faults of the cluster.
fn is_over(shared: &Shared, spec: &Spec, slot: Slot) -> bool {
    spec.slot_at_ns(shared.now_ns()) > slot
}

fn sign(
    spec: &Spec,
    validator: ValidatorIndex,
    purpose: DomainType,
    slot: Slot,
    root: Root,
) -> SignatureBytes {
    let root = signing_root(root, spec.domain(purpose, spec.epoch_of(slot)));
    SignatureBytes(interop_key(validator.0).sign(root.as_bytes()).to_bytes())
}
