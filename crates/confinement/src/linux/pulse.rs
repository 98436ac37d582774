//! Suspends a confined process while its parent is suspended (for example by Ctrl-Z), so that the process does not appear healthy.
//!
//! The parent regularly sends `SIGCONT` as a heartbeat, called the *pulse*. That signal also resumes a suspended process. A dedicated
//! thread waits for the pulse. This thread must not allocate, because another thread may be waiting for the suspended broker inside
//! `malloc`.

#![allow(unsafe_code, reason = "signals are sent and awaited through the C library")]

use std::io;
use std::ptr::null_mut;
use std::time::Duration;

/// How often the parent has to call [`send_pulse`].
pub const PULSE: Duration = Duration::from_secs(1);

/// The number of consecutive missed pulses after which the process suspends itself. A pause of the whole machine counts as only one miss.
const WAITS: usize = 3;

/// Returns the signal set that contains only `SIGCONT`.
fn signals() -> libc::sigset_t {
    // SAFETY: all zeros is a valid empty signal set, and the set outlives the call.
    unsafe {
        let mut signals = std::mem::zeroed();
        libc::sigaddset(&raw mut signals, libc::SIGCONT);
        signals
    }
}

/// Blocks `SIGCONT`, so that a pulse stays pending until the watching thread takes it. New threads inherit the signal mask.
pub(super) fn hold_back() -> io::Result<()> {
    // SAFETY: the set outlives the call.
    match unsafe { libc::sigprocmask(libc::SIG_BLOCK, &signals(), null_mut()) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// Sends a heartbeat to the child process, which shows that its parent is running.
pub fn send_pulse(child: u32) {
    // SAFETY: the call touches no memory.
    unsafe { libc::kill(child.cast_signed(), libc::SIGCONT) };
}

/// Starts the thread that suspends this process whenever the parent's heartbeat stops. The process must be [detached](super::detach).
///
/// # Errors
/// The thread cannot be started.
pub fn stop_without_pulse() -> io::Result<()> {
    let watch = || {
        let signals = signals();
        let timeout = libc::timespec { tv_sec: PULSE.as_secs() as _, tv_nsec: 0 };
        // SAFETY: both structures outlive the call.
        let wait_for_pulse =
            || unsafe { libc::sigtimedwait(&raw const signals, null_mut(), &raw const timeout) } > 0;
        loop {
            if !(0..WAITS).any(|_| wait_for_pulse()) {
                // SAFETY: the call touches no memory.
                unsafe { libc::raise(libc::SIGSTOP) };
            }
        }
    };
    std::thread::Builder::new().name("pulse".to_owned()).spawn(watch).map(drop)
}
