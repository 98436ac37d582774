//! Lets the node request its own restart when one of these has changed since startup:
//!
//! - the chain's fork schedule;
//! - the system time;
//! - the cluster lock, which lists the cluster's operators and validators;
//! - whether the node may run in the sandbox that isolates it from the key shares.
//!
//! Restarting is the safe way to apply such a change, because the usual startup precautions then apply. The node asks its peers what it
//! signed before the restart, and does not vote in consensus instances that were already running.

use std::fmt;
use std::sync::{Arc, OnceLock};

use tokio_util::sync::CancellationToken;

/// Why the node must restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum RestartReason {
    /// The machine was suspended, or its system time was changed.
    Clock,
    /// A main (non-fallback) beacon node reports a changed fork schedule, for example after an upgrade.
    Forks,
    /// A cluster change has produced a new cluster lock, and the node must load it.
    NextLock,
    /// The node must restart to turn its sandbox off or on. The sandbox hides the key shares, so it is turned off for a key ceremony, which
    /// needs them. It is turned on again after a key ceremony or a restore.
    Confinement,
}

impl fmt::Display for RestartReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RestartReason::Clock => {
                "the machine was suspended or its time was changed, so the node's clock is wrong"
            }
            RestartReason::Forks => "the beacon node reports a new fork schedule",
            RestartReason::NextLock => "the cluster has changed",
            RestartReason::Confinement => {
                "a key ceremony is starting, or a key ceremony or restore has finished"
            }
        })
    }
}

/// Lets any part of the node request a restart. Clones share the request.
#[derive(Clone)]
pub(crate) struct RestartRequest {
    reason: Arc<OnceLock<RestartReason>>,
    shutdown: CancellationToken,
    /// Cancelled to request a graceful shutdown, which lets the node finish a block proposal first.
    pub(crate) leave: CancellationToken,
}

impl RestartRequest {
    /// Creates the handle. A restart request cancels either `leave` (graceful) or `shutdown` (immediate), depending on its reason.
    pub(crate) fn new(leave: CancellationToken, shutdown: CancellationToken) -> RestartRequest {
        RestartRequest { reason: Arc::default(), shutdown, leave }
    }

    /// Shuts the node down so that it can be restarted. Only the first reason is kept.
    pub(crate) fn request(&self, reason: RestartReason) {
        let _ = self.reason.set(reason);
        match reason {
            RestartReason::Forks | RestartReason::Confinement => self.leave.cancel(),
            // With a wrong clock nothing may be signed, and a switch has its moment between two slots.
            RestartReason::Clock | RestartReason::NextLock => self.shutdown.cancel(),
        }
    }

    pub(crate) fn reason(&self) -> Option<RestartReason> {
        self.reason.get().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_reason_counts() {
        let shutdown = CancellationToken::new();
        let restart = RestartRequest::new(shutdown.clone(), shutdown.clone());
        shutdown.cancel();
        assert_eq!(restart.reason(), None);
        restart.request(RestartReason::Forks);
        restart.request(RestartReason::Clock);
        assert_eq!(restart.reason(), Some(RestartReason::Forks));
    }
}
