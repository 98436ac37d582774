//! Signs the messages that a proposer needs ahead of its slot under Gloas: the proposer preferences, and the `BuilderRequestAuth` messages
//! that authenticate its bid requests to builders. Retries until both succeed.

use std::collections::BTreeMap;
use std::sync::Arc;

use duty::{DutyKind, EpochDuties};
use eth::{Epoch, Slot};
use parking_lot::Mutex;
use retry::Backoff;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use validator_client::Client;

use crate::backend::EngineBackend;
use crate::chain::ChainClient;

/// The maximum backoff, in slots, between attempts to sign proposer preferences and builder request authorisations (Gloas).
///
/// Attempts back off because a remote signer may be down for a while. The maximum is low because the preferences tell the beacon node the
/// fee recipient. Without them, the beacon node builds a payload whose fees are lost.
const MAX_BACKOFF: u64 = 4;

/// How far into a slot, in percent, proposer preferences are signed. Signing a whole epoch's preferences earlier would delay the slot's
/// block and attestations.
const QUIET_PART: i64 = 60;

/// Signs the validators' proposer preferences, and the `BuilderRequestAuth` messages that authenticate bid requests to builders, in one
/// background task per epoch. Clones share these tasks, which end when the last clone is dropped.
#[derive(Clone)]
pub(crate) struct ProposerMessages {
    client: Arc<Client<EngineBackend>>,
    chain: ChainClient,
    epochs: Arc<Mutex<BTreeMap<Epoch, Work>>>,
    runtime: Handle,
}

/// A handle to the task that signs messages ahead of an epoch's proposals: the proposer preferences, and the authorizations for requesting
/// bids from builders. Also holds the epoch's duties. Dropping the handle ends the task.
struct Work {
    resolved: EpochDuties,
    _task: JoinSet<()>,
}

impl ProposerMessages {
    pub(crate) fn new(client: Arc<Client<EngineBackend>>, chain: ChainClient) -> ProposerMessages {
        ProposerMessages { client, chain, epochs: Arc::default(), runtime: Handle::current() }
    }

    /// Starts a task that signs the proposer preferences for an epoch's proposals, and the messages that authenticate their bid requests to
    /// builders. Aborts any earlier task for that epoch, because a reorg may have changed the duties.
    ///
    /// Does nothing if the epoch's proposer or attester duties are unknown, so the earlier task keeps running. The attester duties matter
    /// because proposer preferences contain the dependent root of the attester duties.
    pub(crate) fn request(&self, resolved: EpochDuties) {
        if [DutyKind::Proposer, DutyKind::Attester].iter().any(|kind| resolved.unknown.contains(kind)) {
            return;
        }
        let now = slot_now(&self.client, &self.chain);
        let mut epochs = self.epochs.lock();
        epochs.retain(|epoch, _| *epoch >= self.chain.config.spec.epoch_of(now));
        let mut task = JoinSet::new();
        // Keystores are decrypted on threads outside the runtime.
        task.spawn_on(
            sign_until_published(Arc::clone(&self.client), self.chain.clone(), resolved.clone()),
            &self.runtime,
        );
        epochs.insert(resolved.epoch, Work { resolved, _task: task });
    }

    /// Whenever the cluster's builder list changes, signs the `BuilderRequestAuth` messages that are needed to request bids from the new
    /// builders.
    pub(crate) async fn follow_builders(self) {
        let mut builders = self.chain.config.builders.list.subscribe();
        while builders.changed().await.is_ok() {
            self.request_again();
        }
    }

    /// Restarts the signing of proposer preferences and `BuilderRequestAuth` messages, reusing the proposer duties that earlier calls of
    /// `request` have stored.
    ///
    /// Call this when there may be more to sign: after more key shares have been loaded, or after the cluster's builder list has changed.
    pub(crate) fn request_again(&self) {
        let resolved: Vec<EpochDuties> = {
            let epochs = self.epochs.lock();
            epochs.values().map(|work| work.resolved.clone()).collect()
        };
        for duties in resolved {
            self.request(duties);
        }
    }
}

fn slot_now(client: &Client<EngineBackend>, chain: &ChainClient) -> Slot {
    chain.config.spec.slot_at_ns(client.now_ns())
}

/// Signs the epoch's proposer preferences until each is published or its slot has started. Partial signatures only combine if all nodes
/// sign the same fee recipient and gas limit. Those can change before publication, so the node signs again whenever they do.
async fn sign_until_published(client: Arc<Client<EngineBackend>>, chain: ChainClient, resolved: EpochDuties) {
    let mut submitted = Vec::new();
    let mut are_builders_queried = false;
    let mut since = None;
    let mut backoff = Backoff::new(1, MAX_BACKOFF);
    loop {
        client.until_part(QUIET_PART).await;
        let first_slot = *since.get_or_insert(slot_now(&client, &chain));
        let wanted = chain.wanted_preferences(&resolved, first_slot);
        if wanted.is_empty() {
            return;
        }
        let new: Vec<_> = wanted.iter().filter(|one| !submitted.contains(*one)).copied().collect();
        let preferring = async { new.is_empty() || client.prefer(new).await };
        let requesting = async {
            are_builders_queried
                || client.authorize_builder_requests(chain.wanted_builder_requests(&resolved)).await
        };
        let (are_accepted, are_requested) = tokio::join!(biased; preferring, requesting);
        are_builders_queried = are_requested;
        let has_failed = !are_accepted || !are_builders_queried;
        if are_accepted {
            submitted = wanted;
        }
        if !has_failed && submitted.iter().all(|one| chain.has_published(one)) {
            return;
        }
        if !has_failed {
            backoff.reset();
        }
        let delay = if has_failed { backoff.next_delay() } else { 1 };
        let proposals = resolved.proposers.iter().map(|proposer| proposer.slot);
        client.until_slot(next_attempt(slot_now(&client, &chain), delay, proposals)).await;
    }
}

