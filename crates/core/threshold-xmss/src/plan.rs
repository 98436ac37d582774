//! Which keys a ceremony makes. Every operator approves this.

use std::collections::{BTreeMap, BTreeSet};

use eth::{Address, PublicKeyBytes, Root};
use serde::{Deserialize, Serialize};

use crate::batch::{BATCH_BYTES, BATCH_LEAVES};
use crate::calendar::{Calendar, FIRST_POSITION, Rate};
use crate::derive::hash;
use crate::manifest::MAX_LEAVES;
use crate::operators::{MAX_OPERATORS, MIN_JOINT_OPERATORS, MIN_OPERATORS};
use crate::scheme::{Parameter, cut};

/// The most keys of one ceremony. Each VRF tree takes every operator half a minute.
pub const MAX_VALIDATORS: usize = 64;

/// The slots of a VRF tree: 12.8 years on mainnet.
pub const VRF_SLOTS: u32 = 1 << 25;

/// The leaves of the coin and the audit.
const SPENT_LEAVES: u32 = FIRST_POSITION + 1;
const MIN_LEAVES: u32 = 512;

/// Unit tests audit few leaves, and make few.
const FEWEST_LEAVES: u32 = if cfg!(test) { 32 } else { MIN_LEAVES };

/// The epochs of a year on mainnet.
const YEAR: u64 = 82_125;

/// How often a key can sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Size {
    /// Once in 16 epochs, which suits a validator outside the core.
    Small,
    /// Nine times in eight epochs: an attestation in each, and the proposals.
    Core,
    /// Three times in two epochs, which adds payload votes.
    PayloadVotes,
    /// 32 times an epoch, for a chain on which a few validators propose all blocks.
    TestNetwork,
}

impl Size {
    pub fn rate(self) -> Rate {
        let (positions, epochs) = match self {
            Size::Small => (1, 16),
            Size::Core => (9, 8),
            Size::PayloadVotes => (3, 2),
            Size::TestNetwork => (32, 1),
        };
        Rate { positions, epochs }
    }

    /// The leaves of a default key, including its reserve, and the epochs that it lasts.
    fn default_key(self) -> (u64, u64) {
        match self {
            Size::Small => (16_384, 2 * YEAR),
            Size::Core => (280_000, 3 * YEAR),
            Size::PayloadVotes => (372_000, 3 * YEAR),
            Size::TestNetwork => (8_192, 256),
        }
    }

    pub fn default_epochs(self) -> u64 {
        self.default_key().1
    }

    pub fn leaves_for(self, epochs: u64) -> u32 {
        let (leaves, in_epochs) = self.default_key();
        let with_reserve = leaves.saturating_mul(epochs).div_ceil(in_epochs);
        let without = self.rate().positions_in(epochs).saturating_add(SPENT_LEAVES.into());

        let needed = with_reserve.max(without).min(u64::from(u32::MAX / 2)) as u32;
        needed.next_multiple_of(BATCH_LEAVES).max(MIN_LEAVES)
    }

    /// For how many epochs a key with these leaves can sign this often.
    pub fn epochs_of(self, leaves: u32) -> u64 {
        let ((all, in_epochs), rate) = (self.default_key(), self.rate());
        let at_rate = u64::from(leaves.saturating_sub(SPENT_LEAVES)) * rate.epochs / rate.positions;
        at_rate.min(u64::from(leaves) * in_epochs / all)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// The operator who makes the keys, and so sees them. Without one, the operators make them together.
    pub dealer: Option<u8>,
    /// The BLS keys of the validators. They need not be in the cluster lock.
    pub validators: Vec<PublicKeyBytes>,
    /// The validators that are not in the lock, and that the cluster runs from Izar on. Each has its fee recipient.
    pub joining: BTreeMap<PublicKeyBytes, Address>,
    pub size: Size,
    pub leaves: u32,
    /// The date of each key's first position.
    pub first_epoch: u32,
    pub vrf_first_slot: u32,
    pub vrf_slots: u32,
}

impl Plan {
    /// # Errors
    /// The plan exceeds a limit, as the text says.
    pub fn check(&self, operators: usize) -> Result<(), String> {
        let is_distinct = BTreeSet::from_iter(&self.validators).len() == self.validators.len();
        let has_slots = (1..=VRF_SLOTS).contains(&self.vrf_slots)
            && self.vrf_first_slot.checked_add(self.vrf_slots).is_some();

        if !(MIN_OPERATORS..=MAX_OPERATORS).contains(&operators) {
            Err(format!(
                "post-quantum keys need {MIN_OPERATORS} to {MAX_OPERATORS} operators, because each further one multiplies the seeds and \
                 the traffic of every signature"
            ))
        } else if !(1..=MAX_VALIDATORS).contains(&self.validators.len()) || !is_distinct {
            Err(format!(
                "a suggestion can make post-quantum keys for 1 to {MAX_VALIDATORS} different validators"
            ))
        } else if self.dealer.is_none() && operators < MIN_JOINT_OPERATORS {
            Err("two operators cannot make post-quantum keys without a dealer: add --dealer".to_owned())
        } else if self.dealer.is_none() && self.all_leaves() > MAX_LEAVES.into() {
            Err(format!(
                "without a dealer, a suggestion can make up to {MAX_LEAVES} leaves, which take weeks: choose fewer validators"
            ))
        } else if !(FEWEST_LEAVES..=MAX_LEAVES).contains(&self.leaves)
            || !self.leaves.is_multiple_of(BATCH_LEAVES)
        {
            Err(format!(
                "a post-quantum key can have {MIN_LEAVES} to {MAX_LEAVES} leaves: choose a shorter lifetime"
            ))
        } else if self.joining.keys().any(|key| !self.validators.contains(key)) {
            Err("a joining validator gets no key".to_owned())
        } else if self.dealer.is_some_and(|dealer| usize::from(dealer) >= operators) || !has_slots {
            Err("its dealer or its range of slots does not exist".to_owned())
        } else {
            Ok(())
        }
    }

