//! Hands complete keys to the signer, and keeps the caches of their VRF trees.

use std::num::NonZeroUsize;

use eth_xmss_vrf::{KeygenOptions, vrf};

use super::Ceremony;
use crate::host::Host;
use crate::record::Outcome;
use crate::scheme::VrfRoot;
use crate::signing::SigningKey;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Handed {
    Whole,
    WithoutVrf,
}

impl<H: Host> Ceremony<H> {
    /// Returns the keys that can sign and have not been returned yet. A key comes again once its VRF tree is restored.
    pub fn take_signing_keys(&mut self) -> Vec<SigningKey> {
        let is_new = |key: &usize| self.record.outcome == Outcome::Complete && !self.handed.contains_key(key);
        let new = Vec::from_iter(self.stocks.keys().copied().filter(is_new));
        new.into_iter().filter_map(|key| self.hand_over(key)).collect()
    }

    fn hand_over(&mut self, number: usize) -> Option<SigningKey> {
        let (record, plan) = (&self.record.keys[number], &self.record.terms.plan);
        let (roots, seeds) = (record.roots?, self.secrets.seeds[number].clone());

        let root = vrf::PublicKey::from_bytes(&roots.vrf_root.0).ok()?;
        let cache = self.host.read_vrf_cache(number);
        let vrf = cache.and_then(|cache| vrf::SecretKey::from_cache_bytes(&seeds.vrf.0, &root, &cache).ok());
        self.handed.insert(number, if vrf.is_some() { Handed::Whole } else { Handed::WithoutVrf });

        let manifest = self.stocks[&number].manifest.clone();
        Some(SigningKey {
            validator: plan.validators[number],
            public_key: roots.public_key,
            calendar: plan.calendar(),
            number,
            me: self.record.me,
            operators: self.record.terms.operators,
            leaves: plan.leaves,
            statement: record.statement()?,
            shuffle: record.passed.as_ref()?.shuffle,
            seeds,
            channel_keys: self.secrets.channel_keys.clone(),
            upper: manifest.tree(),
            manifest,
            vrf,
        })
    }

    /// Computes one VRF tree whose cache is lost. Returns false if there is none.
    pub(super) fn restore_vrf_tree(&mut self) -> Result<bool, H::Error> {
        let Some(key) = self.handed.iter().find_map(|(key, it)| (*it == Handed::WithoutVrf).then_some(*key))
        else {
            return Ok(false);
        };

        self.compute_vrf_tree(key)?;
        self.handed.remove(&key);
        Ok(true)
    }

    pub(super) fn compute_vrf_tree(&mut self, key: usize) -> Result<VrfRoot, H::Error> {
        let plan = &self.record.terms.plan;
        let slots = plan.vrf_first_slot..=plan.vrf_first_slot + (plan.vrf_slots - 1);

        // The other cores are for the duties and the beacon node.
        let options = KeygenOptions::new().with_threads(NonZeroUsize::MIN);
        let vrf = vrf::SecretKey::from_seed_with_options(&self.secrets.seeds[key].vrf.0, slots, options)
            .expect("the plan has slots");

        self.host.write_vrf_cache(key, &vrf.cache_to_bytes())?;
        Ok(VrfRoot(vrf.public_key().to_bytes()))
    }
}
