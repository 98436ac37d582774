//! The key material that a ceremony produces for one validator.

use bls::{GroupPublicKey, SecretKey, SharePublicKey};
use cluster::GroupKey;
use eth::PublicKeyBytes;

/// One validator's public key, the public keys of all its shares, and this node's secret share.
#[derive(Clone, Debug)]
pub(crate) struct Keys {
    pub(crate) group: GroupPublicKey,
    /// The public keys of all shares, indexed by share number minus one.
    pub(crate) shares: Vec<SharePublicKey>,
    pub(crate) secret: SecretKey,
}

impl Keys {
    pub(crate) fn group_key(&self) -> GroupKey {
        GroupKey(PublicKeyBytes(self.group.to_bytes()))
    }
}
