//! Has messages signed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::ready;
use std::time::{Duration, Instant};

use beacon::server::ApiError;
use cluster::GroupKey;
use custody::{Message, NumberedSignature, OrderedMessage, SigningOrder, SigningPermit};
use duty::Signed;
use eth::{PublicKeyBytes, SignatureBytes, Slot};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, StreamExt};
use slashing::{DutyId, Kind, Rejection, Request};

use crate::{Client, Failure, Node};

/// Log filters and the JSON log know this module by this name.
const LOG_TARGET: &str = "validator::signing";

/// Signatures as the signers finish them, each with what names its message. No batch is empty.
pub(crate) type Batches<'a, Name> = BoxStream<'a, Vec<(Name, SignatureBytes)>>;

/// The slashing ledger as the client sees it.
pub trait Permits: Send + Sync + fmt::Debug {
    /// Permits what is on record, or can be recorded. It may leave out items without a refusal.
    fn permit(&self, request: Request) -> BoxFuture<'_, Result<SigningPermit, Rejection>>;

    /// Signs the messages that are on record, if the ledger's owner holds the key shares for all of them. That owner checks its ledger
    /// before it signs, so a request for a permit would only add a round trip. Returns the signatures by validator, and leaves out all
    /// others.
    fn sign_recorded<'a>(
        &'a self,
        _messages: &'a [(GroupKey, Message)],
    ) -> BoxFuture<'a, BTreeMap<GroupKey, SignatureBytes>> {
        Box::pin(ready(BTreeMap::new()))
    }
}

impl<N: Node> Client<N> {
    /// Whether the signer has a share of the validator.
    pub(crate) fn has_share(&self, own: &BTreeSet<GroupKey>, pubkey: &PublicKeyBytes) -> bool {
        own.contains(&GroupKey(*pubkey))
    }

    /// Has one message signed that cannot be slashed. A failure is logged.
    pub(crate) async fn sign_one(
        &self,
        slot: Slot,
        pubkey: PublicKeyBytes,
        message: impl Into<Message>,
    ) -> Option<SignatureBytes> {
        let (_, signature) = self.sign(slot, [(pubkey, message)]).next().await?.pop()?;
        Some(signature)
    }

