//! Describes a cluster definition or cluster lock for the terminal. The list of withdrawal addresses and fee recipients is never truncated,
//! so that anyone who confirms or signs a cluster sees all of them.

use std::collections::BTreeMap;
use std::fmt::Display;

pub(in crate::command) use cluster::words::eth;
use cluster::{AddressText, Addresses, Definition, Lock, OperatorEntry, OperatorName, ValidatorAddresses};
use diagnosis::lido;
use eth::Address;
use store::builders::InitialBuilders;

use crate::terminal::one_line;

/// The maximum number of validators listed in the printed summary of a cluster definition or cluster lock.
const MAX_LISTED: usize = 100;

pub(super) fn of_definition(definition: &Definition) -> String {
    let mut lines = head("cluster definition", definition);
    lines.push(row("definition hash", definition.definition_hash));
    lines.extend(operators(definition));
    let count = usize::try_from(definition.validator_count).unwrap_or(usize::MAX);
    let listed = (0..count.min(MAX_LISTED)).filter_map(|position| definition.addresses_of(position));
    lines.push(match count {
        1 => "1 validator (key not generated yet)".to_owned(),
        _ => format!("{count} validators (keys not generated yet)"),
    });
    lines.extend(listed.zip(0..).map(|(addresses, position)| format!("  {position}  {}", paid(addresses))));
    lines.extend(rest(count));
    lines.push(recipients(definition));
    lines.join("\n")
}

pub(super) fn of_lock(lock: &Lock) -> String {
    let mut lines = head("cluster lock", &lock.definition);
    lines.push(row("lock hash", lock.lock_hash));
    lines.extend(operators(&lock.definition));
    lines.push(cluster::words::count(lock.validators.len(), "validator"));
    for (position, validator) in lock.validators.iter().enumerate().take(MAX_LISTED) {
        lines.push(format!("  {position}  {}", validator.group_key));
        lines.extend(
            lock.definition.addresses_of(position).map(|addresses| format!("     {}", paid(addresses))),
        );
    }
    lines.extend(rest(lock.validators.len()));
    lines.push(recipients(&lock.definition));
    lines.join("\n")
}

fn head(kind: &str, definition: &Definition) -> Vec<String> {
    let network = definition.network().map_or_else(|| "unknown".into(), |network| network.name);
    let name = if definition.name.is_empty() { "unnamed" } else { &definition.name };
    let operators = definition.operators.len();
    let mut lines = vec![
        format!("{kind} {}: {}", definition.version, one_line(name)),
        row("network", format!("{network} (fork version {})", definition.fork_version)),
        row("created", one_line(&definition.timestamp)),
        row("threshold", format!("{} of {operators} operators needed to sign", definition.threshold)),
        row("tolerance", diagnosis::tolerance::tolerance_of(definition)),
        row("key generation", one_line(&definition.dkg_algorithm)),
    ];
    if let Ok(amounts) = definition.deposits_to_sign() {
        let amounts: Vec<String> = amounts.into_iter().map(eth).collect();
        let kind = if definition.compounding { ", compounding" } else { "" };
        lines.push(row("deposits", format!("{} ETH each{kind}", amounts.join(", "))));
        lines.push(row("to activate", payments(definition)));
    }
    if !definition.builder_urls.is_empty() {
        lines.push(row("builders", builders(definition)));
    }
    if let Some(creator) = definition.creator.address.address() {
        lines.push(row("creator", format!("{creator}, {}", signed(&definition.creator.config_signature))));
    }
    lines
}

fn builders(definition: &Definition) -> String {
    let InitialBuilders { list, unusable } = InitialBuilders::of(definition);
    let usable = list.builders.into_iter().map(|builder| builder.url);
    let ignored =
        unusable.into_iter().map(|(position, problem)| format!("number {position} is ignored ({problem})"));
    usable.chain(ignored).collect::<Vec<_>>().join(", ")
}

