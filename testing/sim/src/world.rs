//! A simulated cluster: engines with a simulated clock, network, beacon nodes, validator clients, ledgers and signatures. The
//! seed determines every random choice.
//!
//! ```text
//!   queue: (time, event) ──► Engine::step ──► outputs ──► new events ──► queue
//!                                               │
//!                                               └──► Checker: after every output
//! ```
//!
//! A test chooses settings, calls `run_until`, injects a fault, calls `run_until` again, and asserts what the nodes did.

pub mod aggregator;
pub mod beacon;
mod blocks;
mod brake;
pub mod chain;
pub mod client;
pub mod clock;
pub mod cryptography;
mod disk;
mod doppelganger;
mod endpoints;
pub mod fake;
mod fees;
pub mod gloas;
mod headers;
mod leaving;
pub mod lies;
mod links;
pub mod network;
mod observed;
mod observer;
mod on_chain;
mod outputs;
mod priorities;
mod queue;
mod requests;
mod rollback;
mod settings;
mod shorthand;
mod stage;
mod stepping;
mod traces;
mod transient_faults;
mod uplink;
mod wall_time;

use std::collections::{BTreeMap, VecDeque};

use duty::{
    Assignment, Config, ConsensusMessage, ConsensusRules, Duty, Engine, EngineEvent, Input, Output,
    PartialSet, PeerMemory, PeerWatermarks, Publication, Reason, RequestId, Time, To, WatermarkQueryId,
};
use eth::{Address, Epoch, Fork, Genesis, Preset, Root, SignedProposal, Slot, Spec, Version};
use qbft::{Kind, PeerIndex};
use slashing::{Ledger, MemoryStore};

use self::aggregator::Memory;
use self::beacon::Beacon;
use self::blocks::Blocks;
use self::chain::Chain;
use self::client::{Client, ClientAction};
use self::clock::Clock;
use self::cryptography::Cryptography;
use self::fake::{Random, keys};
use self::fees::FeeChange;
use self::lies::Lie;
use self::network::{Network, Packet};
use self::queue::Queue;
use self::uplink::Uplinks;
use crate::byzantine::Program;
use crate::checker::{Checker, Violation};
use crate::cost::Meter;
use crate::coverage::WorldCoverage;
use crate::log::Log;
use crate::routine_fault::RoutineFault;

pub use self::brake::BrakeState;
pub use self::disk::Disk;
pub use self::doppelganger::{Markers, SplitKeys};
pub use self::endpoints::{EndpointFault, Endpoints};
pub use self::observer::Observer;
pub use self::on_chain::OnChain;
pub use self::rollback::{RollbackCheck, watermarks};
pub use self::settings::{BeaconSetup, Settings};
pub use self::shorthand::{attesting, from_signer, head_event, head_slot, index, leader, of_kind, proposing};
pub use self::stage::Stage;

pub struct World {
    pub settings: Settings,
    pub spec: Spec,
    pub now: Time,
    /// The nodes: one for each operator, then duplicates.
    pub nodes: Vec<Node>,
    pub chain: Chain,
    pub on_chain: OnChain,
    pub checks: Checker,
    pub log: Log,
    /// The traces for the proof, if they are kept.
    pub(crate) traces: Option<traces::Traces>,
    observer: Option<Box<dyn Observer>>,
    pub(crate) meter: Meter,
    /// The everyday problem of a node while no duty may be missed.
    pub(crate) routine_fault: Option<(RoutineFault, usize)>,
    pub(crate) reached: WorldCoverage,
    pub(crate) cryptography: Cryptography,
    pub(crate) random: Random,
    /// The stream for watching the beacon nodes, which leaves the other choices of a seed as they are.
    watch_random: Random,
    network: Network,
    /// None if messages take no time to send.
    uplinks: Option<Uplinks>,
    blocks: Blocks,
    queue: Queue,
    /// Empty between steps. Kept to reuse its memory.
    outputs: Vec<Output>,
    requests: u64,
    queries: u64,
    requesters: BTreeMap<WatermarkQueryId, usize>,
    /// The watermarks that each node knew as the last slots began, kept while a duplicate runs.
    earlier_watermarks: VecDeque<Vec<PeerWatermarks>>,
    fee_changes: Vec<FeeChange>,
}

