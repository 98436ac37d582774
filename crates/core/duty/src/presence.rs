//! Tracks peers through the status messages that Phalanx nodes exchange: which peers are ready to take part in consensus, and
//! their round-trip times.
//!
//! A peer that sends them supports the *fast protocol*, Phalanx's extension of Charon's protocol. An *old* peer speaks only Charon's
//! protocol.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use qbft::{PeerIndex, Time};

use crate::peer_message::STATUS_INTERVAL_MS;
use crate::{Duty, PeerStatus};

/// A peer at the quick pace counts as absent after this long without a status. A pause that it has announced extends the time.
const SILENCE_MS: i64 = 2_500;

/// The network round-trip time assumed for a peer until it has been measured. The timeout for a consensus round is three round trips plus
/// 100 ms, so it starts at one second.
const ASSUMED_ROUND_TRIP_NS: i64 = 300_000_000;

/// Measured round-trip times are capped at this value.
const LONGEST_ROUND_TRIP_NS: i64 = 3_000_000_000;

/// The network counts as slow if a consensus round is expected to take longer than this. A round is estimated at three round trips plus 100
/// ms, so this limit corresponds to a round-trip time of 800 ms.
///
/// QBFT's standard timer gives a round only one second. On a slow network, the node needs a longer timer.
pub(crate) const SLOW_ROUND_NS: i64 = 2_500_000_000;

/// A peer's round-trip time is the median of this many samples. This ignores an outlier, such as a status message that had to wait while a
/// large block was sent on the same connection.
const SAMPLES: usize = 5;

/// Tracks each peer's availability, protocol support and round-trip time.
#[derive(Debug)]
pub(crate) struct Presence {
    peers: BTreeMap<PeerIndex, Peer>,
    /// How many peers make a quorum together with this node.
    needed: usize,
    /// A peer cannot stay present for longer by announcing a longer pause.
    longest_pause_ms: i64,
}

#[derive(Debug, Default)]
struct Peer {
    connected_at: Option<Time>,
    /// The peer's latest status message on the current connection, and when it arrived.
    status: Option<(Time, PeerStatus)>,
    status_expires_at: Option<Time>,
    /// Whether the peer supported Phalanx's own protocol, rather than only Charon's, before it last disconnected.
    was_fast: bool,
    has_sent_status: bool,
    /// When the peer first voted or signed without a recent status.
    active_without_status_at: Option<Time>,
    round_trips_ns: VecDeque<i64>,
}

impl Peer {
    /// The peer's status, unless the peer has been silent for too long.
    fn status(&self, now: Time) -> Option<&PeerStatus> {
        self.status.as_ref().filter(|_| Some(now) < self.status_expires_at).map(|(_, status)| status)
    }

    /// Whether the peer certainly speaks only Charon's protocol: it has sent no status, despite being connected long enough to send two.
    fn is_surely_old(&self, now: Time) -> bool {
        self.status.is_none() && self.connected_at.is_some_and(|at| now >= at.plus_ms(SILENCE_MS))
    }

    /// Whether to tell the operator that the peer runs Charon. A frozen Phalanx node is silent too, and its old votes may arrive before its
    /// next status. So a peer that has run Phalanx must have been active without a status for a while.
    fn is_proven_old(&self, now: Time) -> bool {
        let is_active = self.active_without_status_at.is_some_and(|at| now >= at.plus_ms(SILENCE_MS));
        self.is_surely_old(now) && (is_active || !self.has_sent_status)
    }

    /// Whether to treat the peer as speaking only Charon's protocol. That is assumed until the peer sends a Phalanx status message on the
    /// current connection.
    ///
    /// A peer that sent status messages on its previous connection is given `SILENCE_MS` to send a new one. A single Charon peer makes this
    /// node fall back to Charon's protocol, which sends blocks in full, with their blobs. Without the grace period, every reconnect would
    /// briefly trigger that fallback.
    fn is_old(&self, now: Time) -> bool {
        self.is_surely_old(now) || (self.connected_at.is_some() && self.status.is_none() && !self.was_fast)
    }

    fn round_trip_ns(&self) -> i64 {
        let mut sorted: Vec<i64> = self.round_trips_ns.iter().copied().collect();
        sorted.sort_unstable();
        sorted.get(sorted.len().saturating_sub(1) / 2).copied().unwrap_or(ASSUMED_ROUND_TRIP_NS)
    }
}

