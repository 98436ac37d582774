//! A planned stop. The peers learn of it at once, and the node stays for a block that is under way, since it may be the only one with
//! the payload.

use super::Engine;
use crate::{Duty, DutyKind, Output};

/// The least time that a node stays, in which its last messages leave.
const SHORTEST_STAY_MS: i64 = 100;

/// The longest time that a node stays. A block that takes longer comes too late for the slot's attestations.
const LONGEST_STAY_MS: i64 = 4_000;

impl Engine {
    /// The node goes on voting and signing. Its status only tells the peers to wait for no round that it leads.
    pub(super) fn begin_leaving(&mut self, out: &mut Vec<Output>) {
        self.leaves_since.get_or_insert(self.now);
        if self.speaks_fast() {
            self.broadcast_status(out);
        }
    }

    /// Whether the node may stop now, after [`Input::Leave`](crate::Input::Leave). Time counts up to the latest step.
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
