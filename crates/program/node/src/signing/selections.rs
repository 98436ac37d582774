//! Has the built-in validator client sign the selection proofs of an epoch's attesters, and retries until each has been combined with the
//! peers' partial signatures. A large cluster spreads this work across slots.

use std::ops::Range;
use std::sync::Arc;

use eth::{Epoch, Slot, Spec};
use parking_lot::Mutex;
use retry::Backoff;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use validator_client::Client;

use crate::backend::EngineBackend;

/// The target number of selection proofs per batch. A proof takes as much CPU time as an attestation, so creating all of a large cluster's
/// proofs at once would delay several slots' duties.
const PROOFS_IN_A_BATCH: u64 = 512;

/// A range of slots whose selection proofs are signed together. `begin_ns` is when to start signing them, in nanoseconds since genesis.
#[derive(Debug, PartialEq, Eq)]
struct Batch {
    slots: Range<Slot>,
    begin_ns: i64,
}

/// Splits the epoch's remaining slots into batches, and schedules when to sign the selection proofs of each batch.
///
/// A batch covers enough slots for about `PROOFS_IN_A_BATCH` proofs. Normally the node signs one batch per slot, after that slot's
/// attestations are due. Every batch but the last covers at least two slots, so the proofs are ready ahead of their slots.
///
/// A batch is signed immediately instead if it covers the current slot, or if the cluster has so few validators that a whole epoch fits in
/// one batch.
fn batches(spec: &Spec, epoch: Epoch, validators: usize, now_ns: i64) -> Vec<Batch> {
    let now = spec.slot_at_ns(now_ns);
    let end = spec.first_slot(Epoch(epoch.0 + 1));
    let length = (PROOFS_IN_A_BATCH * spec.slots_per_epoch / validators.max(1) as u64).max(2);
    let firsts = (spec.first_slot(epoch).max(now).0..end.0).step_by(length as usize).map(Slot);
    let batch = |(first, turn): (Slot, u64)| {
        let slot = Slot(turn);
        let quiet_ns =
            spec.slot_start_ns(slot) + spec.attestation_due_ns(slot) + spec.slot_duration_ns() / 12;
        let is_urgent = length >= spec.slots_per_epoch || first <= now;
        Batch {
            slots: first..end.min(Slot(first.0 + length)),
            begin_ns: if is_urgent { now_ns } else { quiet_ns },
        }
    };
    firsts.zip(now.0..).map(batch).collect()
}

/// Requests the selection proofs for each epoch in background tasks. Clones share the tasks, which end when the last clone is dropped.
#[derive(Clone)]
pub(crate) struct Selections {
    client: Arc<Client<EngineBackend>>,
    spec: Arc<Spec>,
    validators: usize,
    tasks: Arc<Mutex<JoinSet<()>>>,
    runtime: Handle,
}

impl Selections {
    pub(crate) fn new(client: Arc<Client<EngineBackend>>, spec: Arc<Spec>, validators: usize) -> Selections {
        Selections { client, spec, validators, tasks: Arc::default(), runtime: Handle::current() }
    }

    /// Requests the selection proofs for an epoch whose attesters have just become known.
    pub(crate) fn request(&self, epoch: Epoch) {
        let mut tasks = self.tasks.lock();
        while tasks.try_join_next().is_some() {}
        for batch in batches(&self.spec, epoch, self.validators, self.client.now_ns()) {
            // Keystores are decrypted on threads outside the runtime.
            tasks.spawn_on(
                complete_proofs(Arc::clone(&self.client), Arc::clone(&self.spec), batch),
                &self.runtime,
            );
        }
    }

    /// Restarts the signing of selection proofs for the current and next epoch. Called when more key shares become available, because their
    /// validators could not sign before.
    pub(crate) fn request_again(&self) {
        let epoch = self.spec.epoch_of(self.spec.slot_at_ns(self.client.now_ns()));
        self.request(epoch);
        self.request(Epoch(epoch.0 + 1));
    }
}

async fn complete_proofs(
    client: Arc<Client<EngineBackend>>,
    spec: Arc<Spec>,
    Batch { slots, begin_ns }: Batch,
) {
    client.until(begin_ns).await;
    // Some peers have not signed yet, and some never will. Each attempt signs the missing proofs again, so back off.
    let mut backoff = Backoff::new(1, 2 * spec.slots_per_epoch);
    while !matches!(client.select_missing(&slots).await, Ok(true)) {
        let next = Slot(spec.slot_at_ns(client.now_ns()).0 + backoff.next_delay());
        if next >= slots.end {
            return;
        }
        client.until_slot(next).await;
    }
}

#[cfg(test)]
mod tests {
    use eth::{Fork, Genesis, Preset, Root, Version};

    use super::*;

    fn spec() -> Spec {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0; 4]),
        };
        Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Fulu)
    }

    #[test]
    fn a_small_cluster_requests_a_whole_epoch_at_once() {
        for validators in [0, 1, 512] {
            let all = Batch { slots: Slot(64)..Slot(96), begin_ns: 7 };
            assert_eq!(batches(&spec(), Epoch(2), validators, 7), [all]);
        }
    }

    #[test]
    fn each_slot_that_is_not_over_is_in_one_batch_that_begins_in_time_and_in_a_slot_of_its_own() {
        let spec = spec();
        for validators in [1, 513, 2_000, 10_000, 100_000] {
            for now in 32..100 {
                let all = batches(&spec, Epoch(2), validators, spec.slot_start_ns(Slot(now)));
                let slots = all.iter().flat_map(|batch| batch.slots.start.0..batch.slots.end.0);
                assert!(slots.eq(now.max(64)..96), "{validators} in slot {now}");
                let turns = all.iter().map(|batch| spec.slot_at_ns(batch.begin_ns).0);
                assert!(turns.eq((now..).take(all.len())), "{validators} in slot {now}");
                let is_in_time = |batch: &Batch| batch.begin_ns <= spec.slot_start_ns(batch.slots.start);
                assert!(all.iter().all(is_in_time), "{validators} in slot {now}");
            }
        }
    }

    #[test]
    fn ten_thousand_validators_take_half_an_epoch_between_attestations_and_aggregates() {
        let spec = spec();
        let all = batches(&spec, Epoch(2), 10_000, spec.slot_start_ns(Slot(32)));
        let into_slot_ms = all.iter().map(|batch| batch.begin_ns % spec.slot_duration_ns() / 1_000_000);
        assert_eq!(Vec::from_iter(into_slot_ms), [5_000; 16]);
    }
}