impl Presence {
    pub(crate) fn new(nodes: usize, slot_ns: i64) -> Presence {
        Presence {
            peers: BTreeMap::new(),
            needed: qbft::quorum(nodes).saturating_sub(1),
            longest_pause_ms: (slot_ns / 2_000_000).max(STATUS_INTERVAL_MS),
        }
    }

    pub(crate) fn connect(&mut self, peer: PeerIndex, now: Time) {
        self.peers.entry(peer).or_default().connected_at = Some(now);
    }

    /// Forgets a disconnected peer's status, since it may reconnect running different software.
    pub(crate) fn disconnect(&mut self, peer: PeerIndex, now: Time) {
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.was_fast = peer.status.is_some() || (peer.was_fast && !peer.is_surely_old(now));
            peer.connected_at = None;
            peer.status = None;
        }
    }

    /// Records a peer's periodic status message. Among other things, it says from which slot the peer votes in consensus, for which duties
    /// it has no data, and whether its latency is high.
    ///
    /// Returns true if any of these three has changed, or if there was no recent status from the peer.
    pub(crate) fn note_status(&mut self, peer: PeerIndex, mut status: PeerStatus, now: Time) -> bool {
        let peer = self.peers.entry(peer).or_default();
        if let Some(round_trip_ns) =
            status.echo.map(|echo| now.0.saturating_sub(echo.0)).filter(|ns| *ns >= 0)
        {
            peer.round_trips_ns.push_front(round_trip_ns.min(LONGEST_ROUND_TRIP_NS));
            peer.round_trips_ns.truncate(SAMPLES);
        }
        status.failed.truncate(PeerStatus::MOST_FAILED);
        let is_same = |known: &PeerStatus| {
            (known.votes_from, known.has_slow_lines) == (status.votes_from, status.has_slow_lines)
                && known.failed == status.failed
        };
        let is_new = !peer.status(now).is_some_and(is_same);
        let pause_ms = i64::from(status.next_in_ms).clamp(STATUS_INTERVAL_MS, self.longest_pause_ms);
        peer.status_expires_at = Some(now.plus_ms(SILENCE_MS + pause_ms - STATUS_INTERVAL_MS));
        peer.status = Some((now, status));
        (peer.has_sent_status, peer.active_without_status_at) = (true, None);
        is_new
    }

    /// Records that a vote or a signature has arrived from the peer, in order to detect a peer that has switched from Phalanx to Charon.
    ///
    /// Phalanx keeps sending status messages, and Charon sends none. So a peer that still votes after its last status has expired is
    /// treated as Charon, until it sends another status.
    ///
    /// This matters if a last status from the old Phalanx process arrives after Charon has connected. Charon would otherwise pass for a
    /// silent Phalanx node for the rest of the connection.
    pub(crate) fn note_activity(&mut self, peer: PeerIndex, now: Time) {
        let Some(peer) = self.peers.get_mut(&peer).filter(|peer| peer.status(now).is_none()) else { return };
        peer.active_without_status_at.get_or_insert(now);
        if peer.status.take().is_some() {
            peer.was_fast = false;
        }
    }

    /// Returns the timestamp to put in the `echo` field of a status sent to `peer` now. The peer uses it to measure the round-trip time. It
    /// is the `sent_at` of the peer's latest status, plus the time since that status arrived.
    pub(crate) fn echo(&self, peer: PeerIndex, now: Time) -> Option<Time> {
        let (at, status) = self.peers.get(&peer)?.status.as_ref()?;
        Some(Time(status.sent_at.0.saturating_add(now.0.saturating_sub(at.0))))
    }

    /// Whether this node may use Phalanx's faster consensus rules, such as skipping the round of an offline leader. A quorum must support
    /// them, and no connected peer may be limited to Charon's protocol.
    ///
    /// A quorum alone is not enough, because it may include a Byzantine peer. If that peer withholds its vote, consensus needs the vote of
    /// the Charon peer, which does not follow these rules.
    pub(crate) fn allows_fast(&self, now: Time) -> bool {
        self.speaking(now).count() >= self.needed && self.old(now).next().is_none()
    }

    /// Returns when the first peer's status will expire. `None` unless all `others` vote in `slot` and have been measured.
    pub(crate) fn are_all_settled_until(&self, others: usize, slot: eth::Slot) -> Option<Time> {
        let settled_until = |peer: &Peer| {
            let (_, status) = peer.status.as_ref()?;
            let is_voting = status.votes_from.is_some_and(|first| first <= slot);
            let is_settled = is_voting && peer.round_trips_ns.len() == SAMPLES;
            peer.status_expires_at.filter(|_| is_settled)
        };
        self.peers.values().map(settled_until).min().flatten().filter(|_| self.peers.len() == others)
    }

    /// Returns the peers whose status has not expired. These peers are online and support Phalanx's own protocol.
    pub(crate) fn speaking(&self, now: Time) -> impl Iterator<Item = PeerIndex> {
        self.those(move |peer| peer.status(now).is_some())
    }

    /// Returns the peers from which to request a missing consensus value, best first:
    ///
    /// 1. The `senders`, which delivered votes for the value.
    /// 2. Peers that have recently sent a status message. Only Phalanx nodes send those, and only Phalanx nodes answer requests for values.
    /// 3. Newly connected peers, whose first status message may still be in flight.
    pub(crate) fn peers_to_query(&self, senders: &[PeerIndex], now: Time) -> Vec<PeerIndex> {
        let rank = |(index, peer): (&PeerIndex, &Peer)| {
            let place = senders.iter().position(|sender| sender == index);
            let is_silent = peer.status(now).is_none();
            let may_respond = peer.connected_at.is_some() && (place.is_some() || !peer.is_surely_old(now));
            if is_silent && !may_respond {
                return None;
            }
            Some((place.unwrap_or(usize::MAX), is_silent, *index))
        };
        let ranked: BTreeSet<_> = self.peers.iter().filter_map(rank).collect();
        ranked.into_iter().map(|(_, _, index)| index).collect()
    }

    /// Returns the connected peers that have sent no Phalanx heartbeat (`PeerStatus`) on this connection. They are assumed to speak only
    /// the protocol of Charon, without Phalanx's extensions. A Phalanx peer that has just reconnected gets a grace period.
    pub(crate) fn old(&self, now: Time) -> impl Iterator<Item = PeerIndex> {
        self.those(move |peer| peer.is_old(now))
    }

    /// Returns the connected peers that may speak only Charon's protocol, because they have not sent Phalanx's periodic status message on
    /// this connection. This includes peers that sent it on an earlier connection, since they may have restarted with other software.
    pub(crate) fn possibly_old(&self) -> impl Iterator<Item = PeerIndex> {
        self.those(|peer| peer.connected_at.is_some() && peer.status.is_none())
    }

    /// Returns the peers that certainly speak only Charon's protocol. They have been connected for at least `SILENCE_MS` without sending
    /// a status message.
    pub(crate) fn surely_old(&self, now: Time) -> impl Iterator<Item = PeerIndex> {
        self.those(move |peer| peer.is_proven_old(now))
    }

    /// Returns the peers that report that their validator client cannot sign blinded blocks. A consensus leader must then propose its block
    /// with the payload included.
    pub(crate) fn needing_full_blocks(&self, now: Time) -> impl Iterator<Item = PeerIndex> {
        self.those(move |peer| peer.status(now).is_some_and(|status| status.needs_full_blocks))
    }

    /// Whether the peer can be expected to vote in consensus on `duty`, and to propose if it is the leader. A Phalanx peer reports this in
    /// its periodic status message. A connected peer that speaks only Charon's protocol sends no such message, so it is assumed to take
    /// part.
    pub(crate) fn is_present(&self, peer: PeerIndex, duty: Duty, now: Time) -> bool {
        let is_ready = |status: &PeerStatus| {
            status.votes_from.is_some_and(|first| first <= duty.slot) && !status.failed.contains(&duty)
        };
        self.peers.get(&peer).is_some_and(|peer| peer.is_old(now) || peer.status(now).is_some_and(is_ready))
    }

    /// Returns the round-trip time within which this node can hear from enough peers to form a quorum. For example, if two peers are
    /// needed, this is the second-lowest round-trip time.
    pub(crate) fn round_trip_ns(&self, now: Time) -> i64 {
        let mut round_trips: Vec<i64> = self.round_trips_ns(now).collect();
        round_trips.sort_unstable();
        self.needed
            .checked_sub(1)
            .map_or(0, |last| round_trips.get(last).copied().unwrap_or(ASSUMED_ROUND_TRIP_NS))
    }

    /// Returns how long a consensus round should take at most, given the round-trip time to the fastest peers that form a quorum with this
    /// node.
    ///
    /// If a round takes longer, this node asks its peers to skip to the next one, instead of waiting for QBFT's fixed round timer. The
    /// caller doubles the returned timeout if rounds keep timing out.
    pub(crate) fn round_timeout_ns(&self, now: Time) -> i64 {
        round_timeout_ns(self.round_trip_ns(now))
    }

    /// Whether the network is too slow for QBFT's standard one-second round timer. True if even the fastest quorum includes a peer with a
    /// round-trip time above 800 ms.
    ///
    /// False if too few peers are sending status messages to make up a quorum.
    pub(crate) fn has_slow_lines(&self, now: Time) -> bool {
        self.round_timeout_ns(now) > SLOW_ROUND_NS
    }

    /// Returns the peers that report high network latency in their latest status message. Such a peer cannot finish a consensus round
    /// within QBFT's usual one second, even if the quorum consists of its lowest-latency peers.
    pub(crate) fn with_slow_lines(&self, now: Time) -> impl Iterator<Item = PeerIndex> {
        self.those(move |peer| peer.status(now).is_some_and(|status| status.has_slow_lines))
    }

    /// Returns how many nanoseconds a consensus round for a block may take, before this node asks its peers to move to the next round.
    ///
    /// A dishonest peer could withhold its vote in order to become the next leader and pick the block. The quorum then needs the slowest
    /// peer's vote, so this timeout leaves time for the slowest peer.
    ///
    /// A peer could also be slow on purpose, to stretch the timeout. So the time given to the slowest peer is capped at one second. The
    /// timeout exceeds one second only if even the fastest quorum needs longer.
    pub(crate) fn block_round_timeout_ns(&self, now: Time) -> i64 {
        round_timeout_ns(self.round_trip_ns(now).max(self.farthest_ns(now).min(ASSUMED_ROUND_TRIP_NS)))
    }

    /// Estimates how long a consensus round takes in the worst case, when it needs the vote of the peer with the highest round-trip time.
    pub(crate) fn longest_round_ns(&self, now: Time) -> i64 {
        round_timeout_ns(self.farthest_ns(now))
    }

    /// Returns the highest round-trip time among the peers whose status has not expired, or zero.
    fn farthest_ns(&self, now: Time) -> i64 {
        self.round_trips_ns(now).max().unwrap_or(0)
    }

    fn round_trips_ns(&self, now: Time) -> impl Iterator<Item = i64> {
        self.peers.values().filter(move |peer| peer.status(now).is_some()).map(Peer::round_trip_ns)
    }

    fn those(&self, is_meant: impl Fn(&Peer) -> bool) -> impl Iterator<Item = PeerIndex> {
        self.peers.iter().filter(move |(_, peer)| is_meant(peer)).map(|(index, _)| *index)
    }
}

