//! Simulated key ceremonies with real keys and signatures, crashes, lost connections and liars.
//!
//! ```text
//!   seed ──► operators, liars and their lies ──► any message next, any node killed ──► all reconnect ──► every Invariant
//!     └────► a running cluster and its change ─► the same, while old shares sign and epochs pass ──┘
//! ```
//!
//! A ceremony has no time, so the only time here is the epochs of a running cluster. What varies is the order of events.

mod change;
mod invariant;
mod lies;
mod planned_fault;
mod running_cluster;
mod signer;
mod signing;
mod simulation;
mod world;

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use dkg::{Plan, Stage};
use qbft::PeerIndex;

pub(crate) use self::change::run_agreed;
use crate::world::fake::Random;
pub use invariant::Invariant;
pub use lies::{CeremonyLie, LyingOperator};
pub use signer::Signer;
pub use signing::{ceremony_key, drawn_key, sign};
pub use simulation::{
    Delivery, Interceptor, Node, Simulation, cluster, encode, existing_validator, import, new_operator,
    randomness,
};
use world::World;

#[derive(Clone, Debug)]
pub struct Outcome {
    pub purpose: Purpose,
    pub end: End,
    /// The first broken invariant, with details.
    pub broken: Option<(Invariant, String)>,
    /// How many nodes were killed and connections were lost.
    pub disturbances: u64,
    pub lies: u64,
    pub hash: [u8; 32],
    /// A log of all events, if logging was requested.
    pub lines: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Purpose {
    NewKeys,
    Change,
}

impl Purpose {
    /// Two of five seeds change a cluster.
    pub fn of(seed: u64) -> Purpose {
        if seed % 5 < 3 { Purpose::NewKeys } else { Purpose::Change }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum End {
    Keys,
    /// It has failed because of a culprit.
    Aborted,
    Stuck,
}

pub fn run(seed: u64, is_traced: bool) -> Outcome {
    match Purpose::of(seed) {
        Purpose::NewKeys => make(seed, is_traced),
        Purpose::Change => change::run(seed, is_traced),
    }
}

fn make(seed: u64, is_traced: bool) -> Outcome {
    let mut random = Random::new(seed ^ 0x0cee_d0b9);
    let nodes = [3, 4, 4, 4, 4, 4, 5][random.below(7)];
    let algorithm = if random.one_in(6) { "pedersen" } else { "default" };
    let simulation = Simulation::of(plans(nodes, algorithm), &[]);
    let liars = if random.one_in(3) {
        BTreeMap::new()
    } else {
        draw_liars(&simulation.peers(), &CeremonyLie::ALL, &mut random)
    };
    let mut world = World::new(simulation, liars, random, is_traced);
    let chance = [0, 150, 40][world.random.below(3)];
    let planned_crash = world.random.one_in(2).then(|| world.draw_crash(Stage::Leaving.step()));
    world.run(chance, planned_crash);
    let is_liar = |peer| world.liars.contains_key(&peer);
    let (end, broken) = invariant::check(&world.simulation, &is_liar, true);
    world.outcome(Purpose::NewKeys, end, broken)
}

/// Draws the liars: one, or up to all but one.
fn draw_liars(
    peers: &[PeerIndex],
    lies: &[CeremonyLie],
    random: &mut Random,
) -> BTreeMap<PeerIndex, LyingOperator> {
    let most = if random.one_in(4) { peers.len() - 1 } else { 1 };
    let liar = |random: &mut Random| (peers[random.below(peers.len())], LyingOperator::draw(random, lies));
    (0..most).map(|_| liar(random)).collect()
}

/// Plans by size and algorithm. Making a cluster costs more than a ceremony, so they are used again.
fn plans(nodes: u8, algorithm: &'static str) -> Vec<Plan> {
    static KNOWN: Mutex<BTreeMap<(u8, &str), Vec<Plan>>> = Mutex::new(BTreeMap::new());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    known
        .entry((nodes, algorithm))
        .or_insert_with(|| Simulation::plans(&cluster(nodes, 1), algorithm))
        .clone()
}
