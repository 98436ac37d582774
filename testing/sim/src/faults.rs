//! Faults that can be injected into a running world.

use eth::{Address, Epoch, Slot};

use crate::byzantine::Liar;
use crate::world::beacon::{Beacon, Builds, InvalidData, SeenBlock};
use crate::world::client::Client;
use crate::world::clock::Clock;
use crate::world::lies::Lie;
use crate::world::{Disk, EndpointFault, World};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The network delays, repeats and loses messages.
    Network {
        delay_ms: i64,
        /// Messages in a thousand that arrive twice.
        duplicated: u64,
        /// Messages in a thousand that are lost, and their connection with them.
        lost: u64,
    },
    Crash,
    /// The node crashes between two outputs of its engine, after so many of them.
    CrashBetween(u32),
    /// The node's process is suspended for so many milliseconds, and then finds all its inputs.
    Suspended(i64),
    Start,
    /// The node restarts with the release of the other protocol: an upgrade or a downgrade.
    OtherRelease,
    Isolated,
    /// The network is partitioned in two; a bit for each node says on which side it is.
    Split(u16),
    /// The next node receives nothing from this one, and neither detects the loss.
    OneWayLoss,
    /// The node receives nothing, and no node detects the loss.
    ReceivesNothing,
    Heal,
    /// The beacon node does not respond.
    BeaconDown,
    BeaconUp,
    /// The beacon node takes this many milliseconds to respond.
    BeaconSlow(i64),
    /// The beacon node takes so many milliseconds more to build a block.
    BuildsSlowly(i64),
    /// The beacon nodes get each block one after the other, beginning with this node's.
    LateBlocks {
        /// When in the slot the first one does.
        first_ms: i64,
        /// How much later the last one does.
        spread_ms: i64,
    },
    /// The beacon nodes repeat their first attestation data of each slot.
    CachesResponses,
    OtherFork,
    OtherHead,
    OtherDuties,
    NoAggregates,
    /// The beacon node has seen few votes.
    ThinAggregates,
    /// The beacon node lacks the parents of proposed blocks.
    NoParents,
    /// The execution client has not verified the branch that the beacon node follows.
    Unverified,
    /// The same, and the beacon node gives attestation data and blocks nevertheless.
    RespondsWhileOptimistic,
    ReportsSlashing,
    /// The operator adds a healthy fallback beacon node, which the node uses from its next start.
    Fallback,
    /// The beacon node at that position has that fault. The other faults of beacon nodes are those of the first.
    Endpoint(usize, EndpointFault),
    /// The beacon node's blocks have a foreign fee recipient.
    ForeignFees,
    InvalidData(InvalidData),
    /// The beacon node has not seen the latest block or payload, or says so (Gloas).
    Sees(SeenBlock),
    /// The beacon node's blocks leave out so many of the latest blocks.
    Skips(u64),
    Builds(Builds),
    /// A reorganisation changes the duties from the next epoch on.
    Reorganisation,
    /// The chain justifies no further epoch.
    LosesFinality,
    RegainsFinality,
    /// The operators make that the fee recipient of all validators, at this node first.
    FeeRecipient(Address),
    Disk(Disk),
    Backup,
    /// A dead node's disk is restored from its backup, or replaced by an empty one.
    Restore,
    Client(Client),
    /// The worker threads lose their jobs.
    WorkersLost,
    /// All operators sign an exit of a validator for this epoch.
    Exit,
    /// The clock jumps by so many milliseconds.
    ClockJump(i64),
    /// The clock gains so many microseconds a second.
    ClockDrift(i64),
    /// Someone sets the machine's wall time so many milliseconds ahead.
    WallTime(i64),
    /// The machine sleeps for so many milliseconds.
    Sleep(i64),
    Lie(Lie),
    StopsLying,
    Corrupt(Liar),
}

