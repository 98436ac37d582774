//! Signal handling. Ctrl-C and SIGTERM stop the process. SIGHUP stops a long-running command only if its terminal has closed.

#![allow(unsafe_code, reason = "signal dispositions are set through the C library")]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Whether the process should stop when its terminal closes. True if it was started at a terminal, and not with `nohup`.
static ENDS_WITH_TERMINAL: AtomicBool = AtomicBool::new(false);

pub(crate) struct StopSignals {
    interrupt: Signal,
    terminate: Signal,
}

impl StopSignals {
    /// Installs the signal handlers. Must be called inside a tokio runtime.
    pub(crate) fn listen() -> anyhow::Result<StopSignals> {
        let listen = |kind| signal(kind).context("cannot install signal handlers");
        Ok(StopSignals {
            interrupt: listen(SignalKind::interrupt())?,
            terminate: listen(SignalKind::terminate())?,
        })
    }

    /// Cancels the token on the first signal, and exits the process on the second.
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

/// Returns a flag that is set by the first shutdown signal, for blocking code that cannot await one.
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

/// Makes this process survive SIGHUP, which log rotation tools send. The logger reopens its file by itself.
///
/// A closing terminal also sends SIGHUP, and a node must not keep signing unnoticed. So if the process's terminal is gone within two
/// seconds of the signal, the process stops as on SIGTERM. That check is skipped if the process started without a terminal, or with SIGHUP
/// ignored, as under `nohup`.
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
                let _ =
                    rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::TERM);
                return;
            }
        }
    });
    Ok(())
}

/// Call this just before Phalanx restarts itself with `exec`. It sets SIGHUP to ignored, because `exec` removes this process's signal
/// handler, and a SIGHUP would then kill the restarted program.
///
/// Does nothing if this process was started from a terminal without `nohup`, because closing the terminal should then stop it.
pub(crate) fn hand_on() {
    if !ENDS_WITH_TERMINAL.load(Ordering::Relaxed) {
        node::process::ignore_hangups();
    }
}

fn has_terminal() -> bool {
    std::fs::File::open("/dev/tty").is_ok()
}
