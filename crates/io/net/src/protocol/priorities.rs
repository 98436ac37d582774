//! Charon's priority protocol (docs/protocol/wire.md 4.8). A node's *priorities* are ranked lists of the versions, protocols and proposal
//! types that it supports. Once an epoch, each node sends its priorities to each peer, and gets the peer's in response.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use cluster::NodeKey;
use duty::priority::{self, PeerPriorities, SignedPriorities, Topic};
use duty::{Duty, DutyKind};
use eth::Slot;
use futures::future::{join, join_all};
use libp2p::{Stream, StreamProtocol};
use parking_lot::{Mutex, MutexGuard};
use qbft::PeerIndex;
use tokio::sync::Notify;
use tokio::time::timeout;
use wire::charon::{self, Codec, encode_priorities};

use super::request::{RequestError, Requester, decode_response};
use crate::class::{Class, OLD_PRIORITIES};
use crate::decode::Decoder;
use crate::fault::PeerFault;
use crate::frame::Frame;
use crate::peer_map::peer_id;

/// The latest minor version of Charon's protocol suite that this node supports. It supports all earlier ones too.
const LATEST_MINOR_VERSION: u32 = 11;

/// How many of each peer's priority protocol messages are kept. A peer sends one per epoch, listing its preferred versions, protocols and
/// proposal types.
const KEPT: usize = 2;

/// The state of Charon's priority protocol, in which nodes exchange their preferred versions, protocols and proposal types. Holds this
/// node's lists and those received from peers.
pub(crate) struct Exchange {
    key: NodeKey,
    peer_id: String,
    topics: Mutex<Vec<Topic>>,
    received: Mutex<BTreeMap<PeerIndex, VecDeque<SignedPriorities>>>,
    /// Notified when a peer has sent its priorities.
    arrived: Notify,
}

impl Exchange {
    pub(crate) fn new(key: NodeKey, takes_builders: bool) -> Exchange {
        let peer_id = peer_id(&key.public_key()).to_base58();
        let received = Mutex::default();
        let arrived = Notify::new();
        Exchange { key, peer_id, topics: Mutex::new(topics(takes_builders)), received, arrived }
    }

    pub(crate) fn set_takes_builders(&self, takes_builders: bool) {
        *self.topics.lock() = topics(takes_builders);
    }

    fn own(&self, slot: Slot) -> SignedPriorities {
        let duty = Duty::new(slot, DutyKind::InfoSync);
        let preferences =
            PeerPriorities { peer_id: self.peer_id.clone(), duty, topics: self.topics.lock().clone() };
        charon::sign_priorities(&self.key, preferences)
    }

