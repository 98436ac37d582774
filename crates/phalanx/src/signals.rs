//! Signal handling. Ctrl-C and SIGTERM stop the process. SIGHUP stops a long-running command only if its terminal has closed.

#![allow(unsafe_code, reason = "signal dispositions are set through the C library")]

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use anyhow::Context;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Whether the process should stop when its terminal closes. True if it was started at a terminal, and not with `nohup`.
static ENDS_WITH_TERMINAL: AtomicBool = AtomicBool::new(false);

/// Set by the signal handler itself, so that no signal is lost between two runtimes.
static IS_STOP_REQUESTED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

pub(crate) struct StopSignals {
    interrupt: Signal,
    terminate: Signal,
}

impl StopSignals {
    /// Installs the signal handlers. Must be called inside a tokio runtime.
    pub(crate) fn listen() -> anyhow::Result<StopSignals> {
        stop_flag()?;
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
    for signal in [libc::SIGINT, libc::SIGTERM] {
        signal_hook::flag::register(signal, Arc::clone(&IS_STOP_REQUESTED))
            .context("cannot install signal handlers")?;
    }
    Ok(Arc::clone(&IS_STOP_REQUESTED))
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

pub(crate) fn is_stop_requested() -> bool {
    IS_STOP_REQUESTED.load(Ordering::SeqCst)
}

/// Call this just before Phalanx restarts itself with `exec`. Ends the process instead if it has been told to stop, and lets a later stop
/// signal end it at once.
///
/// `exec` also removes the handler of SIGHUP, which would then kill the restarted program. So SIGHUP is ignored, unless this process was
/// started from a terminal without `nohup`.
pub(crate) fn hand_on() {
    for signal in [libc::SIGINT, libc::SIGTERM] {
        // SAFETY: no handler is installed, and the call touches no memory.
        unsafe { libc::signal(signal, libc::SIG_DFL) };
    }
    if is_stop_requested() {
        std::process::exit(0);
    }

    if !ENDS_WITH_TERMINAL.load(Ordering::Relaxed) {
        node::process::ignore_hangups();
    }
}

fn has_terminal() -> bool {
    std::fs::File::open("/dev/tty").is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const IN_CHILD: &str = "_PHALANX_TEST_RESTART";

    #[test]
    fn a_process_that_was_told_to_stop_ends_instead_of_restarting() {
        if std::env::var_os(IN_CHILD).is_some() {
            // The runtime that listened is gone by the time of the restart.
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            drop(runtime.block_on(async { StopSignals::listen() }).expect("handlers"));
            drop(runtime);

            signal_hook::low_level::raise(libc::SIGTERM).expect("raised");
            hand_on();
            panic!("the process would restart");
        }

        let child = std::process::Command::new(std::env::current_exe().expect("the test program"))
            .arg("a_process_that_was_told_to_stop_ends_instead_of_restarting")
            .env(IN_CHILD, "1")
            .output()
            .expect("it runs");
        let printed = String::from_utf8_lossy(&child.stdout);
        assert!(
            child.status.success() && printed.contains("running 1 test") && !printed.contains("test result"),
            "{printed}"
        );
    }
}
