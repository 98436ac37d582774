//! Records on which connections messages arrive. Like a ping, a message proves that its connection is alive.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use libp2p::swarm::ConnectionId;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The timing of the messages that have arrived on one connection since the last call to `Traffic::take`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrivals {
    pub(crate) latest: Instant,
    /// When the most recently opened stream on this connection was opened. Only streams that have delivered a message since the last call
    /// to `Traffic::take` count.
    pub(crate) newest_stream: Instant,
    /// When the peer's next status is due, if a status was among the messages.
    pub(crate) next_status: Option<Instant>,
}

/// Records which connections have received messages since the last call to `take`. A recent message shows that a connection is alive, so
/// its pings can be suspended.
///
/// Each record also says when the peer opened the stream that the messages came on. The peer opens a new stream when it moves to another
/// connection. Such a move suggests that the old connection is broken, so this node pings the old connection again before relying on it.
#[derive(Clone, Default)]
pub(crate) struct Traffic(Arc<Shared>);

#[derive(Default)]
struct Shared {
    arrivals: Mutex<BTreeMap<ConnectionId, Arrivals>>,
    is_pausing: AtomicBool,
    pause_ended: Notify,
}

impl Traffic {
    pub(crate) fn on(&self, connection: ConnectionId) -> TrafficRecorder {
        TrafficRecorder { traffic: self.clone(), connection, is_pausing: false }
    }

    pub(crate) fn take(&self) -> BTreeMap<ConnectionId, Arrivals> {
        std::mem::take(&mut self.0.arrivals.lock())
    }

    pub(crate) fn set_pausing(&self, is_pausing: bool) {
        if self.0.is_pausing.swap(is_pausing, Ordering::Relaxed) && !is_pausing {
            self.0.pause_ended.notify_one();
        }
    }

    pub(crate) fn is_pausing(&self) -> bool {
        self.0.is_pausing.load(Ordering::Relaxed)
    }

    /// Completes when this node or a peer returns to one status a second, because something is overdue or a block is near.
    pub(crate) async fn pause_ended(&self) {
        self.0.pause_ended.notified().await;
    }
}

/// Records message arrivals for one connection. Each stream has its own clone.
#[derive(Clone)]
pub(crate) struct TrafficRecorder {
    traffic: Traffic,
    connection: ConnectionId,
    is_pausing: bool,
}

impl TrafficRecorder {
    /// `pause` is the time until the next status, if the message is a status.
    pub(crate) fn message_arrived(&mut self, stream_opened: Instant, pause: Option<Duration>) {
        let now = Instant::now();
        let mut all = self.traffic.0.arrivals.lock();
        let arrivals = all.entry(self.connection).or_insert(Arrivals {
            latest: now,
            newest_stream: stream_opened,
            next_status: None,
        });

        arrivals.latest = now;
        arrivals.newest_stream = arrivals.newest_stream.max(stream_opened);
        arrivals.next_status = pause.map(|pause| now + pause).or(arrivals.next_status);

        if let Some(pause) = pause
            && std::mem::replace(&mut self.is_pausing, !pause.is_zero())
            && pause.is_zero()
        {
            self.traffic.0.pause_ended.notify_one();
        }
    }
}
