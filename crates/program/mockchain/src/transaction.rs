//! Decodes the wallet transactions that affect the beacon chain: deposits, withdrawal requests (EIP-7002), consolidation requests
//! (EIP-7251) and post-quantum registrations (EIP-8483).

use cluster::network::REHEARSAL;
use eth::{Address, Container, DepositData, Hash32, PublicKeyBytes, SignatureBytes};
use serde::{Deserialize, Serialize};
use threshold_xmss::{Key, PublicKey, VrfRoot, registration};

use crate::constants::GWEI_PER_ETH;
use crate::rejection::Rejection;

/// The addresses of the minimal preset's deposit contract (`DEPOSITS`), the withdrawal request contract (`WITHDRAWALS`) and the
/// consolidation request contract (`CONSOLIDATIONS`).
const DEPOSITS: &str = "0x1234567890123456789012345678901234567890";
const WITHDRAWALS: &str = "0x00000961ef480eb55e80d19ad83579a64c007002";
const CONSOLIDATIONS: &str = "0x0000bbddc7ce488642fb579f8b00f3a590007251";

/// An unsigned transaction, as `phalanx validators` prints it. The mock chain requires no signature, so a user of the local test cluster
/// (`phalanx rehearsal`) can name any address as the sender.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Transaction {
    chain_id: u64,
    from: Option<Address>,
    to: Address,
    value_wei: String,
    data: String,
}

/// The beacon chain operation that a transaction requests.
pub(crate) enum Call {
    Deposit(DepositData),
    /// A request to withdraw `gwei`. An amount of zero requests a full exit.
    Withdrawal {
        from: Address,
        validator: PublicKeyBytes,
        gwei: u64,
    },
    Consolidation {
        from: Address,
        source: PublicKeyBytes,
        target: PublicKeyBytes,
    },
    PqRegistration {
        from: Address,
        validator: PublicKeyBytes,
        pq_data: [u8; 80],
        sweep_threshold: u16,
    },
}

impl Transaction {
    pub(crate) fn call(&self) -> Result<Call, Rejection> {
        if self.chain_id != REHEARSAL.chain_id {
            return Err(Rejection::Transaction("it is for another network"));
        }
        self.decode().ok_or(Rejection::Transaction("its contract would not take that value and data"))
    }

    fn decode(&self) -> Option<Call> {
        let (data, wei) = (const_hex::decode(&self.data).ok()?, self.value_wei.parse::<u128>().ok()?);
        let key = |bytes: &[u8]| bytes.try_into().ok().map(PublicKeyBytes);
        if self.to == registration::CONTRACT {
            return pq_registration(self.from?, &data).filter(|_| wei == 0);
        }

        let (first, rest) = data.split_at_checked(48).filter(|_| wei > 0)?;
        let (from, first) = (self.from.unwrap_or_default(), key(first)?);
        match self.to.to_string().as_str() {
            DEPOSITS => deposit(data.strip_prefix(&[0x22, 0x89, 0x51, 0x18])?, wei).map(Call::Deposit),
            WITHDRAWALS => Some(Call::Withdrawal {
                from,
                validator: first,
                gwei: u64::from_be_bytes(rest.try_into().ok()?),
            }),
            CONSOLIDATIONS => Some(Call::Consolidation { from, source: first, target: key(rest)? }),
            _ => None,
        }
    }
}

/// Does what the registration contract of EIP-8483 does.
fn pq_registration(from: Address, data: &[u8]) -> Option<Call> {
    let (validator, rest) = data.split_first_chunk()?;
    let (pq_data, rest) = rest.split_first_chunk::<80>()?;
    let call = |sweep_threshold| Call::PqRegistration {
        from,
        validator: PublicKeyBytes(*validator),
        pq_data: *pq_data,
        sweep_threshold,
    };

    if pq_data[..32] == [0; 32] {
        return rest.is_empty().then(|| call(0));
    }

    let (threshold, proof) = rest.split_first_chunk()?;
    let (public_key, vrf_root) = (PublicKey(*pq_data.first_chunk()?), VrfRoot(*pq_data.last_chunk()?));
    let key = Key { validator: PublicKeyBytes(*validator), public_key, vrf_root, proof: proof.to_vec() };
    registration::register(&key, REHEARSAL.chain_id, 0).map(|_| call(u16::from_be_bytes(*threshold)))
}

/// Returns the fee in Wei for one withdrawal request (EIP-7002) or consolidation request (EIP-7251). Returns `None` if `contract` is not
/// the system contract for either kind of request.
pub(crate) fn request_fee_wei(contract: Address) -> Option<u64> {
    match contract.to_string().as_str() {
        WITHDRAWALS | CONSOLIDATIONS => Some(1),
        _ => None,
    }
}

/// Decodes the ABI arguments of `deposit(bytes,bytes,bytes,bytes32)`: three offsets to length-prefixed byte strings, and the deposit data
/// root.
fn deposit(arguments: &[u8], wei: u128) -> Option<DepositData> {
    let number = |at: usize| {
        let (high, low) = arguments.get(at..)?.first_chunk::<32>()?.split_last_chunk()?;
        high.iter().all(|byte| *byte == 0).then(|| usize::from(u16::from_be_bytes(*low)))
    };
    let bytes = |position: usize| {
        let offset = number(32 * position)?;
        arguments.get(offset + 32..)?.get(..number(offset)?)
    };
    let wei_per_gwei = u128::from(GWEI_PER_ETH);
    let deposit = DepositData {
        pubkey: PublicKeyBytes(bytes(0)?.try_into().ok()?),
        withdrawal_credentials: Hash32(bytes(1)?.try_into().ok()?),
        amount: u64::try_from(wei / wei_per_gwei).ok().filter(|_| wei.is_multiple_of(wei_per_gwei))?,
        signature: SignatureBytes(bytes(2)?.try_into().ok()?),
    };
    (arguments.get(96..128)? == deposit.root().0).then_some(deposit)
}
