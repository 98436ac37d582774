//! A chain's configuration: its genesis, slot duration, fork schedule and duty due times.

mod constants;
mod difference;
mod from_api;
mod known_chain;
mod local_forks;
mod to_api;

use serde::{Deserialize, Serialize};

use crate::fork::title_case;
use crate::primitives::quoted_u64;
use crate::{Domain, DomainType, Epoch, Fork, ForkVersions, Preset, Root, Slot, Version, compute_domain};

pub use difference::Difference;
pub use known_chain::{Announcement, KnownChain};
pub use local_forks::{InvalidForks, LocalForks};

/// `FAR_FUTURE_EPOCH`: the placeholder epoch for a fork that is not scheduled.
pub const FAR_FUTURE_EPOCH: Epoch = Epoch(u64::MAX);

/// A chain's genesis parameters, as returned by `/eth/v1/beacon/genesis`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Genesis {
    /// The Unix time at which slot 0 starts, in seconds.
    #[serde(with = "quoted_u64")]
    pub genesis_time: u64,
    /// The hash tree root of the validators at genesis. It is part of the signature domains, so that a signature is valid on only one
    /// chain.
    pub genesis_validators_root: Root,
    /// The fork version at genesis.
    pub genesis_fork_version: Version,
}

/// A fork with its version and activation epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScheduledFork {
    /// The fork's activation epoch, or [`FAR_FUTURE_EPOCH`] if it is not scheduled.
    pub epoch: Epoch,
    /// The fork's version.
    pub version: Version,
    /// Which fork this is, such as Electra or Fulu.
    pub fork: Fork,
}

/// A scheduled fork that this release does not know. Once it activates, the node cannot determine what to sign.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the chain forks to {name} at epoch {epoch}, which this version of Phalanx does not support: upgrade before then"
)]
pub struct NewerFork {
    /// The first epoch of the fork.
    pub epoch: Epoch,
    /// The fork's name, in lower case.
    pub name: String,
}

impl NewerFork {
    /// Returns the name as it is written in a sentence, such as `Izar`.
    pub fn title(&self) -> String {
        title_case(&self.name.replace('_', " "))
    }
}

/// The times within a slot at which duties are due, in basis points of the slot duration (1 to 10,000).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DueTimes {
    /// When attestations are due, in basis points of the slot (`ATTESTATION_DUE_BPS`).
    pub attestation_bps: u64,
    /// When aggregate attestations are due, in basis points of the slot (`AGGREGATE_DUE_BPS`).
    pub aggregate_bps: u64,
    /// When sync committee messages are due, in basis points of the slot (`SYNC_MESSAGE_DUE_BPS`).
    pub sync_message_bps: u64,
    /// When sync committee contributions are due, in basis points of the slot (`CONTRIBUTION_DUE_BPS`).
    pub contribution_bps: u64,
}

impl DueTimes {
    /// The default due times before Gloas: one third and two thirds into the slot.
    pub const DEFAULT: DueTimes = DueTimes {
        attestation_bps: 3333,
        aggregate_bps: 6667,
        sync_message_bps: 3333,
        contribution_bps: 6667,
    };

    /// The default due times from Gloas on (the `…_GLOAS` config keys). Attestations and sync committee messages are due a quarter into the
    /// slot. Aggregates and sync contributions are due halfway through it.
    pub const DEFAULT_GLOAS: DueTimes = DueTimes {
        attestation_bps: 2500,
        aggregate_bps: 5000,
        sync_message_bps: 2500,
        contribution_bps: 5000,
    };
}

