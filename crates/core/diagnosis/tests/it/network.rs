//! The rest of a large network. It includes what a cluster with one validator publishes, and pays for it.

use std::collections::BTreeMap;

use beacon::api::payment::Payload;
use beacon::api::{Details, Validator, ValidatorStatus};
use beacon::client::{AttestationReward, AttestationRewards};
use duty::{Duty, Publication, Time};
use earnings::{PaidBlock, Payments, Validators};
use eth::{Epoch, Proposal, Root, Slot, Spec};
use sim::world::chain::{block_root, validator_index};
use sim::world::fake::key;
use sim::world::{World, attesting, proposing};

const STAKE: u64 = 32_000_000_000;

pub(crate) const PERFECT: AttestationReward =
    AttestationReward { head: 2_300, target: 4_400, source: 2_370, inactivity: 0 };
pub(crate) const WRONG_HEAD: AttestationReward = AttestationReward { head: 0, ..PERFECT };
pub(crate) const MISSED: AttestationReward =
    AttestationReward { head: 0, target: -4_400, source: -2_370, inactivity: 0 };

#[derive(Default)]
pub(crate) struct Network {
    heads: BTreeMap<Slot, Root>,
    /// The blocks that came before the attestations were due.
    blocks: BTreeMap<Slot, Proposal>,
    /// The attestation of every so many epochs does not spread. Zero loses none.
    pub(crate) loses_every: u64,
}

impl Network {
    pub(crate) fn take(&mut self, duty: Duty, what: &Publication, now: Time, spec: &Spec) {
        match what {
            Publication::Attestations(all)
                if spec.epoch_of(duty.slot).0.checked_rem(self.loses_every) != Some(0) =>
            {
                self.heads.insert(duty.slot, all[0].data.beacon_block_root);
            }
            Publication::Block(block)
                if now.0 < spec.slot_start_ns(duty.slot) + spec.attestation_due_ns(duty.slot) =>
            {
                self.blocks.insert(duty.slot, block.proposal().clone());
            }
            _ => {}
        }
    }

    /// `None` if the validator does not attest in this slot.
    pub(crate) fn reward(&self, world: &World, slot: Slot) -> Option<AttestationReward> {
        world.chain.attesters(slot).first()?;
        Some(match self.heads.get(&slot) {
            _ if !world.checks.is_published(attesting(slot.0), key(0)) => MISSED,
            None => MISSED,
            Some(head) if *head == block_root(slot, 0) => PERFECT,
            Some(_) => WRONG_HEAD,
        })
    }

    /// The payload of the cluster's block, if the chain has one in this slot.
    pub(crate) fn payload(&self, world: &World, slot: Slot) -> Option<Payload> {
        if !world.is_on_chain(proposing(slot.0)) {
            return None;
        }

        let block = self.blocks.get(&slot)?;
        Some(Payload {
            fee_recipient: block.fee_recipient(),
            parent_hash: Default::default(),
            block_hash: Default::default(),
            transactions: if block.is_payload_empty() { Vec::new() } else { vec![vec![2]] },
            withdrawals: Vec::new(),
        })
    }

    /// Whether the chain pays less for this slot than it could.
    pub(crate) fn pays_less(&self, world: &World, slot: Slot) -> bool {
        let lacks_fees = self.payload(world, slot).is_none_or(|payload| payload.transactions.is_empty());
        self.reward(world, slot).is_some_and(|reward| reward != PERFECT)
            || (world.chain.proposer(slot).is_some() && lacks_fees)
    }

    pub(crate) fn payments(&self, world: &World, epoch: Epoch) -> Payments {
        let reward = slots_of(Epoch(epoch.0 - 1), &world.spec).find_map(|slot| self.reward(world, slot));
        let mut payments = payments(epoch, reward.expect("it attests in each epoch"), &world.spec);
        for slot in slots_of(epoch, &world.spec).filter(|slot| world.chain.proposer(*slot).is_some()) {
            payments.proposers.get_or_insert_default().insert(slot, validator_index(0));
            payments.blocks.entry(slot).or_default().proposer = validator_index(0);
            if self.payload(world, slot).is_none() {
                payments.blocks.remove(&slot);
            }
        }
        payments
    }
}

/// An epoch that has only other validators' blocks, and pays this for the attestation of the epoch before.
pub(crate) fn payments(epoch: Epoch, reward: AttestationReward, spec: &Spec) -> Payments {
    let block = PaidBlock { reward: Some(48_000_000), ..PaidBlock::default() };
    Payments {
        epoch,
        tenures: earnings::Tenures::default(),
        anchor: Root::ZERO,
        blocks: slots_of(epoch, spec).map(|slot| (slot, block.clone())).collect(),
        proposers: Some(BTreeMap::new()),
        sync_members: Some(Vec::new()),
        attestations: Some(AttestationRewards {
            ideal: [(STAKE, PERFECT)].into(),
            paid: [(validator_index(0), reward)].into(),
        }),
    }
}

pub(crate) fn validators() -> Validators {
    let validator = Validator {
        index: validator_index(0),
        pubkey: key(0).0,
        status: ValidatorStatus::ActiveOngoing,
        balance: STAKE,
        activation_epoch: Some(Epoch(0)),
        details: Details { effective_balance: Some(STAKE), ..Details::default() },
    };
    [(validator.index, validator)].into()
}

fn slots_of(epoch: Epoch, spec: &Spec) -> impl Iterator<Item = Slot> + use<> {
    (spec.first_slot(epoch).0..spec.first_slot(Epoch(epoch.0 + 1)).0).map(Slot)
}
