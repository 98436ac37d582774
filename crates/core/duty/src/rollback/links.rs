//! A *link* is a period in which a peer's messages arrive without a gap. This module tracks when each peer's link began.
//!
//! During a link, this node sees every signature that the peer sends. Outside a link, this node may have missed signatures.

use std::collections::BTreeMap;

use qbft::{PeerIndex, Time};

/// Tracks each peer's *link*: its current period of uninterrupted contact. A connection may be dead long before either side detects it. So
/// a link counts as alive only while the peer's periodic rollback check queries keep arriving.
#[derive(Debug)]
pub(crate) struct Links {
    /// Contact with a peer counts as interrupted if more than this time passes between two of the peer's rollback check queries.
    max_gap_ns: i64,
    links: BTreeMap<PeerIndex, Link>,
}

#[derive(Clone, Copy, Debug)]
struct Link {
    since: Time,
    last_query: Time,
}

impl Links {
    /// Creates an empty table of peer links. `slot_ns` is the slot duration, which determines how long a peer may be silent before its link
    /// counts as interrupted.
    pub(crate) fn new(slot_ns: i64) -> Links {
        // Peers send a query every half slot. After an interruption, they resend the last slot's signatures. So a peer can be silent for up
        // to 1.5 slots without any signature being missed.
        Links { max_gap_ns: slot_ns.saturating_add(slot_ns / 2), links: BTreeMap::new() }
    }

    /// Records that a query has arrived from the peer. A *link* is a period in which the peer's messages arrive without a gap. If the peer
    /// was silent for too long, a new link starts. Otherwise the current link continues.
    pub(crate) fn record_query(&mut self, peer: PeerIndex, now: Time) {
        let since = self.since(peer, now).unwrap_or(now);
        self.links.insert(peer, Link { since, last_query: now });
    }

    /// Restores the saved start time of each peer's *link*: the period in which its messages have arrived without a gap. The links continue
    /// as if this node had never restarted.
    ///
    /// Call this only if the node was down for at most a slot, so that the peers resend everything that it missed.
    pub(crate) fn resume(&mut self, linked_since: BTreeMap<PeerIndex, Time>, now: Time) {
        for (peer, since) in linked_since {
            self.links.insert(peer, Link { since, last_query: now });
        }
    }

    /// Returns when the peer's current link began. A *link* is a period in which the peer's regular queries reach this node without a gap.
    /// Returns `None` if the peer has been silent for too long.
    pub(crate) fn since(&self, peer: PeerIndex, now: Time) -> Option<Time> {
        let link = self.links.get(&peer)?;
        let silence_ns = now.0.saturating_sub(link.last_query.0);
        if silence_ns > self.max_gap_ns {
            return None;
        }
        Some(link.since)
    }

    /// Returns every peer that is in uninterrupted contact with this node, and when that contact started.
    pub(crate) fn unbroken(&self, now: Time) -> BTreeMap<PeerIndex, Time> {
        self.links.keys().filter_map(|peer| Some((*peer, self.since(*peer, now)?))).collect()
    }
}
