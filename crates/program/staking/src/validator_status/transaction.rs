//! Builds a wallet's transactions for the deposit contract and for the EIP-7002 and EIP-7251 request contracts.

use cluster::GroupKey;
use eth::{Address, Container, DepositData, Hash32, SignatureBytes};

use crate::contracts::{CONSOLIDATION_CONTRACT, WITHDRAWAL_CONTRACT};

/// The selector of `deposit(bytes,bytes,bytes,bytes32)`.
const DEPOSIT_SELECTOR: [u8; 4] = [0x22, 0x89, 0x51, 0x18];

const WEI_PER_GWEI: u128 = 1_000_000_000;

/// The highest fee that is ever offered for a withdrawal request (EIP-7002) or a consolidation request (EIP-7251): 0.001 ETH, in Wei. The
/// contracts charge 1 Wei unless many requests are queued.
const MAX_FEE: u128 = 1_000_000 * WEI_PER_GWEI;

/// An unsigned transaction for the wallet of a validator's owner to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    pub validator: GroupKey,
    /// The address that must send this transaction, because the beacon chain ignores a withdrawal or consolidation request from any other.
    /// `None` if anyone may send it.
    pub from: Option<Address>,
    pub to: Address,
    /// The amount to send to the deposit contract, in Wei. `None` for a withdrawal or consolidation request, which instead sends the fee
    /// that its contract currently charges.
    pub deposit: Option<u128>,
    pub data: Vec<u8>,
}

impl Transaction {
    /// Builds an unsigned top-up deposit. The funds are lost unless the validator is already on chain.
    pub(super) fn top_up(
        contract: Address,
        validator: GroupKey,
        credentials: Hash32,
        gwei: u64,
    ) -> Transaction {
        let deposit = DepositData {
            pubkey: validator.0,
            withdrawal_credentials: credentials,
            amount: gwei,
            signature: SignatureBytes([0; 96]),
        };
        let word = |number: usize| [[0; 16], (number as u128).to_be_bytes()].concat();
        let mut head = DEPOSIT_SELECTOR.to_vec();
        let mut tail = Vec::new();
        for bytes in [&validator.0.0[..], &credentials.0, &deposit.signature.0] {
            // The contents follow three offsets and the root.
            head.extend(word(4 * 32 + tail.len()));
            tail.extend(word(bytes.len()));
            tail.extend(bytes);
            tail.resize(tail.len().next_multiple_of(32), 0);
        }
        let data = [&head[..], &deposit.root().0, &tail].concat();
        Transaction {
            validator,
            from: None,
            to: contract,
            deposit: Some(u128::from(gwei) * WEI_PER_GWEI),
            data,
        }
    }

    /// Builds a partial withdrawal request. An amount of zero requests a full exit.
    pub(super) fn withdrawal(from: Address, validator: GroupKey, gwei: u64) -> Transaction {
        let data = [&validator.0.0[..], &gwei.to_be_bytes()].concat();
        Transaction { validator, from: Some(from), to: WITHDRAWAL_CONTRACT, deposit: None, data }
    }

    /// Builds a consolidation request. Consolidating a validator into itself switches it to compounding credentials.
    pub(super) fn consolidation(from: Address, source: GroupKey, target: GroupKey) -> Transaction {
        let data = [source.0.0, target.0.0].concat();
        Transaction { validator: source, from: Some(from), to: CONSOLIDATION_CONTRACT, deposit: None, data }
    }
}

/// Returns the value in Wei to send with each of `count` requests when the contract's fee is `fee`, or `None` if that is too expensive.
///
/// Each request raises the fee by 6%. Underpaying makes the transaction fail, but the contract does not refund any excess. So the offer
/// covers these requests plus twelve from other senders. It is at least 1 Gwei, which is negligible next to the gas cost.
pub fn fee_to_offer(fee: u128, count: usize) -> Option<u128> {
    let doublings = u32::try_from(1 + count.saturating_sub(1).div_ceil(11)).ok()?;
    let offer = fee.checked_mul(2_u128.checked_pow(doublings)?)?;
    if offer > MAX_FEE {
        return None;
    }
    Some(offer.max(WEI_PER_GWEI))
}
