//! Watches the validators that have left the cluster, for as long as this node has their key shares.

use std::collections::BTreeMap;
use std::sync::Arc;

use beacon::api::{Validator, ValidatorStatus};
use cluster::GroupKey;
use diagnosis::removed::{Attendance, RemovedState, RemovedValidator};
use eth::{Epoch, ValidatorIndex};

use crate::chain::ChainClient;
use crate::chain::pace::{Effort, Pace};
use crate::keeper::link::Link;
use crate::keeper::request::{Request, Response};

/// How often in an epoch the node asks again after a failure.
const TRIES: usize = 3;

struct Watch {
    chain: ChainClient,
    pace: Pace,
    attendance: BTreeMap<GroupKey, Attendance>,
}

/// Looks at the removed validators once in each epoch. Runs until the task is aborted.
pub(crate) async fn follow(chain: ChainClient, keeper: Link) {
    let mut watch = Watch { pace: Pace::new(chain.clone()), chain, attendance: BTreeMap::new() };
    let (mut epoch, mut tries) = (watch.chain.config.spec.epoch_of(watch.chain.current_slot()), 0);

    loop {
        if tries < TRIES {
            let last_epochs = match keeper.request(Request::RemovedValidators).await {
                Ok(Response::RemovedValidators(last_epochs)) => last_epochs,
                _ => BTreeMap::new(),
            };
            tries = if watch.look(&last_epochs, epoch, tries).await.is_some() { TRIES } else { tries + 1 };
        }

        let now = watch.chain.config.spec.epoch_of(watch.pace.next_slot().await);
        if now != epoch {
            (epoch, tries) = (now, 0);
        }
    }
}

impl Watch {
    /// Returns `None` if a request has failed.
    async fn look(
        &mut self,
        last_epochs: &BTreeMap<GroupKey, Option<Epoch>>,
        now: Epoch,
        tries: usize,
    ) -> Option<()> {
        let config = Arc::clone(&self.chain.config);
        let keys = Vec::from_iter(last_epochs.keys().map(|key| key.0));
        let found = if keys.is_empty() {
            Vec::new()
        } else {
            config.client.validators_in_background(&keys).await.ok()?
        };
        let mut on_chain =
            BTreeMap::from_iter(found.into_iter().map(|validator| (GroupKey(validator.pubkey), validator)));
        on_chain.retain(|key, _| last_epochs.contains_key(key));

        let with_last_epoch =
            |(key, validator): (&GroupKey, &Validator)| Some((validator.clone(), last_epochs[key]?));
        config.status.set_removed_on_chain(on_chain.iter().filter_map(with_last_epoch).collect());

        // The chain pays for an epoch at the end of the following one.
        let attested = Epoch(now.0.saturating_sub(2));
        let is_due = |(key, validator): &(&GroupKey, &Validator)| {
            validator.status == ValidatorStatus::ActiveOngoing
                && validator.activation_epoch <= Some(attested)
                && last_epochs[*key] < Some(attested)
        };
        let due = on_chain.iter().filter(is_due).map(|(key, validator)| (validator.index, *key)).collect();
        let outcome = self.note_attestations(&due, attested, tries).await;

        let state = |&public_key: &GroupKey| RemovedValidator {
            public_key,
            state: self.state(&public_key, on_chain.get(&public_key)),
        };
        let removed = last_epochs.keys().map(state).collect();
        config.status.update(|observed| observed.removed = Some(removed));
        outcome
    }

    async fn note_attestations(
        &mut self,
        due: &BTreeMap<ValidatorIndex, GroupKey>,
        epoch: Epoch,
        tries: usize,
    ) -> Option<()> {
        if due.is_empty() {
            return Some(());
        }

        let sources = self.chain.config.client.reward_sources();
        let (source, indices) =
            (sources.get(tries.checked_rem(sources.len())?)?, Vec::from_iter(due.keys().copied()));
        let request = Box::pin(source.attestation_rewards(epoch, &indices));
        let rewards = self.pace.request(Effort::State(Epoch(epoch.0 + 1)), request).await.ok()?.ok()?;

        // Without finality an attestation earns nothing, but only a missing one is penalised.
        for (key, paid) in due.iter().filter_map(|(index, key)| Some((key, rewards.paid.get(index)?))) {
            self.attendance.entry(*key).or_default().note(paid.source >= 0 || paid.target >= 0);
        }
        Some(())
    }

    fn state(&self, key: &GroupKey, on_chain: Option<&Validator>) -> RemovedState {
        use ValidatorStatus::{
            ActiveExiting, ActiveOngoing, ActiveSlashed, ExitedSlashed, ExitedUnslashed, PendingInitialized,
            PendingQueued, WithdrawalDone, WithdrawalPossible,
        };

        let Some(validator) = on_chain else { return RemovedState::NotOnChain };
        match validator.status {
            PendingInitialized | PendingQueued => RemovedState::AwaitingActivation,
            ActiveOngoing => self.attendance.get(key).copied().unwrap_or_default().state(),
            ActiveExiting | ActiveSlashed | ExitedUnslashed | ExitedSlashed | WithdrawalPossible
            | WithdrawalDone => RemovedState::Exited,
        }
    }
}
