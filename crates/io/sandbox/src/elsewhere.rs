//! Stubs for platforms that do not support the process sandbox, which needs Linux on x86-64 or arm64.

use std::io::{self, ErrorKind::Unsupported};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use crate::Right;

/// Returns the reason why this system cannot sandbox a process. This stub for unsupported platforms never returns `None`, which would mean
/// that the sandbox works.
pub fn blocker() -> io::Result<Option<String>> {
    Ok(Some("the sandbox requires Linux on x86-64 or arm64".to_owned()))
}

/// Always fails, because this platform does not support the sandbox. On Linux, this creates the socket pair between a sandboxed process and
/// its broker, the process that opens files for it.
pub fn broker_pair() -> io::Result<(OwnedFd, OwnedFd)> {
    Err(Unsupported.into())
}

/// Always fails, because this platform does not support the sandbox. On Linux, this names the child process that is to be sandboxed, and
/// detaches it from its terminal and inherited file descriptors.
pub fn detach(_name: &std::ffi::CStr) -> io::Result<()> {
    Err(Unsupported.into())
}

/// Always fails, because this platform does not support the sandbox. On Linux, this irreversibly sandboxes the calling process.
pub fn enter(_broker: OwnedFd, _readable: &[PathBuf]) -> io::Result<()> {
    Err(Unsupported.into())
}

/// The interval at which the parent of a sandboxed process must send a heartbeat with [`send_pulse`]. On Linux, the sandboxed process
/// suspends itself after missing several heartbeats in a row.
pub const PULSE: std::time::Duration = std::time::Duration::from_secs(4);

/// Does nothing, because this system does not support sandboxing. On Linux, this sends a heartbeat (the pulse) to a sandboxed child
/// process.
pub fn send_pulse(_child: u32) {}

/// Always fails, because this system does not support sandboxing. This is a stub for the Linux function that suspends a sandboxed process
/// while its parent is suspended.
pub fn start_pulse_watchdog() -> io::Result<()> {
    Err(Unsupported.into())
}

/// Does nothing, because this platform does not support the sandbox. On Linux, this forks, and the program continues in a sandboxed child
/// process.
pub fn confine_if_supported(_right: impl Fn(&Path) -> Option<Right> + Sync) -> io::Result<()> {
    Ok(())
}

/// Returns an empty list, because no filter refuses system calls on this system.
pub fn take_refused_calls() -> Vec<u32> {
    Vec::new()
}

/// Does nothing. On Linux, this function handles the file requests of a sandboxed process, but this system has no sandbox.
pub fn serve(
    _socket: &OwnedFd,
    _right: impl Fn(&Path) -> Option<Right> + Sync,
    _refused: impl Fn(&Path) + Sync,
) {
}
