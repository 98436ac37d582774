//! This node's libp2p host for a key ceremony. Starts the tasks that communicate with the other operators, and returns a handle to them.

use std::sync::Arc;
use std::time::Duration;

use dkg::Output;
use eth::SignedValidatorRegistration;
use libp2p::Multiaddr;
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use qbft::PeerIndex;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use wire::ceremony::Codec;

use super::endorsement_requests::EndorsementRequests;
use super::inbox::Inbox;
use super::peer_table::{PeerTable, forward_events};
use super::receive::{self, CeremonyReceiver, protocols};
use super::registrations::RegistrationExchange;
use super::send::{self, CeremonySender};
use super::sync::{self, LocalStatus, ReportHeader, SyncClient, SyncServer};
use super::{Config, Event};
use crate::config::{NodeInfo, Purpose, Software};
use crate::error::Error;
use crate::event::ConnectedPeers;
use crate::frame::Budget;
use crate::mesh::{self, Mesh};
use crate::metrics::Metrics;
use crate::peer_map::{PeerMap, key_pair, public_key};
use crate::protocol::peer_info::LocalPeerInfo;
use crate::rate_limit::RateLimiters;
use crate::streams::{self, Control, Inbound};

/// A handle to a ceremony's running network. Clones share the network, which stops on [`Host::leave`] or when the last clone is dropped.
#[derive(Clone)]
pub struct Host(Arc<Shared>);

struct Shared {
    peer_map: Arc<PeerMap>,
    codec: Codec,
    listening: Vec<Multiaddr>,
    status: watch::Sender<LocalStatus>,
    peers: PeerTable,
    sender: CeremonySender,
    endorsement_requests: Arc<EndorsementRequests>,
    registrations: Arc<RegistrationExchange>,
    tasks: TaskTracker,
    shutdown: CancellationToken,
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

/// The capacity, in events, of the channel from the network tasks to the code that runs the key ceremony. While it is full, received
/// messages wait in a separate queue (`Inbox`), which drops those that a newer message supersedes.
const EVENTS: usize = 64;
/// Maximum backoff before redialling a disconnected peer. It is short because the operators are waiting for the ceremony.
const REDIAL_CAP: Duration = Duration::from_secs(1);

impl Host {
    /// Starts listening and dialling the peers. Returns the host and a receiver for its events.
    ///
    /// # Errors
    /// Fails if the peers, the key or the limits are inconsistent, or if listening on an address fails. An unreachable peer is not an
    /// error; it is redialled until it connects.
    pub async fn start(mut config: Config) -> Result<(Host, mpsc::Receiver<Event>), Error> {
        let shutdown = CancellationToken::new();
        let tasks = TaskTracker::new();
        // A ceremony takes a minute, so its metrics are not exported.
        let metrics = Metrics::register(&mut Registry::default());
        config.host.limits.redial_cap = config.host.limits.redial_cap.min(REDIAL_CAP);
        let software = Software { version: env!("CARGO_PKG_VERSION"), purpose: Purpose::Ceremony };
        let protocols = protocols(config.charon_version);
        let mesh = mesh::start(&config.host, software, protocols, &metrics, (&tasks, &shutdown)).await?;
        let Mesh { peer_map, control, inbound, connected, listening, other_programs, .. } = mesh;

        let peers = PeerTable::new(&peer_map);
        let status = watch::Sender::new(LocalStatus::default());
        let inbox = Arc::default();
        let endorsement_requests = Arc::default();
        let registrations = Arc::new(RegistrationExchange {
            peer_map: Arc::clone(&peer_map),
            control: control.clone(),
            peers: peers.clone(),
            offered: watch::Sender::new(None),
        });
        let context = TaskContext {
            config,
            peer_map,
            control,
            connected,
            peers,
            status,
            inbox,
            endorsement_requests,
            registrations,
            tasks,
            shutdown,
        };
        context.report();
        context.report_other_programs(other_programs);
        context.receive(inbound);
        let node = context.forward_events();
        context.tasks.close();
        let codec = context.config.codec();
        let sender = context.sender();
        let TaskContext {
            peer_map, peers, status, endorsement_requests, registrations, tasks, shutdown, ..
        } = context;
        let shared = Shared {
            peer_map,
            codec,
            listening,
            status,
            peers,
            sender,
            endorsement_requests,
            registrations,
            tasks,
            shutdown,
        };
        Ok((Host(Arc::new(shared)), node))
    }

