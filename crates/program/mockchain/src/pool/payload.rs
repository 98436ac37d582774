//! The pool of payload attestations that are waiting to be included in a block (Gloas).

use std::collections::BTreeMap;

use bls::Signature;
use eth::{PayloadAttestationData, Root, SignatureBytes, Slot, ValidatorIndex};

use super::super::contents::{PAYLOAD_VOTES, PayloadVotes};

/// The accepted payload attestation signatures, grouped by slot and then by the `PayloadAttestationData` that they sign.
#[derive(Debug, Default)]
pub(crate) struct PayloadPool {
    votes: BTreeMap<Slot, BTreeMap<PayloadAttestationData, BTreeMap<ValidatorIndex, Signature>>>,
}

impl PayloadPool {
    pub(crate) fn add(
        &mut self,
        validator: ValidatorIndex,
        data: PayloadAttestationData,
        signature: Signature,
    ) {
        self.votes.entry(data.slot).or_default().entry(data).or_default().insert(validator, signature);
    }

    /// Drops the payload attestations for slots before `slot`, which are too old to be included in a block.
    pub(crate) fn forget_before(&mut self, slot: Slot) {
        self.votes = self.votes.split_off(&slot);
    }

    /// Aggregates the payload attestations for `block`. A member with several committee positions counts once per position.
    pub(crate) fn aggregates(
        &self,
        slot: Slot,
        block: Root,
        committee: &[ValidatorIndex],
    ) -> Vec<PayloadVotes> {
        let votes = self.votes.get(&slot).into_iter().flatten();
        let of_block = votes.filter(|(data, _)| data.beacon_block_root == block);
        let joined = of_block.filter_map(|(data, voters)| {
            let positions = committee
                .iter()
                .enumerate()
                .filter_map(|(position, member)| Some((position, voters.get(member)?)));
            let (positions, signatures): (Vec<usize>, Vec<Signature>) =
                positions.map(|(position, signature)| (position, *signature)).unzip();
            let signature = SignatureBytes(bls::aggregate(&signatures).ok()?.to_bytes());
            Some(PayloadVotes { data: *data, positions, signature })
        });
        joined.take(PAYLOAD_VOTES).collect()
    }
}
