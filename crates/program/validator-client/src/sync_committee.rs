//! Sync committee messages and contributions.

use std::collections::BTreeMap;
use std::sync::Arc;

use duty::{Reason, Signed};
use eth::{
    ContributionAndProof, Root, SignatureBytes, Slot, SubcommitteeIndex, SyncCommitteeMessage, SyncDuty,
};
use futures::future::{join, join_all};

use crate::selecting::{BySubcommittee, Contributor};
use crate::signing::submit_batches;
use crate::{Client, Failure, Node, QUIET_PART};

impl<N: Node> Client<N> {
    /// Performs one slot's sync committee duties, as [`Client::run`] does in every slot. Each of this client's committee members signs the
    /// head, and those selected as aggregators also sign a contribution. Signing waits until the execution client has verified the head, at
    /// most until the slot ends.
    pub async fn serve_sync_committee(self: Arc<Self>, slot: Slot) {
        join(serve_now(&self, slot), select_ahead(&self, slot)).await;
    }
}

/// Selects the next slot's sync committee aggregators in advance. A failure is ignored here, because the selection is repeated in that slot
/// and any failure is reported then.
async fn select_ahead<N: Node>(client: &Client<N>, slot: Slot) {
    let next = Slot(slot.0 + 1);
    let has_no_members = client.duties.sync(period_of(client, next)).is_some_and(|all| all.is_empty());
    if !client.parts.signs_ahead || has_no_members {
        return;
    }

    client.until_part(QUIET_PART).await;
    let duties = members(client, next);
    if !duties.is_empty() && client.verified_head(slot).await.is_ok() {
        client.select_members_ahead(next, &duties).await;
    }
}

async fn serve_now<N: Node>(client: &Client<N>, slot: Slot) {
    let known = || client.duties.sync(period_of(client, slot)).map(drop);
    client.find_duties(Slot(slot.0 + 1), known).await;
    let duties = members(client, slot);
    // Nobody signs the genesis.
    if duties.is_empty() || slot == Slot(0) {
        return;
    }
    let selection = async {
        match client.contributors.take(slot, &duties) {
            Some(selected) => Ok(selected),
            None => {
                client.verified_head(slot).await?;
                select_until_due(client, slot, &duties).await
            }
        }
    };
    // One member's missing message must not keep the others from contributing.
    let (chosen, head) = tokio::sync::oneshot::channel();
    let voting = async {
        let head = choose_head(client, slot).await?;
        // Nobody waits for the head if the selection has failed.
        let _ = chosen.send(head);
        sign_head(client, slot, head, &duties).await;
        Ok(())
    };
    let contributing = async {
        let selected = selection.await?;
        if let Ok(head) = head.await {
            contribute(client, slot, head, selected).await;
        }
        Ok(())
    };
    let (contributed, voted) = join(contributing, voting).await;
    let mut failures: Vec<Failure> = [contributed, voted].into_iter().filter_map(Result::err).collect();
    failures.retain(Failure::is_noteworthy);
    failures.dedup_by_key(|why| why.code());
    for why in failures {
        tracing::warn!(topic = "sign", %slot, reason = why.code(), %why, "Sync committee duty failed");
    }
}

/// Selects the slot's sync committee aggregators. If no selection proof could be combined, retries once when contributions are due. A peer
/// that runs Teku's validator client sends its partial proofs only at that time, slightly after the first request has timed out.
///
/// There is no retry if some proofs were combined. The missing proofs may never arrive, and waiting would delay the aggregators that are
/// already selected.
async fn select_until_due<N: Node>(
    client: &Client<N>,
    slot: Slot,
    duties: &[SyncDuty],
) -> Result<BySubcommittee, Failure> {
    let spec = &client.parts.spec;
    let due_ns = spec.slot_start_ns(slot) + spec.contribution_due_ns(slot);

    let mut outcome = client.select_members(slot, duties).await;
    if matches!(&outcome, Err(Failure::Node(error)) if error.reason == Reason::SelectionsMissing.code()) {
        client.parts.clock.until(due_ns).await;
        outcome = client.select_members(slot, duties).await;
    }
    outcome.map(|(selected, _)| selected)
}

