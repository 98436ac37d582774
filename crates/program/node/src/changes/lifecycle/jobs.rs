//! Runs slow actions requested by `Lifecycle::step`, such as backing up or deleting key shares, as background jobs. Only one job of each
//! kind runs at a time, and an action is retried only after a delay.

use std::sync::Arc;
use std::time::Duration;

use reconfiguration::lifecycle::{Action, KeyAction};
use store::names;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::keys;
use crate::changes::recovery::RecoveryProtocol;
use crate::keeper::request::Request;

/// The delay before another attempt to create a share bundle, an encrypted copy of this node's key shares. It is long because decrypting
/// the keystores can be slow.
const SEAL_RETRY_DELAY: Duration = Duration::from_secs(300);

/// The minimum delay before a job that writes to disk may run again. It gives the node time to reread its directory and see that the job
/// has succeeded, so that the job is not repeated needlessly.
const WRITE_RETRY_DELAY: Duration = Duration::from_secs(2);

type Failure = Box<dyn std::error::Error + Send + Sync>;

pub(super) struct Jobs {
    recovery: Arc<RecoveryProtocol>,
    tasks: JoinSet<(Action, Result<(), Failure>)>,
    running: Vec<Action>,
    /// The result of the latest attempt at each background action, such as backing up the key shares. An entry is removed once its action
    /// is no longer needed.
    attempts: Vec<Attempt>,
    pub(super) has_deleted_old_shares: bool,
}

/// The result of the background job that ran `action`, kept to report its failure and to delay the next attempt.
struct Attempt {
    action: Action,
    /// The earliest time at which the same action, such as backing up the key shares, may be attempted again.
    retry_at: Instant,
    error: Option<String>,
}

fn is_same_kind(one: &Action, other: &Action) -> bool {
    match (one, other) {
        (Action::Keys(one), Action::Keys(other)) => {
            std::mem::discriminant(one) == std::mem::discriminant(other)
        }
        _ => std::mem::discriminant(one) == std::mem::discriminant(other),
    }
}

impl Jobs {
    pub(super) fn new(recovery: Arc<RecoveryProtocol>) -> Jobs {
        Jobs {
            recovery,
            tasks: JoinSet::new(),
            running: Vec::new(),
            attempts: Vec::new(),
            has_deleted_old_shares: false,
        }
    }

    /// Forgets the errors and retry delays of work that is no longer needed. `due` is the work that `Lifecycle::step` currently requests,
    /// such as backing up or deleting key shares.
    pub(super) fn keep_only(&mut self, due: &[Action]) {
        self.attempts.retain(|attempt| due.contains(&attempt.action));
    }

    /// Returns each pending action whose last attempt failed, and its error message.
    pub(super) fn failures(&self) -> impl Iterator<Item = (&Action, &str)> {
        self.attempts.iter().filter_map(|attempt| Some((&attempt.action, attempt.error.as_deref()?)))
    }

    /// Runs `action`, a slow step such as deleting old key shares, as a background job. Does nothing if the action's retry delay has not
    /// passed yet, or if an action of the same kind is running.
    pub(super) fn start(&mut self, action: Action) {
        let is_delayed =
            self.attempts.iter().any(|attempt| attempt.action == action && Instant::now() < attempt.retry_at);
        let has_similar_job = self.running.iter().any(|running| is_same_kind(running, &action));
        if is_delayed || has_similar_job {
            return;
        }
        self.running.push(action.clone());
        let recovery = Arc::clone(&self.recovery);
        self.tasks.spawn(async move { (action.clone(), run_job(recovery, action).await) });
    }

    /// Waits for a job to end. Then records the job's result and the earliest time for a retry. Waits forever if no job runs.
    pub(super) async fn finish_one(&mut self) {
        let Some(Ok((action, result))) = self.tasks.join_next().await else {
            return std::future::pending().await;
        };
        let delay = match action {
            Action::Keys(KeyAction::Seal(..)) => SEAL_RETRY_DELAY,
            Action::VerifyNext | Action::Keys(KeyAction::CarryExits(_)) => {
                Duration::from_millis(self.recovery.context.spec.slot_duration_ms)
            }
            _ => WRITE_RETRY_DELAY,
        };
        if action == Action::Keys(KeyAction::DeleteOldShares) && result.is_ok() {
            self.has_deleted_old_shares = true;
        }
        self.running.retain(|running| *running != action);
        self.attempts.retain(|attempt| attempt.action != action);
        let error = result.err().map(|why| why.to_string());
        self.attempts.push(Attempt { action, retry_at: Instant::now() + delay, error });
    }
}

/// Executes a slow step of a cluster change or restore, such as verifying the next cluster lock or deleting old key shares.
async fn run_job(recovery: Arc<RecoveryProtocol>, action: Action) -> Result<(), Failure> {
    match action {
        Action::Keys(KeyAction::CarryExits(exits)) => {
            let (next_lock, _) = recovery.locks.next().ok_or("the node has no pending cluster lock")?;
            Ok(keys::carry_exits(&recovery.context, &next_lock, &exits).await?)
        }
        Action::Keys(KeyAction::DeleteOldShares) => {
            Ok(recovery.context.keeper.notify(Request::DeleteOldShares).await?)
        }
        Action::VerifyNext => run_on_own_thread(recovery, action).await,
        _ => tokio::task::spawn_blocking(move || run_blocking_job(&recovery, action)).await?,
    }
}

/// Runs a very slow job on a new thread. In Tokio's blocking pool, the job would delay the node's shutdown, because Tokio waits for that
/// pool to finish.
async fn run_on_own_thread(recovery: Arc<RecoveryProtocol>, action: Action) -> Result<(), Failure> {
    let (sender, result) = oneshot::channel();
    std::thread::Builder::new()
        .name("next-lock".to_owned())
        .spawn(move || drop(sender.send(run_blocking_job(&recovery, action))))?;
    result.await?
}

/// Executes a slow `action`, such as encrypting the key shares or verifying the next cluster lock. Blocks the calling thread until the
/// action is done.
fn run_blocking_job(recovery: &RecoveryProtocol, action: Action) -> Result<(), Failure> {
    let context = &recovery.context;
    let data = &recovery.context.config.data;
    match action {
        Action::VerifyNext => {
            let has_next_lock =
                recovery.locks.verify_next(&context.lock_rotation(), &context.config.membership())?;
            if !has_next_lock {
                return Err("the file is missing".into());
            }
            tracing::debug!(topic = "change", "Verified the next cluster lock");
        }
        Action::SweepBundles => recovery.share_bundles.sweep(),
        Action::StoreBrake(record) => {
            let mut stored = store::brake::read(data)?;
            stored.merge(record);
            store::brake::write_causes(data, &stored)?;
        }
        Action::Keys(KeyAction::Seal(lock, recipients)) => recovery.share_bundles.seal(lock, &recipients)?,
        Action::Keys(KeyAction::ForgetSecret) => std::fs::remove_dir_all(data.path(names::RECOVERY))?,
        quick => unreachable!("{quick:?} is no job"),
    }
    Ok(())
}
