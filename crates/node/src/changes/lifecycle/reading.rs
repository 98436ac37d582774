//! Reads from the data directory everything that a step of the node lifecycle needs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use change::lifecycle::{Disk, Exit, StoredBrake};
use duty::BrakeRecord;
use store::exits::ExitStore;
use store::lock_rotation::FormerShares;
use store::{backups, names, recovery};

use crate::changes::recovery::RecoveryProtocol;
use crate::keeper::openness::Open;

/// One reading of the data directory: the facts for the node lifecycle, and texts for the operator.
pub(super) struct Reading {
    pub(super) disk: Disk,
    /// Why a backup is due.
    pub(super) backup_due: Option<&'static str>,
    /// The progress of fetching newer key shares from a parcel, for the status.
    pub(super) recovery: Option<String>,
    pub(super) next_failure: Option<String>,
    pub(super) former_failure: Option<String>,
    pub(super) brake_failure: Option<String>,
    /// Whether the ledger could not be asked for its promised last epoch.
    is_ledger_closed: bool,
}

impl Reading {
    /// Waits for `pause`, then reads the ledger's promise and the data directory.
    pub(super) async fn after(pause: Duration, recovery: Arc<RecoveryProtocol>) -> Reading {
        tokio::time::sleep(pause).await;
        let handover = recovery.context.ledger.promised_handover().await;
        let Ok(mut reading) = tokio::task::spawn_blocking(move || Reading::now(&recovery)).await else {
            // The blocking task fails only when the process is ending, so there is nothing to return.
            return std::future::pending().await;
        };
        match handover {
            Ok(handover) => reading.disk.promised = handover.map(|handover| handover.last_epoch),
            Err(_) => reading.is_ledger_closed = true,
        }
        reading
    }

    /// If the ledger could not be asked this time, takes its promised last epoch from the `earlier` reading.
    pub(super) fn keep_promise_of(mut self, earlier: &Reading) -> Reading {
        if self.is_ledger_closed {
            self.disk.promised = earlier.disk.promised;
        }
        self
    }

    fn now(recovery: &RecoveryProtocol) -> Reading {
        let data = &recovery.context.config.data;
        let lock_hash = recovery.context.lock.lock_hash;
        let lock_rotation = recovery.context.lock_rotation();
        // The parcels are listed before the next lock is read. Otherwise a parcel of a lock that appears in between would look outdated.
        let parcels = recovery.parcels.labels();
        let next_failure = recovery.locks.find_next(&lock_rotation).err();
        let next = recovery.locks.next().map(|(_, next)| next);
        let pending_exits = |store: ExitStore| -> BTreeSet<Exit> {
            store.by_validator().into_iter().map(|(key, exit)| (key, exit.message)).collect()
        };
        let has_new_shares = next.as_ref().is_some_and(|next| next.last_epoch.is_some());
        let uncarried = if has_new_shares {
            Some(&pending_exits(ExitStore::partial(data)) - &pending_exits(lock_rotation.exits()))
        } else {
            None
        };
        let former = FormerShares::all(data, lock_hash);
        let brake = store::brake::read(data);
        // The node restarts to leave its confinement for a ceremony, and restarts again to return to it afterwards.
        let needs_restart = match &recovery.context.open {
            Some(open) => open.ends() && Open::for_a_while(data).is_none(),
            None => Open::for_a_while(data).is_some(),
        };
        Reading {
            backup_due: backups::due(data, lock_hash, next.as_ref().map(|next| next.lock.summary.hash)),
            recovery: recovery.catch_up.text(),
            next_failure: next_failure.map(|error| error.to_string()),
            former_failure: former.as_ref().err().map(ToString::to_string),
            brake_failure: brake.as_ref().err().map(ToString::to_string),
            is_ledger_closed: false,
            disk: Disk {
                node_state: data.node_state(),
                next,
                promised: None,
                is_ceremony_over: !lock_rotation.journal().exists(),
                confirmed_at: backups::shares_confirmed_at(data, lock_hash),
                has_backup: backups::has_shares(data, lock_hash),
                former: former.iter().flatten().map(|shares| shares.last_epoch).collect(),
                recovery_keys: recovery::read_keys(data),
                has_secret: data.path(names::RECOVERY_SECRET).exists(),
                needs_restart,
                parcels,
                has_parcel_at_peer: recovery.parcels.is_at_a_peer(),
                uncarried_exits: uncarried.unwrap_or_default(),
                brake: brake
                    .ok()
                    .map(|BrakeRecord { slashed, acknowledged }| StoredBrake { slashed, acknowledged }),
            },
        }
    }
}
