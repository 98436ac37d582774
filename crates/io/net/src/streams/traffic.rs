//! Records on which connections messages arrive. Like a ping, a message proves that its connection is alive.

use std::collections::BTreeMap;
use std::sync::Arc;

use libp2p::swarm::ConnectionId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The arrival time of the latest message on each connection, since the driver last polled.
#[derive(Clone, Default)]
pub(crate) struct Traffic(Arc<Mutex<BTreeMap<ConnectionId, Instant>>>);

impl Traffic {
    pub(crate) fn on(&self, connection: ConnectionId) -> TrafficRecorder {
        TrafficRecorder { traffic: self.clone(), connection }
    }

    pub(crate) fn take(&self) -> BTreeMap<ConnectionId, Instant> {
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
    pub(crate) fn message_arrived(&self) {
        self.traffic.0.lock().insert(self.connection, Instant::now());
    }
}
