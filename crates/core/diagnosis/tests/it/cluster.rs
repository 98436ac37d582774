//! A simulated cluster whose nodes keep observations. The engines' inputs and outputs reach them through the product's own code. This file
//! plays the rest of a node: its pings, its exchange of reports and times with the peers, and its list of validators.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use diagnosis::attempts::Attempts;
use diagnosis::history::ChainValidator;
use diagnosis::observations::BeaconNode;
use diagnosis::samples::spec;
use diagnosis::status::{NodeStatus, Verdict};
use diagnosis::{Facts, Identity, Observations, diagnose, own_ability, review};
use duty::beacon_nodes::{Condition, Overview};
use duty::{ClockSample, DutyKind, Engine, EngineEvent, Input, Output, PeerMessage, Time};
use eth::{Slot, Spec};
use qbft::PeerIndex;
use sim::world::chain::validator_index;
use sim::world::fake::key;
use sim::world::{Observer, Settings, World};
use wire::charon::PeerInfo;

use crate::books::Books;
use crate::network::Network;

pub(crate) const EPOCH: u64 = 8;

/// A node measures its peers' clocks once a minute.
const SLOTS_BETWEEN_CLOCK_SAMPLES: u64 = 5;

const NICKNAMES: [&str; 7] = ["anna", "ben", "cleo", "dana", "emil", "fay", "gus"];

struct Process {
    me: PeerIndex,
    started: Time,
    observed: Observations,
    connected: BTreeSet<PeerIndex>,
    /// The number of messages received from each peer. They stand in for its ping responses.
    received: BTreeMap<PeerIndex, u64>,
    books: Option<Books>,
}

#[derive(Clone)]
struct Processes {
    by_node: Rc<RefCell<BTreeMap<usize, Process>>>,
    quorum: usize,
    /// Only a cluster with one validator has a network that pays it.
    network: Option<Rc<RefCell<Network>>>,
    spec: Spec,
}

impl Observer for Processes {
    fn started(&mut self, node: usize, me: PeerIndex, now: Time) {
        let mut observed = Observations::new(self.quorum - 1, now);
        observed.beacon_endpoints = ["http://first", "http://second"].map(String::from).into();
        observed.peer_names = peer_names(NICKNAMES.len());
        observed.expects_transactions = true;

        let mut books = None;
        if let Some(earlier) = self.by_node.borrow_mut().remove(&node) {
            let stored = serde_json::to_string(earlier.observed.attempts.all()).expect("JSON");
            observed.attempts =
                Attempts::restore(serde_json::from_str(&stored).expect("attempts"), Slot(u64::MAX));
            books = earlier.books;
        }
        if self.network.is_some() {
            let now_s = (now.0 / 1_000_000_000).unsigned_abs();
            books.get_or_insert_with(|| Books::new(&self.spec)).restart(&mut observed, now_s);
        }

        let process = Process {
            me,
            started: now,
            observed,
            connected: BTreeSet::new(),
            received: BTreeMap::new(),
            books,
        };
        self.by_node.borrow_mut().insert(node, process);
    }

    fn before_step(&mut self, node: usize, engine: &Engine, input: &Input, now: Time) {
        let mut processes = self.by_node.borrow_mut();
        let Process { observed, connected, received, books, .. } =
            processes.get_mut(&node).expect("it has started");
        if let Some(books) = books {
            books.journal.happened(input, self.spec.slot_at_ns(now.0), &self.spec);
        }
        observed.note_input(input, engine, now, &self.spec);
        if let Input::Message { from, message: PeerMessage::Status(status) } = input
            && status.is_leaving
        {
            observed.peers.note_shutdown(*from, now);
        }
        match input {
            Input::Connected(peer) => {
                connected.insert(*peer);
                observed.set_connected(connected.clone(), now);
            }
            Input::Disconnected(peer) => {
                connected.remove(peer);
                observed.set_connected(connected.clone(), now);
            }
            Input::Message { from, .. } | Input::Consensus { from, .. } => {
                *received.entry(*from).or_default() += 1
            }
            Input::Query { .. } | Input::Submit { .. } => observed.client_seen_at = now,
            _ => {}
        }
    }

