//! Detects burn addresses, from which funds can never be recovered. They are rejected on mainnet, but only cause a warning on other
//! networks, where guides and tests use them.
//!
//! A Lido vault address that belongs to a different network than the cluster's also counts as a burn address. `check_validators` and
//! `validator_warnings` also warn if a validator's addresses break Lido's rules, for example if it withdraws to Lido but its fee recipient
//! is not Lido's rewards vault.

use std::collections::BTreeSet;

use cluster::{Addresses, Definition, Network, ValidatorAddresses, shown_address};
use diagnosis::lido;
use error_help::{Explain, Explanation};
use eth::{Address, Version};

use crate::contracts::{CONSOLIDATION_CONTRACT, DEPOSIT_CONTRACT, WITHDRAWAL_CONTRACT};

/// The role of an address that is checked for being a burn address: withdrawal address or fee recipient.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Money {
    /// The address being checked is a withdrawal address, so it receives the validator's stake.
    Stake,
    /// The address receives block fees, so it is a fee recipient.
    Fees,
}

/// The error for a withdrawal address or fee recipient on mainnet from which funds could never be recovered. It contains the reason.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.explain())]
pub struct Burned(pub String);

impl Explain for Burned {
    fn explain(&self) -> Explanation {
        Explanation::new(&self.0).help("Use an address controlled by you or by the validators' owner")
    }
}

/// Checks `payments` for burn addresses, from which funds can never be recovered. `chain` is the network's genesis fork version. On
/// networks other than mainnet, returns a warning for each burn address.
///
/// # Errors
/// On mainnet, a burn address is an error instead of a warning.
pub fn check(
    chain: Version,
    payments: impl IntoIterator<Item = (Money, Address)>,
) -> Result<Vec<String>, Burned> {
    let warnings = warnings(chain, payments);
    let is_mainnet =
        Network::from_name("mainnet").is_some_and(|mainnet| mainnet.genesis_fork_version == chain);
    match warnings.first() {
        Some(first) if is_mainnet => Err(Burned(first.clone())),
        _ => Ok(warnings),
    }
}

/// Returns a warning for each withdrawal address or fee recipient from which funds could never be recovered, withdrawal addresses first. To
/// reject such addresses on mainnet, use `check` instead.
pub fn warnings(chain: Version, payments: impl IntoIterator<Item = (Money, Address)>) -> Vec<String> {
    let warning = |(money, address)| {
        let (role, lost) = match money {
            Money::Stake => ("withdrawal address", "stake"),
            Money::Fees => ("fee recipient", "fees"),
        };
        let what =
            what_burns(address).map(str::to_owned).or_else(|| misplaced_vault(chain, money, address))?;
        Some(format!("the {role} {} is {what}, so the {lost} would be lost", shown_address(address)))
    };
    BTreeSet::from_iter(payments).into_iter().filter_map(warning).collect()
}

/// Checks new validators for burn addresses, as [`check`] does. Also checks their fee recipients: a validator that withdraws to Lido must
/// use Lido's rewards vault, and any other validator must not use a Lido vault.
///
/// Returns warnings about wrong fee recipients and, on networks other than mainnet, about burn addresses.
///
/// # Errors
///
/// An address burns funds, and the chain is mainnet.
pub fn check_validators(chain: Version, validators: &[ValidatorAddresses]) -> Result<Vec<String>, Burned> {
    check(chain, of_validators(validators))?;
    Ok(validator_warnings(chain, validators))
}

/// Returns warnings about withdrawal addresses and fee recipients from which funds can never be recovered. Also warns if a Lido validator's
/// fees do not go to Lido's rewards vault, or if another validator's fees go to a Lido vault. Unlike `check_validators`, it never fails.
pub fn validator_warnings(chain: Version, validators: &[ValidatorAddresses]) -> Vec<String> {
    let pairs = validators.iter().map(|one| {
        (one.withdrawal.address().unwrap_or_default(), one.fee_recipient.address().unwrap_or_default())
    });
    [warnings(chain, of_validators(validators)), lido::fee_warnings(chain, pairs)].concat()
}

