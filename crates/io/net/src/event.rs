//! The events that the network sends to the node, and their queues.
//!
//! Each peer has one bounded queue per message class, and the queues are read round-robin. A peer that floods this node fills only its own
//! queue. A message counts towards its peer's byte budget while it is queued.

use std::collections::BTreeMap;
use std::time::Duration;

use duty::{ConsensusMessage, PartialSet, PeerMessage, WatermarkQuery, WatermarkReply};
use eth::SignedValidatorRegistration;
use futures::StreamExt;
use futures::stream::{self, BoxStream, SelectAll};
use qbft::PeerIndex;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use wire::charon::PeerInfo;

use crate::class::Class;
use crate::fault::PeerFault;
use crate::frame::BUDGET_UNIT;
use crate::peer_map::PeerMap;

#[derive(Debug)]
pub enum Event {
    /// A verified consensus message. Its signer may be a peer other than `from`.
    Consensus {
        from: PeerIndex,
        /// The decoded QBFT message, whose signature has been verified.
        message: ConsensusMessage,
    },
    /// A message of the fast protocol, which Phalanx nodes use among themselves instead of Charon's. The message has no signature. The
    /// libp2p connection authenticates its sender.
    Message {
        from: PeerIndex,
        /// The decoded message, in the protocol that only Phalanx nodes use.
        message: PeerMessage,
    },
    /// Partial signatures from the peer's own key shares, not yet verified.
    Partials {
        from: PeerIndex,
        /// The peer's partial signatures for one duty, by validator. They are not verified yet.
        set: PartialSet,
    },
    /// A peer sent the builder registrations that it uses instead of those in the cluster lock. Their signatures are not verified yet.
    Registrations {
        from: PeerIndex,
        /// The signed validator registrations for builders. Their signatures are not verified yet.
        registrations: Vec<SignedValidatorRegistration>,
    },
    Connected(PeerIndex),
    /// The last connection to a peer closed.
    Disconnected(PeerIndex),
    /// A peer responded to this node's request for its version, cluster lock hash and status.
    PeerInfo {
        peer: PeerIndex,
        info: PeerInfo,
        /// The peer's clock minus ours, in nanoseconds.
        clock_offset_ns: i64,
        round_trip: Duration,
    },
    /// A peer sent unsolicited peer information, as it does when its ability to sign changes.
    PeerAnnouncement {
        /// The peer that sent this unsolicited update about itself.
        peer: PeerIndex,
        info: PeerInfo,
    },
    /// A peer asks for the highest epochs and slot that this node has seen it sign, and is waiting for the response. The peer uses them to
    /// detect a rollback of its own slashing DB.
    WatermarkQuery {
        /// The peer that is checking whether its own slashing DB is out of date.
        from: PeerIndex,
        /// The peer's query. It may ask for *watermarks*: the highest attestation epochs and block slot that this node has seen the peer
        /// sign. It also has the ID of the sending process, so that this node can tell if the peer's node was started twice.
        query: WatermarkQuery,
        responder: WatermarkResponder,
    },
    Fault {
        peer: PeerIndex,
        /// How the peer violated the protocol, for example by sending a malformed message.
        fault: PeerFault,
    },
}

/// A handle for responding to one [`Event::WatermarkQuery`], in which a peer asks for the highest epochs and slot that this node has seen
/// it sign.
#[derive(Debug)]
pub struct WatermarkResponder(pub(crate) oneshot::Sender<WatermarkReply>);

impl WatermarkResponder {
    /// Responds to a peer's query for the highest epochs and slot that this node has seen that peer sign. Does nothing if the peer has
    /// stopped waiting.
    pub fn send(self, reply: WatermarkReply) {
        let _ = self.0.send(reply);
    }
}

/// The connected peers, each with the number of its session. A peer that reconnects gets a new number.
pub(crate) type ConnectedPeers = BTreeMap<PeerIndex, u64>;

/// An event that is waiting for the node to read it. If a peer's message caused it, it counts against that peer's byte limit while it is
/// queued.
struct Queued {
    event: Event,
    /// Counts the message's bytes against the memory limit for its sender's inbound messages, until dropped. `None` if the event holds no
    /// received message.
    reserved: Option<OwnedSemaphorePermit>,
}

/// The size in bytes above which a message counts as large. A large message enters the event channel to the node only when that channel is
/// empty. So the channel, which all peers share, never holds more than one large message.
const LARGE: usize = 1 << 20;

impl Queued {
    /// Sends the event to the node. The message's bytes then stop counting against its sender's memory limit. Returns false if the node has
    /// dropped its receiver.
    async fn hand_over(self, node: &mpsc::Sender<Event>) -> bool {
        let bytes = self.reserved.as_ref().map_or(0, |reserved| reserved.num_permits() * BUDGET_UNIT);
        let room = if bytes > LARGE { node.max_capacity() } else { 1 };
        let Ok(mut places) = node.reserve_many(room).await else { return false };
        places.next().expect("at least one place was reserved").send(self.event);
        true
    }
}

