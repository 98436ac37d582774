//! Which duties the blocks of a real chain include.
//!
//! A block names no validators, only positions in committees. So an epoch's duties have to be added before the blocks
//! that include them, and fetched while the epoch runs: beacon nodes do not answer for older ones.

mod beacon_node;

use std::collections::{BTreeMap, BTreeSet};

use eth::{Epoch, Slot, Spec, ValidatorIndex};

pub use beacon::api::block::{Attestation, Block, Committee};
pub use beacon_node::{BeaconNode, EpochDuties};

/// The duties of a chain's validators and the blocks that include them.
#[derive(Debug)]
pub struct Inclusion {
    slots_per_epoch: u64,
    duties: BTreeMap<Epoch, EpochDuties>,
    blocks: BTreeMap<Slot, Block>,
    votes: BTreeSet<(Slot, ValidatorIndex)>,
    exits: BTreeSet<ValidatorIndex>,
}

/// A duty that a block can include.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpectedDuty {
    /// The validator that has the duty.
    pub validator: ValidatorIndex,
    /// The committee of an attester, or the position in the sync committee; 0 for a proposer.
    pub position: u64,
    /// Whether a block includes it.
    pub is_included: bool,
}

impl Inclusion {
    /// No duties and no blocks.
    pub fn new(spec: &Spec) -> Inclusion {
        Inclusion {
            slots_per_epoch: spec.slots_per_epoch,
            duties: BTreeMap::new(),
            blocks: BTreeMap::new(),
            votes: BTreeSet::new(),
            exits: BTreeSet::new(),
        }
    }

    /// Whether the duties of an epoch are known.
    pub fn has_duties(&self, epoch: Epoch) -> bool {
        self.duties.contains_key(&epoch)
    }

    /// Adds an epoch's duties. Later ones replace earlier ones, since a reorg may change them.
    pub fn add_duties(&mut self, duties: EpochDuties) {
        self.duties.insert(Epoch(duties.epoch), duties);
    }

    /// Adds a block.
    pub fn add_block(&mut self, block: Block) {
        for attestation in block.attestations() {
            let slot = attestation.slot();
            let duties = self.duties.get(&self.epoch_of(slot));
            let voters = duties.and_then(|duties| attestation.voters(&duties.committees)).unwrap_or_default();
            self.votes.extend(voters.into_iter().map(|voter| (slot, voter)));
        }
        self.exits.extend(block.exits());
        self.blocks.insert(block.slot(), block);
    }

    /// Drops everything before a slot, except exits.
    pub fn forget_before(&mut self, slot: Slot) {
        self.duties = self.duties.split_off(&self.epoch_of(slot));
        self.blocks = self.blocks.split_off(&slot);
        self.votes = self.votes.split_off(&(slot, ValidatorIndex(0)));
    }

    /// The block of a slot.
    pub fn block(&self, slot: Slot) -> Option<&Block> {
        self.blocks.get(&slot)
    }

    /// The duty to propose the block of a slot.
    pub fn proposer(&self, slot: Slot) -> Option<ExpectedDuty> {
        let proposers = &self.duties.get(&self.epoch_of(slot))?.proposers;
        let validator = proposers.iter().find(|duty| duty.slot == slot)?.validator_index;
        let is_included = self.block(slot).is_some_and(|block| block.proposer() == validator);
        Some(ExpectedDuty { validator, position: 0, is_included })
    }

    /// The duties to attest in a slot.
    pub fn attesters(&self, slot: Slot) -> impl Iterator<Item = ExpectedDuty> {
        let committees =
            self.duties.get(&self.epoch_of(slot)).into_iter().flat_map(|duties| &duties.committees);
        committees.filter(move |committee| committee.slot == slot).flat_map(move |committee| {
            committee.validators.iter().map(move |validator| ExpectedDuty {
                validator: *validator,
                position: committee.index.0,
                is_included: self.votes.contains(&(slot, *validator)),
            })
        })
    }

    /// The sync committee whose signatures the block of a slot includes, by position. It signs in the slot before.
    pub fn sync_committee(&self, slot: Slot) -> &[ValidatorIndex] {
        self.duties.get(&self.epoch_of(slot)).map_or(&[], |duties| &duties.sync_committee)
    }

    /// The sync committee signatures that the block of a slot can include, by position. Without a block there are none:
    /// that is not the committee's fault.
    pub fn sync_signatures(&self, slot: Slot) -> impl Iterator<Item = ExpectedDuty> {
        let bits = self.block(slot).map(Block::sync_bits).unwrap_or_default();
        let members = self.sync_committee(slot).iter().zip(bits);
        (0..).zip(members).map(|(position, (validator, is_included))| ExpectedDuty {
            validator: *validator,
            position,
            is_included,
        })
    }

    /// Who votes on the payload of a slot's block. Their positions in the committee are not known.
    pub fn payload_committee(&self, slot: Slot) -> impl Iterator<Item = ValidatorIndex> {
        let duties = self.duties.get(&self.epoch_of(slot)).into_iter();
        let members = duties.flat_map(|duties| &duties.payload_committee);
        members.filter(move |duty| duty.slot == slot).map(|duty| duty.validator_index)
    }

    /// Whether the next block builds on the payload that the block of a slot promised. None before Gloas, without such a
    /// block, and while there is no next one.
    pub fn has_payload(&self, slot: Slot) -> Option<bool> {
        let promised = self.block(slot)?.bid()?.block_hash;
        let (_, next) = self.blocks.range(Slot(slot.0 + 1)..).next()?;
        Some(next.bid()?.parent_block_hash == promised)
    }

    /// Whether a block includes a validator's exit.
    pub fn has_exit(&self, validator: ValidatorIndex) -> bool {
        self.exits.contains(&validator)
    }

    fn epoch_of(&self, slot: Slot) -> Epoch {
        Epoch(slot.0 / self.slots_per_epoch)
    }
}
