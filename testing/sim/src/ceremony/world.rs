//! The events of a simulated ceremony: messages in any order, killed nodes, lost connections; in the end, all nodes reconnect.

use std::collections::{BTreeMap, BTreeSet};

use dkg::Input;
use qbft::PeerIndex;

use super::planned_fault::{FaultKind, PlannedFault};
use super::running_cluster::Cluster;
use super::simulation::sender;
use super::{End, Invariant, LyingOperator, Outcome, Purpose, Simulation};
use crate::world::fake::{Random, hash};

/// Messages that are delivered before all nodes reconnect, at most. An undisturbed ceremony of four has about 250.
const MOST_MESSAGES: u64 = 1_500;

pub(super) struct World {
    pub(super) simulation: Simulation,
    pub(super) liars: BTreeMap<PeerIndex, LyingOperator>,
    pub(super) random: Random,
    /// The running cluster, if it is changed.
    pub(super) cluster: Option<Cluster>,
    pub(super) planned_fault: Option<PlannedFault>,
    /// Messages from the first to the second operator are lost.
    pub(super) cut: BTreeSet<(PeerIndex, PeerIndex)>,
    /// The same, until all nodes reconnect.
    pub(super) cut_for_now: BTreeSet<(PeerIndex, PeerIndex)>,
    has_reported: BTreeSet<PeerIndex>,
    disturbances: u64,
    hash: [u8; 32],
    lines: Vec<String>,
    is_traced: bool,
}

impl World {
    pub(super) fn new(
        simulation: Simulation,
        liars: BTreeMap<PeerIndex, LyingOperator>,
        random: Random,
        is_traced: bool,
    ) -> World {
        let mut world = World {
            simulation,
            liars: BTreeMap::new(),
            random,
            cluster: None,
            planned_fault: None,
            cut: BTreeSet::new(),
            cut_for_now: BTreeSet::new(),
            has_reported: BTreeSet::new(),
            disturbances: 0,
            hash: [0; 32],
            lines: Vec::new(),
            is_traced,
        };
        liars.into_iter().for_each(|(peer, liar)| world.corrupt(peer, liar));
        world
    }

    pub(super) fn corrupt(&mut self, peer: PeerIndex, mut liar: LyingOperator) {
        liar.learn(&self.simulation.node(peer).seed);
        self.liars.insert(peer, liar);
    }

    /// Runs until there are no more messages. One node may be killed when it reaches a step.
    pub(super) fn run(&mut self, chance: u64, mut planned_crash: Option<(PeerIndex, u64)>) {
        for _ in 0..MOST_MESSAGES {
            if let Some((victim, step)) = planned_crash
                && self.simulation.node(victim).step >= step
            {
                planned_crash = None;
                self.disturbances += 1;
                self.simulation.restart(victim);
            }
            if chance > 0 && self.random.one_in(chance) {
                self.disturb();
            }
            // Messages on different streams overtake each other.
            let near = self.simulation.in_flight.len().min(8);
            if near == 0 {
                break;
            }
            let position = self.random.below(near);
            self.deliver(position);
        }
        self.reconnect_all();
        // A peer may fail only now, so its cut connections are restored as well.
        while !self.simulation.in_flight.is_empty() || !self.cut_for_now.is_empty() {
            if self.simulation.in_flight.is_empty() {
                self.reconnect_all();
            } else {
                self.deliver(0);
            }
        }
    }

    fn deliver(&mut self, position: usize) {
        let Some((to, input)) = self.simulation.in_flight.remove(position) else { return };
        let is_lost = |from| self.cut.contains(&(from, to)) || self.cut_for_now.contains(&(from, to));
        if sender(&input).is_some_and(is_lost) {
            return;
        }
        let line = format!("{to} {input:?}");
        self.hash = hash(&[&self.hash, line.as_bytes()]);
        self.note(&line);
        // A node that is killed has carried out some of its outputs only.
        let is_due = self.planned_fault.as_ref().is_some_and(|one| one.is_due(&self.simulation, to));
        let due = if is_due { self.planned_fault.take() } else { None };
        let mut left = due.as_ref().and_then(PlannedFault::outputs).unwrap_or(usize::MAX);
        let (liars, random) = (&mut self.liars, &mut self.random);
        self.simulation.deliver(to, input, &mut |from, output| {
            if left == 0 {
                return Vec::new();
            }
            left -= 1;
            match liars.get_mut(&from) {
                Some(liar) => liar.send(output, random),
                None => vec![output],
            }
        });
        if let Some(due) = due {
            self.disturbances += 1;
            self.note(&format!("{to} breaks off: {due:?}"));
            self.inject(due);
        }
        self.report_failures();
        if let Some(cluster) = &mut self.cluster {
            cluster.watch(&mut self.simulation, &self.liars, &mut self.random);
        }
    }