/// Returns the timeout for a consensus round: three round trips plus 100 ms. The messages take two round trips, and the remaining time is
/// for validating the proposal.
fn round_timeout_ns(round_trip_ns: i64) -> i64 {
    3 * round_trip_ns + 100_000_000
}

#[cfg(test)]
mod tests {
    use eth::Slot;

    use super::*;
    use crate::DutyKind;

    const DUTY: Duty = Duty::new(Slot(5), DutyKind::Attester);
    const PEER: PeerIndex = PeerIndex(3);

    fn at(ms: i64) -> Time {
        Time(0).plus_ms(ms)
    }

    fn ready() -> PeerStatus {
        PeerStatus {
            votes_from: Some(Slot(5)),
            failed: Vec::new(),
            needs_full_blocks: false,
            has_slow_lines: false,
            is_leaving: false,
            next_in_ms: 0,
            sent_at: Time(0),
            echo: None,
        }
    }

    /// Three connected peers, of which the first so many have sent a status.
    fn with_statuses(peers: u8) -> Presence {
        let mut presence = Presence::new(4, 12_000_000_000);
        (1..4).for_each(|peer| presence.connect(PeerIndex(peer), at(0)));
        (1..=peers).for_each(|peer| _ = presence.note_status(PeerIndex(peer), ready(), at(0)));
        presence
    }

