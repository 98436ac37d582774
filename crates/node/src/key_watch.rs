//! Watches whether another client still signs with keys that were split for the cluster.
//!
//! A slashing ledger cannot see that. So at the first start of a cluster whose keys were split, the node signs no
//! attestation and no block until the beacon node has seen no vote of the validators for some epochs. A later start would see
//! the votes of the cluster itself, so a marker beside the ledger says how long the watch lasts. It also ends when enough
//! peers sign: then the votes are the cluster's own.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use beacon::client::Client;
use cluster::GroupKey;
use duty::{DutyKind, PartialSet};
use eth::{Epoch, Slot, Spec, ValidatorIndex};
use parking_lot::Mutex;
use qbft::PeerIndex;
use slashing::{Interchange, Refusal};
use store::clock::Clock;
use store::ledger::LedgerHandle;
use store::{ledger_setup, names};
use telemetry::status::Status;
use tokio::sync::watch;

use crate::Error;

/// What the watch needs.
pub(crate) struct KeyWatchParts {
    pub(crate) client: Client,
    pub(crate) ledger: LedgerHandle,
    pub(crate) status: Arc<Status>,
    pub(crate) spec: Arc<Spec>,
    pub(crate) clock: Clock,
    pub(crate) validators: Vec<GroupKey>,
    /// Full epochs that have to be quiet.
    pub(crate) epochs: u64,
    /// Peers that have to sign for the cluster to be at work: more than may lie.
    pub(crate) peers: usize,
}

/// Begins a watch if this is the first start of a cluster whose keys were split. To be called before the ledger is
/// created. Returns the marker while there is a watch.
///
/// # Errors
/// A declared history cannot be read, or the marker cannot be written.
pub(crate) fn begin(ledger: &Path, declaration: &Path, now: Epoch) -> Result<Option<PathBuf>, Error> {
    let marker = ledger.with_file_name(names::KEYS_WATCHED);
    if marker.exists() {
        return Ok(Some(marker));
    }
    let is_first = !ledger_setup::exists(ledger)?;
    let declared = ledger_setup::declared(ledger, declaration)?;
    let is_split = declaration.with_file_name(names::KEYS_SPLIT).exists();
    if !is_first || !declared.is_some_and(|(_, history)| is_split || has_signed_before(&history, now)) {
        return Ok(None);
    }
    fs::write(&marker, "").map_err(|cause| store::Error::Write { path: marker.clone(), cause })?;
    Ok(Some(marker))
}

/// Ends a watch that the operator does not want.
pub(crate) fn skip(ledger: &Path) {
    // Usually there is none.
    let _ = fs::remove_file(ledger.with_file_name(names::KEYS_WATCHED));
}

/// Whether the keys signed before, elsewhere: the only sign of keys that another program has split. A history that reaches
/// the present epoch may be that of a changed cluster, whose old key shares sign until then.
fn has_signed_before(history: &Interchange, now: Epoch) -> bool {
    let targets = history.data.iter().flat_map(|validator| &validator.signed_attestations);
    targets.map(|vote| vote.target_epoch).max().is_some_and(|last| last < now)
}

/// Tells a watch which peers sign.
#[derive(Clone)]
pub(crate) struct SigningPeers {
    peers: Arc<Mutex<BTreeSet<PeerIndex>>>,
    needed: usize,
    are_enough: watch::Sender<bool>,
}

impl SigningPeers {
    fn new(needed: usize) -> SigningPeers {
        SigningPeers { peers: Arc::default(), needed, are_enough: watch::Sender::new(false) }
    }

    /// Takes a peer's partial signatures. Attestations are signed by nodes whose own watch is over.
    pub(crate) fn signed(&self, peer: PeerIndex, set: &PartialSet) {
        if set.duty.kind == DutyKind::Attester && !*self.are_enough.borrow() {
            let mut peers = self.peers.lock();
            peers.insert(peer);
            if peers.len() >= self.needed {
                self.are_enough.send_replace(true);
            }
        }
    }
}

