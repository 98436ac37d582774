//! `phalanx deposit combine`: combines the operators' partial deposit signatures into deposit files for the launchpad.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::AtomicBool;

use anyhow::bail;
use cluster::{GroupKey, Lock, Network};
use diagnosis::lido;
use eth::{DepositData, DepositMessage, Root};
use signer::KeyTable;
use staking::burn::{self, Money};
use store::formats::Format;
use store::{cluster_files, directory};

use super::{MAX_BYTES, PartialDeposits};
use crate::arguments::DepositCombine;
use crate::command::cluster_files::{network, stakes};
use crate::command::partials::{self, Gathered};
use crate::terminal;

/// Combines the operators' files into complete deposits for the launchpad.
pub(crate) fn combine(arguments: &DepositCombine) -> anyhow::Result<ExitCode> {
    directory::require_free(&arguments.output_dir)?;
    let lock = arguments.node.lock()?;
    let keys = cluster_files::key_table(&lock, &arguments.node.lock_file)?;
    let network = network(&lock.definition, &arguments.testnet)?;
    let deposits = complete(&lock, &keys, &network, gather(&arguments.files, &keys, &network)?)?;
    let addresses =
        deposits.iter().filter_map(|deposit| cluster::withdrawal_address(&deposit.withdrawal_credentials));
    terminal::warn(burn::check(
        lock.definition.fork_version,
        addresses.map(|address| (Money::Stake, address)),
    )?);
    let files = cluster::deposit_files(&deposits, &network);
    directory::write_new(&arguments.output_dir, &files, &[], None, &AtomicBool::new(false))?;
    let paths = files.iter().map(|file| arguments.output_dir.join(&file.path).display().to_string());
    terminal::say(&paths.collect::<Vec<_>>().join("\n"))?;
    eprintln!("{}", before_paying(&lock, &deposits));
    Ok(ExitCode::SUCCESS)
}

/// Returns the notes to show before the user submits the deposit files: the withdrawal addresses, any warnings about them, and how to
/// deposit.
///
/// This command does not look for earlier deposits on chain, so the notes tell the user to run `phalanx deposit check` first.
///
/// Lido funds its own validators, and anyone else who deposits for them loses the ETH. So if all validators withdraw to a Lido vault, the
/// notes warn against depositing and give no instructions.
fn before_paying(lock: &Lock, deposits: &[DepositData]) -> String {
    let signed: BTreeSet<_> =
        deposits.iter().map(|deposit| (deposit.pubkey, deposit.withdrawal_credentials)).collect();
    let addresses = signed.iter().map(|(_, credentials)| (cluster::withdrawal_address(credentials), 1));
    let mut lines = vec![stakes(addresses)];
    let positions: BTreeMap<_, _> =
        lock.validators.iter().map(|validator| validator.group_key.0).zip(0..).collect();
    for (key, credentials) in &signed {
        if !positions.get(key).is_some_and(|position| lock.is_withdrawal(*position, credentials)) {
            lines.push(format!("WARNING: the withdrawal address for {key} does not match the cluster lock."));
        }
    }
    let withdrawals =
        signed.iter().map(|(_, credentials)| cluster::withdrawal_address(credentials).unwrap_or_default());
    lines.extend(lido::deposit_warning(withdrawals.clone()).map(str::to_owned));
    if withdrawals.clone().all(lido::is_vault) {
        return lines.join("\n");
    }
    lines.push(super::advice::POOLS.trim_end().to_owned());
    lines.push(
        "Run `phalanx deposit check` before you deposit: a validator's first deposit sets its withdrawal address, whatever these files \
         say. If there are several amounts, deposit the largest last. The launchpad only accepts a file for a validator's first \
         deposit; for top-ups, use its \"Validator actions\" page."
            .to_owned(),
    );
    lines.join("\n")
}

/// Reads the operators' files of partially signed deposits, and verifies each signature against the public key of its key share.
fn gather(files: &[PathBuf], keys: &KeyTable, network: &Network) -> anyhow::Result<Gathered<DepositMessage>> {
    let mut gathered = Gathered::new();
    for path in files {
        for partial in partials::read::<PartialDeposits>(path, Format::PARTIAL_DEPOSITS, MAX_BYTES)? {
            if partial.fork_version != network.genesis_fork_version {
                bail!("{}: these deposits are not for {}", path.display(), network.name);
            }
            let signed =
                partial.deposits.iter().map(|deposit| (deposit.message(), deposit.signature)).collect();
            let from = (path.as_path(), partial.share_index);
            partials::gather(&mut gathered, from, signed, keys, |message| to_sign(message, network))?;
        }
    }
    Ok(gathered)
}

fn to_sign(message: &DepositMessage, network: &Network) -> (GroupKey, Root) {
    (GroupKey(message.pubkey), network.deposit_root(message))
}

fn complete(
    lock: &Lock,
    keys: &KeyTable,
    network: &Network,
    gathered: Gathered<DepositMessage>,
) -> anyhow::Result<Vec<DepositData>> {
    for (message, partials) in &gathered {
        if let Some(missing) = partials::missing(partials, lock.definition.threshold as usize) {
            bail!(
                "nothing was written: {} ETH to {}: {missing}. All operators must sign the same amount and withdrawal address",
                message.amount as f64 / 1e9,
                message.pubkey
            );
        }
    }
    let complete = partials::combine(gathered, keys, |message| to_sign(message, network))?;
    Ok(complete.into_iter().map(|(message, signature)| message.sign(signature)).collect())
}
