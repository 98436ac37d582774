//! Signs block proposals. From Gloas on, also signs self-built payloads, proposer preferences, and authorizations for builder requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use beacon::server::ProposalRequest;
use duty::{Reason, Signed};
use eth::{
    BuilderRequestAuth, PayloadSignature, ProposerDuty, ProposerPreferences, PublicKeyBytes, Root,
    SignatureBytes, SignedBuilderRequestAuth, SignedProposerPreferences, Slot, ValidatorIndex,
};
use futures::StreamExt;
use slashing::{DutyId, Kind};

use crate::signing::submit_batches;
use crate::{Client, Failure, Node, QUIET_PART};

/// Proposes a block if the signer has a key share of the slot's proposer. The work begins before the slot, so that the RANDAO reveal is
/// signed early. If a reorg changes the proposer in the meantime, the work restarts for the new one.
pub(crate) async fn propose<N: Node>(client: Arc<Client<N>>, slot: Slot) {
    if slot == Slot(0) {
        return;
    }
    let epoch = client.parts.spec.epoch_of(slot);
    let end_ns = client.parts.spec.slot_start_ns(Slot(slot.0 + 1));
    let end = || client.parts.clock.until(end_ns);
    loop {
        let duty = tokio::select! {
            duty = client.duties.proposer(epoch, slot) => duty,
            () = end() => return,
        };
        let changed = || client.duties.proposer_changed(epoch, slot, duty);
        tokio::select! {
            () = changed() => continue,
            () = propose_if_own(&client, duty) => {}
        }
        tokio::select! {
            () = changed() => {}
            () = end() => return,
        }
    }
}

async fn propose_if_own<N: Node>(client: &Client<N>, duty: Option<ProposerDuty>) {
    let Some(duty) = duty else { return };
    let Some(randao_reveal) = sign_randao_reveal(client, duty).await else { return };
    if let Err(why) = propose_block(client, duty, randao_reveal).await
        && why.is_noteworthy()
    {
        tracing::warn!(topic = "sign", slot = %duty.slot, reason = why.code(), %why, "Failed to sign block or payload");
    }
}

/// Signs the RANDAO reveal for a block proposal.
///
/// If the proposal's slot has not started, the first attempt is made ahead of time. Unless that attempt succeeds, another follows when the
/// slot starts. Returns `None` if the signer then fails or lacks the key share.
async fn sign_randao_reveal<N: Node>(client: &Client<N>, duty: ProposerDuty) -> Option<SignatureBytes> {
    let ProposerDuty { pubkey, slot, .. } = duty;
    let sign = || async move {
        if !client.has_share(&client.parts.signer.validators(), &pubkey) {
            return None;
        }
        let reveal = Signed::Randao { epoch: client.parts.spec.epoch_of(slot) };
        client.sign_one(slot, pubkey, reveal).await
    };
    if client.slot_now() < slot {
        // At the start of the slot before, a peer whose clock is a little slow would drop the reveal as too early.
        let sign_ahead = async {
            client.until_part(QUIET_PART).await;
            sign().await
        };
        tokio::select! {
            Some(signature) = sign_ahead => return Some(signature),
            () = client.until_slot(slot) => {}
        }
    }
    sign().await
}

