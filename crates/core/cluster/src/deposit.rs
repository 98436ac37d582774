//! Deposits: amounts, withdrawal credentials, and the file format of the launchpad.

use bls::{PublicKey, Signature};
use eth::{Address, Container, DepositData, Hash32, Version, deposit_domain, signing_root};
use serde::Serialize;

use crate::json::to_json;
use crate::words::GWEI_PER_ETH;
use crate::{Error, Network};

/// The amount that activates a validator, and the most it may hold without compounding.
pub const FULL_DEPOSIT: u64 = 32 * GWEI_PER_ETH;
/// The most a compounding validator may hold (EIP-7251).
const COMPOUNDING_MAXIMUM: u64 = 2048 * GWEI_PER_ETH;
/// How far a balance must exceed the effective balance before the effective balance rises: `HYSTERESIS_UPWARD_MULTIPLIER` times
/// `EFFECTIVE_BALANCE_INCREMENT`, divided by `HYSTERESIS_QUOTIENT`. These are the same in all presets.
const UPWARD_THRESHOLD: u64 = 5 * GWEI_PER_ETH / 4;
/// The version of the staking deposit CLI whose file format is used.
const DEPOSIT_CLI_VERSION: &str = "2.7.0";

/// Validates the `given` deposit amounts, and returns them in Gwei, ascending and without duplicates. If none are given, returns the
/// defaults: 1 and 32 ETH, or 1, 8, 32 and 256 ETH for a compounding (0x02) validator.
pub(crate) fn amounts(given: &[u64], compounding: bool) -> Result<Vec<u64>, Error> {
    let default: &[u64] = if compounding { &[1, 8, 32, 256] } else { &[1, 32] };
    if given.is_empty() {
        return Ok(default.iter().map(|eth| eth * GWEI_PER_ETH).collect());
    }
    given.iter().try_for_each(|gwei| check_top_up(*gwei, compounding))?;
    let gwei = given.iter().fold(0, |sum: u64, amount| sum.saturating_add(*amount));
    if gwei < FULL_DEPOSIT {
        return Err(Error::DepositSum { gwei });
    }
    let mut amounts = given.to_vec();
    amounts.sort_unstable();
    amounts.dedup();
    Ok(amounts)
}

/// The balance of a validator that is not active yet, in Gwei.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Balance {
    /// The validator's exact balance in Gwei, as opposed to its effective balance.
    pub actual: u64,
    /// The effective balance, in Gwei. It must reach 32 ETH for activation. It rises in whole ETH, and only once the actual balance exceeds
    /// it by more than 1.25 ETH. So depositing 1 ETH on top of 31 does not raise it.
    pub effective: u64,
}

impl Balance {
    pub fn of_first_deposit(gwei: u64) -> Balance {
        Balance { actual: gwei, effective: gwei - gwei % GWEI_PER_ETH }
    }

    /// Returns true if the validator is certain to be activated when these deposits are credited in this order.
    ///
    /// The effective balance is updated once per epoch, with hysteresis, so the result depends on which deposits share an epoch. That is
    /// not known in advance. This function assumes the worst case: an update between two deposits brings the effective balance as close to
    /// 32 ETH as possible without reaching it.
    pub fn activates_with(self, deposits: &[u64]) -> bool {
        let updated = |effective: u64, actual: u64| match effective.saturating_add(UPWARD_THRESHOLD) < actual
        {
            true => actual - actual % GWEI_PER_ETH,
            false => effective,
        };
        let mut actual = self.actual;
        let mut highest_short = self.effective;
        for amount in deposits {
            let effective = updated(self.effective, actual);
            if effective < FULL_DEPOSIT {
                highest_short = effective;
            }
            actual = actual.saturating_add(*amount);
        }
        updated(highest_short, actual) >= FULL_DEPOSIT
    }

    /// Returns the smallest whole-ETH deposit that, on top of `deposits`, is certain to activate the validator. Amounts are in Gwei.
    ///
    /// Activation depends on the effective balance, which ignores small increases (hysteresis). So the same deposits may be enough if
    /// credited in one epoch, but not if spread over several. The returned amount is enough either way.
    pub fn missing_after(self, deposits: &[u64]) -> u64 {
        let mut amounts = (1..=32).map(|eth| eth * GWEI_PER_ETH);
        amounts.find(|amount| self.activates_with(&[deposits, &[*amount]].concat())).unwrap_or(FULL_DEPOSIT)
    }
}

/// Returns true if the deposit has a valid signature by its validator key. The chain requires this only for a key's first deposit.
pub fn is_signed(deposit: &DepositData, genesis_fork_version: Version) -> bool {
    let root = signing_root(deposit.message().root(), deposit_domain(genesis_fork_version));
    let key = PublicKey::from_bytes(deposit.pubkey.as_bytes());
    let signature = Signature::from_bytes(deposit.signature.as_bytes());
    matches!((key, signature), (Ok(key), Ok(signature)) if signature.verify(root.as_bytes(), &key))
}

