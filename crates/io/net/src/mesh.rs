//! The connection layer, which keeps a libp2p host connected to all its peers. Both running nodes and key ceremonies use it.

mod announcing;
mod batched;
mod carrying;
mod dialling;
mod driver;
mod identifying;
mod links;
mod members;
mod old_name;
mod pinging;
mod pings;
mod recovery_links;
mod relaying;
mod relays;
mod security;
mod sightings;
mod snapshots;
mod swarm;
mod transport;

use std::sync::Arc;

use futures::future::BoxFuture;
use libp2p::{Multiaddr, StreamProtocol};
use qbft::PeerIndex;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::driver::{Driver, HostSenders};
use crate::config::{HostConfig, OtherShares, Purpose, Software};
use crate::error::Error;
use crate::event::ConnectedPeers;
use crate::metrics::Metrics;
use crate::peer_map::{PeerMap, peer_id};
use crate::relay::Queries;
use crate::streams::{self, Control, Inbound};
use crate::subprotocol::{Carrier, Opening};

/// What the connection layer provides to a node or key ceremony: ways to open and accept streams, see which peers are connected, and
/// request dials.
pub(crate) struct Mesh {
    pub(crate) peer_map: Arc<PeerMap>,
    /// A handle for opening outbound streams to connected peers.
    pub(crate) control: Control,
    pub(crate) inbound: mpsc::Receiver<Inbound>,
    pub(crate) connected: watch::Receiver<ConnectedPeers>,
    /// Send a peer's index here to have that peer dialled soon. Requests are ignored if this `Mesh` borrows a running node's connections,
    /// because that node does the dialling.
    pub(crate) dial_requests: mpsc::Sender<PeerIndex>,
    /// Receives a peer's index whenever a connection reaches the wrong one of that operator's processes, which all have the same libp2p
    /// peer ID. For example, a key ceremony may reach the operator's running node instead of their key ceremony process.
    pub(crate) other_programs: mpsc::Receiver<PeerIndex>,
    /// The peers whose announced hash of the cluster's public key shares differs from this node's. Either they or this node have outdated
    /// shares, but the hash does not show which.
    pub(crate) other_shares: watch::Receiver<OtherShares>,
    /// The listen addresses, with the ports that were actually bound.
    pub(crate) listening: Vec<Multiaddr>,
    pub(crate) traffic: streams::Traffic,
    /// A handle that lets another task in this process, such as a key ceremony, run its own streams over these connections.
    pub(crate) carrier: Carrier,
}

/// The capacity of the channels to and from the task that drives the swarm.
///
/// If a channel is full, the sender waits, except that two kinds of message are dropped:
///
/// - dial requests;
/// - reports that a connection has reached the wrong one of a peer's programs (`Mesh::other_programs`). An operator's node and key ceremony
///   use the same peer ID, so a dial meant for the ceremony can reach the node.
const REQUESTS: usize = 16;

/// Keeps all peers connected until shutdown. Starts a new libp2p swarm, unless `host.subprotocol` supplies the connections of a node that
/// is already running in this process.
///
/// The future is boxed so that libp2p's swarm is compiled only here, and not in every crate that polls it.
#[inline(never)]
pub(crate) fn start<'a>(
    host: &'a HostConfig,
    software: Software<'a>,
    protocols: Vec<StreamProtocol>,
    metrics: &'a Metrics,
    tasks: (&'a TaskTracker, &'a CancellationToken),
) -> BoxFuture<'a, Result<Mesh, Error>> {
    Box::pin(connect_or_share(host, software, protocols, metrics, tasks))
}

async fn connect_or_share(
    host: &HostConfig,
    software: Software<'_>,
    protocols: Vec<StreamProtocol>,
    metrics: &Metrics,
    (tasks, shutdown): (&TaskTracker, &CancellationToken),
) -> Result<Mesh, Error> {
    host.limits.check()?;
    let peer_map = Arc::new(PeerMap::new(host)?);
    metrics.init_peers(&peer_map);
    let Some(subprotocol) = &host.subprotocol else {
        return connect((host, peer_map), software, protocols, metrics, (tasks, shutdown)).await;
    };
    subprotocol.check()?;
    match &subprotocol.carrier {
        Some(carrier) => {
            open_subprotocol((host, peer_map), &subprotocol.name, carrier.clone(), protocols, shutdown).await
        }
        None => {
            let purpose = if software.purpose == Purpose::Visit { Purpose::Visit } else { Purpose::Guest };
            let software = Software { purpose, ..software };
            let own = connect((host, peer_map), software, Vec::new(), metrics, (tasks, shutdown)).await?;
            let subprotocol =
                open_subprotocol((host, own.peer_map), &subprotocol.name, own.carrier, protocols, shutdown)
                    .await?;
            Ok(Mesh { dial_requests: own.dial_requests, other_programs: own.other_programs, ..subprotocol })
        }
    }
}

