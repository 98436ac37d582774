//! `phalanx exit sign`.

use std::process::ExitCode;

use anyhow::{Context, bail};
use cluster::words::count;
use cluster::{GroupKey, Lock};
use eth::{Epoch, SignedVoluntaryExit, ValidatorIndex, VoluntaryExit};
use setup::chain_view::{ChainView, Endpoints, Validator, ValidatorStatus, submit_exit_to_node};
use signer::ShareSigner;
use url::Url;

use super::file::PartialExit;
use crate::arguments::ExitSign;
use crate::command::cluster_files::runtime;
use crate::command::partials;
use crate::terminal;

/// Signs exits and submits them to this operator's node, or writes them into files.
pub(crate) fn sign(arguments: ExitSign) -> anyhow::Result<ExitCode> {
    let lock = arguments.node.lock()?;
    let runtime = runtime()?;
    runtime.block_on(sign_all(&arguments, &lock))?;
    Ok(ExitCode::SUCCESS)
}

async fn sign_all(arguments: &ExitSign, lock: &Lock) -> anyhow::Result<()> {
    let node = arguments.node_url.clone().map(|url| url.0).or_else(|| arguments.validator_api.url());
    if node.is_none() && arguments.output_dir.is_none() {
        bail!("the node runs with --no-validator-api, so it takes no exit: write a file with --output-dir");
    }
    let chain = ChainView::fetch(arguments.beacon.endpoints(), lock, &arguments.node.lock_file).await?;
    let wanted = wanted(arguments, lock, &chain)?;
    let epoch = match arguments.exit_epoch.map(Epoch) {
        Some(epoch) if epoch > chain.epoch() => {
            bail!(
                "epoch {epoch} has not begun; the current one is {}. Beacon nodes accept no exits for later epochs",
                chain.epoch()
            )
        }
        Some(epoch) => epoch,
        None => chain.epoch(),
    };
    let exits: Vec<_> =
        wanted.iter().map(|(key, index)| (*key, VoluntaryExit { epoch, validator_index: *index })).collect();
    let keys: Vec<GroupKey> = wanted.iter().map(|(key, _)| *key).collect();
    let sources = arguments.signing.sources(&arguments.node, lock)?;
    let signers = ShareSigner::open_each(&sources, lock, &keys).await?;
    signers.iter().for_each(partials::warn_of);
    confirm(arguments, &wanted, epoch)?;
    for signer in signers {
        for ((key, message), signature) in exits.iter().zip(signer.exits(&exits, &chain.spec).await?) {
            let signed_exit = SignedVoluntaryExit { message: *message, signature };
            let partial =
                PartialExit { public_key: key.0, share_index: signer.index().number(), signed_exit };
            hand_over(arguments, node.iter().cloned().collect(), lock, &partial).await?;
        }
    }
    if arguments.output_dir.is_none() {
        let threshold = lock.definition.threshold;
        terminal::say(&format!(
            "The node publishes an exit as soon as {threshold} operators have signed it for epoch {epoch}"
        ))?;
    }
    Ok(())
}

/// The validators to exit, with their indices. With --all, those that cannot exit are listed and left out.
fn wanted(
    arguments: &ExitSign,
    lock: &Lock,
    chain: &ChainView,
) -> anyhow::Result<Vec<(GroupKey, ValidatorIndex)>> {
    let (mut able, mut left_out) = (Vec::new(), Vec::new());
    for key in lock.validators.iter().map(|validator| validator.group_key) {
        let known = chain.validators.get(&key);
        let is_named = arguments.validator_public_key.is_some_and(|wanted| wanted == key.0)
            || known.is_some_and(|known| arguments.validator_index == Some(known.index.0));
        if !arguments.all && !is_named {
            continue;
        }
        match known.ok_or_else(|| "is not on the chain yet".to_owned()).and_then(|known| {
            obstacle(known, chain, arguments.output_dir.is_some()).map_or(Ok(known.index), Err)
        }) {
            Ok(index) => able.push((key, index)),
            Err(why) => left_out.push(format!("  {key} {why}")),
        }
    }
    if able.is_empty() && left_out.is_empty() {
        let count = count(lock.validators.len(), "validator");
        bail!("none of the cluster's {count} matches; `phalanx exit list` shows them");
    }
    if able.is_empty() {
        eprintln!("{}", left_out.join("\n"));
        bail!("there is nothing to sign");
    }
    if !left_out.is_empty() {
        eprintln!("{} cannot exit now:\n{}", count(left_out.len(), "validator"), left_out.join("\n"));
    }
    Ok(able)
}

/// Why a validator's exit cannot be signed now, if so. A file can wait until the chain accepts the exit. A node
/// publishes it at once, and only once.
fn obstacle(validator: &Validator, chain: &ChainView, can_wait: bool) -> Option<String> {
    use ValidatorStatus::{
        ActiveExiting, ActiveOngoing, ActiveSlashed, ExitedSlashed, ExitedUnslashed, PendingInitialized,
        PendingQueued, WithdrawalDone, WithdrawalPossible,
    };
    match validator.status {
        PendingInitialized | PendingQueued => Some("waits for its activation".to_owned()),
        ActiveExiting => Some("is exiting already".to_owned()),
        ActiveSlashed => Some("was slashed, and exits by itself".to_owned()),
        ExitedUnslashed | ExitedSlashed | WithdrawalPossible | WithdrawalDone => {
            Some("has exited already".to_owned())
        }
        ActiveOngoing => {
            let first = validator.activation_epoch?.0.saturating_add(chain.spec.shard_committee_period);
            (first > chain.epoch().0 && !can_wait).then(|| {
                format!(
                    "is too young: the chain accepts its exit from epoch {first} on. Sign then, or now with \
                     --output-dir"
                )
            })
        }
    }
}

/// Asks the operator for a confirmation.
fn confirm(arguments: &ExitSign, wanted: &[(GroupKey, ValidatorIndex)], epoch: Epoch) -> anyhow::Result<()> {
    eprintln!("An exit cannot be undone. These validators stop earning from epoch {epoch} on:");
    wanted.iter().for_each(|(key, index)| eprintln!("  {index}  {key}"));
    if arguments.yes { Ok(()) } else { terminal::confirm("Sign?", "exit") }
}

async fn hand_over(
    arguments: &ExitSign,
    urls: Vec<Url>,
    lock: &Lock,
    partial: &PartialExit,
) -> anyhow::Result<()> {
    if let Some(directory) = &arguments.output_dir {
        let path = partial.write(directory)?;
        return terminal::say(&path.display().to_string());
    }
    // The headers may contain access keys of the beacon nodes.
    let beacon = arguments.beacon.endpoints();
    let node = Endpoints { urls, headers: Vec::new(), ..beacon };
    let taken = submit_exit_to_node(node, lock, &partial.signed_exit).await;
    taken.context(
        "this operator's node did not accept the exit. Start it, name it with --node, or write a file with --output-dir",
    )?;
    let index = partial.signed_exit.message.validator_index;
    terminal::say(&format!("validator {index}: the node has this operator's signature"))
}
