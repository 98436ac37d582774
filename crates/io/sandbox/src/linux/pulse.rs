//! Suspends a sandboxed process while its parent is suspended, for example by Ctrl-Z. Otherwise the sandboxed process would keep running,
//! and the node would look healthy from outside.
//!
//! The parent regularly sends `SIGCONT` as a heartbeat, called the *pulse*. A watchdog thread waits for the pulse, and suspends the process
//! if the pulse stops. The next `SIGCONT` resumes the process.
//!
//! The watchdog thread must not allocate. `malloc` sometimes opens a file, and the sandbox forwards file operations to the parent. While
//! the parent is suspended, another thread can thus get stuck in `malloc`, holding the allocator's lock. A watchdog that allocated would
//! wait for that lock, and never suspend the process.

#![allow(unsafe_code, reason = "signals are sent and awaited through the C library")]

use std::io;
use std::ptr::null_mut;
use std::time::Duration;

/// How often the parent of a sandboxed process has to call [`send_pulse`]. Without this heartbeat, the sandboxed process assumes that its
/// parent is suspended, and suspends itself too.
pub const PULSE: Duration = Duration::from_secs(4);

/// If all these waits end without a pulse, the process assumes that its parent is suspended, and suspends itself too. The parent's next
/// pulse resumes it.
///
/// The code counts timeouts, not elapsed time, so a long sleep of the whole machine ends only one wait.
const WAITS_MS: [i32; 3] = [4_500, 750, 750];

fn sigcont_only() -> libc::sigset_t {
    // SAFETY: all zeros is a valid empty signal set, and the set outlives the call.
    unsafe {
        let mut signals = std::mem::zeroed();
        libc::sigaddset(&raw mut signals, libc::SIGCONT);
        signals
    }
}

/// Blocks `SIGCONT` in this thread and in the threads that it later spawns.
///
/// The parent process sends `SIGCONT` as a heartbeat (the *pulse*), and a watchdog thread suspends this process when the pulse stops.
/// Blocking the signal keeps each pulse pending until the watchdog takes it.
pub(super) fn block_pulse_signal() -> io::Result<()> {
    // SAFETY: the set outlives the call.
    match unsafe { libc::sigprocmask(libc::SIG_BLOCK, &sigcont_only(), null_mut()) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// Sends the child process a heartbeat, which shows that its parent is still running.
pub fn send_pulse(child: u32) {
    // SAFETY: the call touches no memory.
    unsafe { libc::kill(child.cast_signed(), libc::SIGCONT) };
}

/// Starts a thread that suspends this process while its parent is suspended, for example by Ctrl-Z. Otherwise this process would still
/// appear healthy.
///
/// The parent regularly sends `SIGCONT`, called the *pulse*. The thread suspends the process when the pulse stops, and the next pulse
/// resumes it. Call this after the process has been [detached](super::detach) from its terminal.
///
/// # Errors
/// The thread cannot be started.
pub fn start_pulse_watchdog() -> io::Result<()> {
    let watch = || {
        let signals = sigcont_only();
        let wait_for_pulse = |ms: i32| {
            let timeout =
                libc::timespec { tv_sec: (ms / 1_000).into(), tv_nsec: (ms % 1_000 * 1_000_000).into() };
            // SAFETY: both structures outlive the call.
            let signal = unsafe { libc::sigtimedwait(&raw const signals, null_mut(), &raw const timeout) };
            signal > 0
        };
        loop {
            let is_parent_running = WAITS_MS.into_iter().any(wait_for_pulse);
            if !is_parent_running {
                // SAFETY: the call touches no memory.
                unsafe { libc::raise(libc::SIGSTOP) };
            }
        }
    };
    std::thread::Builder::new().name("pulse".to_owned()).spawn(watch).map(drop)
}
