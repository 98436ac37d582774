//! Seeded runs with random restarts and faults, at mainnet's pace. What the nodes report to their operators has to agree with the chain:
//!
//! 1. An operator who restarts only when the status calls it safe loses no duty.
//! 2. No duty on the chain is ever shown as missed.
//! 3. No alert ends while its cause remains.

use std::collections::BTreeMap;
use std::ops::Range;

use diagnosis::status::{Outcome, Subject};
use duty::DutyKind;
use sim::faults::Fault;
use sim::world::client::Client;
use sim::world::{Disk, EndpointFault, Settings};

use crate::cluster::Cluster;
use crate::rules::home_staker;
use crate::situations::ALL;

const EPOCH: u64 = 32;

/// A fault that a restart does not fix.
#[derive(Clone, Copy, Debug)]
struct Kind {
    fault: Fault,
    repair: Fault,
    /// After so many slots the peers can know of it. No advice can allow for it earlier.
    visible_after: u64,
}

const KINDS: [Kind; 6] = [
    Kind { fault: Fault::Crash, repair: Fault::Start, visible_after: 1 },
    Kind { fault: Fault::BeaconDown, repair: Fault::BeaconUp, visible_after: 6 },
    Kind { fault: Fault::Endpoint(0, EndpointFault::Syncing), repair: Fault::BeaconUp, visible_after: 6 },
    Kind {
        fault: Fault::Client(Client::Absent),
        repair: Fault::Client(Client::Honest),
        visible_after: 3 * EPOCH,
    },
    Kind {
        fault: Fault::Client(Client::WrongShare),
        repair: Fault::Client(Client::Honest),
        visible_after: 3 * EPOCH,
    },
    Kind { fault: Fault::Disk(Disk::Full), repair: Fault::Disk(Disk::Good), visible_after: 2 * EPOCH },
];

struct Run {
    cluster: Cluster,
    random: fastrand::Rng,
    faults: BTreeMap<usize, Kind>,
    /// The nodes that are rebooting, with the slot in which each starts again.
    reboots: BTreeMap<usize, u64>,
    /// Whether the faults leave a quorum, so that only bad advice can lose a duty.
    must_lose_nothing: bool,
    advised_restarts: usize,
    /// The events so far, for the message of a failure.
    log: Vec<String>,
}

impl Run {
    fn slot(&self) -> u64 {
        self.cluster.world.slot().0
    }

    fn fail(&self, what: String) -> String {
        format!("slot {}: {what}, after {:?}", self.slot(), self.log)
    }

    fn reboot(&mut self, node: usize, slots: u64) {
        self.log.push(format!("{}: node {node} reboots for {slots} slots", self.slot()));
        self.cluster.world.stop(node);
        self.reboots.insert(node, self.slot() + slots);
    }

    fn plant(&mut self, node: usize, kind: Kind) {
        self.log.push(format!("{}: node {node} gets {:?}", self.slot(), kind.fault));
        self.cluster.world.inject_fault(kind.fault, node);
        self.faults.insert(node, kind);
    }

    fn repair_all(&mut self) {
        self.log.push(format!("{}: all is repaired", self.slot()));
        for (node, kind) in std::mem::take(&mut self.faults) {
            self.cluster.world.inject_fault(kind.repair, node);
        }
    }

    /// Runs so many slots. In each, one operator may get the chance to act.
    fn run(&mut self, slots: u64, act: fn(&mut Run, usize)) -> Result<(), String> {
        for _ in 0..slots {
            self.cluster.run_slot();
            self.check()?;

            let node = self.random.usize(..ALL.len());
            if self.cluster.running().contains(&node) {
                act(self, node);
            }
            let slot = self.slot();
            for (node, _) in self.reboots.extract_if(.., |_, until| *until <= slot) {
                self.cluster.world.start(node);
            }
        }
        Ok(())
    }

    fn restart_if_advised(&mut self, node: usize) {
        let quiet_slots = self.cluster.status(node).next.quiet_slots;
        if quiet_slots >= 3 && self.cluster.verdict(node).is_working && self.random.bool() {
            let slots = self.random.u64(..=(quiet_slots - 3).min(8));
            self.advised_restarts += 1;
            self.reboot(node, slots);
        }
    }