/// A node with its beacon node, validator client and disk, and a record of what it did.
pub struct Node {
    /// The operator whose key it has. A duplicate has the same.
    pub peer: usize,
    /// The rules of its release. They change only while it is down.
    pub rules: ConsensusRules,
    /// None while the node is down.
    pub engine: Option<Engine>,
    pub clock: Clock,
    /// How far the machine's wall time is ahead of that clock, in nanoseconds.
    pub wall_ahead_ns: i64,
    /// When the node's clock has last caught up with wall time.
    clock_jumped_at: Option<Time>,
    compares_wall_time: bool,
    /// Its first beacon node.
    pub beacon: Beacon,
    pub endpoints: Endpoints,
    pub markers: Markers,
    pub searches: u64,
    pub brake: BrakeState,
    pub client: Client,
    pub memory: Memory,
    /// Whether the node announces to its peers that it accepts several contributions from one validator. `None` if it announces nothing.
    pub reads_plurals: Option<bool>,
    pub lie: Option<Lie>,
    /// The program of a liar. None for an honest node.
    pub program: Option<Box<dyn Program>>,
    pub stage: Stage,
    /// Outputs after which it crashes.
    pub crashes_after: Option<u32>,
    /// Its disk.
    pub disk: Disk,
    /// A backup of the disk.
    pub(crate) copy: Option<(MemoryStore, PeerMemory)>,
    pub rollback_check: RollbackCheck,
    /// Whether its worker threads lose their jobs.
    pub workers_are_lost: bool,
    pub fee_recipient: Address,
    /// The events that the node's engine has emitted, each with its time.
    pub events: Vec<(Time, EngineEvent)>,
    pub rejections: Vec<(Time, ClientAction, Reason)>,
    /// The node's responses to its validator client's submissions, with one result per item.
    pub received: Vec<(ClientAction, Vec<Result<(), Reason>>)>,
    /// The node's responses to queries about which validators aggregate.
    pub verdicts: Vec<(ClientAction, Vec<bool>)>,
    pub registrations: Vec<(Time, Epoch)>,
    pub subscriptions: Vec<eth::AttesterDuty>,
    pub fetches: Vec<(Time, Duty)>,
    /// The epochs whose duties it requested from its beacon node.
    pub resolves: Vec<(Time, Epoch)>,
    pub votes: Vec<(Duty, Kind)>,
    /// The other messages of the fast protocol that it sent, without its statuses and reports.
    pub messages: Vec<(To, duty::PeerMessage)>,
    /// The partial signatures that it sent.
    pub sent_partials: Vec<(To, PartialSet)>,
    pub blocks: Vec<SignedProposal>,
    fee_changes: Vec<FeeChange>,
    /// Until when its process is suspended. Its inputs wait until then.
    pub(crate) suspended_until: Time,
    /// What its clock showed at the last step of its engine. It may have jumped since.
    stepped_at: Time,
    ledger: Option<Ledger<MemoryStore>>,
    actions: BTreeMap<RequestId, (Time, ClientAction)>,
    own: VecDeque<ConsensusMessage>,
    restarts: u32,
    wake: Option<Time>,
}

enum Event {
    Slot(Slot),
    BlockArrives(usize, usize, Slot),
    /// The nodes look on the chain for a block that they have not published themselves.
    SearchBlock(Slot),
    ReadBlock(Slot),
    Wake(usize),
    CompareWallTime(usize),
    /// Restarts a node that requested a restart, unless it has crashed since.
    Restart {
        node: usize,
        restarts: u32,
    },
    Connect(usize, usize),
    /// An input for an engine, unless the node crashes before.
    Input {
        node: usize,
        restarts: u32,
        input: Box<Input>,
    },
    LiarReceives {
        node: usize,
        from: usize,
        packet: Box<Packet>,
    },
    /// The node publishes again after a failure.
    PublishAgain {
        node: usize,
        restarts: u32,
        duty: Duty,
        assignments: Vec<Assignment>,
        what: Box<Publication>,
    },
    Query {
        node: usize,
        what: ClientAction,
    },
    Submit {
        node: usize,
        what: ClientAction,
        submission: Box<duty::Submission>,
    },
}

