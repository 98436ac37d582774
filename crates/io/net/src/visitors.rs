//! Nodes that may connect for a short time to ask questions in a subprotocol (docs/protocol/recovery.md).
//!
//! A visitor has an identity of its own, so it is never taken for the peer with the same node key, which may run at the same time. Unlike
//! a guest it is not dialled, and gets no relay.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use libp2p::PeerId;
use libp2p::swarm::ConnectionId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::rate_limit::RateLimiter;

/// How long a visit may last. That is enough for the lock of 10,000 validators.
const LONGEST_VISIT: Duration = Duration::from_secs(300);

/// The connections of one visitor. It dials directly and through a relay at once.
const CONNECTIONS: usize = 2;

/// Its new connections in the long run, and at once.
const PER_SECOND: u32 = 1;
const BURST: u32 = 8;

/// The visitors of one host. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Visitors(Arc<Mutex<BTreeMap<PeerId, Visitor>>>);

struct Visitor {
    rate: RateLimiter,
    refused_until: Instant,
    /// Its latest connections, each with its end. They may have closed earlier.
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

    /// Whether this is a visitor that may connect now. Refused attempts do not count, so the end of a flood ends its effect.
    pub(crate) fn admit(&self, id: &PeerId, now: Instant) -> bool {
        let mut all = self.0.lock();
        let admitted = all.get_mut(id).filter(|visitor| now >= visitor.refused_until);
        admitted.map(|visitor| visitor.refused_until = now + visitor.rate.take(0, now)).is_some()
    }

    /// Notes a connection, and returns the one that has to make room for it.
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

    /// When the next visit is over.
    pub(crate) fn next_end(&self) -> Option<Instant> {
        self.0.lock().values().filter_map(|visitor| Some(visitor.connections.first()?.1)).min()
    }

    /// The connections whose time is over.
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
