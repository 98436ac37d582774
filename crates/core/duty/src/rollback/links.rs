//! A *link* is a period of uninterrupted contact with a peer: its periodic queries arrive at most 1.5 slots apart. This module tracks when
//! each peer's link began.
//!
//! During a link, this node sees every signature that the peer sends. Outside a link, this node may have missed signatures.

use std::collections::BTreeMap;

use qbft::{PeerIndex, Time};

/// Tracks each peer's *link*: its current period of uninterrupted contact with this node.
///
/// A connection may be dead long before either side detects it. So the `WatermarkQuery` that each peer sends twice a slot serves as a
/// heartbeat, and a link ends when these stop arriving.
#[derive(Debug)]
pub(crate) struct Links {
    /// Contact with a peer counts as interrupted if its heartbeats are more than this many nanoseconds apart. The heartbeat is the
    /// `WatermarkQuery` that each peer sends twice a slot.
    max_gap_ns: i64,
    links: BTreeMap<PeerIndex, Link>,
}

#[derive(Clone, Copy, Debug)]
struct Link {
    since: Time,
    last_query: Time,
}

impl Links {
    /// Creates an empty table of each peer's period of uninterrupted contact (its link). `slot_ns` is the slot duration. Contact counts as
    /// interrupted once a peer has been silent for more than 1.5 slots.
    pub(crate) fn new(slot_ns: i64) -> Links {
        // Peers send a query every half slot. After an interruption, they resend the last slot's signatures. So a peer can be silent for up
        // to 1.5 slots without any signature being missed.
        Links { max_gap_ns: slot_ns.saturating_add(slot_ns / 2), links: BTreeMap::new() }
    }

    /// Records a heartbeat from the peer: the `WatermarkQuery` that it sends twice a slot.
    ///
    /// This extends the current period of unbroken contact (the *link*), or starts a new one if the peer was silent for too long. Only
    /// during such a period is this node sure to see every signature that the peer sends.
    pub(crate) fn record_query(&mut self, peer: PeerIndex, now: Time) {
        let since = self.since(peer, now).unwrap_or(now);
        self.links.insert(peer, Link { since, last_query: now });
    }

    /// Restores, after a restart, the time since which this node has been in unbroken contact with each peer. The downtime is not counted
    /// as a break.
    ///
    /// Call this only if the node was down for at most a slot. Peers take unbroken contact to mean that this node has seen all of their
    /// signatures. On reconnecting, a peer resends only the last slot's signatures, so a longer downtime could leave a gap.
    pub(crate) fn resume(&mut self, linked_since: BTreeMap<PeerIndex, Time>, now: Time) {
        for (peer, since) in linked_since {
            self.links.insert(peer, Link { since, last_query: now });
        }
    }

    /// Returns the time since which this node has been in uninterrupted contact with the peer. `None` if the peer's heartbeat, the
    /// `WatermarkQuery` that it sends twice a slot, has not arrived within `max_gap_ns`.
    pub(crate) fn since(&self, peer: PeerIndex, now: Time) -> Option<Time> {
        let link = self.links.get(&peer)?;
        let silence_ns = now.0.saturating_sub(link.last_query.0);
        if silence_ns > self.max_gap_ns {
            return None;
        }
        Some(link.since)
    }

    /// Returns every peer that is in uninterrupted contact with this node, and when that contact started. Contact is uninterrupted while
    /// the peer's heartbeats arrive at most `max_gap_ns` apart.
    pub(crate) fn unbroken(&self, now: Time) -> BTreeMap<PeerIndex, Time> {
        self.links.keys().filter_map(|peer| Some((*peer, self.since(*peer, now)?))).collect()
    }
}
