//! Reads input lines and signals for the rehearsal prompt, which shares its terminal with the commands that it runs.

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::thread::JoinHandle;

use anyhow::Context;
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};

static IS_INTERRUPTED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);
static IS_ENDED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// Installs the signal handlers.
///
/// Ctrl-C reaches both this process and the running child command, and must be recorded before the child's exit is noticed. Otherwise it
/// would be mistaken for a Ctrl-C at the prompt. The async runtime reports signals too late for that.
pub(super) fn listen() -> anyhow::Result<()> {
    for signal in [SIGINT, SIGTERM, SIGHUP, SIGQUIT] {
        let flag = if signal == SIGINT { &IS_INTERRUPTED } else { &IS_ENDED };
        signal_hook::flag::register(signal, Arc::clone(flag)).context("cannot install signal handlers")?;
    }
    Ok(())
}

/// Whether Ctrl-C was pressed since the last call.
pub(super) fn take_interrupt() -> bool {
    IS_INTERRUPTED.swap(false, Ordering::SeqCst)
}

/// Returns true if a signal other than Ctrl-C has requested termination, or the terminal has closed.
pub(super) fn is_ended() -> bool {
    IS_ENDED.load(Ordering::SeqCst)
}

/// Reads one line on a background thread, which yields `None` at end of input. It never reads ahead, because later input may be meant for a
/// command's prompt.
pub(super) fn read_line() -> anyhow::Result<JoinHandle<Option<String>>> {
    let input = io::stdin().as_fd().try_clone_to_owned().context("cannot read standard input")?;
    let mut input = File::from(input);
    Ok(std::thread::spawn(move || {
        let mut line = Vec::new();
        let mut byte = [0];
        while byte != *b"\n" && input.read_exact(&mut byte).is_ok() {
            line.push(byte[0]);
        }
        if line.is_empty() { None } else { Some(String::from_utf8_lossy(&line).into_owned()) }
    }))
}
