//! Which validators the cluster runs from Izar on, and with which of its post-quantum keys.

use std::collections::BTreeMap;

use cluster::GroupKey;
use custody::pq_keys::{OwnKey, SignCall, SignReply};
use duty::{EpochDuties, ValidatorConfig};
use eth::izar::{SignedProposerPreferences, VrfProof};
use eth::{Address, Bytes40, Container as _, Epoch, Slot, ValidatorIndex};
use parking_lot::Mutex;

use super::ChainClient;
use crate::keeper::request::{Request, Response};

/// Over this many epochs, a validator's attestations are compared with its key's pace.
const PACE_EPOCHS: u64 = 128;

#[derive(Default)]
pub(super) struct PqKeys {
    /// By validator, the newest last.
    own: Mutex<BTreeMap<GroupKey, Vec<OwnKey>>>,
    /// Each validator's key on chain. Before Izar, that is the registered one.
    on_chain: Mutex<BTreeMap<GroupKey, Bytes40>>,
    joining_indices: Mutex<BTreeMap<ValidatorIndex, GroupKey>>,
    attesters: Mutex<BTreeMap<Epoch, Vec<GroupKey>>>,
    reveals: Mutex<BTreeMap<(Slot, GroupKey), VrfProof>>,
    preferences: Mutex<BTreeMap<Slot, SignedProposerPreferences>>,
}

impl ChainClient {
    pub(crate) fn has_bls(&self) -> bool {
        self.config.spec.has_bls(self.current_slot())
    }

    /// Returns whether any key is new.
    pub(crate) fn add_pq_keys(&self, keys: impl IntoIterator<Item = OwnKey>) -> bool {
        let (mut own, mut is_any_new) = (self.state.pq_keys.own.lock(), false);
        for key in keys {
            let known = own.entry(key.validator).or_default();
            if !known.contains(&key) {
                known.push(key);
                known.sort_by_key(|key| (key.calendar.first_epoch, key.public_key));
                is_any_new = true;
            }
        }

        if is_any_new {
            self.config.client.set_xmss_keys(
                own.values().flatten().map(|key| (Bytes40(key.public_key.0), key.validator.0)),
            );
        }
        is_any_new
    }

    pub(crate) fn own_pq_keys(&self) -> BTreeMap<GroupKey, Vec<OwnKey>> {
        self.state.pq_keys.own.lock().clone()
    }

    /// The validators outside the cluster lock that have got a key.
    pub(crate) fn joining(&self) -> BTreeMap<GroupKey, ValidatorConfig> {
        let validators = Vec::from_iter(self.state.pq_keys.own.lock().keys().copied());
        let outside = validators.into_iter().filter(|key| !self.config.fee_recipients.contains_key(key));
        outside
            .filter_map(|key| Some((key, ValidatorConfig::paying(self.joining_recipient(&key)?))))
            .collect()
    }

    pub(crate) fn joining_recipient(&self, validator: &GroupKey) -> Option<Address> {
        self.state.pq_keys.own.lock().get(validator)?.iter().rev().find_map(|key| key.joins_with)
    }

    /// The validators that the cluster runs now.
    pub(super) fn run_validators(&self) -> Vec<eth::PublicKeyBytes> {
        let joined = if self.has_bls() { BTreeMap::new() } else { self.joining() };
        self.config.fee_recipients.keys().chain(joined.keys()).map(|key| key.0).collect()
    }

    pub(crate) fn note_key_on_chain(&self, validator: GroupKey, key: Bytes40) {
        self.state.pq_keys.on_chain.lock().insert(validator, key);
    }

    /// Lets a joining validator begin in the fork's first slot, without another query.
    pub(crate) fn note_joining_index(&self, index: ValidatorIndex, validator: GroupKey) {
        self.state.pq_keys.joining_indices.lock().insert(index, validator);
    }