/// Returns the slot `delay` slots after `now`, or the slot before the next proposal if that comes first. The signer may be back by then.
fn next_attempt(now: Slot, delay: u64, proposals: impl Iterator<Item = Slot>) -> Slot {
    let last_chances = proposals.map(|slot| Slot(slot.0.saturating_sub(1))).filter(|slot| *slot > now);
    last_chances.fold(Slot(now.0 + delay), Slot::min)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::atomic::{AtomicBool, Ordering};

    use axum::Router;
    use cluster::GroupKey;
    use custody::{Signer, SignerError, SigningOrder};
    use duty::{ClientResponse, ProposerSlot, Submission};
    use eth::{Fork, Root, SignatureBytes, ValidatorIndex};
    use futures::future::BoxFuture;
    use store::clock::Clock;
    use tokio::sync::mpsc;

    use super::*;
    use crate::backend::EngineRequest;
    use crate::chain::tests::{KEYS, chain_of};

    /// Has the key shares once they are decrypted.
    #[derive(Debug, Default)]
    struct LateSigner {
        is_ready: AtomicBool,
        is_requested: AtomicBool,
    }

    impl Signer for LateSigner {
        fn name(&self) -> String {
            "late".to_owned()
        }

        fn validators(&self) -> BTreeSet<GroupKey> {
            self.is_requested.store(true, Ordering::Relaxed);
            KEYS.into_iter().filter(|_| self.is_ready.load(Ordering::Relaxed)).collect()
        }

        fn sign(&self, order: SigningOrder) -> BoxFuture<'_, Vec<Result<SignatureBytes, SignerError>>> {
            Box::pin(async move { order.messages().iter().map(|_| Ok(SignatureBytes::ZERO)).collect() })
        }
    }

    #[test]
    fn no_backoff_skips_the_slot_before_a_proposal() {
        let next = |proposals: &[u64]| next_attempt(Slot(10), 4, proposals.iter().copied().map(Slot)).0;
        assert_eq!(
            [next(&[]), next(&[9, 11]), next(&[20, 13]), next(&[12]), next(&[20])],
            [14, 14, 12, 11, 14]
        );
    }

    #[tokio::test]
    async fn proposers_whose_key_share_comes_late_have_preferences_too() {
        let chain = chain_of(Fork::Gloas, Router::new()).await;
        let (to_engine, mut requests) = mpsc::channel(4);
        let (spec, clock, signer) = (chain.spec(), Clock::new(0), Arc::new(LateSigner::default()));
        let next = Slot(spec.slot_at_ns(clock.now().0).0 + 5);
        let client = Client::new(validator_client::Parts {
            node: EngineBackend::new(to_engine, chain.beacon_client(), Arc::clone(&chain.state.progress)),
            signer: Arc::<LateSigner>::clone(&signer),
            permits: Arc::new(crate::signing::ClientPermits {
                ledger: crate::testing::in_memory(&KEYS).handle(),
                shares: None,
            }),
            spec: Arc::clone(&spec),
            clock: Arc::new(crate::signing::ClientClock(clock)),
            signs_ahead: true,
        });
        client.duties().set_validators([(ValidatorIndex(1), KEYS[0].0)].into());
        let reported = |attester_dependent_root, unknown: &[DutyKind]| EpochDuties {
            epoch: spec.epoch_of(next),
            attester_dependent_root,
            proposers: vec![ProposerSlot { slot: next, key: KEYS[0], validator: ValidatorIndex(1) }],
            unknown: unknown.iter().copied().collect(),
            ..EpochDuties::default()
        };
        let mut signed = async || {
            let Some(EngineRequest::Submission(Submission::ProposerPreferences(items), response)) =
                requests.recv().await
            else {
                panic!("no preferences")
            };
            response.send(ClientResponse::Received(vec![Ok(()); items.len()])).expect("the client waits");
            items
                .iter()
                .map(|one| (one.message.proposal_slot, one.message.dependent_root))
                .collect::<Vec<_>>()
        };
        let proposer_messages = ProposerMessages::new(client, chain);
        proposer_messages.request(reported(Root([1; 32]), &[]));
        while !signer.is_requested.load(Ordering::Relaxed) {
            tokio::task::yield_now().await;
        }
        signer.is_ready.store(true, Ordering::Relaxed);
        proposer_messages.request_again();
        assert_eq!(signed().await, [(next, Root([1; 32]))]);
        proposer_messages.request(reported(Root::ZERO, &[DutyKind::Attester]));
        proposer_messages.request(reported(Root([2; 32]), &[]));
        assert_eq!(
            signed().await,
            [(next, Root([2; 32]))],
            "a reorganisation has changed what they depend on"
        );
    }
}
