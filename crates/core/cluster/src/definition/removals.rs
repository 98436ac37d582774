//! Removes validators from a definition, and counts how often that has happened.
//!
//! The format has no field for the count, so it follows the UUID, as in `UUID#removals=2`. The lock's signatures cover it there.

use std::collections::BTreeSet;

use super::{Addresses, Definition};

const MARKER: &str = "#removals=";

impl Definition {
    /// Returns how many changes have removed validators from this cluster.
    pub fn removals(&self) -> u32 {
        self.split_uuid().1
    }

    /// Returns the UUID with which the cluster was created.
    pub fn original_uuid(&self) -> &str {
        self.split_uuid().0
    }

    /// Removes the validators at these positions, which must exist. The caller has to compute the hashes again.
    pub fn remove_validators(&mut self, positions: &BTreeSet<usize>) {
        if let Addresses::Each(all) = &mut self.addresses {
            let staying = all.drain(..).enumerate().filter(|(position, _)| !positions.contains(position));
            *all = staying.map(|(_, addresses)| addresses).collect();
        }
        self.validator_count -= positions.len() as u64;

        let (uuid, removals) = self.split_uuid();
        self.uuid = format!("{uuid}{MARKER}{}", removals.saturating_add(1));
    }

    fn split_uuid(&self) -> (&str, u32) {
        let split = self.uuid.rsplit_once(MARKER);
        split.and_then(|(uuid, count)| Some((uuid, count.parse().ok()?))).unwrap_or((&self.uuid, 0))
    }
}
