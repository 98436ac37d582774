//! The connections to all peers. The hosts of running clusters and of key ceremonies both use this module.

mod batched;
mod driver;
mod old_name;
mod relaying;
mod relays;
mod security;
mod swarm;

use std::sync::Arc;

use libp2p::{Multiaddr, StreamProtocol};
use qbft::PeerIndex;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::driver::Driver;
pub(crate) use self::swarm::listen;
use crate::config::{HostConfig, Software};
use crate::error::Error;
use crate::event::ConnectedPeers;
use crate::metrics::Metrics;
use crate::relay::Queries;
use crate::roster::Roster;
use crate::streams::{self, Control, Inbound};

/// A host's access to its connections.
pub(crate) struct Mesh {
    pub(crate) roster: Arc<Roster>,
    /// Opens streams.
    pub(crate) control: Control,
    /// Streams that peers open.
    pub(crate) inbound: mpsc::Receiver<Inbound>,
    pub(crate) connected: watch::Receiver<ConnectedPeers>,
    /// Requests to dial a peer soon.
    pub(crate) dial_requests: mpsc::Sender<PeerIndex>,
    /// Peers whose address led to another program of the same operator.
    pub(crate) other_programs: mpsc::Receiver<PeerIndex>,
    /// The addresses that are listened on, with their real ports.
    pub(crate) listening: Vec<Multiaddr>,
}

/// Pending dial requests. More of them add no information.
const DIAL_REQUESTS: usize = 16;

/// Listens, and keeps connections to all peers until the shutdown.
pub(crate) async fn start(
    host: &HostConfig,
    software: Software<'_>,
    protocols: Vec<StreamProtocol>,
    metrics: &Metrics,
    (tasks, shutdown): (&TaskTracker, &CancellationToken),
) -> Result<Mesh, Error> {
    host.limits.check()?;
    let roster = Arc::new(Roster::new(host)?);
    metrics.init_peers(&roster);
    let others: Vec<_> = roster.others().filter_map(|peer| roster.id(peer)).collect();
    let (behaviour, control, inbound) = streams::Behaviour::new(protocols, &others, host.limits);
    let started = swarm::start((host, software), &others, behaviour).await?;
    let listening = started.listening.clone();
    let (told, connected) = watch::channel(ConnectedPeers::new());
    let (dial_requests, requests) = mpsc::channel(DIAL_REQUESTS);
    let (found, other_programs) = mpsc::channel(DIAL_REQUESTS);
    let queries = Queries::start(&host.relays, tasks, shutdown);
    let queries = queries.map_err(|error| Error::Transport(error.to_string()))?;
    let driver = Driver::new(
        started,
        (host, software.purpose),
        Arc::clone(&roster),
        (told, found),
        (requests, queries),
        metrics.clone(),
    );
    tasks.spawn(driver.run(shutdown.clone()));
    Ok(Mesh { roster, control, inbound, connected, dial_requests, other_programs, listening })
}
