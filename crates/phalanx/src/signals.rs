//! Handles the signals that end a process, Ctrl-C and SIGTERM, and SIGHUP, which ends a service only with its terminal.

#![allow(unsafe_code, reason = "signals are set and sent through the C library")]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Whether the process was started at a terminal, and not with `nohup`.
static ENDS_WITH_TERMINAL: AtomicBool = AtomicBool::new(false);

/// The signals that end a process.
pub(crate) struct StopSignals {
    interrupt: Signal,
    terminate: Signal,
}

impl StopSignals {
    /// Starts to handle the signals. Must be called inside a runtime.
    pub(crate) fn listen() -> anyhow::Result<StopSignals> {
        let listen = |kind| signal(kind).context("cannot install signal handlers");
        Ok(StopSignals {
            interrupt: listen(SignalKind::interrupt())?,
            terminate: listen(SignalKind::terminate())?,
        })
    }

    /// Cancels the token at the first signal, and ends the process at the second.
    pub(crate) async fn cancel(mut self, shutdown: CancellationToken) {
        self.next().await;
        shutdown.cancel();
        self.next().await;
        const STOPPED: &str = "forced to stop before shutdown completed";
        telemetry::logging::last_words(&format!("error: {STOPPED}"), STOPPED);
        std::process::exit(1);
    }

    async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// A flag that the first signal sets, for work that cannot wait for a signal.
pub(crate) fn stop_flag() -> anyhow::Result<Arc<AtomicBool>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("cannot start the async runtime")?;
    let mut ending = runtime.block_on(async { StopSignals::listen() })?;
    let mark = Arc::new(AtomicBool::new(false));
    let marked = Arc::clone(&mark);
    std::thread::spawn(move || {
        runtime.block_on(ending.next());
        marked.store(true, Ordering::Relaxed);
    });
    Ok(mark)
}

/// Lets a service go on after SIGHUP, which programs send when they have rotated its log. The log follows its file's name by itself.
/// If the signal says that its terminal has gone, it stops as with SIGTERM: a node must not go on signing unseen.
pub(crate) fn outlive_hangups() -> anyhow::Result<()> {
    // SAFETY: no handler is installed, and the call touches no memory.
    let was_ignored = unsafe { libc::signal(libc::SIGHUP, libc::SIG_IGN) } == libc::SIG_IGN;
    let ends_with_terminal = !was_ignored && has_terminal();
    ENDS_WITH_TERMINAL.store(ends_with_terminal, Ordering::Relaxed);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("cannot start the async runtime")?;
    let hangups = runtime.block_on(async { signal(SignalKind::hangup()) });
    let mut hangups = hangups.context("cannot install signal handlers")?;
    std::thread::spawn(move || {
        while runtime.block_on(hangups.recv()).is_some() {
            tracing::info!(topic = "signal", "Ignoring SIGHUP; restart to reload settings");
            // A terminal may send the signal a moment before it closes.
            let is_gone = |_| {
                std::thread::sleep(Duration::from_millis(100));
                !has_terminal()
            };
            if ends_with_terminal && (0..20).any(is_gone) {
                tracing::warn!(topic = "signal", "Terminal closed, shutting down");
                // SAFETY: these calls touch no memory.
                unsafe { libc::kill(libc::getpid(), libc::SIGTERM) };
                return;
            }
        }
    });
    Ok(())
}

/// Lets the program that replaces this process treat SIGHUP as this one does.
pub(crate) fn hand_on() {
    if !ENDS_WITH_TERMINAL.load(Ordering::Relaxed) {
        node::process::ignore_hangups();
    }
}

fn has_terminal() -> bool {
    std::fs::File::open("/dev/tty").is_ok()
}
