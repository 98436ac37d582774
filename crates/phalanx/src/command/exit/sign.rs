//! `phalanx exit sign`.

use std::process::ExitCode;

use anyhow::{Context, bail};
use cluster::{GroupKey, Lock};
use eth::{Epoch, SignedVoluntaryExit, VoluntaryExit};
use setup::chain_view::{ChainView, Endpoints, submit_exit_to_node};
use signer::ShareSigner;
use store::exits::ExitStore;
use url::Url;

use super::file::PartialExit;
use super::review::{able, consequences, require_begun};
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
    let is_named = |key: &GroupKey| {
        arguments.all
            || arguments.validator_public_key == Some(key.0)
            || chain.validators.get(key).is_some_and(|known| arguments.validator_index == Some(known.index.0))
    };
    let wanted = able(lock, &chain, is_named, arguments.output_dir.is_some())?;
    let epoch = arguments.exit_epoch.map_or_else(|| chain.epoch(), Epoch);
    require_begun(epoch, &chain)?;
    let exits: Vec<_> =
        wanted.iter().map(|(key, index)| (*key, VoluntaryExit { epoch, validator_index: *index })).collect();
    let keys: Vec<GroupKey> = wanted.iter().map(|(key, _)| *key).collect();
    let sources = arguments.signing.sources(&arguments.node, lock)?;
    let signers = ShareSigner::open_each(&sources, lock, &keys).await?;
    signers.iter().for_each(partials::warn_of);
    eprintln!("{}", consequences(&exits, &chain).await);
    if !arguments.yes {
        terminal::confirm("Sign?", "exit")?;
    }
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
    // A node that has run since `exit drop` knows the signature, and so does not store it again.
    let (pending, key) = (ExitStore::partial(&arguments.node.ledger()), GroupKey(partial.public_key));
    if pending.is_dropped(&key, partial.signed_exit.message.epoch) {
        pending.sign_anew(&key, partial.signed_exit)?;
        eprintln!(
            "warning: this exit was dropped before. If enough operators have signed it and it is not published, restart the node"
        );
    }
    let index = partial.signed_exit.message.validator_index;
    terminal::say(&format!("validator {index}: the node has this operator's signature"))
}
