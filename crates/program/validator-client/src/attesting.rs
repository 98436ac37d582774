//! Signs and submits attestations and their aggregates.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duty::Signed;
use eth::{
    AggregateAndProof, AttestationData, AttesterDuty, CommitteeIndex, Container as _, PublicKeyBytes,
    SignatureBytes, SingleAttestation, Slot, is_aggregator,
};
use futures::future::{join, join_all};
use slashing::{DutyId, Kind};
use tokio::time::timeout;

use crate::signing::{Batches, submit_batches};
use crate::{Client, Failure, Node};

/// The longest time that a less urgent duty, once ready to sign, waits for the slot's attestations to finish. Signing for a large sync
/// committee would otherwise keep every CPU busy.
const HEAD_START: Duration = Duration::from_millis(250);

/// The number of slots for which the node serves an attestation's data: its own slot and the next one.
const SERVED_SLOTS: u64 = 2;

/// Attests with every validator that has a duty in the slot, and aggregates with those that were selected. A duty that becomes known late
/// is still performed until the end of the next slot. After that, the Phalanx node no longer serves the attestation data.
pub(crate) async fn attest<N: Node>(client: Arc<Client<N>>, slot: Slot) {
    // The node chooses what to vote for, and refuses a block that is not verified.
    client.until_head(slot, client.parts.spec.attestation_due_ns(slot)).await;
    let mut failed = Vec::new();
    loop {
        let other_attesters = || {
            let duties = own_attesters(&client, slot);
            if duties.is_empty() {
                client.note_attested(slot);
                return None;
            }
            if duties != failed { Some(duties) } else { None }
        };
        let Some(duties) = client.find_duties(Slot(slot.0 + SERVED_SLOTS), other_attesters).await else {
            return;
        };
        match sign_attestations(&client, slot).await {
            Ok((data, duties, signed)) => {
                // One validator's missing signature must not keep the others from aggregating.
                let attesting = submit_attestations(&client, data, &duties, signed);
                let aggregating = async {
                    client.after_attestations(slot).await;
                    aggregate(&client, data, duties.clone()).await;
                };
                join(attesting, aggregating).await;
                return;
            }
            Err(why) => {
                client.note_attested(slot);
                if why.is_noteworthy() {
                    tracing::warn!(topic = "sign", %slot, reason = why.code(), %why, "Failed to sign attestations");
                }
                failed = duties;
            }
        }
    }
}

fn own_attesters<N: Node>(client: &Client<N>, slot: Slot) -> Vec<AttesterDuty> {
    let own = client.parts.signer.validators();
    let is_own = |duty: &AttesterDuty| duty.slot == slot && client.has_share(&own, &duty.pubkey);
    client.duties.attesters_with(client.parts.spec.epoch_of(slot), is_own).duties
}

/// Fetches the decided attestation data from the node, and starts signing it. Returns the data, the attesters, and a stream of their
/// signatures.
async fn sign_attestations<N: Node>(
    client: &Client<N>,
    slot: Slot,
) -> Result<(AttestationData, Vec<AttesterDuty>, Batches<'_, PublicKeyBytes>), Failure> {
    let data = client.parts.node.attestation_data(slot, CommitteeIndex(0)).await?;
    if data.slot != slot {
        return Err(Failure::OtherDuty(format!("attestation data for slot {}", data.slot)));
    }
    // The node may have waited for new duties before it decided.
    let duties = own_attesters(client, slot);
    let message = |duty: &AttesterDuty| {
        let signed = Signed::Attestation {
            data,
            validator: Some(duty.validator_index),
            committee: duty.committee_index,
        };
        (duty.pubkey, signed)
    };
    let id = DutyId { slot, kind: Kind::Attestation };
    let signed = client.sign_permitted(id, duties.iter().map(message).collect()).await?;
    Ok((data, duties, signed))
}