async fn propose_block<N: Node>(
    client: &Client<N>,
    duty: ProposerDuty,
    randao_reveal: SignatureBytes,
) -> Result<(), Failure> {
    let ProposerDuty { pubkey, slot, .. } = duty;
    let request = || client.parts.node.propose(ProposalRequest { slot, randao_reveal });
    let proposal = match request().await {
        // The clock has been set back since the slot before began.
        Err(error) if error.reason == Reason::TooEarly.code() => {
            client.until_slot(slot).await;
            request().await?
        }
        response => response?,
    };
    if proposal.slot() != slot || proposal.proposer_index() != duty.validator_index {
        return Err(Failure::OtherDuty(format!("a block for a different duty: {proposal:?}")));
    }
    let is_self_built = proposal.is_self_built();
    let block = proposal.block_root();
    let proposal = Arc::new(proposal);
    let message = (pubkey, Signed::Block(Arc::clone(&proposal)));
    let id = DutyId { slot, kind: Kind::Block };
    let mut signed = client.sign_permitted(id, vec![message]).await?.next().await.unwrap_or_default();
    let Some((_, signature)) = signed.pop() else { return Ok(()) };
    client.parts.node.submit_block(Arc::unwrap_or_clone(proposal).sign(signature)).await?;
    if is_self_built { sign_payload(client, duty, block).await } else { Ok(()) }
}

/// Fetches, signs and submits the execution payload for the self-built block with the root `block`. From Gloas on, the payload is published
/// separately, after its beacon block.
async fn sign_payload<N: Node>(client: &Client<N>, duty: ProposerDuty, block: Root) -> Result<(), Failure> {
    let slot = duty.slot;
    let payload = client.parts.node.payload(slot, block).await?;
    if payload.slot() != slot || payload.block_root() != block {
        return Err(Failure::OtherDuty(format!("the payload of a different block: {payload:?}")));
    }
    let root = payload.root();
    let Some(signature) = client.sign_one(slot, duty.pubkey, payload).await else { return Ok(()) };
    Ok(client.parts.node.submit_payload(PayloadSignature { slot, root, signature }).await?)
}

impl<N: Node> Client<N> {
    /// Signs and submits proposer preferences. Skips validators for which the signer has no key share. All clients of a cluster must sign
    /// the same preferences, or their partial signatures do not combine.
    ///
    /// Returns false if signing or submitting failed for a validator that was not skipped. The caller may then try again.
    pub async fn prefer(&self, preferences: Vec<ProposerPreferences>) -> bool {
        let own = self.parts.signer.validators();
        let keys: BTreeMap<ValidatorIndex, PublicKeyBytes> = self.duties.validators();
        let of_own = preferences.into_iter().filter_map(|preferences| {
            let pubkey = *keys.get(&preferences.validator_index)?;
            if self.has_share(&own, &pubkey) { Some((pubkey, preferences)) } else { None }
        });
        let of_own: Vec<(PublicKeyBytes, ProposerPreferences)> = of_own.collect();
        let messages =
            of_own.iter().map(|(pubkey, preferences)| (*pubkey, Signed::ProposerPreferences(*preferences)));
        let signed = self.sign(self.slot_now(), messages);
        let complete = |(position, signature): (usize, SignatureBytes)| SignedProposerPreferences {
            message: of_own[position].1,
            signature,
        };
        let submit = |items| self.parts.node.submit_preferences(items);
        submit_batches(self.slot_now(), signed, complete, submit).await == of_own.len()
    }

    /// Signs and submits the messages that authenticate a proposer when it requests a bid from a builder (Gloas). Skips validators for
    /// which the signer has no key share.
    ///
    /// Returns true if every message that was not skipped was signed and accepted.
    pub async fn authorize_builder_requests(
        &self,
        mut requests: Vec<(PublicKeyBytes, BuilderRequestAuth)>,
    ) -> bool {
        let own = self.parts.signer.validators();
        requests.retain(|(pubkey, _)| self.has_share(&own, pubkey));
        let messages =
            requests.iter().map(|(pubkey, request)| (*pubkey, Signed::BuilderRequest(request.clone())));
        let signed = self.sign(self.slot_now(), messages);
        let complete = |(position, signature): (usize, SignatureBytes)| {
            let (pubkey, message) = requests[position].clone();
            (pubkey, SignedBuilderRequestAuth { message, signature })
        };
        let submit = |items| self.parts.node.submit_to_builders(items);
        submit_batches(self.slot_now(), signed, complete, submit).await == requests.len()
    }
}
