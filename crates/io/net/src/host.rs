//! A running node's libp2p host. It starts the network tasks, and gives the node a handle for sending messages to the other nodes of its
//! cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use duty::{ConsensusMessage, PartialSet, PeerMessage, Value, WatermarkQuery, WatermarkReply};
use eth::{SignedValidatorRegistration, Slot};
use libp2p::Multiaddr;
use prometheus_client::registry::Registry;
use qbft::PeerIndex;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use wire::charon::Codec;
use wire::phalanx;

use crate::class::Class;
use crate::config::{Config, OtherShares, Purpose, Software};
use crate::decode::Decoder;
use crate::error::Error;
use crate::event::{ConnectedPeers, Event, EventQueues};
use crate::frame::Frame;
use crate::limits::Limits;
use crate::mesh::{self, Mesh};
use crate::metrics::{Metrics, PeerReading};
use crate::outbox::{Outbox, QueuedMessage};
use crate::outgoing::{Content, Outgoing};
use crate::peer_map::{PeerMap, require_order};
use crate::protocol::one_way::is_among_phalanx;
use crate::protocol::peer_info::{LocalPeerInfo, PeerInfoClient};
use crate::protocol::priorities::Exchange;
use crate::protocol::request::Requester;
use crate::protocol::watermarks::{WatermarkClient, WatermarkQueryError};
use crate::receive::MessageReceiver;
use crate::send::PeerSender;
use crate::streams::Control;
use crate::subprotocol::Carrier;
use crate::ticket_lock::TicketLock;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum To {
    /// Every peer but ourselves.
    All,
    Peer(PeerIndex),
}

/// A handle to a cluster's running network. Clones share the network, which stops on [`Host::shutdown`] or when the last clone is dropped.
#[derive(Clone)]
pub struct Host(Arc<Shared>);

struct Shared {
    peer_map: Arc<PeerMap>,
    codec: Arc<Codec>,
    outboxes: BTreeMap<(PeerIndex, Class), Arc<Outbox>>,
    watermark_clients: BTreeMap<PeerIndex, WatermarkClient>,
    priorities: Arc<Exchange>,
    /// One request client per peer, for fetching the versions, protocols and block types that the peer prefers (Charon's priority
    /// protocol).
    priority_clients: BTreeMap<PeerIndex, Requester>,
    connected: watch::Receiver<ConnectedPeers>,
    other_shares: watch::Receiver<OtherShares>,
    carrier: Carrier,
    traffic: crate::streams::Traffic,
    local_info: LocalPeerInfo,
    refresh_peer_info: Arc<Notify>,
    metrics: Metrics,
    tasks: TaskTracker,
    shutdown: CancellationToken,
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

/// The capacity, in events, of the channel that carries network events from all per-peer queues to the node's main loop.
const EVENTS: usize = 16;

impl Host {
    /// Starts listening and dialling the peers. Returns the host and a receiver for its events.
    ///
    /// # Errors
    /// Fails if the peers, the key or the limits are inconsistent, or if listening on an address fails. An unreachable peer is not an
    /// error; it is redialled until it connects.
    pub async fn start(
        mut config: Config,
        registry: &mut Registry,
    ) -> Result<(Host, mpsc::Receiver<Event>), Error> {
        require_order(&config.host.peers)?;
        let metrics = Metrics::register(registry);
        let shutdown = CancellationToken::new();
        let tasks = TaskTracker::new();
        let protocols = Class::protocols();
        let software =
            Software { version: &config.about.version, purpose: Purpose::Cluster(config.key_shares) };
        let mesh = mesh::start(&config.host, software, protocols, &metrics, (&tasks, &shutdown)).await?;
        let Mesh {
            peer_map, control, inbound, connected, dial_requests, other_shares, carrier, traffic, ..
        } = mesh;

        let (event_queues, event_reader) = EventQueues::new(&peer_map, config.host.limits.inbox_messages);
        let (events, node) = mpsc::channel(EVENTS);
        tasks.spawn(event_reader.forward(connected.clone(), events, shutdown.clone()));

        let context = TaskContext {
            codec: codec(&mut config),
            local_info: LocalPeerInfo::new(config.lock_hash, &config.about),
            priorities: Arc::new(Exchange::new(config.host.key.clone(), config.about.builder_api)),
            limits: config.host.limits,
            peer_map,
            control,
            connected,
            dial_requests,
            metrics,
            shutdown,
            event_queues,
            refresh_peer_info: Arc::default(),
        };
        context.local_info.update(|info| info.last_fork_epoch = Some(config.spec.last_fork_epoch().0));
        context.peer_map.set_nickname(config.host.me, &config.about.nickname);
        context.local_info.show(context.peer_map.name(config.host.me), &context.metrics);
        tasks.spawn(context.receiver().run(inbound, context.shutdown.clone()));
        let outboxes = context.start(&tasks);
        let watermark_clients = context.watermark_clients();
        let priority_client = |peer| (peer, context.requester(peer, Class::Priorities));
        let priority_clients = context.peer_map.others().map(priority_client).collect();
        tasks.close();
        let TaskContext {
            peer_map,
            codec,
            priorities,
            connected,
            local_info,
            refresh_peer_info,
            metrics,
            shutdown,
            ..
        } = context;
        let shared = Shared {
            peer_map,
            codec,
            outboxes,
            watermark_clients,
            priorities,
            priority_clients,
            connected,
            other_shares,
            carrier,
            traffic,
            local_info,
            refresh_peer_info,
            metrics,
            tasks,
            shutdown,
        };
        Ok((Host(Arc::new(shared)), node))
    }