    fn after_step(&mut self, node: usize, engine: &Engine, outputs: &[Output], now: Time) {
        let mut processes = self.by_node.borrow_mut();
        let Process { observed, me, books, .. } = processes.get_mut(&node).expect("it has started");
        for output in outputs {
            match output {
                Output::Event(event) => observed.note_event(event, *me, now, &self.spec),
                Output::Fetch { duty, source, .. } => observed.note_fetch(*duty, *source, now, &self.spec),
                Output::Publish { duty, what, .. } if let Some(network) = &self.network => {
                    network.borrow_mut().take(*duty, what, now, &self.spec)
                }
                Output::SendPartials { set, .. } => observed.note_own_partials(set, &self.spec),
                _ => {}
            }
            if let (Output::Event(event), Some(books)) = (output, &books) {
                books.journal.note_event(event, *me, self.spec.slot_at_ns(now.0), &self.spec);
            }
            if let Output::Event(EngineEvent::BeaconNodes(overview)) = output {
                observed.beacon = best_beacon_node(overview);
            }
        }
        observed.set_holds(engine.holds());
        observed.is_clock_wrong = engine.is_clock_wrong();
    }
}

fn peer_names(nodes: usize) -> Vec<String> {
    (0..nodes).map(|node| format!("key-{node}")).collect()
}

fn best_beacon_node(overview: &Overview) -> Option<BeaconNode> {
    let condition = overview.local.iter().map(|own| own.report.condition).min()?;
    if condition == Condition::Down {
        return Some(BeaconNode::Down);
    }
    let syncing = matches!(condition, Condition::Syncing | Condition::Behind | Condition::NoExecution);
    Some(BeaconNode::Up { syncing, behind: 0, peers: None })
}

pub(crate) struct Cluster {
    pub(crate) world: World,
    processes: Processes,
}

impl Cluster {
    pub(crate) fn new(settings: Settings) -> Cluster {
        let processes = Processes {
            by_node: Rc::default(),
            quorum: qbft::quorum(settings.nodes),
            network: if settings.validators == 1 { Some(Rc::default()) } else { None },
            spec: Spec { slots_per_epoch: settings.slots_per_epoch, ..spec() },
        };
        Cluster { world: World::with_observer(settings, Some(Box::new(processes.clone()))), processes }
    }

    /// Runs until the last moment of the next slot.
    pub(crate) fn run_slot(&mut self) {
        self.world.run_until(self.world.at(self.world.slot().0 + 1, 11_900));
        if self.world.slot().0.is_multiple_of(SLOTS_BETWEEN_CLOCK_SAMPLES) {
            self.compare_clocks();
        }
        let reports: Vec<_> = self.running().into_iter().map(|node| self.report_of(node)).collect();
        for node in self.running() {
            let mut processes = self.processes.by_node.borrow_mut();
            let Process { observed, connected, received, books, .. } =
                processes.get_mut(&node).expect("it runs");
            let responses = connected.iter().map(|peer| (*peer, received.get(peer).copied().unwrap_or(0)));
            observed.liveness.look(responses, self.clock(node));
            for (peer, report) in reports.iter().filter(|(peer, _)| connected.contains(peer)) {
                observed.peers.insert(*peer, report);
            }
            let simulated = &self.world.nodes[node];
            let validators = (0..self.world.settings.validators).map(|number| ChainValidator {
                index: validator_index(number),
                key: key(number).0,
                status: "active_ongoing",
                balance_gwei: 32_000_000_000,
                is_active: true,
                activates_in: None,
                is_slashed: number == 0 && simulated.beacon.reports_slashing,
            });
            observed.history.set_validators(validators.collect());
            observed.history.acknowledged.clone_from(&simulated.brake.stored.acknowledged);

            review(&self.identity(node), node, observed, self.clock(node), &self.world.spec);
            if let (Some(books), Some(network)) = (books, &self.processes.network) {
                books.end_slot(observed, &self.world, &network.borrow());
                books.alerts.run_until(self.facts(node, observed), &books.latest, &self.world.spec);
            }
        }
    }

    pub(crate) fn running(&self) -> Vec<usize> {
        (0..self.world.settings.nodes).filter(|node| self.world.nodes[*node].engine.is_some()).collect()
    }