/// The sending ends of the event queues. Each peer has one queue per message class, such as consensus messages or partial signatures.
#[derive(Clone)]
pub(crate) struct EventQueues(BTreeMap<(PeerIndex, Class), mpsc::Sender<Queued>>);

impl EventQueues {
    /// Creates a queue of `capacity` events for each peer and message class (consensus, partial signatures and so on), and the reader for
    /// all of them.
    pub(crate) fn new(peer_map: &PeerMap, capacity: usize) -> (EventQueues, EventReader) {
        let mut senders = BTreeMap::new();
        let mut event_reader = SelectAll::new();
        for peer in peer_map.others() {
            for class in Class::ALL {
                let (sender, receiver) = mpsc::channel(capacity);
                senders.insert((peer, class), sender);
                event_reader.push(events_of(receiver));
            }
        }
        (EventQueues(senders), EventReader(event_reader))
    }

    /// Adds the event to the queue for this peer and kind of message, and waits while that queue is full. `reserved` counts the message
    /// against the limit on bytes buffered for the peer, until the event is passed on to the node.
    pub(crate) async fn send(
        &self,
        peer: PeerIndex,
        class: Class,
        event: Event,
        reserved: Option<OwnedSemaphorePermit>,
    ) {
        if let Some(queue) = self.0.get(&(peer, class)) {
            // It fails only when the host shuts down.
            let _ = queue.send(Queued { event, reserved }).await;
        }
    }

    /// Queues an `Event::Fault` that tells the node that `peer` has violated a protocol. If the queue is full, the fault is only logged.
    pub(crate) fn report(&self, peer: PeerIndex, fault: PeerFault) {
        tracing::debug!(%peer, %fault, "Peer fault");
        if let Some(queue) = self.0.get(&(peer, fault.class())) {
            let _ = queue.try_send(Queued { event: Event::Fault { peer, fault }, reserved: None });
        }
    }
}

pub(crate) struct EventReader(SelectAll<BoxStream<'static, Queued>>);

fn events_of(mut queue: mpsc::Receiver<Queued>) -> BoxStream<'static, Queued> {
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
                    events.into_iter().map(|event| Queued { event, reserved: None }).collect()
                }
                Some(event) = self.0.next() => vec![event],
                else => return,
            };
            for event in events {
                tokio::select! {
                    () = shutdown.cancelled() => return,
                    is_read = event.hand_over(&node) => if !is_read { return },
                }
            }
        }
    }
}

/// The minimum time between two batches of `Connected` and `Disconnected` events. Each such event causes work for the node, so this limits
/// the load from a peer that keeps reconnecting.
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
    use futures::FutureExt;

    use super::*;
    use crate::frame::{self, Budget, Frame};

    const PEER: PeerIndex = PeerIndex(2);

    #[test]
    fn waiting_messages_are_bounded_in_bytes() {
        let (queue, queued) = mpsc::channel(64);
        let queues = EventQueues([((PEER, Class::Partials), queue)].into());
        let (_connections, connected) = watch::channel(ConnectedPeers::new());
        let (events, mut node) = mpsc::channel(16);
        let reader = EventReader(stream::select_all([events_of(queued)]));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime");
        let _entered = runtime.enter();
        let mut forwarding = Box::pin(reader.forward(connected, events, CancellationToken::new()));

        let mut message = Vec::new();
        runtime.block_on(Frame::new(&vec![0; 2 * LARGE]).write(&mut message)).expect("a vector takes all");
        let budget = Budget::new(6 * LARGE);
        let mut is_read = || {
            let mut bytes = message.as_slice();
            let Some(read) = frame::read(&mut bytes, usize::MAX, &budget).now_or_never() else {
                return false;
            };
            let reserved = Some(read.expect("a whole frame").reserved);
            queues
                .send(PEER, Class::Partials, Event::Connected(PEER), reserved)
                .now_or_never()
                .expect("room");
            assert!(forwarding.as_mut().now_or_never().is_none());
            true
        };
        // One is in the channel to the node, and three use up the budget.
        assert_eq!((0..10).take_while(|_| is_read()).count(), 4);
        assert_eq!(node.len(), 1);
        for _ in 0..4 {
            assert!(node.try_recv().is_ok(), "none is lost");
            assert!(forwarding.as_mut().now_or_never().is_none());
        }
        let is_free = frame::read(&mut message.as_slice(), usize::MAX, &budget).now_or_never().is_some();
        assert!(is_free && node.is_empty());
    }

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