    /// Queues a consensus message, which is retried until `expires`. `message.message` must be signed, see [`wire::charon::sign`].
    ///
    /// The message refers to a proposed value by hash, and so do the earlier QBFT messages that justify it. Which of these values are
    /// attached in full depends on the recipient's wire format:
    ///
    /// - Charon's format: all of them. The recipient is skipped if [`wire::charon::can_encode`] is false.
    /// - Phalanx's own format (the fast protocol): only the message's own value, and only if `sends_value` is set.
    pub fn send_consensus(&self, to: To, message: &ConsensusMessage, sends_value: bool, expires: Instant) {
        let vote = Content::Vote { message: message.clone(), sends_value };
        self.send(Class::Consensus, self.recipients(to), vote, expires);
    }

    /// Queues a message, and retries it until `expires`. Charon's protocol has no equivalent of a `PeerMessage`, so recipients that use
    /// Charon's protocol instead of Phalanx's own are skipped.
    pub fn send_message(&self, to: To, message: &PeerMessage, expires: Instant) {
        if let PeerMessage::Status(status) = message {
            self.0.traffic.set_pausing(status.pause().is_some());
        }
        self.send(Class::Consensus, self.recipients(to), Content::Message(message.clone()), expires);
    }

    /// Queues this node's partial signatures for sending. They are retried until `expires`.
    pub fn send_partials(&self, to: To, set: &PartialSet, expires: Instant) {
        let partials = Content::Partials(set.clone(), Arc::clone(&self.0.codec));
        let reads = |peer: &PeerIndex| {
            !(is_among_phalanx(set.duty.kind) && self.0.peer_map.runs_other_program(*peer))
        };
        self.send(Class::Partials, self.recipients(to).filter(reads), partials, expires);
    }

    /// Queues fully signed builder registrations, and retries them until `expires`. Only Phalanx supports this protocol, so peers that run
    /// other software are skipped.
    pub fn send_registrations(
        &self,
        to: To,
        registrations: &[SignedValidatorRegistration],
        expires: Instant,
    ) {
        for some in registrations.chunks(phalanx::registrations::MAX_COUNT) {
            let to = self.recipients(to).filter(|peer| !self.0.peer_map.runs_other_program(*peer));
            let frame = Frame::new(&phalanx::registrations::encode(some));
            self.send(Class::Registrations, to, Content::Encoded(frame), expires);
        }
    }

