//! Requests Gloas blocks from a beacon node.
//!
//! The first request lists the builders to get bids from. If that request fails, is slow or returns an unusable bid, a second request lists
//! no builders. That way a faulty builder cannot cause a missed proposal.
//!
//! Also looks up the parent block's payload hash, which shows whether a new block builds on its parent's payload.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use beacon::api::payment::PaymentKind;
use beacon::client::{Client, ProducedBlock};
use cluster::builders::Builder;
use diagnosis::attempts::LostBids;
use duty::chain::BIDS_TIMEOUT_MS;
use duty::{Duty, DutyKind, Head, HeadPayload, Input, Time};
use eth::{BuilderConfig, Fork, Graffiti, Hash32, Root, SignatureBytes, Slot};
use futures::future::maybe_done;

use super::ChainClient;

/// How long a beacon node is given to collect bids from the builders listed in a block request. After that, a fallback request without
/// builders is sent.
const BUILDERS_TIMEOUT: Duration = Duration::from_secs(1);

/// How long the request that lists builders is preferred. Nimbus gives builders 1.5 s and waits for all of them, so giving up earlier would
/// let one slow builder cost the bids of the others.
const SLOW_BUILDERS_TIMEOUT: Duration = Duration::from_millis(1_800);

/// A request that lists builders counts as hanging after this time. Waiting for the next one would only delay the block.
const HANG_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to keep waiting for the parent block's payload hash after the new block has been built. The two are requested concurrently, and
/// after this timeout the block is returned without the hash. The hash shows whether the new block builds on its parent's payload.
const PARENT_TIMEOUT: Duration = Duration::from_millis(50);

/// How much longer to wait for a slow block request that includes builders' bids, after a second request without builders has supplied the
/// block.
///
/// The late block is never proposed, only compared. Some beacon nodes build one block per slot and return it at once for every request.
/// Equal blocks thus show that no bids were lost. After a timeout, `phalanx status` reports the bids as lost.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether a block request that lists builders worked, so that the cluster could benefit from their bids.
///
/// `Considered` means that the request returned a usable block. `Lost` means that the request failed, or that the winning bid relied on a
/// builder whom the cluster does not trust to pay. In the `Lost` case, a second request is sent without builders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bids {
    Considered,
    Lost,
    /// It is not known yet whether the node has missed out on builders' bids. The beacon node was slow to respond to the request that lists
    /// builders, so the node used the block from a second request without builders. Nothing was missed if the first request still returns
    /// the same block.
    Unknown,
}

impl ChainClient {
    /// Waits for `production` to return a block, and also returns the payload hash of the block's parent.
    ///
    /// From Gloas on, a block may skip its parent's payload and build on an older one. The duty engine needs the parent's payload hash to
    /// detect that.
    ///
    /// The parent is not known until the block is built, but it is nearly always `head`. To save time, the payload hash of `head` is looked
    /// up during the build. The returned hash is `None` if the parent is another block or predates Gloas, or if the lookup fails or is too
    /// slow.
    pub(super) async fn with_parents_payload(
        &self,
        client: &Client,
        slot: Slot,
        head: Option<&Head>,
        production: impl Future<Output = Result<ProducedBlock, beacon::Error>>,
    ) -> (Result<ProducedBlock, beacon::Error>, Option<Hash32>) {
        let spec = &self.config.spec;
        let Some(head) =
            head.filter(|head| head.slot < slot && spec.fork_at(spec.epoch_of(head.slot)) >= Fork::Gloas)
        else {
            return (production.await, None);
        };
        let mut production = pin!(production);
        let mut lookup = pin!(self.look_up_head_payload(client, slot, head.root));
        let (produced, committed) = tokio::select! {
            committed = &mut lookup => (production.await, committed),
            produced = &mut production => {
                let committed = tokio::time::timeout(PARENT_TIMEOUT, lookup).await.unwrap_or(None);
                (produced, committed)
            }
        };
        match &produced {
            Ok(block) if block.proposal.parent_root() == head.root => (produced, committed),
            _ => (produced, None),
        }
    }