/// Returns the sync committee period that signs in `slot`. A slot's messages go into the next slot's block, so this is the next slot's
/// period.
fn period_of<N: Node>(client: &Client<N>, slot: Slot) -> u64 {
    let spec = &client.parts.spec;
    spec.epoch_of(Slot(slot.0 + 1)).0 / spec.epochs_per_sync_committee_period
}

/// Returns the sync committee members whose key shares the signer has.
fn members<N: Node>(client: &Client<N>, slot: Slot) -> Vec<SyncDuty> {
    let own = client.parts.signer.validators();
    let duties = client.duties.sync(period_of(client, slot)).unwrap_or_default().into_iter();
    duties.filter(|duty| client.has_share(&own, &duty.pubkey)).collect()
}

/// Returns the block root that the sync committee members sign in `slot`.
///
/// This is normally the local head. But partial signatures only combine for the same root, so if the cluster's nodes have different heads,
/// the Phalanx node may pick a peer's head.
async fn choose_head<N: Node>(client: &Client<N>, slot: Slot) -> Result<Root, Failure> {
    client.until_head(slot, client.parts.spec.sync_message_due_ns(slot)).await;
    let local = client.verified_head(slot).await?;
    // The nodes compare their heads while the attestations go first.
    let (head, ()) = join(client.parts.node.sync_head(slot, local), client.after_attestations(slot)).await;
    Ok(head)
}

async fn sign_head<N: Node>(client: &Client<N>, slot: Slot, head: Root, duties: &[SyncDuty]) {
    let message = |duty: &SyncDuty| {
        (duty.pubkey, Signed::SyncMessage { slot, block: head, validator: duty.validator_index })
    };
    // One message for each validator, even if it has several committee positions.
    let signed = client.sign(slot, duties.iter().map(message));
    let message = |(position, signature): (usize, SignatureBytes)| {
        let validator_index = duties[position].validator_index;
        SyncCommitteeMessage { slot, beacon_block_root: head, validator_index, signature }
    };
    submit_batches(slot, signed, message, |messages| client.parts.node.submit_sync_messages(messages)).await;
}

/// Waits until sync committee contributions are due, and then fetches, signs and submits one for each subcommittee in `selected`.
/// `selected` lists the validators that were chosen as each subcommittee's aggregators.
async fn contribute<N: Node>(
    client: &Client<N>,
    slot: Slot,
    head: Root,
    selected: BTreeMap<SubcommitteeIndex, Vec<Contributor>>,
) {
    let spec = &client.parts.spec;
    client.parts.clock.until(spec.slot_start_ns(slot) + spec.contribution_due_ns(slot)).await;
    join_all(selected.into_iter().map(|(subcommittee, contributors)| async move {
        if let Err(why) = contribute_for(client, slot, head, subcommittee, contributors).await
            && why.is_noteworthy()
        {
            tracing::warn!(topic = "sign", %slot, %subcommittee, reason = why.code(), %why, "Failed to sign sync committee contribution");
        }
    }))
    .await;
}

async fn contribute_for<N: Node>(
    client: &Client<N>,
    slot: Slot,
    head: Root,
    subcommittee: SubcommitteeIndex,
    contributors: Vec<Contributor>,
) -> Result<(), Failure> {
    let contribution = client.parts.node.contribution(slot, subcommittee, head).await?;
    // A block that came after the vote may have made the head optimistic.
    client.verified_head(slot).await?;
    let requested = (slot, subcommittee, head);
    let found = (contribution.slot(), contribution.subcommittee_index(), contribution.beacon_block_root());
    if found != requested {
        return Err(Failure::OtherDuty(
            "a contribution for a different slot, subcommittee or head".to_owned(),
        ));
    }
    let message =
        |by: &Contributor| Arc::new(ContributionAndProof::new(by.validator, contribution.clone(), by.proof));
    let messages: Vec<Arc<ContributionAndProof>> = contributors.iter().map(message).collect();
    let keyed = contributors.iter().zip(&messages);
    let keyed = keyed.map(|(by, message)| (by.pubkey, Signed::Contribution(Arc::clone(message))));
    let signed = client.sign(slot, keyed);
    let complete = |(position, signature): (usize, SignatureBytes)| {
        ContributionAndProof::clone(&messages[position]).sign(signature)
    };
    submit_batches(slot, signed, complete, |contributions| {
        client.parts.node.submit_contributions(contributions)
    })
    .await;
    Ok(())
}
