//! Selection proofs, which determine the aggregators. A partial proof selects nobody: the node combines the partials, and the combined
//! proof determines whether the validator aggregates.

use std::collections::BTreeMap;
use std::ops::Range;

use duty::Signed;
use eth::{
    AttesterDuty, BeaconCommitteeSelection, Epoch, PublicKeyBytes, Root, SignatureBytes, Slot,
    SubcommitteeIndex, SyncAggregatorSelectionData, SyncCommitteeSelection, SyncDuty, ValidatorIndex,
    is_sync_committee_aggregator,
};
use futures::future::join_all;
use parking_lot::Mutex;

use crate::signing::for_each_batch;
use crate::{Attesters, Client, Failure, Node};

/// The maximum number of slots for which `Contributors` caches the sync committee aggregators that were selected in advance. The oldest
/// slot is evicted first.
const KEPT: usize = 4;

/// The maximum number of attester selection proofs per request. The node needs about 2 kB for each while it processes them.
const PROOFS_AT_ONCE: usize = 1_024;

/// A sync committee member that was selected to aggregate its subcommittee's messages into a `SyncCommitteeContribution`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Contributor {
    pub(crate) pubkey: PublicKeyBytes,
    pub(crate) validator: ValidatorIndex,
    /// The selection proof that makes this validator an aggregator for its sync subcommittee. It is the full signature, combined from the
    /// operators' partial proofs.
    pub(crate) proof: SignatureBytes,
}

pub(crate) type BySubcommittee = BTreeMap<SubcommitteeIndex, Vec<Contributor>>;

/// A cache of which of this client's validators will aggregate sync committee messages in upcoming slots. Each slot's entry also holds the
/// committee assignments (`SyncDuty`) from which it was computed, so that it can be discarded if they change.
#[derive(Debug, Default)]
pub(crate) struct Contributors(Mutex<BTreeMap<Slot, (Vec<SyncDuty>, BySubcommittee)>>);

impl Contributors {
    pub(crate) fn keep(&self, slot: Slot, members: &[SyncDuty], selected: BySubcommittee) {
        let mut known = self.0.lock();
        known.insert(slot, (members.to_vec(), selected));
        while known.len() > KEPT {
            known.pop_first();
        }
    }

    /// Removes and returns the sync committee aggregators that were selected in advance for `slot`. Returns `None` if there is no such
    /// selection, or if it was based on other sync committee duties than `members`.
    pub(crate) fn take(&self, slot: Slot, members: &[SyncDuty]) -> Option<BySubcommittee> {
        let (requested, selected) = self.0.lock().remove(&slot)?;
        if requested == members { Some(selected) } else { None }
    }
}

impl<N: Node> Client<N> {
    /// Obtains and stores the selection proofs that determine which of an epoch's attesters are aggregators. Call this when the attester
    /// duties become known or change.
    ///
    /// The client submits partial proofs, and the Phalanx node combines them with those of its peers. The result is true if every attester
    /// whose key share the signer holds now has a full proof.
    ///
    /// # Errors
    /// The Phalanx node returned no full selection proofs.
    pub async fn select_attesters(&self, epoch: Epoch) -> Result<bool, Failure> {
        self.select_among(epoch, self.duties.attesters_with(epoch, |_| true)).await
    }

    /// Obtains the missing selection proofs of the attesters in `slots`. The proofs determine which attesters are aggregators.
    ///
    /// Considers only attesters whose key share the signer holds. Returns true if all of those attesters now have a proof.
    ///
    /// # Errors
    /// The Phalanx node returned no combined selection proofs.
    pub async fn select_missing(&self, slots: &Range<Slot>) -> Result<bool, Failure> {
        let epoch = self.parts.spec.epoch_of(slots.start);
        let mut attesters = self.duties.attesters_with(epoch, |duty| slots.contains(&duty.slot));
        attesters.duties.retain(|duty| self.duties.selection(epoch, duty).is_none());
        self.select_among(epoch, attesters).await
    }

    async fn select_among(&self, epoch: Epoch, attesters: Attesters) -> Result<bool, Failure> {
        let Attesters { dependent_root, mut duties } = attesters;
        let own = self.parts.signer.validators();
        duties.retain(|duty| self.has_share(&own, &duty.pubkey));
        drop(own);
        // The earliest duties need their proofs first.
        duties.sort_by_key(|duty| duty.slot);
        let turn = tokio::sync::Mutex::new(());
        let parts =
            duties.chunks(PROOFS_AT_ONCE).map(|part| self.select_part(epoch, dependent_root, part, &turn));
        let batches = join_all(parts.collect::<Vec<_>>()).await.into_iter().flatten().collect();
        let proofs: usize = successes(batches)?.into_iter().sum();
        if proofs == 0 {
            self.duties.set_selections(epoch, dependent_root, Vec::new());
        }
        Ok(proofs == duties.len())
    }

    /// Obtains the selection proofs for `duties`, which are some of an epoch's attester duties. Signs each proof with a key share, has the
    /// node combine it with the peers' partial signatures, and stores the result.
    ///
    /// Returns one entry per batch of signatures from the signer: the number of proofs combined, or the failure.
    ///
    /// Concurrent calls share the mutex `turn`, so that they start signing one after another. Each holds it only until its first batch is
    /// signed, so the calls still wait for the peers in parallel.
    async fn select_part(
        &self,
        epoch: Epoch,
        dependent_root: Root,
        duties: &[AttesterDuty],
        turn: &tokio::sync::Mutex<()>,
    ) -> Vec<Result<usize, Failure>> {
        let message = |duty: &AttesterDuty| {
            (duty.pubkey, Signed::CommitteeSelection { slot: duty.slot, validator: duty.validator_index })
        };
        let mut own_turn = Some(turn.lock().await);
        // The node may learn the duties in the middle of their epoch, as after a start.
        let due = self.parts.spec.first_slot(epoch).max(self.next_slot());
        let signed = self.sign(due, duties.iter().map(message));
        let selection = |(position, selection_proof): (usize, SignatureBytes)| {
            let AttesterDuty { validator_index, slot, .. } = duties[position];
            BeaconCommitteeSelection { validator_index, slot, selection_proof }
        };
        let complete = |batch: Vec<(usize, SignatureBytes)>| {
            drop(own_turn.take());
            let partial = batch.into_iter().map(selection).collect();
            async move {
                let complete = self.parts.node.committee_selections(partial).await?;
                let count = complete.len();
                self.duties.set_selections(epoch, dependent_root, complete);
                Ok(count)
            }
        };
        for_each_batch(signed, complete).await
    }