impl Fault {
    /// Its name in reports, without details.
    pub fn name(self) -> &'static str {
        match self {
            Fault::Network { .. } => "network",
            Fault::Crash => "crash",
            Fault::CrashBetween(_) => "crash between outputs",
            Fault::Suspended(_) => "suspended",
            Fault::Start => "start",
            Fault::OtherRelease => "other release",
            Fault::BuildsSlowly(_) => "builds slowly",
            Fault::LateBlocks { .. } => "late blocks",
            Fault::CachesResponses => "caches answers",
            Fault::Isolated => "isolated",
            Fault::Split(_) => "split",
            Fault::OneWayLoss => "one-way loss",
            Fault::ReceivesNothing => "receives nothing",
            Fault::Heal => "heal",
            Fault::BeaconDown => "beacon down",
            Fault::BeaconUp => "beacon up",
            Fault::BeaconSlow(_) => "beacon slow",
            Fault::OtherFork => "other fork",
            Fault::OtherHead => "other head",
            Fault::OtherDuties => "other duties",
            Fault::NoAggregates => "no aggregates",
            Fault::ThinAggregates => "thin aggregates",
            Fault::NoParents => "no parents",
            Fault::Unverified => "unverified",
            Fault::RespondsWhileOptimistic => "answers while optimistic",
            Fault::ReportsSlashing => "reports a slashing",
            Fault::Fallback => "fallback",
            Fault::Endpoint(_, EndpointFault::InvalidFork) => "invalid fork",
            Fault::Endpoint(..) => "one of the beacons",
            Fault::ForeignFees => "foreign fees",
            Fault::InvalidData(_) => "invalid data",
            Fault::Sees(_) => "sees no payload",
            Fault::Skips(_) => "old parent",
            Fault::Builds(_) => "other payload",
            Fault::Reorganisation => "reorganisation",
            Fault::LosesFinality => "loses finality",
            Fault::RegainsFinality => "regains finality",
            Fault::FeeRecipient(_) => "fee recipient",
            Fault::Disk(Disk::Good) => "good disk",
            Fault::Disk(Disk::Full) => "full disk",
            Fault::Disk(Disk::Unsynced) => "unsynced disk",
            Fault::Disk(Disk::Unreadable) => "unreadable disk",
            Fault::Backup => "backup",
            Fault::Restore => "restore",
            Fault::Client(_) => "client",
            Fault::WorkersLost => "workers lost",
            Fault::Exit => "exit",
            Fault::ClockJump(_) => "clock jump",
            Fault::ClockDrift(_) => "clock drift",
            Fault::WallTime(_) => "wall time",
            Fault::Sleep(_) => "sleep",
            Fault::Lie(_) => "lie",
            Fault::StopsLying => "stops lying",
            Fault::Corrupt(liar) => liar.name(),
        }
    }

    /// Whether it only ends another fault.
    pub fn is_repair(self) -> bool {
        matches!(
            self,
            Fault::Start
                | Fault::Heal
                | Fault::BeaconUp
                | Fault::RegainsFinality
                | Fault::StopsLying
                | Fault::Disk(Disk::Good)
                | Fault::Client(Client::Honest)
        )
    }
}

