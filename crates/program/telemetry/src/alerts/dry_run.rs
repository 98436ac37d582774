//! Runs the alerting logic in simulations and sends nothing. The caller supplies the time, and the alerts are collected in memory.

use std::collections::BTreeSet;

use diagnosis::Facts;
use diagnosis::status::Level;
use earnings::Latest;
use eth::{Slot, Spec};

use super::message::State;
use super::scheduler::AlertScheduler;
use super::situation::{Situation, Sources};

/// Makes the same alerting decisions as a running node, but only records the alerts that it would send.
#[derive(Debug)]
pub struct DryRun {
    scheduler: AlertScheduler,
    now: u64,
    blind_until: Slot,
    /// The identifiers (`Alert::key`) of all warning and failure alerts sent so far.
    pub alarms: Vec<String>,
    /// The identifiers (`Alert::key`) of the alerts for which the node would have sent a "resolved" notification. The list grows until the
    /// owner of this `DryRun` clears it.
    pub ended: Vec<String>,
}

impl DryRun {
    /// Creates the alerting state of a node that first starts at Unix time `now`.
    pub fn new(now: u64) -> DryRun {
        DryRun {
            scheduler: AlertScheduler::new(None, now),
            now,
            blind_until: Slot(0),
            alarms: Vec::new(),
            ended: Vec::new(),
        }
    }

    /// Simulates a restart, keeping only the alerting state that a node stores on disk.
    pub fn restart(&mut self, now: u64) {
        let scheduler = AlertScheduler::new(Some(self.scheduler.memory().clone()), now);
        *self = DryRun { scheduler, alarms: std::mem::take(&mut self.alarms), ..DryRun::new(now) };
    }

    /// Advances the simulated clock to `facts.now`, running the alerting logic once for each second. The alerts that the node would send
    /// are recorded in `self.alarms` and `self.ended`.
    ///
    /// The clock starts at the time given to `new` or `restart`. The node's state is assumed to equal `facts` for the whole interval.
    pub fn run_until(&mut self, facts: Facts, earnings: &Latest, spec: &Spec) {
        let end = facts.now;
        let slots_since = |time: u64| end.saturating_sub(time) * 1_000 / spec.slot_duration_ms;
        let summary = earnings.summary();
        let situation = Situation::of(Sources {
            facts,
            peer_names: &[],
            spec,
            slot: Slot(slots_since(spec.genesis.genesis_time)),
            blind_until: self.blind_until,
            earnings: summary.as_deref(),
            fees: earnings.fees(),
            validators: &[],
            own_exits: BTreeSet::new(),
        });
        self.blind_until = situation.blind_until;

        while self.now < end {
            self.now += 1;
            for alert in
                self.scheduler.step(self.now, &situation).into_iter().flat_map(|message| message.alerts)
            {
                if alert.state == State::Ended {
                    self.ended.push(alert.key);
                } else if alert.level != Level::Good {
                    self.alarms.push(alert.key);
                }
            }
        }
    }
}
