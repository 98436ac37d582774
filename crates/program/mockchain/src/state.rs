//! The state of the chain and the rules to change it. It has no clock: callers pass the time.

mod aggregates;
mod attestations;
mod blocks;
mod builder_requests;
mod duties;
mod execution;
mod exits;
mod hastened_fork;
mod head;
mod izar;
mod message;
mod other_forks;
mod outcome;
mod payload_votes;
mod payloads;
mod preferences;
mod production;
mod registrations;
mod requests;
mod rewards;
mod sight;
mod slashings;
mod stakes;
mod sync;
mod verdict;
mod xmss;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bls::PublicKey;
use eth::{
    Address, AttestationData, BeaconBlockHeader, Epoch, Fork, Proposal, ProposerPreferences, PublicKeyBytes,
    Root, SignedPayloadEnvelope, SignedProposal, SignedValidatorRegistration, Slot, Spec, ValidatorIndex,
};

pub(crate) use aggregates::ReceivedAggregate;
pub(crate) use blocks::Arrival;
pub(crate) use message::{Claim, ValidatorMessage};
pub(crate) use payloads::{BlobSource, ReceivedPayload};
pub(crate) use production::{BlockRequest, RandaoReveal};
pub(crate) use rewards::{Participation, proposer_rewards};
pub(crate) use sync::Contribution;
pub(crate) use xmss::XmssSigned;

use self::exits::Exit;
use self::requests::Requests;
use self::stakes::{PendingDeposit, Stake};
use super::ChainConfig;
use super::constants::CLOCK_DISPARITY_NS;
use super::contents;
use super::history::History;
use super::known::Known;
use super::message_log::MessageLog;
use super::pool::{AggregatePool, PayloadPool, Pool, SyncPool};
use super::rejection::Rejection;
use super::scenario::Scenario;
use super::schedule::{Committees, Schedule};
use super::tree::{Block, Tree};
use super::verdict::Verdict;
use crate::Error;

#[derive(Debug)]
pub(crate) struct ChainState {
    spec: Spec,
    scenario: Scenario,
    validators: Vec<(PublicKeyBytes, PublicKey)>,
    stakes: Vec<Stake>,
    deposits: Vec<PendingDeposit>,
    requests: Requests,
    /// Each validator's attestation participation in the recent epochs whose rewards have been paid.
    participation: BTreeMap<Epoch, Vec<Participation>>,
    /// The running tally of performed and missed duties that `phalanx rehearsal` shows for its local test cluster.
    verdict: Verdict,
    indices: BTreeMap<PublicKeyBytes, ValidatorIndex>,
    schedule: Schedule,
    tree: Tree,
    history: History,
    known: Known,
    pool: Pool,
    aggregate_pool: AggregatePool,
    sync_pool: SyncPool,
    payload_pool: PayloadPool,
    pub(crate) promise_limits: crate::builders::PromiseLimits,
    exits: BTreeMap<ValidatorIndex, Exit>,
    waiting_slashings: std::collections::BTreeSet<ValidatorIndex>,
    messages: MessageLog,
    /// Fee recipients, with the epoch in which a client sent them.
    prepared: BTreeMap<ValidatorIndex, (Address, Epoch)>,
    registrations: BTreeMap<ValidatorIndex, SignedValidatorRegistration>,
    /// The proposer preferences (Gloas), by proposal slot and dependent root.
    preferences: BTreeMap<(Slot, Root), ProposerPreferences>,
    /// The unsigned blocks that the beacon nodes have produced, by root. They supply the execution payload, which is missing when a blinded
    /// or Gloas block comes back signed.
    built: BTreeMap<Root, Proposal>,
    /// The latest blocks in full.
    bodies: VecDeque<SignedProposal>,
    /// The latest payloads that arrived separately from their blocks (Gloas).
    payloads: VecDeque<SignedPayloadEnvelope>,
    xmss: xmss::Signatures,
}

impl ChainState {
    pub(crate) fn new(config: &ChainConfig) -> Result<ChainState, Error> {
        let spec = config.spec();
        config.scenario.check(spec.slots_per_epoch)?;
        let keys = config.registry()?;
        let validators: Vec<_> = config.validators.iter().copied().zip(keys).collect();
        let count = validators.len() as u64;
        let seed = spec.genesis.genesis_validators_root.0;
        let genesis = BeaconBlockHeader {
            state_root: spec.genesis.genesis_validators_root,
            body_root: contents::empty_body_root(spec.preset),
            ..Default::default()
        };
        let index = |(at, (key, _)): (usize, &(PublicKeyBytes, PublicKey))| (*key, ValidatorIndex(at as u64));
        let credentials = |at: usize| config.withdrawal_credentials.get(at).copied().unwrap_or_default();
        let mut schedule = Schedule::new(&spec, count, seed, config.scenario.one_subcommittee_from);
        if config.scenario.is_cluster_tiny {
            schedule.draw_only_present_validators();
        }

        Ok(ChainState {
            schedule,
            tree: Tree::new(genesis, spec.slots_per_epoch, count, config.scenario.last_justified),
            indices: validators.iter().enumerate().map(index).collect(),
            stakes: (0..validators.len()).map(credentials).map(Stake::at_genesis).collect(),
            validators,
            deposits: Vec::new(),
            requests: Requests::default(),
            participation: BTreeMap::new(),
            verdict: Verdict::default(),
            spec,
            scenario: config.scenario,
            history: History::default(),
            known: Known::default(),
            pool: Pool::default(),
            aggregate_pool: AggregatePool::default(),
            sync_pool: SyncPool::default(),
            payload_pool: PayloadPool::default(),
            promise_limits: Default::default(),
            exits: BTreeMap::new(),
            waiting_slashings: Default::default(),
            messages: MessageLog::default(),
            prepared: BTreeMap::new(),
            registrations: BTreeMap::new(),
            preferences: BTreeMap::new(),
            built: BTreeMap::new(),
            bodies: VecDeque::new(),
            payloads: VecDeque::new(),
            xmss: xmss::Signatures::default(),
        })
    }

