//! Heze containers whose sizes depend on the preset: blocks. Attestations are those of Gloas.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use super::gloas::{self, Attestation, PayloadAttestation};
use super::preset::PRESET;
use super::sync::SyncAggregate;
use crate::collection::ProgressiveList;
use crate::containers::block::{Block, Body, Contents, SignedBlock};
use crate::containers::gloas::{AttesterSlashing, ExecutionPayloadBid, SignedExecutionPayloadBid};
use crate::containers::heze::ExecutionRequests;
use crate::containers::operations::{ProposerSlashing, SignedBlsToExecutionChange};
use crate::{Fork, Graffiti, Preset, SignatureBytes, SignedVoluntaryExit};

/// An unsigned beacon block.
pub type BeaconBlock = Block<BeaconBlockBody>;
/// A block with its proposer's signature.
pub type SignedBeaconBlock = SignedBlock<BeaconBlockBody>;
/// A block with the payload that its proposer built.
pub type BlockContents = Contents<BeaconBlockBody, ExecutionRequests>;

/// A block body. The two inactive fields were `eth1_data` and `deposits` (EIP-8015).
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container, active_fields = [1, 0, 1, 1, 1, 1, 0, 1, 1, 1, 1, 1, 1])]
pub struct BeaconBlockBody {
    /// The proposer's RANDAO reveal.
    pub randao_reveal: SignatureBytes,
    /// The proposer's graffiti.
    pub graffiti: Graffiti,
    /// Proofs that proposers signed conflicting blocks.
    pub proposer_slashings: ProgressiveList<ProposerSlashing>,
    /// Proofs that validators signed conflicting attestations.
    pub attester_slashings: ProgressiveList<AttesterSlashing>,
    /// The attestations included in the block.
    pub attestations: ProgressiveList<Attestation>,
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
    /// The execution requests of the payload that this block builds on. They have Heze's type even if that payload is from Gloas.
    pub parent_execution_requests: ExecutionRequests,
}

impl Body for BeaconBlockBody {
    type Requests = ExecutionRequests;
    type SignedBlock = SignedBeaconBlock;
    const PRESET: Preset = PRESET;
    const FORK: Fork = Fork::Heze;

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

impl From<gloas::BeaconBlockBody> for BeaconBlockBody {
    fn from(body: gloas::BeaconBlockBody) -> BeaconBlockBody {
        BeaconBlockBody {
            randao_reveal: body.randao_reveal,
            graffiti: body.graffiti,
            proposer_slashings: body.proposer_slashings,
            attester_slashings: body.attester_slashings,
            attestations: body.attestations,
            voluntary_exits: body.voluntary_exits,
            sync_aggregate: body.sync_aggregate,
            bls_to_execution_changes: body.bls_to_execution_changes,
            signed_execution_payload_bid: body.signed_execution_payload_bid,
            payload_attestations: body.payload_attestations,
            parent_execution_requests: body.parent_execution_requests.into(),
        }
    }
}
