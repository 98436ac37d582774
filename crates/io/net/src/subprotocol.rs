//! Subprotocols: named side channels on a running host's libp2p connections (docs/protocol/lanes.md).
//!
//! They let a second host, such as that of a key ceremony, reuse those connections. The host that owns the connections is called the
//! *carrier*.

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

/// Maximum number of subprotocols open on one host.
pub(crate) const MAX_SUBPROTOCOLS: usize = 32;
/// Maximum number of guests per host. Guests are subprotocol peers that are not in the cluster.
pub(crate) const MAX_GUESTS: usize = 32;
/// Maximum length of a subprotocol's name.
const MAX_NAME: usize = 80;

/// A named side channel on a node's libp2p connections. It lets another `Host` in the same process, such as a key ceremony's, share those
/// connections while keeping its streams separate.
#[derive(Clone)]
pub struct Subprotocol {
    /// The name, which must be identical on all peers: 1 to 80 characters from `a-z`, `0-9`, `/` and `-`.
    pub name: String,
    /// A handle to an already running `Host`, whose identity key and connections this subprotocol reuses. If set, the subprotocol ignores
    /// `listen`, `external`, `relays` and `refused` in its own `HostConfig`. If `None`, it opens its own connections, as it does for a
    /// joining operator, who has no running node yet.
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

/// A handle that lets another host, such as a key ceremony's, open a side channel on a running host's connections. The handle does not keep
/// the running host alive.
#[derive(Clone)]
pub struct Carrier {
    pub(crate) id: PeerId,
    pub(crate) visitors: Visitors,
    pub(crate) listening: Vec<Multiaddr>,
    pub(crate) control: Control,
    pub(crate) requests: mpsc::Sender<Request>,
    /// Whether side channels opened through this handle also reach peers whose key shares are older or newer than this node's. See
    /// [`Carrier::with_recovery_links`].
    pub(crate) has_recovery_links: bool,
}

/// A request from a `Carrier` to the driver task, which owns the connections.
pub(crate) enum Request {
    Open(Opening, oneshot::Sender<Result<mpsc::Receiver<Inbound>, Error>>),
    Addresses(PeerIndex, oneshot::Sender<Vec<Multiaddr>>),
    Follow(watch::Receiver<Mapping>),
    Recall(PeerIndex, Vec<Multiaddr>),
    Snapshot(oneshot::Sender<AddressSnapshot>),
}

/// The state of one subprotocol (a side channel on the host's connections): its name, stream protocols, peers and channels. It is kept by
/// `Driver`, the task that owns the connections.
pub(crate) struct Opening {
    pub(crate) name: String,
    pub(crate) protocols: Vec<StreamProtocol>,
    /// The other peers, each with its index in the subprotocol and its addresses.
    pub(crate) peers: BTreeMap<PeerId, (PeerIndex, Vec<Multiaddr>)>,
    /// Whether this side channel also reaches peers whose key shares are older or newer than this node's. See
    /// [`Carrier::with_recovery_links`].
    pub(crate) has_recovery_links: bool,
    /// Publishes which of this subprotocol's peers are connected. The key is the peer's index in the subprotocol. The value is a session
    /// number, which changes when the peer reconnects.
    pub(crate) connected: watch::Sender<BTreeMap<PeerIndex, u64>>,
    /// Cancelling this token closes the subprotocol.
    pub(crate) shutdown: CancellationToken,
}

impl Carrier {
    /// Returns the listen addresses, with the ports that were actually bound.
    pub fn listening(&self) -> Vec<Multiaddr> {
        self.listening.clone()
    }

    /// Returns a handle whose subprotocols also reach peers that have different key shares, because either they or this node missed a
    /// resharing. Such peers normally count as disconnected (docs/protocol/recovery.md).
    pub fn with_recovery_links(self) -> Carrier {
        Carrier { has_recovery_links: true, ..self }
    }

    /// Lets this peer ID connect briefly to send queries, as a *visitor*. Call this before opening the side channel for those queries, and
    /// list the visitor among that channel's peers. The visitor cannot use any other side channel.
    pub fn admit_visitor(&self, id: PeerId) {
        self.visitors.add(id, tokio::time::Instant::now());
    }

    /// Returns the addresses at which a cluster peer can be dialled: the configured ones, then the announced ones. Empty after the host has
    /// stopped.
    pub async fn addresses_of(&self, peer: PeerIndex) -> Vec<String> {
        let addresses = self.request(|reply| Request::Addresses(peer, reply)).await;
        addresses.iter().flatten().map(Multiaddr::to_string).collect()
    }

    /// Makes the host track the router's port mapping, and announce the addresses that result from it.
    pub async fn follow(&self, mapping: watch::Receiver<Mapping>) {
        // It fails only after the host has stopped.
        let _ = self.requests.send(Request::Follow(mapping)).await;
    }

    /// Adds addresses for a peer that were learned in an earlier run. They are dialled until the peer announces others.
    pub async fn recall(&self, peer: PeerIndex, addresses: Vec<Multiaddr>) {
        // It fails only after the host has stopped.
        let _ = self.requests.send(Request::Recall(peer, addresses)).await;
    }

    /// Returns a snapshot of the host's known addresses and routes, or `None` after it has stopped.
    pub async fn address_snapshot(&self) -> Option<AddressSnapshot> {
        self.request(Request::Snapshot).await
    }

    /// Opens a subprotocol. The receiver gets the streams that peers open in it.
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
