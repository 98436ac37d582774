//! Block headers.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use crate::{Root, SignatureBytes, Slot, ValidatorIndex};

/// A block header: the block with the root of its body. Its hash tree root is that of the block.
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
pub struct BeaconBlockHeader {
    /// The block's slot.
    pub slot: Slot,
    /// The proposer.
    pub proposer_index: ValidatorIndex,
    /// Root of the block it builds on.
    pub parent_root: Root,
    /// Root of the beacon state after it.
    pub state_root: Root,
    /// Root of its body.
    pub body_root: Root,
}

/// A block header with the proposer's signature.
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
pub struct SignedBeaconBlockHeader {
    /// The header.
    pub message: BeaconBlockHeader,
    /// Signature over it, domain [`BeaconProposer`](crate::DomainType::BeaconProposer) of the slot's epoch.
    pub signature: SignatureBytes,
}