impl World {
    /// Injects a fault of the node or of the world. False if that changes nothing.
    pub fn inject_fault(&mut self, fault: Fault, node: usize) -> bool {
        let nodes = self.nodes.len();
        let runs = self.nodes[node].engine.is_some();
        match fault {
            Fault::Network { delay_ms, duplicated, lost } => {
                self.settings.delay_ms = (1, delay_ms);
                (self.settings.duplicated, self.settings.lost) = (duplicated, lost);
            }
            Fault::Crash if runs => self.crash(node),
            Fault::CrashBetween(outputs) if runs => self.nodes[node].crashes_after = Some(outputs),
            // To prolong a suspension would change the order of the inputs that wait.
            Fault::Suspended(ms) if runs && self.nodes[node].suspended_until < self.now => {
                self.nodes[node].suspended_until = self.now.plus_ms(ms);
            }
            Fault::Sleep(ms) if runs && self.nodes[node].suspended_until < self.now => self.sleep(node, ms),
            Fault::Start if !runs => self.start(node),
            Fault::Restore if !runs => self.restore_backup(node),
            Fault::Crash
            | Fault::CrashBetween(_)
            | Fault::Suspended(_)
            | Fault::Sleep(_)
            | Fault::Start
            | Fault::Restore => {
                return false;
            }
            Fault::OtherRelease => self.change_release(node),
            Fault::LateBlocks { first_ms, spread_ms } => {
                for place in 0..nodes {
                    let block_ms = first_ms + spread_ms * place as i64 / (nodes as i64 - 1).max(1);
                    self.nodes[(node + place) % nodes]
                        .beacons_mut()
                        .for_each(|beacon| beacon.block_ms = Some(block_ms));
                }
            }
            Fault::Backup => {
                let memory = self.nodes[node].rollback_check.memory.clone();
                self.nodes[node].copy = Some((self.backup(node), memory));
                self.trace_disk(node, "backup");
            }
            Fault::Isolated => {
                let others: Vec<usize> = (0..nodes).filter(|other| *other != node).collect();
                self.partition(&[&others]);
            }
            Fault::Split(halves) => {
                let is_in = |half| move |other: &usize| (halves >> other & 1 == 1) == half;
                let one: Vec<usize> = (0..nodes).filter(is_in(true)).collect();
                let other: Vec<usize> = (0..nodes).filter(is_in(false)).collect();
                self.partition(&[&one, &other]);
            }
            Fault::OneWayLoss => self.drop_silently(node, (node + 1) % nodes),
            Fault::ReceivesNothing => (0..nodes).for_each(|other| self.drop_silently(other, node)),
            Fault::Heal => self.heal(),
            Fault::Fallback => return self.nodes[node].endpoints.add_fallback(),
            Fault::Endpoint(position, fault) => return self.break_endpoint(node, position, fault),
            Fault::Reorganisation => {
                let epoch = self.spec.epoch_of(self.slot());
                let shuffling = self.chain.shuffling() + 1;
                self.chain.reorganise(Epoch(epoch.0 + 1), shuffling);
            }
            Fault::LosesFinality => {
                // A node whose clock is ahead may have voted in the next slot already, and sources never go back.
                let epoch = self.spec.epoch_of(Slot(self.slot().0 + 1));
                self.chain.last_justified.get_or_insert(Epoch(epoch.0.saturating_sub(1)));
            }
            Fault::RegainsFinality => return self.chain.last_justified.take().is_some(),
            Fault::FeeRecipient(address) => self.change_fee_recipient(node, address),
            Fault::Exit => {
                let (validator, epoch) =
                    (node as u8 % self.settings.validators, self.spec.epoch_of(self.slot()));
                (0..nodes).for_each(|other| self.client_exits(other, validator, epoch));
            }
            Fault::ClockJump(by_ms) => self.nodes[node].clock.ahead_ns += by_ms * 1_000_000,
            Fault::WallTime(by_ms) => self.set_wall_time(node, by_ms),
            Fault::ClockDrift(ppm) => self.drift(node, ppm),
            // Only some worlds may have more liars than the cluster tolerates.
            Fault::Lie(_) | Fault::Corrupt(_) if !self.tolerates_liar(node) => return false,
            Fault::Lie(lie) => {
                self.nodes[node].lie = Some(lie);
                self.checks.liars.insert(self.nodes[node].peer);
            }
            Fault::Corrupt(liar) if self.is_honest(node) => self.make_liar(node, liar),
            Fault::Corrupt(_) => return false,
            of_node => self.inject_into_node(of_node, node),
        }
        true
    }

