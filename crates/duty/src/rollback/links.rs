//! Tracks since when each peer has reached this node without a break. This node can vouch for a peer's signatures only during that time.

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
    /// Creates an empty set of links. Peers send two queries a slot. An outage of one slot does not break a link, because peers send their
    /// latest signatures again.
    pub(crate) fn new(slot_ns: i64) -> Links {
        Links { longest_pause_ns: slot_ns.saturating_add(slot_ns / 2), links: BTreeMap::new() }
    }

    /// Notes a query of the peer.
    pub(crate) fn hear(&mut self, peer: PeerIndex, now: Time) {
        let since = self.since(peer, now).unwrap_or(now);
        self.links.insert(peer, Link { since, last_heard: now });
    }

    /// Continues the links that this node's previous process had just before a short restart.
    pub(crate) fn resume(&mut self, unbroken: BTreeMap<PeerIndex, Time>, now: Time) {
        self.links.extend(unbroken.into_iter().map(|(peer, since)| (peer, Link { since, last_heard: now })));
    }

    /// Returns since when the peer has been linked, or `None` if the link is broken.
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
