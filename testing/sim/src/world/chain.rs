//! The beacon chain: duties, blocks and attestation data.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use duty::{Assignment, EpochDuties, Head, ProposerSlot, Signed, SyncMember};
use eth::containers::minimal::fulu::{BlindedBeaconBlock, BlockContents};
use eth::{
    Address, AttestationData, AttesterDuty, Checkpoint, CommitteeIndex, Epoch, Fork, Proposal, Root,
    SignatureBytes, Slot, Spec, SubcommitteeIndex, SyncAggregatorSelectionData, ValidatorIndex,
};

use super::Settings;
use super::beacon::{Beacon, Builds};
use super::cryptography::Cryptography;
use super::fake::{hash, key};

pub use super::beacon::FEE_RECIPIENT;

pub(super) const BUILDER: Address = Address([6; 20]);

#[derive(Clone, Debug)]
pub struct Chain {
    pub(super) spec: Spec,
    cryptography: Cryptography,
    validators: u8,
    propose_every: u64,
    committee_length: u64,
    sync_members: u8,
    sync_period: u64,
    /// The shuffling from an epoch on. A reorganisation changes it.
    shufflings: BTreeMap<Epoch, u64>,
    pub(super) graffiti: [u8; 32],
    /// Exited validators. They stay in the sync committee.
    pub exited: BTreeSet<u8>,
    /// The last epoch that is justified, if justification has stopped.
    pub last_justified: Option<Epoch>,
    /// The slots in which the valid chain has no block.
    pub empty_slots: BTreeSet<Slot>,
    /// Further slots in which the cluster proposes. Nodes learn them only if they are set two epochs ahead.
    pub given_blocks: BTreeSet<Slot>,
    pub invalid_fork: Option<InvalidFork>,
}

/// A fork that begins with an invalid block, and has a block in every slot.
#[derive(Clone, Copy, Debug)]
pub struct InvalidFork {
    /// The slot of the invalid block.
    pub from: Slot,
    /// Whether it goes on justifying epochs while the valid chain does not, and so gets a later source.
    pub justifies: bool,
}

impl Chain {
    pub fn new(spec: Spec, settings: &Settings, cryptography: Cryptography) -> Chain {
        let Settings { validators, propose_every, committee_length, sync_members, sync_period, .. } =
            *settings;
        Chain {
            spec,
            cryptography,
            validators,
            propose_every,
            committee_length,
            sync_members,
            sync_period,
            shufflings: BTreeMap::new(),
            graffiti: [0; 32],
            exited: BTreeSet::new(),
            last_justified: None,
            empty_slots: BTreeSet::new(),
            given_blocks: BTreeSet::new(),
            invalid_fork: None,
        }
    }

    pub(super) fn seen_by(&self, beacon: &Beacon) -> Chain {
        let mut chain = self.clone();
        if let Some(shuffling) = beacon.shuffling {
            chain.reorganise(Epoch(0), shuffling);
        }
        chain
    }

    pub(super) fn tip(&self, slot: Slot, beacon: &Beacon) -> (Slot, u8) {
        self.latest_block(beacon.head_slot(slot), if beacon.is_misled { INVALID } else { beacon.head })
    }

    pub(super) fn latest_block(&self, slot: Slot, branch: u8) -> (Slot, u8) {
        if branch == INVALID && self.invalid_fork.is_some_and(|fork| fork.from <= slot) {
            return (slot, INVALID);
        }
        let filled = (0..=slot.0).rev().map(Slot).find(|slot| !self.empty_slots.contains(slot));
        (filled.unwrap_or_default(), if branch == INVALID { 0 } else { branch })
    }

    pub fn head_root(&self, slot: Slot, beacon: &Beacon) -> Root {
        let (slot, branch) = self.tip(slot, beacon);
        block_root(slot, branch)
    }

    /// Lets an invalid fork begin in that slot. It goes on justifying epochs, and the valid chain does not.
    pub fn fork_at(&mut self, from: Slot) {
        self.invalid_fork = Some(InvalidFork { from, justifies: true });
        self.last_justified = Some(self.spec.epoch_of(from));
    }

    pub fn is_invalid(&self, checkpoint: Checkpoint) -> bool {
        checkpoint.root == block_root(self.spec.first_slot(checkpoint.epoch), INVALID)
    }

