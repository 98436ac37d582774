//! Finds the operators who have approved each exit that was suggested with `phalanx suggest exit`. An operator's approval also signs the
//! exit with that operator's key share.
//!
//! The node's duty engine, which tracks all other partial exits, never sees these signatures. So `phalanx exit list` uses this module to
//! read the approvals from the data directory.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::Epoch;
use reconfiguration::{Id, State};
use store::clock::unix_now;

use super::pending_changes::PendingChanges;
use crate::arguments::NodeFiles;

pub(in crate::command) struct SuggestedExit {
    pub(in crate::command) id: Id,
    pub(in crate::command) epoch: Epoch,
    pub(in crate::command) shares: BTreeSet<u8>,
}

/// Returns the exits proposed with `phalanx suggest exit`, by validator, with the operators who have approved each. If several proposals
/// cover a validator, picks the one that the most operators have approved.
pub(in crate::command) fn suggested_exits(
    node: &NodeFiles,
) -> anyhow::Result<BTreeMap<GroupKey, SuggestedExit>> {
    let pending_changes = PendingChanges::open(node)?;
    let mut entries = pending_changes.pool().entries();
    entries.retain(|entry| matches!(entry.state(unix_now()), State::Open | State::Agreed | State::Done));
    entries.retain(|entry| !entry.approved().is_empty());
    entries.sort_by_key(|entry| entry.approved().len());
    let mut exits = BTreeMap::new();
    for entry in entries {
        let shares: BTreeSet<u8> = entry.approved().iter().map(|operator| operator.0 + 1).collect();
        for (key, exit) in entry.content().exits(&pending_changes.lock) {
            exits.insert(key, SuggestedExit { id: entry.id, epoch: exit.epoch, shares: shares.clone() });
        }
    }
    Ok(exits)
}
