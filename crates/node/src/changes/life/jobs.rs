//! Runs the actions of a node's life that take time: one of each kind at once, and the same action again only after a pause.

use std::sync::Arc;
use std::time::Duration;

use change::life::{Action, KeyAction};
use store::names;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::keys;
use crate::changes::line::Line;
use crate::keeper::request::Request;

/// The pause after a parcel was sealed, or could not be. Opening keystores may take long.
const SEAL_PAUSE: Duration = Duration::from_secs(300);

/// The pause after a write. A reading of the disk shows its result meanwhile.
const WRITE_PAUSE: Duration = Duration::from_secs(2);

type Failure = Box<dyn std::error::Error + Send + Sync>;

pub(super) struct Jobs {
    line: Arc<Line>,
    tasks: JoinSet<(Action, Result<(), Failure>)>,
    running: Vec<Action>,
    /// The actions that have been tried and are still due: when each may be tried again, and why it has failed.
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
    pub(super) fn new(line: Arc<Line>) -> Jobs {
        Jobs {
            line,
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

    /// The actions that are due and have failed, with the cause.
    pub(super) fn failures(&self) -> impl Iterator<Item = (&Action, &str)> {
        self.tried.iter().filter_map(|(action, _, why)| Some((action, why.as_deref()?)))
    }

    pub(super) fn start(&mut self, action: Action) {
        let pauses = self.tried.iter().any(|(tried, again, _)| *tried == action && Instant::now() < *again);
        if !pauses && !self.running.iter().any(|running| is_same_kind(running, &action)) {
            self.running.push(action.clone());
            let line = Arc::clone(&self.line);
            self.tasks.spawn(async move { (action.clone(), work(line, action).await) });
        }
    }

    /// Waits until a job has ended.
    pub(super) async fn finish_one(&mut self) {
        let Some(Ok((action, result))) = self.tasks.join_next().await else {
            return std::future::pending().await;
        };
        let pause = match action {
            Action::Keys(KeyAction::Seal(..)) => SEAL_PAUSE,
            Action::VerifyNext | Action::Keys(KeyAction::CarryExits(_)) => {
                Duration::from_millis(self.line.context.spec.slot_duration_ms)
            }
            _ => WRITE_PAUSE,
        };
        self.has_deleted_former |= action == Action::Keys(KeyAction::DeleteFormer) && result.is_ok();
        self.running.retain(|running| *running != action);
        self.tried.retain(|(tried, ..)| *tried != action);
        self.tried.push((action, Instant::now() + pause, result.err().map(|why| why.to_string())));
    }
}

async fn work(line: Arc<Line>, action: Action) -> Result<(), Failure> {
    if let Action::Keys(KeyAction::CarryExits(exits)) = &action {
        let (next, _) = line.locks.next().ok_or("the node has no next lock")?;
        return Ok(keys::carry_exits(&line.context, &next, exits).await?);
    }
    if action == Action::Keys(KeyAction::DeleteFormer) {
        return Ok(line.context.keeper.tell(Request::DeleteFormer).await?);
    }
    if action != Action::VerifyNext {
        return tokio::task::spawn_blocking(move || work_on_disk(&line, action)).await?;
    }
    // The process waits for its pool of threads when it ends, and a stop must not wait for a verification.
    let (sender, result) = oneshot::channel();
    std::thread::Builder::new()
        .name("next-lock".to_owned())
        .spawn(move || drop(sender.send(work_on_disk(&line, action))))?;
    result.await?
}

fn work_on_disk(line: &Line, action: Action) -> Result<(), Failure> {
    let context = &line.context;
    let data = &line.context.config.data;
    match action {
        Action::VerifyNext => {
            if !line.locks.verify_next(&context.succession(), &context.config.membership())? {
                return Err("its file is missing".into());
            }
            tracing::debug!(topic = "change", "the next cluster lock is verified");
        }
        Action::SweepParcels => line.parcels.sweep(),
        Action::StoreBrake(slashed) => {
            store::brake::write_slashed(data, &store::brake::read(data)?.slashed | &slashed)?
        }
        Action::Keys(KeyAction::Seal(lock, recipients)) => line.parcels.seal(lock, &recipients)?,
        Action::Keys(KeyAction::ForgetSecret) => std::fs::remove_dir_all(data.path(names::RECOVERY))?,
        quick => unreachable!("{quick:?} is no job"),
    }
    Ok(())
}
