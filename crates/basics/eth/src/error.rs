//! Errors for invalid input.

use crate::{Fork, Preset, UnsupportedFork};

/// Bytes do not decode to the expected type. The fault is the sender's, except for [`DecodeError::UnsupportedFork`],
/// which an update of this program solves.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes are not valid SSZ of the type.
    #[error("invalid SSZ for the expected type: {0}")]
    Ssz(#[from] libssz::DecodeError),
    /// The text is not valid JSON of the type.
    #[error("invalid JSON for the expected type: {why}")]
    Json {
        /// The parser's message, with line and column.
        why: String,
    },
    /// This version of the program lacks the fork's containers.
    #[error(transparent)]
    UnsupportedFork(#[from] UnsupportedFork),
    /// A block is said to have its proposer's own payload, which does not fit its fork or its bid.
    #[error("the block does not match its payload metadata")]
    NotOwnPayload,
    /// A value does not fit the sizes of the chain's preset.
    #[error("{what} does not fit the {preset} preset")]
    OutOfRange {
        /// What is too large.
        what: &'static str,
        /// The preset in force.
        preset: Preset,
    },
}

impl From<serde_json::Error> for DecodeError {
    fn from(error: serde_json::Error) -> Self {
        DecodeError::Json { why: error.to_string() }
    }
}

/// A beacon node's configuration (`/eth/v1/config/spec`) cannot be used. Nothing can be signed until the operator
/// reconfigures or replaces the beacon node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SpecError {
    /// A required key is absent.
    #[error(
        "the beacon node's config/spec is missing {key}; check that it is a beacon node and supports Electra"
    )]
    Missing {
        /// The absent key.
        key: String,
    },
    /// A value cannot be read or lies outside what the specification allows.
    #[error("the beacon node's config/spec has {key} = {value:?}, expected {expected}")]
    Malformed {
        /// The key.
        key: String,
        /// The value, shortened.
        value: String,
        /// What is allowed.
        expected: &'static str,
    },
    /// This program does not know the chain's preset.
    #[error("the beacon node's PRESET_BASE: {0}")]
    UnknownPreset(#[from] crate::UnknownPreset),
    /// The configuration names a preset but has other sizes, which would make hash tree roots wrong.
    #[error("the beacon node's config/spec has {key} = {theirs}, but the {preset} preset has {ours}")]
    PresetMismatch {
        /// The key.
        key: &'static str,
        /// The preset claimed.
        preset: Preset,
        /// The preset's value.
        ours: u64,
        /// The beacon node's value.
        theirs: u64,
    },
    /// The configuration and the genesis answer belong to different chains.
    #[error(
        "the beacon node's config/spec has genesis fork version {spec}, but its genesis endpoint returns {genesis}"
    )]
    GenesisMismatch {
        /// `GENESIS_FORK_VERSION` of the configuration.
        spec: crate::Version,
        /// `genesis_fork_version` of `/eth/v1/beacon/genesis`.
        genesis: crate::Version,
    },
    /// A fork is scheduled before its predecessor.
    #[error("the beacon node's config/spec schedules {fork} before {before}")]
    ForksOutOfOrder {
        /// The fork that comes too early.
        fork: Fork,
        /// The fork it should follow.
        before: Fork,
    },
}
