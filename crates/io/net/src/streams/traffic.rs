//! Records on which connections messages arrive. That proves a connection alive just as a ping would.

use std::collections::BTreeMap;
use std::sync::Arc;

use libp2p::swarm::ConnectionId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// When the latest message arrived on each connection, since the driver last looked.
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

/// Records the messages of one connection.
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
