//! The lines and the signals that reach the prompt of a rehearsal, which shares its terminal with the commands that it runs.

#![allow(unsafe_code, reason = "signal handlers are set through the C library")]

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use anyhow::{Context, ensure};

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);
static IS_ENDED: AtomicBool = AtomicBool::new(false);

/// Starts to note signals. A handler of its own notes Ctrl-C before the command that got it too is seen to end. The runtime would
/// report it later, when it would be taken for a Ctrl-C at the prompt.
pub(super) fn listen() -> anyhow::Result<()> {
    extern "C" fn note(signal: libc::c_int) {
        (if signal == libc::SIGINT { &IS_INTERRUPTED } else { &IS_ENDED }).store(true, Ordering::SeqCst);
    }
    for signal in [libc::SIGINT, libc::SIGTERM, libc::SIGHUP, libc::SIGQUIT] {
        // SAFETY: the handler only stores to an atomic.
        let previous = unsafe { libc::signal(signal, note as *const () as libc::sighandler_t) };
        ensure!(previous != libc::SIG_ERR, "cannot install signal handlers: {}", io::Error::last_os_error());
    }
    Ok(())
}

/// Whether Ctrl-C was pressed since the last call.
pub(super) fn take_interrupt() -> bool {
    IS_INTERRUPTED.swap(false, Ordering::SeqCst)
}

/// Whether another signal has asked the process to end, or its terminal has gone.
pub(super) fn is_ended() -> bool {
    IS_ENDED.load(Ordering::SeqCst)
}

/// Reads one line in the background, or `None` at the end of the input. It reads no further, since that may be a command's answer.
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
