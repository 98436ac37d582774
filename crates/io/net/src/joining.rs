//! Networking for joining a new cluster: invitees send queries to the creator's node, which responds (docs/protocol/joining.md).
//!
//! The operators do not know each other's node keys yet, so the libp2p identities are keys that come from the invitations. A connection
//! thus proves to the creator that the invitee has an invitation, and proves to the invitee that it has reached the creator.
//!
//! This module's `Host` also carries queries and responses between running nodes. It then runs in a [`Subprotocol`](crate::Subprotocol), a
//! side channel on the nodes' existing connections.
//!
//! **Never here:** the content of queries and responses, which the `setup` crate defines.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::AsyncWriteExt;
use libp2p::{Multiaddr, Stream, StreamProtocol};
use prometheus_client::registry::Registry;
use qbft::PeerIndex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::config::{HostConfig, Purpose, Software};
use crate::error::Error;
use crate::event::ConnectedPeers;
use crate::frame::{self, BUDGET_UNIT, Budget, Frame};
use crate::mesh::{self, Mesh};
use crate::metrics::Metrics;
use crate::peer_map::PeerMap;
use crate::rate_limit::RateLimiters;
use crate::streams::{self, Control, Inbound};

const PROTOCOL: StreamProtocol = StreamProtocol::new("/phalanx/joining/1");

/// The size limits for queries and responses while joining a new cluster. A query is small: it holds a node record and a few network
/// addresses. A response can be large: the Ethereum addresses for 65,536 validators take half of its limit.
const JOINING: QueryLimits = QueryLimits { query_bytes: 16 << 10, response_bytes: 16 << 20 };
/// How many incoming queries of the maximum size can be buffered for one peer. The limit is enforced in bytes, so more queries fit if they
/// are smaller.
const PARALLEL: usize = 8;
/// Timeout for one request and its response, such as an invited operator's request to the creator of a new cluster.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How many requests (`Query`) this node handles per second from each peer, on average. A peer may send up to `BURST` requests at once.
/// Requests above the limit are delayed.
const PER_SECOND: u32 = 5;
const BURST: u32 = 20;
/// Maximum number of requests from peers (`Query`) that have been received and are waiting to be handled.
const MAX_QUEUED_QUERIES: usize = 64;
/// Maximum backoff before redialling a disconnected peer. It is short because the operators are waiting.
const REDIAL_CAP: Duration = Duration::from_secs(1);

/// The size limits, in bytes, for request-response exchanges with peers, such as those between an invited operator and the creator of a new
/// cluster.
#[derive(Clone, Copy, Debug)]
pub struct QueryLimits {
    /// Maximum size of a query from a peer.
    pub query_bytes: usize,
    /// Maximum size of a response from a peer.
    pub response_bytes: usize,
}

/// A running libp2p host for request-response exchanges, such as those between an invitee and the creator of a new cluster. It stops on
/// [`Host::shutdown`] or when dropped.
pub struct Host {
    peer_map: Arc<PeerMap>,
    control: Control,
    listening: Vec<Multiaddr>,
    response_bytes: usize,
    connected: watch::Receiver<ConnectedPeers>,
    was_connected: Arc<AtomicBool>,
    tasks: TaskTracker,
    shutdown: CancellationToken,
}

#[derive(Debug)]
pub struct Query {
    /// The sender, as authenticated by the connection.
    pub from: PeerIndex,
    pub bytes: Bytes,
    response: oneshot::Sender<Vec<u8>>,
}

impl Query {
    /// Sends the response to this query. Does nothing if the peer is gone.
    pub fn respond(self, response: Vec<u8>) {
        let _ = self.response.send(response);
    }
}

/// The reason why a query got no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// The query could not be sent, because this host has not connected to any peer since it started.
    #[error("the node is unreachable")]
    Unreachable,
    /// A connection was established at some point, but the query got no response. The peer may have closed the connection, rejected the
    /// query's stream, or not responded in time.
    #[error("the remote node rejected this node")]
    Refused,
}

impl Drop for Host {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

impl Host {
    /// Starts listening, and dials the peers whose addresses are known. Returns the host and a receiver for the requests that peers send to
    /// it, such as an invited operator's request to join a new cluster.
    ///
    /// # Errors
    /// As [`ceremony::Host::start`](crate::ceremony::Host::start).
    pub async fn start(config: HostConfig) -> Result<(Host, mpsc::Receiver<Query>), Error> {
        Host::start_with(config, JOINING).await
    }

    /// Like [`Host::start`], but with custom size limits for queries and responses.
    ///
    /// # Errors
    /// As [`Host::start`].
    pub async fn start_with(
        config: HostConfig,
        limits: QueryLimits,
    ) -> Result<(Host, mpsc::Receiver<Query>), Error> {
        Host::start_for(Purpose::Joining, config, limits).await
    }

    /// Starts a libp2p host that connects briefly to running nodes, only to send them queries, such as whether the cluster lock has been
    /// replaced. Each of those nodes must first [allow this host's peer ID](crate::Carrier::admit_visitor).
    ///
    /// # Errors
    /// As [`Host::start`].
    pub async fn visit(config: HostConfig, limits: QueryLimits) -> Result<Host, Error> {
        Ok(Host::start_for(Purpose::Visit, config, limits).await?.0)
    }