    /// Queries a peer for what it has seen this node sign.
    ///
    /// # Errors
    /// The peer does not support the protocol, or does not respond.
    pub async fn query_watermarks(
        &self,
        peer: PeerIndex,
        query: &WatermarkQuery,
    ) -> Result<WatermarkReply, WatermarkQueryError> {
        let client = self.0.watermark_clients.get(&peer).ok_or(WatermarkQueryError::Failed)?;
        let session = self.0.connected.borrow().get(&peer).copied();
        let query = self.0.shutdown.run_until_cancelled(client.query(query, session));
        query.await.unwrap_or(Err(WatermarkQueryError::Failed))
    }

    /// Exchanges ranked lists of supported versions, protocols and proposal types (Charon's "priorities") with all peers. Returns a value
    /// to propose in consensus, with the options that at least `minimum` nodes listed. Only this node and the peers that respond within
    /// `timeout` count.
    ///
    /// Returns `None` if the lists are invalid, or on shutdown.
    pub async fn common_priorities(&self, slot: Slot, minimum: usize, timeout: Duration) -> Option<Value> {
        let Shared { priorities, priority_clients, codec, shutdown, .. } = &*self.0;
        let exchange = priorities.with(priority_clients, codec, slot, timeout);
        codec.common(shutdown.run_until_cancelled(exchange).await?, minimum)
    }

    /// Requests peer information from all connected peers now, instead of at the next interval.
    pub fn refresh_peer_info(&self) {
        self.0.refresh_peer_info.notify_waiters();
    }

    /// Sets whether this node tells its peers that it can perform the duties of all its validators. Pass `None` if that is unknown, and the
    /// peers are told neither yes nor no. Until the first call, the node reports false.
    pub fn set_able(&self, is_able: Option<bool>) {
        self.0.local_info.update(|info| info.is_able = is_able);
    }

    /// Sets whether this node can sign the next duty, and notifies the peers immediately of a change. The initial value is
    /// `Ability::Waits`: the node cannot sign yet, but needs no action from its operator.
    pub fn set_ability(&self, ability: wire::charon::Ability) {
        let previous = self.0.local_info.update(|info| info.ability.replace(ability));
        if previous != Some(ability) {
            self.refresh_peer_info();
        }
    }

    pub fn set_takes_builders(&self, takes_builders: bool) {
        self.0.local_info.update(|info| info.builder_api = takes_builders);
        self.0.local_info.show(self.0.peer_map.name(self.0.peer_map.me), &self.0.metrics);
        self.0.priorities.set_takes_builders(takes_builders);
    }

    pub fn set_backup(&self, has_backup: bool) {
        self.0.local_info.update(|info| info.has_backup = Some(has_backup));
    }

    /// Sets whether this node tells its peers that its key shares are being retired. Pass true once the slashing DB has recorded the last
    /// epoch in which these shares may sign, as it does when the keys are reshared.
    pub fn set_shares_expire(&self, has_promised: bool) {
        self.0.local_info.update(|info| info.has_promised = has_promised);
    }

    /// Sets the bitmask that tells peers which of this node's components are not known to be ready for the forks.
    ///
    /// Bits 0 to 4 mean "not ready" for a beacon node, the validator client, a remote signer, a builder and the execution client, in that
    /// order. Bits 16 to 20 mean "unknown" for the same components.
    pub fn set_fork_gaps(&self, bits: u32) {
        self.0.local_info.update(|info| info.fork_gaps = bits);
    }

