//! The running cluster during its change: the old shares sign on, and new ones follow.

use std::collections::BTreeMap;

use cluster::{GroupKey, Lock};
use eth::Epoch;
use qbft::{PeerIndex, faults};
use slashing::{Fault, Kind};

use super::{Invariant, LyingOperator, Node, Signer, Simulation};
use crate::world::fake::Random;

/// Epochs until new shares sign, at most, if the chain justifies at once.
const START: u64 = 2;

type Broken = Option<(Invariant, String)>;

pub(super) struct Cluster {
    pub(super) keys: Vec<GroupKey>,
    /// The operators that take part and have no old share.
    pub(super) joining: Vec<PeerIndex>,
    /// The old shares of operators that do not take part. Their nodes run on.
    pub(super) absent: Vec<Signer>,
    pub(super) threshold: usize,
    /// Whether the ledgers promise a handover epoch. With Charon nodes, the operators have to pause signing instead.
    pub(super) has_handover: bool,
    epoch: Epoch,
    /// An epoch begins at one in so many events; never, if this is zero.
    pace: u64,
    /// How many epochs justification is late.
    lag: u64,
    /// The operator whose disk fails when its ledger promises.
    bad_disk: Option<(PeerIndex, Fault)>,
    /// The last epoch of the old shares, as soon as an operator may have a new lock.
    last_old_epoch: Option<Epoch>,
    pub(super) broken: Broken,
}

impl Cluster {
    pub(super) fn new(keys: Vec<GroupKey>, threshold: usize, random: &mut Random) -> Cluster {
        Cluster {
            keys,
            joining: Vec::new(),
            absent: Vec::new(),
            threshold,
            has_handover: true,
            epoch: Epoch(1000),
            pace: [0, 0, 300, 100, 20][random.below(5)],
            lag: [0, 0, 3][random.below(3)],
            bad_disk: None,
            last_old_epoch: None,
            broken: None,
        }
    }

    pub(super) fn draw_bad_disk(&mut self, who: PeerIndex, random: &mut Random) {
        self.bad_disk = Some((who, [Fault::Write, Fault::Sync][random.below(2)]));
    }

    pub(super) fn may_have_lock(&self) -> bool {
        self.last_old_epoch.is_some()
    }

    /// Lets epochs pass, and checks the promises of the ledgers.
    pub(super) fn watch(
        &mut self,
        simulation: &mut Simulation,
        liars: &BTreeMap<PeerIndex, LyingOperator>,
        random: &mut Random,
    ) {
        if self.pace > 0 && random.one_in(self.pace) {
            self.next_epoch(simulation);
        }
        if let Some((peer, fault)) = self.bad_disk
            && simulation.node(peer).ceremony.waiting().stage == dkg::Stage::Lock
        {
            simulation.node(peer).old.break_disk(fault);
            self.bad_disk = None;
        }
        if self.has_handover && self.broken.is_none() {
            self.broken = self.check_promises(simulation, liars);
        }
    }

    fn next_epoch(&mut self, simulation: &mut Simulation) {
        self.epoch.0 += 1;
        let (epoch, source) = (self.epoch, Epoch(self.epoch.0 - 1 - self.lag));
        let nodes = simulation.nodes.iter_mut().filter(|node| !self.joining.contains(&node.plan.me()));
        for (old, ahead) in
            nodes.map(|node| &mut node.old).chain(&mut self.absent).zip([0, 0, 1, 0, 0].iter().cycle())
        {
            // One clock is ahead, as far as a node tolerates.
            old.clock = Epoch(epoch.0 + ahead);
            old.sign(source, epoch);
        }
    }

    /// A lock needs the node signatures of all its operators, so there is none before the last honest one has signed.
    fn check_promises(
        &mut self,
        simulation: &Simulation,
        liars: &BTreeMap<PeerIndex, LyingOperator>,
    ) -> Broken {
        let honest = || simulation.nodes.iter().filter(|node| !liars.contains_key(&node.plan.me()));
        if self.last_old_epoch.is_none() {
            let mut members = honest().filter(|node| !node.ceremony.is_leaving()).peekable();
            members.peek()?;
            if !members.all(|node| node.ceremony.has_signed()) {
                return None;
            }
            self.last_old_epoch = honest().find_map(|node| node.ceremony.last_old_epoch());
        }
        let old = honest().filter(|node| !self.joining.contains(&node.plan.me()));
        let mut loose = old.filter(|node| node.old.promised() != self.last_old_epoch);
        let node = loose.next()?;
        let (me, promised) = (node.plan.me(), node.old.promised());
        Some((
            Invariant::HandoverIsKept,
            format!(
                "operator {me} has promised {promised:?} when there may be a lock with {:?}",
                self.last_old_epoch
            ),
        ))
    }

