//! Ceremonies that give a running cluster new shares, or remove or import a validator.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use cluster::{Enr, GroupKey, Lock, NewCluster};
use dkg::{Change, Compatibility, Plan, Stage};
use qbft::PeerIndex;

use super::planned_fault::PlannedFault;
use super::running_cluster::Cluster;
use super::world::World;
use super::{
    CeremonyLie, End, Invariant, Outcome, Purpose, Signer, Simulation, cluster, draw_liars, import,
    invariant, new_operator,
};
use crate::world::fake::Random;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Scenario {
    nodes: u8,
    what: ChangeKind,
    is_mixed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ChangeKind {
    /// The same operators get new shares.
    Reshare,
    /// The cluster removes the validator at this position, which is one of two.
    RemoveValidator(usize),
    /// This operator imports a validator.
    ImportValidator(u8),
    /// Another operator replaces this one.
    Replace(u8),
    Add,
    /// One operator leaves. If it helps, it takes part.
    Remove {
        leaving: u8,
        helps: bool,
    },
}

/// The operators that take part in a change, and the keys.
#[derive(Clone)]
struct Participants {
    plans: Vec<Plan>,
    keys: Vec<GroupKey>,
    threshold: usize,
    /// Old operators that do not take part.
    absent: usize,
    joining: Vec<PeerIndex>,
}

impl Scenario {
    fn draw(random: &mut Random) -> Scenario {
        let mut nodes = [3, 4, 4, 4, 4, 5][random.below(6)];
        let one = random.below(nodes.into()) as u8;
        let what = match random.below(6) {
            0 if one % 2 == 1 => ChangeKind::RemoveValidator(usize::from(one / 2)),
            0 => ChangeKind::Reshare,
            2 if nodes != 5 && one < 2 => ChangeKind::ImportValidator(one),
            1 | 2 => ChangeKind::Replace(one),
            3 => ChangeKind::Add,
            kind => ChangeKind::Remove { leaving: one, helps: kind == 5 },
        };
        if matches!(what, ChangeKind::Remove { .. }) {
            nodes = nodes.max(4);
        }
        // Charon does not raise the threshold when operators join, and cannot move validators.
        let is_mixed = random.one_in(8)
            && !matches!(
                what,
                ChangeKind::Add | ChangeKind::RemoveValidator(_) | ChangeKind::ImportValidator(_)
            );
        Scenario { nodes, what, is_mixed }
    }

    /// The participants, by scenario. Making a cluster costs more than a ceremony, so they are used again.
    fn participants(self) -> Participants {
        static KNOWN: Mutex<BTreeMap<Scenario, Participants>> = Mutex::new(BTreeMap::new());
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        known.entry(self).or_insert_with(|| self.prepare()).clone()
    }

    fn prepare(self) -> Participants {
        let validators = if matches!(self.what, ChangeKind::RemoveValidator(_)) { 2 } else { 1 };
        let running = cluster(self.nodes, validators);
        let record = Enr::new(&new_operator(1), None, None);
        let (change, joining) = match self.what {
            ChangeKind::Reshare => (Change::Reshare, None),
            ChangeKind::RemoveValidator(position) => (Change::RemoveValidators([position].into()), None),
            ChangeKind::ImportValidator(dealer) => (import(dealer, &[1]), None),
            ChangeKind::Replace(leaving) => {
                let leaving = PeerIndex(leaving);
                (Change::ReplaceOperator { leaving, joining: record }, Some(leaving))
            }
            ChangeKind::Add => (Change::AddOperators(vec![record]), Some(PeerIndex(self.nodes))),
            ChangeKind::Remove { leaving, helps } => {
                let leaving = vec![PeerIndex(leaving)];
                let helping = if helps { leaving.clone() } else { Vec::new() };
                (Change::RemoveOperators { leaving, helping, threshold: None }, None)
            }
        };
        let compatibility =
            if self.is_mixed { Compatibility::WithCharon } else { Compatibility::PhalanxOnly };
        Participants::of(&running, &change, joining, compatibility)
    }
}

impl Participants {
    /// The operator that joins at this position has the key `new_operator(1)`.
    fn of(
        running: &NewCluster,
        change: &Change,
        joining: Option<PeerIndex>,
        compatibility: Compatibility,
    ) -> Participants {
        let new = joining.map(|_| new_operator(1));
        let plans = Simulation::plans_of_change(running, new.as_slice(), change, compatibility);
        let joining: Vec<PeerIndex> = joining.into_iter().collect();
        Participants {
            keys: running.lock.validators.iter().map(|validator| validator.group_key).collect(),
            threshold: running.lock.definition.threshold as usize,
            absent: running.nodes.len() + joining.len() - plans.len(),
            plans,
            joining,
        }
    }
}

pub(super) fn run(seed: u64, is_traced: bool) -> Outcome {
    let mut random = Random::new(seed ^ 0x7a6e_50f5);
    let scenario = Scenario::draw(&mut random);
    hold(scenario.participants(), !scenario.is_mixed, &format!("{scenario:?}"), random, is_traced)
}

/// Runs the ceremony of a change that the operators have agreed on, with faults and liars of its own.
pub(crate) fn run_agreed(
    seed: u64,
    running: &NewCluster,
    change: &Change,
    joining: Option<PeerIndex>,
    is_traced: bool,
) -> Outcome {
    let participants = Participants::of(running, change, joining, Compatibility::PhalanxOnly);
    hold(participants, true, &format!("{change:?}"), Random::new(seed), is_traced)
}

fn hold(
    participants: Participants,
    has_handover: bool,
    what: &str,
    mut random: Random,
    is_traced: bool,
) -> Outcome {
    let Participants { plans, keys, threshold, absent, joining } = participants;
    let simulation = Simulation::of(plans, &keys);
    let liars = match random.one_in(3) {
        true => draw_liars(&simulation.peers(), &CeremonyLie::OF_CHANGES, &mut random),
        false => BTreeMap::new(),
    };
    let mut cluster = Cluster::new(keys, threshold, &mut random);
    cluster.absent = (0..absent).map(|_| Signer::new(&cluster.keys)).collect();
    cluster.joining = joining;
    cluster.has_handover = has_handover;
    let mut world = World::new(simulation, liars, random, is_traced);
    if world.random.one_in(6) {
        let who = world.draw_peer();
        cluster.draw_bad_disk(who, &mut world.random);
    }
    world.cluster = Some(cluster);
    if !world.random.one_in(4) {
        let (who, peers) = (world.draw_peer(), world.simulation.peers());
        world.planned_fault = Some(PlannedFault::draw(who, &peers, &mut world.random));
    }
    world.note(&format!("{what}, {:?}", world.planned_fault));
    let chance = [0, 0, 150, 40][world.random.below(4)];
    let planned_crash = world.random.one_in(4).then(|| world.draw_crash(Stage::Leaving.step() - 2));
    world.run(chance, planned_crash);
    let (mut end, mut broken) = check(&mut world);
    let may_start_over = broken.is_none() && lock(&world.simulation).is_none();
    if may_start_over && world.random.one_in(3) {
        world.start_over();
        let mut cluster = world.cluster.take().expect("it runs");
        let is_bound = cluster.may_have_lock();
        if !is_bound {
            cluster.resume(&mut world.simulation);
        }
        world.cluster = Some(cluster);
        world.run(0, None);
        (end, broken) = check(&mut world);
        if is_bound && let Some(second) = lock(&world.simulation) {
            let why = format!("there may be a lock, and {} is another", second.lock_hash);
            broken = broken.or(Some((Invariant::OneLock, why)));
        }
    }
    world.outcome(Purpose::Change, end, broken)
}

fn lock(simulation: &Simulation) -> Option<Lock> {
    simulation.nodes.iter().find_map(|node| node.made.as_ref()).map(|made| made.lock.clone())
}

fn check(world: &mut World) -> (End, Option<(Invariant, String)>) {
    let World { simulation, liars, cut, cluster, .. } = world;
    let cluster = cluster.as_mut().expect("it runs");
    let is_liar = |peer| liars.contains_key(&peer);
    let is_complete = cut.is_empty() && !simulation.nodes.iter().any(|node| node.is_gone);
    let (end, broken) = invariant::check(simulation, &is_liar, is_complete);
    let broken = cluster.broken.take().or(broken);
    if broken.is_some() {
        return (end, broken);
    }
    let lock = lock(simulation);
    if let Some(lock) = &lock {
        // An operator that missed the end gets the lock from another one.
        for node in &mut simulation.nodes {
            let needs_it = node.made.is_none() && !node.ceremony.is_leaving() && !is_liar(node.plan.me());
            if needs_it && !node.finish_with(lock) {
                let why = format!("operator {} cannot finish with the lock", node.plan.me());
                return (end, Some((Invariant::AllOrNobody, why)));
            }
        }
    }
    (end, cluster.check_new_shares(simulation, liars, lock.as_ref()))
}
