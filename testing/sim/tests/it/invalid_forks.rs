//! An invalid fork for every number and placement of a faulty client. Its beacon nodes are always the quickest.

use std::collections::BTreeSet;

use duty::beacon_nodes::{
    BeaconReport, ClientCode, Clients, Condition, EndpointReport, Exposure, Harm, Layer, Role,
};
use duty::{ConsensusRules, EngineEvent};
use eth::Slot;
use sim::byzantine::Liar;
use sim::world::fake::Random;
use sim::world::{BeaconSetup, Settings, World, attesting};

use Role::{Fallback, Main};

/// The fork begins in epoch 0. In epoch 1 the targets differ, and in epoch 2 the sources too.
const FORK: u64 = 4;

/// The slots in which the only validator attests in these epochs, counted from 1.
const TARGETS_DIFFER: u64 = 9;
const SOURCES_DIFFER: u64 = 18;

const LAYOUTS: [&[Role]; 6] = [
    &[Main],
    &[Main, Main],
    &[Main, Fallback],
    &[Main; 3],
    &[Main, Main, Fallback],
    &[Main, Fallback, Fallback],
];

/// The beacon nodes of an operator, with a bit for each one that has the faulty client.
#[derive(Clone, Copy, Debug)]
struct Operator {
    roles: &'static [Role],
    faulty: usize,
    quorum: Option<u8>,
}

#[derive(Clone, Debug, Default)]
struct Placement {
    operators: Vec<Operator>,
    above_quorum: usize,
    two_clients: bool,
    /// The last so many operators lie in this way, and follow the invalid fork.
    liars: Option<(usize, Liar)>,
    /// Whether the valid chain has only one block in four slots.
    is_sparse: bool,
}

fn faulty_client() -> ClientCode {
    ClientCode::known(Layer::Execution)[0]
}

impl Placement {
    fn setup(&self, node: usize) -> BeaconSetup {
        let Operator { roles, faulty, quorum } = self.operators[node];
        let mut setup = BeaconSetup::of(roles);
        (setup.rules.quorum, setup.rules.two_clients) = (quorum, self.two_clients);
        let clients = |position: usize| {
            let own = ClientCode::new([b'A' + node as u8, b'U' + position as u8]);
            Clients {
                consensus: own,
                execution: if faulty >> position & 1 == 1 { Some(faulty_client()) } else { own },
            }
        };
        setup.clients = (0..roles.len()).map(clients).collect();
        setup
    }

    fn run(&self) -> World {
        let nodes = self.operators.len();
        let mut world = World::new(Settings {
            nodes,
            threshold: Some(qbft::quorum(nodes) + self.above_quorum),
            beacon_nodes: (0..nodes).map(|node| self.setup(node)).collect(),
            rules: ConsensusRules::FAST,
            validators: 1,
            propose_every: 0,
            sync_members: 0,
            committee_length: 2_048,
            ..Settings::default()
        });
        world.chain.fork_at(Slot(FORK));
        world.chain.empty_slots =
            (FORK..24).filter(|slot| self.is_sparse && slot % 4 != 1).map(Slot).collect();
        for (node, operator) in world.nodes.iter_mut().zip(&self.operators) {
            for (position, beacon) in node.beacons_mut().enumerate() {
                beacon.is_misled = operator.faulty >> position & 1 == 1;
                (beacon.block_ms, beacon.delay_ms) =
                    if beacon.is_misled { (Some(1_000), 5) } else { (Some(2_000), 700) };
            }
        }
        if let Some((count, liar)) = self.liars {
            for node in nodes - count..nodes {
                world.nodes[node].beacons_mut().for_each(|beacon| beacon.is_misled = true);
                world.make_liar(node, liar);
            }
        }
        world.run_until_slot(SOURCES_DIFFER + 1);
        world
    }

    /// What the faulty client can do, by the set-up alone.
    fn predicted(&self, threshold: usize) -> Harm {
        let report = |node| {
            let BeaconSetup { rules, clients } = self.setup(node);
            let endpoint = |(role, clients)| EndpointReport {
                role,
                clients,
                condition: Condition::Healthy,
                checkpoints: None,
                is_trailing: false,
            };
            let endpoints = rules.roles.into_iter().zip(clients).map(endpoint).collect();
            Some(BeaconReport {
                endpoints,
                quorum: rules.quorum,
                two_clients: rules.two_clients,
                ..Default::default()
            })
        };
        let exposure = Exposure::of(&(0..self.operators.len()).map(report).collect::<Vec<_>>(), threshold);
        let risk = exposure
            .risks
            .iter()
            .find(|risk| (risk.layer, risk.client) == (Layer::Execution, faulty_client()));
        risk.map_or(Harm::Nothing, |risk| risk.harm)
    }

    fn check(&self) -> Harm {
        let (world, nodes) = (self.run(), self.operators.len());
        let liars = self.liars.map_or(0, |(count, _)| count);
        let sides: Vec<Option<bool>> =
            self.operators[..nodes - liars].iter().map(Operator::is_misled).collect();
        let misled = sides.iter().filter(|side| **side == Some(true)).count();
        let astray = sides.iter().filter(|side| **side != Some(false)).count();
        let permits = world.invalid_permits();
        if misled + liars < qbft::quorum(nodes) || (self.two_clients && liars == 0) {
            assert_eq!(permits, [], "{self:?}");
        }
        if self.above_quorum > 0 {
            let mut signers = permits.iter().filter(|(slot, _)| *slot == SOURCES_DIFFER);
            assert!(signers.all(|(_, node)| sides[*node] == Some(true)), "{self:?}");
        }
        let happened = match world.vote_in(SOURCES_DIFFER) {
            Some(data) if world.chain.is_invalid(data.source) => Harm::WrongFork,
            Some(_) => Harm::Nothing,
            None => Harm::Stop,
        };
        if astray + liars <= nodes - world.settings.threshold() {
            // Liars can cost rounds, but not the epoch.
            assert!(!world.checks.published_assignments(attesting(TARGETS_DIFFER)).is_empty(), "{self:?}");
            assert!(happened == Harm::Nothing || liars > 0, "{self:?}");
        }
        if liars == 0 {
            assert_eq!(happened, self.predicted(world.settings.threshold()), "{self:?}");
            self.check_alarm(&world);
        }
        happened
    }

