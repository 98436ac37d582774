//! The events that the network sends to the node, and the queues they wait in.
//!
//! Each peer has one bounded queue per message class, and the queues are read in turn. A peer that floods this node
//! fills only its own queue.

use std::collections::BTreeMap;
use std::time::Duration;

use duty::{ConsensusMessage, PartialSet, WatermarkQuery, WatermarkReply};
use eth::SignedValidatorRegistration;
use futures::StreamExt;
use futures::stream::{self, BoxStream, SelectAll};
use qbft::PeerIndex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::class::Class;
use crate::fault::PeerFault;
use crate::roster::Roster;
use crate::wire::PeerInfo;

/// Something happened.
#[derive(Debug)]
pub enum Event {
    /// A verified consensus message. Another peer than `from` may have signed it.
    Consensus {
        /// The peer that sent it.
        from: PeerIndex,
        /// The message.
        message: ConsensusMessage,
    },
    /// Partial signatures of the peer's own share, not verified yet.
    Partials {
        /// The peer that sent them.
        from: PeerIndex,
        /// The signatures.
        set: PartialSet,
    },
    /// Registrations that the peer has in place of those in the lock, not verified yet.
    Registrations {
        /// The peer that sent them.
        from: PeerIndex,
        /// The registrations.
        registrations: Vec<SignedValidatorRegistration>,
    },
    /// A peer is connected, perhaps again.
    Connected(PeerIndex),
    /// The last connection to a peer is gone.
    Disconnected(PeerIndex),
    /// A peer sent its peer information.
    PeerInfo {
        /// The peer.
        peer: PeerIndex,
        /// The information.
        info: PeerInfo,
        /// Its clock minus ours, in nanoseconds.
        clock_offset_ns: i64,
        /// How long the answer took.
        round_trip: Duration,
    },
    /// A peer asks what we have seen it sign, and waits for the answer.
    WatermarkQuery {
        /// The peer.
        from: PeerIndex,
        /// The query.
        query: WatermarkQuery,
        /// Sends the answer.
        responder: WatermarkResponder,
    },
    /// A peer violated a protocol.
    Fault {
        /// The peer.
        peer: PeerIndex,
        /// The violation.
        fault: PeerFault,
    },
}

/// Sends the answer to one [`Event::WatermarkQuery`].
#[derive(Debug)]
pub struct WatermarkResponder(pub(crate) oneshot::Sender<WatermarkReply>);

impl WatermarkResponder {
    /// Sends the answer, unless the peer has stopped waiting.
    pub fn send(self, reply: WatermarkReply) {
        let _ = self.0.send(reply);
    }
}

/// The connected peers, each with the number of its session. A peer that reconnects gets a new number.
pub(crate) type ConnectedPeers = BTreeMap<PeerIndex, u64>;

/// The writing ends of the event queues.
#[derive(Clone)]
pub(crate) struct EventQueues(BTreeMap<(PeerIndex, Class), mpsc::Sender<Event>>);

impl EventQueues {
    /// Queues for `capacity` events for all peers of `roster`, and their reader.
    pub(crate) fn new(roster: &Roster, capacity: usize) -> (EventQueues, EventReader) {
        let mut senders = BTreeMap::new();
        let mut event_reader = SelectAll::new();
        for peer in roster.others() {
            for class in Class::ALL {
                let (sender, receiver) = mpsc::channel(capacity);
                senders.insert((peer, class), sender);
                event_reader.push(events_of(receiver));
            }
        }
        (EventQueues(senders), EventReader(event_reader))
    }

    /// Queues the event; waits while the queue is full.
    pub(crate) async fn send(&self, peer: PeerIndex, class: Class, event: Event) {
        if let Some(queue) = self.0.get(&(peer, class)) {
            // It fails only when the host shuts down.
            let _ = queue.send(event).await;
        }
    }

    /// Queues a fault, unless the queue is full.
    pub(crate) fn report(&self, peer: PeerIndex, fault: PeerFault) {
        tracing::debug!(%peer, %fault, "peer at fault");
        if let Some(queue) = self.0.get(&(peer, fault.class())) {
            let _ = queue.try_send(Event::Fault { peer, fault });
        }
    }
}

/// The reading ends of the event queues.
pub(crate) struct EventReader(SelectAll<BoxStream<'static, Event>>);

fn events_of(mut queue: mpsc::Receiver<Event>) -> BoxStream<'static, Event> {
    stream::poll_fn(move |cx| queue.poll_recv(cx)).boxed()
}

impl EventReader {
    /// Forwards events from the queues to the node, and reports connected and disconnected peers, until the host shuts
    /// down.
    pub(crate) async fn forward(
        mut self,
        mut connected: watch::Receiver<ConnectedPeers>,
        node: mpsc::Sender<Event>,
        shutdown: CancellationToken,
    ) {
        let mut known = ConnectedPeers::new();
        let mut next_update = Instant::now();
        loop {
            let events = tokio::select! {
                biased;
                () = shutdown.cancelled() => return,
                Ok(()) = changed(&mut connected, next_update) => {
                    next_update = Instant::now() + MIN_UPDATE_INTERVAL;
                    let current = connected.borrow_and_update().clone();
                    let events = differences(&known, &current);
                    known = current;
                    events
                }
                Some(event) = self.0.next() => vec![event],
                else => return,
            };
            for event in events {
                tokio::select! {
                    () = shutdown.cancelled() => return,
                    sent = node.send(event) => if sent.is_err() { return },
                }
            }
        }
    }
}

/// Shortest time between two updates about connected peers. The node does work for each reconnection, so a peer must
/// not be able to trigger it at will.
const MIN_UPDATE_INTERVAL: Duration = Duration::from_millis(250);

async fn changed(
    connected: &mut watch::Receiver<ConnectedPeers>,
    not_before: Instant,
) -> Result<(), watch::error::RecvError> {
    tokio::time::sleep_until(not_before).await;
    connected.changed().await
}

fn differences(known: &ConnectedPeers, current: &ConnectedPeers) -> Vec<Event> {
    let gone = known.iter().filter(|(peer, session)| current.get(peer) != Some(session));
    let came = current.iter().filter(|(peer, session)| known.get(peer) != Some(session));
    let gone = gone.map(|(peer, _)| Event::Disconnected(*peer));
    gone.chain(came.map(|(peer, _)| Event::Connected(*peer))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: PeerIndex = PeerIndex(2);

    #[test]
    fn a_quick_reconnection_is_reported() {
        let events = differences(&ConnectedPeers::from([(PEER, 1)]), &ConnectedPeers::from([(PEER, 2)]));
        assert!(matches!(events[..], [Event::Disconnected(PEER), Event::Connected(PEER)]));
    }

    #[test]
    fn peers_that_stay_connected_are_not_reported() {
        let stays = ConnectedPeers::from([(PEER, 1)]);
        assert!(differences(&stays, &stays).is_empty());
    }
}