    /// Returns the listen addresses, with the ports that were actually bound.
    pub fn listening(&self) -> &[Multiaddr] {
        &self.0.listening
    }

    /// Returns a peer's name for logs, which is the same on every node. Empty if no participant has this index.
    pub fn peer_name(&self, peer: PeerIndex) -> &str {
        self.0.peer_map.name(peer)
    }

    pub fn codec(&self) -> &Codec {
        &self.0.codec
    }

    /// Sends an output of the key ceremony's state machine, such as a message or its current step, to the peers that it is meant for.
    /// Outputs that are not for peers are ignored.
    ///
    /// A message is retried until the peer reads it or disconnects. When the peer reconnects, the state machine outputs the message again.
    pub fn send(&self, output: &Output) {
        match output {
            Output::Step(step) => self.0.status.send_modify(|status| status.step = *step),
            Output::Endorse { request_id, signature } => {
                self.0.endorsement_requests.respond(*request_id, *signature)
            }
            output => {
                if let Some(outgoing) = self.0.codec.outgoing(output) {
                    self.0.sender.send(outgoing);
                }
            }
        }
    }

    /// Sets the builder registrations that this node serves to the key ceremony's other participants: those that have replaced the ones in
    /// the cluster lock, as after a fee recipient change. A peer's request for them waits until this method is called.
    pub fn offer_registrations(&self, registrations: &[SignedValidatorRegistration]) {
        self.0.registrations.offer(registrations);
    }

    /// Requests the builder registrations that a peer uses instead of those in the cluster lock, as after a fee recipient change. Does not
    /// verify them. Returns `None` if the peer has more than `most` registrations, times out, or does not support this protocol.
    pub async fn registrations_of(
        &self,
        peer: PeerIndex,
        most: usize,
    ) -> Option<Vec<SignedValidatorRegistration>> {
        self.0.registrations.request(peer, most).await
    }

    /// Aborts the key ceremony for all operators. Peers report their progress to this node periodically, and from now on each such report
    /// gets the error `why` in response.
    pub fn give_up(&self, why: &str) {
        let why = if why.is_empty() { "the key ceremony was aborted" } else { why };
        self.0.status.send_modify(|status| status.abort_reason = Some(why.to_owned()));
    }

    /// Leaves the ceremony and shuts down the host.
    ///
    /// First tells the peers that this node is leaving, and waits up to `max_wait` for them to finish too. If this node has aborted the
    /// ceremony, it waits only until the peers know the reason.
    ///
    /// With a `max_wait` of zero, the peers are not told, as if the node had been killed. The peers then wait for this node to reconnect.
    pub async fn leave(&self, max_wait: Duration) {
        if !max_wait.is_zero() {
            self.wait_until_peers_leave(max_wait).await;
        }
        self.0.shutdown.cancel();
        self.0.tasks.wait().await;
    }

    async fn wait_until_peers_leave(&self, max_wait: Duration) {
        self.0.status.send_modify(|status| status.is_leaving = true);
        let has_failed = self.0.status.borrow().abort_reason.is_some();
        let mut peer_states = self.0.peers.watch();
        let parted = peer_states.wait_for(|all| all.values().all(|peer| peer.has_finished(has_failed)));
        // After the timeout the host shuts down anyway.
        let _ = timeout(max_wait, parted).await;
    }
}

struct TaskContext {
    config: Config,
    peer_map: Arc<PeerMap>,
    control: Control,
    connected: watch::Receiver<ConnectedPeers>,
    peers: PeerTable,
    status: watch::Sender<LocalStatus>,
    inbox: Arc<Inbox>,
    endorsement_requests: Arc<EndorsementRequests>,
    registrations: Arc<RegistrationExchange>,
    tasks: TaskTracker,
    shutdown: CancellationToken,
}

impl TaskContext {
    /// Spawns one task per peer that regularly reports this node's current ceremony step to that peer.
    fn report(&self) {
        let signature = key_pair(&self.config.host.key).sign(&self.config.definition_hash);
        let header = ReportHeader {
            signature: signature.expect("a node key signs everything"),
            version: self.config.charon_version.to_string(),
            nickname: self.config.nickname.clone(),
        };
        for peer in self.peer_map.others() {
            let client = SyncClient {
                peer,
                id: self.peer_map.id(peer).expect("every peer of the peer map has an identity"),
                header: header.clone(),
                control: self.control.clone(),
                connected: self.connected.clone(),
                status: self.status.subscribe(),
                peers: self.peers.clone(),
                shutdown: self.shutdown.clone(),
                reported: 0,
            };
            self.tasks.spawn(client.run());
        }
    }

