//! Keepers with disks, behind hostile nodes. An operator is replaced while signatures are under way.
//!
//! The nodes ask for two messages at each leaf, and lose, repeat, reorder and forge envelopes. Any keeper can crash. In each
//! generation, f operators lie, restore old ledgers or die. At the end the network calms down, and one more leaf must sign.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use fastrand::Rng;

use crate::ledger::Floors;
use crate::tests::cluster::carry_over;
use crate::tests::eavesdropper::{Eavesdropper, Leak};
use crate::tests::fixture::{Fixture, HIGHEST_FLOORS, SMALL, VALIDATOR};
use crate::tests::keepers::reseal;
use crate::tests::liar::lie;
use crate::{
    Age, Envelope, Error, Input, Keeper, Leaf, Ledger, Opened, Output, SparseTree, StoredLeaf, Subject, Tree,
};

/// The leaves of tree 1. The last one is kept for the calm at the end.
const DUTY_LEAVES: u32 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Violation {
    /// Honest keepers have released masks of one leaf for two messages, or with the seeds of two generations.
    OpenedTwice,
    /// An honest keeper has voted for two messages at one leaf.
    VotedTwice,
    InvalidSignature,
    HonestOperatorAccused,
    LiarNotNamed,
    ForgeryAccepted,
    NoSignatureInTheCalm,
    Leak(Leak),
}

/// A crash during the write with this number, counted over all keepers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Crash {
    pub(super) write: usize,
    /// Whether the write reaches the disk before the crash.
    pub(super) is_durable: bool,
}

/// How often things have happened.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    pub(super) writes: usize,
    pub(super) crashes: usize,
    pub(super) restores: usize,
    pub(super) refusals: usize,
    pub(super) lies: usize,
    pub(super) forgeries: usize,
    pub(super) openings: usize,
    /// Openings with the old seeds after some keeper has retired.
    pub(super) openings_across_a_handover: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Honest,
    /// Votes for everything, and lies in any field.
    Liar,
    Restorer,
    /// Is honest until it dies, at a random moment.
    Mortal,
    Dead,
}

const FAULTY_ROLES: [Role; 6] =
    [Role::Liar, Role::Liar, Role::Restorer, Role::Restorer, Role::Mortal, Role::Dead];

struct Machine {
    operator: usize,
    role: Role,
    /// The generation of the keeper's secrets: 0 or 1.
    generation: usize,
    keeper: Keeper,
    /// Every ledger that was ever on the disk. The last one is there now.
    disk: Vec<Ledger>,
    pending_writes: VecDeque<(u64, Ledger)>,
}

struct InFlight {
    /// The generation of the keeper that the envelope is for.
    generation: usize,
    envelope: Envelope,
}

pub(super) struct World {
    random: Rng,
    crash: Option<Crash>,
    /// The secrets and the stock of each generation.
    generations: Vec<(Fixture, Vec<StoredLeaf>)>,
    /// A faulty operator of each generation.
    eavesdroppers: Vec<Eavesdropper>,
    top_tree: SparseTree,
    bottom_tree: SparseTree,
    /// For each contested leaf, two requests that conflict.
    requests: Vec<[Input; 2]>,
    machines: Vec<Machine>,
    in_flight: Vec<InFlight>,
    age: Age,
    is_calm: bool,
    counts: Counts,
    votes: BTreeMap<(usize, Leaf), Vec<u8>>,
    releases: BTreeMap<Leaf, (usize, Vec<u8>)>,
    /// The machines that have opened each leaf.
    openers: BTreeSet<(Leaf, usize)>,
    /// Each leaf, accusing machine and accused operator.
    accusations: BTreeSet<(Leaf, usize, usize)>,
}

impl World {
    pub(super) fn new(operators: usize, seed: u64, crash: Option<Crash>) -> World {
        let mut random = Rng::with_seed(seed);
        let fixture = Fixture::new(SMALL, operators, seed);
        let top = fixture.deal(Tree::Top, 2);
        let bottom = fixture.deal(Tree::Bottom(1), DUTY_LEAVES);
        let mut requests = vec![
            [&bottom[..], &bottom[..1]].map(|stock| Input::Certify(fixture.root(Tree::Bottom(1), stock))),
        ];
        for offset in 0..DUTY_LEAVES - 1 {
            requests.push([1, 2].map(|byte| Input::Sign {
                index: fixture.duty_index(offset),
                message: fixture.message(byte),
            }));
        }

        let newcomer = random.usize(..operators);
        let mut world = World {
            random,
            crash,
            top_tree: fixture.sparse_tree(Tree::Top, &top),
            bottom_tree: fixture.sparse_tree(Tree::Bottom(1), &bottom),
            generations: Vec::new(),
            eavesdroppers: Vec::new(),
            requests,
            machines: Vec::new(),
            in_flight: Vec::new(),
            age: Age::default(),
            is_calm: false,
            counts: Counts::default(),
            votes: BTreeMap::new(),
            releases: BTreeMap::new(),
            openers: BTreeSet::new(),
            accusations: BTreeSet::new(),
        };
        let stock = [top, bottom].concat();
        world.add_generation(&fixture, &stock);
        let next = fixture.next(newcomer, 0);
        world.add_generation(&next, &carry_over(&fixture, &next, &stock, &mut Some)[&newcomer]);
        world
    }

