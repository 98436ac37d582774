//! Addresses from which no money returns. They are refused on mainnet, and only warned of elsewhere, where guides and tests use them.

use std::collections::BTreeSet;

use cluster::{Addresses, Definition, Network, ValidatorAddresses, shown_address};
use eth::{Address, Version};
use remedy::{Explain, Explanation};

use crate::contracts::{CONSOLIDATION_CONTRACT, DEPOSIT_CONTRACT, WITHDRAWAL_CONTRACT};

/// What goes to an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Money {
    /// It is a withdrawal address.
    Stake,
    /// It is a fee recipient.
    Fees,
}

/// Real money would be lost, for this reason.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.explain())]
pub struct Burned(pub String);

impl Explain for Burned {
    fn explain(&self) -> Explanation {
        Explanation::new(&self.0).help("Use an address that you or the validators' owner control")
    }
}

/// Returns a warning for each of these addresses that burns money on the chain with this genesis fork version.
///
/// # Errors
/// There is one, and the chain is mainnet.
pub fn check(
    chain: Version,
    payments: impl IntoIterator<Item = (Money, Address)>,
) -> Result<Vec<String>, Burned> {
    let warnings = warnings(payments);
    let is_mainnet =
        Network::from_name("mainnet").is_some_and(|mainnet| mainnet.genesis_fork_version == chain);
    match warnings.first() {
        Some(first) if is_mainnet => Err(Burned(first.clone())),
        _ => Ok(warnings),
    }
}

/// The same warnings on any chain, the stakes first.
pub fn warnings(payments: impl IntoIterator<Item = (Money, Address)>) -> Vec<String> {
    let warning = |(money, address)| {
        let (role, lost) = match money {
            Money::Stake => ("withdrawal address", "stake"),
            Money::Fees => ("fee recipient", "fees"),
        };
        let what = what_burns(address)?;
        Some(format!("the {role} {} is {what}, so the {lost} would be lost", shown_address(address)))
    };
    BTreeSet::from_iter(payments).into_iter().filter_map(warning).collect()
}

/// Where the money of these validators goes.
pub fn of_validators<'a>(
    validators: impl IntoIterator<Item = &'a ValidatorAddresses>,
) -> Vec<(Money, Address)> {
    let both = validators
        .into_iter()
        .flat_map(|one| [(Money::Stake, &one.withdrawal), (Money::Fees, &one.fee_recipient)]);
    both.filter_map(|(money, text)| Some((money, text.address()?))).collect()
}

/// Where the money of all validators of a cluster goes.
pub fn of_cluster(definition: &Definition) -> Vec<(Money, Address)> {
    match &definition.addresses {
        Addresses::Shared(all) => of_validators([all]),
        Addresses::Each(list) => of_validators(list),
    }
}

/// Each pattern fixes eleven bytes or more, so nobody has searched out a key for it.
fn what_burns(address: Address) -> Option<&'static str> {
    match address.0 {
        _ if address == DEPOSIT_CONTRACT => Some("the deposit contract, which pays nothing out"),
        _ if [WITHDRAWAL_CONTRACT, CONSOLIDATION_CONTRACT].contains(&address) => {
            Some("a contract of the protocol, which pays nothing out")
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