fn operators(definition: &Definition) -> Vec<String> {
    let heading = format!("{} operators", definition.operators.len());
    // The records of a definition may be missing yet.
    let peer_names = net::peers::names(&definition.nodes().unwrap_or_default(), &[]);
    let name = |position: usize| {
        OperatorName::at(position).peer_name(peer_names.get(position).map_or("", String::as_str))
    };
    let entries = definition.operators.iter().enumerate();
    std::iter::once(heading).chain(entries.flat_map(|(position, it)| operator(&name(position), it))).collect()
}

fn operator(name: &OperatorName, operator: &OperatorEntry) -> Vec<String> {
    let mut lines = vec![format!("  {name}  {}", one_line(&operator.enr))];
    if let Some(wallet) = operator.address.address() {
        let signatures = [operator.config_signature.as_slice(), &operator.enr_signature];
        let least = signatures.into_iter().min_by_key(|signature| signature.len()).unwrap_or_default();
        lines.push(format!("     wallet {wallet}, {}", signed(least)));
    }
    lines
}

/// Returns "not signed" if `signature` is empty, and otherwise "signed". Does not check that the signature is valid.
fn signed(signature: &[u8]) -> &'static str {
    if signature.is_empty() { "not signed" } else { "signed" }
}

/// Formats one validator's fee recipient and withdrawal address.
pub(in crate::command) fn paid(addresses: &ValidatorAddresses) -> String {
    let text = |address: &AddressText| {
        address.address().map_or_else(|| "no address".to_owned(), cluster::shown_address)
    };
    format!(
        "fee recipient {}, withdrawal address {}",
        text(&addresses.fee_recipient),
        text(&addresses.withdrawal)
    )
}

fn rest(count: usize) -> Option<String> {
    if count <= MAX_LISTED {
        return None;
    }
    Some(format!("  and {} more; use --json to see all", count - MAX_LISTED))
}

fn row(what: &str, value: impl Display) -> String {
    format!("  {what:<16}{value}")
}

/// Formats the deposit amounts that activate each validator, in the order in which they are made.
pub(in crate::command) fn payments(definition: &Definition) -> String {
    let amounts = definition.activating_deposits().unwrap_or_default();
    amounts.into_iter().map(|gwei| format!("{} ETH", eth(gwei))).collect::<Vec<_>>().join(", then ")
}

/// Lists all fee recipients and withdrawal addresses of a definition. The withdrawal addresses come last, so that they do not scroll out of
/// view.
pub(in crate::command) fn recipients(definition: &Definition) -> String {
    let fees = counted(definition, |addresses| &addresses.fee_recipient);
    format!("{}\n{}", listed(["Fee recipient", "Fee recipients"], fees), withdrawal_addresses(definition))
}

/// Formats a cluster definition's withdrawal addresses for display. After a heading, each distinct address gets one line with its number of
/// validators.
pub(in crate::command) fn withdrawal_addresses(definition: &Definition) -> String {
    stakes(counted(definition, |addresses| &addresses.withdrawal))
}

pub(in crate::command) fn stakes(addresses: impl IntoIterator<Item = (Option<Address>, u64)>) -> String {
    listed(["Withdrawal address", "Withdrawal addresses"], addresses)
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

fn vault_label(address: Address) -> Option<String> {
    let vaults = lido::deployment_of(address)?;
    let kind = if address == vaults.withdrawal { "withdrawal" } else { "rewards" };
    Some(format!("  (Lido's {kind} vault on {})", vaults.network))
}

fn listed([one, many]: [&str; 2], addresses: impl IntoIterator<Item = (Option<Address>, u64)>) -> String {
    let mut distinct: BTreeMap<Option<Address>, u64> = BTreeMap::new();
    for (address, validators) in addresses {
        *distinct.entry(address).or_default() += validators;
    }
    let count = distinct.len();
    let mut lines = vec![format!("{}:", if count == 1 { one } else { many })];
    lines.extend(distinct.into_iter().map(|(address, validators)| {
        let label = address.and_then(vault_label).unwrap_or_default();
        let address = address.map_or_else(|| "no address".to_owned(), cluster::shown_address);
        format!("  {address}  {validators} validator{}{label}", if validators == 1 { "" } else { "s" })
    }));
    if count > 1 {
        lines.push(format!("  There are {count} different addresses. Check each one."));
    }
    lines.join("\n")
}
