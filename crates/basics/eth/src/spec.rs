//! A chain's configuration: when it started, how long its slots are, when it forks, when duties are due.

mod constants;
mod difference;
mod from_api;
mod known_chain;
mod to_api;

use serde::{Deserialize, Serialize};

use crate::primitives::quoted_u64;
use crate::{Domain, DomainType, Epoch, Fork, ForkVersions, Preset, Root, Slot, Version, compute_domain};

pub use difference::Difference;
pub use known_chain::{Announcement, KnownChain};

/// The epoch of forks that are not scheduled: `FAR_FUTURE_EPOCH`.
pub const FAR_FUTURE_EPOCH: Epoch = Epoch(u64::MAX);

/// A chain's start, as `/eth/v1/beacon/genesis` answers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Genesis {
    /// Unix time of slot 0, seconds.
    #[serde(with = "quoted_u64")]
    pub genesis_time: u64,
    /// Hash tree root of the validators at genesis: part of every domain, so signatures hold on one chain only.
    pub genesis_validators_root: Root,
    /// Version of the first fork.
    pub genesis_fork_version: Version,
}

/// A fork and the epoch it begins with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScheduledFork {
    /// First epoch of the fork; [`FAR_FUTURE_EPOCH`] when not scheduled.
    pub epoch: Epoch,
    /// The fork's version.
    pub version: Version,
    /// The fork.
    pub fork: Fork,
}

/// The chain schedules a fork that this version of the program does not know. The program cannot tell what to sign
/// there.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the chain forks to {name} at epoch {epoch}, which this version of Phalanx does not support: upgrade before then"
)]
pub struct NewerFork {
    /// The first epoch of the fork.
    pub epoch: Epoch,
    /// Its name, in lower case.
    pub name: String,
}

/// A scheduled fork whose blocks this version of the program cannot sign: it knows the fork only in part, or not at all.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the chain forks to {name} at epoch {epoch}, and this release cannot sign its blocks: upgrade before then"
)]
pub struct ForkWithoutBlocks {
    /// The first epoch of the fork.
    pub epoch: Epoch,
    /// Its name, in lower case.
    pub name: String,
}

/// When the duties of a slot are due, in basis points (1/10 000) of the slot's duration; each 1 to 10 000.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DueTimes {
    /// `ATTESTATION_DUE_BPS`.
    pub attestation_bps: u64,
    /// `AGGREGATE_DUE_BPS`.
    pub aggregate_bps: u64,
    /// `SYNC_MESSAGE_DUE_BPS`.
    pub sync_message_bps: u64,
    /// `CONTRIBUTION_DUE_BPS`.
    pub contribution_bps: u64,
}

impl DueTimes {
    /// A third and two thirds of the slot: every fork before Gloas.
    pub const DEFAULT: DueTimes = DueTimes {
        attestation_bps: 3333,
        aggregate_bps: 6667,
        sync_message_bps: 3333,
        contribution_bps: 6667,
    };

    /// A quarter and a half of the slot: from Gloas (the `…_GLOAS` keys).
    pub const DEFAULT_GLOAS: DueTimes = DueTimes {
        attestation_bps: 2500,
        aggregate_bps: 5000,
        sync_message_bps: 2500,
        contribution_bps: 5000,
    };
}

/// A chain's configuration. [`Spec::from_api`] reads and checks a beacon node's; [`Spec::local`] makes one for a local
/// test chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spec {
    /// The sizes of the chain's containers.
    pub preset: Preset,
    /// `CONFIG_NAME`, for people.
    pub config_name: String,
    /// The chain's start.
    pub genesis: Genesis,
    /// Duration of a slot, milliseconds; never zero.
    pub slot_duration_ms: u64,
    /// Slots in an epoch; never zero.
    pub slots_per_epoch: u64,
    /// Epochs for which a sync committee serves; never zero.
    pub epochs_per_sync_committee_period: u64,
    /// `SHARD_COMMITTEE_PERIOD`: epochs for which a validator must have been active before it may exit.
    pub shard_committee_period: u64,
    /// All known forks in order, the first at epoch 0. Includes forks that are not scheduled.
    pub forks: Vec<ScheduledFork>,
    /// The first scheduled fork that is not in [`Fork::ALL`]. A change of the slot duration counts as one.
    pub newer_fork: Option<NewerFork>,
    /// When duties are due before Gloas.
    pub due: DueTimes,
    /// When duties are due from Gloas on.
    pub due_gloas: DueTimes,
    /// `PAYLOAD_DUE_BPS`, in basis points of the slot's duration.
    pub payload_due_bps: u64,
    /// `PAYLOAD_ATTESTATION_DUE_BPS`, likewise.
    pub payload_attestation_due_bps: u64,
    /// `GAS_LIMIT_SCHEDULE`. It is advice, in which beacon nodes of one chain may differ.
    pub gas_limit_schedule: crate::GasLimitSchedule,
}

impl Spec {
    /// The configuration of a local test chain, which is at `fork` from genesis on. The fork versions are those of the
    /// preset's configuration in the consensus specification, the due times the defaults.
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