/// Watches in the background until the keys were quiet for long enough.
pub(crate) async fn start(parts: KeyWatchParts, marker: PathBuf) -> SigningPeers {
    let signing_peers = SigningPeers::new(parts.peers);
    let suspended = parts.validators.iter().map(|key| (*key, Refusal::KeysWatched)).collect();
    parts.ledger.suspend(suspended).await;
    parts.status.update(|state| state.are_keys_watched = true);
    tracing::warn!(
        topic = "ledger",
        epochs = parts.epochs,
        "these keys were split: the node signs no attestation and no block until no other client has \
         voted with them for some epochs (--doppelganger-epochs)"
    );
    let mut are_enough = signing_peers.are_enough.subscribe();
    tokio::spawn(async move {
        tokio::select! {
            () = parts.watch() => {}
            Ok(_) = are_enough.wait_for(|are_enough| *are_enough) => {
                tracing::info!(topic = "ledger", "the cluster signs already, so this node does not watch its keys");
            }
        }
        parts.ledger.resume(parts.validators.iter().copied().collect()).await;
        parts.status.update(|state| state.are_keys_watched = false);
        if let Err(error) = fs::remove_file(&marker) {
            tracing::warn!(
                topic = "ledger", %error, file = %marker.display(),
                "cannot delete this file; the next start would watch the keys again"
            );
        }
    });
    signing_peers
}

impl KeyWatchParts {
    /// Returns when no validator has voted for enough epochs in a row.
    async fn watch(&self) {
        let mut epoch = Epoch(self.spec.epoch_of(self.spec.slot_at_ns(self.clock.now().0)).0 + 1);
        let mut quiet = 0;
        while quiet < self.epochs {
            // The last votes of an epoch come into the blocks of the next one's first slots.
            let ask_at = Slot(self.spec.first_slot(Epoch(epoch.0 + 1)).0 + 1);
            self.clock.until(self.spec.slot_start_ns(ask_at)).await;
            match self.voters(epoch).await {
                Ok(voters) if voters.is_empty() => quiet += 1,
                Ok(voters) => {
                    quiet = 0;
                    self.report(epoch, &voters).await;
                }
                Err(error) => {
                    quiet = 0;
                    tracing::error!(
                        topic = "ledger", %error, %epoch,
                        "the beacon node does not tell whether another client votes with these keys, so this node does not sign. \
                         Some beacon nodes have to be started with a flag for it. If you are sure that all other clients are \
                         stopped, start with --doppelganger-epochs 0"
                    );
                }
            }
            epoch = Epoch(epoch.0 + 1);
        }
        tracing::info!(topic = "ledger", "no other client votes with these keys: the node signs from now on");
    }

    async fn voters(&self, epoch: Epoch) -> Result<BTreeMap<ValidatorIndex, GroupKey>, beacon::Error> {
        let keys: Vec<_> = self.validators.iter().map(|key| key.0).collect();
        let known = self.client.validators_by_pubkey(&keys).await?.into_iter();
        let known: BTreeMap<ValidatorIndex, GroupKey> =
            known.map(|validator| (validator.index, GroupKey(validator.pubkey))).collect();
        if known.is_empty() {
            return Ok(known);
        }
        let indices: Vec<ValidatorIndex> = known.keys().copied().collect();
        let is_live = self.client.liveness(epoch, &indices).await?;
        Ok(known.into_iter().filter(|(index, _)| is_live.get(index) == Some(&true)).collect())
    }

    async fn report(&self, epoch: Epoch, voters: &BTreeMap<ValidatorIndex, GroupKey>) {
        let validator = voters.keys().next().map(ToString::to_string).unwrap_or_default();
        tracing::error!(
            topic = "ledger", %epoch, validators = voters.len(), validator,
            "another client votes with the whole keys of these validators: stop it for good. This node signs nothing for the \
             cluster until two epochs were quiet, or the validators would be slashed"
        );
        self.ledger.suspend(voters.values().map(|key| (*key, Refusal::SignedElsewhere)).collect()).await;
    }
}

#[cfg(test)]
mod tests;
