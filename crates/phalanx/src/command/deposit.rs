//! `phalanx deposit check|sign|combine`: says which deposits are missing, and makes further ones from files that the
//! operators exchange.

pub(super) mod advice;
mod check;
mod combine;
mod lido;
mod sign;

use eth::{DepositData, Version};
use serde::{Deserialize, Serialize};

pub(crate) use check::check;
pub(crate) use combine::combine;
pub(crate) use sign::sign;

/// Longest file that is read. It has room for 65,536 validators with a few deposits each.
const MAX_BYTES: usize = 256 << 20;

/// Deposits signed with one node's shares.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct PartialDeposits {
    /// The index of the share that signed, from 1.
    share_index: u8,
    /// The network.
    fork_version: Version,
    /// The deposits, signed with the share.
    deposits: Vec<DepositData>,
}
