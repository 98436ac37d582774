//! The containers around an execution payload that is published separately from its block (EIP-7732). Each fork names them with its own
//! type of execution requests.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use crate::collection::{ByteVector, List};
use crate::container::Field;
use crate::primitives::quoted_u64;
use crate::proposal::{BLOB_BYTES, MAX_BLOBS};
use crate::{KzgProof, Root, SignatureBytes};

/// The KZG proofs for the cells of a block's blobs. The limit is `FIELD_ELEMENTS_PER_EXT_BLOB * MAX_BLOB_COMMITMENTS_PER_BLOCK`.
pub type CellProofs = List<KzgProof, 33_554_432>;
/// A block's blobs, each of `FIELD_ELEMENTS_PER_BLOB` elements of 32 bytes.
pub type Blobs = List<ByteVector<BLOB_BYTES>, MAX_BLOBS>;

/// `ExecutionPayloadEnvelope`: the payload that a block's bid committed to. The bidder signs this envelope and publishes it after the
/// block.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct Envelope<Payload: Field, Requests: Field> {
    /// The execution block, with its transactions.
    pub payload: Payload,
    /// The payload's requests to the beacon chain.
    pub execution_requests: Requests,
    /// The builder's index, or [`SELF_BUILD`](super::gloas::SELF_BUILD) if the proposer built the payload.
    #[serde(with = "quoted_u64")]
    pub builder_index: u64,
    /// The root of the beacon block whose bid committed to this payload.
    pub beacon_block_root: Root,
    /// The parent root of that beacon block.
    pub parent_beacon_block_root: Root,
}

impl<Payload: Field, Requests: Field> Envelope<Payload, Requests> {
    /// Converts the envelope to a later fork's. Its root changes.
    pub fn upgrade<Later: Field + From<Requests>>(self) -> Envelope<Payload, Later> {
        Envelope {
            payload: self.payload,
            execution_requests: self.execution_requests.into(),
            builder_index: self.builder_index,
            beacon_block_root: self.beacon_block_root,
            parent_beacon_block_root: self.parent_beacon_block_root,
        }
    }
}

/// `SignedExecutionPayloadEnvelope`: a payload envelope with its builder's signature.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedEnvelope<E: Field> {
    /// The envelope.
    pub message: E,
    /// The signature over the envelope, in the [`BeaconBuilder`](crate::DomainType::BeaconBuilder) domain of the slot's epoch. The proposer
    /// signs if it built the payload itself.
    pub signature: SignatureBytes,
}

/// `SignedExecutionPayloadEnvelopeContents`: a signed payload with its blobs and their KZG proofs. Used to publish the payload through a
/// beacon node that did not build it, and so does not have the blobs.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedEnvelopeContents<E: Field> {
    /// The execution payload that `blobs` belong to, signed by whoever built it.
    pub signed_execution_payload_envelope: SignedEnvelope<E>,
    /// A proof for each cell of each blob.
    pub kzg_proofs: CellProofs,
    /// The blobs.
    pub blobs: Blobs,
}