    /// The fork in force in an epoch.
    pub fn fork_at(&self, epoch: Epoch) -> Fork {
        self.scheduled_at(epoch).fork
    }

    /// The fork version in force in an epoch.
    pub fn fork_version_at(&self, epoch: Epoch) -> Version {
        self.scheduled_at(epoch).version
    }

    /// Checks that the program knows the fork in force in an epoch. If not, [`Spec::fork_at`] is out of date and the
    /// node must not sign.
    ///
    /// # Errors
    /// [`NewerFork`]: this version of the program is too old for the epoch.
    pub fn check_known(&self, epoch: Epoch) -> Result<(), &NewerFork> {
        match &self.newer_fork {
            Some(newer) if newer.epoch <= epoch => Err(newer),
            _ => Ok(()),
        }
    }

    /// The first scheduled fork whose blocks this version of the program cannot sign.
    pub fn fork_without_blocks(&self) -> Option<ForkWithoutBlocks> {
        let is_ahead = |scheduled: &&ScheduledFork| {
            scheduled.epoch != FAR_FUTURE_EPOCH && scheduled.fork.has_newer_blocks()
        };
        let known = self.forks.iter().filter(is_ahead);
        let known = known.map(|scheduled| (scheduled.epoch, scheduled.fork.name().to_owned()));
        let unknown = self.newer_fork.iter().map(|newer| (newer.epoch, newer.name.clone()));
        let (epoch, name) = known.chain(unknown).min_by_key(|(epoch, _)| *epoch)?;
        Some(ForkWithoutBlocks { epoch, name })
    }

    /// Whether `other` schedules a fork that this configuration lacks or schedules for another epoch. Forks missing
    /// from `other` do not count: it may come from an older beacon node.
    pub fn is_outdated_by(&self, other: &Spec) -> bool {
        let is_new = |fork: &ScheduledFork| fork.epoch != FAR_FUTURE_EPOCH && !self.forks.contains(fork);
        other.forks.iter().any(is_new) || (other.newer_fork.is_some() && other.newer_fork != self.newer_fork)
    }

    /// The epoch a slot belongs to.
    pub fn epoch_of(&self, slot: Slot) -> Epoch {
        Epoch(slot.0 / self.slots_per_epoch)
    }

    /// The first slot of an epoch; the largest slot number if it would overflow.
    pub fn first_slot(&self, epoch: Epoch) -> Slot {
        Slot(epoch.0.saturating_mul(self.slots_per_epoch))
    }

    /// When a slot starts, nanoseconds since genesis; the largest time if it would overflow.
    pub fn slot_start_ns(&self, slot: Slot) -> i64 {
        i64::try_from(slot.0).unwrap_or(i64::MAX).saturating_mul(self.slot_duration_ns())
    }

    /// Duration of a slot, nanoseconds.
    pub fn slot_duration_ns(&self) -> i64 {
        ns_from_ms(self.slot_duration_ms)
    }

    /// The slot of a time, nanoseconds since genesis; slot 0 before genesis.
    pub fn slot_at_ns(&self, since_genesis_ns: i64) -> Slot {
        Slot(u64::try_from(since_genesis_ns / self.slot_duration_ns().max(1)).unwrap_or(0))
    }

    /// When the last sixth of `slot` begins, nanoseconds since genesis. Its duties are done by then: the last are due at three quarters.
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

    /// When a block's payload must have come for its committee to vote for it, nanoseconds after the start of the slot.
    /// From Gloas on.
    pub fn payload_due_ns(&self) -> i64 {
        self.due_ns(self.payload_due_bps)
    }

    /// When the votes on the payload are due, nanoseconds after the start of the slot. From Gloas on.
    pub fn payload_attestation_due_ns(&self) -> i64 {
        self.due_ns(self.payload_attestation_due_bps)
    }

    /// The domain of a signature made for `epoch` (`get_domain` of the consensus specification, and EIP-7044, which
    /// ties exits to Capella whatever the epoch). Deposits, registrations and requests to builders hold on every fork.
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

    /// The fork whose version is in [`Spec::domain`], for signers that compute the domain themselves. For exits that is
    /// Capella (EIP-7044), named as both versions, so that the epoch does not matter.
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
        if self.fork_at(self.epoch_of(slot)).is_due_early() { &self.due_gloas } else { &self.due }
    }

    /// `get_slot_component_duration_ms` of the consensus specification: whole milliseconds, rounded down.
    fn due_ns(&self, basis_points: u64) -> i64 {
        ns_from_ms(self.slot_duration_ms.saturating_mul(basis_points) / BASIS_POINTS)
    }
}

/// Half of the slot.
const PAYLOAD_DUE_BPS: u64 = 5000;
/// Three quarters of the slot.
const PAYLOAD_ATTESTATION_DUE_BPS: u64 = 7500;

/// 100 %, in basis points.
const BASIS_POINTS: u64 = 10_000;

fn ns_from_ms(milliseconds: u64) -> i64 {
    i64::try_from(milliseconds).unwrap_or(i64::MAX).saturating_mul(1_000_000)
}
