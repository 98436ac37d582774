//! Signature domains, which separate signatures by purpose, chain and fork.

use libssz_derive::HashTreeRoot;
use serde::{Deserialize, Serialize};

use crate::container::hash_tree_root;
use crate::{Domain, Epoch, Root, Version};

/// The purpose of a signature. Each variant has a four-byte value, defined in the consensus or builder specification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum DomainType {
    /// For a proposer's signature over a beacon block.
    BeaconProposer,
    /// For an attester's signature over attestation data.
    BeaconAttester,
    /// For a proposer's RANDAO reveal, which is a signature over the epoch.
    Randao,
    /// For deposit messages. These signatures are valid on every fork.
    Deposit,
    /// For voluntary exits.
    VoluntaryExit,
    /// For the signature over a slot that determines whether a validator aggregates attestations.
    SelectionProof,
    /// For an aggregator's signature over an aggregate attestation and its selection proof.
    AggregateAndProof,
    /// For a sync committee member's signature over a block root.
    SyncCommittee,
    /// For the signature over a slot and subcommittee that determines whether a validator aggregates sync committee messages.
    SyncCommitteeSelectionProof,
    /// For an aggregator's signature over a sync committee contribution and its selection proof.
    ContributionAndProof,
    /// For a change from BLS to execution withdrawal credentials. These signatures are valid on every fork.
    BlsToExecutionChange,
    /// For a builder's bid and the payload that it committed to. A proposer uses this domain to sign a payload that it built itself
    /// (Gloas).
    BeaconBuilder,
    /// For a payload timeliness committee member's attestation to whether a payload arrived in time (Gloas).
    PtcAttester,
    /// For the fee recipient and gas limit preferences that a proposer publishes to builders (Gloas).
    ProposerPreferences,
    /// For validator registrations with builders. These signatures are valid on every fork, and on every chain with the same genesis fork
    /// version.
    ApplicationBuilder,
    /// For authenticating a proposer's payload request to a builder (Gloas). Like registrations, these signatures depend only on the
    /// genesis fork version.
    BuilderRequestAuth,
}

impl DomainType {
    /// All domain types.
    pub const ALL: [DomainType; 16] = [
        DomainType::BeaconProposer,
        DomainType::BeaconAttester,
        DomainType::Randao,
        DomainType::Deposit,
        DomainType::VoluntaryExit,
        DomainType::SelectionProof,
        DomainType::AggregateAndProof,
        DomainType::SyncCommittee,
        DomainType::SyncCommitteeSelectionProof,
        DomainType::ContributionAndProof,
        DomainType::BlsToExecutionChange,
        DomainType::BeaconBuilder,
        DomainType::PtcAttester,
        DomainType::ProposerPreferences,
        DomainType::ApplicationBuilder,
        DomainType::BuilderRequestAuth,
    ];

    /// Returns the four bytes that a domain of this type starts with.
    pub fn bytes(self) -> [u8; 4] {
        match self {
            DomainType::BeaconProposer => [0x00, 0, 0, 0],
            DomainType::BeaconAttester => [0x01, 0, 0, 0],
            DomainType::Randao => [0x02, 0, 0, 0],
            DomainType::Deposit => [0x03, 0, 0, 0],
            DomainType::VoluntaryExit => [0x04, 0, 0, 0],
            DomainType::SelectionProof => [0x05, 0, 0, 0],
            DomainType::AggregateAndProof => [0x06, 0, 0, 0],
            DomainType::SyncCommittee => [0x07, 0, 0, 0],
            DomainType::SyncCommitteeSelectionProof => [0x08, 0, 0, 0],
            DomainType::ContributionAndProof => [0x09, 0, 0, 0],
            DomainType::BlsToExecutionChange => [0x0A, 0, 0, 0],
            DomainType::BeaconBuilder => [0x0B, 0, 0, 0],
            DomainType::PtcAttester => [0x0C, 0, 0, 0],
            DomainType::ProposerPreferences => [0x0D, 0, 0, 0],
            DomainType::ApplicationBuilder => [0, 0, 0, 0x01],
            DomainType::BuilderRequestAuth => [0x0B, 0, 0, 0x01],
        }
    }

    /// Returns this domain type's key in `/eth/v1/config/spec`, or `None` if it is not part of the consensus specification.
    pub fn spec_key(self) -> Option<&'static str> {
        Some(match self {
            DomainType::BeaconProposer => "DOMAIN_BEACON_PROPOSER",
            DomainType::BeaconAttester => "DOMAIN_BEACON_ATTESTER",
            DomainType::Randao => "DOMAIN_RANDAO",
            DomainType::Deposit => "DOMAIN_DEPOSIT",
            DomainType::VoluntaryExit => "DOMAIN_VOLUNTARY_EXIT",
            DomainType::SelectionProof => "DOMAIN_SELECTION_PROOF",
            DomainType::AggregateAndProof => "DOMAIN_AGGREGATE_AND_PROOF",
            DomainType::SyncCommittee => "DOMAIN_SYNC_COMMITTEE",
            DomainType::SyncCommitteeSelectionProof => "DOMAIN_SYNC_COMMITTEE_SELECTION_PROOF",
            DomainType::ContributionAndProof => "DOMAIN_CONTRIBUTION_AND_PROOF",
            DomainType::BlsToExecutionChange => "DOMAIN_BLS_TO_EXECUTION_CHANGE",
            DomainType::BeaconBuilder => "DOMAIN_BEACON_BUILDER",
            DomainType::PtcAttester => "DOMAIN_PTC_ATTESTER",
            DomainType::ProposerPreferences => "DOMAIN_PROPOSER_PREFERENCES",
            DomainType::ApplicationBuilder | DomainType::BuilderRequestAuth => return None,
        })
    }
}

/// Implements `compute_domain` from the consensus specification: the domain type, followed by 28 bytes of the fork data root.
pub fn compute_domain(purpose: DomainType, fork_version: Version, genesis_validators_root: Root) -> Domain {
    let fork_data = ForkData { current_version: fork_version, genesis_validators_root };
    let mut domain = [0; 32];
    let (front, back) = domain.split_at_mut(4);
    front.copy_from_slice(&purpose.bytes());
    back.copy_from_slice(&hash_tree_root(&fork_data).0[..28]);
    Domain(domain)
}

/// Implements `compute_signing_root` from the consensus specification: the root that is signed for an object in a domain.
pub fn signing_root(object_root: Root, domain: Domain) -> Root {
    hash_tree_root(&SigningData { object_root, domain })
}

/// A chain's latest fork, as stored in the beacon state (`Fork` in the consensus specification).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForkVersions {
    /// The fork version before the latest fork.
    pub previous_version: Version,
    /// The version of the latest fork.
    pub current_version: Version,
    /// The epoch at which the latest fork activated.
    pub epoch: Epoch,
}

impl ForkVersions {
    /// Returns the fork version to use in signature domains for `epoch` (as in `get_domain` in the consensus specification).
    pub fn version_at(&self, epoch: Epoch) -> Version {
        if epoch < self.epoch { self.previous_version } else { self.current_version }
    }
}

#[derive(HashTreeRoot)]
struct ForkData {
    current_version: Version,
    genesis_validators_root: Root,
}

#[derive(HashTreeRoot)]
struct SigningData {
    object_root: Root,
    domain: Domain,
}
