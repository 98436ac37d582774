//! Newtypes for the beacon chain's numbers and byte strings.
//!
//! Each kind of number has its own type, so that an epoch can never be passed as a slot. JSON follows the Beacon API: integers are quoted
//! decimals, and bytes are `0x`-prefixed lower-case hex (parsing accepts any case). The SSZ encoding is that of the wrapped value.

mod byte_string;
mod number;
mod uint256;

pub use byte_string::{
    Address, Bytes40, Domain, Graffiti, Hash32, HexError, KzgCommitment, KzgProof, PublicKeyBytes, Root,
    SignatureBytes, Version,
};
pub(crate) use number::quoted_u16;
pub use number::{
    CommitteeIndex, Epoch, Slot, SubcommitteeIndex, SyncCommitteePosition, ValidatorIndex, quoted_u64,
};
pub use uint256::Uint256;