    /// The same for every key of the plan.
    pub fn calendar(&self) -> Calendar {
        let rate = self.size.rate();
        let positions = rate.positions_in(self.size.epochs_of(self.leaves)) as u32;
        Calendar { first_epoch: self.first_epoch.into(), positions, rate }
    }

    pub(crate) fn batches(&self) -> u32 {
        self.leaves / BATCH_LEAVES
    }

    pub fn all_leaves(&self) -> u64 {
        self.validators.len() as u64 * u64::from(self.leaves)
    }

    /// What each operator stores for all keys of the plan.
    pub fn stock_bytes(&self) -> u64 {
        self.validators.len() as u64 * u64::from(self.batches()) * BATCH_BYTES as u64
    }
}

/// A plan in one cluster. Keepers with different terms never pair.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Terms {
    /// The hash of the suggestion, which covers the cluster lock.
    pub id: Root,
    /// The execution layer's chain ID.
    pub chain_id: u64,
    pub operators: u8,
    pub plan: Plan,
}

impl Terms {
    pub(crate) fn hash(&self) -> Root {
        let Plan { dealer, validators, joining, size, leaves, first_epoch, vrf_first_slot, vrf_slots } =
            &self.plan;
        let numbers = [leaves, first_epoch, vrf_first_slot, vrf_slots].map(|number| number.to_be_bytes());
        let keys = Vec::from_iter(validators.iter().flat_map(|key| key.0));
        let joining =
            Vec::from_iter(joining.iter().flat_map(|(key, recipient)| key.0.into_iter().chain(recipient.0)));

        let bytes = [self.operators, dealer.unwrap_or(u8::MAX), *size as u8];
        hash(
            "terms",
            &[&self.id.0, &self.chain_id.to_be_bytes(), &bytes, numbers.as_flattened(), &keys, &joining],
        )
    }

    /// P commits to the chain and the validator, so a stock has one proof of possession. `pairing` has every keeper's nonce.
    pub(crate) fn parameter(&self, key: usize, pairing: &Root) -> Parameter {
        let parts = [&self.chain_id.to_be_bytes(), &self.plan.validators[key].0[..], &pairing.0];
        Parameter(cut(&hash("parameter", &parts).0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_lasts_as_long_as_it_was_planned_and_a_small_one_ends_soon_in_the_core() {
        for (size, leaves) in [(Size::Small, 16_384), (Size::Core, 280_000), (Size::PayloadVotes, 372_000)] {
            let epochs = size.default_epochs();
            assert_eq!((size.leaves_for(epochs), size.epochs_of(leaves)), (leaves, epochs));
        }
        assert_eq!(Size::Core.epochs_of(16_384) / 225, 63);
        assert_eq!((Size::Core.leaves_for(1), Size::Core.epochs_of(512)), (512, 226));
    }

    #[test]
    fn a_calendar_lasts_as_planned_and_dates_no_leaf_that_the_key_lacks() {
        for size in [Size::Small, Size::Core, Size::PayloadVotes, Size::TestNetwork] {
            for epochs in [1, 7, 40, 999, size.default_epochs()] {
                let leaves = size.leaves_for(epochs);
                let calendar =
                    Plan { size, leaves, first_epoch: 5, ..crate::tests::terms(4, 1).plan }.calendar();

                assert!(calendar.end() >= 5 + epochs, "{size:?} for {epochs}");
                assert!(calendar.positions + SPENT_LEAVES <= leaves, "{size:?} for {epochs}");
            }
        }
    }
}
