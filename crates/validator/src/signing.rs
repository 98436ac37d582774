//! Has messages signed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, Instant};

use cluster::GroupKey;
use custody::{Message, OrderedMessage, SignerError, SigningOrder, SigningPermit};
use duty::Signed;
use eth::{PublicKeyBytes, SignatureBytes, Slot};
use futures::future::BoxFuture;
use slashing::{DutyId, Kind, Refusal, Request};

use crate::{Client, Failure, Node};

/// The slashing ledger as the client sees it.
pub trait Permits: Send + Sync + fmt::Debug {
    /// Permits what is on record, or can be recorded. It may leave out items without a refusal.
    fn permit(&self, request: Request) -> BoxFuture<'_, Result<SigningPermit, Refusal>>;

    /// Signs the messages that are on record, if the ledger's owner holds the key shares for all of them. That owner checks its ledger
    /// before it signs, so a request for a permit would only add a round trip. Returns the signatures by validator, and leaves out all
    /// others.
    fn sign_recorded<'a>(
        &'a self,
        _messages: &'a [(GroupKey, Message)],
    ) -> BoxFuture<'a, BTreeMap<GroupKey, SignatureBytes>> {
        Box::pin(std::future::ready(BTreeMap::new()))
    }
}

impl<N: Node> Client<N> {
    /// Whether the signer has a share of the validator.
    pub(crate) fn has(&self, own: &BTreeSet<GroupKey>, pubkey: &PublicKeyBytes) -> bool {
        own.contains(&GroupKey(*pubkey))
    }

    /// Has messages signed that cannot be slashed. One that is not signed is logged; the others are returned with their
    /// position in `messages`.
    pub(crate) async fn sign(
        &self,
        slot: Slot,
        messages: impl IntoIterator<Item = (PublicKeyBytes, impl Into<Message>)>,
    ) -> Vec<(usize, SignatureBytes)> {
        let messages = messages.into_iter().map(|(pubkey, message)| (GroupKey(pubkey), message.into()));
        let order = SigningOrder::unslashable(messages, &self.parts.spec, self.end_of(slot));
        let order = order.expect("nothing is signed here that needs a permit or consent");
        let had_time = slot >= self.slot_now();
        let signatures = self.parts.signer.sign(order).await;
        let good = |(position, signature): (usize, Result<SignatureBytes, SignerError>)| match signature {
            Ok(signature) => Some((position, signature)),
            Err(why) => {
                report(slot, &Failure::of_signer(why, had_time));
                None
            }
        };
        signatures.into_iter().enumerate().filter_map(good).collect()
    }

    /// Has the blocks or attestations signed that the ledger permits, one for each validator. Refusals and failures are logged.
    pub(crate) async fn sign_permitted(
        &self,
        duty: DutyId,
        messages: Vec<(PublicKeyBytes, Signed)>,
    ) -> Result<Vec<(PublicKeyBytes, SignatureBytes)>, Failure> {
        let messages = messages.into_iter().map(|(pubkey, signed)| (GroupKey(pubkey), Message::from(signed)));
        let mut messages: Vec<(GroupKey, Message)> = messages.collect();
        let recorded = self.parts.permits.sign_recorded(&messages).await;
        messages.retain(|(key, _)| !recorded.contains_key(key));
        let mut signed: Vec<_> = recorded.into_iter().map(|(key, signature)| (key.0, signature)).collect();
        if messages.is_empty() {
            return Ok(signed);
        }
        match self.sign_with_permit(duty, messages).await {
            Ok(others) => signed.extend(others),
            Err(why) if signed.is_empty() => return Err(why),
            Err(why) => report(duty.slot, &why),
        }
        Ok(signed)
    }

    /// Asks the ledger for a permit, and gives the permitted messages to the signer.
    async fn sign_with_permit(
        &self,
        duty: DutyId,
        messages: Vec<(GroupKey, Message)>,
    ) -> Result<Vec<(PublicKeyBytes, SignatureBytes)>, Failure> {
        let messages = OrderedMessage::all(messages, &self.parts.spec);
        let request = Request { duty, items: messages.iter().filter_map(OrderedMessage::item).collect() };
        let permit = self.parts.permits.permit(request).await.map_err(Failure::Ledger)?;
        for (_, refusal) in permit.refused() {
            report(duty.slot, &Failure::Ledger(refusal.clone()));
        }
        let order = SigningOrder::permitted(permit, messages, self.deadline_of(duty));
        let keys: Vec<PublicKeyBytes> = order.messages().iter().map(|message| message.key().0).collect();
        let had_time = order.until() > Instant::now();
        let mut signed = Vec::with_capacity(keys.len());
        for (key, signature) in keys.into_iter().zip(self.parts.signer.sign(order).await) {
            match signature {
                Ok(signature) => signed.push((key, signature)),
                Err(why) => report(duty.slot, &Failure::of_signer(why, had_time)),
            }
        }
        Ok(signed)
    }

    /// An attestation still earns after its slot, so its signer always gets half a slot. A longer wait for one signer would hold back the
    /// signatures of the others.
    fn deadline_of(&self, duty: DutyId) -> Instant {
        let half_slot = Duration::from_millis(self.parts.spec.slot_duration_ms / 2);
        match duty.kind {
            Kind::Attestation => self.end_of(duty.slot).max(Instant::now() + half_slot),
            Kind::Block => self.end_of(duty.slot),
        }
    }

    /// The end of a slot, after which its signatures are of little use.
    fn end_of(&self, slot: Slot) -> Instant {
        let end_ns = self.parts.spec.slot_start_ns(Slot(slot.0.saturating_add(1)));
        let left_ns = end_ns.saturating_sub(self.parts.clock.now_ns());
        Instant::now() + Duration::from_nanos(left_ns.max(0).unsigned_abs())
    }
}

/// Logs a failure that concerns a part of a slot's validators.
pub(crate) fn report(slot: Slot, why: &Failure) {
    // The node logs a slashing once.
    if matches!(why, Failure::Ledger(Refusal::ValidatorSlashed)) {
        return;
    }
    tracing::warn!(topic = "sign", %slot, reason = why.code(), %why, "a validator's part of a duty was not signed");
}