    pub(crate) fn verdict(&self, node: usize) -> Verdict {
        diagnose(&self.facts(node, &self.processes.by_node.borrow()[&node].observed))
    }

    pub(crate) fn status(&self, node: usize) -> NodeStatus {
        let observed = &self.processes.by_node.borrow()[&node].observed;
        NodeStatus::of(&self.identity(node), node, observed, self.clock(node), &self.world.spec)
    }

    /// The keys of the alerts that the node has declared ended since the last call.
    pub(crate) fn take_ended_alerts(&self, node: usize) -> Vec<String> {
        let mut processes = self.processes.by_node.borrow_mut();
        let books = processes.get_mut(&node).and_then(|process| process.books.as_mut());
        std::mem::take(&mut books.expect("the cluster has one validator").alerts.ended)
    }

    fn facts(&self, node: usize, observed: &Observations) -> Facts {
        Facts::gather(&self.identity(node), node, observed, self.clock(node), &self.world.spec)
    }

    fn identity(&self, node: usize) -> Identity {
        let settings = &self.world.settings;
        Identity {
            threshold: settings.threshold(),
            validators: settings.validators.into(),
            nickname: NICKNAMES[node].to_owned(),
            peers: peer_names(settings.nodes),
            ..Identity::default()
        }
    }

    pub(crate) fn read_books<T>(&self, node: usize, read: impl FnOnce(&Books) -> T) -> T {
        read(self.processes.by_node.borrow()[&node].books.as_ref().expect("the cluster has one validator"))
    }

    pub(crate) fn change_observations(&self, node: usize, change: impl FnOnce(&mut Observations)) {
        change(&mut self.processes.by_node.borrow_mut().get_mut(&node).expect("it has started").observed);
    }

    /// Lets the network lose the attestation of every so many epochs. Zero ends that.
    pub(crate) fn lose_attestations(&self, every: u64) {
        if let Some(network) = &self.processes.network {
            network.borrow_mut().loses_every = every;
        }
    }

    /// Whether the chain pays less for this slot than it could. A slashed validator has no duties.
    pub(crate) fn has_lost(&self, slot: u64) -> bool {
        if let Some(network) = &self.processes.network {
            return network.borrow().pays_less(&self.world, Slot(slot));
        }

        let has_slashed = self.world.nodes.iter().any(|node| node.beacon.reports_slashing);
        self.world.expected(slot..slot + 1).into_iter().any(|(duty, assignment)| {
            let is_paid =
                matches!(duty.kind, DutyKind::Attester | DutyKind::Proposer | DutyKind::SyncMessage);
            let is_slashed = has_slashed && assignment.key == key(0);
            is_paid && !is_slashed && !self.world.checks.is_published(duty, assignment)
        })
    }

    fn compare_clocks(&mut self) {
        for node in self.running() {
            let connected = self.processes.by_node.borrow()[&node].connected.clone();
            for peer in connected {
                let ahead_ns = self.clock(peer.0.into()).0 - self.clock(node).0;
                let sample = ClockSample { ahead_ns, wall_ahead_ns: 0, doubt_ns: 0 };
                self.world.inject(node, Input::PeerClock { peer, sample });
            }
        }
    }

    fn clock(&self, node: usize) -> Time {
        self.world.nodes[node].clock.local(self.world.now)
    }

    fn report_of(&self, node: usize) -> (PeerIndex, PeerInfo) {
        let processes = self.processes.by_node.borrow();
        let Process { me, started, observed, .. } = &processes[&node];
        let report = PeerInfo {
            client: "phalanx".to_owned(),
            nickname: NICKNAMES[node].to_owned(),
            repaired_slot: observed.attempts.repaired_slot().map(|slot| slot.0),
            started_at_ns: started.0,
            latest_fork: Some(eth::Fork::Heze.number()),
            ability: Some(own_ability(&self.facts(node, observed))),
            is_able: observed.is_able(
                self.clock(node),
                &self.world.spec,
                self.world.settings.validators.into(),
            ),
            ..PeerInfo::default()
        };
        (*me, report)
    }
}
