//! What the program asks of the operating system and of the C library: limits, open files and listeners.

#![allow(unsafe_code, reason = "limits and signals of the process are set through the C library")]

use std::io;
use std::net::SocketAddr;
use std::sync::OnceLock;

use net::peers::ListenError;
use tokio::net::TcpListener;

use crate::memory;

/// Keeps secrets out of core dumps, lets freed memory return to the system, raises the limit of open files, and resets inherited signal
/// settings. To be called once, before a key is read and before a second thread starts.
///
/// # Errors
/// The system does not let the process forbid core dumps. All else is done nevertheless.
pub fn prepare() -> io::Result<()> {
    memory::map_large_allocations();
    memory::share_heaps();
    raise_limit();
    reset_signals();
    forbid_core_dumps()
}

/// A process that ignores SIGCHLD cannot wait for its children, and one that blocks signals would not stop.
fn reset_signals() {
    // SAFETY: no handler is installed, and the set outlives the calls.
    unsafe {
        libc::signal(libc::SIGCHLD, libc::SIG_DFL);
        let mut none = std::mem::zeroed();
        libc::sigemptyset(&raw mut none);
        libc::sigprocmask(libc::SIG_SETMASK, &raw const none, std::ptr::null_mut());
    }
}

/// Whether the process acts as root.
pub fn is_root() -> bool {
    // SAFETY: the call cannot fail, and touches no memory.
    unsafe { libc::geteuid() == 0 }
}

/// Ignores SIGHUP. Unlike a handler, this outlasts the replacement of the process by a new run of the program.
pub fn ignore_hangups() {
    // SAFETY: no handler is installed, and the call touches no memory.
    unsafe { libc::signal(libc::SIGHUP, libc::SIG_IGN) };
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

/// The limit that the process asks for, as the service's `LimitNOFILE` does.
const WANTED: libc::rlim_t = 65_536;

/// The limit that is assumed if the system does not report its own.
const USUAL: usize = 1_024;

/// Raises the limit as far as the system allows. If it allows nothing, fewer connections are accepted.
fn raise_limit() {
    if let Some(mut limit) = system_limit().filter(|limit| limit.rlim_cur < WANTED) {
        limit.rlim_cur = WANTED.min(limit.rlim_max);
        // SAFETY: the limit is a valid structure that outlives the call.
        unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit) };
    }
}

fn system_limit() -> Option<libc::rlimit> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the call writes one such structure.
    let result = unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) };
    if result == 0 { Some(limit) } else { None }
}

/// How many files the process may have open. The limit is divided, so that connections which others open never take the files that
/// the slashing ledger, the peers and the beacon nodes need.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenFiles(usize);

impl OpenFiles {
    /// The limit that the process found at its start.
    pub(crate) fn of_process() -> OpenFiles {
        static LIMIT: OnceLock<usize> = OnceLock::new();
        let read = || system_limit().map_or(USUAL, |limit| limit.rlim_cur.try_into().unwrap_or(usize::MAX));
        OpenFiles(*LIMIT.get_or_init(read))
    }

    /// Connections to the validator API, or to the addresses of a relay. A request that is forwarded takes a second file.
    pub(crate) fn api_connections(self) -> usize {
        self.part(4, 1_024)
    }

    /// Connections to the monitoring address.
    pub(crate) fn monitoring_connections(self) -> usize {
        self.part(16, 256)
    }

    /// Connections to a node's port for peers that are still in their handshake.
    pub(crate) fn handshakes(self, wanted: u32) -> u32 {
        self.part(8, wanted as usize) as u32
    }

    /// Connections of nodes to a relay.
    pub(crate) fn relay_connections(self, wanted: u32) -> u32 {
        self.part(3, wanted as usize) as u32
    }

    fn part(self, divisor: usize, most: usize) -> usize {
        (self.0 / divisor).max(1).min(most)
    }
}

/// Opens a listener. The error names the flag for another address.
pub(crate) async fn listen(
    what: &'static str,
    flag: &'static str,
    address: SocketAddr,
) -> Result<TcpListener, ListenError> {
    TcpListener::bind(address).await.map_err(|cause| ListenError { what, flag, address, cause })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_of_others_leave_a_quarter_of_the_files_free() {
        for limit in [64, 256, 1_024, 4_096, 65_536, usize::MAX] {
            let files = OpenFiles(limit);
            let taken =
                2 * files.api_connections() + files.monitoring_connections() + files.handshakes(256) as usize;
            assert!(taken <= limit / 4 * 3, "{taken} of {limit}");
        }
    }

    #[test]
    fn the_wanted_limit_restricts_nothing() {
        let files = OpenFiles(WANTED as usize);
        assert_eq!((files.api_connections(), files.monitoring_connections()), (1_024, 256));
        assert_eq!((files.handshakes(256), files.relay_connections(4_096)), (256, 4_096));
    }
}
