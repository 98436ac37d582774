//! Payload committee attestations, which state whether a block's payload arrived in time (Gloas).

use std::sync::Arc;

use duty::Signed;
use eth::{Fork, PayloadAttestationMessage, PtcDuty, SignatureBytes, Slot};

use crate::signing::submit_batches;
use crate::{Client, Failure, Node};

/// Signs a payload attestation for every committee member whose share the signer has, as soon as the payload is due.
pub(crate) async fn attest<N: Node>(client: Arc<Client<N>>, slot: Slot) {
    let spec = &client.parts.spec;
    let epoch = spec.epoch_of(slot);
    if spec.fork_at(epoch) < Fork::Gloas {
        return;
    }
    client.parts.clock.until(spec.slot_start_ns(slot) + spec.payload_due_ns()).await;
    // The first committees of Gloas may become known only after the slot's block. A vote counts until its slot ends.
    let members = || {
        let mut duties = client.duties.payload_committee(epoch)?;
        let own = client.parts.signer.validators();
        duties.retain(|duty| duty.slot == slot && client.has_share(&own, &duty.pubkey));
        if duties.is_empty() { None } else { Some(duties) }
    };
    let Some(duties) = client.find_duties(Slot(slot.0 + 1), members).await else { return };
    if let Err(why) = attest_with(&client, slot, &duties).await
        && why.is_noteworthy()
    {
        tracing::warn!(topic = "sign", %slot, reason = why.code(), %why, "Failed to sign payload attestations");
    }
}

async fn attest_with<N: Node>(client: &Client<N>, slot: Slot, duties: &[PtcDuty]) -> Result<(), Failure> {
    // Without a block there is nothing to vote on.
    let Some(data) = client.parts.node.payload_attestation_data(slot).await? else { return Ok(()) };
    if data.slot != slot {
        return Err(Failure::OtherDuty(format!("payload attestation data for slot {}", data.slot)));
    }
    let message =
        |duty: &PtcDuty| (duty.pubkey, Signed::PayloadAttestation { data, validator: duty.validator_index });
    let signed = client.sign(slot, duties.iter().map(message));
    let vote = |(position, signature): (usize, SignatureBytes)| {
        let validator_index = duties[position].validator_index;
        PayloadAttestationMessage { validator_index, data, signature }
    };
    submit_batches(slot, signed, vote, |votes| client.parts.node.submit_payload_attestations(votes)).await;
    Ok(())
}