    fn inject_into_node(&mut self, fault: Fault, node: usize) {
        let it = &mut self.nodes[node];
        match fault {
            Fault::BeaconDown => it.beacon.is_up = false,
            Fault::BeaconUp => self.repair_beacon(node),
            Fault::BeaconSlow(delay_ms) => it.beacon.delay_ms = delay_ms,
            Fault::BuildsSlowly(build_ms) => it.beacon.build_ms = build_ms,
            Fault::CachesResponses => it.beacons_mut().for_each(|beacon| beacon.caches = true),
            Fault::OtherFork => it.beacon.fork ^= 1,
            Fault::OtherHead => it.beacon.head = (it.beacon.head + 1) % 3,
            Fault::OtherDuties => it.beacon.shuffling = Some(self.chain.shuffling() + 1),
            Fault::NoAggregates => it.beacon.aggregates = false,
            Fault::ThinAggregates => (it.beacon.votes, it.beacon.participants) = (2, 1),
            Fault::NoParents => it.beacon.knows_parents = false,
            Fault::Unverified => it.beacon.unverified = Some(it.beacon.head),
            Fault::RespondsWhileOptimistic => {
                (it.beacon.unverified, it.beacon.responds_while_optimistic) = (Some(it.beacon.head), true);
            }
            Fault::ReportsSlashing => it.beacon.reports_slashing = true,
            Fault::ForeignFees => it.beacon.fee_recipient = Address([0xbb; 20]),
            Fault::InvalidData(invalid_data) => it.beacon.invalid_data = Some(invalid_data),
            Fault::Sees(seen) => it.beacon.seen = seen,
            Fault::Skips(blocks) => it.beacon.skips = blocks,
            Fault::Builds(builds) => it.beacon.builds = builds,
            Fault::Disk(disk) => it.disk = disk,
            Fault::Client(client) => it.client = client,
            Fault::WorkersLost => it.workers_are_lost = true,
            Fault::StopsLying => it.lie = None,
            _ => {}
        }
    }

    fn repair_beacon(&mut self, node: usize) {
        self.nodes[node].beacons_mut().for_each(|beacon| *beacon = Beacon::default());
        self.send_recipient_to_beacon(node);
    }

    /// Changes the speed of the clock without a jump.
    fn drift(&mut self, node: usize, ppm: i64) {
        let before = self.nodes[node].clock.local(self.now);
        let clock = Clock { ahead_ns: 0, drift_ppm: ppm };
        let ahead_ns = before.0 - clock.local(self.now).0;
        self.nodes[node].clock = Clock { ahead_ns, ..clock };
    }

    fn tolerates_liar(&self, node: usize) -> bool {
        let peer = self.nodes[node].peer;
        let others = self.checks.liars.iter().filter(|liar| **liar != peer).count();
        others < self.settings.most_liars
    }

    pub(crate) fn restart_as_liars(&mut self, dead: &[usize], liar: Liar) {
        for node in dead.iter().copied() {
            if self.tolerates_liar(node) {
                self.start(node);
                self.make_liar(node, liar);
            }
        }
    }

    pub(crate) fn has_liar(&self) -> bool {
        self.nodes.iter().any(|node| node.program.is_some() && node.engine.is_some())
    }

    /// Shortens the list of dead nodes until the cluster tolerates them in addition to those that liars still exclude.
    pub fn limit_dead(&self, dead: &mut Vec<usize>) {
        let is_away = |node: &usize| self.checks.excluded.contains(node);
        while self.lacks_too_many(dead)
            && let Some(place) = dead.iter().position(|node| !is_away(node))
        {
            dead.remove(place);
        }
    }

    /// Whether the nodes that liars exclude and these dead ones are more than f.
    pub fn lacks_too_many(&self, dead: &[usize]) -> bool {
        let others = self.checks.excluded.iter().filter(|node| !dead.contains(node)).count();
        others > 0 && dead.len() + others > qbft::faults(self.settings.nodes)
    }

    /// Ends all faults but a loss of finality; these nodes stay dead.
    pub fn end_faults(&mut self, dead: &[usize]) {
        self.heal();
        self.settings.delay_ms = (1, 100);
        (self.settings.lost, self.settings.duplicated) = (0, 0);
        for node in 0..self.nodes.len() {
            self.repair_beacon(node);
            if self.knows_of_a_slashing() {
                self.acknowledge_slashing(node);
            }
            let it = &mut self.nodes[node];
            if it.client != Client::SignsAhead {
                it.client = Client::Honest;
            }
            (it.disk, it.lie) = (Disk::Good, None);
            (it.workers_are_lost, it.crashes_after) = (false, None);
            (it.clock, it.wall_ahead_ns) = (Clock::default(), 0);
            // A duplicate cannot be repaired, only stopped; nor can the disk of its original.
            let is_second = node >= self.settings.nodes;
            it.program = it.program.take().filter(|_| is_second || it.peer != node);
            match (dead.contains(&node) || is_second, it.engine.is_some()) {
                (true, true) => self.crash(node),
                (false, false) => self.start(node),
                _ => {}
            }
        }
        self.measure_all_clocks();
    }
}
