//! The addresses of Lido's vaults, and the rules for Lido validators, meaning those that withdraw to Lido's withdrawal vault.
//!
//! - Only Lido should deposit for such a validator. Anyone else's deposit would be withdrawn to Lido too, and so be lost.
//! - The fee recipient must be Lido's execution layer rewards vault. Lido imposes a penalty for each block that pays its fees elsewhere.

use std::collections::BTreeSet;

use cluster::words::count;
use cluster::{Definition, GroupKey, shown_address};
use eth::{Address, Version};

/// The addresses of Lido's two vault contracts on one network: one for withdrawals, and one for execution layer rewards.
#[derive(Debug, PartialEq, Eq)]
pub struct Vaults {
    pub network: &'static str,
    genesis_fork_version: Version,
    /// The Withdrawal Vault, which is the withdrawal address of Lido's validators.
    pub withdrawal: Address,
    /// The Execution Layer Rewards Vault, which Lido's validators must use as their fee recipient.
    pub rewards: Address,
}

/// The addresses of Lido's vault contracts on each network, from "Core Protocol" in its list of deployed contracts
/// (<https://github.com/lidofinance/docs>). Each withdrawal vault address is that of the proxy contract, not of its implementation. Holesky
/// is listed because it can be run as a custom testnet, although it is not one of Phalanx's built-in networks.
static DEPLOYMENTS: [Vaults; 5] = [
    deployment(
        "mainnet",
        0x0000_0000,
        "0xB9D7934878B5FB9610B3fE8A5e441e8fad7E293f",
        "0x388C818CA8B9251b393131C08a736A67ccB19297",
    ),
    deployment(
        "hoodi",
        0x1000_0910,
        "0x4473dCDDbf77679A643BdB654dbd86D67F8d32f2",
        "0x9b108015fe433F173696Af3Aa0CF7CDb3E104258",
    ),
    deployment(
        "sepolia",
        0x9000_0069,
        "0xDe7318Afa67eaD6d6bbC8224dfCe5ed6e4b86d76",
        "0x94B1B8e2680882f8652882e7F196169dE3d9a3B2",
    ),
    deployment(
        "holesky",
        0x0101_7000,
        "0xF0179dEC45a37423EAD4FaD5fCb136197872EAd9",
        "0xE73a3602b99f1f913e72F8bdcBC235e206794Ac8",
    ),
    deployment(
        "goerli",
        0x0000_1020,
        "0xdc62f9e8C34be08501Cdef4EBDE0a280f576D762",
        "0x94750381bE1AbA0504C666ee1DB118F68f0780D4",
    ),
];

const fn deployment(network: &'static str, fork_version: u32, withdrawal: &str, rewards: &str) -> Vaults {
    const fn address(hex: &str) -> Address {
        match const_hex::const_decode_to_array(hex.as_bytes()) {
            Ok(bytes) => Address(bytes),
            Err(_) => panic!("an address has 40 hex digits"),
        }
    }

    Vaults {
        network,
        genesis_fork_version: Version(fork_version.to_be_bytes()),
        withdrawal: address(withdrawal),
        rewards: address(rewards),
    }
}

/// Returns the addresses of Lido's withdrawal vault and execution layer rewards vault on the chain with this genesis fork version. `None`
/// if no Lido deployment is known there.
pub fn vaults(chain: Version) -> Option<&'static Vaults> {
    DEPLOYMENTS.iter().find(|vaults| vaults.genesis_fork_version == chain)
}

/// Returns the Lido deployment, on any network, whose withdrawal vault or execution layer rewards vault has this address.
pub fn deployment_of(address: Address) -> Option<&'static Vaults> {
    DEPLOYMENTS.iter().find(|vaults| [vaults.withdrawal, vaults.rewards].contains(&address))
}

/// Returns true if `address` is Lido's withdrawal vault or execution layer rewards vault, on any network. Users must never be advised to
/// deposit for a validator that withdraws to one, because they would not get the ETH back.
pub fn is_vault(address: Address) -> bool {
    deployment_of(address).is_some()
}