/// A chain's configuration. [`Spec::from_api`] reads and validates it from a beacon node's response, and [`Spec::local`] creates one for a
/// local test chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spec {
    /// The preset that determines the sizes of the chain's containers.
    pub preset: Preset,
    /// `CONFIG_NAME`: the chain's human-readable name.
    pub config_name: String,
    /// The chain's genesis parameters.
    pub genesis: Genesis,
    /// The slot duration in milliseconds. Never zero.
    pub slot_duration_ms: u64,
    /// The number of slots per epoch. Never zero.
    pub slots_per_epoch: u64,
    /// The number of epochs for which a sync committee serves. Never zero.
    pub epochs_per_sync_committee_period: u64,
    /// The number of epochs for which a validator must have been active before it may exit (`SHARD_COMMITTEE_PERIOD`).
    pub shard_committee_period: u64,
    /// All known forks in order, the first at epoch 0. Includes forks that are not scheduled.
    pub forks: Vec<ScheduledFork>,
    /// The first scheduled fork that is not in [`Fork::ALL`], or whose version is not known. A scheduled change of the slot duration also
    /// counts as an unknown fork.
    pub newer_fork: Option<NewerFork>,
    /// How far into its slot each duty is due. Applies to slots before the Gloas fork; later slots use `due_gloas`.
    pub due: DueTimes,
    /// When duties are due from Gloas on.
    pub due_gloas: DueTimes,
    /// `PAYLOAD_DUE_BPS`: when a block's payload is due, in basis points of the slot duration.
    pub payload_due_bps: u64,
    /// `PAYLOAD_ATTESTATION_DUE_BPS`: when payload attestations are due, in basis points of the slot duration.
    pub payload_attestation_due_bps: u64,
    /// `GAS_LIMIT_SCHEDULE`: the recommended gas limits. They are only advisory, so beacon nodes on the same chain may disagree on them.
    pub gas_limit_schedule: crate::GasLimitSchedule,
}

impl Spec {
    /// Creates the configuration of a local test chain on which `fork` is active from genesis. It uses the preset's fork versions from the
    /// consensus specification, and the default due times.
    pub fn local(preset: Preset, genesis: Genesis, slot_duration_ms: u64, fork: Fork) -> Spec {
        let scheduled = |each: Fork| ScheduledFork {
            epoch: if each <= fork { Epoch(0) } else { FAR_FUTURE_EPOCH },
            version: match each {
                Fork::Phase0 => genesis.genesis_fork_version,
                later => Version([later.number() as u8, 0, 0, preset.choose(0, 1)]),
            },
            fork: each,
        };
        Spec {
            preset,
            config_name: preset.name().to_owned(),
            genesis,
            slot_duration_ms,
            slots_per_epoch: preset.slots_per_epoch(),
            epochs_per_sync_committee_period: preset.epochs_per_sync_committee_period(),
            shard_committee_period: preset.choose(256, 64),
            forks: Fork::ALL.into_iter().map(scheduled).collect(),
            newer_fork: None,
            due: DueTimes::DEFAULT,
            due_gloas: DueTimes::DEFAULT_GLOAS,
            payload_due_bps: PAYLOAD_DUE_BPS,
            payload_attestation_due_bps: PAYLOAD_ATTESTATION_DUE_BPS,
            gas_limit_schedule: crate::GasLimitSchedule::default(),
        }
    }

    /// Returns the fork that is active in `epoch`.
    pub fn fork_at(&self, epoch: Epoch) -> Fork {
        self.scheduled_at(epoch).fork
    }

    /// Returns the fork that is active in `slot`.
    pub fn fork_at_slot(&self, slot: Slot) -> Fork {
        self.fork_at(self.epoch_of(slot))
    }

    /// Whether validators sign the messages of `slot` with BLS keys.
    pub fn has_bls(&self, slot: Slot) -> bool {
        self.fork_at_slot(slot).has_bls()
    }

    /// Returns the first epoch of `fork`, or `None` if it is not scheduled.
    pub fn fork_epoch(&self, fork: Fork) -> Option<Epoch> {
        let known =
            self.forks.iter().find(|scheduled| scheduled.fork == fork).map(|scheduled| scheduled.epoch);
        let without_version = self.newer_fork.as_ref().filter(|newer| newer.name == fork.name());
        known.or(without_version.map(|newer| newer.epoch)).filter(|epoch| *epoch != FAR_FUTURE_EPOCH)
    }