async fn open_subprotocol(
    (host, peer_map): (&HostConfig, Arc<PeerMap>),
    name: &str,
    carrier: Carrier,
    protocols: Vec<StreamProtocol>,
    shutdown: &CancellationToken,
) -> Result<Mesh, Error> {
    if peer_map.id(host.me) != Some(carrier.id) {
        return Err(Error::ForeignKey(host.me));
    }
    let others = host.peers.iter().filter(|peer| peer.index != host.me);
    let peers = others.map(|peer| (peer_id(&peer.public_key), (peer.index, peer.addresses.clone())));
    let (reported, connected) = watch::channel(ConnectedPeers::new());
    let shutdown = shutdown.clone();
    let has_recovery_links = carrier.has_recovery_links;
    let subprotocol = Opening {
        name: name.to_owned(),
        protocols,
        peers: peers.collect(),
        has_recovery_links,
        connected: reported,
        shutdown,
    };
    let control =
        carrier.control.in_subprotocol(name, subprotocol.peers.keys().copied(), host.limits.send_deadline);
    Ok(Mesh {
        peer_map,
        control: control.with_recovery_links(has_recovery_links),
        inbound: carrier.open(subprotocol).await?,
        connected,
        dial_requests: mpsc::channel(1).0,
        other_programs: mpsc::channel(1).1,
        other_shares: watch::channel(OtherShares::default()).1,
        listening: carrier.listening(),
        traffic: streams::Traffic::default(),
        carrier,
    })
}

/// Starts libp2p on the listen addresses in `host`, and spawns a task that dials all peers. Returns a handle to this network, without
/// waiting for any peer to connect.
async fn connect(
    (host, peer_map): (&HostConfig, Arc<PeerMap>),
    software: Software<'_>,
    protocols: Vec<StreamProtocol>,
    metrics: &Metrics,
    (tasks, shutdown): (&TaskTracker, &CancellationToken),
) -> Result<Mesh, Error> {
    let others: Vec<_> = peer_map.others().filter_map(|peer| peer_map.id(peer)).collect();
    let (behaviour, control, inbound) = streams::Behaviour::new(protocols, &others, host.limits);
    let traffic = behaviour.traffic.clone();
    let started = swarm::start((host, software), &others, behaviour, metrics).await?;
    let listening = started.listening.clone();
    let (dial_requests, dials) = mpsc::channel(REQUESTS);
    let (requests, subprotocols) = mpsc::channel(REQUESTS);
    let id = *started.swarm.local_peer_id();
    let visitors = started.swarm.behaviour().gate.visitors.clone();
    let carrier = Carrier {
        id,
        visitors,
        listening: listening.clone(),
        control: control.clone(),
        requests,
        has_recovery_links: false,
    };
    let (found, other_programs) = mpsc::channel(REQUESTS);
    let to_host = HostSenders {
        connected: watch::Sender::default(),
        other_programs: found,
        other_shares: watch::Sender::default(),
    };
    let connected = to_host.connected.subscribe();
    let other_shares = to_host.other_shares.subscribe();
    let queries = Queries::start(&host.relays, tasks, shutdown);
    let queries = queries.map_err(|error| Error::Transport(error.to_string()))?;
    let driver = Driver::new(
        started,
        (host, software.purpose),
        Arc::clone(&peer_map),
        to_host,
        (dials, subprotocols, queries),
        metrics.clone(),
    );
    tasks.spawn(driver.run(shutdown.clone()));
    Ok(Mesh {
        traffic,
        peer_map,
        control,
        inbound,
        connected,
        dial_requests,
        other_programs,
        other_shares,
        listening,
        carrier,
    })
}
