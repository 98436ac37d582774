//! Keeps the validator client's proposer config up to date (`store::proposer_config`).
//!
//! Programs that hold key shares parse this file, so a compromised node could use it to attack them. The sandboxed node therefore only
//! triggers updates, and the keeper (its privileged parent process) writes the file. The keeper takes the fee recipients from the lock, and
//! from registrations whose signatures it has verified itself.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, Weak};

use cluster::{GroupKey, Lock};
use eth::{Epoch, GasLimitSchedule, PLAUSIBLE_GAS_LIMITS, Root, SignedValidatorRegistration, Spec};
use serde::{Deserialize, Serialize};
use store::chain_file::ChainFile;
use store::clock::{EpochClock, unix_now};
use store::proposer_config::{self, Existing, Problem, Settings};
use store::{cluster_files, fees, names};

use crate::Config;

/// The inputs to the proposer config that only the running node knows. The node sends them to the keeper (the process that holds the key
/// shares), which writes the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeFacts {
    /// Whether this node uses an external validator client, such as Lighthouse, to sign with its key shares.
    pub(crate) has_client: bool,
    /// The gas limit that the chain's schedule prescribes for the validator client's next proposer preferences. `None` if Gloas is not
    /// scheduled, or if the schedule has no usable limit.
    pub(crate) scheduled_gas_limit: Option<u64>,
}

/// The result of updating the validator client's proposer config.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Outcome {
    /// True if this update replaced a proposer config file that the validator client may have loaded. The client then needs a restart.
    ///
    /// Writing a missing file also counts if the previous update found a problem with the file. The operator may have deleted the faulty
    /// file, but a running client still uses its contents.
    pub(crate) is_rewritten: bool,
    pub(crate) problem: Option<Problem>,
}

/// Returns the gas limit that a validator client must sign in its next proposer preferences. Returns `None` if Gloas is not scheduled, or
/// if `schedule` has no usable limit.
///
/// This is the limit scheduled for the next epoch, or for the first Gloas epoch if that is later. The client needs it before the fork
/// because it only reads its proposer config at startup.
pub(crate) fn scheduled_gas_limit(spec: &Spec, schedule: &GasLimitSchedule) -> Option<u64> {
    let next_epoch = Epoch(EpochClock::of(spec).current_epoch().0.saturating_add(1));
    schedule.at(next_epoch.max(spec.fork_epoch(eth::Fork::Gloas)?))
}

/// Checks that a proposer config which someone else wrote or edited matches the cluster's settings, such as the fee recipients. Returns the
/// problem found, and writes nothing. The node never overwrites such a file, so the operator has to fix any mismatch.
///
/// Returns `None` without checking if the file is missing, or if Phalanx wrote it and it is unedited. Also returns `None` if the cluster
/// files are unusable, because other checks report that.
pub fn check_proposer_config(config: &Config) -> Option<Problem> {
    let path = config.proposer_config_path();
    let existing = proposer_config::read(&path);
    if matches!(existing, Existing::Missing | Existing::Ours(_)) {
        return None;
    }

    let lock = Arc::new(cluster_files::load_lock(config.data.lock()).ok()?);
    let key = cluster_files::load_key(&config.private_key_file).ok()?;
    let position = usize::from(lock.share_index(&key.public_key()).ok()?.number()) - 1;
    let mut writer = Writer::new(config.clone(), &lock, position);

    let facts = writer
        .facts_from_files()
        .unwrap_or(NodeFacts { has_client: config.relies_on_validator_client(), scheduled_gas_limit: None });
    writer.load_settings(facts.scheduled_gas_limit)?.problem_with(&existing, &path, facts.has_client)
}

/// File metadata that changes whenever the file is replaced or modified: the inode, the length, and the change time in seconds and
/// nanoseconds. `None` if the file is missing or its metadata cannot be read.
type Stamp = Option<(u64, u64, i64, i64)>;

fn stamp(path: &Path) -> Stamp {
    let file = fs::metadata(path).or_else(|_| fs::symlink_metadata(path)).ok()?;
    Some((file.ino(), file.len(), file.ctime(), file.ctime_nsec()))
}

