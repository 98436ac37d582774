//! `phalanx deposit sign`: signs deposits with this node's key shares, and writes the partial signatures to a file for combining with the
//! other operators' files.

use std::process::ExitCode;

use anyhow::{Context, bail};
use cluster::words::count;
use cluster::{GroupKey, Lock, OperatorName};
use custody::Consent;
use diagnosis::lido;
use error_help::Explanation;
use eth::{Address, DepositMessage};
use staking::burn::{self, Money};

use super::PartialDeposits;
use crate::arguments::DepositSign;
use crate::arguments::values::PathToWrite;
use crate::command::cluster_files::stakes;
use crate::command::partials;
use crate::environment::runtime;
use crate::errors::Help;
use crate::terminal;

/// Signs deposits with this node's shares and writes the file for the other operators.
pub(crate) fn sign(arguments: &DepositSign) -> anyhow::Result<ExitCode> {
    let lock = arguments.node.lock()?;
    let messages = deposit_messages(arguments, &lock)?;
    let mut keys: Vec<GroupKey> = messages.iter().map(|message| GroupKey(message.pubkey)).collect();
    // A validator has one message per amount, and these messages are adjacent. So `dedup` needs no sorting.
    keys.dedup();
    let executor = runtime()?;
    let signer = executor.block_on(partials::signer(&arguments.node, &arguments.signing, &lock, &keys))?;
    let signatures = executor.block_on(signer.deposits(&Consent::given_by_operator(&messages)))?;
    let deposits =
        messages.iter().zip(signatures).map(|(message, signature)| message.sign(signature)).collect();
    let index = signer.index();
    let partial =
        PartialDeposits { share_index: index.number(), fork_version: lock.definition.fork_version, deposits };
    let path = PathToWrite::new_file(
        arguments.output.as_ref(),
        &format!("deposits-share{index}.json"),
        "with --output",
    )?;
    partials::write(&path, &partial)?;
    print_result(&path, &lock, &partial)?;
    Ok(ExitCode::SUCCESS)
}

/// Builds the deposit messages to sign, and prints them for the operator. All operators must sign the same messages.
fn deposit_messages(arguments: &DepositSign, lock: &Lock) -> anyhow::Result<Vec<DepositMessage>> {
    let compounding = arguments.compounding.unwrap_or(lock.definition.compounding);
    let amounts: Vec<u64> = arguments.deposit_amounts.iter().map(|amount| amount.0).collect();
    amounts.iter().try_for_each(|gwei| cluster::check_top_up(*gwei, compounding))?;
    let wanted = selected_validators(arguments, lock)?;
    let withdrawals = withdrawal_addresses(arguments, lock, &wanted)?;
    // `stakes` takes (address, validator count) pairs. Each entry here is one validator.
    let addresses_with_counts = withdrawals.iter().map(|address| (Some(*address), 1));
    eprintln!("{}", stakes(addresses_with_counts));
    let stake_recipients = withdrawals.iter().map(|address| (Money::Stake, *address));
    let warnings = burn::check(lock.definition.fork_version, stake_recipients)?;
    terminal::warn(warnings);
    if let Some(warning) = lido::deposit_warning(withdrawals.iter().copied()) {
        eprintln!("{warning}");
    }
    let amounts_in_eth: Vec<String> =
        amounts.iter().map(|gwei| format!("{} ETH", cluster::words::eth(*gwei))).collect();
    let kind = if compounding { "compounding" } else { "not compounding" };
    for ((_, key), address) in wanted.iter().zip(&withdrawals) {
        eprintln!(
            "{key}: {}, {kind}, withdrawal address {}",
            amounts_in_eth.join(", "),
            cluster::shown_address(*address)
        );
    }
    let mut messages = Vec::new();
    for ((_, key), address) in wanted.iter().zip(&withdrawals) {
        let withdrawal_credentials = cluster::withdrawal_credentials(*address, compounding);
        for amount in &amounts {
            messages.push(DepositMessage { pubkey: key.0, withdrawal_credentials, amount: *amount });
        }
    }
    Ok(messages)
}

/// Returns the validators that the arguments select, each with its position in the lock.
fn selected_validators(arguments: &DepositSign, lock: &Lock) -> anyhow::Result<Vec<(usize, GroupKey)>> {
    let validators = || lock.validators.iter().map(|validator| validator.group_key).enumerate();
    if arguments.all {
        return Ok(validators().collect());
    }
    let find = |wanted: &eth::PublicKeyBytes| {
        validators().find(|(_, key)| key.0 == *wanted).with_context(|| {
            format!("{wanted} is not a validator in this cluster; see `phalanx cluster show`")
        })
    };
    arguments.validator_public_keys.iter().map(find).collect()
}

/// Returns each selected validator's withdrawal address, from the arguments or else from the lock. Warns if a given address differs from
/// the lock.
fn withdrawal_addresses(
    arguments: &DepositSign,
    lock: &Lock,
    wanted: &[(usize, GroupKey)],
) -> anyhow::Result<Vec<Address>> {
    let address_in_lock = |(position, key): &(usize, GroupKey)| {
        let addresses = lock.definition.addresses_of(*position);
        let address = addresses.and_then(|addresses| addresses.withdrawal.address());
        address
            .with_context(|| format!("the cluster lock has no withdrawal address for {key}"))
            .help("add --withdrawal-addresses")
    };
    let given = match arguments.withdrawal_addresses.as_slice() {
        [] => return wanted.iter().map(address_in_lock).collect(),
        [address] => vec![*address; wanted.len()],
        addresses if addresses.len() == wanted.len() => addresses.to_vec(),
        addresses => bail!(
            Explanation::new(format!(
                "--withdrawal-addresses: {} addresses for {}",
                addresses.len(),
                count(wanted.len(), "validator")
            ))
            .help("Give one address for all validators, or one per validator")
        ),
    };
    for (validator, address) in wanted.iter().zip(&given) {
        if address.is_zero() {
            bail!("--withdrawal-addresses: no one controls the zero address, so the stake would be lost");
        }
        if address_in_lock(validator).ok() != Some(*address) {
            let (_, key) = validator;
            eprintln!(
                "WARNING: withdrawal address {address} for {key} does not match the cluster lock. If this is the validator's first \
                 deposit, the stake will be withdrawn to that address"
            );
            if address_in_lock(validator)
                .is_ok_and(|in_lock| lido::is_lido_validator(lock.definition.fork_version, in_lock))
            {
                eprintln!(
                    "WARNING: {key} is a Lido validator. This deposit could front-run Lido's, and divert Lido's stake"
                );
            }
        }
    }
    Ok(given)
}

/// Prints the next steps: collect a file of partial deposits from each of `threshold` operators, then run `phalanx deposit combine`.
fn print_result(path: &std::path::Path, lock: &Lock, partial: &PartialDeposits) -> anyhow::Result<()> {
    let deposits = count(partial.deposits.len(), "deposit");
    let threshold = lock.definition.threshold;
    let operator = OperatorName::of_share(partial.share_index);
    terminal::say(&format!(
        "{}: {deposits} signed by {operator}\nCollect the files from {threshold} operators, then run `phalanx deposit combine`",
        path.display()
    ))
}
