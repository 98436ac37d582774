//! Tracks which duties were included in the blocks of a real chain.
//!
//! A block identifies validators only by their committee positions. An epoch's duties must therefore be added before the blocks that
//! include them, and fetched during that epoch, because beacon nodes do not serve older ones.

mod beacon_node;

use std::collections::{BTreeMap, BTreeSet};

use eth::{Epoch, Slot, Spec, ValidatorIndex};

pub use beacon::api::block::{Attestation, Block, Committee};
pub use beacon_node::{BeaconNode, EpochDuties};

/// Matches a chain's blocks against its validators' duties, to find out which duties were included.
#[derive(Debug)]
pub struct Inclusion {
    slots_per_epoch: u64,
    duties: BTreeMap<Epoch, EpochDuties>,
    blocks: BTreeMap<Slot, Block>,
    votes: BTreeSet<(Slot, ValidatorIndex)>,
    exits: BTreeSet<ValidatorIndex>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpectedDuty {
    pub validator: ValidatorIndex,
    /// For an attestation, the index of the validator's committee. For a sync committee signature, the validator's position within that
    /// committee. For a block proposal, 0.
    pub position: u64,
    pub is_included: bool,
}

impl Inclusion {
    /// Creates a tracker of which duties the chain's blocks have included. It starts with no duties and no blocks.
    pub fn new(spec: &Spec) -> Inclusion {
        Inclusion {
            slots_per_epoch: spec.slots_per_epoch,
            duties: BTreeMap::new(),
            blocks: BTreeMap::new(),
            votes: BTreeSet::new(),
            exits: BTreeSet::new(),
        }
    }

    pub fn has_duties(&self, epoch: Epoch) -> bool {
        self.duties.contains_key(&epoch)
    }

    /// Adds an epoch's duties, replacing any that were added before, since a reorg may change them.
    pub fn add_duties(&mut self, duties: EpochDuties) {
        self.duties.insert(Epoch(duties.epoch), duties);
    }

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

    /// Drops the tracked blocks and attestations from before `slot`, and the expected duties of earlier epochs. Included exits are not
    /// tracked by slot, and are kept.
    pub fn forget_before(&mut self, slot: Slot) {
        self.duties = self.duties.split_off(&self.epoch_of(slot));
        self.blocks = self.blocks.split_off(&slot);
        self.votes = self.votes.split_off(&(slot, ValidatorIndex(0)));
    }

    /// Returns the block at this slot, if it was recorded with `add_block`.
    pub fn block(&self, slot: Slot) -> Option<&Block> {
        self.blocks.get(&slot)
    }

    /// Returns the slot's proposer duty, if known.
    pub fn proposer(&self, slot: Slot) -> Option<ExpectedDuty> {
        let proposers = &self.duties.get(&self.epoch_of(slot))?.proposers;
        let validator = proposers.iter().find(|duty| duty.slot == slot)?.validator_index;
        let is_included = self.block(slot).is_some_and(|block| block.proposer() == validator);
        Some(ExpectedDuty { validator, position: 0, is_included })
    }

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

    /// Returns the sync committee whose signatures go into this slot's block, in position order. It signs in the previous slot.
    pub fn sync_committee(&self, slot: Slot) -> &[ValidatorIndex] {
        self.duties.get(&self.epoch_of(slot)).map_or(&[], |duties| &duties.sync_committee)
    }

    /// Returns the sync committee signatures expected in this slot's block, in position order. Empty if the slot has no block, since that
    /// is not the committee's fault.
    pub fn sync_signatures(&self, slot: Slot) -> impl Iterator<Item = ExpectedDuty> {
        let bits = self.block(slot).map(Block::sync_bits).unwrap_or_default();
        let members = self.sync_committee(slot).iter().zip(bits);
        (0..).zip(members).map(|(position, (validator, is_included))| ExpectedDuty {
            validator: *validator,
            position,
            is_included,
        })
    }

    /// Returns the members of the slot's payload timeliness committee. Their positions in the committee are not known, because the Beacon
    /// API's duties do not include them.
    pub fn payload_committee(&self, slot: Slot) -> impl Iterator<Item = ValidatorIndex> {
        let duties = self.duties.get(&self.epoch_of(slot)).into_iter();
        let members = duties.flat_map(|duties| &duties.payload_committee);
        members.filter(move |duty| duty.slot == slot).map(|duty| duty.validator_index)
    }

    /// Returns whether the next block builds on the payload that this slot's block committed to. `None` before Gloas, if the slot has no
    /// block, or if there is no next block yet.
    pub fn has_payload(&self, slot: Slot) -> Option<bool> {
        let promised = self.block(slot)?.bid()?.block_hash;
        let (_, next) = self.blocks.range(Slot(slot.0 + 1)..).next()?;
        Some(next.bid()?.parent_block_hash == promised)
    }

    pub fn has_exit(&self, validator: ValidatorIndex) -> bool {
        self.exits.contains(&validator)
    }

    fn epoch_of(&self, slot: Slot) -> Epoch {
        Epoch(slot.0 / self.slots_per_epoch)
    }
}