/// The inputs to the validator client's proposer config that can change while the node runs: the builder registrations, the builder list
/// and the network's scheduled gas limit. The cluster lock is not included, because a new lock restarts the node.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Inputs {
    registrations: Stamp,
    builders: Stamp,
    scheduled_gas_limit: Option<u64>,
}

/// Keeps the validator client's proposer config file in line with the cluster's settings, such as the fee recipients.
///
/// A missing or outdated file is written afresh. A file that someone else has written or edited is only checked for mismatches. The methods
/// do blocking I/O.
pub(crate) struct Writer {
    config: Config,
    /// The cluster lock. It can take up megabytes, so this weak reference does not keep it in memory. If it has been dropped, it is reread
    /// from disk when needed.
    lock: Weak<Lock>,
    lock_hash: Root,
    network: eth::Version,
    /// This operator's index in the cluster lock's operator list.
    position: usize,
    /// The verified builder registrations from `--overrides-file`, which replace a validator's fee recipient or gas limit in the cluster
    /// lock.
    ///
    /// An entry stays here even if that file is lost. The running node keeps using the registration in that case, so the validator client
    /// must keep using it too.
    changed: BTreeMap<GroupKey, SignedValidatorRegistration>,
    /// When the next builder registration whose timestamp is still in the future takes effect, in Unix seconds. `None` if there is none.
    next_due: Option<u64>,
    settings: Option<(Inputs, Settings)>,
    /// What the last `update` saw: the proposer config file's metadata, and whether an external validator client was in use. `update` skips
    /// reading and writing the file if both still match.
    ///
    /// Reset to `None` to force a new check, for example when the settings that belong in the file have changed.
    checked: Option<(Stamp, bool)>,
    problem: Option<Problem>,
    has_logged_write_error: bool,
}

impl Writer {
    pub(crate) fn new(config: Config, lock: &Arc<Lock>, position: usize) -> Writer {
        Writer {
            config,
            lock: Arc::downgrade(lock),
            lock_hash: lock.lock_hash,
            network: lock.definition.fork_version,
            position,
            changed: BTreeMap::new(),
            next_due: None,
            settings: None,
            checked: None,
            problem: None,
            has_logged_write_error: false,
        }
    }

    /// Creates the validator client's proposer config file if it is missing, without waiting for the node to connect to a beacon node. The
    /// scripts that start the validator client in Obol's stack wait only two minutes for this file.
    pub(crate) fn create_early(&mut self) {
        if self.config.relies_on_validator_client()
            && stamp(&self.config.proposer_config_path()).is_none()
            && let Some(facts) = self.facts_from_files()
        {
            self.update(facts);
        }
    }

    /// Writes the validator client's proposer config if it is missing or outdated. If someone else wrote or edited the file, only checks
    /// that it matches the cluster's settings. Reads only file metadata if nothing has changed.
    pub(crate) fn update(&mut self, facts: NodeFacts) -> Outcome {
        let path = self.config.proposer_config_path();
        let has_client = facts.has_client && self.config.validator_api_address.is_some();
        let state = (stamp(&path), has_client);
        if state == (None, false) {
            self.checked = None;
            self.problem = None;
            return Outcome::default();
        }

        self.refresh_settings(facts.scheduled_gas_limit.filter(|limit| PLAUSIBLE_GAS_LIMITS.contains(limit)));
        let Some((_, settings)) = self.settings.as_ref().filter(|_| self.checked != Some(state)) else {
            return Outcome { is_rewritten: false, problem: self.problem.clone() };
        };
        self.checked = Some(state);

        let existing = proposer_config::read(&path);
        let json = settings.to_json();
        let needs_write = match &existing {
            Existing::Missing => has_client,
            Existing::Ours(content) => has_client && *content != json,
            Existing::Foreign(_) | Existing::Unreadable(_) => false,
        };
        if needs_write {
            return self.write(&path, &json);
        }

        let problem = settings.problem_with(&existing, &path, has_client);
        if let Some(Problem { cause, help }) = problem.as_ref().filter(|_| problem != self.problem) {
            tracing::warn!(topic = "vapi", cause, help, "Proposer config does not match the cluster");
        }
        self.problem.clone_from(&problem);
        Outcome { is_rewritten: false, problem }
    }

