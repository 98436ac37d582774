//! Stops a confined process while its parent is stopped, as by Ctrl-Z, so that it does not seem healthy meanwhile.
//!
//! The parent sends `SIGCONT` as a pulse, which also ends the stop. A thread of its own waits for the pulse and allocates nothing. Any other
//! thread may be waiting for the stopped broker, even inside `malloc`.

#![allow(unsafe_code, reason = "signals are sent and awaited through the C library")]

use std::io;
use std::ptr::null_mut;
use std::time::Duration;

/// How often the parent has to call [`send_pulse`].
pub const PULSE: Duration = Duration::from_secs(1);

/// After so many waits in vain the process stops. A pause of the whole machine uses up only one of them.
const WAITS: usize = 3;

fn signals() -> libc::sigset_t {
    // SAFETY: zero is an empty set, which outlives the call.
    unsafe {
        let mut signals = std::mem::zeroed();
        libc::sigaddset(&raw mut signals, libc::SIGCONT);
        signals
    }
}

/// Keeps each pulse until it is awaited. Later threads inherit this.
pub(super) fn hold_back() -> io::Result<()> {
    // SAFETY: the set outlives the call.
    match unsafe { libc::sigprocmask(libc::SIG_BLOCK, &signals(), null_mut()) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// Tells this child that its parent runs.
pub fn send_pulse(child: u32) {
    // SAFETY: the call touches no memory.
    unsafe { libc::kill(child.cast_signed(), libc::SIGCONT) };
}

/// Starts the thread that stops this process whenever the pulse stays away. The process must be [detached](super::detach).
///
/// # Errors
/// The system starts no thread.
pub fn stop_without_pulse() -> io::Result<()> {
    let watch = || {
        let signals = signals();
        let wait = libc::timespec { tv_sec: PULSE.as_secs() as _, tv_nsec: 0 };
        // SAFETY: both structures outlive the call.
        let beats = || unsafe { libc::sigtimedwait(&raw const signals, null_mut(), &raw const wait) } > 0;
        loop {
            if !(0..WAITS).any(|_| beats()) {
                // SAFETY: the call touches no memory.
                unsafe { libc::raise(libc::SIGSTOP) };
            }
        }
    };
    std::thread::Builder::new().name("pulse".to_owned()).spawn(watch).map(drop)
}