    /// Each generation has its own machines and its own faults. The old machines keep running after they have retired.
    fn add_generation(&mut self, fixture: &Fixture, stock: &[StoredLeaf]) {
        let generation = self.generations.len();
        self.generations.push((fixture.clone(), stock.to_vec()));
        let mut roles = vec![Role::Honest; fixture.secrets.len()];
        for role in &mut roles[..fixture.secrets[0].generation().faults()] {
            *role = self.random.choice(FAULTY_ROLES).expect("a role");
        }
        self.random.shuffle(&mut roles);
        let faulty = roles.iter().position(|role| *role != Role::Honest).expect("a faulty operator");
        self.eavesdroppers.push(Eavesdropper::new(fixture, faulty));
        for (operator, role) in roles.into_iter().enumerate() {
            self.add_machine(operator, role, generation);
        }
    }

    fn add_machine(&mut self, operator: usize, role: Role, generation: usize) {
        let fixture = &self.generations[generation].0;
        let secrets = fixture.secrets[operator].clone();
        let mut ledger = Ledger::new(secrets.generation(), &fixture.hasher, VALIDATOR);
        if role == Role::Liar {
            // A liar votes without waiting for reports.
            for sender in 0..fixture.secrets.len() {
                ledger.add_report(sender, Floors::default());
            }
        }
        let keeper = Keeper::new(secrets, ledger.clone()).expect("the same generation");
        self.machines.push(Machine {
            operator,
            role,
            generation,
            keeper,
            disk: vec![ledger],
            pending_writes: VecDeque::new(),
        });
    }

    /// Runs the world to its end, and adds to `counts`.
    pub(super) fn run(mut self, counts: &mut Counts) -> Result<(), Violation> {
        self.counts = *counts;
        let operators = self.generations[0].0.secrets.len();
        let steps = 50 * operators * operators;
        let handover_begins = self.random.usize(steps / 8..steps / 2);
        for step in 0..steps {
            let machine = self.random.usize(..self.machines.len());
            match self.random.u16(..1000) {
                0..30 => self.request()?,
                30..34 => self.restart(machine),
                34..60 => self.restore(machine),
                60..62 => self.age.epochs += 1,
                62..72 => self.kill(machine),
                72..120 if step >= handover_begins => self.retire(machine)?,
                120..350 => self.finish_write(machine)?,
                _ => self.deliver()?,
            }
        }
        self.sign_in_the_calm()?;
        *counts = self.counts;
        Ok(())
    }

    /// Some nodes ask for one of two messages. In half of the cases, the other nodes ask for the other message.
    fn request(&mut self) -> Result<(), Violation> {
        let mut pair = self.random.choice(&self.requests).expect("a contested leaf").clone();
        self.random.shuffle(&mut pair);
        let is_split = self.random.bool();
        for machine in 0..self.machines.len() {
            if self.random.u8(..4) != 0 {
                self.give(machine, pair[0].clone())?;
            } else if is_split {
                self.give(machine, pair[1].clone())?;
            }
        }
        Ok(())
    }

    /// The keeper loses its memory and its unfinished writes, and starts from the disk.
    fn restart(&mut self, machine: usize) {
        let machine = &mut self.machines[machine];
        let ledger = machine.disk.last().expect("a ledger").clone();
        let secrets = self.generations[machine.generation].0.secrets[machine.operator].clone();
        machine.keeper = Keeper::new(secrets, ledger).expect("the same generation");
        machine.pending_writes.clear();
        self.counts.crashes += 1;
    }

    fn restore(&mut self, machine: usize) {
        if self.machines[machine].role != Role::Restorer {
            return;
        }
        let disk = &mut self.machines[machine].disk;
        disk.push(disk[self.random.usize(..disk.len())].clone());
        self.restart(machine);
        self.counts.restores += 1;
    }

    fn kill(&mut self, machine: usize) {
        if self.machines[machine].role == Role::Mortal {
            self.machines[machine].role = Role::Dead;
        }
    }

