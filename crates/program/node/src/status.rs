//! The status that the node's components share with each other and with monitoring. The `diagnosis` crate turns it into findings.

pub(crate) mod attempts;
pub(crate) mod permissions;
pub(crate) mod proposer_config;
pub(crate) mod removed;
pub(crate) mod watch;

use std::collections::BTreeSet;
use std::sync::Arc;

use beacon::api::{Validator, ValidatorStatus};
use cluster::GroupKey;
use diagnosis::Observations;
use diagnosis::attempts::{Component, Fault, Work};
use diagnosis::forks::{Gap, Grade};
use diagnosis::history::ChainValidator;
use diagnosis::observations::{ForkTest, OwnSigners};
use diagnosis::risk::{Degradation, Risk};
use duty::Time;
use earnings::{Fee, Journal, Latest, Summary};
use eth::Slot;
use parking_lot::Mutex;
use signer::Assignment;

type RemovedOnChain = Arc<[(Validator, eth::Epoch)]>;

/// The observed state of a running node, shared by its components and read by monitoring.
pub(crate) struct Status {
    pub(crate) observations: Arc<Mutex<Observations>>,
    /// What this node has observed about its recent duties that earn rewards. An entry is kept until the amount of the reward is known.
    pub(crate) journal: Journal,
    pub(crate) earnings: Arc<Latest>,
    chain_validators: Mutex<Arc<Vec<Validator>>>,
    /// The removed validators, each with its last epoch in the cluster. `None` while they are unknown.
    removed_on_chain: Mutex<Option<RemovedOnChain>>,
}

impl Status {
    /// Creates the status of a node that is starting now. `needed` is the number of peers that this node needs for a consensus quorum: the
    /// quorum size minus one.
    pub(crate) fn new(needed: usize, now: Time) -> Status {
        let mut observations = Observations::new(needed, now);
        observations.is_confined = Some(telemetry::usage::is_confined());

        Status {
            observations: Arc::new(Mutex::new(observations)),
            journal: Journal::default(),
            earnings: Arc::default(),
            chain_validators: Mutex::default(),
            removed_on_chain: Mutex::default(),
        }
    }

    /// Modifies the observations under a lock that duties also wait for, so `change` must not block or access the status again.
    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut Observations) -> T) -> T {
        change(&mut self.observations.lock())
    }

    /// Calls `read` with the latest observed state of the node, its peers and its beacon nodes. This holds a mutex that duties also wait
    /// for, so `read` must not block or access the status again.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Observations) -> T) -> T {
        read(&self.observations.lock())
    }

    pub(crate) fn note_degradation(&self, degradation: Degradation, response: Option<String>) {
        self.update(|state| state.note_degradation(degradation, response));
    }

    pub(crate) fn note_risk(&self, risk: Risk, is_present: bool) {
        self.update(|state| state.note_risk(risk, is_present));
    }

    /// Replaces the result of a fork readiness test, and logs any new gaps (readiness problems).
    pub(crate) fn note_fork_gaps(&self, test: ForkTest, gaps: &[Gap]) {
        let previous = self.update(|state| state.forks.replace(test, gaps));
        log_new_gaps(gaps, &previous);
    }

    /// Records whether `component`, such as a remote signer, succeeded at a task that Gloas introduces, such as signing a new message type.
    /// Call this for real duties, not for test requests.
    ///
    /// `gaps` lists the problems found, and is empty on success. New problems are logged.
    pub(crate) fn note_fork_attempt(&self, component: Component, work: Work, slot: Slot, gaps: Vec<Gap>) {
        log_new_gaps(&gaps, &self.read(Observations::fork_gaps));
        let fault = if gaps.is_empty() { None } else { Some(Fault::Gloas(gaps)) };
        self.update(|state| state.attempts.note(component, work, slot, fault));
    }

    pub(crate) fn set_signers(&self, assignment: Arc<Assignment>) {
        self.update(|state| state.signers = Some(Arc::new(AssignedSigners(assignment))));
    }

    pub(crate) fn set_chain_validators(&self, validators: Arc<Vec<Validator>>) {
        let observed = validators.iter().map(chain_validator).collect();
        self.update(|state| state.history.set_validators(observed));
        *self.chain_validators.lock() = validators;
    }

    pub(crate) fn chain_validators(&self) -> Arc<Vec<Validator>> {
        Arc::clone(&self.chain_validators.lock())
    }

    pub(crate) fn set_removed_on_chain(&self, removed: RemovedOnChain) {
        *self.removed_on_chain.lock() = Some(removed);
    }

    pub(crate) fn removed_on_chain(&self) -> Option<RemovedOnChain> {
        self.removed_on_chain.lock().clone()
    }

    pub(crate) fn set_earnings(&self, summary: Summary) {
        self.update(|state| summary.report_to(state));
        self.earnings.set_summary(summary);
    }

    pub(crate) fn add_fee(&self, fee: Fee) {
        self.update(|state| fee.report_to(state));
        self.earnings.add_fee(fee);
    }
}

fn chain_validator(validator: &Validator) -> ChainValidator {
    let is_queued = validator.status == ValidatorStatus::PendingQueued;
    ChainValidator {
        index: validator.index,
        key: validator.pubkey,
        status: validator.status.name(),
        balance_gwei: validator.balance,
        is_active: validator.status.is_active(),
        activates_in: if is_queued { validator.activation_epoch } else { None },
        is_slashed: validator.status.is_slashed(),
    }
}

fn log_new_gaps(gaps: &[Gap], previous: &[Gap]) {
    for gap in gaps.iter().filter(|gap| !previous.contains(gap)) {
        let component = gap.component().name();
        let why = gap.text();
        match gap.grade() {
            Grade::Unmet => {
                tracing::warn!(topic = "app", party = component, why, "Not ready for a fork")
            }
            Grade::Unknown => {
                tracing::warn!(topic = "app", party = component, why, "Unable to check fork readiness")
            }
        }
    }
}

struct AssignedSigners(Arc<Assignment>);

impl OwnSigners for AssignedSigners {
    fn has_share_of(&self, key: &GroupKey) -> bool {
        self.0.has_share_of(key)
    }

    fn name_for(&self, key: &GroupKey) -> String {
        self.0.name_for(key)
    }

    fn validator_count(&self) -> usize {
        self.0.validator_count()
    }

    fn includes(&self, name: &str) -> bool {
        self.0.includes(name)
    }

    fn depends_on(&self, names: &BTreeSet<String>) -> bool {
        self.0.depends_on(names)
    }
}

#[cfg(test)]
mod tests {
    use diagnosis::attempts::FeeLoss;
    use earnings::FeeOutcome;

    use super::*;

    #[test]
    fn a_block_that_pays_does_not_hide_a_recent_one_that_has_not() {
        let status = Status::new(0, Time(0));
        for (slot, outcome) in [(8, FeeOutcome::Missing), (7, FeeOutcome::Diverted), (9, FeeOutcome::Paid)] {
            status.add_fee(Fee { slot, outcome, ..Fee::default() });
        }
        let failure = status.read(|state| state.attempts.failures().next().cloned()).expect("a failure");
        assert_eq!((failure.slot, failure.fault), (Slot(8), Some(Fault::Fees(FeeLoss::Missing))));
    }
}