    /// A restart that fixes nothing. It costs the cluster nothing either, because that node does not sign.
    fn restart_if_faulty(&mut self, node: usize) {
        // A real node writes to its ledger when it opens it, so it would not start on a full disk.
        let would_start = |kind: &Kind| !matches!(kind.fault, Fault::Disk(_));
        if self.faults.get(&node).is_some_and(would_start) && self.random.u8(..8) == 0 {
            let slots = self.random.u64(..4);
            self.reboot(node, slots);
        }
    }

    fn check(&self) -> Result<(), String> {
        let settled = self.slot().saturating_sub(2);
        if self.must_lose_nothing && self.is_lost(settled) {
            return Err(self.fail(format!("the attestation of slot {settled} is lost")));
        }

        for node in self.cluster.running() {
            for duty in self.cluster.status(node).duties {
                let is_attestation = duty.kind == DutyKind::Attester.name();
                if is_attestation && duty.outcome == Outcome::Missed && !self.is_lost(duty.slot.0) {
                    return Err(self.fail(format!("node {node} shows slot {} as missed", duty.slot)));
                }
            }
            if let Some(key) =
                self.cluster.take_ended_alerts(node).into_iter().find(|key| self.has_cause(node, key))
            {
                return Err(self.fail(format!("node {node} ends the alert {key}")));
            }
        }
        Ok(())
    }

    fn is_lost(&self, slot: u64) -> bool {
        let world = &self.cluster.world;
        let mut due =
            world.expected(slot..slot + 1).into_iter().filter(|(duty, _)| duty.kind == DutyKind::Attester);
        due.any(|(duty, assignment)| !world.checks.is_published(duty, assignment))
    }

    fn has_cause(&self, reader: usize, key: &str) -> bool {
        match Subject::from(key.to_owned()) {
            Subject::Standstill | Subject::Loss(DutyKind::Attester) => self.faults.len() > 1,
            Subject::NotReady => self.faults.contains_key(&reader),
            Subject::Peer(node) | Subject::PeerSigning(node) => self.faults.contains_key(&node),
            _ => false,
        }
    }

    /// Runs until every node counts four that can sign.
    fn recover(&mut self) -> Result<(), String> {
        for _ in 0..4 * EPOCH {
            self.run(1, |_, _| {})?;
            if self.reboots.is_empty() && ALL.iter().all(|node| self.cluster.verdict(*node).margin.able == 4)
            {
                return Ok(());
            }
        }
        Err(self.fail("the status does not recover".to_owned()))
    }
}

fn run(seed: u64) -> Result<usize, String> {
    let mut run = Run {
        cluster: Cluster::new(Settings { seed, ..home_staker() }),
        random: fastrand::Rng::with_seed(seed),
        faults: BTreeMap::new(),
        reboots: BTreeMap::new(),
        must_lose_nothing: true,
        advised_restarts: 0,
        log: Vec::new(),
    };
    run.run(EPOCH, |_, _| {})?;
    run.run(3 * EPOCH, Run::restart_if_advised)?;
    run.recover()?;

    // One fault leaves no margin, so the status must advise the other operators to wait.
    let (faulty, kind) = (run.random.usize(..4), KINDS[seed as usize % KINDS.len()]);
    run.plant(faulty, kind);
    run.run(kind.visible_after, |_, _| {})?;
    run.run(EPOCH, Run::restart_if_advised)?;

    if run.random.bool() {
        run.must_lose_nothing = false;
        run.plant((faulty + 1) % 4, KINDS[0]);
        run.run(8, |_, _| {})?;
    }
    run.run(2 * EPOCH, Run::restart_if_faulty)?;

    run.repair_all();
    run.recover()?;
    Ok(run.advised_restarts)
}

fn require_all(seeds: Range<u64>) {
    let (mut restarts, mut failures) = (0, Vec::new());
    for seed in seeds.clone() {
        match run(seed) {
            Ok(advised) => restarts += advised,
            Err(why) => failures.push(format!("seed {seed}: {why}")),
        }
    }

    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(restarts >= seeds.count(), "advice that never allows a restart would pass: {restarts}");
}

#[test]
fn status_and_alerts_agree_with_the_chain() {
    require_all(0..1);
}

#[test]
#[ignore = "takes over five seconds"]
fn status_and_alerts_agree_with_the_chain_for_each_kind_of_fault() {
    require_all(0..if std::env::var_os("PHALANX_LONG_SWEEPS").is_some() { 200 } else { 12 });
}