/// True if a validator with this withdrawal address is Lido's on this chain. The credential type, 0x01 or 0x02, makes no difference.
pub fn is_lido_validator(chain: Version, withdrawal: Address) -> bool {
    vaults(chain).is_some_and(|vaults| vaults.withdrawal == withdrawal)
}

/// The withdrawal address of each validator of a cluster, in order. A missing one is zero.
pub fn withdrawal_addresses(definition: &Definition) -> impl Iterator<Item = Address> {
    let validators = usize::try_from(definition.validator_count).unwrap_or(usize::MAX);
    let addresses = (0..validators).map_while(|position| definition.addresses_of(position));
    addresses.map(|addresses| addresses.withdrawal.address().unwrap_or_default())
}

/// Returns a warning not to deposit if any of these withdrawal addresses is a Lido vault. Lido funds its own validators, and anyone else
/// who deposits would not get the ETH back.
pub fn deposit_warning(withdrawals: impl IntoIterator<Item = Address>) -> Option<&'static str> {
    withdrawals.into_iter().any(is_vault).then_some(
        "Never deposit or top up a validator that withdraws to a Lido vault: you would not get the ETH back. Lido funds its own \
         validators. See docs/operate/pools.md.",
    )
}

/// Takes pairs of withdrawal address and fee recipient, and returns a warning for each fee recipient that is wrong under Lido's rules.
pub fn fee_warnings(chain: Version, validators: impl IntoIterator<Item = (Address, Address)>) -> Vec<String> {
    let Some(vaults) = vaults(chain) else { return Vec::new() };
    let distinct: BTreeSet<_> = validators
        .into_iter()
        .map(|(withdrawal, fee_recipient)| (withdrawal == vaults.withdrawal, fee_recipient))
        .collect();

    let warning = |(is_lido, fee_recipient): (bool, Address)| {
        let shown = shown_address(fee_recipient);
        if is_lido && fee_recipient != vaults.rewards {
            Some(format!(
                "fee recipient {shown} is wrong for a Lido validator. Lido penalises every block that does not pay its execution layer \
                 rewards vault, {}",
                shown_address(vaults.rewards)
            ))
        } else if !is_lido && deployment_of(fee_recipient) == Some(vaults) {
            Some(format!(
                "fee recipient {shown} is a Lido vault, but this validator does not withdraw to Lido. Lido would keep its fees"
            ))
        } else {
            None
        }
    };
    distinct.into_iter().filter_map(warning).collect()
}

/// Where one validator's stake and fees go now.
#[derive(Clone, Copy, Debug)]
pub struct Payout {
    pub key: GroupKey,
    pub withdrawal: Address,
    /// The fee recipient now in effect. It differs from the one in the cluster lock if the operators have changed it since.
    pub fee_recipient: Address,
}

/// The Lido validators in an existing cluster whose fee recipient is not Lido's rewards vault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrongFees {
    keys: Vec<GroupKey>,
    rewards: Address,
    /// True if all of the cluster's validators are Lido validators. The suggested command can then change the fee recipient for the whole
    /// cluster, instead of listing keys.
    is_whole_cluster_lido: bool,
}

impl WrongFees {
    /// Finds the Lido validators with a wrong fee recipient. `payouts` covers some or all of the cluster's `cluster_size` validators.
    pub fn find(
        chain: Version,
        payouts: impl IntoIterator<Item = Payout>,
        cluster_size: usize,
    ) -> Option<WrongFees> {
        let vaults = vaults(chain)?;
        let of_lido: Vec<_> = payouts.into_iter().filter(|one| one.withdrawal == vaults.withdrawal).collect();
        let keys: Vec<_> =
            of_lido.iter().filter(|one| one.fee_recipient != vaults.rewards).map(|one| one.key).collect();
        (!keys.is_empty()).then_some(WrongFees {
            keys,
            rewards: vaults.rewards,
            is_whole_cluster_lido: of_lido.len() == cluster_size,
        })
    }