    pub(crate) fn spec(&self) -> &Spec {
        &self.spec
    }

    pub(crate) fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    pub(crate) fn tree(&self) -> &Tree {
        &self.tree
    }

    pub(crate) fn schedule(&self) -> &Schedule {
        &self.schedule
    }

    pub(crate) fn give_block(&mut self, slot: Slot, validator: ValidatorIndex) {
        self.schedule.give_block(slot, validator);
    }

    pub(crate) fn messages(&self) -> &MessageLog {
        &self.messages
    }

    pub(crate) fn messages_mut(&mut self) -> &mut MessageLog {
        &mut self.messages
    }

    pub(crate) fn validator_count(&self) -> u64 {
        self.validators.len() as u64
    }

    pub(crate) fn pubkey(&self, validator: ValidatorIndex) -> Option<PublicKeyBytes> {
        Some(self.validator(validator)?.0)
    }

    pub(crate) fn index(&self, pubkey: &PublicKeyBytes) -> Option<ValidatorIndex> {
        self.indices.get(pubkey).copied()
    }

    /// Returns the full signed block with this root. Returns `None` for an old block, because only the latest ones are kept in full.
    pub(crate) fn body(&self, root: &Root) -> Option<&SignedProposal> {
        self.bodies.iter().find(|signed| signed.block_root() == *root)
    }

    /// Returns the slot at `now_ns`, or slot 0 before genesis.
    pub(crate) fn slot_at(&self, now_ns: i64) -> Slot {
        self.spec.slot_at_ns(now_ns)
    }

    pub(crate) fn epoch_at(&self, now_ns: i64) -> Epoch {
        self.spec.epoch_of(self.slot_at(now_ns))
    }

    pub(crate) fn attestation_data(
        &self,
        now_ns: i64,
        slot: Slot,
        head: &Block,
    ) -> Result<AttestationData, Rejection> {
        self.check_begun(now_ns, slot)?;
        if self.spec.epoch_of(slot).0 + 1 < self.epoch_at(now_ns).0 {
            return Err(Rejection::TooLate(slot));
        }
        let head = self.tree.ancestor(&head.root, slot).ok_or(Rejection::TooLate(slot))?;
        let vote = self.vote_for(head.root, slot).ok_or(Rejection::TooLate(slot))?;
        Ok(AttestationData { index: self.payload_index(head, slot), ..vote })
    }

    /// Returns the attestation data that an honest validator would sign in `slot`, given `head`. The `index` field is left at its default.
    fn vote_for(&self, head: Root, slot: Slot) -> Option<AttestationData> {
        let epoch = self.spec.epoch_of(slot);
        Some(AttestationData {
            slot,
            index: Default::default(),
            beacon_block_root: head,
            source: self.tree.finality(&head, epoch)?.current_justified,
            target: self.tree.checkpoint(&head, epoch)?,
        })
    }

    fn validator(&self, index: ValidatorIndex) -> Option<&(PublicKeyBytes, PublicKey)> {
        self.validators.get(usize::try_from(index.0).ok()?)
    }

    fn key(&self, index: ValidatorIndex) -> Result<PublicKey, Rejection> {
        self.validator(index).map(|(_, key)| *key).ok_or(Rejection::UnknownValidator(index))
    }

    fn check_begun(&self, now_ns: i64, slot: Slot) -> Result<(), Rejection> {
        let begun = self.spec.slot_start_ns(slot) <= now_ns.saturating_add(CLOCK_DISPARITY_NS);
        if begun { Ok(()) } else { Err(Rejection::TooEarly(slot)) }
    }

    pub(crate) fn fork_of(&self, slot: Slot) -> Fork {
        self.spec.fork_at(self.spec.epoch_of(slot))
    }

    pub(crate) fn check_fork(&self, slot: Slot, found: Fork) -> Result<(), Rejection> {
        let expected = self.fork_of(slot);
        if found == expected { Ok(()) } else { Err(Rejection::WrongFork { slot, expected, found }) }
    }

    fn committees(&self, slot: Slot) -> Arc<Committees> {
        self.schedule.committees(self.spec.epoch_of(slot))
    }
}