    fn received(&self) -> MutexGuard<'_, BTreeMap<PeerIndex, VecDeque<SignedPriorities>>> {
        // A panic cannot leave a half-made entry.
        self.received.lock()
    }

    /// Stores a peer's ranked lists of supported versions, protocols and proposal types. If the peer has already sent lists for the same
    /// slot, the new ones are ignored.
    fn keep(&self, from: PeerIndex, received: SignedPriorities) {
        let mut all = self.received();
        let of_peer = all.entry(from).or_default();
        if of_peer.iter().all(|known| known.preferences.duty != received.preferences.duty) {
            of_peer.push_back(received);
            if of_peer.len() > KEPT {
                of_peer.pop_front();
            }
        }
        drop(all);
        self.arrived.notify_waiters();
    }

    /// Returns the preference lists (versions, protocols and proposal types) that peers have sent for the slot.
    fn of(&self, slot: Slot) -> Vec<SignedPriorities> {
        let received = self.received();
        let of_slot = received.values().flatten().filter(|received| received.preferences.duty.slot == slot);
        of_slot.cloned().collect()
    }

    /// Handles a peer's request in Charon's priority protocol, by which the nodes agree on the versions, protocols and proposal types to
    /// use. Stores the peer's ranked lists of these, and responds with this node's lists for the slot that the request names.
    pub(crate) async fn receive(
        &self,
        decoder: &Decoder,
        from: PeerIndex,
        bytes: Bytes,
        stream: &mut Stream,
    ) -> Result<(), PeerFault> {
        let class = Class::Priorities;
        let decode = move |codec: &Codec, bytes: &[u8]| codec.priorities(bytes, from);
        let received = decoder.decode(from, class, bytes, decode).await?;
        let received = received.map_err(|reject| PeerFault::Message { class, reject })?;
        let own = self.own(received.preferences.duty.slot);
        self.keep(from, received);
        // A write fails only when the peer is gone.
        let _ = Frame::new(&encode_priorities(&own)).write(stream).await;
        Ok(())
    }

    /// Sends this node's priorities for `slot` to all peers. These are ranked lists of the versions, protocols and block types (builder or
    /// locally built) that the node supports. Returns this node's priorities and those of the peers that respond within `max_wait`.
    pub(crate) async fn with(
        &self,
        peers: &BTreeMap<PeerIndex, Requester>,
        codec: &Codec,
        slot: Slot,
        max_wait: Duration,
    ) -> Vec<SignedPriorities> {
        let own = self.own(slot);
        let send = |peer| self.query(peer, codec, &own);
        let all = async {
            loop {
                let arrived = self.arrived.notified();
                if self.of(slot).len() >= peers.len() {
                    return;
                }
                arrived.await;
            }
        };
        // Whoever is late is left out.
        let _ = timeout(max_wait, join(join_all(peers.values().map(send)), all)).await;
        let mut received = self.of(slot);
        received.push(own);
        received
    }

    async fn query(&self, peer: &Requester, codec: &Codec, own: &SignedPriorities) {
        match self.request(peer, codec, own).await {
            Ok(received) => self.keep(peer.peer, received),
            Err(RequestError::Peer(fault)) => peer.event_queues.report(peer.peer, fault),
            Err(RequestError::Network(error)) => {
                tracing::debug!(peer = peer.name, %error, "Failed to exchange preferences with peer");
            }
        }
    }

    async fn request(
        &self,
        peer: &Requester,
        codec: &Codec,
        own: &SignedPriorities,
    ) -> Result<SignedPriorities, RequestError> {
        let class = Class::Priorities;
        let old = StreamProtocol::new(OLD_PRIORITIES);
        // Offering a second name makes libp2p wait for the peer's response to the first. The old name is only understood as the first one
        // on a stream, so it needs a new stream.
        let (name, mut stream) = peer.open(vec![class.protocol(), old.clone()]).await?;
        if name == old {
            (_, stream) = peer.open(vec![old]).await?;
        }
        let response = peer.send(stream, || Frame::new(&encode_priorities(own))).await?;
        let refused = |reject| RequestError::Peer(PeerFault::Message { class, reject });
        let received = decode_response(class, || codec.priorities(&response, peer.peer))?;
        if received.preferences.duty == own.preferences.duty {
            Ok(received)
        } else {
            Err(refused(wire::Reject::Malformed("response: wrong slot")))
        }
    }
}

/// Builds this node's ranked lists of supported versions, protocols and proposal types. Charon's priority protocol calls each list a topic.
/// If `takes_builders` is true, builder blocks are listed ahead of locally built ones, and otherwise they are left out.
fn topics(takes_builders: bool) -> Vec<Topic> {
    let topic = |topic: &str, priorities| Topic { topic: topic.to_owned(), priorities };
    let versions = (0..=LATEST_MINOR_VERSION).rev().map(|minor| format!("v1.{minor}"));
    let classes = [Class::Consensus, Class::Partials, Class::PeerInfo, Class::Priorities];
    let protocols = classes.map(Class::id).into_iter().chain(["charon/priority/2.0.0"]);
    let proposals = [(priority::BUILDER, takes_builders), ("full", true)];
    let proposals = proposals.into_iter().filter(|(_, is_taken)| *is_taken).map(|(kind, _)| kind.to_owned());
    vec![
        topic(priority::VERSIONS, versions.collect()),
        topic(priority::PROTOCOLS, protocols.map(str::to_owned).collect()),
        topic(priority::PROPOSALS, proposals.collect()),
    ]
}