    /// Spawns a task that marks each peer received from `other_programs` as not taking part in the key ceremony.
    ///
    /// An operator's regular node, which performs validator duties, has the same libp2p peer ID as the process that runs their key
    /// ceremony. `other_programs` yields a peer when a dial reached its regular node instead of that process.
    fn report_other_programs(&self, mut other_programs: mpsc::Receiver<PeerIndex>) {
        let peers = self.peers.clone();
        let shutdown = self.shutdown.clone();
        self.tasks.spawn(async move {
            while let Some(Some(peer)) = shutdown.run_until_cancelled(other_programs.recv()).await {
                peers.change(peer, |peer| peer.refuse(sync::NO_CEREMONY));
            }
        });
    }

    fn receive(&self, inbound: mpsc::Receiver<Inbound>) {
        let limits = self.config.host.limits;
        let budget = |peer| (peer, Budget::new(limits.bytes_per_peer));
        let object = NodeInfo { nickname: self.config.nickname.clone(), ..NodeInfo::default() };
        let receiver = Arc::new(CeremonyReceiver {
            peer_map: Arc::clone(&self.peer_map),
            charon_version: self.config.charon_version,
            frame_limit: limits.ceremony_frame,
            budgets: self.peer_map.others().map(budget).collect(),
            rates: RateLimiters::new(self.peer_map.others(), receive::PER_SECOND, receive::BURST),
            validator_rates: RateLimiters::new(
                self.peer_map.others(),
                limits.messages_per_second,
                limits.burst,
            ),
            sync_server: self.sync_server(),
            local_info: LocalPeerInfo::new(self.config.definition_hash, &object),
            peers: self.peers.clone(),
            inbox: Arc::clone(&self.inbox),
            endorsement_requests: Arc::clone(&self.endorsement_requests),
            registrations: Arc::clone(&self.registrations),
        });
        let serve = move |inbound| {
            let receiver = Arc::clone(&receiver);
            async move { receiver.serve(inbound).await }
        };
        self.tasks.spawn(streams::serve(inbound, self.shutdown.clone(), serve));
    }

    fn sync_server(&self) -> SyncServer {
        let keys = self.config.host.peers.iter().map(|peer| (peer.index, public_key(&peer.public_key)));
        SyncServer {
            definition_hash: self.config.definition_hash,
            charon_version: self.config.charon_version,
            keys: keys.collect(),
            status: self.status.subscribe(),
            peers: self.peers.clone(),
            rates: RateLimiters::new(self.peer_map.others(), sync::PER_SECOND, sync::BURST),
        }
    }

    fn forward_events(&self) -> mpsc::Receiver<Event> {
        let (events, node) = mpsc::channel(EVENTS);
        let reporting = forward_events(self.peers.clone(), Arc::clone(&self.inbox), events);
        let shutdown = self.shutdown.clone();
        self.tasks.spawn(async move { shutdown.run_until_cancelled(reporting).await });
        node
    }

    fn sender(&self) -> CeremonySender {
        CeremonySender::new(send::Shared {
            peer_map: Arc::clone(&self.peer_map),
            charon_version: self.config.charon_version,
            control: self.control.clone(),
            peers: self.peers.clone(),
            inbox: Arc::clone(&self.inbox),
            tasks: self.tasks.clone(),
            shutdown: self.shutdown.clone(),
            runtime: Handle::current(),
            in_flight: Mutex::default(),
            slots: self.peer_map.others().map(|peer| (peer, send::slots())).collect(),
        })
    }
}
