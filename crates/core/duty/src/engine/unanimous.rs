//! Lets attesters' selection proofs wait for every node's partial. If threshold + f partials lie on one polynomial, a threshold of them
//! are honest, so the proof is right without a pairing check.

use eth::Slot;

use super::Engine;
use crate::state::PlannedStep;
use crate::window::after;
use crate::{Assignment, Combine, Duty, DutyKind, Output, Verification};

/// A proof for a nearer slot does not wait, because the beacon node needs time to join the aggregator's subnet.
const SLOTS_AHEAD: u64 = 4;

/// How long proofs stop waiting after a wrong partial. A liar could otherwise force a search for each validator, by sending last.
const PAUSE_EPOCHS: u64 = 8;

#[derive(Debug, Default)]
pub(super) struct Gathering {
    pub(super) is_allowed: bool,
    paused_until: Slot,
}

impl Engine {
    pub(super) fn pause_gathering(&mut self) {
        let slots = PAUSE_EPOCHS * self.window.spec().slots_per_epoch;
        self.gathering.paused_until = Slot(self.slot_at(self.now).0.saturating_add(slots));
    }

    pub(super) fn may_wait_for_all(&self, duty: Duty) -> bool {
        self.can_skip_pairing(duty)
            && duty.slot.0 >= self.slot_at(self.now).0.saturating_add(SLOTS_AHEAD)
            && self.presence.speaking(self.now).count() + 1 == self.config.peers
    }

    fn can_skip_pairing(&self, duty: Duty) -> bool {
        let nodes = self.config.peers;
        let needed = self.config.threshold + qbft::faults(nodes).max(1);
        self.gathering.is_allowed
            && self.slot_at(self.now) >= self.gathering.paused_until
            && duty.kind == DutyKind::PrepareAggregator
            && (needed..=bls::MOST_UNANIMOUS).contains(&nodes)
    }

    /// Combines the proofs that all nodes have signed. Those with only a threshold wait for a quarter of a slot, which is well within the
    /// timeout of the client's request.
    pub(super) fn combine_unanimous(&mut self, duty: Duty, out: &mut Vec<Output>) {
        self.combine_with(self.config.peers, duty, out);

        let latest = after(self.now, self.window.slot_ns() / 4);
        let Some(state) = self.duties.get_mut(&duty) else { return };
        if state.signatures.is_any_ready(self.config.threshold) {
            state.planned.get_or_insert((PlannedStep::CombineProofs, latest));
        } else {
            state.planned = None;
        }
    }

    pub(super) fn relax_verification(&self, duty: Duty, items: &mut [(Assignment, Combine)]) {
        if !self.can_skip_pairing(duty) {
            return;
        }
        let Some(attesters) = self.schedule.attesters(&self.window, duty.slot) else { return };

        for (_, item) in items.iter_mut().filter(|(_, item)| item.partials.len() == self.config.peers) {
            if let Some(attester) = attesters.get(&item.key) {
                item.verification =
                    Verification::IfAggregator { committee_length: attester.committee_length };
            }
        }
    }
}
