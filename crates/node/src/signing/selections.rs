//! Keeps asking for the selection proofs of an epoch's attesters until all are complete.

use std::sync::Arc;

use eth::{Epoch, Slot, Spec};
use https::Backoff;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use validator::Client;

use crate::backend::EngineBackend;

/// Requests the selection proofs of epochs. Clones share the tasks, which end when the last clone is dropped.
#[derive(Clone)]
pub(crate) struct Selections {
    client: Arc<Client<EngineBackend>>,
    spec: Arc<Spec>,
    tasks: Arc<Mutex<JoinSet<()>>>,
    runtime: Handle,
}

impl Selections {
    pub(crate) fn new(client: Arc<Client<EngineBackend>>, spec: Arc<Spec>) -> Selections {
        Selections { client, spec, tasks: Arc::default(), runtime: Handle::current() }
    }

    /// Requests the proofs of an epoch's attesters, who have just become known.
    pub(crate) fn request(&self, epoch: Epoch) {
        let (client, spec) = (Arc::clone(&self.client), Arc::clone(&self.spec));
        let mut tasks = self.tasks.lock();
        while tasks.try_join_next().is_some() {}
        let work = async move {
            // Some peers have not signed yet, and some never will. Each attempt verifies the proofs again, so the pauses grow.
            let mut backoff = Backoff::new(1, 2 * spec.slots_per_epoch);
            while !matches!(client.select_attesters(epoch).await, Ok(true)) {
                let now = spec.slot_at_ns(client.now_ns());
                if spec.epoch_of(now) > epoch {
                    return;
                }
                client.until_slot(Slot(now.0 + backoff.pause())).await;
            }
        };
        // Keystores are decrypted on threads outside the runtime.
        tasks.spawn_on(work, &self.runtime);
    }

    /// Requests the proofs of the current and the next epoch again, because there are more key shares.
    pub(crate) fn request_again(&self) {
        let epoch = self.spec.epoch_of(self.spec.slot_at_ns(self.client.now_ns()));
        [epoch, Epoch(epoch.0 + 1)].into_iter().for_each(|epoch| self.request(epoch));
    }
}
