//! `phalanx exit sign`: signs voluntary exits with this operator's key shares, and submits them to the operator's node or writes them to
//! files.

use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use cluster::words::count;
use cluster::{GroupKey, Lock};
use custody::Consent;
use error_help::Explanation;
use eth::{Epoch, SignedVoluntaryExit, Spec, VoluntaryExit};
use reconfiguration::exit_record::Holder;
use signer::ShareSigner;
use staking::chain_view::{ChainView, Endpoints, submit_exit_to_node};
use store::chain_file::ChainFile;
use store::clock::EpochClock;
use store::exits::ExitStore;
use url::Url;

use super::file::PartialExit;
use super::review::{able, consequences, require_begun};
use crate::arguments::ExitSign;
use crate::command::partials;
use crate::environment::runtime;
use crate::errors::Help;
use crate::terminal;

/// Signs voluntary exits, and submits them to this operator's node or writes them to files.
pub(crate) fn sign(arguments: ExitSign) -> anyhow::Result<ExitCode> {
    let lock = arguments.node.lock()?;
    let runtime = runtime()?;
    runtime.block_on(sign_all(&arguments, &lock))?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the error context for an exit that could not be submitted to this operator's node or written to a file. It says how many exits
/// succeeded before, and which validator's exit failed.
fn describe_stopped_delivery(done: usize, total: usize, failed: &VoluntaryExit) -> String {
    format!(
        "{done} of {} done; stopped before completing validator {}",
        count(total, "exit"),
        failed.validator_index
    )
}

/// Shows the planned exits, prompts for confirmation, and then signs and delivers each partial exit.
async fn sign_all(arguments: &ExitSign, lock: &Lock) -> anyhow::Result<()> {
    let api_url = match &arguments.node_url {
        Some(url) => Some(url.0.clone()),
        None => arguments.validator_api.url(),
    };
    if api_url.is_none() && arguments.output_dir.is_none() {
        bail!(
            Explanation::new(
                "the node is running with --no-validator-api, so this command cannot submit the exit to it"
            )
            .help("To exit now, run `phalanx suggest exit`")
            .help("To save the signature to a file, add --output-dir")
        );
    }
    let is_offline = arguments.offline || arguments.beacon.endpoints().urls.is_empty();
    let Planned { exits, spec, description } =
        if is_offline { plan_offline(arguments, lock)? } else { plan(arguments, lock).await? };
    let keys: Vec<GroupKey> = exits.iter().map(|(key, _)| *key).collect();
    let epoch = exits[0].1.epoch;
    let threshold = lock.definition.threshold;
    let sources = arguments.signing.sources(&arguments.node, lock)?;
    let signers = terminal::waiting_for(
        "the keystores or the remote signer",
        ShareSigner::open_each(&sources, lock, &keys),
    )
    .await?;
    // Print the warnings that arose while the signers were opened.
    signers.iter().for_each(partials::warn_of);
    eprintln!(
        "{description}\nYou are signing for epoch {epoch}, so the other operators must use --exit-epoch {epoch}."
    );
    if !arguments.yes {
        terminal::confirm("Sign?", "exit")?;
    }
    if arguments.output_dir.is_some() {
        // Record that these exits are handed out as files.
        super::record::note(&arguments.node, Holder::File, &exits);
    }
    let consent = Consent::given_by_operator(&exits);
    for signer in signers {
        let signatures = signer.exits(&consent, &spec).await?;
        for (done, ((key, message), signature)) in exits.iter().zip(signatures).enumerate() {
            let signed_exit = SignedVoluntaryExit { message: *message, signature };
            let partial =
                PartialExit { public_key: key.0, share_index: signer.index().number(), signed_exit };
            let node_urls = Vec::from_iter(api_url.clone());
            let delivered = deliver_exit(arguments, node_urls, lock, &partial).await;
            delivered.with_context(|| describe_stopped_delivery(done, exits.len(), message))?;
        }
    }
    if arguments.output_dir.is_none() {
        terminal::say(&format!(
            "The node will broadcast each exit once {threshold} operators have signed it for epoch {epoch}"
        ))?;
    }
    Ok(())
}

/// The exits to sign, with the text that the operator confirms.
struct Planned {
    /// The exits to sign. There is at least one exit, and all have the same epoch.
    exits: Vec<(GroupKey, VoluntaryExit)>,
    spec: Spec,
    /// The text that the operator reads before confirming.
    description: String,
}

/// Builds the unsigned voluntary exits for the selected validators, and a description for the operator to confirm. Fetches each validator's
/// index and state from a beacon node.
async fn plan(arguments: &ExitSign, lock: &Lock) -> anyhow::Result<Planned> {
    let data = arguments.node.data();
    let chain =
        terminal::waiting_for_chain(ChainView::fetch(arguments.beacon.endpoints(), lock, &data)).await;
    let chain = chain.context("nothing was signed (on an offline machine, add --offline)")?;
    terminal::warn(chain.check_signed_exits()?);
    let matches_filters = |key: &GroupKey| {
        let matches_key = arguments.validator_public_key.is_none_or(|named| named == key.0);
        let index = chain.validators.get(key).map(|validator| validator.index);
        let matches_index = arguments.validator_index.is_none_or(|named| index == Some(named));
        matches_key && matches_index
    };
    let has_selection =
        arguments.all || arguments.validator_public_key.is_some() || arguments.validator_index.is_some();
    // Without any filter, select nothing. The operator must pass `--all` to exit every validator.
    let is_wanted = |key: &GroupKey| has_selection && matches_filters(key);
    // Exits written to files can be published later, so allow validators that are too young to exit now.
    let allow_too_young = arguments.output_dir.is_some();
    // Keep the selected validators that can exit. Those that cannot exit are shown to the operator and skipped.
    let wanted = able(lock, &chain, is_wanted, allow_too_young)?;
    let epoch = arguments.exit_epoch.map_or_else(|| chain.epoch(), Epoch);
    // Refuse an epoch in the future.
    require_begun(epoch, &chain)?;
    let exits: Vec<_> =
        wanted.iter().map(|(key, index)| (*key, VoluntaryExit { epoch, validator_index: *index })).collect();
    Ok(Planned { description: consequences(&exits, &chain).await, exits, spec: chain.spec })
}

/// Plans one exit without a beacon node. An exit is always signed with the Capella fork version, so the current fork does not matter. The
/// built-in or stored chain constants are therefore enough.
fn plan_offline(arguments: &ExitSign, lock: &Lock) -> anyhow::Result<Planned> {
    let key = match (arguments.validator_public_key, lock.validators.as_slice()) {
        (Some(named), _) => Some(GroupKey(named)),
        (None, [only_validator]) => Some(only_validator.group_key),
        (None, _) => None,
    };
    // Offline, the flags must describe the whole exit, and the result can only be written to a file.
    let (Some(key), Some(index), Some(epoch), Some(_output_dir)) =
        (key, arguments.validator_index, arguments.exit_epoch, &arguments.output_dir)
    else {
        bail!(
            Explanation::new("signing an exit requires a beacon node, or the full details of the exit")
                .help("set a beacon node with --beacon-node")
                .help("To sign offline, pass --validator-public-key, --validator-index, --exit-epoch and --output-dir")
        );
    };
    ensure!(
        lock.validators.iter().any(|validator| validator.group_key == key),
        "{key} is not a validator in this cluster; see `phalanx cluster show`"
    );
    let known_chain = ChainFile::of(&arguments.node.data()).known(lock.definition.fork_version)?;
    let chain = known_chain
        .context("there is no built-in configuration for this network")
        .help("copy chain.json here from a node that has already run, or set a beacon node")?;
    let spec = chain.spec;
    let now = EpochClock::of(&spec).current_epoch();
    if epoch > now.0 {
        terminal::warn([format!(
            "the current epoch is {now} by this machine's clock, and beacon nodes will reject this exit until epoch {epoch}"
        )]);
    }
    let description = format!(
        "An exit cannot be undone. This validator will exit:\n  {index}  {key}\nThe index has not been checked against a beacon node. \
         If it is wrong, the exit is invalid; check with `phalanx exit broadcast --dry-run`."
    );
    Ok(Planned {
        exits: vec![(key, VoluntaryExit { epoch: Epoch(epoch), validator_index: index })],
        spec,
        description,
    })
}

/// Writes a partial exit to `--output-dir` if that flag is set, and otherwise submits the exit to this operator's node.
async fn deliver_exit(
    arguments: &ExitSign,
    urls: Vec<Url>,
    lock: &Lock,
    partial: &PartialExit,
) -> anyhow::Result<()> {
    let exit_store = ExitStore::partial(&arguments.node.data());
    let key = GroupKey(partial.public_key);
    if let Some(directory) = &arguments.output_dir {
        let path = partial.write(directory)?;
        // The command `exit drop` may have left a note that forbids this exit. The operator now wants the exit again, so delete that note.
        exit_store.want_again(&key, partial.signed_exit.message.epoch);
        return terminal::say(&path.display().to_string());
    }
    // The HTTP headers for the beacon nodes may contain access keys, so do not send them to the Phalanx node.
    let beacon = arguments.beacon.endpoints();
    let node = Endpoints { urls, headers: Vec::new(), ..beacon };
    let submitted = submit_exit_to_node(node, lock, &partial.signed_exit).await;
    submitted
        .context("your node did not accept the exit")
        .help("Start the node, set its address with --node, or write the exit to a file with --output-dir")?;
    // If `exit drop` has cancelled this exit earlier, the running node ignores the new submission as a duplicate. So this command stores
    // the exit on disk itself. The node may need a restart before it publishes the exit.
    if exit_store.is_dropped(&key, partial.signed_exit.message.epoch) {
        exit_store.store_newly_signed(&key, partial.signed_exit)?;
        eprintln!(
            "warning: you dropped this exit earlier. If enough operators sign it and it is still not broadcast, restart the node"
        );
    }
    let index = partial.signed_exit.message.validator_index;
    terminal::say(&format!("validator {index}: your node has received your exit signature"))
}
