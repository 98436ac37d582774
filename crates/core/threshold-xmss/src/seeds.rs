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

    /// Takes what each operator has drawn for this one.
    pub(crate) fn assemble(drawn: impl Iterator<Item = Drawn>) -> Seeds {
        let (mut masks, mut hashes, mut vrf) = (BTreeMap::new(), BTreeMap::new(), None);
        for part in drawn {
            masks.extend(part.masks);
            hashes.extend(part.hashes);
            vrf = vrf.or(part.vrf);
        }

        let vrf = vrf.expect("operator 0 draws it");
        Seeds { hashes: hashes.into_values().chain([hash_of(&vrf)]).collect(), masks, vrf }
    }

    /// What all operators compare.
    pub(crate) fn commitment(&self) -> Root {
        hash("seeds", &Vec::from_iter(self.hashes.iter().map(|hash| &hash.0[..])))
    }
}

/// The seeds that one operator draws as their first holder, as far as another may know them.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Drawn {
    masks: BTreeMap<SeedName, Secret>,
    hashes: BTreeMap<SeedName, Root>,
    /// From operator 0.
    vrf: Option<Secret>,
}

impl Drawn {
    /// The source gives only seeds that the sender holds anyway.
    pub(crate) fn new(
        source: &Secret,
        parameter: &Parameter,
        [sender, receiver]: [u8; 2],
        operators: u8,
    ) -> Drawn {
        let names = SeedName::all(operators).filter(|name| name.first_holder() == sender);
        let mut masks = BTreeMap::from_iter(
            names.map(|name| (name, source.derive("draw", &[&parameter.0, &name.to_bytes()]))),
        );

        let hashes = masks.iter().map(|(name, seed)| (*name, hash_of(seed))).collect();
        masks.retain(|name, _| name.is_held_by(receiver));
        Drawn { masks, hashes, vrf: (sender == 0).then(|| source.derive("draw vrf", &[&parameter.0])) }
    }

    pub(crate) fn is_from(&self, [sender, receiver]: [u8; 2], operators: u8) -> bool {
        let names = || SeedName::all(operators).filter(|name| name.first_holder() == sender);
        self.vrf.is_some() == (sender == 0)
            && self.hashes.keys().copied().eq(names())
            && self.masks.keys().copied().eq(names().filter(|name| name.is_held_by(receiver)))
            && self.masks.iter().all(|(name, seed)| self.hashes[name] == hash_of(seed))
    }
}

fn hash_of(seed: &Secret) -> Root {
    hash("seed", &[&seed.0])
}

/// Returns the key of one seed's terms in a batch. Its stream with a leaf's index is the term of all that leaf's masks.
pub(crate) fn term_key(seed: &Secret, parameter: &Parameter, salt: &[u8]) -> Secret {
    seed.derive("mask", &[&parameter.0, salt])
}
