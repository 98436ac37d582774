//! The messages that `phalanx up` shows the operator during cluster setup.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::Context;
use cluster::{Definition, Lock, OperatorName, words};
use diagnosis::lido;
use diagnosis::probes::member::survival;
use qbft::PeerIndex;
use setup::joining::{ClusterParams, Invitation};
use staking::burn;
use store::directory;

use super::place::Place;
use crate::command::cluster_files::{payments, recipients};
use crate::terminal;

/// The maximum number of validator keys listed after the ceremony.
const MAX_LISTED: usize = 10;

/// The warning for an operator who accepts a new cluster without checking which nodes are in it. The cluster's creator could then run all
/// the other nodes, and so control the keys.
///
/// Operators normally check the nodes by comparing a verification code. `--seat` and `--seats` skip that step, and accept any cluster.
/// `--accept-terms` with the configuration hash skips it too, and checks only the cluster's parameters.
pub(super) const UNCOMPARED: &str = "WARNING: confirming with the configuration hash or with --seat accepts any set of nodes. The cluster's creator could then fill \
     every other seat and control the keys. Only do this if one person owns all the machines. Otherwise, compare the verification code \
     with the other operators before anyone deposits.";

/// The warning about the planned retirement of BLS signatures, shown before the operator confirms a cluster's configuration. It is
/// informational, and is not part of the configuration that the operators agree on.
pub(super) const END_OF_BLS: &str = "Ethereum plans to retire BLS signatures at the Izar fork, in late January or early February 2027.\nA validator is exited \
    then, unless its withdrawal address has registered a post-quantum key for it.\nMake those keys with `phalanx suggest pq-keys`.";

/// Formats the invitations for the creator to send out. The instructions come last, so that they do not scroll off the screen.
pub(super) fn invitations(
    invitations: &BTreeMap<PeerIndex, Invitation>,
    summary: &str,
    has_pictures: bool,
    params_hash: Option<&str>,
) -> String {
    let mut lines = Vec::new();
    if has_pictures {
        for (operator, invitation) in invitations {
            let picture = terminal::qr_code(&invitation.to_string());
            lines.extend(picture.map(|picture| {
                format!("QR code of the invitation for {}:\n{picture}", OperatorName::at(operator.0))
            }));
        }
    }
    lines.extend(
        params_hash.map(|hash| format!("{UNCOMPARED}\nConfiguration hash for --accept-terms: {hash}\n")),
    );
    lines.extend(
        invitations.iter().map(|(operator, invitation)| format!("Operator {operator}:\n{invitation}")),
    );
    lines.push(format!(
        "\nYou are operator 0. The cluster will run {summary}.\nSend each operator their own invitation over a private channel.\nThe \
         invitations expire at {}.\nKeep this node running. Each operator pastes their invitation into:\n  phalanx up --beacon-node \
         http://…",
        expiry(invitations)
    ));
    lines.join("\n")
}

fn expiry(invitations: &BTreeMap<PeerIndex, Invitation>) -> String {
    let expires =
        invitations.values().map(|invitation| u64::from(invitation.expires)).min().unwrap_or_default();
    terminal::deadline(expires)
}

/// Writes one invitation file per node into the directory `place`, and prints how to use the files. Used when one person runs all of the
/// cluster's machines.
pub(super) fn write_invitation_files(
    invitations: &BTreeMap<PeerIndex, Invitation>,
    place: &Path,
) -> anyhow::Result<()> {
    fs::create_dir_all(place).with_context(|| format!("cannot create directory {}", place.display()))?;
    let mut lines = vec![
        "Copy one seat file to each of your other machines, and run the matching command there:".to_owned(),
    ];
    for (operator, invitation) in invitations {
        let name = format!("seat{operator}.txt");
        directory::replace_file(&place.join(&name), format!("{invitation}\n").as_bytes(), 0o600)?;
        lines.push(format!("  phalanx up --seat {name} --beacon-node http://…"));
    }
    lines.push(format!(
        "The files are in {}. Anyone with a seat file can join in place of that machine.",
        place.display()
    ));
    lines.push(format!("They expire at {}.", expiry(invitations)));
    terminal::say(&lines.join("\n"))
}

pub(super) fn params(params: &ClusterParams) -> String {
    format!("You have been invited to run {}.\n{}.", summary(params), tolerance(params))
}

/// Describes how many faulty nodes a cluster with these parameters tolerates.
pub(super) fn tolerance(params: &ClusterParams) -> String {
    diagnosis::tolerance::tolerance(params.nodes.into(), params.threshold.into())
}

/// Returns the README's warning against staking on mainnet, if the cluster is for mainnet.
pub(super) fn mainnet_warning(params: &ClusterParams) -> Option<&'static str> {
    if params.network().ok()?.name != "mainnet" {
        return None;
    }
    Some(
        "warning: do not stake with Phalanx on mainnet yet. It has not been audited and has never run on a public network\nhelp: try \
         it without real funds, with `phalanx rehearsal` or a new cluster on --network hoodi",
    )
}

/// Returns warnings about the addresses in the cluster parameters, so that the creator can correct them before anybody joins.
pub(super) fn address_warnings(params: &ClusterParams) -> Vec<String> {
    let Ok(network) = params.network() else { return Vec::new() };
    burn::validator_warnings(network.genesis_fork_version, &params.addresses())
}

/// Summarises the cluster parameters as a phrase, such as "2 validators on hoodi with 4 nodes".
pub(super) fn summary(params: &ClusterParams) -> String {
    let network = params.network().map_or_else(|why| why, |network| network.name.into_owned());
    format!(
        "{} on {} with {} nodes",
        words::count(params.validators, "validator"),
        terminal::one_line(&network),
        params.nodes
    )
}

