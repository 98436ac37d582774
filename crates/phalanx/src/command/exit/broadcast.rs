//! `phalanx exit broadcast`: reads the operators' partially signed voluntary exits from files, combines them, and publishes the fully
//! signed exits.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, bail};
use bls::ShareIndex;
use cluster::{GroupKey, Lock, OperatorName};
use duty::{Combine, Signed, Verify};
use error_help::Explanation;
use eth::{SignedVoluntaryExit, VoluntaryExit};
use reconfiguration::exit_record::Holder;
use signer::KeyTable;
use staking::chain_view::ChainView;
use store::cluster_files;
use store::exits::ExitStore;

use super::file::{self, Exits, PartialExit};
use crate::arguments::ExitBroadcast;
use crate::command::partials::missing;
use crate::environment::runtime;
use crate::terminal;

type Gathered = Vec<(PathBuf, PartialExit)>;

/// Combines partial exits and publishes the complete ones.
pub(crate) fn broadcast(arguments: ExitBroadcast) -> anyhow::Result<ExitCode> {
    let lock = arguments.node.lock()?;
    let keys = cluster_files::key_table(&lock, &arguments.node.lock_file)?;
    let Exits { partial: partials, complete: kept } =
        file::read_all(&arguments.from, arguments.from_dir.as_deref())?;
    if partials.is_empty() && kept.is_empty() {
        bail!("no partial exits found. Each operator creates one with `phalanx exit sign --output-dir DIR`");
    }
    // A pattern of the shell may catch an exit that was kept for later.
    let is_among_partials =
        |exit: &SignedVoluntaryExit| partials.iter().any(|(_, one)| one.signed_exit.message == exit.message);
    if let Some((path, exit)) = kept.iter().find(|(_, exit)| !partials.is_empty() && !is_among_partials(exit))
    {
        bail!(
            Explanation::new(format!(
                "nothing was broadcast: {} is a fully signed exit for validator {}, mixed in with partial exits for other validators",
                path.display(),
                exit.message.validator_index
            ))
            .help("Leave that file out, or broadcast it separately")
        );
    }
    // A directory may still have the files of an exit that was dropped since. To name a file is to want its exit.
    let notes = ExitStore::partial(&arguments.node.data());
    let is_dropped = |(path, partial): &&(PathBuf, PartialExit)| {
        !arguments.from.contains(path)
            && notes.is_dropped(&GroupKey(partial.public_key), partial.signed_exit.message.epoch)
    };
    if let Some((path, partial)) = partials.iter().find(is_dropped)
        && !arguments.dry_run
    {
        bail!(
            Explanation::new(format!(
                "nothing was broadcast: {} is for validator {}, whose exit you dropped",
                path.display(),
                partial.signed_exit.message.validator_index
            ))
            .help("Remove its files from the directory, or pass them with --from if you do want this exit")
        );
    }
    let runtime = runtime()?;
    runtime.block_on(async {
        let chain = terminal::waiting_for_chain(ChainView::fetch(
            arguments.beacon.endpoints(),
            &lock,
            &arguments.node.data(),
        ))
        .await?;
        chain.check_signed_exits()?;

        // Combine all exits before publishing the first, so that a wrong file stops the command in time.
        let combined = by_validator(partials).into_iter();
        let combined =
            combined.map(|(key, gathered)| Ok((key, combine(&chain, &lock, &keys, key, &gathered)?)));
        let verified = kept.iter().map(|(path, exit)| verify(&chain, &keys, path, *exit));
        let complete = all_or_none(combined.chain(verified))?;
        let count = complete.len();
        let mut refused = 0;
        for (key, exit) in complete {
            // A validator that cannot exit yet does not affect the others.
            if let Err(error) = publish(&arguments, &chain, key, exit).await {
                crate::errors::print(&error);
                refused += 1;
            }
        }
        if refused > 0 {
            bail!(
                Explanation::new(format!("{refused} of {count} exits were not broadcast"))
                    .help("Fix the problem, then run the same command again")
            );
        }
        Ok::<_, anyhow::Error>(())
    })?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the exits if all are valid. Otherwise prints the state of each one, and fails.
fn all_or_none(
    exits: impl Iterator<Item = anyhow::Result<(GroupKey, SignedVoluntaryExit)>>,
) -> anyhow::Result<BTreeMap<GroupKey, SignedVoluntaryExit>> {
    let mut good = BTreeMap::new();
    let mut has_failed = false;
    for exit in exits {
        has_failed |= exit.is_err();
        good.extend(exit.inspect_err(crate::errors::print));
    }
    if !has_failed {
        return Ok(good);
    }
    for exit in good.values() {
        eprintln!(
            "validator {}: the exit is fully signed and valid, but was not broadcast",
            exit.message.validator_index
        );
    }
    bail!(Explanation::new("nothing was broadcast").help(
        "Fix the problems above, or use --from to pass only the files for exits with enough signatures"
    ))
}

/// Verifies an exit that was read from `path`, and returns it with its validator's public key. Fails unless the validator is in this
/// cluster, and the exit has the validator's full signature for this network. A key share's partial signature does not pass.
fn verify(
    chain: &ChainView,
    keys: &KeyTable,
    path: &Path,
    exit: SignedVoluntaryExit,
) -> anyhow::Result<(GroupKey, SignedVoluntaryExit)> {
    let index = exit.message.validator_index;
    let signing_root = Signed::Exit(exit.message).signing_root(&chain.spec);
    let Some((&key, _)) = chain.validators.iter().find(|(_, known)| known.index == index) else {
        bail!("{}: validator {index} is not in this cluster", path.display());
    };
    if keys.verify(&[Verify { key, share: None, signing_root, signature: exit.signature }]) != [true] {
        bail!("{}: not a valid full signature for validator {index} on this network", path.display());
    }
    Ok((key, exit))
}

fn by_validator(partials: Gathered) -> BTreeMap<GroupKey, Gathered> {
    let mut gathered: BTreeMap<GroupKey, Gathered> = BTreeMap::new();
    for (path, partial) in partials {
        gathered.entry(GroupKey(partial.public_key)).or_default().push((path, partial));
    }
    gathered
}

fn combine(
    chain: &ChainView,
    lock: &Lock,
    keys: &KeyTable,
    key: GroupKey,
    gathered: &Gathered,
) -> anyhow::Result<SignedVoluntaryExit> {
    let threshold = lock.definition.threshold as usize;
    let message = message(chain, key, (gathered, threshold))?;
    let root = Signed::Exit(message).signing_root(&chain.spec);
    let mut partials = BTreeMap::new();
    for (path, partial) in gathered {
        if partial.signed_exit.message != message {
            eprintln!("{}: skipped, because enough operators signed a different exit", path.display());
            continue;
        }
        let share = ShareIndex::new(partial.share_index)
            .with_context(|| format!("{}: invalid share index 0", path.display()))?;
        let signature = partial.signed_exit.signature;
        let claim = Verify { key, share: Some(share), signing_root: root, signature };
        if keys.verify(&[claim]) != [true] {
            bail!(
                "{}: not a valid signature by {} for {key}",
                path.display(),
                OperatorName::of_share(share.number())
            );
        }
        partials.insert(share, signature);
    }
    if let Some(missing) = missing(&partials, threshold) {
        bail!("{key}: {missing}");
    }
    let item = Combine::new(key, root, partials.into_iter().collect());
    let complete = keys.combine(&[item]).into_iter().next().and_then(|combination| combination.signature);
    let signature = complete.with_context(|| format!("{key}: failed to combine the signatures"))?;
    Ok(SignedVoluntaryExit { message, signature })
}

/// Returns the exit message that the partial signatures in `gathered` are for. Files from an earlier attempt may hold a different message.
/// So if any message has at least `threshold` signers, messages with fewer are ignored. Fails unless exactly one message remains.
fn message(
    chain: &ChainView,
    key: GroupKey,
    (gathered, threshold): (&Gathered, usize),
) -> anyhow::Result<VoluntaryExit> {
    let Some(validator) = chain.validators.get(&key) else {
        bail!("{key} is not an on-chain validator in this cluster");
    };
    let mut messages: BTreeMap<VoluntaryExit, (&PathBuf, BTreeSet<u8>)> = BTreeMap::new();
    for (path, partial) in gathered {
        let (_, shares) =
            messages.entry(partial.signed_exit.message).or_insert_with(|| (path, BTreeSet::new()));
        shares.insert(partial.share_index);
    }
    if messages.values().any(|(_, shares)| shares.len() >= threshold) {
        messages.retain(|_, (_, shares)| shares.len() >= threshold);
    }
    let mut messages = messages.into_iter();
    let Some((message, (path, _))) = messages.next() else { bail!("{key}: no partial exit") };
    if let Some((other, (other_path, _))) = messages.next() {
        bail!(
            Explanation::new(format!(
                "{key}: cannot combine the signatures because the operators signed different exits: epoch {} in {}, epoch {} in {}",
                message.epoch,
                path.display(),
                other.epoch,
                other_path.display()
            ))
            .help("Agree on one epoch and sign again")
        );
    }
    if message.validator_index != validator.index {
        bail!(
            "{}: {key} has validator index {}, not {}",
            path.display(),
            validator.index,
            message.validator_index
        );
    }
    Ok(message)
}

async fn publish(
    arguments: &ExitBroadcast,
    chain: &ChainView,
    key: GroupKey,
    exit: SignedVoluntaryExit,
) -> anyhow::Result<()> {
    if let Some(directory) = &arguments.output_dir {
        let path = file::write_complete(directory, &key, &exit)?;
        // The owner of the stake has a copy of the lock, and no node whose record could have the file.
        if let Ok(own) = cluster_files::load_key(&arguments.node.private_key_file) {
            super::record::note(&arguments.node, Holder::Operator(own.public_key()), &[(key, exit.message)]);
        }
        terminal::say(&path.display().to_string())?;
        eprintln!(
            "warning: anyone with this file can exit the validator at any time. Protect it like a private key"
        );
    }
    let index = exit.message.validator_index;
    if arguments.dry_run {
        return terminal::say(&format!(
            "validator {index}: the exit is fully signed and valid; nothing was broadcast"
        ));
    }
    let published = chain.submit_exit(&exit).await;
    published.with_context(|| format!("validator {index}: no beacon node accepted the exit"))?;
    terminal::say(&format!("validator {index}: exit broadcast"))
}
