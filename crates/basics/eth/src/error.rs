//! Errors for data that cannot be decoded, and for unusable chain configurations.

use crate::{Fork, Preset, UnsupportedFork};

/// An error from decoding bytes as a beacon chain type. The sender is at fault, except for [`DecodeError::UnsupportedFork`], which is fixed
/// by upgrading Phalanx.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes are not valid SSZ for the expected type.
    #[error("invalid SSZ for the expected type: {0}")]
    Ssz(#[from] libssz::DecodeError),
    /// The text is not valid JSON for the expected type.
    #[error("invalid JSON for the expected type: {why}")]
    Json {
        /// The parser's message, with line and column.
        why: String,
    },
    /// This release does not support the fork's containers.
    #[error(transparent)]
    UnsupportedFork(#[from] UnsupportedFork),
    /// A payload envelope names a fork before Gloas.
    #[error("fork {0} has no payload envelopes")]
    NoEnvelopes(Fork),
    /// A cluster node sent a block without its payload and claimed to hold that payload, but the claim is inconsistent. One of these
    /// applies:
    ///
    /// - A Gloas block commits to an external builder's payload.
    /// - A Gloas block came without the payload's metadata (`EnvelopeSummary`).
    /// - A block from before Gloas came with such metadata.
    #[error("the block does not match its payload metadata")]
    NotOwnPayload,
    /// A value exceeds a size limit of the chain's preset.
    #[error("{what} does not fit the {preset} preset")]
    OutOfRange {
        /// A description of the value that is too large.
        what: &'static str,
        /// The preset whose limit was exceeded.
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
        /// The configuration key that is missing.
        key: String,
    },
    /// A configuration value cannot be parsed, or is outside the range that the specification allows.
    #[error("the beacon node's config/spec has {key} = {value:?}, expected {expected}")]
    Malformed {
        /// The configuration key with the invalid value.
        key: String,
        /// The invalid value, truncated for display.
        value: String,
        /// A description of the allowed values.
        expected: &'static str,
    },
    /// The chain uses a preset that Phalanx does not support.
    #[error("the beacon node's PRESET_BASE: {0}")]
    UnknownPreset(#[from] crate::UnknownPreset),
    /// The configuration has sizes that differ from its declared preset, which would make hash tree roots wrong.
    #[error("the beacon node's config/spec has {key} = {theirs}, but the {preset} preset has {ours}")]
    PresetMismatch {
        /// The configuration key whose value differs from the preset.
        key: &'static str,
        /// The preset that the configuration declares.
        preset: Preset,
        /// The value of `key` in Phalanx's built-in copy of `preset`.
        ours: u64,
        /// The beacon node's value.
        theirs: u64,
    },
    /// The beacon node's configuration and genesis responses belong to different chains.
    #[error(
        "the beacon node's config/spec has genesis fork version {spec}, but its genesis endpoint returns {genesis}"
    )]
    GenesisMismatch {
        /// The `GENESIS_FORK_VERSION` in the configuration.
        spec: crate::Version,
        /// The `genesis_fork_version` returned by `/eth/v1/beacon/genesis`.
        genesis: crate::Version,
    },
    /// A fork is scheduled before its predecessor.
    #[error("the beacon node's config/spec schedules {fork} before {before}")]
    ForksOutOfOrder {
        /// The fork that is scheduled to activate earlier than its predecessor, `before`.
        fork: Fork,
        /// The preceding fork, which should activate first.
        before: Fork,
    },
}