    /// Goes on until the new shares sign, and checks that old and new ones never sign in the same epoch.
    pub(super) fn check_new_shares(
        &mut self,
        simulation: &mut Simulation,
        liars: &BTreeMap<PeerIndex, LyingOperator>,
        lock: Option<&Lock>,
    ) -> Broken {
        if !self.has_handover {
            return None;
        }
        let is_honest = |node: &&Node| !liars.contains_key(&node.plan.me());
        let (lock, last_old) = match (lock, self.last_old_epoch) {
            (Some(lock), Some(last_old)) => (lock, last_old),
            (None, None) => return promise_left(simulation.nodes.iter().filter(is_honest)),
            // Only liars can have a lock, or no operator has it yet.
            _ => return None,
        };
        let last = Epoch(last_old.0 + self.lag + START);
        let first = self.epoch;
        while self.epoch < last {
            self.next_epoch(simulation);
        }
        let members = simulation.nodes.iter().filter(|node| !node.ceremony.is_leaving());
        let mut new: Vec<Signer> =
            members.clone().filter(is_honest).map(|_| Signer::after(&self.keys, last_old)).collect();
        // The new shares do not sign in past epochs either.
        for epoch in first.0.min(last_old.0 - 1)..=last.0 {
            new.iter_mut().for_each(|new| new.sign(Epoch(epoch - 1 - self.lag), Epoch(epoch)));
        }
        let old = || simulation.nodes.iter().filter(|node| !self.joining.contains(&node.plan.me()));
        let lying = |nodes: &dyn Fn(&Node) -> bool| {
            simulation.nodes.iter().filter(|node| nodes(node) && !is_honest(node)).count()
        };
        let old_liars = lying(&|node| !self.joining.contains(&node.plan.me()));
        let new_liars = lying(&|node| !node.ceremony.is_leaving());
        let few_lie = old_liars <= faults(old().count() + self.absent.len())
            && new_liars <= faults(lock.definition.operators.len());
        for epoch in first.0.min(last_old.0 - 1)..=last.0 {
            for what in [Kind::Attestation, Kind::Block].map(|kind| (kind, Epoch(epoch))) {
                let honest_old = old().filter(is_honest).filter(|node| node.old.has_signed(what)).count();
                let absent = self.absent.iter().filter(|old| old.has_signed(what)).count();
                let honest_new = new.iter().filter(|new| new.has_signed(what)).count();
                let is_over = epoch > last_old.0;
                if (is_over && honest_old > 0) || (!is_over && honest_new > 0) {
                    let why = format!(
                        "{honest_old} old and {honest_new} new sign in {what:?}, the handover is after epoch {last_old}"
                    );
                    return Some((Invariant::HandoverIsKept, why));
                }
                let old = honest_old + absent + old_liars;
                let new = honest_new + new_liars;
                if few_lie && old >= self.threshold && new >= lock.definition.threshold as usize {
                    return Some((
                        Invariant::EpochsAreSeparate,
                        format!("{old} old and {new} new sign in {what:?}"),
                    ));
                }
            }
        }
        let idle = new.iter().filter(|new| !new.has_signed((Kind::Attestation, last))).count();
        (idle > 0).then(|| {
            (Invariant::NewSharesSign, format!("{idle} do not sign in epoch {last}, after {last_old}"))
        })
    }

    /// The operators make sure that there is no new lock, and let their old shares go on.
    pub(super) fn resume(&mut self, simulation: &mut Simulation) {
        for node in &mut simulation.nodes {
            node.old.power_goes(true);
            node.old.withdraw_handover().expect("the disk works again");
        }
    }
}

/// An operator that failed before it signed the lock has withdrawn its promise; one that died could not.
fn promise_left<'a>(mut honest: impl Iterator<Item = &'a Node>) -> Broken {
    let has_given_up = |node: &&Node| node.failure.is_some() && !node.ceremony.has_signed() && !node.is_gone;
    let bound = honest.find(|node| has_given_up(node) && node.old.promised().is_some())?;
    let why = format!("operator {} has given up, and its old shares stop", bound.plan.me());
    Some((Invariant::HandoverIsWithdrawn, why))
}
