//! The interface between the ledger and its durable storage, which keeps I/O out of this crate.

mod memory;

use cluster::GroupKey;
use eth::Root;

use crate::{Floor, Handover, HandoverChange, Record, StoreError};

pub use memory::{Fault, MemoryStore};

/// The storage for a ledger's records. The `custody` crate implements it with SQLite, and [`MemoryStore`] implements it in memory.
///
/// A store belongs to one network. While a store is open, it has exclusive access to its data.
pub trait Store {
    /// Returns all stored validators and records. Everything that is returned is durable.
    ///
    /// # Errors
    /// The stored data cannot be read, or is damaged.
    fn load(&mut self) -> Result<Contents, StoreError>;

    /// Makes the whole batch durable with one write and one sync. Once this method returns `Ok`, the batch survives a power loss.
    ///
    /// # Errors
    /// The disk fails. The batch has then reached the disk either completely or not at all. The ledger grants nothing, and does not use
    /// this store again.
    fn commit(&mut self, batch: &Batch) -> Result<(), StoreError>;

    /// Stores each validator's *floor*, its lower bound for signing: a source epoch, a target epoch and a block slot. Then deletes the
    /// records that are no longer needed, because the slashing DB permits nothing below that bound.
    ///
    /// A block is deleted if its slot is below the floor's slot. An attestation is deleted if its target is below the floor's target and
    /// its source is at most the floor's source.
    ///
    /// This method is called only while no duty is waiting for the slashing DB. So the store may also do slow maintenance.
    ///
    /// # Errors
    /// The disk fails. The slashing DB is then closed as after a failed [`commit`](Store::commit).
    fn compact(&mut self, floors: &[(GroupKey, Floor)]) -> Result<(), StoreError>;
}

/// Everything in a store, as loaded when the ledger is opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contents {
    /// The genesis validators root, which identifies the network.
    pub genesis_validators_root: Root,
    /// Every validator with its lower bound for signing: the attestation epochs and block slot below which it signs nothing new.
    pub validators: Vec<(GroupKey, Floor)>,
    /// Every recorded attestation and block with its validator, in the order in which they were written to the store.
    pub records: Vec<(GroupKey, Record)>,
    /// The last epoch in which this node's key shares may sign, before new shares take over. `None` if the shares have no expiry.
    pub handover: Option<Handover>,
}

/// The changes that one commit writes to the slashing protection database.
///
/// Each entry in `floors` overwrites a validator's stored lower bound for signing. The caller never passes a bound below the stored one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// The validators to add. They start with an empty history.
    pub validators: Vec<GroupKey>,
    /// New lower bounds on the attestation epochs and block slot that a validator may sign. Only for validators that are already in the
    /// database.
    pub floors: Vec<(GroupKey, Floor)>,
    /// The attestations and blocks to add to the validators' signing histories. Only for validators that are already in the database.
    pub records: Vec<(GroupKey, Record)>,
    /// Sets or removes the key shares' expiry epoch, after which the slashing DB refuses all signing. `None` leaves that epoch as it is.
    pub handover: Option<HandoverChange>,
}

impl Batch {
    /// Whether there is nothing to write.
    pub fn is_empty(&self) -> bool {
        let Batch { validators, floors, records, handover } = self;
        validators.is_empty() && floors.is_empty() && records.is_empty() && handover.is_none()
    }
}
