//! What this node knows of its peers from their statuses: who speaks the fast protocol, who can lead, and how far away they are.

use std::collections::{BTreeMap, VecDeque};

use qbft::{PeerIndex, Time};

use crate::{Duty, PeerStatus};

/// The pause between two statuses of a node.
pub(crate) const STATUS_INTERVAL_MS: i64 = 1_000;

/// A peer is absent once it has sent no status for this long, which allows one status to be missing.
const SILENCE_MS: i64 = 2_500;

/// The round trip that is assumed for a peer until it has been measured. It is also the longest that counts, which limits the first
/// patience to a second.
const LONGEST_ROUND_TRIP_NS: i64 = 300_000_000;

/// The median of so many round trips counts, so that one status which waited behind a block changes nothing.
const SAMPLES: usize = 5;

/// The peers' states.
#[derive(Debug)]
pub(crate) struct Presence {
    peers: BTreeMap<PeerIndex, Peer>,
    /// How many peers make a quorum together with this node.
    needed: usize,
}

#[derive(Debug, Default)]
struct Peer {
    connected_at: Option<Time>,
    /// The latest status on this connection, and when it came.
    status: Option<(Time, PeerStatus)>,
    /// Whether the peer spoke the fast protocol on its last connection.
    was_fast: bool,
    round_trips_ns: VecDeque<i64>,
}

impl Peer {
    /// The peer's status, unless the peer has been silent for too long.
    fn status(&self, now: Time) -> Option<&PeerStatus> {
        self.status.as_ref().filter(|(at, _)| now < at.plus_ms(SILENCE_MS)).map(|(_, status)| status)
    }

    /// Whether the peer has sent no status, although it has been connected for long enough to send two.
    fn is_surely_old(&self, now: Time) -> bool {
        self.status.is_none() && self.connected_at.is_some_and(|at| now >= at.plus_ms(SILENCE_MS))
    }

    /// A peer that spoke the fast protocol is given time for its first status on a new connection. Otherwise a block that is requested in
    /// that moment would travel with its blobs.
    fn is_old(&self, now: Time) -> bool {
        self.is_surely_old(now) || (self.connected_at.is_some() && self.status.is_none() && !self.was_fast)
    }

    fn round_trip_ns(&self) -> i64 {
        let mut sorted: Vec<i64> = self.round_trips_ns.iter().copied().collect();
        sorted.sort_unstable();
        sorted.get(sorted.len().saturating_sub(1) / 2).copied().unwrap_or(LONGEST_ROUND_TRIP_NS)
    }
}

impl Presence {
    pub(crate) fn new(nodes: usize) -> Presence {
        Presence { peers: BTreeMap::new(), needed: qbft::quorum(nodes).saturating_sub(1) }
    }

    pub(crate) fn connect(&mut self, peer: PeerIndex, now: Time) {
        self.peers.entry(peer).or_default().connected_at = Some(now);
    }

    /// Forgets the peer's status, since another program may be running when it connects again.
    pub(crate) fn disconnect(&mut self, peer: PeerIndex, now: Time) {
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.was_fast = peer.status.is_some() || (peer.was_fast && !peer.is_surely_old(now));
            (peer.connected_at, peer.status) = (None, None);
        }
    }

    pub(crate) fn hear(&mut self, peer: PeerIndex, mut status: PeerStatus, now: Time) {
        let peer = self.peers.entry(peer).or_default();
        if let Some(round_trip_ns) =
            status.echo.map(|echo| now.0.saturating_sub(echo.0)).filter(|ns| *ns >= 0)
        {
            peer.round_trips_ns.push_front(round_trip_ns.min(LONGEST_ROUND_TRIP_NS));
            peer.round_trips_ns.truncate(SAMPLES);
        }
        status.failed.truncate(PeerStatus::MOST_FAILED);
        peer.status = Some((now, status));
    }

    /// Notes that the peer has sent a vote or a signature. If it does so while it sends no statuses, it is old: its last status came from
    /// an earlier process, and was handled only after the new connection.
    pub(crate) fn note_activity(&mut self, peer: PeerIndex, now: Time) {
        if let Some(peer) =
            self.peers.get_mut(&peer).filter(|peer| peer.status.is_some() && peer.status(now).is_none())
        {
            (peer.status, peer.was_fast) = (None, false);
        }
    }

    /// The `echo` of a status that is sent to the peer now.
    pub(crate) fn echo(&self, peer: PeerIndex, now: Time) -> Option<Time> {
        let (at, status) = self.peers.get(&peer)?.status.as_ref()?;
        Some(Time(status.sent_at.0.saturating_add(now.0.saturating_sub(at.0))))
    }

    /// Whether this node may use the rules that an old node does not know. That takes a quorum which knows them, and no connected old peer.
    /// A quorum alone is not enough: it may include a Byzantine peer, and the honest old one would then be needed.
    pub(crate) fn allows_fast(&self, now: Time) -> bool {
        self.speaking(now).count() >= self.needed && self.old(now).next().is_none()
    }

    /// The peers whose statuses arrive.
    pub(crate) fn speaking(&self, now: Time) -> impl Iterator<Item = PeerIndex> {
        self.those(move |peer| peer.status(now).is_some())
    }

    /// The connected peers that are not known to speak the fast protocol.
    pub(crate) fn old(&self, now: Time) -> impl Iterator<Item = PeerIndex> {
        self.those(move |peer| peer.is_old(now))
    }

    /// The old peers, without those whose first status may be on its way.
    pub(crate) fn surely_old(&self, now: Time) -> impl Iterator<Item = PeerIndex> {
        self.those(move |peer| peer.is_surely_old(now))
    }

    /// The peers whose validator clients sign only full blocks.
    pub(crate) fn needing_full_blocks(&self, now: Time) -> impl Iterator<Item = PeerIndex> {
        self.those(move |peer| peer.status(now).is_some_and(|status| status.needs_full_blocks))
    }

    /// Whether the peer can be expected to vote in the duty's instance, and to propose if it leads. An old peer says nothing, so it is.
    pub(crate) fn is_present(&self, peer: PeerIndex, duty: Duty, now: Time) -> bool {
        let is_ready = |status: &PeerStatus| {
            status.votes_from.is_some_and(|first| first <= duty.slot) && !status.failed.contains(&duty)
        };
        self.peers.get(&peer).is_some_and(|peer| peer.is_old(now) || peer.status(now).is_some_and(is_ready))
    }

    /// The round trip to the farthest peer of the nearest quorum.
    pub(crate) fn round_trip_ns(&self, now: Time) -> i64 {
        let speaking = self.peers.values().filter(|peer| peer.status(now).is_some());
        let mut round_trips: Vec<i64> = speaking.map(Peer::round_trip_ns).collect();
        round_trips.sort_unstable();
        self.needed
            .checked_sub(1)
            .map_or(0, |last| round_trips.get(last).copied().unwrap_or(LONGEST_ROUND_TRIP_NS))
    }

    /// How long a round may take before this node first asks to skip it. A round needs two round trips; the rest is for checking the value.
    pub(crate) fn patience_ns(&self, now: Time) -> i64 {
        3 * self.round_trip_ns(now) + 100_000_000
    }

    fn those(&self, is_meant: impl Fn(&Peer) -> bool) -> impl Iterator<Item = PeerIndex> {
        self.peers.iter().filter(move |(_, peer)| is_meant(peer)).map(|(index, _)| *index)
    }
}
