//! A signer for the node's own key shares. Its signatures skip verification, because the shares have been checked against the cluster lock.
//! Signatures from remote signers and validator clients are always verified.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use bls::ShareIndex;
use cluster::GroupKey;
use custody::{CustodyHandle, Message, Signer, SignerError, SigningOrder};
use eth::SignatureBytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use signer::KeyTable;
use store::cluster_files::Membership;
use tokio::task::block_in_place;

use crate::error::Failure;
use crate::keeper::link::Link;
use crate::keeper::request::{Decryption, Request, Response};

/// Signs with the node's own key shares, through the process that holds them (the keeper). Tells the [`KeyTable`], which verifies partial
/// signatures, to accept these signatures unchecked.
///
/// They are known to be valid, because the keeper only loads a key share whose public key matches this node's entry in the cluster lock.
pub(crate) struct OwnShares {
    pub(super) keeper: Link,
    pub(super) custody: CustodyHandle,
    pub(super) keys: Arc<KeyTable>,
    pub(super) share: ShareIndex,
    /// The validators whose key shares are decrypted and ready to sign, as last reported by the key-holding process behind `keeper`.
    pub(super) held: Mutex<BTreeSet<GroupKey>>,
}

impl OwnShares {
    pub(crate) async fn of(
        keeper: &Link,
        custody: CustodyHandle,
        membership: &Membership,
    ) -> Result<Arc<OwnShares>, Failure> {
        let keys = membership.key_table();
        let share = membership.share;
        let shares = OwnShares { keeper: keeper.clone(), custody, keys, share, held: Mutex::default() };
        shares.update(None).await?;
        Ok(Arc::new(shares))
    }

    /// Waits until this node's validator keystores have been decrypted. Returns true if at least one was.
    ///
    /// After each progress update, it calls one of these:
    ///
    /// - `on_report`, if the update was logged or is the last one. This callback may be expensive.
    /// - `on_ready`, for all other updates, which mean that more key shares can sign.
    ///
    /// It then calls `urgent` with the validators whose shares are ready, to ask which ones to decrypt next.
    pub(super) async fn follow(
        &self,
        on_ready: impl Fn(),
        on_report: impl Fn(),
        urgent: impl Fn(&BTreeSet<GroupKey>) -> Vec<GroupKey>,
    ) -> bool {
        let mut known = Decryption::default();
        while let Ok(latest) = self.update(Some(known)).await {
            block_in_place(|| if latest.reports == known.reports { on_ready() } else { on_report() });
            match latest.are_open {
                Some(are_open) => return are_open,
                None => known = latest,
            }
            let next = urgent(&self.held.lock());
            if self.keeper.notify(Request::DecryptFirst(next)).await.is_err() {
                break;
            }
        }
        false
    }

    /// Signs the messages with this node's own keystores. Skips any block or attestation that is not recorded in the slashing protection
    /// database.
    ///
    /// Returns an empty map unless those keystores can sign all the messages. Some key shares may be in a remote signer, for example.
    /// `signer::Signers` then splits the messages between the signers, and calls them in parallel.
    pub(super) async fn sign_recorded(
        &self,
        messages: &[(GroupKey, Message)],
    ) -> BTreeMap<GroupKey, SignatureBytes> {
        let keys: Vec<GroupKey> = messages.iter().map(|(key, _)| *key).collect();
        if !self.holds_all(&keys) {
            return BTreeMap::new();
        }
        let mut signatures = BTreeMap::new();
        for (key, result) in keys.into_iter().zip(self.custody.sign(messages.to_vec()).await) {
            if let Ok(made) = result {
                signatures.insert(key, self.keys.take_own(made, self.share));
            }
        }
        signatures
    }

    fn holds_all(&self, keys: &[GroupKey]) -> bool {
        let held = self.held.lock();
        keys.iter().all(|key| held.contains(key))
    }

    async fn update(&self, known: Option<Decryption>) -> Result<Decryption, Failure> {
        let Response::Shares(latest, held) = self.keeper.request(Request::Shares(known)).await? else {
            return Err(Failure::new("the key process did not list its key shares"));
        };
        *self.held.lock() = held;
        Ok(latest)
    }
}

impl Signer for OwnShares {
    fn name(&self) -> String {
        "this node's keystores".to_owned()
    }

    fn validators(&self) -> BTreeSet<GroupKey> {
        self.held.lock().clone()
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
