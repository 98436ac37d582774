//! A *link* is a period in which a peer's messages arrive without a gap. This module tracks when each peer's link began.
//!
//! During a link, this node sees every signature that the peer sends. Outside a link, this node may have missed signatures.

use std::collections::BTreeMap;

use qbft::{PeerIndex, Time};

/// The links to peers, derived from their queries. Connections are no evidence, because a connection may be dead long before either
/// side notices.
#[derive(Debug)]
pub(crate) struct Links {
    /// The longest pause between two queries that does not break a link.
    longest_pause_ns: i64,
    links: BTreeMap<PeerIndex, Link>,
}

#[derive(Clone, Copy, Debug)]
struct Link {
    since: Time,
    last_heard: Time,
}

impl Links {
    /// Creates a tracker that has heard no peer yet.
    pub(crate) fn new(slot_ns: i64) -> Links {
        // Peers query every half slot, and resend the last slot's signatures after a break. So a silence of up to 1.5 slots loses nothing.
        Links { longest_pause_ns: slot_ns.saturating_add(slot_ns / 2), links: BTreeMap::new() }
    }

    /// Notes that a query has arrived from the peer. The query extends the peer's link, or starts a new link if the peer was silent for too
    /// long.
    pub(crate) fn hear(&mut self, peer: PeerIndex, now: Time) {
        let since = self.since(peer, now).unwrap_or(now);
        self.links.insert(peer, Link { since, last_heard: now });
    }

    /// Takes over the links of this node's previous process after a short restart. `linked_since` has the start of each peer's link.
    pub(crate) fn resume(&mut self, linked_since: BTreeMap<PeerIndex, Time>, now: Time) {
        for (peer, since) in linked_since {
            self.links.insert(peer, Link { since, last_heard: now });
        }
    }

    /// Returns since when the peer's queries have arrived without a gap, or `None` if the peer has been silent for too long.
    pub(crate) fn since(&self, peer: PeerIndex, now: Time) -> Option<Time> {
        let link = self.links.get(&peer)?;
        let silence_ns = now.0.saturating_sub(link.last_heard.0);
        if silence_ns > self.longest_pause_ns {
            return None;
        }
        Some(link.since)
    }

    /// Returns all peers that are linked now, and since when.
    pub(crate) fn unbroken(&self, now: Time) -> BTreeMap<PeerIndex, Time> {
        self.links.keys().filter_map(|peer| Some((*peer, self.since(*peer, now)?))).collect()
    }
}
