//! Gloas containers whose sizes depend on the preset: attestations and blocks.
//!
//! A Gloas attestation has the same encoding as in Electra but a different root, because EIP-7688 makes it a progressive container. Phalanx
//! stores attestations in the Electra types, and converts them to these types only for hashing.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use super::preset::{COMMITTEES_PER_SLOT, PRESET, PTC_SIZE};
use super::sync::SyncAggregate;
use crate::collection::{Bitvector, ProgressiveBits, ProgressiveList};
use crate::containers::block::{Block, Body, Contents, SignedBlock};
use crate::containers::gloas::{
    AttesterSlashing, ExecutionPayloadBid, ExecutionRequests, SignedExecutionPayloadBid,
};
use crate::containers::operations::{Deposit, Eth1Data, ProposerSlashing, SignedBlsToExecutionChange};
use crate::{
    AttestationData, Fork, Graffiti, PayloadAttestationData, Preset, SignatureBytes, SignedVoluntaryExit,
    ValidatorIndex,
};

/// An aggregated attestation by validators from one or more committees.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct Attestation {
    /// One bit per member of the committees in `committee_bits`, concatenated in order. A set bit means that the member attested.
    pub aggregation_bits: ProgressiveBits,
    /// The attestation data that was signed.
    pub data: AttestationData,
    /// The aggregate signature of the attesting validators.
    pub signature: SignatureBytes,
    /// One bit per committee in the slot, set for the committees that this attestation covers.
    pub committee_bits: Bitvector<COMMITTEES_PER_SLOT>,
}

/// An aggregate with its selection proof.
#[derive(Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot)]
pub struct AggregateAndProof {
    /// The aggregator.
    pub aggregator_index: ValidatorIndex,
    /// The aggregate.
    pub aggregate: Attestation,
    /// The aggregator's signature of the slot, which proves that it was selected to aggregate.
    pub selection_proof: SignatureBytes,
}

/// An aggregate with its aggregator's signature.
#[derive(Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot)]
pub struct SignedAggregateAndProof {
    /// The aggregate.
    pub message: AggregateAndProof,
    /// The aggregator's signature over `message`.
    pub signature: SignatureBytes,
}

/// An aggregated attestation by members of the payload timeliness committee.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct PayloadAttestation {
    /// One bit per committee member, set if the member attested.
    pub aggregation_bits: Bitvector<PTC_SIZE>,
    /// The payload attestation data that was signed.
    pub data: PayloadAttestationData,
    /// The aggregate signature of the attesting committee members.
    pub signature: SignatureBytes,
}

/// A block body. The execution payload is published later, in an envelope.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct BeaconBlockBody {
    /// The proposer's RANDAO reveal, which contributes to the chain's randomness.
    pub randao_reveal: SignatureBytes,
    /// The proposer's vote on the deposit contract's state.
    pub eth1_data: Eth1Data,
    /// The 32 bytes of arbitrary data that the proposer put in the block.
    pub graffiti: Graffiti,
    /// Proofs that proposers signed conflicting blocks.
    pub proposer_slashings: ProgressiveList<ProposerSlashing>,
    /// Proofs that validators signed conflicting attestations.
    pub attester_slashings: ProgressiveList<AttesterSlashing>,
    /// The attestations included in the block.
    pub attestations: ProgressiveList<Attestation>,
    /// The deposits from the deposit contract that this block includes, each with its Merkle proof.
    pub deposits: ProgressiveList<Deposit>,
    /// Exits.
    pub voluntary_exits: ProgressiveList<SignedVoluntaryExit>,
    /// The sync committee's signature.
    pub sync_aggregate: SyncAggregate,
    /// Changes of withdrawal credentials.
    pub bls_to_execution_changes: ProgressiveList<SignedBlsToExecutionChange>,
    /// The bid that identifies the block's payload and its builder.
    pub signed_execution_payload_bid: SignedExecutionPayloadBid,
    /// Attestations to the timeliness of the previous block's payload.
    pub payload_attestations: ProgressiveList<PayloadAttestation>,
    /// The execution requests of the payload that this block builds on.
    pub parent_execution_requests: ExecutionRequests,
}

/// An unsigned beacon block, which contains a bid instead of an execution payload.
pub type BeaconBlock = Block<BeaconBlockBody>;
/// A block with its proposer's signature.
pub type SignedBeaconBlock = SignedBlock<BeaconBlockBody>;
/// A block with the payload that its proposer built.
pub type BlockContents = Contents<BeaconBlockBody, ExecutionRequests>;

impl Body for BeaconBlockBody {
    type Requests = ExecutionRequests;
    type SignedBlock = SignedBeaconBlock;
    const PRESET: Preset = PRESET;
    const FORK: Fork = Fork::Gloas;

    fn randao_reveal(&self) -> crate::Reveal {
        self.randao_reveal.into()
    }

    fn graffiti(&self) -> Graffiti {
        self.graffiti
    }

    fn bid(&self) -> (&ExecutionPayloadBid, SignatureBytes) {
        (&self.signed_execution_payload_bid.message, self.signed_execution_payload_bid.signature)
    }
}