/// Runs [`check_validators`] on all validators of a new cluster, to detect addresses from which funds can never be recovered.
///
/// # Errors
/// The cluster uses such a burn address, and the chain is mainnet.
pub fn check_cluster(definition: &Definition) -> Result<Vec<String>, Burned> {
    check_validators(definition.fork_version, addresses(definition))
}

/// Returns warnings about a cluster's withdrawal addresses and fee recipients. Unlike `check_cluster`, it never fails.
///
/// It warns about addresses from which funds can never be recovered, about a Lido validator whose fees do not go to Lido's rewards vault,
/// and about any other validator whose fees go to a Lido vault.
pub fn cluster_warnings(definition: &Definition) -> Vec<String> {
    validator_warnings(definition.fork_version, addresses(definition))
}

/// Returns the withdrawal addresses and fee recipients of all validators in a cluster, tagged `Money::Stake` and `Money::Fees`
/// respectively.
pub fn of_cluster(definition: &Definition) -> Vec<(Money, Address)> {
    of_validators(addresses(definition))
}

fn of_validators(validators: &[ValidatorAddresses]) -> Vec<(Money, Address)> {
    let both = validators
        .iter()
        .flat_map(|one| [(Money::Stake, &one.withdrawal), (Money::Fees, &one.fee_recipient)]);
    both.filter_map(|(money, text)| Some((money, text.address()?))).collect()
}

fn addresses(definition: &Definition) -> &[ValidatorAddresses] {
    match &definition.addresses {
        Addresses::Shared(all) => std::slice::from_ref(all),
        Addresses::Each(list) => list,
    }
}

/// Returns a phrase for a warning if `address` is one of Lido's vault contracts and is used wrongly. Either the vault belongs to another
/// network, or it is the vault for block fees but is used as a withdrawal address. Otherwise returns `None`.
fn misplaced_vault(chain: Version, money: Money, address: Address) -> Option<String> {
    let deployment = lido::deployment_of(address)?;
    if lido::vaults(chain) != Some(deployment) {
        return Some(format!("a Lido vault on {}, not on this network", deployment.network));
    }
    (money == Money::Stake && address == deployment.rewards).then(|| {
        format!("Lido's rewards vault, not its withdrawal vault {}", shown_address(deployment.withdrawal))
    })
}

/// If funds sent to `address` would be lost, returns a description of the address, such as "the deposit contract, which never pays out".
///
/// Some burn addresses are recognised by a prefix, such as 16 zero bytes. Each prefix is at least eleven bytes long, so nobody can have
/// found a key for such an address by brute force.
fn what_burns(address: Address) -> Option<&'static str> {
    match address.0 {
        _ if address == DEPOSIT_CONTRACT => Some("the deposit contract, which never pays out"),
        _ if [WITHDRAWAL_CONTRACT, CONSOLIDATION_CONTRACT].contains(&address) => {
            Some("a protocol system contract, which never pays out")
        }
        bytes if bytes[..16] == [0; 16] || (bytes[..2] == [0xde, 0xad] && bytes[2..11] == [0; 9]) => {
            Some("a burn address that no one controls")
        }
        bytes if bytes == [0xee; 20] || bytes == [0xff; 20] => Some("a placeholder that no one controls"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn burn_addresses_are_refused_on_mainnet_and_warned_of_elsewhere() {
        for (address, burns) in [
            ("0x0000000000000000000000000000000000000001", true),
            ("0x000000000000000000000000000000000000dead", true),
            ("0xdead000000000000000000000000000000000000", true),
            ("0xffffffffffffffffffffffffffffffffffffffff", true),
            ("0x00000000219ab540356cbb839cbe05303d7705fa", true),
            ("0x00000961ef480eb55e80d19ad83579a64c007002", true),
            ("0x0000000000000068f116a894984e2db1123eb395", false),
            ("0xdead00053f3e94c9b9a09f33669435e7ef1beaed", false),
        ] {
            let payments = [(Money::Stake, address.parse().expect("an address")); 2];
            assert_eq!(check(Version([0; 4]), payments).is_err(), burns, "{address}");
            assert_eq!(
                check(Version([1; 4]), payments).expect("a test network").len(),
                usize::from(burns),
                "{address}"
            );
        }
    }
}
