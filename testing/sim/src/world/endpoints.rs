//! The beacon nodes of a node: their faults, what they report unasked, and which of them get a request that names none.

use duty::beacon_nodes::{BeaconRules, Ranking, Role, SyncStatus};
use duty::{BeaconNodeId, Duty, EngineEvent, Head, Input, Output, PeerMessage, Time};
use eth::{Root, Slot};

use super::beacon::Beacon;
use super::chain::{InvalidFork, block_root};
use super::settings::BeaconSetup;
use super::{Event, Node, World};

/// When in the slot a node has the sync status of a beacon node, and when it gives up on a hung one.
const STATUS_MS: i64 = 300;
const STATUS_TIMEOUT_MS: i64 = 2_300;

/// How long to wait for a beacon node before sending a hedged request to the next one.
const HEDGE_MS: i64 = 200;

/// The branch of announced blocks that do not exist.
const PHANTOM: u8 = 9;

/// How a node uses its beacon nodes, and those after the first.
#[derive(Debug)]
pub struct Endpoints {
    /// What its operator has configured. A change counts from the node's next start.
    pub setup: BeaconSetup,
    others: Vec<Beacon>,
    /// How many beacon nodes the running engine knows.
    known: usize,
    pub ranking: Ranking,
    pub followed: Vec<(Time, BeaconNodeId, Head)>,
    pub requested: Vec<(BeaconNodeId, Slot)>,
    pub built: Vec<(BeaconNodeId, Root)>,
    pub permits: Vec<(Duty, Root)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndpointFault {
    Down,
    /// It takes requests and never responds.
    Hung,
    /// It imports no further block, and calls itself synced.
    Stale,
    /// Its execution client verifies nothing any more.
    Optimistic,
    /// It imports no further block, calls itself syncing, and gives no attestation data.
    Syncing,
    /// It takes so many milliseconds for all but its sync status and its events.
    Slow(i64),
    /// It announces heads that it cannot serve.
    PhantomHeads,
    /// It is down in every other slot.
    Flapping,
    /// It follows the invalid fork, which begins in the next slot unless there is one.
    InvalidFork,
}

impl Endpoints {
    pub(super) fn new(setup: BeaconSetup) -> Endpoints {
        Endpoints {
            others: vec![Beacon::default(); setup.rules.roles.len() - 1],
            setup,
            known: 1,
            ranking: Ranking::default(),
            followed: Vec::new(),
            requested: Vec::new(),
            built: Vec::new(),
            permits: Vec::new(),
        }
    }

    /// Returns the beacon node rules for a new engine, and resets the ranking. Until the engine ranks the beacon nodes, they are queried in
    /// the configured order, with spares last.
    pub(super) fn start(&mut self) -> BeaconRules {
        let roles = &self.setup.rules.roles;
        let ids = (0..).map(BeaconNodeId).take(roles.len());
        let (preferred, reserve) = ids.partition(|id| roles[usize::from(id.0)] != Role::Spare);
        (self.known, self.ranking) = (roles.len(), Ranking { preferred, reserve, ..Ranking::default() });
        self.setup.rules.clone()
    }

    /// Configures a healthy fallback. False if there are several beacon nodes already.
    pub(crate) fn add_fallback(&mut self) -> bool {
        let is_alone = self.others.is_empty();
        if is_alone {
            self.others.push(Beacon::default());
            self.setup.rules.roles.push(Role::Fallback);
        }
        is_alone
    }

    fn is_listened_to(&self, position: usize) -> bool {
        position < self.known
            && (self.setup.rules.roles[position] != Role::Spare || self.ranking.needs_spares)
    }
}

impl Node {
    pub fn beacon_at(&self, position: usize) -> &Beacon {
        position.checked_sub(1).map_or(&self.beacon, |other| &self.endpoints.others[other])
    }

    pub fn beacon_at_mut(&mut self, position: usize) -> &mut Beacon {
        position.checked_sub(1).map_or(&mut self.beacon, |other| &mut self.endpoints.others[other])
    }

    pub fn beacons_mut(&mut self) -> impl Iterator<Item = &mut Beacon> {
        std::iter::once(&mut self.beacon).chain(&mut self.endpoints.others)
    }

    pub(super) fn responding<'a>(
        &'a self,
        ids: &'a [BeaconNodeId],
    ) -> impl Iterator<Item = (BeaconNodeId, &'a Beacon)> {
        ids.iter().map(|id| (*id, self.beacon_at(id.0.into()))).filter(|(_, beacon)| beacon.responds())
    }

    pub(super) fn ranked(&self) -> impl Iterator<Item = (BeaconNodeId, &Beacon)> {
        let Ranking { preferred, reserve, contradicted, .. } = &self.endpoints.ranking;
        self.responding(preferred)
            .chain(self.responding(reserve).filter(|(id, _)| !contradicted.contains(id)))
    }

    pub(super) fn has_beacon(&self) -> bool {
        self.ranked().next().is_some()
    }

    /// The best beacon node that responds, or else the first.
    pub(super) fn best_beacon(&self) -> &Beacon {
        self.ranked().next().map_or(&self.beacon, |(_, beacon)| beacon)
    }

    /// How long a request takes that names no beacon node.
    pub(super) fn response_ms(&self) -> i64 {
        let preferred = self.endpoints.ranking.preferred.iter().map(|id| self.beacon_at(id.0.into()));
        let requested =
            (0..).zip(preferred.filter(|beacon| beacon.is_up)).filter(|(_, beacon)| !beacon.is_hung);
        let quickest = requested.map(|(place, beacon)| place * HEDGE_MS + beacon.delay_ms).min();
        quickest.unwrap_or(self.best_beacon().delay_ms)
    }
}

