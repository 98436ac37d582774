//! Runs the two parts of `phalanx run`: the keeper, which holds the key shares, and the node, which does the networking and the duties. The
//! keeper runs in the main process. The node runs in a sandboxed child process, or also in the main process if there is no sandbox.

use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::changes::switch;
use crate::error::Failure;
use crate::keeper::Keeper;
use crate::keeper::child::{self, Program};
use crate::keeper::link::Link;
use crate::keeper::openness::{UnconfinedReason, note_confinement};
use crate::keeper::request::{Ended, Request, Response};
use crate::start::{check_settings, start_and_run};
use crate::{Config, Error};

/// How often a sandboxed node polls the resource usage of its parent process (the keeper), and logs the system calls that the sandbox
/// blocked.
const REPORT_INTERVAL: Duration = Duration::from_secs(4);

/// Runs a node until it is stopped. The thread that polls the future must outlive the node.
///
/// `prepared` is called once the node has read its files and bound its ports. It is not called if another process has locked the slashing
/// protection database.
///
/// The future is boxed so that the node's code is compiled once, in this crate, and not in each crate that polls it.
///
/// # Errors
/// The node cannot start, one of its components has exited, or it has shut down to be restarted ([`Error::RestartNeeded`]).
#[inline(never)]
pub fn run<'a>(
    config: Config,
    program: Program,
    stop: CancellationToken,
    prepared: Box<dyn FnOnce() + 'a>,
) -> LocalBoxFuture<'a, Result<(), Error>> {
    Box::pin(async move {
        let _vital = net::Vital::begin();
        check_settings(&config)?;
        switch::take_first_action(&config)?;
        let keeper = Keeper::new(config.clone(), stop.clone());
        let report_prepared = async {
            keeper.prepared.cancelled().await;
            prepared();
            std::future::pending().await
        };
        let ended = tokio::select! {
            biased;
            never = report_prepared => never,
            ended = run_node(&keeper, config, program, stop) => ended,
        };
        keeper.close().await;
        ended
    })
}

async fn run_node(
    keeper: &Arc<Keeper>,
    config: Config,
    program: Program,
    stop: CancellationToken,
) -> Result<(), Error> {
    if let Some(reason) = UnconfinedReason::of(&config)? {
        return start_and_run(config, keeper.link(), Some(reason), stop).await;
    }
    // A directory that cannot take the marker has no ledger either, and the node's own error says more about that.
    if let Err(error) = note_confinement(&config.data) {
        tracing::debug!(topic = "keeper", %error, "Failed to record that the node runs sandboxed");
    }
    if crate::process::is_root() {
        tracing::info!(
            topic = "keeper",
            help = "run the node as another user",
            "Running as root, so the sandbox offers no protection"
        );
    }
    let how = child::run(&config, program, keeper.link(), &stop).await.map_err(Error::Confinement)?;
    match keeper.ended.get().cloned() {
        Some(Ended::Stopped) => Ok(()),
        Some(Ended::Restart(_)) if stop.is_cancelled() => Ok(()),
        Some(Ended::Restart(reason)) => Err(Error::RestartNeeded { reason }),
        Some(Ended::Failed(failure)) => Err(failure.into()),
        None => Err(Error::ProcessEnded(how)),
    }
}

/// Runs the node in a child process that has already entered the sandbox.
///
/// When the node stops, the reason is sent over `socket` to the parent process (the keeper). So an error in the node itself goes to the
/// parent, and is not returned.
///
/// # Errors
/// `socket`, which comes from [`Child::confine`](crate::Child::confine), cannot be set up, or the reason cannot be sent over it.
#[inline(never)]
pub fn run_confined(config: Config, socket: UnixStream) -> LocalBoxFuture<'static, Result<(), Error>> {
    Box::pin(async move {
        let _vital = net::Vital::begin();
        let socket = socket.set_nonblocking(true).and_then(|()| tokio::net::UnixStream::from_std(socket));
        let keeper = Link::over(socket.map_err(Error::Confinement)?);
        let stop = CancellationToken::new();
        telemetry::usage::note_keeper(Duration::ZERO);
        let stop_request = keeper.request(Request::AwaitStop);
        let stop_node = stop.clone();
        let _helpers = [
            tokio::spawn(async move {
                // Without its keeper the node has to stop too.
                let _ = stop_request.await;
                stop_node.cancel();
            }),
            tokio::spawn(report_keeper_usage(keeper.clone(), config.log_counters.clone())),
        ]
        .map(AbortOnDropHandle::new);
        let ended = match start_and_run(config, keeper.clone(), None, stop).await {
            Ok(()) => Ended::Stopped,
            Err(Error::RestartNeeded { reason }) => Ended::Restart(reason),
            Err(error) => Ended::Failed(Failure::of(&error)),
        };
        log_refused_calls();
        Ok(keeper.notify(Request::End(ended)).await?)
    })
}

async fn report_keeper_usage(keeper: Link, counters: telemetry::logging::Counters) {
    while let Ok(Response::Usage { processor, logged }) = keeper.request(Request::Usage).await {
        telemetry::usage::note_keeper(processor);
        counters.add(logged);
        log_refused_calls();
        store::ticks::next_seldom(REPORT_INTERVAL).await;
    }
}

fn log_refused_calls() {
    for number in sandbox::take_refused_calls() {
        tracing::warn!(
            topic = "keeper",
            number,
            help = "if something fails, please report it and use --confine=false in the meantime",
            "Sandbox blocked a system call"
        );
    }
}
