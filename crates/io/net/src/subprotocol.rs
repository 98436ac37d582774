//! Subprotocols: named groups of streams that share a running node's libp2p connections, but are kept apart from its duty messages
//! (docs/protocol/lanes.md).
//!
//! They let another task, such as a key ceremony, talk to the peers without opening its own connections. The node's `Host`, which owns the
//! connections, is called the *carrier*.

use std::collections::BTreeMap;

use libp2p::{Multiaddr, PeerId, StreamProtocol};
use qbft::PeerIndex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use crate::address_snapshot::AddressSnapshot;
use crate::error::Error;
use crate::mapping::Mapping;
use crate::streams::{Control, Inbound};
use crate::visitors::Visitors;

/// The maximum number of subprotocols that can be open at once. A subprotocol lets a task such as a key ceremony share the node's libp2p
/// connections.
pub(crate) const MAX_SUBPROTOCOLS: usize = 32;
/// The maximum number of *guests* that a node admits. A guest is a peer from outside the cluster, such as a joining operator, that may
/// connect only for a task such as a key ceremony.
pub(crate) const MAX_GUESTS: usize = 32;
/// The maximum length, in bytes, of the name of a subprotocol (a group of streams that shares the node's connections).
const MAX_NAME: usize = 80;

/// A named group of streams on a node's existing libp2p connections. It lets another task in the same process, such as a key ceremony,
/// share those connections while keeping its streams separate from the node's.
#[derive(Clone)]
pub struct Subprotocol {
    /// The name, which must be identical on all peers: 1 to 80 characters from `a-z`, `0-9`, `/` and `-`.
    pub name: String,
    /// The running node whose identity key and libp2p connections this subprotocol uses. If set, the subprotocol's host ignores `listen`,
    /// `external`, `relays` and `refused` in its `HostConfig`.
    ///
    /// If `None`, the subprotocol's host opens its own connections. For example, an operator who is joining the cluster has no running node
    /// yet.
    pub carrier: Option<Carrier>,
}

impl Subprotocol {
    pub(crate) fn check(&self) -> Result<(), Error> {
        let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'/' | b'-');
        if (1..=MAX_NAME).contains(&self.name.len()) && self.name.bytes().all(is_allowed) {
            Ok(())
        } else {
            Err(Error::Subprotocol("its name must be 1 to 80 characters from a-z, 0-9, / and -"))
        }
    }
}

/// A handle that lets another task, such as a key ceremony, open its own streams on a running node's libp2p connections. The handle does
/// not keep the node's networking (its `Host`) alive.
#[derive(Clone)]
pub struct Carrier {
    pub(crate) id: PeerId,
    pub(crate) visitors: Visitors,
    pub(crate) listening: Vec<Multiaddr>,
    pub(crate) control: Control,
    pub(crate) requests: mpsc::Sender<Request>,
    /// Whether this handle to the node's connections can also reach peers whose key shares are older or newer than ours, because one side
    /// missed a resharing. Such a peer counts as disconnected, but may have a *recovery link*: a connection that carries no duty messages.
    /// See [`Carrier::with_recovery_links`].
    pub(crate) has_recovery_links: bool,
}

/// A request to the driver task, which owns the node's libp2p connections. Other tasks send it through a `Carrier`, their handle to those
/// connections.
pub(crate) enum Request {
    Open(Opening, oneshot::Sender<Result<mpsc::Receiver<Inbound>, Error>>),
    Addresses(PeerIndex, oneshot::Sender<Vec<Multiaddr>>),
    Follow(watch::Receiver<Mapping>),
    Recall(PeerIndex, Vec<Multiaddr>),
    Snapshot(oneshot::Sender<AddressSnapshot>),
}

