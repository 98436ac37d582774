//! Voluntary exit messages, with which a validator stops validating.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use crate::{Epoch, SignatureBytes, ValidatorIndex};

/// A validator's request to exit.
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
pub struct VoluntaryExit {
    /// The earliest epoch at which the exit may be processed.
    pub epoch: Epoch,
    /// The validator.
    pub validator_index: ValidatorIndex,
}

/// A signed voluntary exit. Its SSZ encoding is 112 bytes.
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
pub struct SignedVoluntaryExit {
    /// The exit.
    pub message: VoluntaryExit,
    /// The signature over `message`, in the [`VoluntaryExit`](crate::DomainType::VoluntaryExit) domain, which EIP-7044 pins to Capella.
    pub signature: SignatureBytes,
}
