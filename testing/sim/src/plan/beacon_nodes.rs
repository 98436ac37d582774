//! The beacon nodes of each operator, and the faults of single ones among them. They have a random stream of their own.

use duty::Time;
use duty::beacon_nodes::{ClientCode, Clients, Layer, Role};

use super::{Plan, Planned};
use crate::faults::Fault;
use crate::world::fake::Random;
use crate::world::{BeaconSetup, EndpointFault};

const LAYOUTS: &[&[Role]] = &[
    &[Role::Main],
    &[Role::Main, Role::Main],
    &[Role::Main, Role::Fallback],
    &[Role::Main, Role::Spare],
    &[Role::Main, Role::Main, Role::Main],
    &[Role::Main, Role::Main, Role::Fallback],
    &[Role::Main, Role::Fallback, Role::Spare],
];

impl Plan {
    /// In one world of four the operators have up to three beacon nodes.
    pub(super) fn draw_beacon_nodes(&mut self, base: u64) {
        let mut random = Random::new(base ^ 0x0e2d_9017);
        if !random.one_in(4) {
            return;
        }
        self.settings.beacon_nodes = (0..self.settings.nodes).map(|_| setup(&mut random)).collect();
        for _ in 0..random.below(3 * self.settings.nodes) {
            let at = Time(0).plus_ms(random.between(0, self.faults_end as i64 * 12_000 - 1));
            let node = random.below(self.settings.nodes);
            let position = random.below(self.settings.beacon_nodes[node].rules.roles.len());
            let fault = Fault::Endpoint(position, fault(&mut random));
            self.faults.push(Planned { number: self.faults.len(), at, node, fault });
        }
        self.faults.sort_by_key(|planned| planned.at);
    }

    /// In one world in eight, blocks arrive when attestations are due, and some operators' beacon nodes cache their first response.
    pub(super) fn draw_caches(&mut self, base: u64) {
        let mut random = Random::new(base ^ 0x0cac_4ed0);
        if !random.one_in(8) {
            return;
        }
        let late = Fault::LateBlocks {
            first_ms: random.between(3_500, 4_000),
            spread_ms: random.between(300, 1_500),
        };
        for fault in std::iter::repeat_n(Fault::CachesResponses, self.settings.nodes).chain([late]) {
            let node = random.below(self.settings.nodes);
            self.faults.push(Planned { number: self.faults.len(), at: Time(0), node, fault });
        }
        self.faults.sort_by_key(|planned| planned.at);
    }
}

/// The beacon nodes of one operator have different clients, so that it can meet the two-client rule beside old peers too.
fn setup(random: &mut Random) -> BeaconSetup {
    let roles = LAYOUTS[random.below(LAYOUTS.len())];
    let mut setup = BeaconSetup::of(roles);
    let first = random.below(3);
    let client = |layer, position: usize| ClientCode::known(layer).get(first + position).copied();
    let clients = |position| Clients {
        consensus: client(Layer::Consensus, position),
        execution: client(Layer::Execution, position),
    };
    setup.clients = (0..roles.len()).map(clients).collect();
    let has_two = roles.iter().filter(|role| **role != Role::Spare).count() > 1;
    setup.rules.quorum = (has_two && random.one_in(4)).then_some(2);
    setup.rules.two_clients = has_two && random.one_in(4);
    setup
}

fn fault(random: &mut Random) -> EndpointFault {
    let all = [
        EndpointFault::Down,
        EndpointFault::Hung,
        EndpointFault::Stale,
        EndpointFault::Optimistic,
        EndpointFault::Syncing,
        EndpointFault::Slow(random.between(200, 6_000)),
        EndpointFault::PhantomHeads,
        EndpointFault::Flapping,
        EndpointFault::InvalidFork,
    ];
    all[random.below(all.len())]
}