/// The state of one subprotocol: a named side channel that reuses this node's libp2p connections, for example for a key ceremony. It is
/// kept by `Driver`, the task that owns the connections.
pub(crate) struct Opening {
    pub(crate) name: String,
    pub(crate) protocols: Vec<StreamProtocol>,
    /// The other participants in the task that uses this subprotocol, such as a key ceremony, each with its index and addresses. Each
    /// subprotocol numbers its own participants.
    pub(crate) peers: BTreeMap<PeerId, (PeerIndex, Vec<Multiaddr>)>,
    /// Whether this subprotocol also reaches peers with mismatched key shares, which happens when one side has missed a resharing. See
    /// [`Carrier::with_recovery_links`].
    pub(crate) has_recovery_links: bool,
    /// Publishes which peers are currently connected. The key is the index that this subprotocol gives the peer in `peers`, which may
    /// differ from the peer's index in the cluster. The value is a session number, which changes whenever the peer reconnects.
    pub(crate) connected: watch::Sender<BTreeMap<PeerIndex, u64>>,
    /// Cancelling this token closes the subprotocol, so that its task can no longer use the node's connections.
    pub(crate) shutdown: CancellationToken,
}

impl Carrier {
    /// Returns the listen addresses, with the ports that were actually bound.
    pub fn listening(&self) -> Vec<Multiaddr> {
        self.listening.clone()
    }

    /// Lets the side channels opened through the returned `Carrier` also reach peers whose key shares do not match this node's.
    ///
    /// Key shares stop matching when one of the two nodes misses a resharing. Such a peer normally counts as disconnected
    /// (docs/protocol/recovery.md).
    pub fn with_recovery_links(self) -> Carrier {
        Carrier { has_recovery_links: true, ..self }
    }

    /// Allows `id` to connect briefly as a *visitor*, although it is not the peer ID of a cluster node. For example, a removed operator
    /// connects this way to ask whether the cluster lock was replaced.
    ///
    /// A visitor can use only the subprotocol (a named group of streams) that lists `id` among its peers. Call this before opening that
    /// subprotocol.
    pub fn admit_visitor(&self, id: PeerId) {
        self.visitors.add(id, tokio::time::Instant::now());
    }

    /// Returns the addresses at which a cluster peer can be dialled: the configured ones, then the announced ones. Empty after the host has
    /// stopped.
    pub async fn addresses_of(&self, peer: PeerIndex) -> Vec<String> {
        let addresses = self.request(|reply| Request::Addresses(peer, reply)).await;
        addresses.iter().flatten().map(Multiaddr::to_string).collect()
    }

    /// Makes this node watch `mapping`, the NAT port mapping on its router, and announce the mapped public addresses to its peers.
    pub async fn follow(&self, mapping: watch::Receiver<Mapping>) {
        // It fails only after the host has stopped.
        let _ = self.requests.send(Request::Follow(mapping)).await;
    }

    /// Adds addresses of `peer` that this node learned before it last restarted. They are dialled until the peer announces others.
    pub async fn recall(&self, peer: PeerIndex, addresses: Vec<Multiaddr>) {
        // It fails only after the host has stopped.
        let _ = self.requests.send(Request::Recall(peer, addresses)).await;
    }

    /// Returns a snapshot of the host's known addresses and routes, or `None` after it has stopped.
    pub async fn address_snapshot(&self) -> Option<AddressSnapshot> {
        self.request(Request::Snapshot).await
    }

    /// Starts a subprotocol: a named side channel on this node's existing connections, such as one for a key ceremony. Returns a receiver
    /// for the channel's inbound streams from peers.
    pub(crate) async fn open(&self, subprotocol: Opening) -> Result<mpsc::Receiver<Inbound>, Error> {
        // If the caller gives up, nobody else could close the subprotocol.
        let guard = subprotocol.shutdown.clone().drop_guard();
        let opened = self.request(|reply| Request::Open(subprotocol, reply)).await;
        let inbound = opened.unwrap_or(Err(Error::Subprotocol("P2P networking has stopped")))?;
        guard.disarm();
        Ok(inbound)
    }

    async fn request<T>(&self, request: impl FnOnce(oneshot::Sender<T>) -> Request) -> Option<T> {
        let (reply, response) = oneshot::channel();
        self.requests.send(request(reply)).await.ok()?;
        response.await.ok()
    }
}
