//! Validates sync committee messages: the rules of the `sync_committee_{subnet_id}` topics.

mod contributions;

use bls::Signature;
use eth::{
    Container, DomainType, Root, SYNC_SUBCOMMITTEES, Slot, SubcommitteeIndex, SyncCommitteeContribution,
    SyncCommitteeMessage, signing_root,
};

pub(crate) use contributions::Contribution;

use super::super::beacon_node::BeaconNode;
use super::super::constants::CLOCK_DISPARITY_NS;
use super::super::history::Seen;
use super::super::known::fingerprint;
use super::super::message_log::SyncSigned;
use super::super::rejection::Rejection;
use super::ChainState;
use super::message::{Claim, Taken, ValidatorMessage, holding};

impl ValidatorMessage for SyncCommitteeMessage {
    fn name(&self) -> String {
        format!("sync committee message of validator {} for slot {}", self.validator_index, self.slot)
    }

    fn claims(&self, state: &ChainState, arrived_ns: i64) -> Result<Vec<Claim>, Rejection> {
        if state.known.contains(self.slot, &fingerprint(&self.to_ssz())) {
            return Ok(Vec::new());
        }
        state.check_now(arrived_ns, self.slot)?;
        let (validator, slot) = (self.validator_index, self.slot);
        let keys = vec![state.key(validator)?];
        if !state.schedule.sync_committee_signing(slot).positions().contains(&validator) {
            return Err(Rejection::NotInSyncCommittee { validator, slot });
        }
        let root = state.sync_signing_root(slot, self.beacon_block_root);
        Ok(vec![Claim { keys, root, signature: self.signature }])
    }

    fn take(&self, state: &mut ChainState, arrived_ns: i64, signatures: &[Option<Signature>]) -> Taken {
        let (validator, slot, head) = (self.validator_index, self.slot, self.beacon_block_root);
        let fingerprint = fingerprint(&self.to_ssz());
        if state.known.contains(slot, &fingerprint) {
            return Ok((Seen::Before, None));
        }
        let signature = holding(signatures, 0, Rejection::WrongSignature(validator))?;
        if state.messages.sync_message(slot, validator).is_some() {
            return Err(Rejection::Second { validator, what: "sync committee message", slot });
        }
        let arrived_ns = arrived_ns - state.spec.slot_start_ns(slot);
        state.messages.sync_messages.insert((slot, validator), SyncSigned { arrived_ns, head });
        state.sync_pool.add_message(slot, head, validator, signature);
        state.known.insert(slot, fingerprint);
        Ok((Seen::New, None))
    }
}

impl ChainState {
    pub(super) fn sync_signing_root(&self, slot: Slot, block_root: Root) -> Root {
        signing_root(block_root, self.spec.domain(DomainType::SyncCommittee, self.spec.epoch_of(slot)))
    }

    /// Checks that the slot is the current one, within the clock disparity.
    pub(super) fn check_now(&self, now_ns: i64, slot: Slot) -> Result<(), Rejection> {
        self.check_begun(now_ns, slot)?;
        let ended_ns = self.spec.slot_start_ns(Slot(slot.0.saturating_add(1)));
        if now_ns.saturating_sub(CLOCK_DISPARITY_NS) < ended_ns {
            Ok(())
        } else {
            Err(Rejection::TooLate(slot))
        }
    }

    pub(crate) fn contribution(
        &self,
        node: &BeaconNode,
        slot: Slot,
        index: SubcommitteeIndex,
        block_root: Root,
    ) -> Result<Option<SyncCommitteeContribution>, Rejection> {
        if index.0 >= SYNC_SUBCOMMITTEES {
            return Err(Rejection::UnknownSubcommittee(index));
        }
        if !self.sync_pool.has_messages(slot, block_root) || !self.follows(node, &block_root) {
            return Ok(None);
        }
        let committee = self.schedule.sync_committee_signing(slot);
        let members = committee.subcommittee(index).unwrap_or_default();
        let Some(part) = self.sync_pool.gather(slot, block_root, &node.received_members(members)) else {
            return Ok(None);
        };
        let signature = eth::SignatureBytes(part.signature.to_bytes());
        let preset = self.spec.preset;
        Ok(SyncCommitteeContribution::new(preset, slot, block_root, index, &part.positions, signature).ok())
    }
}
