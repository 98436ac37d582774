//! `phalanx deposit check|sign|combine`. `check` reports which deposits the validators still need on chain. `sign` and `combine` create new
//! deposit data: each operator writes partial signatures to a file, and those files are then combined.

pub(super) mod advice;
mod check;
mod combine;
mod lido;
mod result;
mod sign;

use eth::{DepositData, Version};
use serde::{Deserialize, Serialize};

pub(crate) use check::check;
pub(crate) use combine::combine;
pub(crate) use sign::sign;

/// The maximum size of a partial deposits file, enough for 65,536 validators with a few deposits each.
const MAX_BYTES: usize = 256 << 20;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct PartialDeposits {
    /// The 1-based index of the share that signed.
    share_index: u8,
    fork_version: Version,
    /// The deposits, each signed with the key share that `share_index` identifies.
    deposits: Vec<DepositData>,
}
