//! Validates payload attestations: the rules of the `payload_attestation_message` topic (Gloas).

use bls::Signature;
use eth::{
    Container, DomainType, PayloadAttestationData, PayloadAttestationMessage, Root, Slot, ValidatorIndex,
    signing_root,
};

use super::super::event::Event;
use super::super::history::Seen;
use super::super::known::fingerprint;
use super::super::message_log::PayloadVoted;
use super::super::rejection::Rejection;
use super::super::tree::Block;
use super::ChainState;
use super::message::{Claim, Taken, ValidatorMessage, holding};

impl ValidatorMessage for PayloadAttestationMessage {
    fn name(&self) -> String {
        vote_name(self.validator_index, self.data.slot)
    }

    fn claims(&self, state: &ChainState, arrived_ns: i64) -> Result<Vec<Claim>, Rejection> {
        let (validator, slot) = (self.validator_index, self.data.slot);
        if state.known.contains(slot, &fingerprint(&self.to_ssz())) {
            return Ok(Vec::new());
        }
        state.check_now(arrived_ns, slot)?;
        let keys = vec![state.key(validator)?];
        if !state.schedule.payload_committee(slot).contains(&validator) {
            return Err(Rejection::NotInPayloadCommittee { validator, slot });
        }
        state.check_payload_vote(&self.data)?;
        let domain = state.spec.domain(DomainType::PtcAttester, state.spec.epoch_of(slot));
        Ok(vec![Claim { keys, root: signing_root(self.data.root(), domain), signature: self.signature }])
    }

    fn take(&self, state: &mut ChainState, arrived_ns: i64, signatures: &[Option<Signature>]) -> Taken {
        let PayloadAttestationMessage { validator_index: validator, data, .. } = *self;
        let (slot, fingerprint) = (data.slot, fingerprint(&self.to_ssz()));
        if state.known.contains(slot, &fingerprint) {
            return Ok((Seen::Before, None));
        }
        let signature = holding(signatures, 0, Rejection::WrongSignature(validator))?;
        if state.messages.payload_vote(slot, validator).is_some() {
            return Err(Rejection::Second { validator, what: "vote on the payload", slot });
        }
        let arrived_ns = arrived_ns - state.spec.slot_start_ns(slot);
        let voted =
            PayloadVoted { arrived_ns, block: data.beacon_block_root, is_there: data.payload_present };
        state.messages.payload_votes.insert((slot, validator), voted);
        state.payload_pool.add(validator, data, signature);
        state.known.insert(slot, fingerprint);
        Ok((Seen::New, Some(Event::PayloadVote(state.fork_of(self.data.slot), *self))))
    }
}

impl ChainState {
    /// Returns the payload attestation data for `slot` that a beacon node would serve now if its head were `head`. `None` if the branch of
    /// `head` has no block in `slot`.
    pub(crate) fn payload_attestation_data(
        &self,
        now_ns: i64,
        slot: Slot,
        head: &Block,
    ) -> Result<Option<PayloadAttestationData>, Rejection> {
        self.check_now(now_ns, slot)?;
        let block = self.tree.ancestor(&head.root, slot).filter(|block| block.header.slot == slot);
        let Some(block) = block else { return Ok(None) };
        Ok(Some(PayloadAttestationData {
            beacon_block_root: block.root,
            slot,
            payload_present: self.was_in_time(block),
            blob_data_available: has_blobs(block),
        }))
    }

    /// Whether the block's payload arrived early enough in the slot for the payload timeliness committee to attest that it is present.
    pub(super) fn was_in_time(&self, block: &Block) -> bool {
        let due_ns = self.spec.slot_start_ns(block.header.slot) + self.spec.payload_due_ns();
        let arrived = block.promised.as_ref().and_then(|promised| promised.arrived_ns);
        arrived.is_some_and(|arrived_ns| arrived_ns < due_ns)
    }

    fn check_payload_vote(&self, data: &PayloadAttestationData) -> Result<(), Rejection> {
        let root = data.beacon_block_root;
        let block = self.tree.block(&root).filter(|block| block.header.slot == data.slot);
        let block = block.ok_or(Rejection::UnknownBlock(root))?;
        let was_there = self.was_in_time(block);
        if data.payload_present != was_there || (data.blob_data_available && !has_blobs(block)) {
            return Err(Rejection::WrongPayloadVote { was_there });
        }
        Ok(())
    }

    /// Logs as rejected each payload attestation already received that reports the payload of `block` as absent.
    ///
    /// Call this when that payload arrives before its deadline. Those attestations are then wrong: a validator may only vote "absent" once
    /// the deadline has passed.
    pub(super) fn name_denials(&mut self, slot: Slot, block: Root) {
        let of_slot = (slot, ValidatorIndex(0))..=(slot, ValidatorIndex(u64::MAX));
        let votes = self.messages.payload_votes.range(of_slot);
        let denials = votes.filter(|(_, voted)| voted.block == block && !voted.is_there);
        let denying: Vec<ValidatorIndex> = denials.map(|((_, validator), _)| *validator).collect();
        for validator in denying {
            let rejection = Rejection::WrongPayloadVote { was_there: true };
            self.messages.rejected(&vote_name(validator, slot), &rejection);
        }
    }
}

fn vote_name(validator: ValidatorIndex, slot: Slot) -> String {
    format!("vote of validator {validator} on the payload of slot {slot}")
}

/// Whether the block's blob data is available: either its payload has arrived, which brings the blobs, or it has no blobs.
fn has_blobs(block: &Block) -> bool {
    block.has_payload() || block.promised.as_ref().is_some_and(|promised| promised.commitments.is_empty())
}