impl World {
    /// A cluster without faults, half a second before genesis.
    pub fn new(settings: Settings) -> World {
        World::with_observer(settings, None)
    }

    /// The same cluster, whose engines an observer may watch from their first step on.
    pub fn with_observer(settings: Settings, observer: Option<Box<dyn Observer>>) -> World {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root([7; 32]),
            genesis_fork_version: Version([0, 0, 0, 1]),
        };
        let mut spec = settings.forks.apply(Spec::local(Preset::Minimal, genesis, 12_000, Fork::Heze));
        spec.slots_per_epoch = settings.slots_per_epoch;
        let cryptography = match settings.has_real_signatures {
            true => Cryptography::real(settings.seed, settings.validators, settings.nodes),
            false => Cryptography::Simulated,
        };
        let mut world = World {
            random: Random::new(settings.seed ^ settings.paired.unwrap_or_default() << 48),
            watch_random: Random::new(settings.seed ^ 0x0bea_c025),
            chain: Chain::new(spec.clone(), &settings, cryptography.clone()),
            on_chain: OnChain::new(),
            checks: Checker::new(settings.nodes, cryptography.clone()),
            cryptography,
            log: Log::default(),
            traces: None,
            observer,
            meter: Meter::default(),
            routine_fault: None,
            earlier_watermarks: VecDeque::new(),
            fee_changes: Vec::new(),
            reached: WorldCoverage::default(),
            network: Network::default(),
            uplinks: settings.uplink_mbit.map(|rate| Uplinks::new(rate, &spec, settings.validators)),
            now: Time(-500_000_000),
            nodes: Vec::new(),
            blocks: Blocks::default(),
            queue: Queue::default(),
            outputs: Vec::new(),
            requests: 0,
            queries: 0,
            requesters: BTreeMap::new(),
            spec,
            settings,
        };
        for peer in 0..world.settings.nodes {
            world.nodes.push(Node::new(peer, &world.spec, &world.settings));
        }
        world.schedule(Time(0), Event::Slot(Slot(0)));
        for node in 0..world.settings.nodes {
            world.start(node);
        }
        world
    }

    /// Runs all events before `end`. Panics if an invariant breaks.
    pub fn run_until(&mut self, end: Time) {
        if let Err(violation) = self.try_run_until(end) {
            panic!("seed {}: {violation}", self.settings.seed);
        }
    }

    /// Runs all events before `end`, or up to the first broken invariant.
    ///
    /// # Errors
    /// [`Violation`]: the broken invariant.
    pub fn try_run_until(&mut self, end: Time) -> Result<(), Violation> {
        while let Some((at, event)) = self.queue.next() {
            if at >= end {
                self.schedule(at, event);
                break;
            }
            self.now = self.now.max(at);
            self.handle(event);
            if let Some(violation) = self.checks.violation() {
                return Err(violation.clone());
            }
        }
        self.now = self.now.max(end);
        Ok(())
    }

    pub fn run_until_slot(&mut self, slot: u64) {
        self.run_until(self.at(slot, 0));
    }

    /// The time so many milliseconds after the slot starts.
    pub fn at(&self, slot: u64, milliseconds: i64) -> Time {
        Time(self.spec.slot_start_ns(Slot(slot))).plus_ms(milliseconds)
    }

    pub fn inject(&mut self, node: usize, input: Input) {
        self.step(node, input);
    }

    /// Stops the node. It keeps only its disk.
    pub fn crash(&mut self, node: usize) {
        let it = &mut self.nodes[node];
        it.engine = None;
        it.restarts += 1;
        it.wake = None;
        it.stage = Stage::Down;
        it.crashes_after = None;
        it.actions.clear();
        it.own.clear();
        it.suspended_until = Time(i64::MIN);
        self.checks.crashed(node);
        self.lose_power(node);
        self.note_failure(node);
        let peer = self.peer(node);
        // Where a second process has the same key, the peer is still connected.
        let is_left = |(at, it): (usize, &Node)| at != node && it.engine.is_some() && self.peer(at) == peer;
        if self.nodes.iter().enumerate().any(is_left) {
            return;
        }
        for other in self.peers_of(node) {
            self.input_in(other, 10, Input::Disconnected(peer));
        }
    }

    pub fn start(&mut self, node: usize) {
        let validator = self.nodes[node].validator();
        let config = Config {
            spec: self.spec.clone(),
            me: self.peer(node),
            peers: self.settings.nodes,
            threshold: self.settings.threshold(),
            beacon_nodes: self.nodes[node].endpoints.start(),
            rules: self.nodes[node].rules,
            validators: keys(self.settings.validators).map(|key| (key, validator.clone())).collect(),
            takes_builders: self.settings.takes_builders,
            min_bid_gwei: self.settings.min_bid_gwei,
            builders: Default::default(),
            nonce: self.nodes[node].nonce(node),
        };
        let checks_gaps = self.watches_chain(node);
        let it = &mut self.nodes[node];
        let start = duty::StartState {
            trusts_ledger: it.rollback_check.trusts_ledger,
            checks_gaps,
            last_attested: it.ledger.as_ref().and_then(Ledger::last_attested),
            peer_memory: Some(it.rollback_check.memory.clone()),
            ..it.markers.start_state(self.settings.split_keys)
        };
        it.clock.ahead_ns += std::mem::take(&mut it.wall_ahead_ns);
        it.engine = Some(Engine::new(config, &start, it.clock.local(self.now)));
        it.stage = Stage::Idle;
        if let Some(observer) = &mut self.observer {
            observer.started(node, index(it.peer), it.clock.local(self.now));
        }
        self.trace_start(node);
        self.step(node, Input::Tick);
        if self.settings.gathers_proofs {
            self.step(node, Input::GathersProofs(true));
        }
        self.read_brake(node);
        self.name_clients(node);
        self.learn_fee_changes(node);
        self.send_recipient_to_beacon(node);
        for peer in self.peers_of(node) {
            self.connect(node, peer);
        }
        if self.now.0 >= 0 {
            self.client_begins_slot(node, self.slot());
        }
    }

    pub fn slot(&self) -> Slot {
        self.spec.slot_at_ns(self.now.0)
    }

    pub fn chain_of(&self, node: usize) -> Chain {
        self.chain.seen_by(self.nodes[node].best_beacon())
    }

    pub fn peer(&self, node: usize) -> PeerIndex {
        index(self.nodes[node].peer)
    }

    pub(crate) fn peers_of(&self, node: usize) -> Vec<usize> {
        let peer = self.nodes[node].peer;
        (0..self.nodes.len()).filter(|other| self.nodes[*other].peer != peer).collect()
    }

    /// Whether the node runs no program of a liar.
    pub(crate) fn is_honest(&self, node: usize) -> bool {
        self.nodes[node].program.is_none()
    }

    fn schedule(&mut self, at: Time, event: Event) {
        self.queue.plan(at, event);
    }

    fn input_in(&mut self, node: usize, milliseconds: i64, input: Input) {
        let restarts = self.nodes[node].restarts;
        let event = Event::Input { node, restarts, input: Box::new(input) };
        self.schedule(self.now.plus_ms(milliseconds), event);
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Slot(slot) => self.slot_begins(slot),
            Event::BlockArrives(node, position, slot) => self.block_arrives(node, position, slot),
            Event::SearchBlock(slot) => self.search_block(slot),
            Event::ReadBlock(slot) => self.read_block(slot),
            Event::Wake(node) if self.nodes[node].wake == Some(self.now) => self.step(node, Input::Tick),
            Event::Wake(_) => {}
            Event::CompareWallTime(node) => self.compare_wall_time(node),
            Event::Restart { node, restarts } if self.nodes[node].restarts == restarts => {
                self.crash(node);
                self.start(node);
            }
            Event::Restart { .. } => {}
            Event::Connect(a, b) => self.connect_now(a, b),
            Event::LiarReceives { node, from, packet } => self.liar_receives(node, from, &packet),
            Event::Input { node, restarts, input } => {
                if self.nodes[node].restarts == restarts {
                    self.step(node, *input);
                }
            }
            Event::PublishAgain { node, restarts, duty, assignments, what } => {
                if self.nodes[node].restarts == restarts {
                    self.publish(node, duty, assignments, *what);
                }
            }
            Event::Query { node, what } if self.client_requests_aggregate(node, what) => {
                self.query(node, what)
            }
            Event::Query { .. } => {}
            Event::Submit { node, what, submission } => self.submit(node, what, *submission),
        }
    }

    fn slot_begins(&mut self, slot: Slot) {
        self.checks.slot_begins(slot.0);
        self.keep_watermarks();
        self.chain_begins_slot(slot);
        for node in 0..self.nodes.len() {
            self.node_begins_slot(node);
            self.report_slashings(node);
            self.send_recipient_to_beacon(node);
            self.endpoints_begin_slot(node, slot);
            self.client_begins_slot(node, slot);
        }
        self.plan_to_search_block(slot);
        let next = Slot(slot.0 + 1);
        self.schedule(Time(self.spec.slot_start_ns(next)), Event::Slot(next));
    }

    fn plan_to_wake(&mut self, node: usize) {
        let it = &self.nodes[node];
        let Some(engine) = &it.engine else { return };
        let local = it.clock.local(self.now);
        let deadline = engine.deadline();
        // A clock that has just jumped forward has passed timers that the engine has not seen yet.
        if it.clock_jumped_at != Some(self.now) {
            self.checks.check_timer(node, deadline, local);
        }
        let wake = it.clock.truth(deadline).max(Time(self.now.0 + 1));
        if it.wake != Some(wake) {
            self.nodes[node].wake = Some(wake);
            self.schedule(wake, Event::Wake(node));
        }
    }
}