    fn shuffling_of(&self, epoch: Epoch) -> u64 {
        self.shufflings.range(..=epoch).next_back().map_or(0, |(_, shuffling)| *shuffling)
    }

    /// Changes the duties from that epoch on.
    pub fn reorganise(&mut self, from: Epoch, shuffling: u64) {
        _ = self.shufflings.split_off(&from);
        self.shufflings.insert(from, shuffling);
    }

    pub fn shuffling(&self) -> u64 {
        self.shufflings.last_key_value().map_or(0, |(_, shuffling)| *shuffling)
    }

    pub fn attesters(&self, slot: Slot) -> Vec<AttesterDuty> {
        let epoch = self.spec.epoch_of(slot);
        let place = slot.0 - self.spec.first_slot(epoch).0;
        let shuffling = self.shuffling_of(epoch);
        let is_on_duty = |validator: &u8| {
            (u64::from(*validator) + epoch.0 + shuffling) % self.spec.slots_per_epoch == place
                && !self.exited.contains(validator)
        };
        (0..self.validators).filter(is_on_duty).map(|validator| self.attester(validator, slot)).collect()
    }

    /// The duty of a validator that attests in the slot. Those of one slot are in different committees.
    pub fn attester(&self, validator: u8, slot: Slot) -> AttesterDuty {
        let number = u64::from(validator);
        AttesterDuty {
            pubkey: key(validator).0,
            slot,
            validator_index: validator_index(validator),
            committee_index: CommitteeIndex((number + number / 8) % 4),
            committee_length: self.committee_length,
            committees_at_slot: 4,
            validator_committee_index: number % self.committee_length,
        }
    }

    /// The attesters of the slot whose complete selection proof selects them.
    pub fn aggregators(&self, slot: Slot) -> Vec<AttesterDuty> {
        let is_selected = |duty: &AttesterDuty| {
            let signed = Signed::CommitteeSelection { slot, validator: duty.validator_index };
            let proof = self.cryptography.group_sign(&GroupKey(duty.pubkey), signed.signing_root(&self.spec));
            eth::is_aggregator(duty.committee_length, &proof)
        };
        self.attesters(slot).into_iter().filter(is_selected).collect()
    }

    /// The cluster's proposer of the slot, if it has one. It depends on a later block than the attesters.
    pub fn proposer(&self, slot: Slot) -> Option<ProposerSlot> {
        let is_ours = self.given_blocks.contains(&slot)
            || (self.propose_every > 0 && slot.0.is_multiple_of(self.propose_every));
        let turn = slot.0.checked_div(self.propose_every).unwrap_or(0);
        let shuffling = self.shuffling_of(Epoch(self.spec.epoch_of(slot).0 + 1));
        let validator = ((turn + shuffling) % u64::from(self.validators)) as u8;
        let index = validator_index(validator);
        is_ours.then(|| ProposerSlot { slot, key: key(validator), validator: index })
    }

    /// The cluster's sync committee members of the epoch. Every third is in two subcommittees.
    pub fn sync_members(&self, epoch: Epoch) -> Vec<SyncMember> {
        let period = epoch.0 / self.sync_period;
        let member = |place: u8| {
            let turn = u64::from(self.sync_members) * period + u64::from(place);
            let validator = (turn % u64::from(self.validators)) as u8;
            let assignments = if place % 3 == 2 { 2 } else { 1 };
            let subcommittees =
                (0..assignments).map(|assignment| SubcommitteeIndex(u64::from(place + assignment) % 4));
            SyncMember {
                key: key(validator),
                validator: validator_index(validator),
                subcommittees: subcommittees.collect(),
            }
        };
        (0..self.sync_members.min(self.validators)).map(member).collect()
    }

    /// The members who sign in the slot: those of the next slot's sync committee. Clients sign nothing at genesis.
    pub fn signing_members(&self, slot: Slot) -> Vec<SyncMember> {
        if slot == Slot(0) {
            return Vec::new();
        }
        self.sync_members(self.spec.epoch_of(Slot(slot.0 + 1)))
    }

