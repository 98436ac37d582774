//! Child processes that cannot outlive the rehearsal.

#![allow(unsafe_code, reason = "a child is tied to its parent through the C library")]

use std::process::{Child, Command, ExitStatus};

use anyhow::Context;

/// A child process that is killed when this is dropped.
pub(super) struct Process(Child);

impl Process {
    /// Spawns the child. Must be called on the main thread, because Linux kills the child when the thread that spawned it exits.
    pub(super) fn start(command: &mut Command) -> anyhow::Result<Process> {
        end_with_this_process(command);
        let child = command.spawn();
        child.map(Process).with_context(|| format!("cannot start {}", command.get_program().display()))
    }

    /// Returns the child's exit status, or `None` while it is running.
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

/// Makes the kernel kill the child that `command` spawns when this process dies. A destructor is not enough, because none runs after
/// SIGKILL or a panic.
///
/// The child may be a Phalanx node that restarts itself with `exec`. The kernel still kills the child after such a restart.
#[cfg(target_os = "linux")]
fn end_with_this_process(command: &mut Command) {
    use std::io::ErrorKind;
    use std::os::unix::process::{CommandExt, parent_id};

    let parent = std::process::id();
    let send = move || {
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
        // No signal comes for a parent that has ended before the call.
        if parent_id() == parent { Ok(()) } else { Err(ErrorKind::Interrupted.into()) }
    };
    // SAFETY: the closure only makes system calls, which is allowed between fork and exec.
    unsafe { command.pre_exec(send) };
}

#[cfg(not(target_os = "linux"))]
fn end_with_this_process(_: &mut Command) {}