impl Node {
    fn new(peer: usize, spec: &Spec, settings: &Settings) -> Node {
        Node {
            peer,
            rules: settings.rules_of(peer),
            engine: None,
            clock: Clock::default(),
            wall_ahead_ns: 0,
            clock_jumped_at: None,
            compares_wall_time: false,
            beacon: Beacon::default(),
            endpoints: Endpoints::new(settings.beacon_nodes_of(peer)),
            markers: Markers::new(settings.validators, settings.split_keys.is_some()),
            searches: 0,
            client: Client::Honest,
            memory: Memory::default(),
            reads_plurals: Some(true),
            lie: None,
            program: None,
            stage: Stage::Idle,
            crashes_after: None,
            disk: Disk::Good,
            copy: None,
            rollback_check: RollbackCheck::default(),
            workers_are_lost: false,
            fee_recipient: chain::FEE_RECIPIENT,
            events: Vec::new(),
            rejections: Vec::new(),
            received: Vec::new(),
            verdicts: Vec::new(),
            registrations: Vec::new(),
            subscriptions: Vec::new(),
            fetches: Vec::new(),
            resolves: Vec::new(),
            votes: Vec::new(),
            messages: Vec::new(),
            sent_partials: Vec::new(),
            blocks: Vec::new(),
            brake: BrakeState::default(),
            fee_changes: Vec::new(),
            suspended_until: Time(i64::MIN),
            stepped_at: Time(0),
            ledger: Some(disk::empty(spec, settings.validators)),
            actions: BTreeMap::new(),
            own: VecDeque::new(),
            restarts: 0,
            wake: None,
        }
    }
}
