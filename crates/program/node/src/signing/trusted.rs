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
    /// The validators whose key shares are decrypted and ready to sign, as last reported by the keeper, the process that holds the key
    /// shares.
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

    /// Follows the decryption of this node's keystores until it has finished. Returns true if at least one keystore was decrypted.
    ///
    /// Another thread or process decrypts the keystores, and sends progress updates. Each update calls one of two callbacks:
    ///
    /// - `on_report` for the occasional updates that also appear in the log, and at the end. Put slow work here.
    /// - `on_ready` for the frequent updates in between, which mean that more key shares can sign.
    ///
    /// After each update but the last, `urgent` gets the validators that can already sign. It returns the other validators whose keystores
    /// should be decrypted next.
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

    /// Signs the messages with this node's own keystores. A block or attestation that the slashing protection database has not recorded is
    /// left out of the result, and the other messages are still signed.
    ///
    /// If the keystores lack the key share for any of the messages, this signs nothing and returns an empty map. For example, some shares
    /// may be in a remote signer. The caller then falls back to splitting the messages between all signers, which sign in parallel.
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