    pub fn contributors(&self, slot: Slot) -> Vec<(Assignment, ValidatorIndex)> {
        let assignments = |member: SyncMember| {
            let assignment =
                move |subcommittee| (Assignment { key: member.key, subcommittee }, member.validator);
            member.subcommittees.into_iter().map(assignment)
        };
        let is_selected = |(assignment, validator): &(Assignment, ValidatorIndex)| {
            let data = SyncAggregatorSelectionData { slot, subcommittee_index: assignment.subcommittee };
            let signed = Signed::SyncSelection { data, validator: *validator };
            let proof = self.cryptography.group_sign(&assignment.key, signed.signing_root(&self.spec));
            eth::is_sync_committee_aggregator(self.spec.preset, &proof)
        };
        self.signing_members(slot).into_iter().flat_map(assignments).filter(is_selected).collect()
    }

    pub fn duties(&self, epoch: Epoch) -> EpochDuties {
        let first = self.spec.first_slot(epoch).0;
        let slots = || (first..first + self.spec.slots_per_epoch).map(Slot);
        let validators: BTreeMap<_, _> =
            (0..self.validators).map(|validator| (validator_index(validator), key(validator))).collect();
        EpochDuties {
            epoch,
            attester_dependent_root: self.dependent_root(epoch),
            attesters: slots().flat_map(|slot| self.attesters(slot)).collect(),
            proposer_dependent_root: self.dependent_root(Epoch(epoch.0 + 1)),
            proposers: slots().filter_map(|slot| self.proposer(slot)).collect(),
            sync_members: self.sync_members(epoch),
            payload_committee: slots().flat_map(|slot| self.payload_members(slot)).collect(),
            validators,
            unknown: BTreeSet::new(),
        }
    }

    pub(super) fn dependent_root(&self, epoch: Epoch) -> Root {
        Root(hash(&[b"dependent", &epoch.0.to_le_bytes(), &self.shuffling_of(epoch).to_le_bytes()]))
    }

    pub fn head(&self, slot: Slot, beacon: &Beacon) -> Head {
        let epoch = self.spec.epoch_of(slot);
        Head {
            slot,
            root: self.head_root(slot, &Beacon { lacks_block: None, ..beacon.clone() }),
            previous_dependent_root: self.dependent_root(epoch),
            current_dependent_root: self.dependent_root(Epoch(epoch.0 + 1)),
            is_optimistic: beacon.is_optimistic(),
        }
    }

    pub fn attestation_data(&self, slot: Slot, beacon: &Beacon) -> AttestationData {
        let target = self.spec.epoch_of(slot);
        // Without the block of an epoch's first slot, the block before is the checkpoint.
        let checkpoint = |epoch: Epoch| match self.tip(self.spec.first_slot(epoch), beacon) {
            (block, branch) if block < self.spec.first_slot(epoch) || branch == INVALID => {
                Checkpoint { epoch, root: block_root(block, branch) }
            }
            // The other branches share the checkpoints of the first.
            (block, _) if beacon.fork == 0 => Checkpoint { epoch, root: block_root(block, 0) },
            _ => Checkpoint {
                epoch,
                root: Root(hash(&[b"checkpoint", &epoch.0.to_le_bytes(), &[beacon.fork]])),
            },
        };
        let justifies = beacon.is_misled && self.invalid_fork.is_some_and(|fork| fork.justifies);
        let limits = [
            self.last_justified.filter(|_| !justifies),
            beacon.stalled_at.map(|slot| self.spec.epoch_of(slot)),
        ];
        let justified = limits.into_iter().flatten().fold(Epoch(target.0.saturating_sub(1)), Epoch::min);
        let (head, index) = self.voted_head(slot, beacon);
        AttestationData {
            slot,
            index: CommitteeIndex(index),
            beacon_block_root: head,
            source: checkpoint(justified),
            target: checkpoint(target),
        }
    }

    /// A builder's block for the slot's proposer. It pays a third party.
    pub fn blinded_block(&self, slot: Slot, randao_reveal: SignatureBytes, parent: Root) -> Proposal {
        if self.is_gloas(slot) {
            return self.block_of_builder(slot, randao_reveal, parent, (BUILDER, 0));
        }
        let mut block = BlindedBeaconBlock {
            slot,
            proposer_index: self.proposer(slot).map(|proposer| proposer.validator).unwrap_or_default(),
            parent_root: parent,
            ..BlindedBeaconBlock::default()
        };
        block.body.randao_reveal = randao_reveal;
        block.body.execution_payload_header.fee_recipient = BUILDER;
        Proposal::new(Fork::Fulu, &block).expect("Fulu has these containers")
    }

