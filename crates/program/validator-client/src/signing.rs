//! Sends messages to the signer, and submits the signatures. Blocks and attestations first need the slashing protection database's
//! permission to sign (a *permit*).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::ready;
use std::time::{Duration, Instant};

use beacon::server::ApiError;
use cluster::GroupKey;
use custody::{Message, NeedsAuthorization, NumberedSignature, OrderedMessage, SigningOrder, SigningPermit};
use duty::Signed;
use eth::{PublicKeyBytes, SignatureBytes, Slot};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, StreamExt};
use slashing::{DutyId, Kind, Rejection, Request};

use crate::{Client, Failure, Node};

/// A stream of signatures, batched as the signers finish them. Each is paired with a `Name` that identifies its message. No batch is empty.
pub(crate) type Batches<'a, Name> = BoxStream<'a, Vec<(Name, SignatureBytes)>>;

/// Gives the validator client permission to sign blocks and attestations. The slashing protection database decides which of them are safe
/// to sign.
pub trait Permits: Send + Sync + fmt::Debug {
    /// Asks the slashing protection database for permission to sign the messages in `request`.
    ///
    /// `Ok` does not mean that all of them may be signed. The permit covers only the messages that the database has recorded, so the caller
    /// must check each message against the permit.
    ///
    /// A Phalanx node records each message before handing it to the client, so the node's implementation only looks the records up. A
    /// client with its own database records the messages in this call.
    fn permit(&self, request: Request) -> BoxFuture<'_, Result<SigningPermit, Rejection>>;

    /// Signs those blocks or attestations that the slashing protection database has already recorded. Returns the signatures by validator.
    ///
    /// A Phalanx node records each message before handing it to the validator client. If one process holds both the database and the key
    /// shares for all of `messages`, that process can look up the records and sign in one step. This saves the round trip for a permit.
    ///
    /// In any other setup, nothing is signed and the result is empty.
    fn sign_recorded<'a>(
        &'a self,
        _messages: &'a [(GroupKey, Message)],
    ) -> BoxFuture<'a, BTreeMap<GroupKey, SignatureBytes>> {
        Box::pin(ready(BTreeMap::new()))
    }
}

impl<N: Node> Client<N> {
    pub(crate) fn has_share(&self, own: &BTreeSet<GroupKey>, pubkey: &PublicKeyBytes) -> bool {
        own.contains(&GroupKey(*pubkey))
    }

    /// Signs one non-slashable message, and logs any failure.
    pub(crate) async fn sign_one(
        &self,
        slot: Slot,
        pubkey: PublicKeyBytes,
        message: impl Into<Message>,
    ) -> Option<SignatureBytes> {
        let (_, signature) = self.sign(slot, [(pubkey, message)]).next().await?.pop()?;
        Some(signature)
    }

    /// Signs non-slashable messages, with the end of the slot as the deadline. Failures are logged, and each signature comes with its
    /// message's position in `messages`.
    pub(crate) fn sign(
        &self,
        slot: Slot,
        messages: impl IntoIterator<Item = (PublicKeyBytes, impl Into<Message>)>,
    ) -> Batches<'_, usize> {
        self.sign_until(slot, self.end_of(slot), messages)
    }

    /// Signs non-slashable messages, and gives the signer until `deadline` to do so.
    ///
    /// Returns a stream that yields the signatures in batches, each signature with its message's position in `messages`. A message that
    /// fails or times out is logged and left out.
    pub(crate) fn sign_until(
        &self,
        slot: Slot,
        deadline: Instant,
        messages: impl IntoIterator<Item = (PublicKeyBytes, impl Into<Message>)>,
    ) -> Batches<'_, usize> {
        let messages = messages.into_iter().map(|(pubkey, message)| (GroupKey(pubkey), message.into()));
        match SigningOrder::unslashable(messages, &self.parts.spec, deadline) {
            Err(NeedsAuthorization::Upgrade) => stream::empty().boxed(),
            order => {
                self.sign_order(slot, order.expect("nothing is signed here that needs a permit or consent"))
            }
        }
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

    /// Signs the blocks or attestations that the slashing protection database allows, one for each validator. Rejections and failures are
    /// logged.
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

    /// Requests the slashing protection database's permission (a permit) to sign `messages`, and passes the permitted ones to the signer.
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

    /// Returns the signer's deadline for a duty.
    ///
    /// For a block, the deadline is the end of its slot. An attestation still earns rewards after its slot. So its deadline is the end of
    /// the slot or half a slot from now, whichever is later.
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

    /// Converts a time since genesis to an `Instant`. Returns the current instant if that time has passed.
    pub(crate) fn instant_of(&self, since_genesis_ns: i64) -> Instant {
        let left_ns = since_genesis_ns.saturating_sub(self.parts.clock.now_ns());
        Instant::now() + Duration::from_nanos(left_ns.max(0).unsigned_abs())
    }
}

/// Submits each batch of signatures as soon as it arrives, without waiting for later batches or earlier submissions. `complete` turns a
/// signature into a signed message. Logs each rejected message, and returns the number of accepted ones.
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

/// Calls `work_on` for each batch of signatures as soon as the batch arrives, and runs the resulting futures concurrently. Returns their
/// outputs in order of completion.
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

/// Logs a failure that affects only some of a slot's validators.
pub(crate) fn report(slot: Slot, why: &Failure) {
    if !why.is_noteworthy() {
        return;
    }
    tracing::warn!(topic = "sign", %slot, reason = why.code(), %why, "Failed to sign for a validator");
}
