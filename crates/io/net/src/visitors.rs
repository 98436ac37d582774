//! Tracks *visitors*: nodes that may connect briefly to ask whether their cluster lock has been replaced (docs/protocol/recovery.md).
//!
//! A visitor connects with a second peer ID, derived from its node key. It is thus never mistaken for the same operator's regular node,
//! which may be running too. Unlike other peers from outside the cluster, a visitor is never dialled, and cannot use this node as a relay.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use libp2p::PeerId;
use libp2p::swarm::ConnectionId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::rate_limit::RateLimiter;

/// Maximum lifetime of a connection from a visitor, a peer that only connects to send queries. It is long enough to transfer a cluster lock
/// with 10,000 validators.
const LONGEST_VISIT: Duration = Duration::from_secs(300);

/// Maximum connections per visitor, a peer that only connects to send queries. A visitor dials directly and through a relay at the same
/// time.
const CONNECTIONS: usize = 2;

/// How many new connections per second one visitor (a node that connects briefly to send queries) may open. `BURST` is how many it may open
/// at once.
const PER_SECOND: u32 = 1;
const BURST: u32 = 8;

/// The peer IDs of *visitors*: nodes that may connect to this node briefly, to ask whether their cluster lock has been replaced. Also
/// tracks each visitor's rate limit and connections. Clones share the state.
#[derive(Clone, Default)]
pub(crate) struct Visitors(Arc<Mutex<BTreeMap<PeerId, Visitor>>>);

struct Visitor {
    rate: RateLimiter,
    refused_until: Instant,
    /// The peer's latest connections, each with its expiry time. Some may already be closed.
    connections: Vec<(ConnectionId, Instant)>,
}

impl Visitors {
    pub(crate) fn add(&self, id: PeerId, now: Instant) {
        let rate = RateLimiter::new(PER_SECOND, BURST, now);
        self.0.lock().entry(id).or_insert(Visitor { rate, refused_until: now, connections: Vec::new() });
    }

    pub(crate) fn contains(&self, id: &PeerId) -> bool {
        self.0.lock().contains_key(id)
    }

    /// Returns true if `id` has been admitted as a visitor (a node that may connect briefly to send queries), and is within its connection
    /// rate limit. Rejected attempts do not count towards the limit, so a flood has no lasting effect.
    pub(crate) fn admit(&self, id: &PeerId, now: Instant) -> bool {
        let mut all = self.0.lock();
        let admitted = all.get_mut(id).filter(|visitor| now >= visitor.refused_until);
        admitted.map(|visitor| visitor.refused_until = now + visitor.rate.take(0, now)).is_some()
    }

    /// Records a new connection from a visitor, a node that connects briefly to send queries. If the visitor now has more than
    /// `CONNECTIONS` connections, returns its oldest, which the caller must close.
    pub(crate) fn connected(
        &self,
        id: &PeerId,
        connection: ConnectionId,
        now: Instant,
    ) -> Option<ConnectionId> {
        let mut all = self.0.lock();
        let connections = &mut all.get_mut(id)?.connections;
        connections.push((connection, now + LONGEST_VISIT));
        if connections.len() <= CONNECTIONS {
            return None;
        }
        let (oldest, _) = connections.remove(0);
        Some(oldest)
    }

    /// Returns the earliest time at which a visitor's connection reaches its maximum lifetime. A visitor is a peer that may connect only
    /// briefly, to send queries.
    pub(crate) fn next_end(&self) -> Option<Instant> {
        self.0.lock().values().filter_map(|visitor| Some(visitor.connections.first()?.1)).min()
    }

    /// Removes and returns the connections that have reached their maximum lifetime.
    pub(crate) fn take_ended(&self, now: Instant) -> Vec<ConnectionId> {
        let mut all = self.0.lock();
        let ended =
            all.values_mut().flat_map(|visitor| visitor.connections.extract_if(.., |(_, end)| *end <= now));
        ended.map(|(connection, _)| connection).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_visits_keeps_two_connections_for_a_time_and_harms_no_other_visitor() {
        let (visitors, now, [flooding, other, stranger]) =
            (Visitors::default(), Instant::now(), [(); 3].map(|()| PeerId::random()));
        [flooding, other].into_iter().for_each(|id| visitors.add(id, now));
        let admitted = (0..1_000).filter(|_| visitors.admit(&flooding, now));
        let closed = admitted
            .filter_map(|number| visitors.connected(&flooding, ConnectionId::new_unchecked(number), now));
        assert_eq!(closed.count(), 9 - 2);
        assert!(visitors.admit(&other, now) && !visitors.admit(&stranger, now));
        assert!(visitors.admit(&flooding, now + Duration::from_secs(1)));
        assert_eq!((visitors.take_ended(now).len(), visitors.next_end()), (0, Some(now + LONGEST_VISIT)));
        assert_eq!((visitors.take_ended(now + LONGEST_VISIT).len(), visitors.next_end()), (2, None));
    }
}