    async fn start_for(
        purpose: Purpose,
        mut config: HostConfig,
        limits: QueryLimits,
    ) -> Result<(Host, mpsc::Receiver<Query>), Error> {
        let QueryLimits { query_bytes, response_bytes } = limits;
        let shutdown = CancellationToken::new();
        let tasks = TaskTracker::new();
        config.limits.redial_cap = config.limits.redial_cap.min(REDIAL_CAP);
        let software = Software { version: env!("CARGO_PKG_VERSION"), purpose };
        let metrics = Metrics::register(&mut Registry::default());
        let mesh = mesh::start(&config, software, vec![PROTOCOL], &metrics, (&tasks, &shutdown)).await?;
        let Mesh { peer_map, control, inbound, connected, listening, .. } = mesh;
        let (sender, queries) = mpsc::channel(MAX_QUEUED_QUERIES);
        let server = Arc::new(Server {
            peer_map: Arc::clone(&peer_map),
            rates: RateLimiters::new(peer_map.others(), PER_SECOND, BURST),
            query_bytes,
            budgets: peer_map.others().map(|peer| (peer, budget(query_bytes, PARALLEL))).collect(),
            queries: sender,
        });
        let serve = move |inbound| {
            let server = Arc::clone(&server);
            async move { server.serve(inbound).await }
        };
        tasks.spawn(streams::serve(inbound, shutdown.clone(), serve));
        let was_connected = Arc::new(AtomicBool::new(false));
        tasks.spawn(track_connections(connected.clone(), Arc::clone(&was_connected), shutdown.clone()));
        tasks.close();
        Ok((
            Host { peer_map, control, listening, response_bytes, connected, was_connected, tasks, shutdown },
            queries,
        ))
    }

    /// Returns the listen addresses, with the ports that were actually bound.
    pub fn listening(&self) -> &[Multiaddr] {
        &self.listening
    }

    /// Returns the currently connected peers. If this host borrows the connections of a running node (`HostConfig::subprotocol`), a peer is
    /// listed even if it is not ready for this host's protocols yet.
    pub fn connected(&self) -> BTreeSet<PeerIndex> {
        self.connected.borrow().keys().copied().collect()
    }

    /// Waits until the peer is connected with a session number other than `known`, and returns that number. The number changes whenever
    /// messages to the peer may have been lost, for example after a reconnect. With `known` set to `None`, waits for any connection.
    pub async fn session(&self, peer: PeerIndex, known: Option<u64>) -> u64 {
        let new = |sessions: &ConnectedPeers| {
            sessions.get(&peer).copied().filter(|session| Some(*session) != known)
        };
        let found = self
            .connected
            .clone()
            .wait_for(|sessions| new(sessions).is_some())
            .await
            .ok()
            .and_then(|all| new(&all));
        match found {
            Some(session) => session,
            // The connections have ended for good.
            None => std::future::pending().await,
        }
    }

    /// Sends a query to a peer and returns the response.
    ///
    /// # Errors
    /// The peer did not respond. The caller may retry after a delay.
    pub async fn query(&self, peer: PeerIndex, query: &[u8]) -> Result<Bytes, QueryError> {
        let response = timeout(TIMEOUT, self.try_query(peer, query)).await;
        match response {
            Ok(Some(response)) => Ok(response),
            _ if self.was_connected.load(Ordering::Relaxed) => Err(QueryError::Refused),
            _ => Err(QueryError::Unreachable),
        }
    }

    async fn try_query(&self, peer: PeerIndex, query: &[u8]) -> Option<Bytes> {
        let id = self.peer_map.id(peer)?;
        let (_, mut stream) = self.control.open(id, vec![PROTOCOL]).await.ok()?;
        Frame::new(query).write(&mut stream).await.ok()?;
        stream.close().await.ok()?;
        let response = frame::read(&mut stream, self.response_bytes, &budget(self.response_bytes, 1)).await;
        Some(response.inspect_err(|error| tracing::debug!(%error, "No response")).ok()?.bytes)
    }

    /// Shuts this libp2p host down, and closes its connections and ports. If it borrows a running node's connections, those stay open, and
    /// only its own streams are closed.
    pub async fn shutdown(self) {
        self.shutdown.cancel();
        self.tasks.wait().await;
    }
}

/// Returns a limit on the bytes buffered while reading from a peer, with room for `frames` frames of `bytes` bytes each.
fn budget(bytes: usize, frames: usize) -> Budget {
    Budget::new(frames * bytes.max(1).next_multiple_of(BUDGET_UNIT))
}

/// Sets `was_connected` once any peer connects, and never clears it.
///
/// A peer that rejects us accepts the connection and closes it immediately. Without the flag, that would look the same as a peer that was
/// never reached.
async fn track_connections(
    mut connected: watch::Receiver<ConnectedPeers>,
    was_connected: Arc<AtomicBool>,
    shutdown: CancellationToken,
) {
    let connection = connected.wait_for(|peers| !peers.is_empty());
    if let Some(Ok(_)) = shutdown.run_until_cancelled(connection).await {
        was_connected.store(true, Ordering::Relaxed);
    }
}

struct Server {
    peer_map: Arc<PeerMap>,
    rates: RateLimiters,
    query_bytes: usize,
    budgets: BTreeMap<PeerIndex, Budget>,
    queries: mpsc::Sender<Query>,
}

impl Server {
    async fn serve(&self, inbound: Inbound) {
        let Inbound { peer, mut stream, slot, .. } = inbound;
        let Some(from) = self.peer_map.index(&peer) else { return };
        if timeout(TIMEOUT, self.respond(from, &mut stream)).await.ok().flatten().is_none() {
            tracing::debug!(peer = self.peer_map.name(from), "Request not answered");
        }
        drop(slot);
    }

    async fn respond(&self, from: PeerIndex, stream: &mut Stream) -> Option<()> {
        let query = frame::read(stream, self.query_bytes, self.budgets.get(&from)?).await.ok()?;
        self.rates.wait(from, query.bytes.len()).await;
        let (response, receiver) = oneshot::channel();
        self.queries.send(Query { from, bytes: query.bytes, response }).await.ok()?;
        Frame::new(&receiver.await.ok()?).write(stream).await.ok()?;
        stream.close().await.ok()
    }
}
