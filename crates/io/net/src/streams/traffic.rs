//! Records on which connections messages arrive. Like a ping, a message proves that its connection is alive.

use std::collections::BTreeMap;
use std::sync::Arc;

use libp2p::swarm::ConnectionId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The timing of the messages that have arrived on one connection since the last call to `Traffic::take`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrivals {
    /// When the latest message arrived.
    pub(crate) latest: Instant,
    /// The opening time of the newest stream that has delivered a message on this connection since the last poll.
    pub(crate) newest_stream: Instant,
}

/// Records which connections have received messages since the last call to `take`.
///
/// A recent message proves that a connection works, so it needs no pings. The connection with the most recently opened stream is taken to
/// be the one that the peer currently sends on.
#[derive(Clone, Default)]
pub(crate) struct Traffic(Arc<Mutex<BTreeMap<ConnectionId, Arrivals>>>);

impl Traffic {
    pub(crate) fn on(&self, connection: ConnectionId) -> TrafficRecorder {
        TrafficRecorder { traffic: self.clone(), connection }
    }

    pub(crate) fn take(&self) -> BTreeMap<ConnectionId, Arrivals> {
        std::mem::take(&mut self.0.lock())
    }
}

/// Records message arrivals for one connection.
#[derive(Clone)]
pub(crate) struct TrafficRecorder {
    traffic: Traffic,
    connection: ConnectionId,
}

impl TrafficRecorder {
    pub(crate) fn message_arrived(&self, stream_opened: Instant) {
        let mut traffic = self.traffic.0.lock();
        let newest_stream = traffic
            .get(&self.connection)
            .map_or(stream_opened, |earlier| earlier.newest_stream.max(stream_opened));
        traffic.insert(self.connection, Arrivals { latest: Instant::now(), newest_stream });
    }
}
