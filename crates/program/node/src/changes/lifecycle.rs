//! The task that drives `reconfiguration::lifecycle::Lifecycle`, the state machine that decides when the node backs up, expires or replaces
//! its key shares. It gathers the inputs, steps the state machine and executes the resulting actions.

mod jobs;
mod keys;
mod reading;
mod texts;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duty::{BrakeRecord, Input};
use futures::FutureExt;
use futures::future::{BoxFuture, Fuse, FusedFuture};
use reconfiguration::lifecycle::{Action, Facts, KeyAction, Lifecycle, Step};
use store::clock::unix_now;
use store::ticks;
use tokio::sync::{mpsc, watch};

use self::jobs::Jobs;
use self::reading::Snapshot;
use self::texts::Texts;
use super::context::Context;
use super::recovery::RecoveryProtocol;
use crate::RestartReason;
use crate::directory_watch::DirectoryWatch;

/// The polling interval of the state machine that handles key rotation, restores and leaving the cluster. It runs at least this often,
/// unless the node rests. While a cluster change is under way, the data directory is also reread at this interval.
const TICK: Duration = Duration::from_millis(500);

/// Runs the state machine that decides when the node backs up, expires or replaces its key shares, and when it restarts or stops. Executes
/// the resulting actions until the task is aborted.
///
/// `brake` says what has made the duty engine halt signing. This task saves it, so that the halt survives a restart.
pub(super) async fn run(
    recovery: Arc<RecoveryProtocol>,
    mut files: DirectoryWatch,
    mut brake: watch::Receiver<BrakeRecord>,
    engine: mpsc::Sender<Input>,
) {
    let context = Arc::clone(&recovery.context);
    let mut lifecycle = Lifecycle::new(
        context.me,
        recovery.locks.present.clone(),
        (*context.spec).clone(),
        context.is_restored,
    );
    let mut jobs = Jobs::new(Arc::clone(&recovery));
    let mut texts = Texts::new(Arc::clone(&recovery));
    // `proofs` holds the proofs that locks were replaced.
    let mut proofs = context.proofs.watch();
    let mut other_shares = context.host.other_shares();
    let mut snapshot = Snapshot::read(Arc::clone(&recovery)).await;
    let mut next_snapshot = Fuse::<BoxFuture<'_, Snapshot>>::terminated();
    let mut tick = ticks::next(TICK);
    loop {
        let attestations = match snapshot.disk.needs_restart {
            true => context.status.read(|state| state.history.attestations_by_slot(&context.spec)),
            false => BTreeMap::new(),
        };
        let step = lifecycle.step(&Facts {
            now: context.clock.now(),
            unix_s: unix_now(),
            disk: &snapshot.disk,
            proofs: &proofs.borrow_and_update().clone(),
            operators: &context.peer_reports.operators(&context.host),
            is_idle: context.chain.is_idle(),
            proposals: &context.chain.proposals(),
            attestations: &attestations,
            brake: &brake.borrow_and_update().clone(),
            leaves_after: *context.leaves_after.lock(),
        });
        let doubts_shares = step.doubts_shares();
        let Step { actions, wake, findings } = step;

        // The key shares expire if they have a last epoch, either in the ledger or in `findings`.
        let is_expiry_in_ledger = snapshot.disk.promised.is_some();
        let do_shares_expire = is_expiry_in_ledger || findings.shares.last_epoch().is_some();
        // Announce to the peers whether the key shares expire, whether they have a backup, and which lock comes next.
        context.host.set_shares_expire(do_shares_expire);
        context.host.set_backup(snapshot.disk.has_backup);
        context.host.set_next_lock(snapshot.disk.next.as_ref().map(|next| next.lock.summary.hash.0));
        // Forget the earlier attempts at actions that are no longer due.
        jobs.keep_only(&actions);
        let is_changing = !actions.is_empty() || do_shares_expire || doubts_shares || snapshot.is_changing();
        if is_changing || wake.is_some() {
            ticks::wake();
        }
        for action in actions {
            carry_out(action, &context, &mut jobs, &engine).await;
        }
        texts.show(findings, &snapshot, &jobs);
        // The node must switch to a new cluster lock at a precise moment between two slots. So jobs and reads from disk run in the
        // background, where they cannot delay a step of the lifecycle.
        tokio::select! {
            fresh = &mut next_snapshot => {
                // If the ledger query failed, keep the expiry epoch from the previous snapshot.
                snapshot = fresh.with_last_epoch_fallback(&snapshot);
            }
            () = &mut tick => {
                tick = ticks::next(TICK);
                if next_snapshot.is_terminated() && (files.should_read() || is_changing || has_open_change(&context)) {
                    next_snapshot = Snapshot::read(Arc::clone(&recovery)).boxed().fuse();
                }
            }
            () = sleep_until_wake(&context, wake) => {}
            () = jobs.finish_one() => {
                // The job may have verified the next lock. Update the snapshot now, so that the next step need not wait for another disk
                // read.
                if snapshot.disk.next.is_some() {
                    snapshot.disk.next = recovery.locks.next().map(|(_, next)| next);
                }
            }
            Ok(()) = proofs.changed() => {}
            Ok(()) = other_shares.changed() => {}
            Ok(()) = brake.changed() => {}
        }
    }
}

/// Returns true if a suggested cluster change is still pending. The caller must then poll the data directory for a key ceremony's files.
///
/// A pending change can start a key ceremony at any time, and the node must then restart without its sandbox. File notifications do not
/// cover the ceremony's files, so without polling the node would miss the start.
fn has_open_change(context: &Context) -> bool {
    context.status.read(|state| state.changes.iter().any(|change| !change.is_closed))
}

/// Sleeps until `wake`, the time at which the `Lifecycle` state machine has asked to run again. Sleeps forever if `wake` is `None`.
async fn sleep_until_wake(context: &Context, wake: Option<qbft::Time>) {
    match wake {
        Some(time) => context.clock.until(time.0).await,
        None => std::future::pending().await,
    }
}

/// Executes an action from the `Lifecycle` state machine. A quick one, such as notifying the duty engine, runs immediately. A slow one,
/// such as encrypting key shares, starts a background job.
async fn carry_out(action: Action, context: &Context, jobs: &mut Jobs, engine: &mpsc::Sender<Input>) {
    match action {
        Action::QueryPeers => context.host.refresh_peer_info(),
        Action::PassBrake(stored) => {
            let _ = engine.send(Input::Brake(stored)).await;
        }
        Action::SetEngineStopped(are_contradicted) => {
            let _ = engine.send(Input::SharesContradicted(are_contradicted)).await;
        }
        Action::PassSharesConfirmed(are_confirmed) => {
            let _ = engine.send(Input::SharesConfirmed(are_confirmed)).await;
        }
        Action::PassDoubtedPeers(peers) => {
            let _ = engine.send(Input::DoubtedPeers(peers)).await;
        }
        Action::Keys(KeyAction::Expire(last)) => keys::expire(context, last).await,
        Action::Keys(KeyAction::Switch) => context.restart.request(RestartReason::NextLock),
        Action::Keys(KeyAction::Leave) => keys::leave(context).await,
        Action::Restart => context.restart.request(RestartReason::Confinement),
        slow_action => jobs.start(slow_action),
    }
}
