//! Izar containers whose sizes depend on the preset: attestations and blocks.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::preset::{COMMITTEES_PER_SLOT, PRESET};
use crate::collection::{Bitvector, ProgressiveBits, ProgressiveList};
use crate::container::Field;
use crate::containers::block::{Block, Body, Contents};
use crate::containers::gloas::ExecutionPayloadBid;
use crate::containers::izar::{
    AttesterSlashing, ExecutionRequests, ProposerSlashing, SignedExecutionPayloadBid,
};
use crate::izar::{Signed, VrfProof, XmssSignature};
use crate::{AttestationData, Container, Fork, Graffiti, Preset, Reveal, Root, SignatureBytes};

/// A block body.
pub type BeaconBlockBody = BodyWith<ProgressiveList<AttesterSlashing>, ProgressiveList<Attestation>>;
/// An unsigned beacon block.
pub type BeaconBlock = Block<BeaconBlockBody>;
/// A block with its proposer's signature.
pub type SignedBeaconBlock = Signed<BeaconBlock>;
/// A block with the payload that its proposer built.
pub type BlockContents = Contents<BeaconBlockBody, ExecutionRequests>;

/// A body with only the roots of its attestations and attester slashings, which take up to 1.3 MB. Its own root stays the same.
pub(crate) type SlimBody = BodyWith<Root, Root>;
pub(crate) type SlimBlock = Block<SlimBody>;
pub(crate) type SlimContents = Contents<SlimBody, ExecutionRequests>;

/// The attestations of validators from one or more committees.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct Attestation {
    /// One bit per member of the committees in `committee_bits`.
    pub aggregation_bits: ProgressiveBits,
    /// What they have signed.
    pub data: AttestationData,
    /// One signature for each attester, ordered by validator index and not by bit.
    pub signature: ProgressiveList<XmssSignature>,
    /// One bit per committee in the slot.
    pub committee_bits: Bitvector<COMMITTEES_PER_SLOT>,
}

/// The fields of a block body. Exits, the sync aggregate, changes of credentials and payload attestations have become inactive.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container, active_fields = [1, 0, 1, 1, 1, 1, 0, 0, 0, 0, 1, 0, 1])]
pub struct BodyWith<AttesterSlashings: Field, Attestations: Field> {
    /// The proposer's RANDAO reveal.
    pub randao_reveal: VrfProof,
    /// The proposer's graffiti.
    pub graffiti: Graffiti,
    /// Proofs that proposers signed conflicting blocks.
    pub proposer_slashings: ProgressiveList<ProposerSlashing>,
    /// Proofs that validators signed conflicting attestations.
    pub attester_slashings: AttesterSlashings,
    /// The attestations included in the block.
    pub attestations: Attestations,
    /// The bid that identifies the block's payload and its builder.
    pub signed_execution_payload_bid: SignedExecutionPayloadBid,
    /// The execution requests of the payload that this block builds on. They have Izar's type even if that payload is from Heze.
    pub parent_execution_requests: ExecutionRequests,
}

impl<S, A> Body for BodyWith<S, A>
where
    S: Field + Serialize + DeserializeOwned,
    A: Field + Serialize + DeserializeOwned,
{
    type Requests = ExecutionRequests;
    type SignedBlock = Signed<Block<Self>>;
    const PRESET: Preset = PRESET;
    const FORK: Fork = Fork::Izar;

    fn randao_reveal(&self) -> Reveal {
        self.randao_reveal.reveal()
    }

    fn graffiti(&self) -> Graffiti {
        self.graffiti
    }

    fn bid(&self) -> (&ExecutionPayloadBid, SignatureBytes) {
        (&self.signed_execution_payload_bid.message, SignatureBytes::ZERO)
    }
}

impl From<BeaconBlockBody> for SlimBody {
    fn from(body: BeaconBlockBody) -> SlimBody {
        SlimBody {
            randao_reveal: body.randao_reveal,
            graffiti: body.graffiti,
            proposer_slashings: body.proposer_slashings,
            attester_slashings: body.attester_slashings.root(),
            attestations: body.attestations.root(),
            signed_execution_payload_bid: body.signed_execution_payload_bid,
            parent_execution_requests: body.parent_execution_requests,
        }
    }
}