    #[test]
    fn the_fast_rules_need_a_quorum_and_no_connected_old_peer() {
        assert!(with_statuses(3).allows_fast(at(0)));
        let mut presence = with_statuses(2);
        assert!(!presence.allows_fast(at(0)));
        presence.disconnect(PEER, at(0));
        assert!(presence.allows_fast(at(0)));
        presence.disconnect(PeerIndex(2), at(0));
        assert!(!presence.allows_fast(at(0)));
    }

    #[test]
    fn a_peer_is_absent_while_it_is_silent_observes_or_has_no_value() {
        assert_eq!([2_499, 2_500].map(|ms| with_statuses(3).is_present(PEER, DUTY, at(ms))), [true, false]);
        let unready = [
            PeerStatus { votes_from: None, ..ready() },
            PeerStatus { votes_from: Some(Slot(6)), ..ready() },
            PeerStatus { failed: vec![DUTY], ..ready() },
        ];
        for status in unready {
            let mut presence = with_statuses(3);
            assert!(presence.note_status(PEER, status.clone(), at(1)), "{status:?} is news");
            assert!(!presence.is_present(PEER, DUTY, at(1)), "{status:?}");
            assert!(!presence.note_status(PEER, status, at(2)), "it is known");
        }
    }

    #[test]
    fn an_announced_pause_delays_absence_by_at_most_half_a_slot() {
        for (next_in_ms, absent_at) in [(0, 2_500), (1_000, 2_500), (4_000, 5_500), (u16::MAX, 7_500)] {
            let mut presence = with_statuses(3);
            presence.note_status(PEER, PeerStatus { next_in_ms, ..ready() }, at(0));
            assert_eq!(
                [absent_at - 1, absent_at].map(|ms| presence.is_present(PEER, DUTY, at(ms))),
                [true, false]
            );
        }
    }