    /// The checkpoints differ from slot 8 on.
    fn check_alarm(&self, world: &World) {
        let has = |is_faulty| {
            let mut operators = self.operators.iter();
            operators
                .any(|it| (0..it.roles.len()).any(|position| (it.faulty >> position & 1 == 1) == is_faulty))
        };
        for node in 0..self.operators.len() {
            let alarm =
                world.when(node, |event| matches!(event, EngineEvent::Split(sides) if sides.len() == 2));
            let is_in_time = alarm.map(|at| at < world.at(10, 0));
            assert_eq!(is_in_time, (has(true) && has(false)).then_some(true), "node {node} of {self:?}");
        }
    }
}

impl Operator {
    /// Which side the operator's node takes, if any. The engine's own rule is not used, since it is what is being checked.
    fn is_misled(&self) -> Option<bool> {
        let mains = self.roles.iter().filter(|role| **role == Main).count();
        let faulty_of = |count: usize| (self.faulty & ((1 << count) - 1)).count_ones() as usize;
        let is_misled =
            2 * faulty_of(mains) > mains || (2 * faulty_of(mains) == mains && self.faulty & 1 == 1);
        let all = self.roles.len();
        let support = if is_misled { faulty_of(all) } else { all - faulty_of(all) };
        (support >= self.quorum.map_or(1, usize::from)).then_some(is_misled)
    }
}

/// Every placement among four operators with these beacon nodes, up to the order of the operators.
fn placements(roles: &'static [Role]) -> Vec<Placement> {
    let kinds = 1usize << roles.len();
    let all = (0..kinds.pow(4)).map(|number| [0, 1, 2, 3].map(|node| number / kinds.pow(node) % kinds));
    let placement = |masks: [usize; 4]| Placement {
        operators: masks.map(|faulty| Operator { roles, faulty, quorum: None }).into(),
        ..Placement::default()
    };
    all.filter(|masks| masks.is_sorted()).map(placement).collect()
}

fn assert_all_harms_occur(placements: impl Iterator<Item = Placement>) {
    let harms: BTreeSet<Harm> = placements.map(|placement| placement.check()).collect();
    assert_eq!(harms, [Harm::Nothing, Harm::Stop, Harm::WrongFork].into());
}

#[test]
#[ignore = "takes over five seconds"]
fn every_placement_among_four_operators_with_one_or_two_beacon_nodes_does_what_is_predicted() {
    assert_all_harms_occur(LAYOUTS[..3].iter().flat_map(|roles| placements(roles)));
}

#[test]
#[ignore = "takes over five seconds"]
fn some_placements_among_four_operators_with_three_beacon_nodes_do_what_is_predicted() {
    assert_all_harms_occur(LAYOUTS[3..].iter().flat_map(|roles| placements(roles)).step_by(23));
}

#[test]
#[ignore = "by hand: 990 worlds are too many for the quick tests"]
fn by_hand_every_placement_among_four_operators_with_three_beacon_nodes_does_what_is_predicted() {
    assert_all_harms_occur(LAYOUTS[3..].iter().flat_map(|roles| placements(roles)));
}

#[test]
fn every_number_of_misled_operators_does_what_is_predicted_under_each_rule() {
    let variants = (0..8).flat_map(|bits| {
        let (above_quorum, two_clients, is_sparse) = (bits & 1, bits & 2 != 0, bits & 4 != 0);
        placements(&[Main]).into_iter().map(move |plain| Placement {
            above_quorum,
            two_clients,
            is_sparse,
            ..plain
        })
    });
    assert_all_harms_occur(variants);
}

/// The seed also selects how widespread the faulty client is, so that all numbers of misled operators occur.
fn drawn(seed: u64, nodes: usize) -> Placement {
    let mut random = Random::new(seed);
    let operator = |random: &mut Random| {
        let roles = LAYOUTS[random.below(LAYOUTS.len())];
        let faulty = (0..roles.len())
            .map(|position| usize::from(random.per_mille(100 + seed % 5 * 200)) << position)
            .sum();
        Operator { roles, faulty, quorum: (roles.len() > 1 && random.one_in(4)).then_some(2) }
    };
    let liars = [Liar::Equivocator, Liar::FalseStatus, Liar::Silent, Liar::JustificationForger];
    Placement {
        operators: (0..nodes).map(|_| operator(&mut random)).collect(),
        above_quorum: if random.one_in(3) { 1 + random.below(nodes - qbft::quorum(nodes)) } else { 0 },
        two_clients: random.one_in(3),
        liars: random
            .one_in(3)
            .then(|| (1 + random.below(qbft::faults(nodes)), liars[random.below(liars.len())])),
        is_sparse: random.one_in(2),
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn mixed_placements_among_four_operators_do_what_is_predicted() {
    assert_all_harms_occur((0..sim::test_sweep::length(30, 100)).map(|seed| drawn(seed, 4)));
}

#[test]
#[ignore = "takes over five seconds"]
fn placements_among_seven_to_thirteen_operators_do_what_is_predicted() {
    assert_all_harms_occur(
        (0..sim::test_sweep::length(10, 35)).map(|seed| drawn(seed, 7 + seed as usize % 7)),
    );
}