    /// Looks up the hash of the execution payload that the block `head` commits to. Also sends the hash to the duty engine immediately, so
    /// that the engine can check the consensus leader's block against that payload without waiting for this node's own block.
    async fn look_up_head_payload(&self, client: &Client, slot: Slot, head: Root) -> Option<Hash32> {
        let hash = committed_payload(client, head).await?;
        if let Some(inputs) = &self.early_inputs {
            let payload = HeadPayload { block: head, hash, is_present: self.is_payload_present(head) };
            // Sending fails only when the node stops.
            let _ =
                inputs.send(Input::HeadPayload { duty: Duty::new(slot, DutyKind::Proposer), payload }).await;
        }
        Some(hash)
    }

    /// Whether any beacon node has the execution payload of the block `head`, according to its head events. Since Gloas, the payload
    /// arrives separately from the block. `None` if no beacon node has reported either way.
    fn is_payload_present(&self, head: Root) -> Option<bool> {
        let announced = self.announced_payloads();
        announced.values().filter(|(block, _)| *block == head).map(|(_, has_payload)| *has_payload).max()
    }

    /// Requests a Gloas block from the beacon node, asking it to consider bids from the configured builders. If the block had to be
    /// produced without those bids, records that for `phalanx status`.
    pub(super) async fn produce_gloas_block(
        &self,
        client: &Client,
        slot: Slot,
        randao_reveal: SignatureBytes,
        graffiti: Option<Graffiti>,
        boost_factor: u64,
    ) -> Result<ProducedBlock, beacon::Error> {
        self.note_lack_of_preferences(slot);
        if boost_factor > 0 {
            self.await_builder_requests(slot).await;
        }
        let config = self.builder_config(slot, boost_factor);
        let unsigned: Vec<String> = self.unsigned_builders(slot).iter().map(Builder::name).collect();
        let request = |config: BuilderConfig| {
            let client = client.clone();
            let spec = Arc::clone(&self.config.spec);
            async move { client.produce_block_v4(&spec, slot, randao_reveal, graffiti, &config).await }
        };

        let mut with_builders = Box::pin(self.clone().noting_hang(request(config.clone())));
        let (block, bids) = if config.builders.is_empty() {
            (with_builders.as_mut().await?, Bids::Considered)
        } else {
            let without_builders = request(BuilderConfig { builders: Default::default(), ..config });
            self.produce_with_fallback(slot, with_builders.as_mut(), without_builders).await?
        };

        if boost_factor > 0 && !unsigned.is_empty() {
            self.note_bids(slot, Some(LostBids::Unsigned(unsigned)));
            return Ok(block);
        }
        match bids {
            Bids::Considered => self.note_bids(slot, None),
            Bids::Lost => self.note_bids(slot, Some(LostBids::Spoiled)),
            Bids::Unknown => {
                tokio::spawn(self.clone().compare_late_block(
                    slot,
                    block.proposal.block_root(),
                    with_builders,
                ));
            }
        }
        Ok(block)
    }

    pub(super) async fn noting_hang<T>(self, request: impl Future<Output = T>) -> T {
        let mut request = pin!(request);
        let in_time = tokio::time::timeout(HANG_TIMEOUT, &mut request).await;
        self.state.did_bids_hang.store(in_time.is_err(), Ordering::Relaxed);

        match in_time {
            Ok(response) => response,
            Err(_) => request.await,
        }
    }

    /// Returns how long to wait for a block with bids that is requested at `now`. Beyond `BIDS_TIMEOUT_MS`, the wait ends a sixth into the
    /// slot, which leaves time to publish the block before the attestations are due.
    pub(super) fn bids_timeout(&self, slot: Slot, now: Time) -> Duration {
        let shortest = Duration::from_millis(BIDS_TIMEOUT_MS.unsigned_abs());
        if self.state.did_bids_hang.load(Ordering::Relaxed) {
            return shortest;
        }

        let spec = &self.config.spec;
        let end_ns = spec.slot_start_ns(slot).saturating_add(spec.slot_duration_ns() / 6);
        let left = Duration::from_nanos(end_ns.saturating_sub(now.0).max(0).unsigned_abs());
        left.clamp(shortest, SLOW_BUILDERS_TIMEOUT)
    }

