//! Parses and validates a beacon node's `/eth/v1/config/spec` response.

use std::collections::BTreeMap;
use std::str::FromStr;

use serde_json::Value;

use super::{
    BASIS_POINTS, DueTimes, FAR_FUTURE_EPOCH, Genesis, NewerFork, PAYLOAD_ATTESTATION_DUE_BPS,
    PAYLOAD_DUE_BPS, ScheduledFork, Spec,
};
use crate::{Epoch, Fork, Preset, SpecError, Version};

impl Spec {
    /// Parses and validates the `data` of a beacon node's `/eth/v1/config/spec` response, together with its genesis response.
    ///
    /// # Errors
    /// [`SpecError`]: the response is missing a key that every beacon node has had since Electra, or it contradicts itself, the genesis
    /// response or its declared preset. A scheduled unknown fork is not an error until it activates: see [`Spec::check_known`].
    pub fn from_api(spec: &BTreeMap<String, Value>, genesis: Genesis) -> Result<Spec, SpecError> {
        let response = SpecFields(spec);
        let preset: Preset = response.text("PRESET_BASE")?.parse()?;
        response.check_sizes(preset)?;
        let forks = response.forks()?;
        check_genesis(&forks, &genesis)?;
        check_order(&forks)?;
        let slot_duration_ms = response.slot_duration_ms()?;
        let slots_per_epoch = response.positive("SLOTS_PER_EPOCH")?;
        if slot_duration_ms.saturating_mul(slots_per_epoch) > LONGEST_EPOCH_MS {
            return Err(malformed(
                "SLOT_DURATION_MS",
                slot_duration_ms,
                "at most a year for all SLOTS_PER_EPOCH",
            ));
        }
        if genesis.genesis_time > LATEST_GENESIS {
            return Err(malformed(
                "genesis_time",
                genesis.genesis_time,
                "seconds since 1970, before the year 2100",
            ));
        }
        Ok(Spec {
            preset,
            config_name: response.text("CONFIG_NAME").unwrap_or(preset.name()).to_owned(),
            genesis,
            slot_duration_ms,
            slots_per_epoch,
            epochs_per_sync_committee_period: response.positive("EPOCHS_PER_SYNC_COMMITTEE_PERIOD")?,
            shard_committee_period: response.shard_committee_period(preset)?,
            forks,
            newer_fork: response.newer_fork()?,
            due: response.due("", DueTimes::DEFAULT)?,
            due_gloas: response.due("_GLOAS", DueTimes::DEFAULT_GLOAS)?,
            payload_due_bps: response.basis_points("PAYLOAD_DUE_BPS", PAYLOAD_DUE_BPS)?,
            payload_attestation_due_bps: response
                .basis_points("PAYLOAD_ATTESTATION_DUE_BPS", PAYLOAD_ATTESTATION_DUE_BPS)?,
            gas_limit_schedule: crate::GasLimitSchedule::from_api(spec),
        })
    }
}

fn check_genesis(forks: &[ScheduledFork], genesis: &Genesis) -> Result<(), SpecError> {
    match forks.first() {
        Some(first) if first.version != genesis.genesis_fork_version => {
            Err(SpecError::GenesisMismatch { spec: first.version, genesis: genesis.genesis_fork_version })
        }
        _ => Ok(()),
    }
}

fn check_order(forks: &[ScheduledFork]) -> Result<(), SpecError> {
    for (before, fork) in forks.iter().zip(forks.iter().skip(1)) {
        if fork.epoch < before.epoch {
            return Err(SpecError::ForksOutOfOrder { fork: fork.fork, before: before.fork });
        }
    }
    Ok(())
}

/// The longest accepted epoch duration, one year. Timers count several epochs in nanoseconds, and must not overflow whatever a beacon node
/// reports.
const LONGEST_EPOCH_MS: u64 = 365 * 86_400_000;

/// The latest accepted genesis time, the end of 2099. This limit keeps a beacon node's value from overflowing timestamps, which are
/// nanoseconds since 1970.
const LATEST_GENESIS: u64 = 4_102_444_799;

/// The newest fork that every usable beacon node must know.
const NEWEST_REQUIRED: Fork = Fork::Electra;