    fn write(&mut self, file: &Path, json: &[u8]) -> Outcome {
        let path = file.display();
        // A deleted file counts too, because the client has read it.
        let is_rewritten = file.exists() || self.problem.is_some();

        let Err(error) = proposer_config::write(file, json) else {
            if is_rewritten {
                tracing::warn!(topic = "vapi", %path, help = "restart the validator client", "Updated proposer config");
            } else {
                tracing::info!(topic = "vapi", %path, "Wrote proposer config");
            }
            self.problem = None;
            self.has_logged_write_error = false;
            return Outcome { is_rewritten, problem: None };
        };

        self.checked = None;
        let help = "make its directory writable for the node, or set --proposer-config-file";
        if !std::mem::replace(&mut self.has_logged_write_error, true) {
            tracing::warn!(topic = "vapi", %path, %error, help, "Cannot write proposer config");
        }

        // The lock's directory may be read-only on purpose. That is a problem only if there is a sign that a client expects the file.
        let is_expected =
            self.config.proposer_config_file.is_some() || file.parent().is_some_and(Path::is_dir);
        self.problem = is_expected.then(|| Problem {
            cause: format!("cannot write {path}, so the validator client may use an outdated fee recipient"),
            help: help.to_owned(),
        });
        Outcome { is_rewritten: false, problem: self.problem.clone() }
    }

    /// Works out two inputs for the validator client's proposer config: whether an external validator client is in use, and the network's
    /// scheduled gas limit. A running node normally supplies them, but this uses only settings and files. Returns `None` if the chain's
    /// constants are neither built in nor stored.
    fn facts_from_files(&self) -> Option<NodeFacts> {
        let spec = ChainFile::of(&self.config.data).known(self.network).ok()??.spec;
        Some(NodeFacts {
            has_client: self.config.relies_on_validator_client(),
            scheduled_gas_limit: scheduled_gas_limit(&spec, &cluster::gas_limit_schedule(&spec)),
        })
    }

    fn refresh_settings(&mut self, scheduled_gas_limit: Option<u64>) {
        let inputs = Inputs {
            registrations: stamp(&self.config.overrides_file),
            builders: stamp(&self.config.data.path(names::BUILDERS)),
            scheduled_gas_limit,
        };
        let is_current = self.settings.as_ref().is_some_and(|(used, _)| *used == inputs)
            && self.next_due.is_none_or(|due| unix_now() < due);

        if !is_current && let Some(settings) = self.load_settings(scheduled_gas_limit) {
            self.settings = Some((inputs, settings));
            self.checked = None;
        }
    }

    /// Builds the validator client's proposer settings from the cluster lock, the fee recipient overrides and the builder list.
    ///
    /// Returns `None` if the cluster lock cannot be read, or is no longer the one that the node started with. In the latter case the node
    /// is about to restart.
    fn load_settings(&mut self, scheduled_gas_limit: Option<u64>) -> Option<Settings> {
        let config = &self.config;
        let reread = || cluster_files::load_lock(config.data.lock()).ok().map(Arc::new);
        let lock = self.lock.upgrade().or_else(reread).filter(|lock| lock.lock_hash == self.lock_hash)?;

        // The node reports a damaged file and invalid registrations, and ignores them too.
        let mut registrations = fees::read(&config.overrides_file).unwrap_or_default();
        registrations.retain(|new| {
            let known = self.changed.get(&GroupKey(new.message.pubkey));
            known.is_none_or(|known| known.message.timestamp < new.message.timestamp)
        });
        self.next_due = None;
        if !registrations.is_empty() {
            let keys = cluster_files::key_table(&lock, config.data.lock()).ok()?;
            let effective = fees::effective(&lock, &keys, registrations, unix_now());
            self.next_due = effective.early.iter().map(|early| early.message.timestamp).min();
            self.changed.extend(effective.changed);
        }

        Some(Settings {
            validators: proposer_config::validators(&lock, self.position, &self.changed, scheduled_gas_limit),
            builders: store::builders::read(&config.data, &lock.definition).with_own(&config.own_builders),
            min_bid: config.builder_min_bid,
            boost_factor: config.builder_boost_factor.unwrap_or(100),
        })
    }
}

#[cfg(test)]
mod tests;