    /// Returns a one-line summary of how many Lido validators have the wrong fee recipient.
    pub fn title(&self) -> String {
        format!("Wrong fee recipient for {}", count(self.keys.len(), "Lido validator"))
    }

    /// Returns the command that fixes these fee recipients without affecting the cluster's other validators.
    pub fn command(&self) -> String {
        let command = format!("phalanx suggest fee-recipient {}", shown_address(self.rewards));
        if self.is_whole_cluster_lido {
            return command;
        }
        let keys: Vec<_> = self.keys.iter().map(GroupKey::to_string).collect();
        format!("{command} --validators {}", keys.join(","))
    }

    /// Returns the instruction that tells the operator how to change these validators' fee recipient to Lido's rewards vault. It is short
    /// enough for an alert.
    pub(crate) fn step(&self) -> String {
        const MAX_KEYS: usize = 4;

        if self.is_whole_cluster_lido || self.keys.len() <= MAX_KEYS {
            return format!("Run `{}` and ask the other operators to approve it.", self.command());
        }
        format!(
            "Run `phalanx suggest fee-recipient {}` with --validators. `phalanx fee-recipient list` prints the full command.",
            shown_address(self.rewards)
        )
    }
}

#[cfg(test)]
mod tests {
    use cluster::network::{KNOWN, REHEARSAL};

    use super::*;

    const OTHER: Address = Address([7; 20]);

    #[test]
    fn every_public_network_that_can_be_run_has_its_own_vaults() {
        for network in KNOWN {
            let expected = (network.can_be_run() && network != REHEARSAL).then_some(&*network.name);
            assert_eq!(vaults(network.genesis_fork_version).map(|vaults| vaults.network), expected);
        }
        for vaults in &DEPLOYMENTS {
            assert_eq!([vaults.withdrawal, vaults.rewards].map(deployment_of), [Some(vaults); 2]);
        }
    }

    #[test]
    fn only_a_mismatch_of_the_two_addresses_is_warned_of() {
        let [mainnet, hoodi, ..] = &DEPLOYMENTS;
        for (withdrawal, fee_recipient, expected) in [
            (hoodi.withdrawal, hoodi.rewards, None),
            (OTHER, OTHER, None),
            (hoodi.withdrawal, hoodi.withdrawal, Some("Lido penalises")),
            (hoodi.withdrawal, mainnet.rewards, Some("Lido penalises")),
            (hoodi.withdrawal, OTHER, Some("Lido penalises")),
            (OTHER, hoodi.rewards, Some("Lido would keep")),
        ] {
            let warnings = fee_warnings(hoodi.genesis_fork_version, [(withdrawal, fee_recipient); 1_000]);
            assert_eq!(warnings.len(), usize::from(expected.is_some()), "{warnings:?}");
            assert!(expected.is_none_or(|part| warnings[0].contains(part)), "{warnings:?}");
        }
    }

    #[test]
    fn the_fix_never_redirects_the_fees_of_other_validators() {
        let hoodi = &DEPLOYMENTS[1];
        let key = GroupKey(eth::PublicKeyBytes([1; 48]));
        let wrong = Payout { key, withdrawal: hoodi.withdrawal, fee_recipient: OTHER };
        let right = Payout { fee_recipient: hoodi.rewards, ..wrong };
        let ordinary = Payout { withdrawal: OTHER, ..wrong };
        let find =
            |payouts: &[Payout]| WrongFees::find(hoodi.genesis_fork_version, payouts.to_vec(), payouts.len());
        let for_all = "phalanx suggest fee-recipient 0x9b108015fe433F173696Af3Aa0CF7CDb3E104258";

        assert_eq!(find(&[right, ordinary]), None);
        assert_eq!(find(&[wrong, right]).expect("one is wrong").command(), for_all);
        assert_eq!(
            find(&[wrong, ordinary]).expect("one is wrong").command(),
            format!("{for_all} --validators {key}")
        );

        let many = find(&[vec![wrong; 999], vec![ordinary]].concat()).expect("many are wrong");
        assert!(many.step().len() < 200 && many.command().matches(',').count() == 998, "{}", many.step());
    }
}
