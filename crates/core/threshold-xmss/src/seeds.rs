//! One operator's secrets for one key.

use std::collections::BTreeMap;

use eth::Root;
use serde::{Deserialize, Serialize};

use crate::derive::{Secret, hash};
use crate::operators::SeedName;
use crate::scheme::Parameter;

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Seeds {
    pub(crate) masks: BTreeMap<SeedName, Secret>,
    /// All operators have this one.
    pub(crate) vrf: Secret,
    /// The hash of every seed of the masks, by name, and of the VRF seed last.
    pub(crate) hashes: Vec<Root>,
}

impl Seeds {
    /// Draws all seeds of a key. Whoever has them has the key.
    pub(crate) fn draw(operators: u8, mut random: impl FnMut() -> [u8; 32]) -> Seeds {
        let masks = BTreeMap::from_iter(SeedName::all(operators).map(|name| (name, Secret(random()))));
        let vrf = Secret(random());
        Seeds { hashes: masks.values().chain([&vrf]).map(hash_of).collect(), masks, vrf }
    }

    pub(crate) fn of(&self, operator: u8) -> Seeds {
        let mut own = self.clone();
        own.masks.retain(|name, _| name.is_held_by(operator));
        own
    }

    /// Whether these are exactly the operator's seeds, and have the listed hashes.
    pub(crate) fn are_those_of(&self, operator: u8, operators: u8) -> bool {
        let names = Vec::from_iter(SeedName::all(operators));
        let Some((vrf, masks)) = self.hashes.split_last() else { return false };

        let fits = |(name, listed): (&SeedName, &Root)| {
            self.masks.get(name).map(hash_of) == name.is_held_by(operator).then_some(*listed)
        };
        *vrf == hash_of(&self.vrf)
            && masks.len() == names.len()
            && self.masks.keys().all(|name| names.contains(name))
            && names.iter().zip(masks).all(fits)
    }

    /// What all operators compare.
    pub(crate) fn commitment(&self) -> Root {
        hash("seeds", &Vec::from_iter(self.hashes.iter().map(|hash| &hash.0[..])))
    }
}

fn hash_of(seed: &Secret) -> Root {
    hash("seed", &[&seed.0])
}

/// Returns the key of one seed's terms in a batch. Its stream with a leaf's index is the term of all that leaf's masks.
pub(crate) fn term_key(seed: &Secret, parameter: &Parameter, salt: &[u8]) -> Secret {
    seed.derive("mask", &[&parameter.0, salt])
}
