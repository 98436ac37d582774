//! Draws the settings of a world and what happens in each slot.

use std::ops::Range;

use duty::ConsensusRules;

use crate::byzantine::Liar;
use crate::faults::Fault;
use crate::world::beacon::BlockReading;
use crate::world::fake::Random;
use crate::world::{Settings, SplitKeys};

/// Short epochs let a world live through several gaps.
pub(super) const SLOTS_PER_EPOCH: u64 = 4;

const EPOCHS: u64 = 11;

const SPLIT_KEYS: SplitKeys = SplitKeys { quiet_epochs: 2, other_client_until: None };

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    NoSecondSigner,
    /// The validators have moved to other machines or key shares, and the world's nodes start again later.
    OutdatedGroup,
    FullKeyClient,
    /// Like `NoSecondSigner`, but with split keys whose client has stopped in time, or with operators who restore backups.
    Checked,
    /// The keys were split, and their client goes on, has a long outage, and returns.
    PreviousClient,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Fault(usize, Fault),
    BlockReading(usize, BlockReading),
    InclusionDelay(Option<u64>),
    SecondSigner(bool),
    RestoreWithCommand(usize),
    ReleaseBars(usize),
    SwitchShares { node: usize, has_new_shares: bool },
}

#[derive(Clone, Debug)]
pub struct Script {
    pub kind: Kind,
    pub(super) settings: Settings,
    /// Each action happens just before its slot.
    pub(super) actions: Vec<(u64, Action)>,
    pub(super) end: u64,
    /// From this slot on, the cluster must publish nothing that the second signer has signed too.
    pub(super) silent_from: u64,
    pub(super) must_brake: bool,
}

impl Script {
    pub fn new(kind: Kind, seed: u64) -> Script {
        let mut random = Random::new(seed ^ 0x05ec_00d5);
        let nodes = [3, 4, 4, 4, 4, 4, 5, 7][random.below(8)];
        let settings = Settings {
            seed,
            nodes,
            rules: ConsensusRules::FAST,
            validators: [1, 1, 2, 4, 9][random.below(5)],
            slots_per_epoch: SLOTS_PER_EPOCH,
            propose_every: [0, 3, 5][random.below(3)],
            committee_length: 512,
            sync_members: random.below(2) as u8,
            most_liars: qbft::faults(nodes),
            forks: crate::plan::draw_forks(&mut random, 6),
            ..Settings::default()
        };

        let end = EPOCHS * SLOTS_PER_EPOCH;
        let mut script =
            Script { kind, settings, actions: Vec::new(), end, silent_from: end, must_brake: false };
        match kind {
            Kind::NoSecondSigner => script.draw_faults(&mut random),
            Kind::OutdatedGroup => script.draw_outdated_group(&mut random),
            Kind::FullKeyClient => script.draw_full_key_client(&mut random),
            Kind::Checked => script.draw_checks(&mut random),
            Kind::PreviousClient => script.draw_previous_client(&mut random),
        }
        script
    }

    pub(super) fn block_reading(&self, node: usize, slot: u64) -> BlockReading {
        let changes = self.actions.iter().filter_map(|(at, action)| match action {
            Action::BlockReading(of, reading) if *of == node && *at <= slot => Some((*at, *reading)),
            _ => None,
        });
        changes.max_by_key(|(at, _)| *at).map_or(BlockReading::Right, |(_, reading)| reading)
    }

    /// Whether f nodes lie in the slot, while another one is down or loses messages.
    pub(super) fn exceeds_faults_with_liars(&self, slot: u64) -> bool {
        let latest = |node: usize, wanted: fn(&Fault) -> bool| {
            let times = self.actions.iter().filter_map(|(at, action)| match action {
                Action::Fault(of, fault) if *of == node && *at <= slot && wanted(fault) => Some(*at),
                _ => None,
            });
            times.max()
        };
        let lies = |node: usize| latest(node, |fault| matches!(fault, Fault::Corrupt(_))).is_some();
        let fails = |node: usize| {
            latest(node, |fault| *fault == Fault::Crash) > latest(node, |fault| *fault == Fault::Start)
                || latest(node, |fault| *fault == Fault::OneWayLoss).is_some()
        };

        let nodes = 0..self.settings.nodes;
        nodes.clone().any(lies) && nodes.filter(|node| !lies(*node)).any(fails)
    }

