//! Works out since when all of this node's signatures are accounted for, either by its slashing DB or by its peers' reports.

use qbft::Time;

use super::{Trust, after, earliest};
use crate::window::Window;

impl Trust {
    /// Returns a time after which every signature of this node is accounted for, or `None` if no such time is known yet. Each later
    /// signature is either in the ledger, or at or below the highest epochs and slot that the peers have reported. Earlier signatures may
    /// be missing from both.
    pub(super) fn all_signatures_known_since(
        &self,
        clock_confirmed_at: Option<Time>,
        now: Time,
        window: &Window,
    ) -> Option<Time> {
        // The peers have reported all signatures that we made after `peers_vouched_since`. Do not rely on that if a peer's claim is
        // disputed.
        let reported_since = if self.is_disputed { None } else { self.peers_vouched_since };
        // The ledger contains all signatures since the end of the previous process. That end time is known only once the clock is
        // confirmed.
        let previous_end = clock_confirmed_at.and_then(|at| self.previous_process_end(at, now, window));
        earliest(reported_since, previous_end)
    }

    /// Returns a time such that everything this node signed after it is at or below the peers' claims. A *claim* holds the highest epochs
    /// and slot that a peer has seen this node sign. The peers may have missed earlier signatures.
    ///
    /// Returns `None` while too few peers have replied, or during the short grace period for the remaining peers.
    pub(super) fn claims_complete_since(&self, now: Time, window: &Window) -> Option<Time> {
        let have_all_responded = self.claims.len() + self.unsupported.len() == self.size.others;
        if !have_all_responded && now < self.grace_until(window) {
            return None;
        }
        // `None` while too few peers have replied.
        let honest_peer_since = self.honest_peer_saw_all_since()?;
        // The claims cover our signatures once an honest peer receives all our messages. They also cover our signatures once every peer is
        // recording. Return whichever time came first.
        earliest(Some(honest_peer_since), self.all_peers_recording_since())
    }

    /// Returns a time since which at least one honest peer has seen all our signatures. Each peer claims such a time, but up to f peers may
    /// lie.
    fn honest_peer_saw_all_since(&self) -> Option<Time> {
        let mut times: Vec<Time> = self.claims.keys().filter_map(|peer| self.vouches_since(peer)).collect();
        times.sort_unstable();
        // The f earliest times may all be lies, so take the next one.
        times.get(self.size.faults).copied()
    }

    /// Returns the time since which every peer has been keeping track of the signatures that it receives from this node. Returns `None`
    /// unless every peer's start time is known.
    ///
    /// After that time, a signature that reached even one honest peer shows up in that peer's reply. So it does not matter if connections
    /// to the other peers were interrupted.
    fn all_peers_recording_since(&self) -> Option<Time> {
        let times: Vec<Time> =
            self.claims.keys().filter_map(|peer| self.recording_since.get(peer)).copied().collect();
        if times.len() != self.size.others {
            return None;
        }
        times.into_iter().max()
    }

    /// Returns the time by which this node's previous process must have stopped signing. This is the estimate from `assumed_process_end`,
    /// corrected for a slow local clock. Returns `None` while there is no estimate.
    ///
    /// The clock may have been behind until the peers confirmed it, which would make the estimate too early. So the result is raised to at
    /// least one slot before `clock_confirmed_at`. Once the estimate is two epochs old, it is returned uncorrected, because the previous
    /// process's duties have expired.
    fn previous_process_end(&self, clock_confirmed_at: Time, now: Time, window: &Window) -> Option<Time> {
        let assumed_end = self.assumed_process_end(now, window)?;
        // After two epochs, the previous process's duties have expired. It then no longer matters whether the clock was behind at startup.
        let have_duties_expired = now >= after(assumed_end, 2 * window.epoch_ns());
        if have_duties_expired {
            return Some(assumed_end);
        }
        // The clock might have been behind until it was confirmed. So assume that the previous process ran at least until one slot before
        // `clock_confirmed_at`.
        let slot_before_confirmation = Time(clock_confirmed_at.0.saturating_sub(window.slot_ns()));
        Some(assumed_end.max(slot_before_confirmation))
    }

    /// Returns the time by which this node's previous process is assumed to have ended. Normally this is when the rollback check began.
    ///
    /// A previous process that is still running counts as a faulty node. So a cluster that tolerates no faulty node needs enough peer
    /// replies to rule that out. Without them, the process is assumed to have ended one epoch after the check began. As a further margin,
    /// this method returns `None` until two epochs after the check began.
    fn assumed_process_end(&self, now: Time, window: &Window) -> Option<Time> {
        let tolerates_faulty_node = self.size.faults > 0;
        let have_enough_peers_replied = self.peers_vouched_since.is_some();
        if tolerates_faulty_node || have_enough_peers_replied {
            // Assume that the previous process ended when this process started. If the cluster tolerates a faulty node, it also tolerates
            // two processes of this node. Otherwise, enough peers have replied without reporting a second process.
            return Some(self.began);
        }
        // Too few peers have replied to confirm that the previous process has ended. Assume that it ended one epoch after our start. Rely
        // on this assumption only once two epochs have passed since our start.
        if now < after(self.began, 2 * window.epoch_ns()) {
            return None;
        }
        Some(after(self.began, window.epoch_ns()))
    }

    /// Returns the deadline for all peers to report what they have seen this node sign. After the deadline, the rollback check proceeds
    /// with f + 1 replies.
    pub(super) fn grace_until(&self, window: &Window) -> Time {
        // The grace period is a twelfth of a slot, which is one second on mainnet.
        let grace_ns = window.slot_ns() / 12;
        after(self.began, grace_ns)
    }
}
