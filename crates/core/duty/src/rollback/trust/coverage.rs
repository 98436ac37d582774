//! Works out the time since which all of this node's signatures are known.
//!
//! The slashing DB may be an old copy, so it is only certain to have the signatures of the current process. The peers' reports can reach
//! further back, but only as far as the peers were listening. Any earlier signature may be unknown, so the node must sign nothing that
//! could conflict with one.

use qbft::Time;

use super::{Trust, after, earliest};
use crate::window::Window;

impl Trust {
    /// Returns the time since which all of this node's signatures are known, or `None` if there is no such time yet. This is the earlier of
    /// two times:
    ///
    /// - The start of the period that the peers' reports cover. It is ignored if a report is disputed.
    /// - The end of this node's previous process, after which the slashing DB has every signature. This time depends on the local clock, so
    ///   it is ignored until the peers have confirmed the clock (`clock_confirmed_at`).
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

    /// Returns a time since which at least one honest peer has seen all of this node's signatures.
    ///
    /// Each peer says since when it has seen them all. Up to f peers may be faulty, and could name too early a time. So this skips the f
    /// earliest times and returns the next. `None` if fewer than f + 1 peers have named a time.
    fn honest_peer_saw_all_since(&self) -> Option<Time> {
        let mut times: Vec<Time> = self.claims.keys().filter_map(|peer| self.vouches_since(peer)).collect();
        times.sort_unstable();
        // The f earliest times may all be lies, so take the next one.
        times.get(self.size.faults).copied()
    }

    /// Returns the time since which all peers have been recording this node's signatures. `None` unless every peer has reported both what
    /// it saw and when it began to record.
    ///
    /// A peer may have been disconnected for part of that period. But every peer has reported, so the reports still cover each signature
    /// from the period that reached any honest peer.
    fn all_peers_recording_since(&self) -> Option<Time> {
        let times: Vec<Time> =
            self.claims.keys().filter_map(|peer| self.recording_since.get(peer)).copied().collect();
        if times.len() != self.size.others {
            return None;
        }
        times.into_iter().max()
    }

    /// Returns the time by which this node's previous process is taken to have stopped signing, or `None` if that is not known yet.
    ///
    /// The starting point is `assumed_process_end`, normally the start of this process. That time is too early if the local clock was slow
    /// at startup. The clock is known to be right only from `clock_confirmed_at`. So the result is moved forward, if necessary, to one slot
    /// before `clock_confirmed_at`.
    ///
    /// Two epochs after the assumed end, the previous process's duties have expired. From then on, the assumed end is returned unchanged.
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

    /// Returns the time by which this node's previous process is assumed to have ended, or `None` if no assumption is safe yet.
    ///
    /// A cluster of four or more nodes uses `self.began`, normally the start of this process. If the previous process is in fact still
    /// running, this node counts as one faulty node, which such a cluster tolerates.
    ///
    /// A smaller cluster tolerates no faulty node. So it uses `self.began` only once a peer has reported what it saw this node sign,
    /// because that report would reveal a second process. Without a report, the result is `None` for two epochs, and then `self.began` plus
    /// one epoch.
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