    /// Has messages signed that cannot be slashed, until the slot ends. One that is not signed is logged. The others come with their
    /// position in `messages`.
    pub(crate) fn sign(
        &self,
        slot: Slot,
        messages: impl IntoIterator<Item = (PublicKeyBytes, impl Into<Message>)>,
    ) -> Batches<'_, usize> {
        self.sign_until(slot, self.end_of(slot), messages)
    }

    /// Like [`Client::sign`], with another deadline.
    pub(crate) fn sign_until(
        &self,
        slot: Slot,
        deadline: Instant,
        messages: impl IntoIterator<Item = (PublicKeyBytes, impl Into<Message>)>,
    ) -> Batches<'_, usize> {
        let messages = messages.into_iter().map(|(pubkey, message)| (GroupKey(pubkey), message.into()));
        let order = SigningOrder::unslashable(messages, &self.parts.spec, deadline);
        self.sign_order(slot, order.expect("nothing is signed here that needs a permit or consent"))
    }

    fn sign_order(&self, slot: Slot, order: SigningOrder) -> Batches<'_, usize> {
        let had_time = order.until() > Instant::now();
        let without_failures = move |batch: Vec<NumberedSignature>| {
            let mut signed = Vec::with_capacity(batch.len());
            for (position, result) in batch {
                match result {
                    Ok(signature) => signed.push((position, signature)),
                    Err(why) => report(slot, &Failure::of_signer(why, had_time)),
                }
            }
            signed
        };
        let batches = self.parts.signer.sign_in_batches(order).map(without_failures);
        batches.filter(|batch| ready(!batch.is_empty())).boxed()
    }

    /// Has the blocks or attestations signed that the ledger permits, one for each validator. Refusals and failures are logged.
    pub(crate) async fn sign_permitted(
        &self,
        duty: DutyId,
        messages: Vec<(PublicKeyBytes, Signed)>,
    ) -> Result<Batches<'_, PublicKeyBytes>, Failure> {
        let messages = messages.into_iter().map(|(pubkey, signed)| (GroupKey(pubkey), Message::from(signed)));
        let mut messages: Vec<(GroupKey, Message)> = messages.collect();
        if messages.is_empty() {
            return Ok(stream::empty().boxed());
        }
        let recorded = self.parts.permits.sign_recorded(&messages).await;
        if recorded.is_empty() {
            return self.sign_with_permit(duty, messages).await;
        }
        messages.retain(|(key, _)| !recorded.contains_key(key));
        let recorded: Vec<_> = recorded.into_iter().map(|(key, signature)| (key.0, signature)).collect();
        let mut batches = stream::iter([recorded]).boxed();
        if !messages.is_empty() {
            match self.sign_with_permit(duty, messages).await {
                Ok(others) => batches = batches.chain(others).boxed(),
                Err(why) => report(duty.slot, &why),
            }
        }
        Ok(batches)
    }

    /// Asks the ledger for a permit, and gives the permitted messages to the signer.
    async fn sign_with_permit(
        &self,
        duty: DutyId,
        messages: Vec<(GroupKey, Message)>,
    ) -> Result<Batches<'_, PublicKeyBytes>, Failure> {
        let messages = OrderedMessage::all(messages, &self.parts.spec);
        let request = Request { duty, items: messages.iter().filter_map(OrderedMessage::item).collect() };
        let permit = self.parts.permits.permit(request).await.map_err(Failure::Ledger)?;
        for (_, rejection) in permit.refused() {
            report(duty.slot, &Failure::Ledger(rejection.clone()));
        }
        let order = SigningOrder::permitted(permit, messages, self.deadline_of(duty));
        let keys: Vec<PublicKeyBytes> = order.messages().iter().map(|message| message.key().0).collect();
        let by_key = move |batch: Vec<(usize, SignatureBytes)>| {
            batch.into_iter().map(|(position, signature)| (keys[position], signature)).collect()
        };
        Ok(self.sign_order(duty.slot, order).map(by_key).boxed())
    }

    /// An attestation still earns after its slot, so its signer always gets half a slot.
    fn deadline_of(&self, duty: DutyId) -> Instant {
        let half_slot = Duration::from_millis(self.parts.spec.slot_duration_ms / 2);
        match duty.kind {
            Kind::Attestation => self.end_of(duty.slot).max(Instant::now() + half_slot),
            Kind::Block => self.end_of(duty.slot),
        }
    }

    /// The end of a slot, after which its signatures are of little use.
    fn end_of(&self, slot: Slot) -> Instant {
        self.instant_of(self.parts.spec.slot_start_ns(Slot(slot.0.saturating_add(1))))
    }

    /// The moment so long after genesis, or now if that has passed.
    pub(crate) fn instant_of(&self, since_genesis_ns: i64) -> Instant {
        let left_ns = since_genesis_ns.saturating_sub(self.parts.clock.now_ns());
        Instant::now() + Duration::from_nanos(left_ns.max(0).unsigned_abs())
    }
}

/// Submits each batch when it comes, whatever the signers and the earlier submissions do. `complete` makes a signed message of a signature.
/// Logs what the node refuses, and returns how many messages it has taken.
pub(crate) async fn submit_batches<Name, Item, Submission>(
    slot: Slot,
    batches: Batches<'_, Name>,
    complete: impl Fn((Name, SignatureBytes)) -> Item,
    submit: impl Fn(Vec<Item>) -> Submission,
) -> usize
where
    Submission: Future<Output = Vec<Result<(), ApiError>>>,
{
    let responses = for_each_batch(batches, |batch| submit(batch.into_iter().map(&complete).collect())).await;
    let mut taken = 0;
    for response in responses.into_iter().flatten() {
        match response {
            Ok(()) => taken += 1,
            Err(refused) => report(slot, &refused.into()),
        }
    }
    taken
}

/// Begins the work on each batch when the batch comes, and returns all results.
pub(crate) async fn for_each_batch<Name, Work: Future>(
    batches: Batches<'_, Name>,
    mut work_on: impl FnMut(Vec<(Name, SignatureBytes)>) -> Work,
) -> Vec<Work::Output> {
    let mut batches = batches.fuse();
    let mut running = stream::FuturesUnordered::new();
    let mut results = Vec::new();
    loop {
        tokio::select! {
            Some(batch) = batches.next() => running.push(work_on(batch)),
            Some(result) = running.next() => results.push(result),
            else => return results,
        }
    }
}

/// Logs a failure that concerns a part of a slot's validators.
pub(crate) fn report(slot: Slot, why: &Failure) {
    if !why.is_noteworthy() {
        return;
    }
    tracing::warn!(target: LOG_TARGET, topic = "sign", %slot, reason = why.code(), %why, "Failed to sign for a validator");
}
