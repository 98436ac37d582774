//! The mainnet and minimal presets, which fix a chain's sizes at compile time.

use std::fmt;
use std::str::FromStr;

/// `SYNC_COMMITTEE_SUBNET_COUNT`: the number of sync subcommittees, which is the same in every preset.
pub const SYNC_SUBCOMMITTEES: u64 = 4;

/// A set of sizes fixed at compile time, selected by `PRESET_BASE` in a chain's configuration. The sizes determine SSZ limits, and
/// therefore hash tree roots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Preset {
    /// Mainnet and every public test network.
    Mainnet,
    /// Small sizes for test chains.
    Minimal,
}

impl Preset {
    /// Every preset.
    pub const ALL: [Preset; 2] = [Preset::Mainnet, Preset::Minimal];

    /// Returns the name used in `PRESET_BASE`, such as `mainnet`.
    pub fn name(self) -> &'static str {
        match self {
            Preset::Mainnet => "mainnet",
            Preset::Minimal => "minimal",
        }
    }

    /// `SLOTS_PER_EPOCH`.
    pub fn slots_per_epoch(self) -> u64 {
        self.choose(32, 8)
    }

    /// `EPOCHS_PER_SYNC_COMMITTEE_PERIOD`.
    pub fn epochs_per_sync_committee_period(self) -> u64 {
        self.choose(256, 8)
    }

    /// Returns `SYNC_COMMITTEE_SIZE`, the number of validators in a sync committee.
    pub fn sync_committee_size(self) -> u64 {
        self.choose(512, 32)
    }

    /// Returns the number of validators in each sync subcommittee.
    pub fn sync_subcommittee_size(self) -> u64 {
        self.sync_committee_size() / SYNC_SUBCOMMITTEES
    }

    /// Returns `MAX_COMMITTEES_PER_SLOT`, the maximum number of attestation committees in a slot.
    pub fn committees_per_slot(self) -> u64 {
        self.choose(64, 4)
    }

    /// Returns `MAX_VALIDATORS_PER_COMMITTEE`, the maximum size of an attestation committee.
    pub fn validators_per_committee(self) -> u64 {
        2048
    }

    /// Returns `MAX_WITHDRAWALS_PER_PAYLOAD`, the maximum number of withdrawals in one execution payload.
    pub fn withdrawals_per_payload(self) -> u64 {
        self.choose(16, 4)
    }

    /// Returns `SLOT_DURATION_MS` from the preset's default configuration. A chain may use a different value.
    pub fn default_slot_duration_ms(self) -> u64 {
        self.choose(12_000, 6_000)
    }

    pub(crate) fn choose<T>(self, mainnet: T, minimal: T) -> T {
        match self {
            Preset::Mainnet => mainnet,
            Preset::Minimal => minimal,
        }
    }
}

/// The error for an unrecognised preset name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown preset {name:?}; expected mainnet or minimal")]
pub struct UnknownPreset {
    name: String,
}

impl FromStr for Preset {
    type Err = UnknownPreset;
    fn from_str(text: &str) -> Result<Preset, UnknownPreset> {
        Preset::ALL
            .into_iter()
            .find(|preset| preset.name() == text)
            .ok_or_else(|| UnknownPreset { name: text.chars().take(32).collect() })
    }
}

impl fmt::Display for Preset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