async fn submit_attestations<N: Node>(
    client: &Client<N>,
    data: AttestationData,
    duties: &[AttesterDuty],
    signed: Batches<'_, PublicKeyBytes>,
) {
    let node = &client.parts.node;
    let by_key: BTreeMap<PublicKeyBytes, &AttesterDuty> =
        duties.iter().map(|duty| (duty.pubkey, duty)).collect();
    let attestation = |(pubkey, signature): (PublicKeyBytes, SignatureBytes)| {
        let duty = by_key[&pubkey];
        SingleAttestation {
            committee_index: duty.committee_index,
            attester_index: duty.validator_index,
            data,
            signature,
        }
    };
    submit_batches(data.slot, signed, attestation, |attestations| node.submit_attestations(attestations))
        .await;
    let _ = timeout(HEAD_START, node.attestations_published(data.slot)).await;
    client.note_attested(data.slot);
}

impl<N> Client<N> {
    fn note_attested(&self, slot: Slot) {
        self.attested.send_if_modified(|last| {
            if slot <= *last {
                return false;
            }
            *last = slot;
            true
        });
    }

    /// Waits until this client is done with the slot's attestations, if it has any, but for at most `HEAD_START`. Less urgent duties call
    /// this first, so that their signing does not take CPU time from the attestations.
    pub(crate) async fn after_attestations(&self, slot: Slot) {
        let mut attested = self.attested.subscribe();
        let _ = timeout(HEAD_START, attested.wait_for(|last| *last >= slot)).await;
    }
}

type Aggregator = (AttesterDuty, SignatureBytes);

/// When aggregates are due, aggregates the attestations of every committee in which a validator was selected.
async fn aggregate<N: Node>(client: &Client<N>, data: AttestationData, duties: Vec<AttesterDuty>) {
    let spec = &client.parts.spec;
    let slot = data.slot;
    let due_ns = spec.slot_start_ns(slot) + spec.aggregate_due_ns(slot);
    // The validator clients of some peers sign their selection proofs only in the duty's epoch or slot.
    if duties.iter().any(|duty| client.duties.selection(spec.epoch_of(slot), duty).is_none()) {
        let slots = slot..Slot(slot.0 + 1);
        tokio::select! {
            biased;
            _ = client.select_missing(&slots) => {}
            () = client.parts.clock.until(due_ns) => {}
        }
    }
    client.parts.clock.until(due_ns).await;
    let committees = selected_aggregators(client, duties).into_iter();
    join_all(committees.map(|(committee, aggregators)| async move {
        if let Err(why) = aggregate_committee(client, data, committee, aggregators).await
            && why.is_noteworthy()
        {
            tracing::warn!(topic = "sign", %slot, %committee, reason = why.code(), %why, "Failed to sign aggregate");
        }
    }))
    .await;
}

/// Returns the validators that are aggregators according to their combined selection proofs.
fn selected_aggregators<N: Node>(
    client: &Client<N>,
    duties: Vec<AttesterDuty>,
) -> BTreeMap<CommitteeIndex, Vec<Aggregator>> {
    let mut committees: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for duty in duties {
        let proof = client.duties.selection(client.parts.spec.epoch_of(duty.slot), &duty);
        if let Some(proof) = proof.filter(|proof| is_aggregator(duty.committee_length, proof)) {
            committees.entry(duty.committee_index).or_default().push((duty, proof));
        }
    }
    committees
}

async fn aggregate_committee<N: Node>(
    client: &Client<N>,
    data: AttestationData,
    committee: CommitteeIndex,
    aggregators: Vec<Aggregator>,
) -> Result<(), Failure> {
    let aggregate = client.parts.node.aggregate(data.slot, data.root(), committee).await?;
    if *aggregate.data() != data || aggregate.committees() != [committee] {
        return Err(Failure::OtherDuty("an aggregate for a different attestation or committee".to_owned()));
    }
    let message = |(duty, proof): &Aggregator| {
        Arc::new(AggregateAndProof::new(duty.validator_index, aggregate.clone(), *proof))
    };
    let messages: Vec<Arc<AggregateAndProof>> = aggregators.iter().map(message).collect();
    let keyed = aggregators.iter().zip(&messages);
    let keyed = keyed.map(|((duty, _), message)| (duty.pubkey, Signed::Aggregate(Arc::clone(message))));
    let signed = client.sign(data.slot, keyed);
    let complete = |(position, signature): (usize, SignatureBytes)| {
        AggregateAndProof::clone(&messages[position]).sign(signature)
    };
    submit_batches(data.slot, signed, complete, |aggregates| client.parts.node.submit_aggregates(aggregates))
        .await;
    Ok(())
}