    /// Tells the peers that the operator has dismissed a warning about a signing failure, with `phalanx status --dismiss`. The peers then
    /// treat the failure as repaired, and dismiss their own warnings about it.
    ///
    /// `slot` is the slot of the latest dismissed failure, or `None` if there is none.
    pub fn set_repaired_slot(&self, slot: Option<u64>) {
        self.0.local_info.update(|info| info.repaired_slot = slot);
    }

    /// Tells peers the hash of the new cluster lock that this node is waiting to adopt after a cluster change. Pass `None` if no new lock
    /// is pending.
    pub fn set_next_lock(&self, hash: Option<[u8; 32]>) {
        self.0.local_info.update(|info| info.next_lock_hash = Some(hash.map(Vec::from).unwrap_or_default()));
    }

    /// Tells peers which cluster nodes this node depends on as relays. `relays` has one entry for each peer that is reachable only through
    /// a single other node, and the entry names that node. For example, `[2, 2]` means that node 2 is the only route to two peers.
    pub fn set_sole_relays(&self, relays: impl Iterator<Item = PeerIndex>) {
        self.0.local_info.update(|info| info.sole_relays = relays.map(|relay| relay.0).collect());
    }

    /// The number of nodes in the cluster, including this one.
    pub fn nodes(&self) -> usize {
        self.0.peer_map.others().count() + 1
    }

    pub fn connected(&self) -> BTreeSet<PeerIndex> {
        self.0.connected.borrow().keys().copied().collect()
    }

    /// Returns a watch on the peers whose announced hash of the cluster's public key shares differs from this node's, for example after a
    /// resharing. The announcements are not verified.
    pub fn other_shares(&self) -> watch::Receiver<OtherShares> {
        self.0.other_shares.clone()
    }

    /// Returns a handle that lets another task in this process, such as a key ceremony, reuse this node's connections. Each task gets its
    /// own named group of streams, a [`Subprotocol`](crate::Subprotocol).
    pub fn carrier(&self) -> Carrier {
        self.0.carrier.clone()
    }

    /// Returns the ping and clock measurements of every other node, in operator order.
    pub fn peer_readings(&self) -> Vec<PeerReading> {
        self.0.peer_map.others().map(|peer| self.0.metrics.read(self.peer_name(peer))).collect()
    }

    /// Whether a peer has connected to this node's port from another network.
    pub fn is_reached_from_outside(&self) -> bool {
        self.0.metrics.reachability.get() == 1
    }

    /// Returns the listen addresses, with the ports that were actually bound.
    pub fn listening(&self) -> &[Multiaddr] {
        &self.0.carrier.listening
    }

    /// Returns a peer's name for metrics. Empty if the cluster has no such index.
    pub fn peer_name(&self, peer: PeerIndex) -> &str {
        self.0.peer_map.name(peer)
    }

    /// Returns a peer's label for the log: its operator number, its nickname and its name in metrics.
    pub fn operator(&self, peer: PeerIndex) -> String {
        self.0.peer_map.operator(peer)
    }

    pub fn roster(&self) -> cluster::Roster {
        self.0.peer_map.roster()
    }

    /// Returns the log label of the peer with this base58 libp2p peer ID, or `None` if it is not in the cluster.
    pub fn name_of_identity(&self, identity: &str) -> Option<String> {
        Some(self.operator(self.0.peer_map.index(&identity.parse().ok()?)?))
    }

    pub fn codec(&self) -> &Codec {
        &self.0.codec
    }

    /// Closes all connections and waits for all tasks to end. Queued messages are dropped.
    pub async fn shutdown(&self) {
        self.0.shutdown.cancel();
        self.0.tasks.wait().await;
    }

    fn recipients(&self, to: To) -> impl Iterator<Item = PeerIndex> {
        self.0.peer_map.others().filter(move |peer| to == To::All || to == To::Peer(*peer))
    }