    fn retire(&mut self, machine: usize) -> Result<(), Violation> {
        let Machine { operator, generation, .. } = self.machines[machine];
        let Some((next, _)) = self.generations.get(generation + 1) else { return Ok(()) };
        self.give(machine, next.retirement(operator))
    }

    fn finish_write(&mut self, machine: usize) -> Result<(), Violation> {
        let Some((sequence, ledger)) = self.machines[machine].pending_writes.pop_front() else {
            return Ok(());
        };
        let write = self.counts.writes;
        self.counts.writes += 1;
        if let Some(crash) = self.crash
            && crash.write == write
        {
            if crash.is_durable {
                self.machines[machine].disk.push(ledger);
            }
            self.restart(machine);
            return Ok(());
        }
        self.machines[machine].disk.push(ledger);
        self.give(machine, Input::Written(sequence))
    }

    fn deliver(&mut self) -> Result<(), Violation> {
        if self.in_flight.is_empty() {
            return Ok(());
        }
        let InFlight { generation, mut envelope } =
            self.in_flight.swap_remove(self.random.usize(..self.in_flight.len()));
        let mut is_forged = false;
        if !self.is_calm {
            match self.random.u8(..30) {
                0 | 1 => return Ok(()),
                2 | 3 => self.in_flight.push(InFlight { generation, envelope: envelope.clone() }),
                4 => {
                    envelope.sender = (envelope.sender + 1) % self.generations[0].0.secrets.len();
                    is_forged = true;
                }
                _ => {}
            }
        }
        self.hand_to_recipient(generation, &envelope, is_forged)
    }

    /// Gives the envelope to the machines of both generations that have the recipient's index.
    fn hand_to_recipient(
        &mut self,
        generation: usize,
        envelope: &Envelope,
        is_forged: bool,
    ) -> Result<(), Violation> {
        for machine in 0..self.machines.len() {
            if self.machines[machine].operator != envelope.recipient {
                continue;
            }
            if is_forged || self.machines[machine].generation != generation {
                self.offer_forgery(machine, envelope.clone())?;
            } else {
                self.give(machine, Input::Receive(envelope.clone()))?;
            }
        }
        Ok(())
    }

    fn offer_forgery(&mut self, machine: usize, envelope: Envelope) -> Result<(), Violation> {
        let mut out = Vec::new();
        self.machines[machine].keeper.step(self.age, Input::Receive(envelope), &mut out);
        self.counts.forgeries += 1;
        if out != [Output::Ignored(Error::NotAuthentic)] {
            return Err(Violation::ForgeryAccepted);
        }
        Ok(())
    }

    fn give(&mut self, machine: usize, input: Input) -> Result<(), Violation> {
        let role = self.machines[machine].role;
        if role == Role::Dead {
            return Ok(());
        }
        let mut out = Vec::new();
        self.machines[machine].keeper.step(self.age, input.clone(), &mut out);
        for output in out {
            match output {
                Output::Write { sequence, ledger } => {
                    self.machines[machine].pending_writes.push_back((sequence, ledger))
                }
                Output::Send(envelope) => self.send(machine, envelope)?,
                Output::Opened(opened) => self.check_opened(machine, &opened)?,
                Output::Liar { operator, leaf } => self.check_accusation(machine, operator, leaf)?,
                Output::Refused(_) if role == Role::Liar => {
                    // A liar votes all the same: it goes back to its empty ledger.
                    self.machines[machine].disk.truncate(1);
                    self.restart(machine);
                    self.give(machine, input.clone())?;
                }
                Output::Refused(_) => self.counts.refusals += 1,
                Output::Ignored(_) if self.is_from_a_liar(machine, &input) => {}
                Output::Ignored(error) => panic!("a keeper has ignored a proper input: {error}"),
            }
        }
        Ok(())
    }

    fn send(&mut self, machine: usize, mut envelope: Envelope) -> Result<(), Violation> {
        let is_report = envelope.subject == Subject::Report;
        let role = self.machines[machine].role;
        let generation = if is_report { 1 } else { self.machines[machine].generation };
        if role == Role::Honest || role == Role::Mortal {
            self.check_sent(machine, &envelope.subject)?;
        }
        self.eavesdroppers[generation].observe(&envelope).map_err(Violation::Leak)?;
        let fixture = &self.generations[generation].0;
        let true_sender = envelope.sender;
        if role == Role::Liar && is_report {
            let floors = if self.random.bool() { HIGHEST_FLOORS } else { [0; 3] };
            envelope = fixture.report(envelope.sender, envelope.recipient, floors);
        }
        if role == Role::Liar && self.is_calm {
            envelope = reseal(fixture, &envelope, |terms| terms.iter_mut().for_each(|byte| *byte ^= 1));
        } else if role == Role::Liar && self.random.u8(..3) == 0 {
            envelope = lie(&mut self.random, fixture, &envelope);
            self.counts.lies += 1;
        }
        // Reports and votes have different keys, so one that poses as the other is a forgery too.
        if envelope.sender != true_sender || is_report != (envelope.subject == Subject::Report) {
            return self.hand_to_recipient(generation, &envelope, true);
        }
        self.in_flight.push(InFlight { generation, envelope });
        Ok(())
    }