    /// Determines in advance which sync committee members aggregate in a later slot. The result is kept only if every member's selection
    /// proof is complete, which needs partial signatures from enough peers.
    pub(crate) async fn select_members_ahead(&self, slot: Slot, duties: &[SyncDuty]) {
        if let Ok((selected, true)) = self.select_members(slot, duties).await {
            self.contributors.keep(slot, duties, selected);
        }
    }

    /// Determines which sync committee members are aggregators in a slot.
    ///
    /// The client submits partial selection proofs to its Phalanx node, which combines them with those of its peers. The returned `bool` is
    /// true if a full proof came back for every member. Fails if the node does not respond by the end of the slot.
    pub(crate) async fn select_members(
        &self,
        slot: Slot,
        duties: &[SyncDuty],
    ) -> Result<(BySubcommittee, bool), Failure> {
        let keys: BTreeMap<ValidatorIndex, PublicKeyBytes> =
            duties.iter().map(|duty| (duty.validator_index, duty.pubkey)).collect();
        let preset = self.parts.spec.preset;
        let positions = duties.iter().flat_map(|duty| {
            duty.subcommittees(preset).into_iter().map(move |subcommittee_index| (duty, subcommittee_index))
        });
        let positions: Vec<(&SyncDuty, SubcommitteeIndex)> = positions.collect();
        let message = |(duty, subcommittee_index): &(&SyncDuty, SubcommitteeIndex)| {
            let data = SyncAggregatorSelectionData { slot, subcommittee_index: *subcommittee_index };
            (duty.pubkey, Signed::SyncSelection { data, validator: duty.validator_index })
        };
        let signed = self.sign_until(slot, self.sync_selection_deadline(slot), positions.iter().map(message));
        let selection = |(position, selection_proof): (usize, SignatureBytes)| {
            let (SyncDuty { validator_index, .. }, subcommittee_index) = positions[position];
            SyncCommitteeSelection {
                validator_index: *validator_index,
                slot,
                subcommittee_index,
                selection_proof,
            }
        };
        let completing = for_each_batch(signed, |batch| {
            self.parts.node.sync_selections(batch.into_iter().map(selection).collect())
        });
        let end_ns = self.parts.spec.slot_start_ns(Slot(slot.0 + 1));
        let complete = tokio::select! {
            batches = completing => successes(batches)?.concat(),
            () = self.parts.clock.until(end_ns) => {
                return Err(Failure::OtherDuty("no selection proofs in time".to_owned()));
            }
        };
        let are_all = complete.len() == positions.len();
        let mut selected: BySubcommittee = BTreeMap::new();
        for each in complete {
            let SyncCommitteeSelection { validator_index: validator, selection_proof: proof, .. } = each;
            if let Some(pubkey) = keys.get(&validator).copied()
                && is_sync_committee_aggregator(preset, &proof)
            {
                selected.entry(each.subcommittee_index).or_default().push(Contributor {
                    pubkey,
                    validator,
                    proof,
                });
            }
        }
        Ok((selected, are_all))
    }

    /// Returns the signer's deadline for sync committee selection proofs. It is the time at which the slot's contributions are due, but at
    /// least a sixth of a slot from now.
    ///
    /// All contributions wait until every proof is signed or has timed out, so this deadline limits how long one slow proof can delay them.
    fn sync_selection_deadline(&self, slot: Slot) -> std::time::Instant {
        let spec = &self.parts.spec;
        let due_ns = spec.slot_start_ns(slot) + spec.contribution_due_ns(slot);
        self.instant_of(due_ns.max(self.parts.clock.now_ns() + spec.slot_duration_ns() / 6))
    }
}

/// The results of the batches that have succeeded, or a failure if all have failed.
fn successes<T, E>(mut batches: Vec<Result<T, E>>) -> Result<Vec<T>, E> {
    if batches.iter().all(Result::is_err) {
        batches.pop().transpose()?;
    }
    Ok(batches.into_iter().flatten().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contributors_are_selected_again_when_more_members_can_sign() {
        let (contributors, members) = (Contributors::default(), [SyncDuty::default(), SyncDuty::default()]);
        for now in [1, 2] {
            contributors.keep(Slot(9), &members[..1], BySubcommittee::new());
            assert_eq!(contributors.take(Slot(9), &members[..now]).is_some(), now == 1);
        }
    }

    #[test]
    fn the_contributors_of_the_latest_four_slots_are_kept_also_after_the_list_was_full() {
        let contributors = Contributors::default();
        for count in [3, 4, 5, 40, 1_u64] {
            (0..count).for_each(|slot| contributors.keep(Slot(slot), &[], BySubcommittee::new()));
            let kept = (0..count).filter(|slot| contributors.take(Slot(*slot), &[]).is_some());
            assert_eq!(Vec::from_iter(kept), Vec::from_iter(count.saturating_sub(4)..count));
        }
    }
}
