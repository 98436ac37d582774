//! Validator duties, as returned by the beacon node's duty endpoints.

use std::collections::BTreeSet;

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use crate::primitives::quoted_u64;
use crate::{
    CommitteeIndex, Preset, PublicKeyBytes, SYNC_SUBCOMMITTEES, Slot, SubcommitteeIndex,
    SyncCommitteePosition, ValidatorIndex,
};

/// A validator's assignment to an attestation committee. The field order defines the 96-byte SSZ encoding that cluster nodes exchange.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    SszEncode,
    SszDecode,
    HashTreeRoot,
    Serialize,
    Deserialize,
)]
pub struct AttesterDuty {
    /// The validator's key.
    #[serde(deserialize_with = "PublicKeyBytes::of_any_fork")]
    pub pubkey: PublicKeyBytes,
    /// The slot to attest in.
    pub slot: Slot,
    /// The validator.
    pub validator_index: ValidatorIndex,
    /// The index of the validator's beacon committee among the committees of `slot`.
    pub committee_index: CommitteeIndex,
    /// The number of validators in the committee.
    #[serde(with = "quoted_u64")]
    pub committee_length: u64,
    /// The number of committees in the slot.
    #[serde(with = "quoted_u64")]
    pub committees_at_slot: u64,
    /// The validator's position in the committee.
    #[serde(with = "quoted_u64")]
    pub validator_committee_index: u64,
}

/// A slot in which a validator proposes the block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ProposerDuty {
    /// The validator's key.
    #[serde(deserialize_with = "PublicKeyBytes::of_any_fork")]
    pub pubkey: PublicKeyBytes,
    /// The validator.
    pub validator_index: ValidatorIndex,
    /// The slot to propose in.
    pub slot: Slot,
}

/// A slot in which a validator is a member of the payload timeliness committee (Gloas).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PtcDuty {
    /// The validator's key.
    #[serde(deserialize_with = "PublicKeyBytes::of_any_fork")]
    pub pubkey: PublicKeyBytes,
    /// The beacon chain index of the validator that has this duty.
    pub validator_index: ValidatorIndex,
    /// The slot whose payload the validator attests to.
    pub slot: Slot,
}

/// A validator's positions in a sync committee.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SyncDuty {
    /// The validator's key.
    pub pubkey: PublicKeyBytes,
    /// The validator.
    pub validator_index: ValidatorIndex,
    /// The validator's positions in the sync committee, of which it may have several. JSON encodes them as quoted decimals.
    pub validator_sync_committee_indices: Vec<SyncCommitteePosition>,
}

impl SyncDuty {
    /// Returns the subcommittees that the validator belongs to, in ascending order. It may be an aggregator in each. Positions beyond the
    /// preset's committee size are ignored.
    pub fn subcommittees(&self, preset: Preset) -> Vec<SubcommitteeIndex> {
        let positions = self.validator_sync_committee_indices.iter();
        let quarters = positions.map(|position| position.0 / preset.sync_subcommittee_size());
        let found: BTreeSet<u64> = quarters.filter(|quarter| *quarter < SYNC_SUBCOMMITTEES).collect();
        found.into_iter().map(SubcommitteeIndex).collect()
    }
}
