//! The node's part in post-quantum keys. The keeper does the work, and this side sees no secret.

mod leaves;
mod registrations;
mod transport;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use custody::pq_keys::{Call, Overview, Reply, Summary};
use diagnosis::pq_keys::PqCeremony;
use eth::Root;
use reconfiguration::{Content, Id, State, SuggestionPool};
use threshold_xmss::Stage;
use tokio::sync::watch;

use super::context::Context;
use crate::keeper::request::{Request, Response};

/// How often the node asks its keeper while some keys are not ready, and afterwards.
const BUSY_INTERVAL: Duration = Duration::from_secs(1);
const QUIET_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct PqKeys {
    /// The agreed suggestions. `None` until they have been read.
    wanted: watch::Sender<Option<BTreeSet<Root>>>,
    overview: watch::Sender<Overview>,
}

impl PqKeys {
    pub(super) fn follow(&self, pool: &SuggestionPool, now: u64) {
        let is_wanted = |entry: &&reconfiguration::Entry| {
            matches!(entry.content(), Content::PqKeys(_))
                && entry.has_consent()
                && entry.state(now) == State::Agreed
        };
        let wanted = Some(pool.entries().into_iter().filter(is_wanted).map(|entry| entry.id.0).collect());
        self.wanted.send_if_modified(|known| std::mem::replace(known, wanted) != *known);
    }

    pub(super) fn stage(&self, id: Id) -> Option<Stage> {
        self.overview.borrow().ceremonies.get(&id.0).map(|summary| summary.progress.stage)
    }
}

async fn call(context: &Context, call: Call) -> Reply {
    match context.keeper.request(Request::PqKeys(call)).await {
        Ok(Response::PqKeys(reply)) => reply,
        _ => Reply::Nothing,
    }
}

/// The ceremonies that have not failed.
fn ceremonies(overview: &Overview) -> Vec<PqCeremony> {
    let alive = overview.ceremonies.iter().filter(|(_, it)| !matches!(it.progress.stage, Stage::Failed(_)));
    alive
        .map(|(id, it)| PqCeremony { id: *id, stock_bytes: it.stock_bytes, progress: it.progress.clone() })
        .collect()
}

/// Runs until the task is aborted. A node without such keys does nothing until Izar is scheduled.
pub(super) async fn run(context: Arc<Context>, keys: Arc<PqKeys>) {
    let mut overview = keys.overview.subscribe();
    let has_any = |overview: &Overview| !overview.ceremonies.is_empty() || !overview.errors.is_empty();

    let mut for_watching = overview.clone();
    let watching = async {
        let is_scheduled = context.spec.fork_epoch(eth::Fork::Izar).is_some();
        let _ = for_watching
            .wait_for(|overview| has_any(overview) || (is_scheduled && !overview.is_pending))
            .await;
        registrations::watch(&context, for_watching).await;
    };
    let carrying = async {
        let _ = overview.wait_for(has_any).await;
        tokio::join!(transport::run(&context, &overview), leaves::run(&context, overview.clone()));
    };
    tokio::join!(follow_keeper(&context, &keys), watching, carrying);
}

async fn follow_keeper(context: &Context, keys: &PqKeys) {
    let mut wanted = keys.wanted.subscribe();
    loop {
        let request = Call::Overview(wanted.borrow_and_update().clone());
        let pause = match call(context, request).await {
            Reply::Overview(overview) => {
                if context
                    .chain
                    .add_pq_keys(overview.ceremonies.values().flat_map(|summary| summary.keys.clone()))
                {
                    context.chain.tell_engine(duty::Input::Joined(context.chain.joining())).await;
                }
                log_stages(&keys.overview.borrow(), &overview);
                let pause = pause_after(&overview);
                keys.overview.send_if_modified(|known| std::mem::replace(known, overview) != *known);
                pause
            }
            _ => BUSY_INTERVAL,
        };
        let _ = tokio::time::timeout(pause, wanted.changed()).await;
    }
}

fn pause_after(overview: &Overview) -> Duration {
    let ceremonies = ceremonies(overview);
    if overview.is_pending || !overview.errors.is_empty() || !ceremonies.iter().all(PqCeremony::is_ready) {
        BUSY_INTERVAL
    } else if ceremonies.is_empty() {
        Duration::MAX
    } else {
        QUIET_INTERVAL
    }
}

fn log_stages(before: &Overview, now: &Overview) {
    for (id, summary) in &now.ceremonies {
        let failed = |it: &Summary| it.progress.making.as_ref().map_or(0, |making| making.failed_trials);
        if failed(summary) > before.ceremonies.get(id).map_or(0, failed) {
            tracing::warn!(topic = "change", id = %Id(*id), help = "run `phalanx pq-keys`", "A trial of post-quantum keys has failed");
        }

        let previous = before.ceremonies.get(id).map(|it| it.progress.stage);
        let (stage, id) = (summary.progress.stage, Id(*id));

        match stage {
            _ if previous == Some(stage) => {}
            Stage::Unconfirmed => {
                tracing::warn!(topic = "change", %id, help = "run `phalanx pq-keys`", "Post-quantum keys need your confirmation");
            }
            Stage::Complete if previous.is_some() => {
                tracing::info!(topic = "change", %id, help = "run `phalanx backup`", "Post-quantum keys are complete");
            }
            Stage::Failed(failure) if previous.is_some() => {
                tracing::warn!(topic = "change", %id, error = failure.text(), "Failed to make post-quantum keys");
            }
            _ => {}
        }
    }
}
