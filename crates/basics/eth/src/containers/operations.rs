//! Block operations other than attestations and the payload. They are the same in every preset.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use crate::collection::{List, Vector};
use crate::primitives::quoted_u64;
use crate::{
    Address, DepositData, Hash32, PublicKeyBytes, Root, SignatureBytes, SignedBeaconBlockHeader,
    ValidatorIndex,
};

/// A proposer's vote on the deposit contract's state. It is unused since Electra, where deposits arrive as execution requests.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct Eth1Data {
    /// Root of the deposit contract's tree.
    pub deposit_root: Root,
    /// The number of deposits in the deposit contract's tree.
    #[serde(with = "quoted_u64")]
    pub deposit_count: u64,
    /// The hash of the execution block that the proposer votes for.
    pub block_hash: Hash32,
}

/// The proof that a proposer signed two blocks for one slot.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct ProposerSlashing {
    /// The first of the two conflicting block headers.
    pub signed_header_1: SignedBeaconBlockHeader,
    /// The second of the two conflicting block headers.
    pub signed_header_2: SignedBeaconBlockHeader,
}

/// A deposit with its Merkle proof against [`Eth1Data`].
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct Deposit {
    /// The Merkle branch in the deposit contract's tree, followed by the number of leaves.
    pub proof: Vector<Root, 33>,
    /// What was submitted to the deposit contract: the validator's public key, withdrawal credentials, amount and signature.
    pub data: DepositData,
}

/// A change from BLS to execution withdrawal credentials.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BlsToExecutionChange {
    /// The validator.
    pub validator_index: ValidatorIndex,
    /// The old withdrawal key.
    pub from_bls_pubkey: PublicKeyBytes,
    /// The new withdrawal address.
    pub to_execution_address: Address,
}

/// A signed change of withdrawal credentials.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedBlsToExecutionChange {
    /// The change of withdrawal credentials.
    pub message: BlsToExecutionChange,
    /// The signature by the old BLS withdrawal key.
    pub signature: SignatureBytes,
}

/// A withdrawal from the beacon chain to an execution address.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct Withdrawal {
    /// The withdrawal's sequence number.
    #[serde(with = "quoted_u64")]
    pub index: u64,
    /// The validator whose balance is withdrawn.
    pub validator_index: ValidatorIndex,
    /// The recipient.
    pub address: Address,
    /// The withdrawn amount, in Gwei.
    #[serde(with = "quoted_u64")]
    pub amount: u64,
}

/// A deposit seen by the execution layer (EIP-6110).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct DepositRequest {
    /// The validator's key.
    pub pubkey: PublicKeyBytes,
    /// The credentials that determine where the validator's withdrawals go.
    pub withdrawal_credentials: Hash32,
    /// The deposit amount, in Gwei.
    #[serde(with = "quoted_u64")]
    pub amount: u64,
    /// Signature over the deposit message.
    pub signature: SignatureBytes,
    /// The deposit's sequence number.
    #[serde(with = "quoted_u64")]
    pub index: u64,
}

/// A withdrawal or exit requested on the execution layer (EIP-7002).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct WithdrawalRequest {
    /// The execution address that sent the request.
    pub source_address: Address,
    /// The public key of the validator to withdraw from or exit.
    pub validator_pubkey: PublicKeyBytes,
    /// The amount to withdraw, in Gwei. Zero requests a full exit.
    #[serde(with = "quoted_u64")]
    pub amount: u64,
}

/// A consolidation of two validators requested on the execution layer (EIP-7251).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct ConsolidationRequest {
    /// The execution address that sent the request.
    pub source_address: Address,
    /// The validator whose balance moves to the target validator. The consolidation makes this source validator exit.
    pub source_pubkey: PublicKeyBytes,
    /// The validator that receives the source validator's balance.
    pub target_pubkey: PublicKeyBytes,
}

/// The requests that an execution payload makes to the beacon chain (EIP-7685).
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct ExecutionRequests {
    /// Deposit requests, up to `MAX_DEPOSIT_REQUESTS_PER_PAYLOAD`.
    pub deposits: List<DepositRequest, 8192>,
    /// Withdrawal and exit requests, up to `MAX_WITHDRAWAL_REQUESTS_PER_PAYLOAD`.
    pub withdrawals: List<WithdrawalRequest, 16>,
    /// Consolidation requests, up to `MAX_CONSOLIDATION_REQUESTS_PER_PAYLOAD`.
    pub consolidations: List<ConsolidationRequest, 2>,
}
