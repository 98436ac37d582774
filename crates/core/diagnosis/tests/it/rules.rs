//! The five rules that hold for every situation. The simulator also checks after each event that nothing slashable is signed.

use std::collections::BTreeMap;

use diagnosis::status::{Level, Subject, Verdict};
use duty::ConsensusRules;
use sim::world::{Settings, World};

use crate::cluster::Cluster;
use crate::operator::follow;

/// These can get validators slashed, or lose a node's ledger, if they are run without need.
const DANGEROUS: [&str; 4] = ["slashing resume", "--trust-ledger", "phalanx restore", "replace-operator"];

pub(crate) fn usual() -> Settings {
    Settings { rules: ConsensusRules::FAST, ..Settings::default() }
}

/// One validator among a million. It attests every 6.4 minutes, and proposes only where a test says.
pub(crate) fn home_staker() -> Settings {
    Settings {
        validators: 1,
        slots_per_epoch: 32,
        propose_every: 0,
        sync_members: 0,
        committee_length: 490,
        ..usual()
    }
}

/// A cluster whose verdicts are compared with its chain in every slot.
pub(crate) struct Trial {
    pub(crate) cluster: Cluster,
    /// For each node, the first slot with a loss since it last gave a verdict that was not good.
    unreported_since: BTreeMap<usize, u64>,
}

impl Trial {
    pub(crate) fn new(settings: Settings) -> Trial {
        Trial { cluster: Cluster::new(settings), unreported_since: BTreeMap::new() }
    }

    /// A cluster that has run until its start explains nothing any more.
    pub(crate) fn settled(settings: Settings) -> Result<Trial, String> {
        let mut trial = Trial::new(settings);
        trial.run(3 * trial.epoch())?;
        trial.require_good()?;
        Ok(trial)
    }

    pub(crate) fn epoch(&self) -> u64 {
        self.cluster.world.spec.slots_per_epoch
    }

    /// Rule 1: no loss lasts two epochs under a good verdict, at any node.
    pub(crate) fn run(&mut self, slots: u64) -> Result<(), String> {
        for _ in 0..slots {
            self.cluster.run_slot();
            let slot = self.cluster.world.slot().0 - 1;
            let has_lost = self.cluster.has_lost(slot);
            for node in self.cluster.running() {
                if self.cluster.verdict(node).level != Level::Good {
                    self.unreported_since.remove(&node);
                } else if has_lost
                    && slot + 1 >= *self.unreported_since.entry(node).or_insert(slot) + 2 * self.epoch()
                {
                    return Err(format!("node {node} has a good verdict after two epochs of losses"));
                }
            }
        }
        Ok(())
    }

    /// Rule 2: the first finding at each of the `readers` names the `component`, and leads to the `cause`.
    /// Rule 3: following that finding's step brings the good verdict back, with no further loss.
    pub(crate) fn require_help(
        &mut self,
        readers: &[usize],
        component: &str,
        cause: &str,
    ) -> Result<(), String> {
        let verdicts: Vec<Verdict> = readers.iter().map(|node| self.cluster.verdict(*node)).collect();
        for (node, verdict) in readers.iter().zip(&verdicts) {
            let first = verdict.problems.first().ok_or(format!("node {node} finds nothing"))?;
            let causes = follow(&mut self.cluster, *node, first);
            if !first.cause.contains(component) || !causes.contains(cause) || first.consequence.is_empty() {
                return Err(format!("node {node} reads \"{causes}\" under \"{}\"", first.title));
            }
        }
        self.run(5 * self.epoch())?;
        self.require_good().map_err(|why| format!("after \"{}\", {why}", verdicts[0].problems[0].step))
    }

    /// Rule 4: a normal transition raises no alarm, and names no dangerous command.
    pub(crate) fn require_calm(&mut self, steps: &[fn(&mut World)]) -> Result<(), String> {
        for step in steps {
            step(&mut self.cluster.world);
            self.run_calmly(2 * self.epoch())?;
        }
        self.run_calmly(3 * self.epoch())?;
        self.require_good()
    }

    /// Rule 5: while a planted fault remains, its finding remains, also after a restart and after a month.
    pub(crate) fn require_memory(&mut self, readers: &[usize], subject: Subject) -> Result<(), String> {
        for (when, days) in [("after a restart", 0), ("after a month", 30)] {
            let nodes = self.cluster.running();
            let world = &mut self.cluster.world;
            nodes.iter().for_each(|node| world.crash(*node));
            world.run_until(world.now.plus_ms(days * 86_400_000));
            nodes.iter().for_each(|node| world.start(*node));

            self.unreported_since.clear();
            self.run(4 * self.epoch())?;
            if let Some(node) = readers.iter().find(|node| !self.cluster.verdict(**node).has(subject)) {
                return Err(format!("{when}, node {node} has forgotten {subject:?}"));
            }
        }
        Ok(())
    }

    fn run_calmly(&mut self, slots: u64) -> Result<(), String> {
        for _ in 0..slots {
            self.run(1)?;
            for node in self.cluster.running() {
                let verdict = self.cluster.verdict(node);
                let words = format!("{verdict:?}");
                if verdict.level == Level::Wrong || DANGEROUS.iter().any(|command| words.contains(command)) {
                    return Err(format!("node {node} raises an alarm: {:?}", verdict.problems.first()));
                }
            }
        }
        Ok(())
    }

    pub(crate) fn require_good(&self) -> Result<(), String> {
        for node in self.cluster.running() {
            let Verdict { level, title, problems, .. } = self.cluster.verdict(node);
            if level != Level::Good {
                return Err(format!("node {node} still says \"{title}\": {problems:?}"));
            }
        }
        let now = self.cluster.world.slot().0;
        match (now - self.epoch()..now).find(|slot| self.cluster.has_lost(*slot)) {
            Some(slot) => Err(format!("a duty of slot {slot} is lost")),
            None => Ok(()),
        }
    }
}
