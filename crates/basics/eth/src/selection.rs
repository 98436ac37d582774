//! Aggregator selection. A validator signs the slot (and, for sync committees, the subcommittee), and the signature's hash determines
//! whether it is an aggregator.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::container::hash_tree_root;
use crate::primitives::quoted_u64;
use crate::{
    CommitteeIndex, Preset, Root, SYNC_SUBCOMMITTEES, SignatureBytes, Slot, SubcommitteeIndex, ValidatorIndex,
};

/// The target number of aggregators per attestation committee (`TARGET_AGGREGATORS_PER_COMMITTEE`) and per sync subcommittee, in every
/// preset.
const TARGET_AGGREGATORS: u64 = 16;

/// A selection proof for attestation aggregation, as exchanged between a validator client and its middleware, and between cluster nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize)]
pub struct BeaconCommitteeSelection {
    /// The index of the validator that `selection_proof` belongs to. The proof determines whether this validator is an aggregator.
    pub validator_index: ValidatorIndex,
    /// The slot, whose root ([`slot_root`]) is signed in the [`SelectionProof`](crate::DomainType::SelectionProof) domain.
    pub slot: Slot,
    /// The signature over the slot.
    pub selection_proof: SignatureBytes,
}

/// A selection proof for sync committee contributions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize)]
pub struct SyncCommitteeSelection {
    /// The index of the sync committee member that `selection_proof` belongs to. The proof determines whether this validator is an
    /// aggregator.
    pub validator_index: ValidatorIndex,
    /// The slot.
    pub slot: Slot,
    /// The subcommittee, which is signed together with the slot as [`SyncAggregatorSelectionData`](crate::SyncAggregatorSelectionData).
    pub subcommittee_index: SubcommitteeIndex,
    /// The signature over the slot and subcommittee.
    pub selection_proof: SignatureBytes,
}

/// A validator client's query for whether a validator is an aggregator. Phalanx combines the nodes' partial selection proofs, and responds
/// with only yes or no. This is an early API format for distributed validators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AggregatorQuery {
    /// The index of the validator that may be an aggregator.
    pub validator_index: ValidatorIndex,
    /// The validator's committee.
    pub committee_index: CommitteeIndex,
    /// The number of committees in the slot.
    #[serde(with = "quoted_u64")]
    pub committees_at_slot: u64,
    /// The slot, whose root ([`slot_root`]) is signed in the [`SelectionProof`](crate::DomainType::SelectionProof) domain.
    pub slot: Slot,
    /// The validator client's partial selection proof: its signature over `slot`, made with its key share.
    pub slot_signature: SignatureBytes,
}

/// Returns the hash tree root of a slot, which is the object signed by an attestation selection proof.
pub fn slot_root(slot: Slot) -> Root {
    hash_tree_root(&slot)
}

/// Implements `is_aggregator` from the consensus specification. The proof must be the validator's combined signature, not a partial one.
pub fn is_aggregator(committee_length: u64, selection_proof: &SignatureBytes) -> bool {
    is_selected(committee_length / TARGET_AGGREGATORS, selection_proof)
}

/// Implements `is_sync_committee_aggregator` from the consensus specification. The proof must be the validator's combined signature, not a
/// partial one.
pub fn is_sync_committee_aggregator(preset: Preset, selection_proof: &SignatureBytes) -> bool {
    is_selected(preset.sync_committee_size() / SYNC_SUBCOMMITTEES / TARGET_AGGREGATORS, selection_proof)
}

fn is_selected(one_in: u64, selection_proof: &SignatureBytes) -> bool {
    let hash: [u8; 32] = Sha256::digest(selection_proof.as_bytes()).into();
    let (number, _) = hash.split_first_chunk::<8>().expect("a hash has 32 bytes");
    u64::from_le_bytes(*number) % one_in.max(1) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_expected_fraction_is_selected() {
        let proof = |number: u64| {
            let mut bytes = [0; 96];
            bytes[..8].copy_from_slice(&number.to_le_bytes());
            SignatureBytes(bytes)
        };
        let selected = |length| (0..4_000).filter(|number| is_aggregator(length, &proof(*number))).count();
        assert_eq!(selected(0), 4_000);
        assert_eq!(selected(31), 4_000, "small committees have aggregators only");
        assert!((400..600).contains(&selected(128)), "one in eight of them");
        let sync = |preset| {
            (0..4_000).filter(|number| is_sync_committee_aggregator(preset, &proof(*number))).count()
        };
        assert_eq!(sync(Preset::Minimal), 4_000);
        assert!((400..600).contains(&sync(Preset::Mainnet)), "one in eight of them");
    }

    #[test]
    fn the_query_has_the_proposals_field_names() {
        let json = format!(
            r#"{{"validator_index":"1","committee_index":"2","committees_at_slot":"3","slot":"4","slot_signature":"{}"}}"#,
            SignatureBytes([5; 96])
        );
        let query: AggregatorQuery = serde_json::from_str(&json).expect("the proposal's form");
        let expected = AggregatorQuery {
            validator_index: ValidatorIndex(1),
            committee_index: CommitteeIndex(2),
            committees_at_slot: 3,
            slot: Slot(4),
            slot_signature: SignatureBytes([5; 96]),
        };
        assert_eq!(query, expected);
        assert_eq!(serde_json::to_string(&query).expect("numbers and text"), json);
    }

    #[test]
    fn a_slot_is_its_own_root() {
        let mut root = [0; 32];
        root[..2].copy_from_slice(&[0x39, 0x30]);
        assert_eq!(slot_root(Slot(12_345)), Root(root));
    }
}
