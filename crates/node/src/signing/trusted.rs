//! The node's own key shares as a signer whose signatures the node does not verify again. Those of remote signers and validator
//! clients are always verified.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use bls::ShareIndex;
use cluster::GroupKey;
use custody::{CustodyHandle, Signer, SignerError, SigningOrder};
use eth::SignatureBytes;
use futures::future::BoxFuture;
use signer::KeyTable;

/// Enters the signatures of the node's custody in the [`KeyTable`] as valid. That holds only key shares whose public keys are this node's in
/// the lock.
pub(super) struct OwnShares {
    pub(super) custody: CustodyHandle,
    pub(super) keys: Arc<KeyTable>,
    pub(super) share: ShareIndex,
}

impl Signer for OwnShares {
    fn name(&self) -> String {
        "this node's keystores".to_owned()
    }

    fn validators(&self) -> BTreeSet<GroupKey> {
        self.custody.validators()
    }

    fn sign(&self, order: SigningOrder) -> BoxFuture<'_, Vec<Result<SignatureBytes, SignerError>>> {
        Box::pin(async {
            let made = self.custody.sign(order.into_messages()).await;
            made.into_iter().map(|made| made.map(|made| self.keys.take_own(made, self.share))).collect()
        })
    }
}

impl fmt::Debug for OwnShares {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.custody.fmt(f)
    }
}

#[cfg(test)]
mod tests;
