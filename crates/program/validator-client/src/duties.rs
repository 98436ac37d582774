//! The validator client's cache of upcoming duties and selection proofs.

use std::collections::BTreeMap;

use eth::{
    AttesterDuty, BeaconCommitteeSelection, Epoch, ProposerDuty, PtcDuty, PublicKeyBytes, Root,
    SignatureBytes, Slot, SyncDuty, ValidatorIndex,
};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

/// The number of epochs, and of sync committee periods, whose duties are kept.
const KEPT: usize = 4;

/// The validator duties known so far. The code that runs the validator client fills them in, and the client reads them each slot.
#[derive(Debug, Default)]
pub struct Duties {
    known: Mutex<Known>,
    changed: watch::Sender<()>,
}

#[derive(Debug, Default)]
struct Known {
    validators: BTreeMap<ValidatorIndex, PublicKeyBytes>,
    proposers: BTreeMap<Epoch, Vec<ProposerDuty>>,
    attesters: BTreeMap<Epoch, Attesters>,
    selections: BTreeMap<Epoch, BTreeMap<(Slot, ValidatorIndex), SignatureBytes>>,
    payload_committees: BTreeMap<Epoch, Vec<PtcDuty>>,
    /// The sync committee duties, by period.
    sync: BTreeMap<u64, Vec<SyncDuty>>,
}

/// An epoch's attester duties, which are valid as long as their dependent block stays on the chain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attesters {
    pub dependent_root: Root,
    pub duties: Vec<AttesterDuty>,
}

impl Duties {
    /// Returns a channel that is notified whenever duties of any kind are set. It stays open as long as `self` lives.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// Drops the attester duties and selection proofs from before `epoch`. They are dropped early because they take the most memory: unlike
    /// other duties, they exist for every validator.
    pub(crate) fn forget_attesters_before(&self, epoch: Epoch) {
        let mut known = self.known();
        known.attesters = known.attesters.split_off(&epoch);
        known.selections = known.selections.split_off(&epoch);
    }

    /// Replaces the map from each validator's index to the public key by which the node refers to it. That is the validator's full public
    /// key for the built-in validator client, and can be a key share's public key for a client that uses the validator API.
    pub fn set_validators(&self, validators: BTreeMap<ValidatorIndex, PublicKeyBytes>) {
        self.known().validators = validators;
    }

    /// Returns the public key by which the `Node` and the signer know each validator, by validator index.
    ///
    /// For the built-in validator client, this is the validator's full public key. For a client that uses the validator API, it can be a
    /// key share's public key.
    pub fn validators(&self) -> BTreeMap<ValidatorIndex, PublicKeyBytes> {
        self.known().validators.clone()
    }

    pub fn set_proposers(&self, epoch: Epoch, duties: Vec<ProposerDuty>) {
        keep(&mut self.known().proposers, epoch, duties);
        self.changed.send_replace(());
    }

    /// The validator that proposes in a slot, if any. Waits until the proposers of the epoch are known.
    pub async fn proposer(&self, epoch: Epoch, slot: Slot) -> Option<ProposerDuty> {
        let mut changes = self.changes();
        loop {
            changes.mark_unchanged();
            if let Some(duties) = self.known().proposers.get(&epoch) {
                return duties.iter().find(|duty| duty.slot == slot).copied();
            }
            // The sender lives as long as this.
            changes.changed().await.ok()?;
        }
    }

    /// Waits until the slot's proposer duty differs from `known`.
    pub(crate) async fn proposer_changed(&self, epoch: Epoch, slot: Slot, known: Option<ProposerDuty>) {
        let mut changes = self.changes();
        while self.proposer(epoch, slot).await == known {
            // The sender lives as long as this.
            let _ = changes.changed().await;
        }
    }

    /// Sets the attester duties of an epoch. If their dependent root has changed, as after a reorg, the epoch's selection proofs are
    /// dropped.
    pub fn set_attesters(&self, epoch: Epoch, attesters: Attesters) {
        let mut known = self.known();
        if !known.depends_on(epoch, attesters.dependent_root) {
            known.selections.remove(&epoch);
        }
        keep(&mut known.attesters, epoch, attesters);
        drop(known);
        self.changed.send_replace(());
    }

    /// The attesters of an epoch, if they are known.
    pub fn attesters(&self, epoch: Epoch) -> Option<Attesters> {
        self.known().attesters.get(&epoch).cloned()
    }