/// Returns the name of the cluster's network, or its fork version if the network is unknown.
pub(super) fn network(definition: &Definition) -> String {
    definition.network().map_or_else(
        || format!("a chain with fork version {}", definition.fork_version),
        |network| network.name.into_owned(),
    )
}

/// Formats the confirmation screen: the cluster definition that the operators are about to agree on, and the verification code (`number`).
pub(super) fn agreement(definition: &Definition, nicknames: &[String], number: &str, me: u8) -> String {
    let credentials = match definition.compounding {
        true => "0x02, compounding: rewards are added to the stake",
        false => "0x01: rewards are withdrawn automatically",
    };
    let row = |what: &str, value: String| format!("  {what:<12}{value}");
    let names = net::peers::names(&definition.nodes().unwrap_or_default(), &[]);
    let operators = (0..=u8::MAX).zip(&names).map(|(position, name)| {
        let nickname = nicknames.get(usize::from(position)).map_or("", String::as_str);
        let operator = OperatorName::at(position).nickname(nickname).peer_name(name);
        format!("{operator}{}", if position == me { ": you" } else { "" })
    });
    let mut lines = vec![
        "All operators have joined. No keys have been generated yet.\n".to_owned(),
        row("network", network(definition)),
        row("nodes", format!("{} ({} needed to sign)", definition.operators.len(), definition.threshold)),
        row("tolerance", diagnosis::tolerance::tolerance_of(definition)),
        row("operators", operators.collect::<Vec<_>>().join(&format!("\n{}", row("", String::new())))),
        row("validators", definition.validator_count.to_string()),
        row("credentials", credentials.to_owned()),
        row("deposit", format!("{} per validator\n", payments(definition))),
        recipients(definition),
    ];
    lines.extend(burn::cluster_warnings(definition).iter().map(|warning| format!("WARNING: {warning}")));
    lines.extend(lido::deposit_warning(lido::withdrawal_addresses(definition)).map(str::to_owned));
    lines.push(format!("\n{END_OF_BLS}"));
    lines.push(format!(
        "\nThis verification code covers the configuration above and every node's key, but not the nicknames. Compare it with\nthe other \
         operators by phone or in person, not over the channel that carried the invitation:\n\n    {number}\n\nYou are {}.",
        OperatorName::at(me)
    ));
    lines.join("\n")
}

/// Formats the message shown after a successful key ceremony: the validator keys and the next steps.
pub(super) fn made(lock: &Lock, place: &Place) -> String {
    let data = place.data().display();
    let mut lines = vec!["Key ceremony complete. This node has its key shares.".to_owned()];
    lines.extend(
        lock.validators
            .iter()
            .take(MAX_LISTED)
            .map(|validator| format!("  validator {}", validator.group_key)),
    );
    lines.push(format!("{}.", survival(lock.definition.operators.len(), lock.definition.threshold as usize)));
    lines.push(format!("Once the node is running, back it up with `phalanx backup --data-dir {data}`."));

    let withdrawals = || lido::withdrawal_addresses(&lock.definition);
    let next = if withdrawals().all(lido::is_vault) {
        "It will tell you when to upload the keys to Lido."
    } else {
        "Do not deposit until the node tells you to."
    };
    lines.push(format!("Starting the node. {next}"));
    lines.extend(lido::deposit_warning(withdrawals()).map(str::to_owned));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use cluster::{DefinitionOptions, Enr, FormatVersion, Network, NodeKey, Options};
    use eth::Address;

    use super::*;

    #[test]
    fn addresses_that_only_the_last_of_many_validators_has_are_on_the_screen() {
        let addresses =
            |all: u8, last: u8| [vec![Address([all; 20]); 199], vec![Address([last; 20])]].concat();
        let hoodi = Network::from_name("hoodi").expect("a known network");
        let options = Options {
            withdrawals: addresses(0x11, 0x22),
            fee_recipients: addresses(0x33, 0x44),
            deposit_amounts: vec![31_000_000_000, 1_000_000_000],
            ..Options::new(hoodi, 4, Address::ZERO, Address::ZERO)
        };
        let record = |number| Enr::new(&NodeKey::from_bytes(&[number; 32]).expect("a key"), None, None);
        let nodes = DefinitionOptions {
            version: FormatVersion::V1_10,
            dkg_algorithm: "default".to_owned(),
            validators: 200,
            enrs: (1..=4).map(record).collect(),
            wallets: Vec::new(),
            creator: None,
        };
        let definition = cluster::new_definition(&options, &nodes, &mut |bytes: &mut [u8]| bytes.fill(1))
            .expect("good options");
        let expected = "  validators  200
  credentials 0x01: rewards are withdrawn automatically
  deposit     1 ETH, then 31 ETH per validator

Fee recipients:
  0x3333333333333333333333333333333333333333  199 validators
  0x4444444444444444444444444444444444444444  1 validator
  There are 2 different addresses. Check each one.
Withdrawal addresses:
  0x1111111111111111111111111111111111111111  199 validators
  0x2222222222222222222222222222222222222222  1 validator
  There are 2 different addresses. Check each one.

Ethereum plans to retire BLS signatures at the Izar fork, in late January or early February 2027.
A validator is exited then, unless its withdrawal address has registered a post-quantum key for it.
Make those keys with `phalanx suggest pq-keys`.

This verification code covers the configuration above";
        let screen = agreement(&definition, &["anna\n): you".to_owned()], "12345", 1);
        assert!(screen.contains(expected), "{screen}");
        let names = net::peers::names(&definition.nodes().expect("good records"), &[]);
        let operators = format!(
            "  operators   operator 0 (anna you, {})\n              operator 1 ({}): you\n",
            names[0], names[1]
        );
        assert!(screen.contains(&operators), "{screen}");
    }
}
