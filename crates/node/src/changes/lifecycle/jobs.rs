//! Runs the slow actions of the node lifecycle in the background. Only one job of each kind runs at a time, and an action is retried only
//! after a pause.

use std::sync::Arc;
use std::time::Duration;

use change::lifecycle::{Action, KeyAction};
use store::names;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::keys;
use crate::changes::recovery::RecoveryProtocol;
use crate::keeper::request::Request;

/// The pause after an attempt to seal a parcel. It is long because decrypting the keystores can be slow.
const SEAL_PAUSE: Duration = Duration::from_secs(300);

/// The pause before a job that writes to the disk may run again. It lets the next reading of the disk show the job's result.
const WRITE_PAUSE: Duration = Duration::from_secs(2);

type Failure = Box<dyn std::error::Error + Send + Sync>;

pub(super) struct Jobs {
    recovery: Arc<RecoveryProtocol>,
    tasks: JoinSet<(Action, Result<(), Failure>)>,
    running: Vec<Action>,
    /// The attempted actions that are still due, each with the earliest time of its retry and its last error.
    tried: Vec<(Action, Instant, Option<String>)>,
    pub(super) has_deleted_former: bool,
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
            tried: Vec::new(),
            has_deleted_former: false,
        }
    }

    /// Forgets the attempts of actions that are not due any more.
    pub(super) fn keep_only(&mut self, due: &[Action]) {
        self.tried.retain(|(action, ..)| due.contains(action));
    }

    /// Returns the actions that are due and have failed, with the cause.
    pub(super) fn failures(&self) -> impl Iterator<Item = (&Action, &str)> {
        self.tried.iter().filter_map(|(action, _, why)| Some((action, why.as_deref()?)))
    }

    /// Starts a job for the action, unless the action was attempted recently or a job of its kind is running.
    pub(super) fn start(&mut self, action: Action) {
        let is_paused =
            self.tried.iter().any(|(tried, retry_at, _)| *tried == action && Instant::now() < *retry_at);
        let is_kind_running = self.running.iter().any(|running| is_same_kind(running, &action));
        if is_paused || is_kind_running {
            return;
        }
        self.running.push(action.clone());
        let recovery = Arc::clone(&self.recovery);
        self.tasks.spawn(async move { (action.clone(), run_job(recovery, action).await) });
    }

    /// Waits for a job to end, and records its result and the earliest time of a retry. Waits forever if no job runs.
    pub(super) async fn finish_one(&mut self) {
        let Some(Ok((action, result))) = self.tasks.join_next().await else {
            return std::future::pending().await;
        };
        let pause = match action {
            Action::Keys(KeyAction::Seal(..)) => SEAL_PAUSE,
            Action::VerifyNext | Action::Keys(KeyAction::CarryExits(_)) => {
                Duration::from_millis(self.recovery.context.spec.slot_duration_ms)
            }
            _ => WRITE_PAUSE,
        };
        if action == Action::Keys(KeyAction::DeleteFormer) && result.is_ok() {
            self.has_deleted_former = true;
        }
        self.running.retain(|running| *running != action);
        self.tried.retain(|(tried, ..)| *tried != action);
        self.tried.push((action, Instant::now() + pause, result.err().map(|why| why.to_string())));
    }
}

async fn run_job(recovery: Arc<RecoveryProtocol>, action: Action) -> Result<(), Failure> {
    if let Action::Keys(KeyAction::CarryExits(exits)) = &action {
        let (next, _) = recovery.locks.next().ok_or("the node has no next lock")?;
        return Ok(keys::carry_exits(&recovery.context, &next, exits).await?);
    }
    if action == Action::Keys(KeyAction::DeleteFormer) {
        return Ok(recovery.context.keeper.tell(Request::DeleteFormer).await?);
    }
    if action != Action::VerifyNext {
        return tokio::task::spawn_blocking(move || run_blocking_job(&recovery, action)).await?;
    }
    // Verifying a lock can be slow, so it gets its own thread. The runtime waits for its blocking pool at shutdown, but not for this
    // thread.
    let (sender, result) = oneshot::channel();
    std::thread::Builder::new()
        .name("next-lock".to_owned())
        .spawn(move || drop(sender.send(run_blocking_job(&recovery, action))))?;
    result.await?
}

fn run_blocking_job(recovery: &RecoveryProtocol, action: Action) -> Result<(), Failure> {
    let context = &recovery.context;
    let data = &recovery.context.config.data;
    match action {
        Action::VerifyNext => {
            if !recovery.locks.verify_next(&context.lock_rotation(), &context.config.membership())? {
                return Err("its file is missing".into());
            }
            tracing::debug!(topic = "change", "the next cluster lock is verified");
        }
        Action::SweepParcels => recovery.parcels.sweep(),
        Action::StoreBrake(slashed) => {
            store::brake::write_slashed(data, &store::brake::read(data)?.slashed | &slashed)?
        }
        Action::Keys(KeyAction::Seal(lock, recipients)) => recovery.parcels.seal(lock, &recipients)?,
        Action::Keys(KeyAction::ForgetSecret) => std::fs::remove_dir_all(data.path(names::RECOVERY))?,
        quick => unreachable!("{quick:?} is no job"),
    }
    Ok(())
}
