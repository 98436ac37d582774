//! A sandbox for the node's network code, which keeps an intruder away from the key shares. A confined process can use the network, but
//! needs a *broker* in another process to open files.
//!
//! ```text
//!   open, rename, unlink, mkdir ──► seccomp ──► SIGSYS ──► handler ──socket──► broker, which checks the access right
//!   any other call that the filter does not allow ──► fails, and is recorded for the log
//! ```
//!
//! Landlock blocks access to the file system and to other processes. On older kernels Landlock has gaps, which the seccomp filter closes.
//! The signal handler forwards file operations to the broker, so the program and its libraries need no changes. An intruder gains nothing
//! by bypassing the handler, because the kernel and the broker enforce the limits.
//!
//! **Never here:** this crate does not list the files that a node may use. That list is in `store::names` and `node::keeper`.
//!
//! **Read next:** `linux/filter.rs` for the allowed calls, then `linux/broker.rs`.

#![deny(unsafe_code)]
#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "an I/O crate uses threads")]

#[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
mod elsewhere;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod linux;
mod right;

#[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
pub use elsewhere::*;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
pub use linux::*;
pub use right::Right;