    pub fn block(&self, slot: Slot, randao_reveal: SignatureBytes, parent: Root, fees: Address) -> Proposal {
        self.built(slot, randao_reveal, parent, (fees, Builds::Payload(None)))
    }

    pub fn built(
        &self,
        slot: Slot,
        randao_reveal: SignatureBytes,
        parent: Root,
        (fees, builds): (Address, Builds),
    ) -> Proposal {
        let is_empty = builds == Builds::EmptyPayload;
        match builds {
            _ if !self.is_gloas(slot) => {
                let mut contents = self.old_contents(slot, randao_reveal, parent, (fees, is_empty));
                if let Builds::Blobs(count) = builds {
                    add_blobs(&mut contents, count.into());
                }
                old_block(&contents)
            }
            Builds::Bid(gwei) => self.block_of_builder(slot, randao_reveal, parent, (fees, gwei)),
            Builds::Promise(builder, gwei) => {
                self.block_with_promise(slot, randao_reveal, parent, fees, builder, gwei)
            }
            Builds::Payload(_) | Builds::Blobs(_) | Builds::EmptyPayload | Builds::WithoutParentsPayload => {
                self.block_with_payload(slot, randao_reveal, parent, (fees, fees), builds)
            }
        }
    }

    /// The contents of a block as they were before Gloas.
    pub(super) fn old_contents(
        &self,
        slot: Slot,
        randao_reveal: SignatureBytes,
        parent: Root,
        (fees, is_empty): (Address, bool),
    ) -> BlockContents {
        let mut contents = BlockContents::default();
        contents.block.slot = slot;
        contents.block.proposer_index =
            self.proposer(slot).map(|proposer| proposer.validator).unwrap_or_default();
        contents.block.parent_root = parent;
        contents.block.body.randao_reveal = randao_reveal;
        contents.block.body.graffiti.0 = self.graffiti;
        contents.block.body.execution_payload.fee_recipient = fees;
        if !is_empty {
            let transaction = TRANSACTION.to_vec().try_into().expect("it is short");
            contents
                .block
                .body
                .execution_payload
                .transactions
                .push(transaction)
                .expect("there is room for one");
        }
        contents
    }
}

/// The only transaction of a payload that is not empty.
pub(super) const TRANSACTION: [u8; 1] = [2];

/// The branch that a reorganisation has cut off before the epoch's checkpoint. Beacon nodes know it, and none follows it.
pub const ORPHANED: u8 = 3;

/// The branch of the [`InvalidFork`]. Only misled beacon nodes know its blocks.
pub const INVALID: u8 = 4;

/// Adds blobs, each with its commitment and the proofs of its 128 cells.
fn add_blobs(contents: &mut BlockContents, count: usize) {
    contents.block.body.blob_kzg_commitments =
        vec![Default::default(); count].try_into().expect("a few blobs");
    contents.kzg_proofs = vec![Default::default(); 128 * count].try_into().expect("a few blobs");
    contents.blobs = vec![Default::default(); count].try_into().expect("a few blobs");
}

/// A block as it was before Gloas.
pub(super) fn old_block(contents: &BlockContents) -> Proposal {
    Proposal::new(Fork::Fulu, contents).expect("Fulu has these containers")
}

pub fn validator_index(validator: u8) -> ValidatorIndex {
    ValidatorIndex(1_000 + u64::from(validator))
}

pub fn block_root(slot: Slot, branch: u8) -> Root {
    Root(hash(&[b"block", &slot.0.to_le_bytes(), &[branch]]))
}

pub fn block(root: Root, until: Slot) -> Option<(Slot, u8)> {
    let recent = until.0.saturating_sub(8)..=until.0;
    let mut blocks = recent.flat_map(|slot| (0..=INVALID).map(move |branch| (Slot(slot), branch)));
    blocks.find(|(slot, branch)| block_root(*slot, *branch) == root)
}