    fn inject(&mut self, fault: PlannedFault) {
        let PlannedFault { who, how, .. } = fault;
        match how {
            FaultKind::Dies(_) => self.simulation.leave(who),
            FaultKind::Returns(_) => self.simulation.restart(who),
            FaultKind::FallsSilent { to, is_for_good } => {
                let lost = to.into_iter().map(|to| (who, to));
                if is_for_good { self.cut.extend(lost) } else { self.cut_for_now.extend(lost) }
            }
            FaultKind::Lies(liar) => self.corrupt(who, liar),
        }
    }

    /// Makes each failed node notify all others, as the real host does.
    fn report_failures(&mut self) {
        for node in &self.simulation.nodes {
            let me = node.plan.me();
            let Some(failure) = node.failure.as_ref().filter(|_| !self.has_reported.contains(&me)) else {
                continue;
            };
            self.has_reported.insert(me);
            let why = failure.cause.to_string();
            let others = self.simulation.nodes.iter().map(|node| node.plan.me()).filter(|peer| *peer != me);
            let reported = others.map(|peer| (peer, Input::GaveUp { peer: me, why: why.clone() }));
            self.simulation.in_flight.extend(reported);
        }
    }

    /// The same operators start over, without their journals.
    pub(super) fn start_over(&mut self) {
        self.note("all start over");
        self.simulation.start_over(1);
        self.has_reported.clear();
        self.planned_fault = None;
        for (peer, liar) in &mut self.liars {
            liar.learn(&self.simulation.node(*peer).seed);
        }
    }

    pub(super) fn note(&mut self, line: &str) {
        if self.is_traced {
            self.lines.push(line.chars().take(160).collect());
        }
    }

    /// Draws a node that is killed when it reaches a step. Some steps are so short that random crashes hardly ever meet them.
    pub(super) fn draw_crash(&mut self, last: u64) -> (PeerIndex, u64) {
        (self.draw_peer(), self.random.below(1 + last as usize) as u64)
    }

    pub(super) fn draw_peer(&mut self) -> PeerIndex {
        let peers = self.simulation.peers();
        peers[self.random.below(peers.len())]
    }

    /// Kills a node, which restarts from its journal, or cuts a connection for a moment.
    fn disturb(&mut self) {
        let victim = self.draw_peer();
        self.disturbances += 1;
        if self.random.one_in(2) {
            return self.simulation.restart(victim);
        }
        let other = self.draw_peer();
        if other != victim {
            self.simulation.disconnect(victim, other);
        }
    }

    fn reconnect_all(&mut self) {
        self.cut_for_now.clear();
        let peers = self.simulation.peers();
        for (position, one) in peers.iter().enumerate() {
            peers[..position].iter().for_each(|other| self.simulation.disconnect(*one, *other));
        }
        let is_gone = |peer: &PeerIndex| {
            self.simulation.nodes.iter().any(|node| node.plan.me() == *peer && node.is_gone)
        };
        let gone: Vec<PeerIndex> = peers.iter().copied().filter(is_gone).collect();
        gone.into_iter().for_each(|peer| self.simulation.miss(peer));
    }

    pub(super) fn outcome(self, purpose: Purpose, end: End, broken: Option<(Invariant, String)>) -> Outcome {
        let lies = self.liars.values().map(|liar| liar.lies_told).sum();
        let World { disturbances, hash, lines, .. } = self;
        Outcome { purpose, end, broken, disturbances, lies, hash, lines }
    }
}
