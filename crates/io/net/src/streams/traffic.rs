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
    /// When the most recently opened stream on this connection was opened. Only streams that have delivered a message since the last call
    /// to `Traffic::take` count.
    pub(crate) newest_stream: Instant,
}

/// Records which connections have received messages since the last call to `take`. A recent message shows that a connection is alive, so
/// its pings can be suspended.
///
/// Each record also says when the peer opened the stream that the messages came on. The peer opens a new stream when it moves to another
/// connection. Such a move suggests that the old connection is broken, so this node pings the old connection again before relying on it.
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
