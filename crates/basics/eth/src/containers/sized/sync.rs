//! Aggregated signatures of the sync committee (Altair and later).

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use super::preset::{SYNC_COMMITTEE_SIZE, SYNC_SUBCOMMITTEE_SIZE};
use crate::collection::Bitvector;
use crate::{Root, SignatureBytes, Slot, SubcommitteeIndex, ValidatorIndex};

/// The sync committee's signature over the parent block.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SyncAggregate {
    /// One bit per committee member, set if the member signed.
    pub sync_committee_bits: Bitvector<SYNC_COMMITTEE_SIZE>,
    /// The aggregate signature of the participating members.
    pub sync_committee_signature: SignatureBytes,
}

impl SyncAggregate {
    /// Returns an aggregate with no participants. It differs from the default value, whose signature is not a valid point.
    pub fn empty() -> SyncAggregate {
        SyncAggregate {
            sync_committee_bits: Bitvector::default(),
            sync_committee_signature: SignatureBytes::INFINITY,
        }
    }
}

/// The aggregated signatures of one sync subcommittee.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SyncCommitteeContribution {
    /// The slot of the sync committee messages that were aggregated.
    pub slot: Slot,
    /// The block root that the members signed.
    pub beacon_block_root: Root,
    /// Which of the sync committee's four subcommittees (subnets) the aggregated signatures come from.
    pub subcommittee_index: SubcommitteeIndex,
    /// One bit per subcommittee member, set if the member signed.
    pub aggregation_bits: Bitvector<SYNC_SUBCOMMITTEE_SIZE>,
    /// The aggregate signature of the participating members.
    pub signature: SignatureBytes,
}

/// A contribution with its selection proof.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct ContributionAndProof {
    /// The aggregator.
    pub aggregator_index: ValidatorIndex,
    /// The sync subcommittee's messages, as aggregated by the validator `aggregator_index`.
    pub contribution: SyncCommitteeContribution,
    /// The selection proof: the selection data, signed in the domain
    /// [`SyncCommitteeSelectionProof`](crate::DomainType::SyncCommitteeSelectionProof).
    pub selection_proof: SignatureBytes,
}

/// A contribution with its aggregator's signature.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedContributionAndProof {
    /// The sync committee contribution, with the aggregator's index and selection proof.
    pub message: ContributionAndProof,
    /// The aggregator's signature over `message`, in the [`ContributionAndProof`](crate::DomainType::ContributionAndProof) domain.
    pub signature: SignatureBytes,
}
