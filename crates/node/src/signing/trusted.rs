//! The node's own keyring as a signer whose signatures the node does not verify again. Those of remote signers and validator
//! clients are always verified.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use bls::ShareIndex;
use cluster::GroupKey;
use custody::{Keyring, Signer, SignerError, SigningOrder};
use eth::SignatureBytes;
use futures::future::BoxFuture;
use signer::KeyTable;

/// A keyring that enters its signatures in the [`KeyTable`] as valid. It holds only key shares whose public keys are this node's in
/// the lock.
#[derive(Clone)]
pub(super) struct TrustedKeyring {
    pub(super) keyring: Arc<Keyring>,
    pub(super) keys: Arc<KeyTable>,
    pub(super) share: ShareIndex,
}

impl Signer for TrustedKeyring {
    fn name(&self) -> String {
        self.keyring.name()
    }

    fn validators(&self) -> BTreeSet<GroupKey> {
        self.keyring.validators()
    }

    fn sign(&self, order: SigningOrder) -> BoxFuture<'_, Vec<Result<SignatureBytes, SignerError>>> {
        Box::pin(Arc::clone(&self.keys).sign_trusted(Arc::clone(&self.keyring), order, self.share))
    }
}

impl fmt::Debug for TrustedKeyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.keyring.fmt(f)
    }
}

#[cfg(test)]
mod tests;
