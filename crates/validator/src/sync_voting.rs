//! Sync committee messages.

use std::sync::Arc;

use duty::Signed;
use eth::{Root, SignatureBytes, Slot, SyncCommitteeMessage, SyncDuty};
use futures::future::join;

use crate::signing::report;
use crate::{Client, Failure, Node, contributing};

/// The part of a slot, in percent, after which the next slot's selection proofs are signed: the block and the votes are done, and
/// aggregates are not due. There may be hundreds of proofs.
const QUIET_PART: i64 = 40;

impl<N: Node> Client<N> {
    /// Does the sync committee's duties of one slot, as [`Client::run`] does in each: signs the head with every member, and
    /// contributes with those that were selected. Each signature waits for a verified head, at most until the slot ends.
    pub async fn serve_sync_committee(self: Arc<Self>, slot: Slot) {
        join(serve_now(&self, slot), select_ahead(&self, slot)).await;
    }
}

/// Selects the next slot's contributors. If that fails, the next slot tries again and reports why.
async fn select_ahead<N: Node>(client: &Client<N>, slot: Slot) {
    if !client.parts.signs_ahead {
        return;
    }
    client.until_part(QUIET_PART).await;
    let next = Slot(slot.0 + 1);
    let duties = members(client, next);
    if !duties.is_empty() && client.verified_head(slot).await.is_ok() {
        client.select_members_ahead(next, &duties).await;
    }
}

async fn serve_now<N: Node>(client: &Client<N>, slot: Slot) {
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
                client.select_members(slot, &duties).await.map(|(selected, _)| selected)
            }
        }
    };
    match join(selection, vote(client, slot, &duties)).await {
        (Ok(selected), Ok(head)) => contributing::contribute(client, slot, head, selected).await,
        (selected, voted) => {
            let mut failures: Vec<Failure> = selected.err().into_iter().chain(voted.err()).collect();
            failures.dedup_by_key(|why| why.code());
            for why in failures {
                tracing::warn!(topic = "sign", %slot, reason = why.code(), %why, "a sync committee duty failed");
            }
        }
    }
}

/// The members whose shares the signer has. The messages of a slot go into the next slot's block, so that slot's committee signs
/// them.
fn members<N: Node>(client: &Client<N>, slot: Slot) -> Vec<SyncDuty> {
    let spec = &client.parts.spec;
    let period = spec.epoch_of(Slot(slot.0 + 1)).0 / spec.epochs_per_sync_committee_period;
    let own = client.parts.signer.validators();
    let duties = client.duties.sync(period).unwrap_or_default().into_iter();
    duties.filter(|duty| client.has(&own, &duty.pubkey)).collect()
}

/// Signs the head. Returns it.
async fn vote<N: Node>(client: &Client<N>, slot: Slot, duties: &[SyncDuty]) -> Result<Root, Failure> {
    client.until_head(slot, client.parts.spec.sync_message_due_ns(slot)).await;
    let head = client.verified_head(slot).await?;
    client.after_attestations(slot).await;
    let message = |duty: &SyncDuty| {
        (duty.pubkey, Signed::SyncMessage { slot, block: head, validator: duty.validator_index })
    };
    // One message for each validator, even if it has several seats.
    let signed = client.sign(slot, duties.iter().map(message)).await;
    let message = |(position, signature): (usize, SignatureBytes)| {
        let validator_index = duties[position].validator_index;
        SyncCommitteeMessage { slot, beacon_block_root: head, validator_index, signature }
    };
    let messages: Vec<_> = signed.into_iter().map(message).collect();
    if !messages.is_empty() {
        for refused in
            client.parts.node.submit_sync_messages(messages).await.into_iter().filter_map(Result::err)
        {
            report(slot, &refused.into());
        }
    }
    Ok(head)
}