    /// Records whether builders' bids were lost because the block request `with_builders` was slow. `taken` is the root of the block that
    /// was used instead, from a second request without builders.
    ///
    /// Waits for `with_builders` to finish. If it returns the same block, no bids were lost. This happens with Teku, which builds one block
    /// per slot and returns it for every request. A different block, an error or a timeout counts as lost bids.
    pub(super) async fn compare_late_block(
        self,
        slot: Slot,
        taken: Root,
        with_builders: impl Future<Output = Result<ProducedBlock, beacon::Error>>,
    ) {
        match tokio::time::timeout(COMPARISON_TIMEOUT, with_builders).await {
            Ok(Ok(late)) if late.proposal.block_root() == taken => self.note_bids(slot, None),
            _ => {
                warn_of_second_request(slot, "the beacon node took too long to collect the bids");
                self.note_bids(slot, Some(LostBids::Spoiled));
            }
        }
    }

    fn note_bids(&self, slot: Slot, lost: Option<LostBids>) {
        self.config.status.update(|state| state.note_bids(slot, lost));
    }

    /// Returns the block from the `with_builders` request, or else from the fallback request `without_builders`.
    ///
    /// A builder may hang, send garbage or sign with the wrong key. A beacon node should then skip the builder, but some fail the whole
    /// request. So the fallback is sent in these cases:
    ///
    /// - `with_builders` fails.
    /// - `with_builders` returns a bid that is only a promise from a builder that the cluster does not trust.
    /// - `with_builders` has not responded after 1 second (`BUILDERS_TIMEOUT`).
    ///
    /// In the last case, the fallback's block is not used before [`Self::bids_timeout`] has passed.
    pub(super) async fn produce_with_fallback(
        &self,
        slot: Slot,
        with_builders: impl Future<Output = Result<ProducedBlock, beacon::Error>>,
        without_builders: impl Future<Output = Result<ProducedBlock, beacon::Error>>,
    ) -> Result<(ProducedBlock, Bids), beacon::Error> {
        let mut with_builders = pin!(with_builders);
        let mut without_builders = pin!(maybe_done(without_builders));
        let grace = self.bids_timeout(slot, self.config.clock.now()) - BUILDERS_TIMEOUT;
        let second_is_due = async {
            tokio::time::sleep(BUILDERS_TIMEOUT).await;
            tokio::join!(without_builders.as_mut(), tokio::time::sleep(grace));
        };
        let first = tokio::select! {
            biased;
            first = &mut with_builders => Some(first),
            () = second_is_due => None,
        };
        let without_builders = async {
            without_builders.as_mut().await;
            without_builders.take_output().expect("the request has ended")
        };

        let Some(first) = first else {
            return match without_builders.await {
                Ok(block) => Ok((block, Bids::Unknown)),
                Err(_) => Ok((with_builders.await?, Bids::Considered)),
            };
        };
        let block = match first {
            Ok(block) if !self.has_worthless_bid(slot, &block) => return Ok((block, Bids::Considered)),
            Ok(block) => {
                warn_of_second_request(
                    slot,
                    "the beacon node chose a bid whose promised payment the cluster does not trust",
                );
                without_builders.await.unwrap_or(block)
            }
            Err(error) => {
                warn_of_second_request(slot, &error.to_string());
                without_builders.await?
            }
        };
        Ok((block, Bids::Lost))
    }

    /// Whether the block's builder bid is worth nothing to the cluster. That is so if the bid pays nothing from the builder's stake and
    /// only promises a payment inside the payload, which the protocol does not enforce, and the operators have not agreed to trust that
    /// builder to pay.
    fn has_worthless_bid(&self, slot: Slot, block: &ProducedBlock) -> bool {
        let Some(bid) = block.proposal.builder_bid() else { return false };
        bid.promised_gwei > 0 && self.config.builders.list().worth_gwei(bid, &self.config.spec, slot) == 0
    }
}

/// Returns the hash of the payload that a block committed to, if the beacon node returns the block.
async fn committed_payload(client: &Client, block: Root) -> Option<Hash32> {
    match client.payment_if_shown(block).await.ok()??.kind {
        PaymentKind::Bid(bid) => Some(bid.block_hash),
        PaymentKind::Payload(_) => None,
    }
}

fn warn_of_second_request(slot: Slot, why: &str) {
    tracing::warn!(topic = "fetcher", %slot, why, "Requesting the block again without builders");
}
