//! The schedule of attesters, proposers and sync committees, fixed in advance by the chain's seed.

mod committees;
mod sync_committee;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use eth::containers::{mainnet, minimal};
use eth::{Epoch, Preset, SYNC_SUBCOMMITTEES, Slot, Spec, SubcommitteeIndex, ValidatorIndex};
use sha2::{Digest, Sha256};

pub(crate) use committees::Committees;
pub(crate) use sync_committee::SyncCommittee;

/// The number of entries in each of two caches: attestation committees (one entry per epoch) and sync committees (one entry per period).
const CACHED: usize = 8;

/// Assigns the chain's duties to validators. Every active validator attests once per epoch, unless it rests, and each epoch has its own shuffling.
#[derive(Debug)]
pub(crate) struct Schedule {
    seed: [u8; 32],
    spec: Spec,
    validators: u64,
    /// If set, each validator with this index or a higher one is assigned to at most one sync subcommittee. `None` sets no restriction.
    ///
    /// On a small test chain, a validator often sits in several subcommittees, which is rare on a large network. This setting lets a test
    /// have both kinds of validator.
    one_subcommittee_from: Option<ValidatorIndex>,
    /// The activation epochs of the validators that came after genesis, once they are known.
    activations: BTreeMap<ValidatorIndex, Option<Epoch>>,
    exits: BTreeMap<ValidatorIndex, Epoch>,
    /// For each simulated reorg that changed the duty assignments, the first epoch whose duties were drawn again.
    reshuffles: Vec<Epoch>,
    /// The epoch from which the proposer of every odd slot is drawn from the active validators that were deposited after genesis, if there
    /// are any. With `None`, those validators get no preference.
    deposited_favoured_from: Option<Epoch>,
    /// If set, proposers and sync committees are drawn only from the validators with an index below this number.
    drawn: Option<u64>,
    /// Explicitly assigned proposers, which override the random draw.
    given_blocks: BTreeMap<Slot, ValidatorIndex>,
    /// The epoch of the Izar fork, once that has begun.
    izar: Option<Epoch>,
    cache: Mutex<Cache>,
}

#[derive(Debug, Default)]
struct Cache {
    committees: BTreeMap<Epoch, Arc<Committees>>,
    sync_committees: BTreeMap<u64, Arc<SyncCommittee>>,
}

impl Schedule {
    pub(crate) fn new(
        spec: &Spec,
        validators: u64,
        seed: [u8; 32],
        one_subcommittee_from: Option<ValidatorIndex>,
    ) -> Schedule {
        Schedule {
            seed,
            spec: spec.clone(),
            validators,
            one_subcommittee_from,
            activations: BTreeMap::new(),
            exits: BTreeMap::new(),
            reshuffles: Vec::new(),
            deposited_favoured_from: None,
            drawn: None,
            given_blocks: BTreeMap::new(),
            izar: None,
            cache: Mutex::default(),
        }
    }

    pub(crate) fn committees(&self, epoch: Epoch) -> Arc<Committees> {
        let mut cache = self.cache.lock().expect("nothing panics while holding the cache");
        let committees = &mut cache.committees;
        let found = committees.entry(epoch).or_insert_with(|| Arc::new(self.shuffle(epoch))).clone();
        while committees.len() > CACHED {
            committees.pop_first();
        }
        found
    }

    pub(crate) fn proposer(&self, slot: Slot) -> ValidatorIndex {
        let epoch = self.spec.epoch_of(slot);
        let word = self.words(b"proposer", slot.0, self.reshuffles_until(epoch)).next().unwrap_or(0);
        if let Some(given) = self.given_blocks.get(&slot) {
            return *given;
        }
        if let Some(count) = self.drawn {
            return Active::All(count).at(word);
        }

        if slot.0 % 2 == 1 && self.deposited_favoured_from.is_some_and(|first| first <= epoch) {
            let deposited = self.activations.keys().copied();
            let active: Vec<_> = deposited.filter(|validator| self.is_active(*validator, epoch)).collect();
            if !active.is_empty() {
                return Active::Some(active).at(word);
            }
        }
        self.active(epoch).at(word)
    }

    /// Excludes validators that are added after this call from the random selection of proposers and sync committee members. This simulates
    /// a cluster that is a tiny part of the network.
    pub(crate) fn draw_only_present_validators(&mut self) {
        self.drawn = Some(self.validators);
    }

    pub(crate) fn give_block(&mut self, slot: Slot, validator: ValidatorIndex) {
        self.given_blocks.insert(slot, validator);
    }

    /// Starting at `epoch`, assigns every second block proposal to the validators that were deposited after genesis. Call this before any
    /// client has fetched the duties of `epoch`, because it changes the proposers.
    pub(crate) fn favour_deposited_from(&mut self, epoch: Epoch) {
        self.deposited_favoured_from.get_or_insert(epoch);
    }

