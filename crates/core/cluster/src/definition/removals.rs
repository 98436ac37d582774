//! Counts how often validators have been removed from a cluster, and how often existing keys have been imported into it.
//!
//! The format has no field for the counts, so they follow the UUID, as in `UUID#removals=2#imports=1`. The lock's signatures cover them
//! there.

use std::collections::BTreeSet;

use super::{Addresses, Definition};

const REMOVALS: &str = "#removals=";
const IMPORTS: &str = "#imports=";

impl Definition {
    pub fn removals(&self) -> u32 {
        split_count(split_count(&self.uuid, IMPORTS).0, REMOVALS).1
    }

    pub fn imports(&self) -> u32 {
        split_count(&self.uuid, IMPORTS).1
    }

    pub fn original_uuid(&self) -> &str {
        split_count(split_count(&self.uuid, IMPORTS).0, REMOVALS).0
    }

    /// Removes the validators at these positions, which must exist. The caller has to compute the hashes again.
    pub fn remove_validators(&mut self, positions: &BTreeSet<usize>) {
        if let Addresses::Each(all) = &mut self.addresses {
            let staying = all.drain(..).enumerate().filter(|(position, _)| !positions.contains(position));
            *all = staying.map(|(_, addresses)| addresses).collect();
        }
        self.validator_count -= positions.len() as u64;

        self.set_counts(self.removals().saturating_add(1), self.imports());
    }

    /// Records that the latest validators have existing keys. The caller has to compute the hashes again.
    pub fn count_import(&mut self) {
        self.set_counts(self.removals(), self.imports().saturating_add(1));
    }

    fn set_counts(&mut self, removals: u32, imports: u32) {
        let mut uuid = self.original_uuid().to_owned();
        for (marker, count) in [(REMOVALS, removals), (IMPORTS, imports)] {
            if count > 0 {
                uuid = format!("{uuid}{marker}{count}");
            }
        }
        self.uuid = uuid;
    }
}

fn split_count<'a>(text: &'a str, marker: &str) -> (&'a str, u32) {
    let split = text.rsplit_once(marker);
    split.and_then(|(rest, count)| Some((rest, count.parse().ok()?))).unwrap_or((text, 0))
}
