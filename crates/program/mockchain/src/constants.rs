//! Constants of this chain, and the limits of its memory.

use eth::Address;

/// Gas limit of every payload.
pub(crate) const GAS_LIMIT: u64 = 60_000_000;
/// Base fee of every payload, wei.
pub(crate) const BASE_FEE_PER_GAS_WEI: u64 = 7;
/// Also `EFFECTIVE_BALANCE_INCREMENT`, and the least deposit.
pub(crate) const GWEI_PER_ETH: u64 = 1_000_000_000;
/// The validators of the chain's own in a rehearsal. They are few, so that a cluster with one validator gets blocks too.
pub(crate) const OTHERS: u64 = 8;
/// The epochs that a rehearsal waits for an activation or an exit, before an exit is allowed, and until the stake is paid out.
pub(crate) const REHEARSAL_WAIT_EPOCHS: u64 = 2;
/// The fee recipient of a proposer whose client sent none.
pub(crate) const UNPREPARED_FEE_RECIPIENT: Address = Address([0; 20]);
/// The value of a produced block's payload, and that of the rest of it, Gwei. It is only told, not paid.
pub(crate) const BLOCK_VALUE_GWEI: u64 = 1;
/// What a builder's bid pays the proposer since Gloas, Gwei.
pub(crate) const BID_GWEI: u64 = 1;
/// How far a message may be ahead of the clock, nanoseconds: `MAXIMUM_GOSSIP_CLOCK_DISPARITY`.
pub(crate) const CLOCK_DISPARITY_NS: i64 = 500_000_000;
/// Blobs in a block at most; more than any fork planned so far allows.
pub(crate) const BLOBS_AT_MOST: usize = 32;
/// KiB of transactions in a payload at most: with every blob, the block still fits into a request in JSON.
pub(crate) const PAYLOAD_KIB_AT_MOST: usize = 2048;
/// How far the time in a registration with builders may be ahead of the clock, seconds.
pub(crate) const REGISTRATION_AHEAD_SECONDS: u64 = 10;
/// `MIN_VALIDATOR_WITHDRAWABILITY_DELAY`, in every preset.
pub(crate) const WITHDRAWABILITY_DELAY_EPOCHS: u64 = 256;
/// Epochs for which a fee recipient stays valid after the one in which a client sent it.
pub(crate) const PREPARED_EPOCHS: u64 = 2;

/// Blocks kept; the oldest are dropped first.
pub(crate) const BLOCKS_KEPT: usize = 4096;
/// Blocks whose bodies are kept.
pub(crate) const BODIES_KEPT: usize = 64;
/// Epochs of duties, attestations and received messages kept.
pub(crate) const EPOCHS_KEPT: u64 = 128;
/// Signed attestations kept for each validator, to find contradictions.
pub(crate) const VOTES_KEPT: usize = 256;
/// Validators a chain may have.
pub(crate) const VALIDATORS_AT_MOST: usize = 65_536;
/// Events a slow reader may lag behind before it loses some.
pub(crate) const EVENTS_BUFFERED: usize = 8192;
/// Bytes of a request's body at most: a block with every blob has a few.
pub(crate) const BODY_BYTES: usize = 16 << 20;