    /// Returns the members of the slot's payload timeliness committee, in committee order. They are drawn from the slot's attesters, and a
    /// validator may appear several times.
    pub(crate) fn payload_committee(&self, slot: Slot) -> Vec<ValidatorIndex> {
        let committees = self.committees(self.spec.epoch_of(slot));
        let attesters = committees.indices().flat_map(|committee| committees.members(slot, committee));
        let attesters: Vec<ValidatorIndex> = attesters.copied().collect();
        if attesters.is_empty() {
            return attesters;
        }
        let positions = match self.spec.preset {
            Preset::Mainnet => mainnet::preset::PTC_SIZE,
            Preset::Minimal => minimal::preset::PTC_SIZE,
        };
        let words = self.words(b"payload committee", slot.0, self.reshuffles_until(self.spec.epoch_of(slot)));
        words.take(positions).map(|word| attesters[(word % attesters.len() as u64) as usize]).collect()
    }

    /// Returns the sync committee that serves in `epoch`. It is drawn from the validators that were active at the start of the previous
    /// sync committee period.
    pub(crate) fn sync_committee(&self, epoch: Epoch) -> Arc<SyncCommittee> {
        let period = epoch.0 / self.spec.epochs_per_sync_committee_period;
        let mut cache = self.cache.lock().expect("nothing panics while holding the cache");
        let committees = &mut cache.sync_committees;
        let found = committees.entry(period).or_insert_with(|| Arc::new(self.draw(period))).clone();
        while committees.len() > CACHED {
            committees.pop_first();
        }
        found
    }

    /// The sync committee that signs in a slot. The next slot's block includes the signatures, so in the last slot of a
    /// period it is the next committee.
    pub(crate) fn sync_committee_signing(&self, slot: Slot) -> Arc<SyncCommittee> {
        if self.izar.is_some_and(|izar| izar <= self.spec.epoch_of(slot)) {
            return Arc::default();
        }
        self.sync_committee(self.spec.epoch_of(Slot(slot.0.saturating_add(1))))
    }

    pub(crate) fn izar(&self) -> Option<Epoch> {
        self.izar
    }

    pub(crate) fn begin_izar(&mut self, fork: Epoch) {
        self.izar = Some(fork);
        self.reshuffle(fork);
    }

    /// From Izar on, every fourth validator is outside the core, and attests only in every second epoch.
    pub(crate) fn rests(&self, validator: ValidatorIndex, epoch: Epoch) -> bool {
        self.izar.is_some_and(|izar| izar <= epoch)
            && validator.0 % 4 == 3
            && (epoch.0 + validator.0 / 4) % 2 == 1
    }

    /// Returns the exit epoch that the validator has had.
    pub(crate) fn cancel_exit(&mut self, validator: ValidatorIndex) -> Option<Epoch> {
        self.exits.remove(&validator)
    }

    /// Whether a validator has duties in an epoch. False for an unknown validator.
    pub(crate) fn is_active(&self, validator: ValidatorIndex, epoch: Epoch) -> bool {
        self.activation_epoch(validator).is_some_and(|first| first <= epoch)
            && self.exits.get(&validator).is_none_or(|exit| epoch < *exit)
    }

    /// A validator's first epoch with duties, if it is known.
    pub(crate) fn activation_epoch(&self, validator: ValidatorIndex) -> Option<Epoch> {
        let at_genesis = (validator.0 < self.validators).then_some(Epoch(0));
        self.activations.get(&validator).copied().unwrap_or(at_genesis)
    }

    /// Adds a validator that has no duties yet.
    pub(crate) fn register(&mut self) -> ValidatorIndex {
        let validator = ValidatorIndex(self.validators);
        self.validators += 1;
        self.activations.insert(validator, None);
        validator
    }

    /// Sets the activation epoch of a validator. The duties of that epoch must not be known yet.
    pub(crate) fn activate(&mut self, validator: ValidatorIndex, epoch: Epoch) {
        self.activations.insert(validator, Some(epoch));
        self.forget_from(epoch);
    }

    /// Returns a validator's exit epoch, if it has one.
    pub(crate) fn exit_epoch(&self, validator: ValidatorIndex) -> Option<Epoch> {
        self.exits.get(&validator).copied()
    }

    pub(crate) fn leavers(&self) -> impl Iterator<Item = ValidatorIndex> {
        self.exits.keys().copied()
    }

    /// Sets a validator's exit epoch, unless it already has one.
    ///
    /// The exit changes the duty assignments from `epoch` on. So `epoch` must be late enough that no client can have fetched its duties
    /// yet.
    pub(crate) fn leave(&mut self, validator: ValidatorIndex, epoch: Epoch) {
        self.exits.entry(validator).or_insert(epoch);
        self.forget_from(epoch);
    }

    pub(crate) fn reshuffle(&mut self, from: Epoch) {
        self.reshuffles.push(from);
        self.forget_from(from);
    }