    fn send(&self, class: Class, to: impl Iterator<Item = PeerIndex>, content: Content, expires: Instant) {
        let outgoing = Outgoing::new(content);
        let now = Instant::now();
        for peer in to {
            let Some(outbox) = self.0.outboxes.get(&(peer, class)) else { continue };
            let dropped = outbox.push(QueuedMessage { outgoing: outgoing.clone(), expires }, now);
            self.0.metrics.count_dropped(self.0.peer_map.name(peer), class, dropped);
        }
    }
}

fn codec(config: &mut Config) -> Arc<Codec> {
    let keys = config.host.peers.iter().map(|peer| peer.public_key).collect();
    let validators = std::mem::take(&mut config.validators);
    Arc::new(Codec::new(keys, Arc::clone(&config.spec)).with_validators(validators))
}

struct TaskContext {
    peer_map: Arc<PeerMap>,
    codec: Arc<Codec>,
    limits: Limits,
    control: Control,
    connected: watch::Receiver<ConnectedPeers>,
    dial_requests: mpsc::Sender<PeerIndex>,
    metrics: Metrics,
    shutdown: CancellationToken,
    event_queues: EventQueues,
    local_info: LocalPeerInfo,
    priorities: Arc<Exchange>,
    refresh_peer_info: Arc<Notify>,
}

impl TaskContext {
    fn receiver(&self) -> MessageReceiver {
        let decoder = Decoder::new(
            Arc::clone(&self.peer_map),
            &self.limits,
            Arc::clone(&self.codec),
            self.event_queues.clone(),
            self.metrics.clone(),
        );
        MessageReceiver::new(decoder, self.limits, self.local_info.clone(), Arc::clone(&self.priorities))
    }

    fn start(&self, tasks: &TaskTracker) -> BTreeMap<(PeerIndex, Class), Arc<Outbox>> {
        let mut outboxes = BTreeMap::new();
        for peer in self.peer_map.others() {
            for class in [Class::Consensus, Class::Partials, Class::Registrations] {
                let outbox = Arc::new(Outbox::new(self.limits.outbox_messages, self.limits.outbox_bytes));
                tasks.spawn(self.sender(peer, class, Arc::clone(&outbox)).run());
                outboxes.insert((peer, class), outbox);
            }
            tasks.spawn(self.peer_info_client(peer).run());
        }
        outboxes
    }

    fn watermark_clients(&self) -> BTreeMap<PeerIndex, WatermarkClient> {
        let client = |peer| (peer, WatermarkClient::new(self.requester(peer, Class::Watermarks)));
        self.peer_map.others().map(client).collect()
    }

    fn sender(&self, peer: PeerIndex, class: Class, outbox: Arc<Outbox>) -> PeerSender {
        PeerSender {
            peer,
            id: self.id(peer),
            name: self.peer_map.name(peer).to_owned(),
            class,
            limits: self.limits,
            outbox,
            write_order: TicketLock::new(),
            control: self.control.clone(),
            connected: self.connected.clone(),
            dial_requests: self.dial_requests.clone(),
            metrics: self.metrics.clone(),
            shutdown: self.shutdown.clone(),
        }
    }

    fn peer_info_client(&self, peer: PeerIndex) -> PeerInfoClient {
        PeerInfoClient {
            requester: self.requester(peer, Class::PeerInfo),
            peer_map: Arc::clone(&self.peer_map),
            local_info: self.local_info.clone(),
            connected: self.connected.clone(),
            refresh_peer_info: Arc::clone(&self.refresh_peer_info),
            shutdown: self.shutdown.clone(),
        }
    }

    fn requester(&self, peer: PeerIndex, class: Class) -> Requester {
        Requester {
            peer,
            id: self.id(peer),
            name: self.peer_map.name(peer).to_owned(),
            class,
            limits: self.limits,
            control: self.control.clone(),
            event_queues: self.event_queues.clone(),
            metrics: self.metrics.clone(),
        }
    }

    fn id(&self, peer: PeerIndex) -> libp2p::PeerId {
        self.peer_map.id(peer).expect("every peer of the peer map has an identity")
    }
}
