//! All that one keeper needs to sign with one key, apart from the batches.

use std::collections::BTreeMap;

use eth::{PublicKeyBytes, Root};
use eth_xmss_vrf::vrf;

use crate::calendar::Calendar;
use crate::derive::Secret;
use crate::manifest::Manifest;
use crate::scheme::PublicKey;
use crate::seeds::Seeds;
use crate::shuffle::leaf_at;
use crate::tree::Tree;

/// Comes from [`Ceremony::take_signing_keys`](crate::Ceremony::take_signing_keys).
pub struct SigningKey {
    pub validator: PublicKeyBytes,
    pub public_key: PublicKey,
    pub calendar: Calendar,
    /// The key's position in its plan.
    pub number: usize,
    pub(crate) me: u8,
    pub(crate) operators: u8,
    pub(crate) leaves: u32,
    pub(crate) statement: Root,
    pub(crate) shuffle: Root,
    pub(crate) seeds: Seeds,
    pub(crate) channel_keys: BTreeMap<u8, Secret>,
    pub(crate) manifest: Manifest,
    pub(crate) upper: Tree,
    /// `None` while a restored keeper computes the tree again.
    pub(crate) vrf: Option<vrf::SecretKey>,
}

impl SigningKey {
    pub(super) fn peers(&self) -> impl Iterator<Item = u8> {
        self.channel_keys.keys().copied()
    }

    /// The position must have a date.
    pub(super) fn leaf_at(&self, position: u32) -> u32 {
        leaf_at(position, self.leaves, &self.shuffle)
    }

    /// Keepers with other seeds or another shuffle never accept each other's messages. The channel key covers the calendar.
    pub(crate) fn tag(&self, ends: [u8; 2], body: &[u8]) -> Option<[u8; 32]> {
        let peer = ends.into_iter().find(|end| *end != self.me)?;
        Some(
            self.channel_keys
                .get(&peer)?
                .derive("signing", &[&ends, &self.statement.0, &self.shuffle.0, body])
                .0,
        )
    }
}
