//! Systems on which no process can be confined.

#![allow(clippy::missing_errors_doc, reason = "the system lacks the means")]

use std::io::{self, ErrorKind::Unsupported};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use crate::Right;

/// Why no process can be confined here.
pub fn obstacle() -> io::Result<Option<String>> {
    Ok(Some("confinement needs Linux on x86-64 or arm64".to_owned()))
}

/// Fails.
pub fn broker_pair() -> io::Result<(OwnedFd, OwnedFd)> {
    Err(Unsupported.into())
}

/// Fails.
pub fn detach(_name: &std::ffi::CStr) -> io::Result<()> {
    Err(Unsupported.into())
}

/// Fails.
pub fn enter(_broker: OwnedFd, _readable: &[PathBuf]) -> io::Result<()> {
    Err(Unsupported.into())
}

/// How often the parent has to call [`send_pulse`].
pub const PULSE: std::time::Duration = std::time::Duration::from_secs(1);

/// Does nothing.
pub fn send_pulse(_child: u32) {}

/// Fails.
pub fn stop_without_pulse() -> io::Result<()> {
    Err(Unsupported.into())
}

/// Changes nothing.
pub fn go_on_confined(_right: impl Fn(&Path) -> Option<Right> + Sync) -> io::Result<()> {
    Ok(())
}

/// Returns none.
pub fn refused_calls() -> Vec<u32> {
    Vec::new()
}

/// Returns at once.
pub fn serve(
    _socket: &OwnedFd,
    _right: impl Fn(&Path) -> Option<Right> + Sync,
    _refused: impl Fn(&Path) + Sync,
) {
}
