//! Restarts that the node asks for itself, because something it read at its start has changed: the fork schedule of the
//! chain, the time of the machine, the cluster lock, or whether the node may be confined.
//!
//! Everything that is signed rests on these. A restart is the safe answer: the new process asks its peers for watermarks,
//! and does not vote in consensus instances that were running.

use std::fmt;
use std::sync::{Arc, OnceLock};

use tokio_util::sync::CancellationToken;

/// Why the node must restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum RestartReason {
    /// The machine was suspended, or its time was set.
    Clock,
    /// A main beacon node now reports another fork schedule, for instance after an update.
    Forks,
    /// The cluster has changed, and the node goes on with its next lock.
    NextLock,
    /// A confined node has to be open for a ceremony, or an open one can be confined again.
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
    /// Lets the node finish a block before its shutdown.
    pub(crate) leave: CancellationToken,
}

impl RestartRequest {
    /// A request cancels one of these tokens.
    pub(crate) fn new(leave: CancellationToken, shutdown: CancellationToken) -> RestartRequest {
        RestartRequest { reason: Arc::default(), shutdown, leave }
    }

    /// Shuts the node down, to be restarted. The first reason counts.
    pub(crate) fn request(&self, reason: RestartReason) {
        let _ = self.reason.set(reason);
        match reason {
            RestartReason::Forks | RestartReason::Confinement => self.leave.cancel(),
            // With a wrong clock nothing may be signed, and a switch has its moment between two slots.
            RestartReason::Clock | RestartReason::NextLock => self.shutdown.cancel(),
        }
    }

    /// The reason, if a restart was requested.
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
