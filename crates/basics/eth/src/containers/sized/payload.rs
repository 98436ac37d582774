//! The execution payload and its header, as used in blocks from Deneb to Fulu.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use super::preset::WITHDRAWALS_PER_PAYLOAD;
use crate::collection::{ByteList, ByteVector, List};
use crate::containers::operations::Withdrawal;
use crate::primitives::quoted_u64;
use crate::{Address, Container, Hash32, Root, Uint256};

/// One encoded transaction, of up to `MAX_BYTES_PER_TRANSACTION` bytes.
pub type Transaction = ByteList<1_073_741_824>;
/// A block's transactions, up to `MAX_TRANSACTIONS_PER_PAYLOAD`.
pub type Transactions = List<Transaction, 1_048_576>;
/// A block's withdrawals.
pub type Withdrawals = List<Withdrawal, WITHDRAWALS_PER_PAYLOAD>;

/// An execution block.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct ExecutionPayload {
    /// The hash of the parent execution block.
    pub parent_hash: Hash32,
    /// The address that receives the transaction fees.
    pub fee_recipient: Address,
    /// The execution state root after this block.
    pub state_root: Hash32,
    /// The root of the block's transaction receipts.
    pub receipts_root: Hash32,
    /// The Bloom filter of the block's logs. Its size is `BYTES_PER_LOGS_BLOOM`.
    pub logs_bloom: ByteVector<256>,
    /// The beacon chain's RANDAO mix before this block.
    pub prev_randao: Hash32,
    /// The execution block number.
    #[serde(with = "quoted_u64")]
    pub block_number: u64,
    /// The block's gas limit.
    #[serde(with = "quoted_u64")]
    pub gas_limit: u64,
    /// The amount of gas used by the block's transactions.
    #[serde(with = "quoted_u64")]
    pub gas_used: u64,
    /// The block's Unix timestamp, in seconds.
    #[serde(with = "quoted_u64")]
    pub timestamp: u64,
    /// Arbitrary data from the block's builder, up to `MAX_EXTRA_DATA_BYTES`.
    pub extra_data: ByteList<32>,
    /// The base fee that is burnt per unit of gas, in Wei.
    pub base_fee_per_gas: Uint256,
    /// The execution block's hash.
    pub block_hash: Hash32,
    /// The block's encoded transactions.
    pub transactions: Transactions,
    /// The withdrawals that the block pays out.
    pub withdrawals: Withdrawals,
    /// The amount of blob gas used by this block.
    #[serde(with = "quoted_u64")]
    pub blob_gas_used: u64,
    /// The accumulated blob gas that earlier blocks used above the target.
    #[serde(with = "quoted_u64")]
    pub excess_blob_gas: u64,
}

/// An execution payload with its transactions and withdrawals replaced by their roots. It has the same hash tree root as the full payload.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct ExecutionPayloadHeader {
    /// The hash of the parent execution block.
    pub parent_hash: Hash32,
    /// The address that receives the transaction fees.
    pub fee_recipient: Address,
    /// The execution state root after this block.
    pub state_root: Hash32,
    /// The root of the block's transaction receipts.
    pub receipts_root: Hash32,
    /// The Bloom filter of the block's logs. Its size is `BYTES_PER_LOGS_BLOOM`.
    pub logs_bloom: ByteVector<256>,
    /// The beacon chain's RANDAO mix before this block.
    pub prev_randao: Hash32,
    /// The execution block number.
    #[serde(with = "quoted_u64")]
    pub block_number: u64,
    /// The block's gas limit.
    #[serde(with = "quoted_u64")]
    pub gas_limit: u64,
    /// The amount of gas used by the block's transactions.
    #[serde(with = "quoted_u64")]
    pub gas_used: u64,
    /// The block's Unix timestamp, in seconds.
    #[serde(with = "quoted_u64")]
    pub timestamp: u64,
    /// Arbitrary data from the block's builder, up to `MAX_EXTRA_DATA_BYTES`.
    pub extra_data: ByteList<32>,
    /// The base fee that is burnt per unit of gas, in Wei.
    pub base_fee_per_gas: Uint256,
    /// The execution block's hash.
    pub block_hash: Hash32,
    /// The hash tree root of the block's transactions.
    pub transactions_root: Root,
    /// The hash tree root of the block's withdrawals.
    pub withdrawals_root: Root,
    /// The amount of blob gas used by this block.
    #[serde(with = "quoted_u64")]
    pub blob_gas_used: u64,
    /// The accumulated blob gas that earlier blocks used above the target.
    #[serde(with = "quoted_u64")]
    pub excess_blob_gas: u64,
}

impl ExecutionPayload {
    /// The payload's header.
    pub fn header(&self) -> ExecutionPayloadHeader {
        self.header_with(self.transactions.root())
    }

    /// Returns the payload's header, using a precomputed transactions root.
    pub(crate) fn header_with(&self, transactions_root: Root) -> ExecutionPayloadHeader {
        ExecutionPayloadHeader {
            parent_hash: self.parent_hash,
            fee_recipient: self.fee_recipient,
            state_root: self.state_root,
            receipts_root: self.receipts_root,
            logs_bloom: self.logs_bloom.clone(),
            prev_randao: self.prev_randao,
            block_number: self.block_number,
            gas_limit: self.gas_limit,
            gas_used: self.gas_used,
            timestamp: self.timestamp,
            extra_data: self.extra_data.clone(),
            base_fee_per_gas: self.base_fee_per_gas,
            block_hash: self.block_hash,
            transactions_root,
            withdrawals_root: self.withdrawals.root(),
            blob_gas_used: self.blob_gas_used,
            excess_blob_gas: self.excess_blob_gas,
        }
    }
}
