//! The four rules that hold for every situation. The simulator also checks after each event that nothing slashable is signed.

use std::collections::BTreeMap;

use diagnosis::status::{Level, Verdict};
use duty::ConsensusRules;
use sim::world::{Settings, World};

use crate::cluster::{Cluster, EPOCH};
use crate::operator::follow;

/// These can get validators slashed, or lose a node's ledger, if they are run without need.
const DANGEROUS: [&str; 4] = ["slashing resume", "--trust-ledger", "phalanx restore", "replace-operator"];

pub(crate) fn usual() -> Settings {
    Settings { rules: ConsensusRules::FAST, ..Settings::default() }
}

/// A cluster whose verdicts are compared with its chain in every slot.
pub(crate) struct Trial {
    pub(crate) cluster: Cluster,
    /// For each node, the first slot with a loss since it last gave a verdict that was not good.
    untold_since: BTreeMap<usize, u64>,
}

impl Trial {
    pub(crate) fn new(settings: Settings) -> Trial {
        Trial { cluster: Cluster::new(settings), untold_since: BTreeMap::new() }
    }

    /// A cluster that has run until its start explains nothing any more.
    pub(crate) fn settled(settings: Settings) -> Result<Trial, String> {
        let mut trial = Trial::new(settings);
        trial.run(3 * EPOCH)?;
        trial.require_good()?;
        Ok(trial)
    }

    /// Rule 1: no loss lasts two epochs under a good verdict, at any node.
    pub(crate) fn run(&mut self, slots: u64) -> Result<(), String> {
        for _ in 0..slots {
            self.cluster.run_slot();
            let slot = self.cluster.world.slot().0 - 1;
            let has_lost = self.cluster.has_lost(slot);
            for node in self.cluster.running() {
                if self.cluster.verdict(node).level != Level::Good {
                    self.untold_since.remove(&node);
                } else if has_lost && slot + 1 >= *self.untold_since.entry(node).or_insert(slot) + 2 * EPOCH {
                    return Err(format!("node {node} has a good verdict after two epochs of losses"));
                }
            }
        }
        Ok(())
    }

    /// Rule 2: the first finding at each of the `readers` names the `party`, and leads to the `cause`.
    /// Rule 3: following that finding's step brings the good verdict back, with no further loss.
    pub(crate) fn require_remedy(
        &mut self,
        readers: &[usize],
        party: &str,
        cause: &str,
    ) -> Result<(), String> {
        let verdicts: Vec<Verdict> = readers.iter().map(|node| self.cluster.verdict(*node)).collect();
        for (node, verdict) in readers.iter().zip(&verdicts) {
            let first = verdict.troubles.first().ok_or(format!("node {node} finds nothing"))?;
            let causes = follow(&mut self.cluster, *node, first);
            if !first.cause.contains(party) || !causes.contains(cause) || first.consequence.is_empty() {
                return Err(format!("node {node} reads \"{causes}\" under \"{}\"", first.title));
            }
        }
        self.run(5 * EPOCH)?;
        self.require_good().map_err(|why| format!("after \"{}\", {why}", verdicts[0].troubles[0].step))
    }

    /// Rule 4: a normal transition raises no alarm, and names no dangerous command.
    pub(crate) fn require_calm(&mut self, steps: &[fn(&mut World)]) -> Result<(), String> {
        for step in steps {
            step(&mut self.cluster.world);
            self.run_calmly(2 * EPOCH)?;
        }
        self.run_calmly(3 * EPOCH)?;
        self.require_good()
    }

    fn run_calmly(&mut self, slots: u64) -> Result<(), String> {
        for _ in 0..slots {
            self.run(1)?;
            for node in self.cluster.running() {
                let verdict = self.cluster.verdict(node);
                let words = format!("{verdict:?}");
                if verdict.level == Level::Wrong || DANGEROUS.iter().any(|command| words.contains(command)) {
                    return Err(format!("node {node} raises an alarm: {:?}", verdict.troubles.first()));
                }
            }
        }
        Ok(())
    }

    fn require_good(&self) -> Result<(), String> {
        for node in self.cluster.running() {
            let Verdict { level, title, advice, .. } = self.cluster.verdict(node);
            if level != Level::Good {
                return Err(format!("node {node} still says \"{title}\": {advice:?}"));
            }
        }
        let now = self.cluster.world.slot().0;
        match (now - EPOCH..now).find(|slot| self.cluster.has_lost(*slot)) {
            Some(slot) => Err(format!("a duty of slot {slot} is lost")),
            None => Ok(()),
        }
    }
}
