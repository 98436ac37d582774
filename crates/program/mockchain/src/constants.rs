//! The mock chain's constants, and the limits on how much it keeps in memory.

use eth::Address;

pub(crate) const GAS_LIMIT: u64 = 60_000_000;
/// Base fee of every payload, wei.
pub(crate) const BASE_FEE_PER_GAS_WEI: u64 = 7;
/// The number of Gwei in one ETH. This is also `EFFECTIVE_BALANCE_INCREMENT` and the minimum deposit.
pub(crate) const GWEI_PER_ETH: u64 = 1_000_000_000;
/// The number of genesis validators that the mock chain runs itself in `phalanx rehearsal`, beside those of the user's test cluster. It is
/// small, so that even a cluster with one validator gets to propose blocks.
pub(crate) const OTHERS: u64 = 8;
/// The value of `MAX_SEED_LOOKAHEAD`, `SHARD_COMMITTEE_PERIOD` and `MIN_VALIDATOR_WITHDRAWABILITY_DELAY` on the test chain of `phalanx
/// rehearsal`. Each is only this many epochs, so that validators activate, exit and withdraw quickly.
pub(crate) const REHEARSAL_WAIT_EPOCHS: u64 = 2;
/// The fee recipient of a proposer whose client sent none.
pub(crate) const UNPREPARED_FEE_RECIPIENT: Address = Address([0; 20]);
/// The value reported for a produced block, both as its payload value and as its consensus value, in Gwei. It is never paid out.
pub(crate) const BLOCK_VALUE_GWEI: u64 = 1;
/// What a builder's bid pays the proposer since Gloas, Gwei.
pub(crate) const BID_GWEI: u64 = 1;
/// How far a message may be ahead of the clock, nanoseconds: `MAXIMUM_GOSSIP_CLOCK_DISPARITY`.
pub(crate) const CLOCK_DISPARITY_NS: i64 = 500_000_000;
/// The maximum number of blobs in a block. It exceeds the limit of every fork planned so far.
pub(crate) const BLOBS_AT_MOST: usize = 32;
/// The maximum size of a payload's transactions, in KiB. Even with the maximum number of blobs, the block still fits into a JSON request.
pub(crate) const PAYLOAD_KIB_AT_MOST: usize = 2048;
/// How far a builder registration's timestamp may be ahead of the clock, in seconds.
pub(crate) const REGISTRATION_AHEAD_SECONDS: u64 = 10;
/// The number of epochs from a validator's exit until its stake can be withdrawn. The spec calls this
/// `MIN_VALIDATOR_WITHDRAWABILITY_DELAY`. The mock chain uses the same value for every preset.
pub(crate) const WITHDRAWABILITY_DELAY_EPOCHS: u64 = 256;
/// How many epochs a fee recipient stays valid, not counting the epoch in which the validator client sent it.
pub(crate) const PREPARED_EPOCHS: u64 = 2;

/// The number of blocks kept in memory. The oldest are dropped first.
pub(crate) const BLOCKS_KEPT: usize = 4096;
pub(crate) const BODIES_KEPT: usize = 64;
/// The number of epochs for which duties, attestations and received messages are kept.
pub(crate) const EPOCHS_KEPT: u64 = 128;
/// The number of signed attestations kept per validator, to detect slashable ones.
pub(crate) const VOTES_KEPT: usize = 256;
/// The maximum number of validators on a chain.
pub(crate) const VALIDATORS_AT_MOST: usize = 65_536;
/// How many events a slow subscriber may fall behind before it loses some.
pub(crate) const EVENTS_BUFFERED: usize = 8192;
/// The maximum size of a request body. A block with the maximum number of blobs takes a few MiB.
pub(crate) const BODY_BYTES: usize = 16 << 20;
