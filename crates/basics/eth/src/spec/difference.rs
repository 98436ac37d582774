//! Compares two chain configurations to check that they describe the same chain.

use std::fmt::Display;

use super::from_api::{epoch_key, version_key};
use super::{DueTimes, FAR_FUTURE_EPOCH, NewerFork, Spec};
use crate::{Epoch, Fork};

/// The first mismatch between a beacon node's configuration and the known chain configuration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{key} is {reported}, but the chain has {known}")]
pub struct Difference {
    /// The Beacon API name of the chain parameter that differs.
    pub key: String,
    /// The value that this node expects, according to its own chain configuration.
    pub known: String,
    /// The value that the beacon node reported.
    pub reported: String,
}

impl Spec {
    /// Checks that `reported` describes the same chain up to and including the epoch `until`: it must have the same constants, and the same
    /// forks until then. Later forks may differ, because a beacon node only learns of them when it is upgraded.
    ///
    /// # Errors
    /// The first [`Difference`].
    pub fn require_same(&self, reported: &Spec, until: Epoch) -> Result<(), Difference> {
        self.require_same_constants(reported)?;
        for fork in Fork::ALL {
            let [ours, theirs] =
                [self, reported].map(|spec| spec.fork_epoch(fork).unwrap_or(FAR_FUTURE_EPOCH));
            if !has_begun(ours.min(theirs), until) {
                continue;
            }
            same(&epoch_key(fork), shown(ours), shown(theirs))?;
            if self.has_version_of(fork) && reported.has_version_of(fork) {
                same(&version_key(fork), self.version_of(fork), reported.version_of(fork))?;
            }
        }

        let [ours, theirs] = [self, reported].map(Spec::fork_with_unknown_name);
        let Some(newer) = theirs.or(ours) else { return Ok(()) };
        let [ours, theirs] = [ours, theirs].map(|fork| fork.map_or(FAR_FUTURE_EPOCH, |fork| fork.epoch));
        if !has_begun(ours.min(theirs), until) {
            return Ok(());
        }
        same(&format!("{}_FORK_EPOCH", newer.name.to_uppercase()), shown(ours), shown(theirs))
    }

    fn has_version_of(&self, fork: Fork) -> bool {
        self.forks.iter().any(|scheduled| scheduled.fork == fork)
    }

    fn fork_with_unknown_name(&self) -> Option<&NewerFork> {
        self.newer_fork.as_ref().filter(|newer| newer.name.parse::<Fork>().is_err())
    }

    fn require_same_constants(&self, reported: &Spec) -> Result<(), Difference> {
        let ours = &self.genesis;
        let theirs = &reported.genesis;
        same("genesis_fork_version", ours.genesis_fork_version, theirs.genesis_fork_version)?;
        same("genesis_validators_root", ours.genesis_validators_root, theirs.genesis_validators_root)?;
        same("genesis_time", ours.genesis_time, theirs.genesis_time)?;
        same("PRESET_BASE", self.preset, reported.preset)?;
        same("SLOT_DURATION_MS", self.slot_duration_ms, reported.slot_duration_ms)?;
        same("SLOTS_PER_EPOCH", self.slots_per_epoch, reported.slots_per_epoch)?;
        let key = "EPOCHS_PER_SYNC_COMMITTEE_PERIOD";
        same(key, self.epochs_per_sync_committee_period, reported.epochs_per_sync_committee_period)?;
        // The due times of Gloas are not compared: honest clients report different ones, and a wrong one loses nothing for good.
        same_due_times(&self.due, &reported.due)
    }
}

fn has_begun(fork: Epoch, until: Epoch) -> bool {
    fork <= until && fork != FAR_FUTURE_EPOCH
}

fn shown(epoch: Epoch) -> String {
    if epoch == FAR_FUTURE_EPOCH { "none".to_owned() } else { epoch.to_string() }
}

fn same_due_times(known: &DueTimes, reported: &DueTimes) -> Result<(), Difference> {
    let key = |name: &str| format!("{name}_DUE_BPS");
    same(&key("ATTESTATION"), known.attestation_bps, reported.attestation_bps)?;
    same(&key("AGGREGATE"), known.aggregate_bps, reported.aggregate_bps)?;
    same(&key("SYNC_MESSAGE"), known.sync_message_bps, reported.sync_message_bps)?;
    same(&key("CONTRIBUTION"), known.contribution_bps, reported.contribution_bps)
}

fn same<T: PartialEq + Display>(key: &str, known: T, reported: T) -> Result<(), Difference> {
    if known == reported {
        return Ok(());
    }
    Err(Difference { key: key.to_owned(), known: known.to_string(), reported: reported.to_string() })
}
