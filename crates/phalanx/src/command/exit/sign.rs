//! `phalanx exit sign`.

use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use change::exit_record::Holder;
use cluster::words::count;
use cluster::{GroupKey, Lock};
use custody::Consent;
use eth::{Epoch, SignedVoluntaryExit, Spec, VoluntaryExit};
use signer::ShareSigner;
use staking::chain_view::{ChainView, Endpoints, submit_exit_to_node};
use store::chain_file::ChainFile;
use store::clock::EpochClock;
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
    let Planned { exits, spec, screen } =
        match arguments.offline || arguments.beacon.endpoints().urls.is_empty() {
            true => plan_offline(arguments, lock)?,
            false => plan(arguments, lock).await?,
        };
    let keys: Vec<GroupKey> = exits.iter().map(|(key, _)| *key).collect();
    let (epoch, threshold) = (exits[0].1.epoch, lock.definition.threshold);
    let sources = arguments.signing.sources(&arguments.node, lock)?;
    let signers = terminal::waiting_for(
        "the keystores or the remote signer",
        ShareSigner::open_each(&sources, lock, &keys),
    )
    .await?;
    signers.iter().for_each(partials::warn_of);
    eprintln!("{screen}\nYou sign for epoch {epoch}, so the other operators need --exit-epoch {epoch}.");
    if !arguments.yes {
        terminal::confirm("Sign?", "exit")?;
    }
    if arguments.output_dir.is_some() {
        super::record::note(&arguments.node, Holder::File, &exits);
    }
    let consent = Consent::given_by_operator(&exits);
    for signer in signers {
        for (done, ((key, message), signature)) in
            exits.iter().zip(signer.exits(&consent, &spec).await?).enumerate()
        {
            let signed_exit = SignedVoluntaryExit { message: *message, signature };
            let partial =
                PartialExit { public_key: key.0, share_index: signer.index().number(), signed_exit };
            hand_over(arguments, node.iter().cloned().collect(), lock, &partial).await.with_context(
                || {
                    format!(
                        "{done} of {} done, and none from validator {} on",
                        count(exits.len(), "exit"),
                        message.validator_index
                    )
                },
            )?;
        }
    }
    if arguments.output_dir.is_none() {
        terminal::say(&format!(
            "The node publishes an exit as soon as {threshold} operators have signed it for epoch {epoch}"
        ))?;
    }
    Ok(())
}

/// What is to be signed.
struct Planned {
    /// At least one, and all for the same epoch.
    exits: Vec<(GroupKey, VoluntaryExit)>,
    spec: Spec,
    /// What the operator reads before it confirms.
    screen: String,
}

async fn plan(arguments: &ExitSign, lock: &Lock) -> anyhow::Result<Planned> {
    let chain =
        terminal::asking_chain(ChainView::fetch(arguments.beacon.endpoints(), lock, &arguments.node.data()))
            .await;
    let chain = chain.context("nothing was signed; on a machine without a network, add --offline")?;
    let is_named = |key: &GroupKey| {
        arguments.validator_public_key.is_none_or(|named| named == key.0)
            && arguments
                .validator_index
                .is_none_or(|named| chain.validators.get(key).is_some_and(|known| known.index == named))
    };
    let is_selected =
        arguments.all || arguments.validator_public_key.is_some() || arguments.validator_index.is_some();
    let wanted = able(lock, &chain, |key| is_selected && is_named(key), arguments.output_dir.is_some())?;
    let epoch = arguments.exit_epoch.map_or_else(|| chain.epoch(), Epoch);
    require_begun(epoch, &chain)?;
    let exits: Vec<_> =
        wanted.iter().map(|(key, index)| (*key, VoluntaryExit { epoch, validator_index: *index })).collect();
    Ok(Planned { screen: consequences(&exits, &chain).await, exits, spec: chain.spec })
}

/// Exits are signed for Capella in every later fork, so the constants that are built in or stored are enough.
fn plan_offline(arguments: &ExitSign, lock: &Lock) -> anyhow::Result<Planned> {
    let only = lock.validators.first().filter(|_| lock.validators.len() == 1).map(|only| only.group_key);
    let key = arguments.validator_public_key.map(GroupKey).or(only);
    let (Some(key), Some(index), Some(epoch), Some(_)) =
        (key, arguments.validator_index, arguments.exit_epoch, &arguments.output_dir)
    else {
        bail!(
            "name a beacon node with --beacon-node. Without one, give --validator-public-key, --validator-index, --exit-epoch and --output-dir"
        );
    };
    ensure!(
        lock.validators.iter().any(|validator| validator.group_key == key),
        "{key} is no validator of this cluster; `phalanx cluster show` lists them"
    );
    let known = ChainFile::of(&arguments.node.data()).known(lock.definition.fork_version)?;
    let spec = known.context("this chain is not built in: copy chain.json here from a node that has run, or name a beacon node")?.spec;
    let now = EpochClock::of(&spec).current_epoch();
    terminal::warn((epoch > now.0).then(|| format!("it is epoch {now} by this machine's clock, and no beacon node takes this exit before epoch {epoch}")));
    let screen = format!(
        "An exit cannot be undone. It ends this validator:\n  {index}  {key}\nNo beacon node has confirmed that index. With a wrong one the \
         exit is not valid, which `phalanx exit broadcast --dry-run` shows."
    );
    Ok(Planned {
        exits: vec![(key, VoluntaryExit { epoch: Epoch(epoch), validator_index: index })],
        spec,
        screen,
    })
}

async fn hand_over(
    arguments: &ExitSign,
    urls: Vec<Url>,
    lock: &Lock,
    partial: &PartialExit,
) -> anyhow::Result<()> {
    let (pending, key) = (ExitStore::partial(&arguments.node.data()), GroupKey(partial.public_key));
    if let Some(directory) = &arguments.output_dir {
        let path = partial.write(directory)?;
        pending.want_again(&key, partial.signed_exit.message.epoch);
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
    if pending.is_dropped(&key, partial.signed_exit.message.epoch) {
        pending.sign_anew(&key, partial.signed_exit)?;
        eprintln!(
            "warning: this exit was dropped before. If enough operators have signed it and it is not published, restart the node"
        );
    }
    let index = partial.signed_exit.message.validator_index;
    terminal::say(&format!("validator {index}: the node has this operator's signature"))
}