    /// One honest release counts as an opening, because it can hold the only term that the faulty operators lack.
    fn check_sent(&mut self, machine: usize, subject: &Subject) -> Result<(), Violation> {
        if let Subject::Vote { leaf, message } = subject {
            let first = self.votes.entry((machine, *leaf)).or_insert(message.clone());
            if first != message {
                return Err(Violation::VotedTwice);
            }
        }
        if let Subject::Release { leaf, message } = subject {
            let release = (self.machines[machine].generation, message.clone());
            let first = self.releases.entry(*leaf).or_insert(release.clone());
            if *first != release {
                return Err(Violation::OpenedTwice);
            }
        }
        Ok(())
    }

    fn check_opened(&mut self, machine: usize, opened: &Opened) -> Result<(), Violation> {
        let generation = self.machines[machine].generation;
        let (fixture, stock) = &self.generations[generation];
        let stored = stock.iter().find(|stored| stored.leaf() == opened.leaf).expect("a leaf of the stock");
        let tree = if opened.leaf == Leaf::top(1) { &self.top_tree } else { &self.bottom_tree };
        opened.combine(&fixture.hasher, stored, tree).or(Err(Violation::InvalidSignature))?;
        self.openers.insert((opened.leaf, machine));
        self.counts.openings += 1;
        if generation == 0 && self.machines.iter().any(|other| other.disk.iter().any(Ledger::is_retired)) {
            self.counts.openings_across_a_handover += 1;
        }
        Ok(())
    }

    fn liars(&self, generation: usize) -> Vec<usize> {
        let liars = self
            .machines
            .iter()
            .filter(|machine| machine.role == Role::Liar && machine.generation == generation);
        liars.map(|machine| machine.operator).collect()
    }

    fn is_from_a_liar(&self, machine: usize, input: &Input) -> bool {
        let Input::Receive(envelope) = input else { return false };
        let generation = self.machines[machine].generation;
        if envelope.subject == Subject::Report {
            let next = &self.generations[generation].0;
            return self.liars(0).iter().any(|liar| next.party_of(*liar) == envelope.sender);
        }
        self.liars(generation).contains(&envelope.sender)
    }

    fn check_accusation(&mut self, machine: usize, accused: usize, leaf: Leaf) -> Result<(), Violation> {
        if !self.liars(self.machines[machine].generation).contains(&accused) {
            return Err(Violation::HonestOperatorAccused);
        }
        self.accusations.insert((leaf, machine, accused));
        Ok(())
    }

    /// With no further loss, the handover ends, every honest keeper opens a fresh leaf, and it names every liar.
    fn sign_in_the_calm(&mut self) -> Result<(), Violation> {
        self.is_calm = true;
        self.in_flight.clear();
        for machine in 0..self.machines.len() {
            self.kill(machine);
        }
        let last_generation = self.generations.len() - 1;
        let fixture = &self.generations[0].0;
        let index = fixture.duty_index(DUTY_LEAVES - 1);
        let request = Input::Sign { index, message: fixture.message(1) };
        // The planned crash can fall into the calm, so the nodes repeat their requests.
        for _ in 0..3 {
            for machine in 0..self.machines.len() {
                self.retire(machine)?;
            }
            self.settle()?;
            for machine in 0..self.machines.len() {
                if self.machines[machine].generation == last_generation {
                    self.give(machine, request.clone())?;
                }
            }
            self.settle()?;
        }
        let leaf = Leaf::bottom(index);
        for (machine, state) in self.machines.iter().enumerate() {
            if state.role != Role::Honest || state.generation != last_generation {
                continue;
            }
            if !self.openers.contains(&(leaf, machine)) {
                return Err(Violation::NoSignatureInTheCalm);
            }
            if !self
                .liars(last_generation)
                .iter()
                .all(|liar| self.accusations.contains(&(leaf, machine, *liar)))
            {
                return Err(Violation::LiarNotNamed);
            }
        }
        Ok(())
    }

    fn settle(&mut self) -> Result<(), Violation> {
        loop {
            if let Some(machine) = self.machines.iter().position(|machine| !machine.pending_writes.is_empty())
            {
                self.finish_write(machine)?;
            } else if !self.in_flight.is_empty() {
                self.deliver()?;
            } else {
                return Ok(());
            }
        }
    }
}