/// Checks the amount of a deposit to an existing validator.
///
/// # Errors
/// [`Error::DepositAmount`]: the amount is less than 1 ETH, or more than a validator may hold.
pub fn check_top_up(gwei: u64, compounding: bool) -> Result<(), Error> {
    let maximum = if compounding { COMPOUNDING_MAXIMUM } else { FULL_DEPOSIT };
    let is_allowed = (GWEI_PER_ETH..=maximum).contains(&gwei);
    if is_allowed { Ok(()) } else { Err(Error::DepositAmount { gwei, maximum_eth: maximum / GWEI_PER_ETH }) }
}

/// Withdrawal credentials of an execution address: 0x01, or 0x02 if rewards compound.
pub fn withdrawal_credentials(address: Address, compounding: bool) -> Hash32 {
    let mut credentials = [0; 32];
    credentials[0] = if compounding { 0x02 } else { 0x01 };
    credentials[12..].copy_from_slice(address.as_bytes());
    Hash32(credentials)
}

/// The execution address in withdrawal credentials, if they are of a kind that has one.
pub fn withdrawal_address(credentials: &Hash32) -> Option<Address> {
    if !matches!(credentials.0[0], 0x01 | 0x02) {
        return None;
    }
    credentials.0.last_chunk().copied().map(Address)
}

pub fn file_name(gwei: u64) -> String {
    if gwei == FULL_DEPOSIT {
        return "deposit-data.json".to_owned();
    }
    let whole = gwei / GWEI_PER_ETH;
    let rest = gwei % GWEI_PER_ETH;
    let fraction = format!("{rest:09}");
    match fraction.trim_end_matches('0') {
        "" => format!("deposit-data-{whole}eth.json"),
        fraction => format!("deposit-data-{whole}.{fraction}eth.json"),
    }
}

/// The launchpad's deposit file: a list sorted by key, hex without `0x`.
pub(crate) fn launchpad_json(deposits: &[DepositData], network: &Network) -> Vec<u8> {
    let mut entries: Vec<Entry> = deposits.iter().map(|deposit| Entry::new(deposit, network)).collect();
    entries.sort_by(|one, other| one.pubkey.cmp(&other.pubkey));
    to_json(&entries)
}

#[derive(Serialize)]
struct Entry {
    pubkey: String,
    withdrawal_credentials: String,
    amount: u64,
    signature: String,
    deposit_message_root: String,
    deposit_data_root: String,
    fork_version: String,
    network_name: String,
    deposit_cli_version: &'static str,
}

impl Entry {
    fn new(deposit: &DepositData, network: &Network) -> Entry {
        Entry {
            pubkey: const_hex::encode(deposit.pubkey.as_bytes()),
            withdrawal_credentials: const_hex::encode(deposit.withdrawal_credentials.as_bytes()),
            amount: deposit.amount,
            signature: const_hex::encode(deposit.signature.as_bytes()),
            deposit_message_root: const_hex::encode(deposit.message().root().as_bytes()),
            deposit_data_root: const_hex::encode(deposit.root().as_bytes()),
            fork_version: const_hex::encode(network.genesis_fork_version.as_bytes()),
            network_name: network.name.to_string(),
            deposit_cli_version: DEPOSIT_CLI_VERSION,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_sorted_and_each_once() {
        let given = [31, 1, 31].map(|eth| eth * GWEI_PER_ETH);
        assert_eq!(amounts(&given, false), Ok(vec![GWEI_PER_ETH, 31 * GWEI_PER_ETH]));
    }

    #[test]
    fn amounts_out_of_bounds_are_refused() {
        let eth = |amount: u64| amount * GWEI_PER_ETH;
        assert!(matches!(amounts(&[eth(33)], false), Err(Error::DepositAmount { maximum_eth: 32, .. })));
        assert!(matches!(amounts(&[eth(2049)], true), Err(Error::DepositAmount { maximum_eth: 2048, .. })));
        assert!(matches!(amounts(&[eth(32), eth(1) - 1], false), Err(Error::DepositAmount { .. })));
        assert!(matches!(amounts(&[eth(31)], false), Err(Error::DepositSum { .. })));
        assert_eq!(amounts(&[eth(33)], true), Ok(vec![eth(33)]));
    }

    #[test]
    fn files_are_named_after_amounts() {
        assert_eq!(file_name(FULL_DEPOSIT), "deposit-data.json");
        assert_eq!(file_name(GWEI_PER_ETH), "deposit-data-1eth.json");
        assert_eq!(file_name(1_500_000_000), "deposit-data-1.5eth.json");
        assert_eq!(file_name(256 * GWEI_PER_ETH), "deposit-data-256eth.json");
    }

    #[test]
    fn the_parts_of_a_deposit_have_to_add_up_to_32_eth_and_equal_ones_count_each() {
        let eth = |amounts: &[u64]| Vec::from_iter(amounts.iter().map(|eth| eth * GWEI_PER_ETH));
        for (given, signed) in [
            (&[][..], &[1, 32][..]),
            (&[32], &[32]),
            (&[16, 16], &[16]),
            (&[30, 1, 1], &[1, 30]),
            (&[1; 32], &[1]),
        ] {
            let mut given = eth(given);
            assert_eq!(amounts(&given, false), Ok(eth(signed)));
            if let Some(largest) = given.first_mut().filter(|gwei| **gwei > GWEI_PER_ETH) {
                *largest -= 1;
                assert_eq!(amounts(&given, false), Err(Error::DepositSum { gwei: FULL_DEPOSIT - 1 }));
            }
        }
    }
}