/// Whether the output only serves to watch the beacon nodes.
pub(super) fn is_of_watch(output: &Output) -> bool {
    matches!(
        output,
        Output::PollCheckpoints { .. }
            | Output::RankBeaconNodes(_)
            | Output::FollowHead { .. }
            | Output::SendMessage { message: PeerMessage::BeaconNodes(_), .. }
            | Output::Event(
                EngineEvent::BeaconNodes(_)
                    | EngineEvent::BeaconNode { .. }
                    | EngineEvent::Split(_)
                    | EngineEvent::Exposure(_)
            )
    )
}

impl World {
    /// Gives the node's beacon node at that position a fault. False if there is no such beacon node.
    pub fn break_endpoint(&mut self, node: usize, position: usize, fault: EndpointFault) -> bool {
        if position > self.nodes[node].endpoints.others.len() {
            return false;
        }
        let slot = self.slot();
        let beacon = self.nodes[node].beacon_at_mut(position);
        match fault {
            EndpointFault::Down => beacon.is_up = false,
            EndpointFault::Hung => beacon.is_hung = true,
            EndpointFault::Stale | EndpointFault::Syncing => {
                beacon.stalled_at = Some(beacon.head_slot(slot));
                beacon.is_syncing = fault == EndpointFault::Syncing;
            }
            EndpointFault::Optimistic => beacon.unverified = Some(beacon.head),
            EndpointFault::Slow(delay_ms) => beacon.delay_ms = delay_ms,
            EndpointFault::PhantomHeads => beacon.announces_phantoms = true,
            EndpointFault::Flapping => beacon.flaps = true,
            EndpointFault::InvalidFork => {
                beacon.is_misled = true;
                self.chain
                    .invalid_fork
                    .get_or_insert(InvalidFork { from: Slot(slot.0 + 1), justifies: false });
            }
        }
        true
    }

    /// Does something with the random stream for watching the beacon nodes. It breaks no connection, which would change the rest.
    pub(super) fn watching(&mut self, act: impl FnOnce(&mut World)) {
        let lost = std::mem::take(&mut self.settings.lost);
        std::mem::swap(&mut self.random, &mut self.watch_random);
        act(self);
        std::mem::swap(&mut self.random, &mut self.watch_random);
        self.settings.lost = lost;
    }

    pub(super) fn name_clients(&mut self, node: usize) {
        for (source, clients) in (0..).map(BeaconNodeId).zip(self.nodes[node].endpoints.setup.clients.clone())
        {
            self.step(node, Input::Clients { source, clients });
        }
    }

    /// Plans the sync status of each beacon node, and when it gets the block of the slot and announces it.
    pub(super) fn endpoints_begin_slot(&mut self, node: usize, slot: Slot) {
        for position in 0..=self.nodes[node].endpoints.others.len() {
            let beacon = self.nodes[node].beacon_at_mut(position);
            if beacon.flaps {
                beacon.is_up = slot.0.is_multiple_of(2);
            }
            beacon.lacks_block = beacon.block_ms.map(|_| slot);
            self.report_status(node, position, slot);
            match position {
                0 => self.plan_block(node, position, slot),
                _ => self.watching(|world| world.plan_block(node, position, slot)),
            }
        }
    }

    fn report_status(&mut self, node: usize, position: usize, slot: Slot) {
        let beacon = self.nodes[node].beacon_at(position);
        let status = beacon.responds().then(|| SyncStatus {
            head_slot: self.chain.tip(Slot(slot.0.saturating_sub(1)), beacon).0,
            is_syncing: beacon.is_syncing,
            lacks_execution: beacon.is_optimistic(),
        });
        let after_ms = if beacon.is_hung { STATUS_TIMEOUT_MS } else { STATUS_MS };
        if self.nodes[node].endpoints.is_listened_to(position) {
            self.input_in(node, after_ms, Input::SyncStatus { source: BeaconNodeId(position as u8), status });
        }
    }

    fn plan_block(&mut self, node: usize, position: usize, slot: Slot) {
        let beacon = self.nodes[node].beacon_at(position);
        if let Some(block_ms) = beacon.block_ms {
            return self.schedule(self.now.plus_ms(block_ms), Event::BlockArrives(node, position, slot));
        }
        let Some(head_ms) = self.settings.head_ms.filter(|_| beacon.responds()) else { return };
        self.plan_alike((node, slot, 0), |world| {
            let after_ms = head_ms + world.random.between(0, 200);
            world.announce_head(node, position, slot, after_ms);
        });
    }

    pub(super) fn block_arrives(&mut self, node: usize, position: usize, slot: Slot) {
        let beacon = self.nodes[node].beacon_at_mut(position);
        beacon.lacks_block.take_if(|lacked| *lacked == slot);
        if beacon.responds() && self.settings.head_ms.is_some() {
            // A verified head reports a target too, whether or not the beacon node is queried again.
            let beacon = self.nodes[node].beacon_at(position);
            if self.is_honest(node) && !beacon.is_optimistic() {
                self.checks.reported(&self.chain.attestation_data(slot, beacon));
            }
            self.announce_head(node, position, slot, 0);
        }
    }

    fn announce_head(&mut self, node: usize, position: usize, slot: Slot, after_ms: i64) {
        let beacon = self.nodes[node].beacon_at(position);
        let mut head = self.chain.seen_by(beacon).head(slot, beacon);
        if beacon.announces_phantoms {
            head.root = block_root(slot, PHANTOM);
        }
        let has_block = beacon.announces_phantoms || self.chain.tip(slot, beacon).0 == slot;
        if has_block && self.nodes[node].endpoints.is_listened_to(position) {
            self.input_in(node, after_ms, Input::Head { source: BeaconNodeId(position as u8), head });
        }
    }
}
