//! Computes, for display to the operator, how far the startup check for an outdated slashing DB has got, and when the node will start
//! signing.

use eth::{Epoch, Slot};
use qbft::{PeerIndex, Time};

use super::{StartCheck, Trust, after, highest_signable_by};
use crate::clocks::Clocks;
use crate::window::Window;

impl Trust {
    /// Returns the progress of the startup check that the slashing DB is not an outdated copy, for display to the operator. The check
    /// compares the DB with what peers have seen this node sign. Returns `None` once it has passed.
    pub(crate) fn progress(&self, clocks: &Clocks, window: &Window) -> Option<StartCheck> {
        if self.is_trusted() {
            return None;
        }
        let spec = window.spec();
        let epoch_ns = window.epoch_ns();
        // If the cluster tolerates no faulty node, assume that this node's previous process runs for one more epoch after our start.
        // Signing begins another epoch later.
        let tolerates_no_fault = self.size.faults == 0;
        let (previous_end, signing_from) = if tolerates_no_fault {
            let assumed_end = after(self.began, epoch_ns);
            (assumed_end, after(assumed_end, epoch_ns))
        } else {
            (self.began, self.began)
        };
        let first_slot = window.slot_at(signing_from);

        // `lost_bound` is the highest slot and target epoch of any signature that the ledger may have lost. Until that bound is known,
        // assume that the previous process signed until its end.
        let highest_lost = self.lost_bound.unwrap_or_else(|| highest_signable_by(previous_end, window));

        // Wait two epochs from the end of the previous process, then round up to an epoch boundary. All attestations resume at that
        // boundary.
        let two_epochs_later = after(previous_end, 2 * epoch_ns);
        let all_from = first_epoch_starting_at_or_after(two_epochs_later, window);
        Some(StartCheck {
            response_count: self.count_useful_replies(window),
            needed: self.size.faults + 1,
            is_time_confirmed: clocks.has_been_confirmed(),
            blocks_from: Slot(highest_lost.last_slot().0.saturating_add(1)).max(first_slot),
            votes_from: Epoch(highest_lost.last_target().0.saturating_add(1)).max(spec.epoch_of(first_slot)),
            all_from,
        })
    }

    /// Counts the peers whose reports of this node's signatures go back far enough to help check its slashing DB.
    ///
    /// A peer counts if it has sent its report, and has been running and in unbroken contact with this node since at least one epoch before
    /// the check began.
    fn count_useful_replies(&self, window: &Window) -> usize {
        let has_seen_enough = |peer: &&PeerIndex| {
            let Some(since) = self.vouches_since(peer) else { return false };
            let one_epoch_later = after(since, window.epoch_ns());
            one_epoch_later <= self.began
        };
        self.claims.keys().filter(has_seen_enough).count()
    }
}

fn first_epoch_starting_at_or_after(time: Time, window: &Window) -> Epoch {
    let just_before = Time(time.0.saturating_sub(1));
    let epoch_before = window.spec().epoch_of(window.slot_at(just_before));
    Epoch(epoch_before.0.saturating_add(1))
}
