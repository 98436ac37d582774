//! Works out since when all of this node's signatures are accounted for, either by its slashing DB or by its peers' reports.

use qbft::Time;

use super::{Trust, after, earliest};
use crate::window::Window;

impl Trust {
    /// Returns the time since which all of this node's signatures are accounted for, or `None` if no such time is known yet. A signature is
    /// accounted for if it is in the slashing DB, or covered by what the peers report having seen this node sign.
    ///
    /// `clock_confirmed_at` is when the peers confirmed the local clock. Until they have, only their reports count, because the node cannot
    /// tell since when its DB is complete.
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

    /// Returns a time such that the peers' reports (`claims`) cover everything that this node signed after it. Before that time, the peers
    /// may have been offline and missed signatures.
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

    /// Returns a time since which at least one honest peer has seen all of this node's signatures. Each peer reports such a time for
    /// itself. Up to f peers may lie, so this picks the (f + 1)-th earliest, or returns `None` if there are fewer.
    fn honest_peer_saw_all_since(&self) -> Option<Time> {
        let mut times: Vec<Time> = self.claims.keys().filter_map(|peer| self.vouches_since(peer)).collect();
        times.sort_unstable();
        // The f earliest times may all be lies, so take the next one.
        times.get(self.size.faults).copied()
    }

    /// Returns the time since which all peers have been recording the signatures that they receive from this node. Returns `None` unless
    /// every peer has reported what it saw, and since when it has been recording.
    ///
    /// After that time, this node learns of any signature that reached even one honest peer. So it does not matter if individual
    /// connections were interrupted.
    fn all_peers_recording_since(&self) -> Option<Time> {
        let times: Vec<Time> =
            self.claims.keys().filter_map(|peer| self.recording_since.get(peer)).copied().collect();
        if times.len() != self.size.others {
            return None;
        }
        times.into_iter().max()
    }

    /// Returns the time by which this node's previous process must have stopped signing, or `None` if that is not known yet.
    ///
    /// The estimate is normally the time at which this process started. It would be too early if the local clock was slow then. So the
    /// result is no earlier than one slot before `clock_confirmed_at`, when the peers confirmed the clock.
    ///
    /// Once the estimate is two epochs old, it is returned unchanged, because the previous process's duties have expired.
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

    /// Returns the time by which this node's previous process is assumed to have ended. Normally this is when the check for an outdated
    /// slashing DB began.
    ///
    /// If the assumption is wrong, two processes run at once, and this node is in effect faulty. That is acceptable in a cluster that
    /// tolerates a faulty node.
    ///
    /// In a cluster that tolerates none, enough peers must first reply without reporting a second process. Failing that, the result is one
    /// epoch after the check began. As a safety margin, it is then `None` until two epochs after the check began.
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

    /// Returns until when the node waits for every peer to report what it has seen this node sign. After that time, replies from f + 1
    /// peers are enough, where f is the number of faulty nodes tolerated.
    pub(super) fn grace_until(&self, window: &Window) -> Time {
        // The grace period is a twelfth of a slot, which is one second on mainnet.
        let grace_ns = window.slot_ns() / 12;
        after(self.began, grace_ns)
    }
}
