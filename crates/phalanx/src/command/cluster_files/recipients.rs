//! Lists where stakes and fees go. Whoever confirms or signs a cluster sees every distinct address, however many there are.

use std::collections::BTreeMap;

use cluster::{AddressText, Addresses, Definition, ValidatorAddresses};
use eth::Address;

/// All fee recipients and withdrawal addresses of a definition. The stake comes last, where it does not scroll away.
pub(in crate::command) fn recipients(definition: &Definition) -> String {
    let fees = counted(definition, |addresses| &addresses.fee_recipient);
    format!(
        "{}\n{}",
        listed("The fees go to", ["fee recipient", "fee recipients"], fees),
        withdrawal_addresses(definition)
    )
}

/// All withdrawal addresses of a definition.
pub(in crate::command) fn withdrawal_addresses(definition: &Definition) -> String {
    stakes(counted(definition, |addresses| &addresses.withdrawal))
}

/// Withdrawal addresses, each with a number of validators.
pub(in crate::command) fn stakes(addresses: impl IntoIterator<Item = (Option<Address>, u64)>) -> String {
    listed("The stake goes to", ["withdrawal address", "withdrawal addresses"], addresses)
}

fn counted(
    definition: &Definition,
    which: fn(&ValidatorAddresses) -> &AddressText,
) -> Vec<(Option<Address>, u64)> {
    match &definition.addresses {
        Addresses::Shared(all) => vec![(which(all).address(), definition.validator_count)],
        Addresses::Each(list) => list.iter().map(|one| (which(one).address(), 1)).collect(),
    }
}

fn listed(
    heading: &str,
    [one, many]: [&str; 2],
    addresses: impl IntoIterator<Item = (Option<Address>, u64)>,
) -> String {
    let mut distinct: BTreeMap<Option<Address>, u64> = BTreeMap::new();
    for (address, validators) in addresses {
        *distinct.entry(address).or_default() += validators;
    }
    let count = distinct.len();
    let mut lines = vec![format!("{heading} {count} {}:", if count == 1 { one } else { many })];
    lines.extend(distinct.into_iter().map(|(address, validators)| {
        let address = address.map_or_else(|| "no address".to_owned(), |address| address.to_string());
        format!("  {address}  {validators} validator{}", if validators == 1 { "" } else { "s" })
    }));
    if count > 1 {
        lines.push(format!("  These are {count} different {many}: check each of them."));
    }
    lines.join("\n")
}