    fn forget_from(&mut self, epoch: Epoch) {
        let cache = self.cache.get_mut().expect("nothing panics while holding the cache");
        cache.committees.retain(|known, _| *known < epoch);
        let period = epoch.0 / self.spec.epochs_per_sync_committee_period;
        cache.sync_committees.retain(|known, _| *known <= period);
    }

    /// Returns how many simulated reorgs have changed the duty assignments of `epoch`. Such a reorg affects one epoch and all later ones.
    fn reshuffles_until(&self, epoch: Epoch) -> u8 {
        self.reshuffles.iter().filter(|from| **from <= epoch).count() as u8
    }

    fn active(&self, epoch: Epoch) -> Active {
        let gone = |exit: &Epoch| *exit <= epoch;
        if self.activations.is_empty() && !self.exits.values().any(gone) {
            return Active::All(self.validators);
        }
        let all = (0..self.validators).map(ValidatorIndex);
        Active::Some(all.filter(|validator| self.is_active(*validator, epoch)).collect())
    }

    /// Computes an epoch's committees with a Fisher-Yates shuffle.
    fn shuffle(&self, epoch: Epoch) -> Committees {
        let mut order = self.active(epoch).into_list();
        order.retain(|validator| !self.rests(*validator, epoch));
        let mut words = self.words(b"attesters", epoch.0, self.reshuffles_until(epoch));
        for position in (1..order.len()).rev() {
            let other = words.next().unwrap_or(0) % (position as u64 + 1);
            order.swap(position, other as usize);
        }
        let first_slot = self.spec.first_slot(epoch).0;
        Committees::new(self.spec.preset, first_slot, self.spec.slots_per_epoch, order, self.validators)
    }

    /// Draws the sync committee of `period`. Each position is drawn independently and uniformly from its candidates, so a validator can get
    /// several positions.
    ///
    /// The specification instead cycles through a shuffled list, and accepts each validator with a probability proportional to its balance.
    /// With equal balances far below the maximum, most validators are skipped in each cycle, and the result is much the same.
    fn draw(&self, period: u64) -> SyncCommittee {
        let drawn_in = period.saturating_sub(1).saturating_mul(self.spec.epochs_per_sync_committee_period);
        let mut words = self.words(b"sync committee", period, 0);
        let size = self.spec.preset.sync_subcommittee_size() as usize;
        let mut positions = Vec::new();
        for subcommittee in SyncCommittee::subcommittees() {
            let candidates = self.candidates(Epoch(drawn_in), subcommittee);
            positions.extend(words.by_ref().take(size).map(|word| candidates.at(word)));
        }
        SyncCommittee::new(positions)
    }

    /// Returns the validators that are eligible for a sync subcommittee. A test may restrict validators to one subcommittee each. If that
    /// leaves no candidate for this subcommittee, all active validators are eligible.
    fn candidates(&self, epoch: Epoch, subcommittee: SubcommitteeIndex) -> Active {
        if let Some(count) = self.drawn {
            return Active::All(count);
        }

        let Some(first) = self.one_subcommittee_from else { return self.active(epoch) };
        let mut candidates = self.active(epoch).into_list();
        candidates
            .retain(|validator| *validator < first || validator.0 % SYNC_SUBCOMMITTEES == subcommittee.0);
        if candidates.is_empty() { self.active(epoch) } else { Active::Some(candidates) }
    }

    /// Returns an endless, deterministic sequence of pseudo-random numbers. Each `purpose` gets its own sequence.
    fn words(
        &self,
        purpose: &'static [u8],
        number: u64,
        reshuffles: u8,
    ) -> impl Iterator<Item = u64> + use<> {
        let seed = self.seed;
        (0_u64..).flat_map(move |counter| {
            let mut hash = Sha256::new();
            hash.update(seed);
            hash.update(purpose);
            hash.update([reshuffles]);
            hash.update(number.to_le_bytes());
            hash.update(counter.to_le_bytes());
            let block: [u8; 32] = hash.finalize().into();
            let word = move |at: usize| {
                let mut bytes = [0; 8];
                bytes.copy_from_slice(&block[8 * at..8 * at + 8]);
                u64::from_le_bytes(bytes)
            };
            (0..4).map(word)
        })
    }
}

/// The validators that are active in an epoch. `All(n)` stands for the indices `0..n`, and `Some` lists the indices. The set is never
/// empty.
enum Active {
    All(u64),
    Some(Vec<ValidatorIndex>),
}

impl Active {
    fn at(&self, word: u64) -> ValidatorIndex {
        match self {
            Active::All(count) => ValidatorIndex(word % count),
            Active::Some(validators) => validators[(word % validators.len() as u64) as usize],
        }
    }

    fn into_list(self) -> Vec<ValidatorIndex> {
        match self {
            Active::All(count) => (0..count).map(ValidatorIndex).collect(),
            Active::Some(validators) => validators,
        }
    }
}

#[cfg(test)]
mod tests;
