//! The RANDAO reveal, which is a proposer's contribution to the chain's randomness.

use crate::{Container, Epoch, Root};

/// Returns the hash tree root of `epoch`. A proposer signs it as its RANDAO reveal, in that epoch's [`Randao`](crate::DomainType::Randao)
/// domain.
pub fn epoch_root(epoch: Epoch) -> Root {
    epoch.root()
}

/// A RANDAO reveal, as far as it takes to compare two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reveal {
    /// The proposer's signature of the epoch.
    Signature(crate::SignatureBytes),
    /// The root of a [`VrfProof`](crate::izar::VrfProof), from Izar on.
    VrfProof(Root),
}

impl Reveal {
    /// `None` from Izar on.
    pub fn signature(self) -> Option<crate::SignatureBytes> {
        if let Reveal::Signature(signature) = self { Some(signature) } else { None }
    }
}

impl From<crate::SignatureBytes> for Reveal {
    fn from(signature: crate::SignatureBytes) -> Reveal {
        Reveal::Signature(signature)
    }
}
