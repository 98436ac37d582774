//! Remembers accepted messages in order to recognise duplicates, since every node of a cluster submits the same messages.

use std::collections::{BTreeMap, BTreeSet};

use eth::{Root, Slot};
use sha2::{Digest, Sha256};

/// Hashes of the messages that the chain has accepted, by slot. They are used to recognise duplicates, since every node of a cluster
/// submits the same messages.
#[derive(Debug, Default)]
pub(crate) struct Known {
    fingerprints: BTreeMap<Slot, BTreeSet<Root>>,
}

impl Known {
    pub(crate) fn contains(&self, slot: Slot, fingerprint: &Root) -> bool {
        self.fingerprints.get(&slot).is_some_and(|known| known.contains(fingerprint))
    }

    pub(crate) fn insert(&mut self, slot: Slot, fingerprint: Root) {
        self.fingerprints.entry(slot).or_default().insert(fingerprint);
    }

    pub(crate) fn forget_before(&mut self, slot: Slot) {
        self.fingerprints = self.fingerprints.split_off(&slot);
    }
}

/// Hashes the SSZ encoding of a signed message, including its signatures. The hash is used to recognise duplicate submissions.
pub(crate) fn fingerprint(ssz: &[u8]) -> Root {
    Root(Sha256::digest(ssz).into())
}
