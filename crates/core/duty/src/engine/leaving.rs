//! Graceful shutdown. Peers are notified immediately, but the node waits for any block proposal in progress, since it may be the only node
//! with the payload.

use super::Engine;
use crate::{Duty, DutyKind, Output};

/// The minimum shutdown delay, which lets the node's last messages go out.
const SHORTEST_STAY_MS: i64 = 100;

/// The maximum time that a shutdown waits for a block proposal in progress. A block that takes longer is too late for the slot's
/// attestations anyway.
const LONGEST_STAY_MS: i64 = 4_000;

impl Engine {
    /// Starts a graceful shutdown. The node keeps voting and signing, but its heartbeat (`PeerStatus`) now tells peers not to wait for the
    /// consensus rounds that it leads.
    pub(super) fn begin_leaving(&mut self, out: &mut Vec<Output>) {
        self.leaves_since.get_or_insert(self.now);
        if self.speaks_fast() {
            self.broadcast_status(out);
        }
    }

    /// Whether the graceful shutdown started by [`Input::Leave`](crate::Input::Leave) may finish. Normally true after a short delay that
    /// lets the last messages go out. A block proposal in progress extends the delay until the proposal is done, to at most
    /// `LONGEST_STAY_MS` in total.
    ///
    /// Reads no clock: it uses the time passed to the latest call to `step`.
    pub fn may_stop(&self) -> bool {
        let has_stayed = |ms| self.leaves_since.is_some_and(|since| self.now >= since.plus_ms(ms));
        let is_open = |kind| {
            let state = self.duties.get(&Duty::new(self.slot_at(self.now), kind));
            state.is_some_and(|state| state.expected().any(|(_, is_done)| !is_done))
        };
        let is_proposing = is_open(DutyKind::Proposer) || is_open(DutyKind::Payload);
        if is_proposing && !self.connected.is_empty() {
            return has_stayed(LONGEST_STAY_MS);
        }
        has_stayed(SHORTEST_STAY_MS)
    }
}
