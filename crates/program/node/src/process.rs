//! Process-level setup through the operating system and the C library: resource limits, open files and listeners.

#![allow(unsafe_code, reason = "signal dispositions are set through the C library")]

use std::io;
use std::net::SocketAddr;
use std::sync::OnceLock;

use net::peers::ListenError;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpListener;

use crate::memory;

/// Keeps secrets out of core dumps, lets freed memory return to the system, raises the open file limit, and resets inherited signal
/// settings. Call this once, before reading any key or starting a second thread.
///
/// # Errors
/// Fails if core dumps cannot be disabled. The other steps are still applied.
pub fn prepare() -> io::Result<()> {
    memory::map_large_allocations();
    memory::share_heaps();
    raise_limit();
    reset_signals();
    forbid_core_dumps()
}

/// Resets the inherited SIGCHLD disposition and signal mask. A process that ignores SIGCHLD cannot wait for its children, and one that
/// blocks signals would not stop.
fn reset_signals() {
    // SAFETY: no handler is installed, and the set outlives the calls.
    unsafe {
        libc::signal(libc::SIGCHLD, libc::SIG_DFL);
        let mut none = std::mem::zeroed();
        libc::sigemptyset(&raw mut none);
        libc::sigprocmask(libc::SIG_SETMASK, &raw const none, std::ptr::null_mut());
    }
}

/// Returns true if the process's effective user is root.
pub fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Ignores SIGHUP. Unlike a signal handler, this survives when the program re-executes itself.
pub fn ignore_hangups() {
    // SAFETY: no handler is installed, and the call touches no memory.
    unsafe { libc::signal(libc::SIGHUP, libc::SIG_IGN) };
}

/// Disables core dumps, which also stops other processes of the same user from reading this one's memory. A core size limit of zero is not
/// enough, because Linux ignores it when it pipes dumps to a program.
#[cfg(target_os = "linux")]
fn forbid_core_dumps() -> io::Result<()> {
    Ok(rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable)?)
}

#[cfg(not(target_os = "linux"))]
fn forbid_core_dumps() -> io::Result<()> {
    Ok(setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) })?)
}

/// The open file limit that the process requests. Matches the service's `LimitNOFILE`.
const WANTED: u64 = 65_536;

/// Raises the open file limit towards `WANTED`, as far as the system allows. With a lower limit, fewer connections are accepted.
fn raise_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current.is_some_and(|current| current < WANTED) {
        let current = Some(WANTED.min(maximum.unwrap_or(WANTED)));
        let _ = setrlimit(Resource::Nofile, Rlimit { current, maximum });
    }
}

/// The process's open file limit. It is split into quotas, so that incoming connections never use up the file descriptors needed for the
/// ledger, the peers and the beacon nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenFiles(usize);

impl OpenFiles {
    /// Returns the process's open file limit, which is read once at startup.
    pub(crate) fn of_process() -> OpenFiles {
        static LIMIT: OnceLock<usize> = OnceLock::new();
        let read = || {
            getrlimit(Resource::Nofile).current.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX)
        };
        OpenFiles(*LIMIT.get_or_init(read))
    }

    /// Returns the maximum number of connections to the validator API, or to a relay's HTTP server. It is a quarter of the open file limit,
    /// up to 1,024. A connection needs one descriptor, and a second one while its request is being forwarded.
    pub(crate) fn api_connections(self) -> usize {
        self.part(4, 1_024)
    }

    /// Returns the maximum number of connections to the HTTP server for metrics and status. It is a sixteenth of the open file limit, up to
    /// 256.
    pub(crate) fn monitoring_connections(self) -> usize {
        self.part(16, 256)
    }

    /// Returns how many incoming P2P connections may be in their handshake at the same time. This is `wanted`, capped at an eighth of the
    /// process's open file limit.
    pub(crate) fn handshakes(self, wanted: u32) -> u32 {
        self.part(8, wanted as usize) as u32
    }

    /// Returns how many connections a P2P relay can accept within this process's open file limit, at most `wanted`.
    pub(crate) fn relay_connections(self, wanted: u32) -> u32 {
        self.part(3, wanted as usize) as u32
    }

    fn part(self, divisor: usize, most: usize) -> usize {
        (self.0 / divisor).max(1).min(most)
    }
}

/// Binds a TCP listener. The error mentions `flag`, which the operator can use to choose another address.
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
