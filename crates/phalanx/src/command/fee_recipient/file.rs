//! The file with one operator's signatures for registrations.

use std::collections::BTreeMap;
use std::path::Path;

use eth::{PublicKeyBytes, SignedValidatorRegistration, Version};
use serde::{Deserialize, Serialize};

use crate::command::partials;

/// Longest file that is read. It has room for 65,536 validators.
const MAX_BYTES: u64 = 64 << 20;

/// Registrations signed with one node's shares.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct PartialRegistrations {
    /// The index of the share that signed, from 1.
    pub(super) share_index: u8,
    /// The network.
    pub(super) fork_version: Version,
    /// The registrations, signed with the share.
    pub(super) registrations: Vec<SignedValidatorRegistration>,
    /// For a change of the gas limit alone: the timestamp of the registration from which the first operator took each fee
    /// recipient. An operator that knows a later one sees that the file would undo it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) fee_recipients_as_of: BTreeMap<PublicKeyBytes, u64>,
}

impl PartialRegistrations {
    /// Reads an operator's file.
    pub(super) fn read(path: &Path) -> anyhow::Result<PartialRegistrations> {
        partials::read(path, "phalanx fee-recipient sign", MAX_BYTES)
    }
}
