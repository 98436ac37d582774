//! What the program asks of the operating system and of the C library, before it does anything else.

use std::io;

use crate::{memory, open_files};

/// Keeps secrets out of core dumps, lets freed memory return to the system, and raises the limit of open files. To be called
/// once, before a key is read and before a second thread starts.
///
/// # Errors
/// The system does not let the process forbid core dumps. All else is done nevertheless.
pub fn prepare() -> io::Result<()> {
    memory::map_large_allocations();
    open_files::raise_limit();
    forbid_core_dumps()
}

/// This also keeps other processes of the same user from reading this one's memory. A limit of zero on the size of dumps would
/// not do: Linux ignores it when it hands dumps to a program.
#[cfg(target_os = "linux")]
fn forbid_core_dumps() -> io::Result<()> {
    const NOT_DUMPABLE: libc::c_ulong = 0;
    // SAFETY: this operation takes one number and touches no memory.
    let result = unsafe { libc::prctl(libc::PR_SET_DUMPABLE, NOT_DUMPABLE) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(not(target_os = "linux"))]
fn forbid_core_dumps() -> io::Result<()> {
    // SAFETY: the limit is a valid structure that outlives the call.
    let result = unsafe { libc::setrlimit(libc::RLIMIT_CORE, &libc::rlimit { rlim_cur: 0, rlim_max: 0 }) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