    #[test]
    fn a_fast_peer_that_connects_again_has_time_for_its_first_status() {
        let mut presence = with_statuses(3);
        presence.disconnect(PEER, at(0));
        presence.connect(PEER, at(1_000));
        assert_eq!([3_499, 3_500].map(|ms| presence.old(at(ms)).count()), [0, 1]);
    }

    #[test]
    fn a_silent_phalanx_peer_is_reported_as_charon_only_once_it_keeps_voting_without_statuses() {
        let mut presence = with_statuses(3);
        presence.disconnect(PEER, at(0));
        presence.connect(PEER, at(1_000));
        assert_eq!(presence.surely_old(at(60_000)).count(), 0);

        presence.note_activity(PEER, at(60_000));
        assert_eq!([62_499, 62_500].map(|ms| presence.surely_old(at(ms)).count()), [0, 1]);
    }

    #[test]
    fn a_peer_that_votes_without_statuses_is_old() {
        let mut presence = with_statuses(3);
        presence.note_activity(PEER, at(2_499));
        assert_eq!(presence.old(at(2_500)).count(), 0);
        presence.note_activity(PEER, at(2_500));
        assert_eq!(presence.old(at(2_500)).collect::<Vec<_>>(), [PEER]);
    }

    #[test]
    fn round_timeout_follows_the_nearest_quorum_and_for_a_block_the_farthest_peer_up_to_a_second() {
        let round_timeout_ms = |round_trips: [i64; 3]| {
            let mut presence = with_statuses(3);
            for (peer, ms) in (1..).zip(round_trips) {
                presence.note_status(PeerIndex(peer), PeerStatus { echo: Some(at(-ms)), ..ready() }, at(0));
            }
            [Presence::round_timeout_ns, Presence::block_round_timeout_ns, Presence::longest_round_ns]
                .map(|round_timeout_ns| round_timeout_ns(&presence, at(0)) / 1_000_000)
        };
        assert_eq!(round_timeout_ms([10, 50, 200]), [250, 700, 700]);
        assert_eq!(round_timeout_ms([10, 50, 2_000]), [250, 1_000, 6_100]);
        assert_eq!([[3_000; 3], [9_000; 3]].map(round_timeout_ms), [[9_100; 3]; 2]);
        assert_eq!(round_timeout_ms([-5; 3]), [1_000; 3], "nothing is measured");
    }

    #[test]
    fn an_echo_leaves_out_the_time_for_which_the_status_was_held() {
        let mut presence = with_statuses(0);
        presence.note_status(PEER, PeerStatus { sent_at: at(70_000), ..ready() }, at(100));
        assert_eq!(presence.echo(PEER, at(600)), Some(at(70_500)));
    }

    #[test]
    fn senders_are_queried_first_even_before_their_first_status() {
        let requested = |senders: &[PeerIndex], ms| with_statuses(1).peers_to_query(senders, at(ms));
        assert_eq!(requested(&[PeerIndex(0), PEER], 0), [3, 1, 2].map(PeerIndex));
        assert_eq!(requested(&[], 2_500), [PeerIndex(1)], "the others are old");
    }
}
