//! Queries which of the cluster's validators attested in an epoch, for the engine's doppelganger check.
//!
//! A syncing beacon node knows no recent validators or attestations, and reports that without an error. So only beacon nodes that have been
//! synced since the start of the epoch are queried.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use beacon::client::Client;
use cluster::GroupKey;
use diagnosis::risk::Degradation;
use duty::Input;
use eth::{Epoch, ValidatorIndex};

use super::ChainClient;

/// Why a liveness query to a beacon node was inconclusive: the request failed, or the response omitted a validator.
#[derive(Debug, thiserror::Error)]
enum Unknown {
    #[error(transparent)]
    Request(#[from] beacon::Error),
    #[error("the response is missing validator {0}")]
    LeftOut(ValidatorIndex),
}

impl ChainClient {
    /// Queries which validators were live in `epoch`, for the doppelganger check.
    ///
    /// On a node restored from a backup, a quiet epoch proves too little. The cluster may have replaced its key shares since the backup,
    /// and the nodes with the new shares may just be offline. If old and new shares both sign, the validator can get slashed.
    ///
    /// So if no validator was live, a restored node reports the result as unknown, and the check keeps waiting. The node does so until all
    /// peers or the operator confirm that the restored shares are current.
    pub(crate) async fn liveness(self, epoch: Epoch) -> Input {
        let mut live = self.query_synced_beacon_nodes(epoch).await;
        if live.as_ref().is_some_and(BTreeSet::is_empty) && self.state.doubts_shares.load(Ordering::SeqCst) {
            tracing::warn!(
                topic = "backup", %epoch,
                help = "run `phalanx status` for the next step",
                "Restored node is still waiting: the validators are not attesting, so it cannot confirm that its key shares are current"
            );
            live = None;
        }
        Input::Liveness { epoch, live }
    }

    /// Probes the beacon nodes' liveness API in each slot of the doppelganger check. Never returns.
    ///
    /// The check itself sends its first request only after a whole epoch, and then one per epoch. Probing shows sooner that the API is
    /// unsupported, and also that the operator has fixed this.
    pub(super) async fn watch_liveness_support(&self) {
        let status = &self.config.status;
        while status.read(|state| state.is_checking_for_doppelgangers) {
            self.quiet_moment().await;
            self.probe_liveness().await;
        }

        status.note_degradation(Degradation::Liveness, None);
        std::future::pending().await
    }

    /// Tests whether the beacon nodes support the liveness API, and updates the warning in this node's status. The warning is cleared if
    /// any beacon node responds, and set if all reject the request. The response is never used for the doppelganger check itself.
    pub(super) async fn probe_liveness(&self) {
        // Validators that are not on the chain need no liveness request.
        let Some(index) = self.state.indices.lock().keys().next().copied() else { return };
        let slot = self.current_slot();
        let epoch = Epoch(self.config.spec.epoch_of(slot).0.saturating_sub(1));

        let mut rejections = Vec::new();
        for position in self.synced_since(slot) {
            match self.config.client.at(position).liveness(epoch, &[index]).await {
                Ok(_) => return self.config.status.note_degradation(Degradation::Liveness, None),
                Err(error) => rejections.push(error.liveness_rejection()),
            }
        }

        if let Some(Some(code)) = rejections.first()
            && rejections.iter().all(Option::is_some)
        {
            self.config.status.note_degradation(Degradation::Liveness, Some(format!("HTTP {code}")));
        }
    }

    async fn query_synced_beacon_nodes(&self, epoch: Epoch) -> Option<BTreeSet<GroupKey>> {
        let mut failure = None;
        for position in self.synced_since(self.config.spec.first_slot(epoch)) {
            match self.live_validators(&self.config.client.at(position), epoch).await {
                Ok(live) => return Some(live),
                Err(error) => _ = failure.get_or_insert(error),
            }
        }
        let Some(error) = failure else {
            tracing::warn!(
                topic = "ledger", %epoch,
                "Doppelganger check extended: no beacon node is known to have been synced for the whole epoch"
            );
            return None;
        };
        let condition = if self.config.status.read(|state| state.is_restored) {
            "Only if all other operators confirm that the key shares have not changed since the backup"
        } else {
            "If you are sure that all other clients are stopped"
        };
        tracing::error!(
            topic = "ledger", %error, %epoch,
            help = format!("some beacon nodes need a flag to enable the liveness API. {condition}, start with --doppelganger-epochs 0"),
            "Not signing: the beacon node did not provide liveness data for the doppelganger check"
        );
        None
    }

    async fn live_validators(&self, client: &Client, epoch: Epoch) -> Result<BTreeSet<GroupKey>, Unknown> {
        let keys: Vec<_> = self.config.fee_recipients.keys().map(|key| key.0).collect();
        let known = client.validators_by_pubkey(&keys).await?.into_iter();
        let known: BTreeMap<ValidatorIndex, GroupKey> =
            known.map(|validator| (validator.index, GroupKey(validator.pubkey))).collect();
        // The beacon node is synced, so they are not on the chain yet.
        if known.is_empty() {
            return Ok(BTreeSet::new());
        }
        let indices: Vec<ValidatorIndex> = known.keys().copied().collect();
        let is_live = client.liveness(epoch, &indices).await?;
        let live = known.into_iter().filter(|(index, _)| is_live.get(index) == Some(&true));
        let live: BTreeSet<GroupKey> = live.map(|(_, key)| key).collect();
        match indices.into_iter().find(|index| !is_live.contains_key(index)) {
            Some(index) if live.is_empty() => Err(Unknown::LeftOut(index)),
            _ => Ok(live),
        }
    }
}
