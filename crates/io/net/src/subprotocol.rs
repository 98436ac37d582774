//! Subprotocols: further hosts on the connections of a running one (docs/protocol/lanes.md).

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

/// Subprotocols that are open on one host at once.
pub(crate) const MAX_SUBPROTOCOLS: usize = 32;
/// Peers of these subprotocols that are not in the cluster.
pub(crate) const MAX_GUESTS: usize = 32;
/// Characters of a subprotocol's name.
const MAX_NAME: usize = 80;

/// Keeps the streams of a host apart from those of other hosts on the same connections.
#[derive(Clone)]
pub struct Subprotocol {
    /// The same at all peers: 1 to 80 characters of `a-z`, `0-9`, `/` and `-`.
    pub name: String,
    /// The running host whose key and connections are used. The subprotocol's own `listen`, `external`, `relays` and `refused` are
    /// then ignored. `None`: the host has connections of its own, as that of a newcomer.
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

/// The connections of a running host. It does not keep that host running.
#[derive(Clone)]
pub struct Carrier {
    pub(crate) id: PeerId,
    pub(crate) visitors: Visitors,
    pub(crate) listening: Vec<Multiaddr>,
    pub(crate) control: Control,
    pub(crate) requests: mpsc::Sender<Request>,
    /// See [`Carrier::with_recovery_links`].
    pub(crate) has_recovery_links: bool,
}

/// What a carrier asks of the task that owns the connections.
pub(crate) enum Request {
    Open(Opening, oneshot::Sender<Result<mpsc::Receiver<Inbound>, Error>>),
    Addresses(PeerIndex, oneshot::Sender<Vec<Multiaddr>>),
    Follow(watch::Receiver<Mapping>),
    Recall(PeerIndex, Vec<Multiaddr>),
    Snapshot(oneshot::Sender<AddressSnapshot>),
}

/// A subprotocol, as its carrier knows it.
pub(crate) struct Opening {
    pub(crate) name: String,
    pub(crate) protocols: Vec<StreamProtocol>,
    /// The other peers, each with its index in the subprotocol and its addresses.
    pub(crate) peers: BTreeMap<PeerId, (PeerIndex, Vec<Multiaddr>)>,
    /// See [`Carrier::with_recovery_links`].
    pub(crate) has_recovery_links: bool,
    /// Gets the sessions of the connected peers, by their indices in the subprotocol.
    pub(crate) connected: watch::Sender<BTreeMap<PeerIndex, u64>>,
    /// Closes the subprotocol.
    pub(crate) shutdown: CancellationToken,
}

impl Carrier {
    /// The addresses that are listened on, with the real ports.
    pub fn listening(&self) -> Vec<Multiaddr> {
        self.listening.clone()
    }

    /// The carrier of a subprotocol in which peers with other key shares count as connected too (docs/protocol/recovery.md).
    pub fn with_recovery_links(self) -> Carrier {
        Carrier { has_recovery_links: true, ..self }
    }

    /// Lets this identity visit the subprotocols that are opened with it from now on.
    pub fn admit_visitor(&self, id: PeerId) {
        self.visitors.add(id, tokio::time::Instant::now());
    }

    /// Where a peer of the cluster may be dialled: its configured addresses, then those that it announced. None after the
    /// host has stopped.
    pub async fn addresses_of(&self, peer: PeerIndex) -> Vec<String> {
        let addresses = self.request(|reply| Request::Addresses(peer, reply)).await;
        addresses.iter().flatten().map(Multiaddr::to_string).collect()
    }

    /// Announces the addresses that the router gives this node from now on.
    pub async fn follow(&self, mapping: watch::Receiver<Mapping>) {
        // It fails only after the host has stopped.
        let _ = self.requests.send(Request::Follow(mapping)).await;
    }

    /// Dials a peer also at addresses that an earlier run has learned, until it announces others.
    pub async fn recall(&self, peer: PeerIndex, addresses: Vec<Multiaddr>) {
        // It fails only after the host has stopped.
        let _ = self.requests.send(Request::Recall(peer, addresses)).await;
    }

    /// What the host knows of addresses and ways now. `None` after it has stopped.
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
