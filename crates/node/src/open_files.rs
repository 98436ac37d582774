//! Divides the process's limit of open files, so that connections which others open never take the files that the slashing
//! ledger, the peers and the beacon nodes need.

use std::sync::OnceLock;

/// The limit that the process asks for, as the service's `LimitNOFILE` does.
const WANTED: libc::rlim_t = 65_536;

/// The limit that is assumed if the system does not tell its own.
const USUAL: usize = 1_024;

/// Raises the limit as far as the system allows. If it allows nothing, fewer connections are accepted.
pub(crate) fn raise_limit() {
    if let Some(mut limit) = system_limit().filter(|limit| limit.rlim_cur < WANTED) {
        limit.rlim_cur = WANTED.min(limit.rlim_max);
        // SAFETY: the limit is a valid structure that outlives the call.
        unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit) };
    }
}

fn system_limit() -> Option<libc::rlimit> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the call writes one such structure.
    (unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) } == 0).then_some(limit)
}

/// How many files the process may have open.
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