    /// Returns the start of `epoch` in Unix seconds, saturating on overflow.
    pub fn unix_time_of(&self, epoch: Epoch) -> u64 {
        let epoch_ms = self.slots_per_epoch.saturating_mul(self.slot_duration_ms);
        self.genesis.genesis_time.saturating_add(epoch.0.saturating_mul(epoch_ms) / 1_000)
    }

    /// Returns the fork version that is active in `epoch`.
    pub fn fork_version_at(&self, epoch: Epoch) -> Version {
        self.scheduled_at(epoch).version
    }

    /// Checks that this release knows the fork that is active in `epoch`. If not, [`Spec::fork_at`] is out of date and the node must not
    /// sign.
    ///
    /// # Errors
    /// [`NewerFork`]: this release is too old for the epoch.
    pub fn check_known(&self, epoch: Epoch) -> Result<(), &NewerFork> {
        match &self.newer_fork {
            Some(newer) if newer.epoch <= epoch => Err(newer),
            _ => Ok(()),
        }
    }

    /// Whether `other` schedules a fork that this configuration omits or schedules for a different epoch. Forks that are missing from
    /// `other` are ignored, because it may come from an older beacon node.
    pub fn is_outdated_by(&self, other: &Spec) -> bool {
        let is_new = |fork: &ScheduledFork| fork.epoch != FAR_FUTURE_EPOCH && !self.forks.contains(fork);
        let is_unheard_of =
            |newer: &NewerFork| !self.scheduled_forks().contains(&(newer.name.clone(), newer.epoch));
        other.forks.iter().any(is_new) || other.newer_fork.as_ref().is_some_and(is_unheard_of)
    }

    /// The epoch a slot belongs to.
    pub fn epoch_of(&self, slot: Slot) -> Epoch {
        Epoch(slot.0 / self.slots_per_epoch)
    }

    /// Returns the first slot of an epoch, saturating on overflow.
    pub fn first_slot(&self, epoch: Epoch) -> Slot {
        Slot(epoch.0.saturating_mul(self.slots_per_epoch))
    }

    /// Returns a slot's start time in nanoseconds since genesis, saturating on overflow.
    pub fn slot_start_ns(&self, slot: Slot) -> i64 {
        i64::try_from(slot.0).unwrap_or(i64::MAX).saturating_mul(self.slot_duration_ns())
    }

    /// Returns the slot duration in nanoseconds.
    pub fn slot_duration_ns(&self) -> i64 {
        ns_from_ms(self.slot_duration_ms)
    }

    /// Returns the slot at the given time in nanoseconds since genesis. Times before genesis map to slot 0.
    pub fn slot_at_ns(&self, since_genesis_ns: i64) -> Slot {
        Slot(u64::try_from(since_genesis_ns / self.slot_duration_ns().max(1)).unwrap_or(0))
    }

    /// Returns the start of the last sixth of `slot`, in nanoseconds since genesis. The slot's duties are done by then, since the last ones
    /// are due three quarters into the slot.
    pub fn quiet_moment_ns(&self, slot: Slot) -> i64 {
        self.slot_start_ns(slot).saturating_add(self.slot_duration_ns() / 6 * 5)
    }

    /// When attestations are due, nanoseconds after the start of `slot`.
    pub fn attestation_due_ns(&self, slot: Slot) -> i64 {
        self.due_ns(self.due_at(slot).attestation_bps)
    }

    /// When aggregates are due, nanoseconds after the start of `slot`.
    pub fn aggregate_due_ns(&self, slot: Slot) -> i64 {
        self.due_ns(self.due_at(slot).aggregate_bps)
    }

    /// When sync committee messages are due, nanoseconds after the start of `slot`.
    pub fn sync_message_due_ns(&self, slot: Slot) -> i64 {
        self.due_ns(self.due_at(slot).sync_message_bps)
    }

    /// When sync committee contributions are due, nanoseconds after the start of `slot`.
    pub fn contribution_due_ns(&self, slot: Slot) -> i64 {
        self.due_ns(self.due_at(slot).contribution_bps)
    }