    fn draw_faults(&mut self, random: &mut Random) {
        let nodes = self.settings.nodes;
        let liars = self.draw_liars(random);

        // Charon peers.
        if random.one_in(3) {
            self.settings.unwatchful_nodes = (0..nodes).filter(|_| random.one_in(2)).collect();
            if random.one_in(2) {
                self.settings.old_nodes = self.settings.unwatchful_nodes.clone();
            }
        }

        // A beacon node that can forge signatures makes its node faulty. It takes two reporters even where no fault is tolerated.
        if random.one_in(3) {
            let can_forge = liars < qbft::faults(nodes).max(1);
            let reading = if can_forge { BlockReading::Forged } else { BlockReading::WrongCommittees };
            self.read_wrongly(random.below(nodes)..nodes, 1, reading, self.period(random));
        } else if random.one_in(6) {
            self.read_wrongly(
                0..nodes,
                [1, nodes][random.below(2)],
                BlockReading::Refused,
                self.period(random),
            );
        } else if random.one_in(2) {
            // After a reorg across an epoch boundary, every node reads some blocks with the wrong committees.
            let at = self.period(random).start / SLOTS_PER_EPOCH * SLOTS_PER_EPOCH + SLOTS_PER_EPOCH - 1;
            self.fault(at, 0..1, Fault::Reorganisation);
            self.read_wrongly(0..nodes, nodes, BlockReading::WrongCommittees, at..at + 3);
        }

        if random.one_in(3) {
            let period = self.period(random);
            let delay = [None, Some(2), Some(SLOTS_PER_EPOCH)][random.below(3)];
            self.actions.extend([
                (period.start, Action::InclusionDelay(delay)),
                (period.end, Action::InclusionDelay(Some(0))),
            ]);
        }
        if random.one_in(4) {
            self.fault(self.period(random).start, 0..1, Fault::LosesFinality);
        }
        if random.one_in(5) {
            let at = self.period(random).start.next_multiple_of(SLOTS_PER_EPOCH);
            let laggards = random.below(qbft::faults(nodes) + 1);
            let switches =
                (0..nodes).map(|node| (at, Action::SwitchShares { node, has_new_shares: node >= laggards }));
            self.actions.extend(switches);
        }

        for _ in 0..random.between(1, 2) {
            self.draw_outage(random);
        }
    }

    /// In every other world, f nodes lie. Returns their number.
    fn draw_liars(&mut self, random: &mut Random) -> usize {
        const LIARS: [Liar; 6] = [
            Liar::Silent,
            Liar::Selective,
            Liar::Withholder,
            Liar::WrongShare,
            Liar::Equivocator,
            Liar::FalseStatus,
        ];

        let count = if random.one_in(2) { self.settings.most_liars } else { 0 };
        let first = self.settings.nodes - count;
        self.fault(0, first..first + count, Fault::Corrupt(LIARS[random.below(LIARS.len())]));
        count
    }

    fn draw_outage(&mut self, random: &mut Random) {
        let nodes = self.settings.nodes;
        let (Range { start, end }, one) = (self.period(random), random.below(nodes));
        let other = (one + 1) % nodes;

        match random.below(7) {
            0 | 1 => {
                self.fault(start, 0..nodes, Fault::Crash);
                for node in 0..nodes {
                    self.fault(end + [0, 0, 1, 5][random.below(4)], node..node + 1, Fault::Start);
                }
            }
            2 => {
                self.fault(start, one..one + 1, Fault::Crash);
                self.fault(end, other..other + 1, Fault::Crash);
                self.fault(end, one..one + 1, Fault::Start);
            }
            3 => {
                self.fault(start, 0..nodes, Fault::BeaconDown);
                self.fault(end, 0..nodes, Fault::BeaconUp);
            }
            4 => {
                self.fault(start, 0..1, Fault::Split(random.number() as u16));
                self.fault(end, 0..1, Fault::Heal);
            }
            5 => {
                // The node returns with a gap, and decides duties without getting all partial signatures.
                self.fault(start, one..one + 1, Fault::Isolated);
                self.fault(end, 0..1, Fault::Heal);
                self.fault(end, (one + nodes - 1) % nodes..(one + nodes - 1) % nodes + 1, Fault::OneWayLoss);
            }
            _ => {
                self.fault(start, one..one + 1, Fault::Backup);
                for fault in [Fault::Crash, Fault::Restore, Fault::Start] {
                    self.fault(end, one..one + 1, fault);
                }
            }
        }
    }

