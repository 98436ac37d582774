//! Tells the operator how far the rollback check has come, and from when the node will sign.

use eth::{Epoch, Slot};
use qbft::PeerIndex;

use super::{StartCheck, Trust, after, highest_signable_by};
use crate::clocks::Clocks;
use crate::window::Window;

impl Trust {
    /// Returns the progress of the rollback check for the operator, or `None` once the ledger is trusted.
    pub(crate) fn progress(&self, clocks: &Clocks, window: &Window) -> Option<StartCheck> {
        if self.is_trusted() {
            return None;
        }
        let spec = window.spec();
        let epoch_ns = window.epoch_ns();
        // As in `assumed_process_end`: if no fault is tolerated, the former process is assumed to run for one more epoch. This node starts
        // signing one epoch after that.
        let tolerates_no_fault = self.size.faults == 0;
        let (former_process_end, signing_from) = if tolerates_no_fault {
            let assumed_end = after(self.began, epoch_ns);
            (assumed_end, after(assumed_end, epoch_ns))
        } else {
            (self.began, self.began)
        };
        let first_slot = window.slot_at(signing_from);

        // Sign only above the highest epoch and slot of any signature that the ledger might have lost. Until `lost_bound` is known, use the
        // highest that the previous process could have signed.
        let highest_lost = self.lost_bound.unwrap_or_else(|| highest_signable_by(former_process_end, window));

        // Find the first epoch that starts at least two epochs after the former process ended. From that epoch on, no attestation is
        // withheld.
        let last_withholding_instant = after(former_process_end, 2 * epoch_ns - 1);
        let last_withholding_epoch = spec.epoch_of(window.slot_at(last_withholding_instant));
        Some(StartCheck {
            answered: self.count_useful_replies(window),
            needed: self.size.faults + 1,
            is_time_confirmed: clocks.has_been_confirmed(),
            blocks_from: Slot(highest_lost.last_slot().0.saturating_add(1)).max(first_slot),
            votes_from: Epoch(highest_lost.last_target().0.saturating_add(1)).max(spec.epoch_of(first_slot)),
            all_from: Epoch(last_withholding_epoch.0.saturating_add(1)),
        })
    }

    /// Counts the peers that have recorded this node's signatures without a gap since at least one epoch before the check began.
    fn count_useful_replies(&self, window: &Window) -> usize {
        let has_seen_enough = |peer: &&PeerIndex| {
            let Some(since) = self.vouches_since(peer) else { return false };
            let one_epoch_later = after(since, window.epoch_ns());
            one_epoch_later <= self.began
        };
        self.claims.keys().filter(has_seen_enough).count()
    }
}