    /// Returns the time by which a payload must arrive for the payload timeliness committee to attest that it is present, in nanoseconds
    /// after the start of the slot. Applies from Gloas on.
    pub fn payload_due_ns(&self) -> i64 {
        self.due_ns(self.payload_due_bps)
    }

    /// Returns when payload attestations are due, in nanoseconds after the start of the slot. Applies from Gloas on.
    pub fn payload_attestation_due_ns(&self) -> i64 {
        self.due_ns(self.payload_attestation_due_bps)
    }

    /// Returns the signature domain for `purpose` at `epoch` (`get_domain` in the consensus specification). Exits always use the Capella
    /// version (EIP-7044). Deposits, registrations and builder requests have the same domain on every fork.
    pub fn domain(&self, purpose: DomainType, epoch: Epoch) -> Domain {
        match purpose {
            DomainType::Deposit | DomainType::ApplicationBuilder | DomainType::BuilderRequestAuth => {
                compute_domain(purpose, self.genesis.genesis_fork_version, Root::ZERO)
            }
            DomainType::BlsToExecutionChange => self.chain_domain(purpose, self.genesis.genesis_fork_version),
            DomainType::VoluntaryExit => self.chain_domain(purpose, self.version_of(Fork::Capella)),
            _ => self.chain_domain(purpose, self.fork_version_at(epoch)),
        }
    }

    /// Returns the fork versions behind [`Spec::domain`], for signers that compute the domain themselves. For exits, both versions are
    /// Capella's (EIP-7044), so that the epoch does not matter.
    pub fn fork_versions(&self, purpose: DomainType, epoch: Epoch) -> ForkVersions {
        if purpose == DomainType::VoluntaryExit {
            let capella = self.version_of(Fork::Capella);
            return ForkVersions { previous_version: capella, current_version: capella, epoch: Epoch(0) };
        }
        let latest = self.scheduled_at(epoch);
        let before = self.forks.iter().rev().find(|scheduled| scheduled.fork < latest.fork);
        ForkVersions {
            previous_version: before.map_or(latest.version, |before| before.version),
            current_version: latest.version,
            epoch: latest.epoch,
        }
    }

    fn chain_domain(&self, purpose: DomainType, version: Version) -> Domain {
        compute_domain(purpose, version, self.genesis.genesis_validators_root)
    }

    fn version_of(&self, fork: Fork) -> Version {
        let scheduled = self.forks.iter().find(|scheduled| scheduled.fork == fork);
        scheduled.map_or(self.genesis.genesis_fork_version, |scheduled| scheduled.version)
    }

    fn scheduled_at(&self, epoch: Epoch) -> ScheduledFork {
        let genesis =
            ScheduledFork { epoch: Epoch(0), version: self.genesis.genesis_fork_version, fork: Fork::Phase0 };
        let begun =
            |scheduled: &&ScheduledFork| scheduled.epoch <= epoch && scheduled.epoch != FAR_FUTURE_EPOCH;
        self.forks.iter().filter(begun).max_by_key(|scheduled| scheduled.fork).copied().unwrap_or(genesis)
    }

    fn due_at(&self, slot: Slot) -> &DueTimes {
        if self.fork_at_slot(slot).is_due_early() { &self.due_gloas } else { &self.due }
    }

    /// Converts basis points of a slot to nanoseconds, rounded to the nearest millisecond as in the specification's
    /// `get_slot_component_duration_ms`.
    fn due_ns(&self, basis_points: u64) -> i64 {
        ns_from_ms(
            self.slot_duration_ms.saturating_mul(basis_points).saturating_add(BASIS_POINTS / 2)
                / BASIS_POINTS,
        )
    }
}

/// The default due time for payloads: halfway through the slot.
const PAYLOAD_DUE_BPS: u64 = 5000;
/// The default due time for payload attestations: three quarters into the slot.
const PAYLOAD_ATTESTATION_DUE_BPS: u64 = 7500;

/// 100% in basis points.
const BASIS_POINTS: u64 = 10_000;

fn ns_from_ms(milliseconds: u64) -> i64 {
    i64::try_from(milliseconds).unwrap_or(i64::MAX).saturating_mul(1_000_000)
}
