//! The events of a world: first any of them with every fault, then a time without faults in which one change has to succeed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::NewCluster;
use qbft::{PeerIndex, faults};
use reconfiguration::limits::{LIFETIME_S, USUAL_LIFETIME_S};
use reconfiguration::{Content, Id, Query, Rejection, SignedMessage};

use super::checker::{Checker, Invariant};
use super::contents;
use super::liar::{Liar, Lie};
use super::node::{Flaw, Node};
use crate::world::fake::{Random, hash};

const EVENTS_PER_NODE: usize = 100;
/// The number of fault-free rounds that a change may take. In each round, every node polls every other one.
const ROUNDS: usize = 12;

pub(super) struct World<'a> {
    cluster: &'a NewCluster,
    nodes: BTreeMap<PeerIndex, Node>,
    in_flight: Vec<(PeerIndex, Vec<SignedMessage>)>,
    overheard: Vec<SignedMessage>,
    topics: Vec<Id>,
    now: u64,
    random: Random,
    is_traced: bool,
    pub(super) checker: Checker,
    pub(super) refused: u64,
    pub(super) hash: [u8; 32],
    pub(super) lines: Vec<String>,
}

impl World<'_> {
    pub(super) fn new(
        cluster: &NewCluster,
        mut random: Random,
        flaw: Option<Flaw>,
        is_traced: bool,
    ) -> World<'_> {
        let count = cluster.nodes.len();
        let most = if random.one_in(3) { 0 } else { faults(count) };
        let liars: BTreeSet<PeerIndex> = (0..most).map(|_| PeerIndex(random.below(count) as u8)).collect();
        let lock = Arc::new(cluster.lock.clone());
        let honest = (0..).map(PeerIndex).zip(&cluster.nodes).filter(|(peer, _)| !liars.contains(peer));
        let nodes = honest.map(|(peer, node)| (peer, Node::new(Arc::clone(&lock), node.key.clone(), flaw)));
        World {
            cluster,
            nodes: nodes.collect(),
            in_flight: Vec::new(),
            overheard: Vec::new(),
            topics: Vec::new(),
            now: 1_800_000_000,
            random,
            is_traced,
            checker: Checker::new(count as u8, liars),
            refused: 0,
            hash: [0; 32],
            lines: Vec::new(),
        }
    }

    pub(super) fn run(&mut self) {
        self.note(format!("{} nodes, liars {:?}", self.cluster.nodes.len(), self.checker.liars));
        for _ in 0..EVENTS_PER_NODE * self.cluster.nodes.len() {
            self.any_event();
            if self.checker.broken.is_some() {
                return;
            }
        }
        self.heal();
        self.last_change();
        // Few worlds get a new lock amid their faults, so most attempts at a second one are made here.
        if self.checker.new_lock().is_some() {
            self.last_change();
        }
    }

    fn note(&mut self, event: String) {
        self.hash = hash(&[&self.hash, event.as_bytes()]);
        if self.is_traced {
            self.lines.push(format!("{} {event}", self.now));
        }
    }

    fn pass(&mut self, seconds: u64) {
        self.now += seconds;
        self.nodes.values_mut().for_each(|node| node.now = self.now.saturating_add_signed(node.skew));
    }

    fn honest(&self) -> Vec<PeerIndex> {
        self.nodes.keys().copied().collect()
    }

    fn any_honest(&mut self) -> PeerIndex {
        self.honest()[self.random.below(self.nodes.len())]
    }

    /// Lets a node or its operator do something, and notes the result.
    fn at<T: std::fmt::Debug>(
        &mut self,
        peer: PeerIndex,
        what: &str,
        work: impl FnOnce(&mut Node, &mut Checker) -> T,
    ) -> T {
        let result = work(self.nodes.get_mut(&peer).expect("it is honest"), &mut self.checker);
        self.note(format!("node {peer} {what}: {result:?}"));
        result
    }

    fn any_event(&mut self) {
        let most = if self.random.one_in(150) { 3 * 86_400 } else { 10 };
        let seconds = self.random.below(most) as u64;
        self.pass(seconds);
        let peer = self.any_honest();
        if !self.nodes[&peer].is_up {
            if self.random.one_in(4) {
                self.at(peer, "restarts", |node, _| node.restart());
            }
            return;
        }
        match self.random.below(100) {
            0..35 => {
                let requested = self.any_honest();
                self.query(peer, requested);
                self.deliver_any();
            }
            35..45 => self.deliver_any(),
            45..65 => self.act(peer),
            65..85 => self.operate(peer),
            85..87 => {
                let content =
                    contents::draw(self.cluster.nodes.len() as u8, self.nodes[&peer].now, &mut self.random);
                let lifetime_s = [200, 3600, USUAL_LIFETIME_S, LIFETIME_S][self.random.below(4)];
                let _ = self.suggest(peer, content, lifetime_s);
            }
            87..96 => self.lie(),
            _ => self.inject_fault(peer),
        }
    }

    fn inject_fault(&mut self, peer: PeerIndex) {
        match self.random.below(8) {
            0..3 => self.at(peer, "crashes", |node, _| node.is_up = false),
            3 => self.at(peer, "is restored", Node::restore),
            4 => self.at(peer, "cannot hold a ceremony", |node, checker| node.fail_ceremony(false, checker)),
            _ => {
                let most = [20, 20, 200, 2 * 86_400][self.random.below(4)];
                let skew = self.random.between(-most, most);
                self.at(peer, &format!("has its clock {skew} s ahead"), |node, _| node.skew = skew);
            }
        }
    }

    fn query(&mut self, requester: PeerIndex, requested: PeerIndex) {
        let response = Query::of(&self.nodes[&requester].pool).response(&self.nodes[&requested].pool);
        if self.nodes[&requested].is_up && !response.is_empty() {
            self.overheard.extend(response.iter().copied().cloned());
            self.in_flight.push((requester, response.into_iter().cloned().collect()));
        }
    }

    /// Delivers a random in-flight response, so responses are reordered. Some are lost.
    fn deliver_any(&mut self) {
        if !self.in_flight.is_empty() {
            let response = self.in_flight.swap_remove(self.random.below(self.in_flight.len()));
            if !self.random.one_in(8) {
                self.deliver(response);
            }
        }
    }

    fn deliver(&mut self, (to, messages): (PeerIndex, Vec<SignedMessage>)) {
        if self.nodes[&to].is_up {
            let what = format!("gets {} statements and refuses", messages.len());
            self.refused += self.at(to, &what, |node, checker| node.receive(messages, checker));
        }
    }

    fn act(&mut self, peer: PeerIndex) {
        self.at(peer, "acts", Node::act);
        let Some(id) = self.nodes[&peer].ceremony() else { return };
        let is_there =
            |other: &PeerIndex| self.nodes[other].is_up && self.nodes[other].ceremony() == Some(id);
        if self.checker.locks.contains(&id) || self.checker.participants(id).iter().all(is_there) {
            self.at(peer, "goes on with its ceremony", Node::advance_ceremony);
        }
    }

    fn operate(&mut self, peer: PeerIndex) {
        let Some(&id) = self.topics.iter().rev().nth(self.random.below(3)) else { return };
        let (declines, is_cut_short) = (self.random.one_in(12), self.random.one_in(20));
        let has_responded = self.nodes[&peer].pool.entry(id).is_some_and(|entry| entry.has_consent());
        let _ = match (declines, has_responded && self.random.one_in(2)) {
            (true, _) => self.at(peer, &format!("declines {id}"), |node, checker| node.decline(id, checker)),
            (false, true) => return,
            (false, false) => {
                let insists = self.random.one_in(6);
                self.approve(peer, id, is_cut_short, insists)
            }
        };
    }

    /// Makes an operator approve a suggestion. If `insists` is set, the operator follows a rejection's advice, declines the conflicting
    /// suggestion and tries again.
    fn approve(
        &mut self,
        peer: PeerIndex,
        id: Id,
        is_cut_short: bool,
        insists: bool,
    ) -> Result<Id, Rejection> {
        loop {
            let approved = self
                .at(peer, &format!("approves {id}"), |node, checker| node.approve(id, is_cut_short, checker));
            let (Err(Rejection::Conflict(name)), true) = (&approved, insists) else { return approved };
            let mut ids = self.nodes[&peer].pool.entries().into_iter().map(|entry| entry.id);
            let other = ids.find(|other| other.to_string() == *name).expect("the pool names it");
            if self
                .at(peer, &format!("declines {other}"), |node, checker| node.decline(other, checker))
                .is_err()
            {
                return approved;
            }
            self.at(peer, "acts", Node::act);
        }
    }

    fn suggest(&mut self, peer: PeerIndex, content: Content, lifetime_s: u64) -> Result<Id, Rejection> {
        let what = format!("suggests {content:?} for {lifetime_s} s");
        let id = self.at(peer, &what, |node, checker| node.suggest(content, lifetime_s, checker))?;
        self.topics.push(id);
        Ok(id)
    }

    fn lie(&mut self) {
        let Some(&me) = self.checker.liars.iter().nth(self.random.below(self.checker.liars.len().max(1)))
        else {
            return;
        };
        let lie = Lie::draw(&mut self.random);
        self.note(format!("liar {me}: {lie:?}"));
        let World { cluster, now, overheard, topics, checker, random, nodes, in_flight, .. } = self;
        let responses =
            Liar { me, cluster, now: *now, overheard, topics, checker, random }.lie_to(lie, nodes.len());
        in_flight.extend(nodes.keys().copied().zip(responses).filter(|(_, response)| !response.is_empty()));
    }

    /// All nodes run with the right time. Their operators end ceremonies of which nobody can have a lock.
    fn heal(&mut self) {
        self.note("the faults end".to_owned());
        self.nodes.values_mut().for_each(|node| node.skew = 0);
        self.pass(0);
        self.nodes.values_mut().filter(|node| !node.is_up).for_each(Node::restart);
        (0..3).for_each(|_| self.round());
        for peer in self.honest() {
            if let Some(id) = self.nodes[&peer].ceremony().filter(|id| !self.checker.locks.contains(id)) {
                self.checker.gives_up(id);
                self.at(peer, "has its ceremony ended", |node, checker| node.fail_ceremony(true, checker));
            }
        }
    }

    fn round(&mut self) {
        self.pass(1);
        self.lie();
        for requester in self.honest() {
            for requested in self.honest().into_iter().filter(|requested| *requested != requester) {
                self.query(requester, requested);
                std::mem::take(&mut self.in_flight).into_iter().for_each(|response| self.deliver(response));
            }
            self.act(requester);
        }
    }

    /// The honest operators want a change that needs no liar. After a new lock they try all the same.
    fn last_change(&mut self) {
        let (author, nodes) = (self.any_honest(), self.cluster.nodes.len() as u8);
        let leaving: Vec<u8> = self.checker.liars.iter().map(|liar| liar.0).collect();
        let content = match (&leaving[..], self.random.below(3)) {
            ([], _) => contents::draw(nodes, self.now, &mut self.random),
            (_, 0) => contents::fees(self.now, &mut self.random),
            ([liar], 1) => contents::replace(*liar),
            _ => Content::RemoveOperators { leaving, helping: Vec::new(), threshold: None },
        };
        let id = self.suggest(author, content, USUAL_LIFETIME_S).expect("an honest author has room");
        let mut rejections = BTreeMap::new();
        for _ in 0..ROUNDS {
            for peer in self.honest() {
                let node = &self.nodes[&peer];
                if node.pool.entry(id).is_some_and(|entry| node.pool.waits_for_me(entry, node.now)) {
                    rejections.insert(peer, self.approve(peer, id, false, true).err());
                }
            }
            self.round();
            if self.checker.carried_out.contains(&id) || self.checker.locks.contains(&id) {
                // Let the other nodes learn of it.
                return (0..2).for_each(|_| self.round());
            }
        }
        // A new lock voids all suggestions for the old one.
        let is_void = !self.checker.locks.is_empty();
        self.checker
            .require(is_void, Invariant::CarriedOut, || format!("{id} is not; refusals: {rejections:?}"));
    }
}
