//! The preset-dependent containers, compiled with the sizes of the mainnet preset.

/// The size constants of the mainnet preset.
pub mod preset {
    use crate::Preset;

    /// The preset these sizes belong to.
    pub const PRESET: Preset = Preset::Mainnet;
    /// `MAX_COMMITTEES_PER_SLOT`.
    pub const COMMITTEES_PER_SLOT: usize = 64;
    /// The maximum number of attesters per slot: `MAX_VALIDATORS_PER_COMMITTEE` for each committee.
    pub const VALIDATORS_PER_SLOT: usize = 2048 * COMMITTEES_PER_SLOT;
    /// The number of validators in a sync committee (`SYNC_COMMITTEE_SIZE` in the consensus specs).
    pub const SYNC_COMMITTEE_SIZE: usize = 512;
    /// `SYNC_COMMITTEE_SIZE` divided by `SYNC_COMMITTEE_SUBNET_COUNT`.
    pub const SYNC_SUBCOMMITTEE_SIZE: usize = SYNC_COMMITTEE_SIZE / 4;
    /// `PTC_SIZE`: the number of members of the payload timeliness committee.
    pub const PTC_SIZE: usize = 512;
    /// The maximum number of withdrawals in one execution payload (`MAX_WITHDRAWALS_PER_PAYLOAD` in the consensus specs).
    pub const WITHDRAWALS_PER_PAYLOAD: usize = 16;
}

#[path = "sized/attestation.rs"]
pub mod attestation;
#[path = "sized/electra.rs"]
pub mod electra;
#[path = "sized/fulu.rs"]
pub mod fulu;
#[path = "sized/gloas.rs"]
pub mod gloas;
#[path = "sized/heze.rs"]
pub mod heze;
#[path = "sized/izar.rs"]
pub mod izar;
#[path = "sized/payload.rs"]
pub mod payload;
#[path = "sized/sync.rs"]
pub mod sync;
