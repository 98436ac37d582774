//! Validates voluntary exits (`process_voluntary_exit`) and applies them.
//!
//! The spec lets a validator exit only after it has been active for `SHARD_COMMITTEE_PERIOD` epochs. Most mock chains do not run that long,
//! so this rule is waived for genesis validators.

use std::collections::BTreeSet;

use bls::Signature;
use eth::{Container, DomainType, Epoch, Root, SignedVoluntaryExit, Slot, ValidatorIndex, signing_root};

use super::super::contents::EXITS;
use super::super::event::Event;
use super::super::history::Seen;
use super::super::message_log::Exited;
use super::super::rejection::Rejection;
use super::ChainState;
use super::message::{Claim, Taken, ValidatorMessage, holding};

#[derive(Debug)]
pub(super) struct Exit {
    signed: SignedVoluntaryExit,
    blocks: Vec<Root>,
}

impl ValidatorMessage for SignedVoluntaryExit {
    fn name(&self) -> String {
        format!("exit of validator {}", self.message.validator_index)
    }

    fn claims(&self, state: &ChainState, arrived_ns: i64) -> Result<Vec<Claim>, Rejection> {
        let validator = self.message.validator_index;
        if state.exits.get(&validator).is_some_and(|known| known.signed == *self) {
            return Ok(Vec::new());
        }
        state.require_bls()?;
        let claim = state.exit_claim(self).ok_or(Rejection::UnknownValidator(validator))?;
        if self.message.epoch > state.epoch_at(arrived_ns) {
            return Err(Rejection::ExitTooEarly(self.message.epoch));
        }
        state.check_may_leave(validator, arrived_ns)?;
        Ok(vec![claim])
    }

    fn take(&self, state: &mut ChainState, arrived_ns: i64, signatures: &[Option<Signature>]) -> Taken {
        let validator = self.message.validator_index;
        if state.exits.get(&validator).is_some_and(|known| known.signed == *self) {
            return Ok((Seen::Before, None));
        }
        holding(signatures, 0, Rejection::WrongSignature(validator))?;
        state.check_may_leave(validator, arrived_ns)?;
        state.exits.insert(validator, Exit { signed: *self, blocks: Vec::new() });
        let arrived = state.slot_at(arrived_ns);
        state.messages.exits.insert(validator, Exited { arrived, included: None, exit_epoch: None });
        Ok((Seen::New, Some(Event::Exit(*self))))
    }
}

impl ChainState {
    /// Returns what is needed to verify an exit: its signature, the validator's public key and the signing root. The domain is always that
    /// of Capella (EIP-7044).
    pub(super) fn exit_claim(&self, exit: &SignedVoluntaryExit) -> Option<Claim> {
        let key = self.key(exit.message.validator_index).ok()?;
        let domain = self.spec.domain(DomainType::VoluntaryExit, exit.message.epoch);
        let root = signing_root(exit.message.root(), domain);
        Some(Claim { keys: vec![key], root, signature: exit.signature })
    }

    pub(super) fn check_may_leave(&self, validator: ValidatorIndex, now_ns: i64) -> Result<(), Rejection> {
        let now = self.epoch_at(now_ns);
        self.check_age(validator, now)?;
        let mut leaving: BTreeSet<_> = self.exits.keys().copied().chain(self.schedule.leavers()).collect();
        if leaving.contains(&validator) {
            return Err(Rejection::AlreadyLeaving(validator));
        }
        leaving.retain(|leaver| self.schedule.is_active(*leaver, now));
        match () {
            () if self.requested(validator) > 0 => Err(Rejection::WithdrawalWaits(validator)),
            () if leaving.len() as u64 + 1 >= self.tree.active(now) => {
                Err(Rejection::LastValidator(validator))
            }
            () => Ok(()),
        }
    }

    pub(super) fn check_age(&self, validator: ValidatorIndex, now: Epoch) -> Result<(), Rejection> {
        let is_old = |first: Epoch| first == Epoch(0) || first.0 + self.spec.shard_committee_period <= now.0;
        if self.schedule.activation_epoch(validator).is_some_and(is_old) {
            Ok(())
        } else {
            Err(Rejection::TooYoung(validator))
        }
    }

    /// Returns the epoch in which an exit initiated in `epoch` takes effect (`compute_activation_exit_epoch`).
    pub(super) fn exit_epoch_after(&self, epoch: Epoch) -> Epoch {
        Epoch(epoch.0.saturating_add(1 + self.scenario.exit_lookahead_epochs))
    }

    pub(super) fn initiate_exit(&mut self, validator: ValidatorIndex, now: Epoch) -> Epoch {
        let exit_epoch = self.exit_epoch_after(now);
        self.schedule.leave(validator, exit_epoch);
        self.tree.leave(exit_epoch);
        exit_epoch
    }

    /// Returns the voluntary exits to put into a new block that builds on `parent`, up to the limit per block. These are the submitted
    /// exits that neither `parent` nor any of its ancestors includes.
    pub(super) fn waiting_exits(&self, parent: &Root) -> Vec<SignedVoluntaryExit> {
        let waiting = self.exits.iter().filter(|(validator, _)| !self.is_leaving(**validator, parent));
        waiting.map(|(_, exit)| exit.signed).take(EXITS).collect()
    }

    pub(super) fn is_leaving(&self, validator: ValidatorIndex, tip: &Root) -> bool {
        let blocks = self.exits.get(&validator).map(|exit| &exit.blocks[..]).unwrap_or_default();
        blocks.iter().any(|block| self.tree.is_on_branch(block, tip))
    }

    /// Applies the exits in a block. A reorg that drops the block does not undo them, because the blocks that replace it will include the
    /// same exits.
    pub(super) fn leave(&mut self, block: Root, slot: Slot, exits: &[SignedVoluntaryExit]) {
        for signed in exits {
            let validator = signed.message.validator_index;
            let exit = self.exits.entry(validator).or_insert(Exit { signed: *signed, blocks: Vec::new() });
            exit.blocks.push(block);
            if self.schedule.exit_epoch(validator).is_some() {
                continue;
            }
            let exit_epoch = self.initiate_exit(validator, self.spec.epoch_of(slot));
            let pending = Exited { arrived: slot, included: None, exit_epoch: None };
            let exited = self.messages.exits.entry(validator).or_insert(pending);
            (exited.included, exited.exit_epoch) = (Some(slot), Some(exit_epoch));
        }
    }

    /// The exits that were accepted and that the head's branch has not included.
    pub(crate) fn pooled_exits(&self) -> Vec<SignedVoluntaryExit> {
        let head = self.tree.head().root;
        let waiting = self.exits.iter().filter(|(validator, _)| !self.is_leaving(**validator, &head));
        waiting.map(|(_, exit)| exit.signed).collect()
    }
}
