//! Records on which connections messages arrive. Like a ping, a message proves that its connection is alive.

use std::collections::BTreeMap;
use std::sync::Arc;

use libp2p::swarm::ConnectionId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The messages that have arrived on one connection since the driver last polled.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrivals {
    /// When the latest message arrived.
    pub(crate) latest: Instant,
    /// When the newest of the streams that carried these messages was opened.
    pub(crate) newest_stream: Instant,
}

/// Records which connections have received messages since the swarm driver last polled.
///
/// Each entry has two times. The arrival of the latest message shows whether the connection needs pings. The opening of the newest stream
/// that carried a message shows which connection the peer currently sends on.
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