struct SpecFields<'a>(&'a BTreeMap<String, Value>);

impl SpecFields<'_> {
    /// Reads `SHARD_COMMITTEE_PERIOD`, or returns the preset's default. The value is not essential, so a beacon node may omit it.
    fn shard_committee_period(&self, preset: Preset) -> Result<u64, SpecError> {
        let key = "SHARD_COMMITTEE_PERIOD";
        if self.0.contains_key(key) { self.parse(key, "epochs") } else { Ok(preset.choose(256, 64)) }
    }

    fn slot_duration_ms(&self) -> Result<u64, SpecError> {
        if self.0.contains_key("SLOT_DURATION_MS") {
            return self.positive("SLOT_DURATION_MS");
        }
        if !self.0.contains_key("SECONDS_PER_SLOT")
            && let Some((Epoch(0), at_genesis_ms)) = self.slot_durations()?.first()
        {
            return Ok(*at_genesis_ms);
        }
        let seconds = self.positive("SECONDS_PER_SLOT")?;
        seconds.checked_mul(1000).ok_or_else(|| malformed("SECONDS_PER_SLOT", seconds, "seconds"))
    }

    fn forks(&self) -> Result<Vec<ScheduledFork>, SpecError> {
        let known = |fork: &Fork| *fork <= NEWEST_REQUIRED || self.0.contains_key(&version_key(*fork));
        Fork::ALL.into_iter().filter(known).map(|fork| self.fork(fork)).collect()
    }

    fn fork(&self, fork: Fork) -> Result<ScheduledFork, SpecError> {
        let epoch = match fork {
            Fork::Phase0 => Epoch(0),
            later if later > NEWEST_REQUIRED && !self.0.contains_key(&epoch_key(later)) => FAR_FUTURE_EPOCH,
            later => self.parse(&epoch_key(later), "an epoch")?,
        };
        let version: Version = self.parse(&version_key(fork), "a fork version, 0x and 8 hex digits")?;
        Ok(ScheduledFork { epoch, version, fork })
    }

    /// Returns the earliest scheduled upgrade that this release cannot follow: a fork with an unknown name, or a change of the slot
    /// duration. The latter is reported as a fork named `new_slot_duration`.
    ///
    /// A known fork counts too if its version is missing. A release that does not know a fork stores only its name and epoch.
    fn newer_fork(&self) -> Result<Option<NewerFork>, SpecError> {
        let change = self.slot_duration_change()?;
        let mut first = change.map(|epoch| NewerFork { epoch, name: "new_slot_duration".to_owned() });
        for key in self.0.keys() {
            let Some(name) = key.strip_suffix("_FORK_EPOCH").map(str::to_lowercase) else { continue };
            if name.parse().is_ok_and(|fork| self.0.contains_key(&version_key(fork))) {
                continue;
            }
            let epoch: Epoch = self.parse(key, "an epoch")?;
            if epoch < first.as_ref().map_or(FAR_FUTURE_EPOCH, |first| first.epoch) {
                // The name is shown in logs.
                let plain = |letter: char| if letter.is_ascii_alphanumeric() { letter } else { '_' };
                first = Some(NewerFork { epoch, name: name.chars().take(32).map(plain).collect() });
            }
        }
        Ok(first)
    }

    /// Returns the sorted entries of `SLOT_DURATION_SCHEDULE` (EIP-8198). Each is a start epoch and the slot duration from then on, in
    /// milliseconds.
    fn slot_durations(&self) -> Result<Vec<(Epoch, u64)>, SpecError> {
        let key = "SLOT_DURATION_SCHEDULE";
        let Some(value) = self.0.get(key).filter(|value| !value.is_null()) else { return Ok(Vec::new()) };
        let unreadable = || malformed(key, value, "a list of entries with EPOCH and SLOT_DURATION_MS");
        let entries: Vec<BTreeMap<String, Value>> =
            serde_json::from_value(value.clone()).map_err(|_| unreadable())?;
        let read = |entry: &BTreeMap<String, Value>| {
            let entry = SpecFields(entry);
            Some((entry.parse("EPOCH", "an epoch").ok()?, entry.positive("SLOT_DURATION_MS").ok()?))
        };
        let mut entries: Vec<(Epoch, u64)> =
            entries.iter().map(read).collect::<Option<_>>().ok_or_else(unreadable)?;
        entries.sort_unstable();
        Ok(entries)
    }

    /// Returns the first epoch at which `SLOT_DURATION_SCHEDULE` changes the slot duration, if any. Phalanx assumes that the duration has
    /// been constant since genesis. The schedule's first entry is ignored if it only restates the chain's configured duration.
    fn slot_duration_change(&self) -> Result<Option<Epoch>, SpecError> {
        let entries = self.slot_durations()?;
        let duration_ms = self.slot_duration_ms()?;
        let is_repeated = entries.first().is_some_and(|(_, first_ms)| *first_ms == duration_ms);
        let change = entries.get(usize::from(is_repeated)).map(|(epoch, _)| *epoch);
        Ok(change.filter(|epoch| *epoch != FAR_FUTURE_EPOCH))
    }

    fn due(&self, suffix: &str, default: DueTimes) -> Result<DueTimes, SpecError> {
        let read = |name: &str, default: u64| self.basis_points(&format!("{name}_DUE_BPS{suffix}"), default);
        Ok(DueTimes {
            attestation_bps: read("ATTESTATION", default.attestation_bps)?,
            aggregate_bps: read("AGGREGATE", default.aggregate_bps)?,
            sync_message_bps: read("SYNC_MESSAGE", default.sync_message_bps)?,
            contribution_bps: read("CONTRIBUTION", default.contribution_bps)?,
        })
    }

    fn basis_points(&self, key: &str, default: u64) -> Result<u64, SpecError> {
        if !self.0.contains_key(key) {
            return Ok(default);
        }
        match self.parse(key, "basis points, 1 to 10000")? {
            points @ 1..=BASIS_POINTS => Ok(points),
            other => Err(malformed(key, other, "basis points, 1 to 10000")),
        }
    }

    /// Rejects a configuration whose sizes differ from its declared preset, because list limits determine hash tree roots.
    fn check_sizes(&self, preset: Preset) -> Result<(), SpecError> {
        let sizes = [
            ("SYNC_COMMITTEE_SIZE", preset.sync_committee_size()),
            ("MAX_COMMITTEES_PER_SLOT", preset.committees_per_slot()),
            ("MAX_VALIDATORS_PER_COMMITTEE", preset.validators_per_committee()),
            ("MAX_WITHDRAWALS_PER_PAYLOAD", preset.withdrawals_per_payload()),
        ];
        for (key, ours) in sizes {
            let theirs = if self.0.contains_key(key) { self.parse(key, "a number")? } else { ours };
            if theirs != ours {
                return Err(SpecError::PresetMismatch { key, preset, ours, theirs });
            }
        }
        Ok(())
    }

    fn positive(&self, key: &str) -> Result<u64, SpecError> {
        match self.parse(key, "a number above zero")? {
            0 => Err(malformed(key, 0, "a number above zero")),
            value => Ok(value),
        }
    }

    fn parse<T: FromStr>(&self, key: &str, expected: &'static str) -> Result<T, SpecError> {
        let value = self.value(key)?;
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        text.parse().map_err(|_| malformed(key, text, expected))
    }

    fn text(&self, key: &str) -> Result<&str, SpecError> {
        let value = self.value(key)?;
        value.as_str().ok_or_else(|| malformed(key, value, "a string"))
    }

    fn value(&self, key: &str) -> Result<&Value, SpecError> {
        self.0.get(key).ok_or_else(|| SpecError::Missing { key: key.to_owned() })
    }
}

pub(super) fn version_key(fork: Fork) -> String {
    match fork {
        Fork::Phase0 => "GENESIS_FORK_VERSION".to_owned(),
        later => format!("{}_FORK_VERSION", later.name().to_uppercase()),
    }
}

pub(super) fn epoch_key(fork: Fork) -> String {
    format!("{}_FORK_EPOCH", fork.name().to_uppercase())
}

fn malformed(key: &str, value: impl ToString, expected: &'static str) -> SpecError {
    let value = value.to_string().chars().take(80).collect();
    SpecError::Malformed { key: key.to_owned(), value, expected }
}