    /// Returns the epoch's attester duties that match `is_meant`. The result is empty if the epoch's duties are unknown.
    pub(crate) fn attesters_with(&self, epoch: Epoch, is_meant: impl Fn(&AttesterDuty) -> bool) -> Attesters {
        let known = self.known();
        let some = |all: &Attesters| Attesters {
            dependent_root: all.dependent_root,
            duties: all.duties.iter().copied().filter(&is_meant).collect(),
        };
        known.attesters.get(&epoch).map(some).unwrap_or_default()
    }

    /// Whether the epoch's attester duties are known, but depend on a block other than `dependent_root`.
    pub fn are_outdated(&self, epoch: Epoch, dependent_root: Root) -> bool {
        let known = self.known();
        known.attesters.contains_key(&epoch) && !known.depends_on(epoch, dependent_root)
    }

    /// Adds combined selection proofs for an epoch. Does nothing if the epoch's duties no longer have this `dependent_root`, as after a
    /// reorg.
    ///
    /// Earlier proofs are kept, because the validators are split across several requests, which may finish in any order.
    pub(crate) fn set_selections(
        &self,
        epoch: Epoch,
        dependent_root: Root,
        selections: Vec<BeaconCommitteeSelection>,
    ) {
        let proofs =
            selections.into_iter().map(|each| ((each.slot, each.validator_index), each.selection_proof));
        let mut known = self.known();
        if known.depends_on(epoch, dependent_root) {
            // A map that is built at once takes about half the memory of one that has grown.
            let all = known.selections.remove(&epoch).into_iter().flatten().chain(proofs).collect();
            keep(&mut known.selections, epoch, all);
        }
    }

    /// Returns true once the node has returned aggregator selection proofs for `epoch`, combined from the cluster's partial signatures.
    /// They are requested in batches, and one successful batch is enough, so some attesters may still have no proof.
    pub fn has_selections(&self, epoch: Epoch) -> bool {
        self.known().selections.contains_key(&epoch)
    }

    /// The complete selection proof for a duty, if it is known.
    pub fn selection(&self, epoch: Epoch, duty: &AttesterDuty) -> Option<SignatureBytes> {
        self.known().selections.get(&epoch)?.get(&(duty.slot, duty.validator_index)).copied()
    }

    /// Sets the members of an epoch's payload committees (Gloas).
    pub fn set_payload_committee(&self, epoch: Epoch, duties: Vec<PtcDuty>) {
        keep(&mut self.known().payload_committees, epoch, duties);
        self.changed.send_replace(());
    }

    /// The members of an epoch's payload committees, if they are known.
    pub fn payload_committee(&self, epoch: Epoch) -> Option<Vec<PtcDuty>> {
        self.known().payload_committees.get(&epoch).cloned()
    }

    pub fn set_sync(&self, period: u64, duties: Vec<SyncDuty>) {
        keep(&mut self.known().sync, period, duties);
        self.changed.send_replace(());
    }

    /// The duties of a sync committee period, if they are known.
    pub fn sync(&self, period: u64) -> Option<Vec<SyncDuty>> {
        self.known().sync.get(&period).cloned()
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock()
    }
}

impl Known {
    fn depends_on(&self, epoch: Epoch, dependent_root: Root) -> bool {
        self.attesters.get(&epoch).is_some_and(|attesters| attesters.dependent_root == dependent_root)
    }
}

fn keep<K: Ord, V>(known: &mut BTreeMap<K, V>, key: K, value: V) {
    known.insert(key, value);
    while known.len() > KEPT {
        known.pop_first();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_duty_keeps_its_latest_four_epochs_in_whichever_order_they_come() {
        for epochs in [
            vec![1, 2, 3],
            vec![1, 2, 3, 4],
            vec![1, 2, 3, 4, 5],
            vec![9, 3, 7, 5, 1, 9, 8],
            (0..40).collect(),
        ] {
            let duties = Duties::default();
            for epoch in epochs.iter().copied().map(Epoch) {
                duties.set_proposers(epoch, Vec::new());
                duties.set_attesters(epoch, Attesters::default());
                duties.set_selections(epoch, Root::ZERO, Vec::new());
                duties.set_payload_committee(epoch, Vec::new());
                duties.set_sync(epoch.0, Vec::new());
            }
            for epoch in (0..41).map(Epoch) {
                let later = (epoch.0 + 1..41).filter(|later| epochs.contains(later)).count();
                let has_proposers = duties.known().proposers.contains_key(&epoch);
                let known = [
                    has_proposers,
                    duties.attesters(epoch).is_some(),
                    duties.has_selections(epoch),
                    duties.payload_committee(epoch).is_some(),
                    duties.sync(epoch.0).is_some(),
                ];
                assert_eq!(known, [epochs.contains(&epoch.0) && later < 4; 5], "{epoch} of {epochs:?}");
            }
        }
    }
}
