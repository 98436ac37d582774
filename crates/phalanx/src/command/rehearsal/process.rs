//! Processes that do not outlive the rehearsal.

#![allow(unsafe_code, reason = "a child is tied to its parent through the C library")]

use std::process::{Child, Command, ExitStatus};

use anyhow::Context;

/// A child process that is killed when this is dropped.
pub(super) struct Process(Child);

impl Process {
    /// Must be called on the main thread: Linux kills the child when the thread ends that has started it.
    pub(super) fn start(command: &mut Command) -> anyhow::Result<Process> {
        end_with_this_process(command);
        let child = command.spawn();
        child.map(Process).with_context(|| format!("cannot start {}", command.get_program().display()))
    }

    /// How it has ended, or `None` while it runs.
    pub(super) fn ended(&mut self) -> Option<ExitStatus> {
        self.0.try_wait().ok().flatten()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// After SIGKILL or a panic nothing is dropped, so the kernel has to end the child. That outlasts a node's restart of itself.
#[cfg(target_os = "linux")]
fn end_with_this_process(command: &mut Command) {
    use std::io::{Error, ErrorKind};
    use std::os::unix::process::{CommandExt, parent_id};

    let parent = std::process::id();
    let send = move || {
        // SAFETY: this operation takes one number and touches no memory.
        if unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong) } != 0 {
            return Err(Error::last_os_error());
        }
        // No signal comes for a parent that has ended before the call.
        if parent_id() == parent { Ok(()) } else { Err(ErrorKind::Interrupted.into()) }
    };
    // SAFETY: the closure only makes system calls, which is allowed between fork and exec.
    unsafe { command.pre_exec(send) };
}

#[cfg(not(target_os = "linux"))]
fn end_with_this_process(_: &mut Command) {}
