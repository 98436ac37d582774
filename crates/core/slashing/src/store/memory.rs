//! An in-memory store for the slashing DB, used by tests and the simulator. It can simulate failed writes, failed syncs, and a power loss
//! that drops unsynced data.

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::Root;

use crate::{Batch, Contents, Floor, Handover, HandoverChange, Record, Signable, Store, StoreError};

/// A simulated disk. Synced data survives a crash; unsynced data may or may not.
#[derive(Clone, Debug)]
pub struct MemoryStore {
    genesis_validators_root: Root,
    synced: Vec<Batch>,
    unsynced: Vec<Batch>,
    next_fault: Option<Fault>,
    commits: usize,
}

/// A simulated disk failure to inject into the next commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The commit returns an error and writes nothing, as on a full or read-only disk.
    Write,
    /// The write succeeds but the sync fails, so a crash may lose the batch.
    Sync,
}

impl MemoryStore {
    /// Creates an empty store for the given network.
    pub fn new(genesis_validators_root: Root) -> MemoryStore {
        MemoryStore {
            genesis_validators_root,
            synced: vec![],
            unsynced: vec![],
            next_fault: None,
            commits: 0,
        }
    }

    /// Makes the next commit or compaction fail.
    pub fn fail_next(&mut self, fault: Fault) {
        self.next_fault = Some(fault);
    }

    /// Returns the number of successful commits. Each commit is one write and one sync.
    pub fn commits(&self) -> usize {
        self.commits
    }

    /// Whether a record with this signing root would survive a power loss.
    pub fn is_durable(&self, key: &GroupKey, signing_root: Root) -> bool {
        let is_wanted_record = |(validator, record): &(GroupKey, Record)| {
            validator == key && record.signing_root == Some(signing_root)
        };
        self.synced.iter().rev().any(|batch| batch.records.iter().any(is_wanted_record))
    }

    /// Simulates a power loss. If `keeps_unsynced` is true, all unsynced writes survive. Otherwise they are all lost.
    pub fn crash(self, keeps_unsynced: bool) -> MemoryStore {
        let survivors = if keeps_unsynced { self.unsynced() } else { 0 };
        self.crash_after(survivors)
    }

    /// Simulates a power loss. The first `survivors` unsynced writes are kept, and the others are lost.
    pub fn crash_after(mut self, survivors: usize) -> MemoryStore {
        let unsynced = std::mem::take(&mut self.unsynced);
        self.synced.extend(unsynced.into_iter().take(survivors));
        self.next_fault = None;
        self
    }

    /// Returns how many writes to the store (one per `Batch`) have not been synced to the simulated disk.
    pub fn unsynced(&self) -> usize {
        self.unsynced.len()
    }

    fn contents(&self) -> Contents {
        let mut validators = BTreeMap::new();
        let mut records = vec![];
        for batch in &self.synced {
            validators.extend(batch.validators.iter().map(|key| (*key, Floor::default())));
            validators.extend(batch.floors.iter().copied());
            records.extend(batch.records.iter().copied());
        }
        Contents {
            genesis_validators_root: self.genesis_validators_root,
            validators: validators.into_iter().collect(),
            records,
            handover: self.handover(),
        }
    }

    fn handover(&self) -> Option<Handover> {
        match self.synced.iter().rev().find_map(|batch| batch.handover) {
            Some(HandoverChange::Promised(handover)) => Some(handover),
            Some(HandoverChange::Withdrawn) | None => None,
        }
    }
}

impl Store for MemoryStore {
    fn load(&mut self) -> Result<Contents, StoreError> {
        Ok(self.contents())
    }

    fn commit(&mut self, batch: &Batch) -> Result<(), StoreError> {
        match self.next_fault.take() {
            Some(Fault::Write) => Err(StoreError::new("no space left on the simulated disk")),
            Some(Fault::Sync) => {
                self.unsynced.push(batch.clone());
                Err(StoreError::new("the simulated disk could not be synced"))
            }
            None => {
                self.synced.push(batch.clone());
                self.commits += 1;
                Ok(())
            }
        }
    }

    fn compact(&mut self, floors: &[(GroupKey, Floor)]) -> Result<(), StoreError> {
        if self.next_fault.take().is_some() {
            return Err(StoreError::new("the simulated disk could not be compacted"));
        }
        let Contents { validators, records, handover, .. } = self.contents();
        let mut floor_of: BTreeMap<_, _> = validators.into_iter().collect();
        floor_of.extend(floors.iter().copied());
        let is_kept = |(key, record): &(GroupKey, Record)| {
            floor_of.get(key).is_none_or(|floor| !is_below(record, floor))
        };
        self.synced = vec![Batch {
            validators: floor_of.keys().copied().collect(),
            records: records.into_iter().filter(is_kept).collect(),
            floors: floor_of.into_iter().collect(),
            handover: handover.map(HandoverChange::Promised),
        }];
        Ok(())
    }
}

/// Whether `record` is below `floor`, the validator's lower bound for signing. That bound already blocks every message that conflicts with
/// such a record, so compaction deletes the record.
///
/// A record with exactly the bound's target epoch or slot stays. Its signing root lets the slashing DB allow a repeat of that message.
fn is_below(record: &Record, floor: &Floor) -> bool {
    match record.what {
        Signable::Attestation { source, target } => {
            floor.vote.is_some_and(|limit| source <= limit.source && target < limit.target)
        }
        Signable::Block { slot } => floor.block.is_some_and(|limit| slot < limit),
    }
}