    fn draw_outdated_group(&mut self, random: &mut Random) {
        let nodes = self.settings.nodes;
        let liars = self.draw_liars(random);

        let stop = random.between(5, 8) as u64;
        let returns = stop + 3 * SLOTS_PER_EPOCH + random.below(5) as u64;
        let group = if liars == 0 {
            qbft::quorum(nodes) + random.below(nodes - qbft::quorum(nodes) + 1)
        } else {
            nodes
        };
        self.fault(stop, 0..nodes, Fault::Crash);
        self.actions.push((stop + random.below(5) as u64, Action::SecondSigner(true)));
        self.fault(returns, 0..group, Fault::Start);
        (self.silent_from, self.must_brake) = (returns, true);

        // The group must not lie in wait for an outage of the other side.
        if random.one_in(2) {
            let outage = returns + 4 * SLOTS_PER_EPOCH;
            self.end = outage + 5 * SLOTS_PER_EPOCH;
            self.actions.push((outage, Action::SecondSigner(false)));
            self.actions.push((outage + 4 * SLOTS_PER_EPOCH, Action::SecondSigner(true)));
        }
    }

    fn draw_full_key_client(&mut self, random: &mut Random) {
        self.draw_liars(random);
        if random.one_in(4) {
            self.fault(random.between(4, 12) as u64, 0..1, Fault::LosesFinality);
        }

        let start = random.between(6, 14) as u64;
        self.actions.push((start, Action::SecondSigner(true)));
        (self.silent_from, self.must_brake) = (start + 2 * SLOTS_PER_EPOCH + 1, true);
        self.end = self.silent_from + 2 * SLOTS_PER_EPOCH;
    }

    fn draw_checks(&mut self, random: &mut Random) {
        self.draw_faults(random);
        self.settings.split_keys = random.one_in(2).then_some(SPLIT_KEYS);

        let Range { start, end } = self.period(random);
        let restored = [1, 1, 2, self.settings.nodes][random.below(4)];
        self.fault(start, 0..restored, Fault::Backup);
        self.restore(end, 0..restored);
    }

    fn draw_previous_client(&mut self, random: &mut Random) {
        let nodes = self.settings.nodes;
        self.draw_liars(random);
        self.settings.split_keys = Some(SPLIT_KEYS);
        if random.one_in(4) {
            self.fault(random.between(4, 12) as u64, 0..1, Fault::LosesFinality);
        }

        let outage = 3 * SLOTS_PER_EPOCH + random.below(4) as u64;
        let [returns, stops] = [6, 8].map(|epochs| outage + epochs * SLOTS_PER_EPOCH);
        for (slot, is_running) in [(0, true), (outage, false), (returns, true), (stops, false)] {
            self.actions.push((slot, Action::SecondSigner(is_running)));
        }

        // A bar must survive a restart and a backup.
        let (at, restarted) = (outage + random.between(1, 4) as u64, 0..random.below(nodes + 1));
        if random.one_in(2) {
            self.fault(at, restarted.clone(), Fault::Crash);
            self.fault(at, restarted, Fault::Start);
        } else {
            self.fault(at, restarted.clone(), Fault::Backup);
            self.restore(at, restarted);
        }

        self.actions.extend((0..nodes).map(|node| (stops + 2, Action::ReleaseBars(node))));
        self.silent_from = 0;
        self.end = stops + 7 * SLOTS_PER_EPOCH;
    }

    pub(super) fn released_in(&self) -> Option<u64> {
        self.actions
            .iter()
            .find(|(_, action)| matches!(action, Action::ReleaseBars(_)))
            .map(|(slot, _)| *slot)
    }

    fn restore(&mut self, slot: u64, nodes: Range<usize>) {
        self.fault(slot, nodes.clone(), Fault::Crash);
        self.actions.extend(nodes.clone().map(|node| (slot, Action::RestoreWithCommand(node))));
        self.fault(slot, nodes, Fault::Start);
    }

    /// Draws a period of up to five epochs that ends at least two epochs before the world.
    fn period(&self, random: &mut Random) -> Range<u64> {
        let length = random.between(2, 5 * SLOTS_PER_EPOCH as i64) as u64;
        let start = random.between(2, (self.end - 2 * SLOTS_PER_EPOCH - length) as i64) as u64;
        start..start + length
    }

    fn fault(&mut self, slot: u64, nodes: Range<usize>, fault: Fault) {
        self.actions.extend(nodes.map(|node| (slot, Action::Fault(node, fault))));
    }

    fn read_wrongly(&mut self, nodes: Range<usize>, count: usize, reading: BlockReading, period: Range<u64>) {
        for node in nodes.take(count) {
            self.actions.push((period.start, Action::BlockReading(node, reading)));
            self.actions.push((period.end, Action::BlockReading(node, BlockReading::Right)));
        }
    }
}
