//! The RANDAO reveal, which is a proposer's contribution to the chain's randomness.

use crate::{Container, Epoch, Root};

/// Returns the hash tree root of `epoch`. A proposer signs it as its RANDAO reveal, in that epoch's [`Randao`](crate::DomainType::Randao)
/// domain.
pub fn epoch_root(epoch: Epoch) -> Root {
    epoch.root()
}