    /// The key that the chain has for a validator, or the newest until that is known. `None` if the chain has somebody else's.
    pub(crate) fn pq_key_of(&self, validator: &GroupKey) -> Option<OwnKey> {
        let on_chain = self.state.pq_keys.on_chain.lock().get(validator).copied();
        let own = self.state.pq_keys.own.lock();
        own.get(validator)?
            .iter()
            .rfind(|key| on_chain.is_none_or(|known| known.0 == key.public_key.0))
            .copied()
    }

    pub(crate) async fn vrf_proof(&self, validator: GroupKey, slot: Slot) -> Option<VrfProof> {
        if let Some(known) = self.state.pq_keys.reveals.lock().get(&(slot, validator)) {
            return Some(known.clone());
        }

        let request = Request::PqSign(SignCall::Reveal(self.pq_key_of(&validator)?.public_key, slot));
        let Ok(Response::PqSign(SignReply::Reveal(bytes))) = self.state.keeper.get()?.request(request).await
        else {
            return None;
        };
        let proof = VrfProof::from_ssz(&bytes.0).ok()?;

        let mut reveals = self.state.pq_keys.reveals.lock();
        reveals.retain(|(known, _), _| known.0 + 1 >= slot.0);
        reveals.insert((slot, validator), proof.clone());
        Some(proof)
    }

    /// From Izar on, adds the validators that have joined, and leaves out those for which the cluster has no key.
    pub(super) fn keep_signable(&self, indices: &mut BTreeMap<ValidatorIndex, GroupKey>) {
        if !self.has_bls() {
            for (index, validator) in self.state.pq_keys.joining_indices.lock().iter() {
                indices.entry(*index).or_insert(*validator);
            }
            indices.retain(|_, validator| self.pq_key_of(validator).is_some());
        }
    }

    /// All validators that may propose Izar's first block, from the epoch before it. No preferences can be signed for that block.
    pub(crate) fn indices_around_izar(&self) -> Option<BTreeMap<ValidatorIndex, GroupKey>> {
        let spec = &self.config.spec;
        let first = spec.first_slot(spec.fork_epoch(eth::Fork::Izar)?).0;

        (first.saturating_sub(spec.slots_per_epoch)..=first).contains(&self.current_slot().0).then(|| {
            let mut indices = self.state.pq_keys.joining_indices.lock().clone();
            indices.extend(self.own_indices().iter());
            indices
        })
    }

    pub(super) fn count_attesters(&self, duties: &EpochDuties) {
        if !self.has_bls() {
            let mut attesters = self.state.pq_keys.attesters.lock();
            attesters
                .insert(duties.epoch, duties.attesters.iter().map(|duty| GroupKey(duty.pubkey)).collect());
            attesters.retain(|epoch, _| epoch.0 + PACE_EPOCHS > duties.epoch.0);
        }
    }

    /// The validators that have lately had to attest more often than their keys can sign.
    pub(crate) fn outrun_validators(&self) -> Vec<GroupKey> {
        let mut counts: BTreeMap<GroupKey, u64> = BTreeMap::new();
        self.state
            .pq_keys
            .attesters
            .lock()
            .values()
            .flatten()
            .for_each(|key| *counts.entry(*key).or_default() += 1);

        counts.retain(|validator, count| {
            self.pq_key_of(validator).is_some_and(|key| *count > key.calendar.rate.positions_in(PACE_EPOCHS))
        });
        counts.into_keys().collect()
    }

    pub(crate) fn keep_xmss_preferences(&self, signed: &[SignedProposerPreferences]) {
        let (mut kept, now) = (self.state.pq_keys.preferences.lock(), self.current_slot());
        kept.extend(signed.iter().map(|signed| (signed.message.proposal_slot, signed.clone())));
        kept.retain(|slot, _| *slot >= now);
    }

    pub(crate) fn xmss_preferences(
        &self,
        slots: std::ops::RangeInclusive<Slot>,
    ) -> Vec<SignedProposerPreferences> {
        self.state.pq_keys.preferences.lock().range(slots).map(|(_, signed)| signed.clone()).collect()
    }
}
