//! `phalanx combine`: reconstructs the validators' whole keys from key shares, to dissolve a cluster or to take over validators that it
//! has removed.

mod history;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use bls::{SecretKey, ShareIndex};
use cluster::{GroupKey, Lock, Validator};
use custody::{CombinedKeys, EnvelopeKey, Passphrase, ShareExport};
use error_help::Explanation;
use store::lock_rotation::RemovedShares;
use store::{DataDirectory, cluster_files, directory, names};

use crate::arguments::Combine;
use crate::errors::Help;
use crate::{passphrase, signals, terminal};

type Shares = BTreeMap<ShareIndex, SecretKey>;

/// Enough for 10,000 validators of a cluster with 50 operators.
const MAX_EXPORT_BYTES: usize = 64 << 20;

const LEAVE_IT_OUT: &str = "Remove it, or list only the other nodes with --node-dir";

/// Runs `phalanx combine`, which reconstructs the validators' full private keys from the key shares of at least a threshold of nodes.
pub(crate) fn run(arguments: &Combine) -> anyhow::Result<ExitCode> {
    directory::require_free(&arguments.output_dir)?;
    directory::require_free(&history_directory(arguments)?)?;
    if let Some(key_file) = &arguments.recipient_key_file {
        return from_exports(arguments, key_file);
    }

    let nodes = node_directories(arguments)?;
    let lock = common_lock(&nodes)?;
    warn_of_risks(&lock);
    warn_of_removed_shares(&nodes);
    if !arguments.yes {
        terminal::confirm("Reconstruct the full validator keys?", "combine")?;
    }
    let keys = recover(&lock, &nodes, arguments.keystores.validator_keys_password_file.as_deref())?;
    let passphrase = arguments.keystores.passphrase()?;
    // The operator may have typed several passphrases: some for the nodes' keystores, and one for the combined keys. Say which passphrase
    // protects the combined keys.
    let was_typed = passphrase.as_ref().is_some_and(|given| given.file().is_none());
    if was_typed {
        eprintln!("The full validator keys are encrypted with the last passphrase you entered.");
    }
    let past_signing = history::of_nodes(&lock, &nodes)?;
    let history_file = write(arguments, &keys, past_signing.history.as_ref(), passphrase.as_ref())?;
    print_result(&arguments.output_dir, &history_file, keys.len(), &past_signing)?;
    Ok(ExitCode::SUCCESS)
}

/// Reconstructs the keys of removed validators from the operators' files in `--share-file`.
fn from_exports(arguments: &Combine, key_file: &Path) -> anyhow::Result<ExitCode> {
    let key = EnvelopeKey::parse(Passphrase::read(key_file)?.expose())
        .with_context(|| format!("{} does not contain a recipient's secret key", key_file.display()))
        .help("Use the file from `phalanx keys new-recipient`, not its .pub file")?;

    let mut exports = Vec::new();
    for file in &arguments.share_file {
        let help = "Ask the operator for the file from `phalanx keys export`";
        let sealed = cluster_files::read("the export", file, help, MAX_EXPORT_BYTES)?;
        exports.push((file.as_path(), ShareExport::open(file, &sealed, &key)?));
    }
    let CombinedKeys { keys, history } = custody::combine_exports(&exports)?;

    let with_exits = BTreeSet::from_iter(exports.iter().flat_map(|(_, export)| export.with_signed_exits()));
    terminal::warn(with_exits.iter().map(|key| {
        format!("an exit has been signed for {key}, so somebody else may be able to exit it at any time")
    }));

    let validators = cluster::words::count(keys.len(), "validator");
    let listed: String = history.data.iter().map(|validator| format!("\n  {}", validator.pubkey)).collect();
    eprintln!(
        "These exports give the full keys for {validators}:{listed}\nWARNING: anyone who gets the keys can exit the validators or get \
         them slashed. Run each key in one validator client only."
    );
    if !arguments.yes {
        terminal::confirm("Write the full validator keys?", "combine")?;
    }

    let passphrase = arguments.keystores.passphrase()?;
    let history_file = write(arguments, &keys, Some(&history), passphrase.as_ref())?;
    terminal::say(&format!(
        "Wrote the full keys for {validators} to {}\n{} covers everything that the cluster has signed for them (EIP-3076). Import it \
         before you sign anything with these keys. The cluster can keep running.",
        arguments.output_dir.display(),
        history_file.display()
    ))?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the directories given with `--node-dir`, or else all subdirectories of `--cluster-dir` that contain a cluster lock.
fn node_directories(arguments: &Combine) -> anyhow::Result<Vec<PathBuf>> {
    if !arguments.node_dir.is_empty() {
        return Ok(arguments.node_dir.clone());
    }
    let place = &arguments.cluster_dir;
    let cannot_read = || format!("cannot read {}", place.display());
    let mut found = Vec::new();
    for entry in fs::read_dir(place).with_context(cannot_read)? {
        let path = entry.with_context(cannot_read)?.path();
        if path.join(names::LOCK).exists() {
            found.push(path);
        } else if path.is_dir() {
            eprintln!("skipping {}: no {} found", path.display(), names::LOCK);
        }
    }
    found.sort();
    if found.is_empty() {
        bail!(
            Explanation::new(format!("no node directory with a {} in {}", names::LOCK, place.display()))
                .help("Set the parent directory with --cluster-dir, or list each node with --node-dir")
        );
    }
    Ok(found)
}

/// Reads and checks the cluster lock, which must be the same for all nodes.
fn common_lock(nodes: &[PathBuf]) -> anyhow::Result<Lock> {
    let (first, others) = nodes.split_first().context("no node directory")?;
    let lock = cluster_files::load_lock(&first.join(names::LOCK))?;
    lock.check(cluster::Check::Hashes)
        .and_then(|()| lock.check(cluster::Check::Shares))
        .with_context(|| format!("{} cannot be trusted", first.join(names::LOCK).display()))?;
    for node in others {
        let other = cluster_files::load_lock(&node.join(names::LOCK))?;
        if other.lock_hash != lock.lock_hash {
            bail!(
                Explanation::new(format!(
                    "{} and {} belong to different clusters",
                    first.display(),
                    node.display()
                ))
                .help("remove one of them")
            );
        }
    }
    Ok(lock)
}

/// The operators delete their directories after dissolving a cluster.
fn warn_of_removed_shares(nodes: &[PathBuf]) {
    let has_shares =
        |node: &&PathBuf| !RemovedShares::all(&DataDirectory::at(node)).is_ok_and(|all| all.is_empty());
    if let Some(node) = nodes.iter().find(has_shares) {
        eprintln!(
            "WARNING: the keys of removed validators are not included, and {} still has their shares. Hand them over with `phalanx keys \
             export`, or exit them, before you delete any node's directory.",
            node.join(names::REMOVED_VALIDATORS).display()
        );
    }
}

fn warn_of_risks(lock: &Lock) {
    let count = cluster::words::count(lock.validators.len(), "validator");
    eprintln!(
        "WARNING: this removes the cluster's protection. The full keys for {count} will be in one place, and anyone who gets them can \
         exit the validators or get them slashed.\nWARNING: first permanently stop every node and validator client in the cluster. If \
         a full key signs while the cluster is running, the validator will be slashed."
    );
}

/// Collects the shares from the nodes' keystores, and reconstructs each validator's key, in the lock's order.
fn recover(lock: &Lock, nodes: &[PathBuf], password_file: Option<&Path>) -> anyhow::Result<Vec<SecretKey>> {
    let mut gathered: BTreeMap<GroupKey, Shares> = BTreeMap::new();
    for node in nodes {
        let keystores = node.join(names::KEYSTORES);
        let passphrase = passphrase::for_further_keystores(&keystores, password_file)?;
        let key_cache = node.join(names::KEY_CACHE);
        let directory = custody::ShareDirectory {
            path: &keystores,
            passphrase: passphrase.as_ref(),
            key_cache: Some(&key_cache),
        };
        let shares = directory.secret_shares(lock).map_err(|error| match error {
            custody::Error::ForeignKeystore { .. } => anyhow::anyhow!("{error}. {LEAVE_IT_OUT}"),
            error => error.into(),
        });
        for share in shares? {
            gathered.entry(share.validator).or_default().insert(share.index, share.secret);
        }
    }
    let take_shares = |validator: &Validator| gathered.remove(&validator.group_key).unwrap_or_default();
    let shares_in_lock_order: Vec<Shares> = lock.validators.iter().map(take_shares).collect();
    lock.validators
        .iter()
        .zip(shares_in_lock_order)
        .map(|(validator, shares)| recover_key(lock, validator, shares))
        .collect()
}

fn recover_key(lock: &Lock, validator: &Validator, shares: Shares) -> anyhow::Result<SecretKey> {
    let key = validator.group_key;
    let threshold = usize::try_from(lock.definition.threshold)?;
    if shares.len() < threshold {
        let share_numbers: Vec<String> = shares.keys().map(ToString::to_string).collect();
        bail!(
            Explanation::new(format!(
                "validator {key}: {threshold} key shares are needed, but found only {} ({})",
                share_numbers.len(),
                if share_numbers.is_empty() { "none".to_owned() } else { share_numbers.join(", ") }
            ))
            .help("Add more node directories")
        );
    }
    let quorum: Vec<_> = shares.into_iter().take(threshold).collect();
    let secret = bls::recover(&quorum).with_context(|| format!("validator {key}"))?;
    if secret.public_key().to_bytes() != key.0.0 {
        bail!(
            Explanation::new(format!("validator {key}: the key shares combine to a different key"))
                .help("Do not use this cluster's files")
        );
    }
    Ok(secret)
}

fn history_directory(arguments: &Combine) -> anyhow::Result<PathBuf> {
    let keystores = std::path::absolute(&*arguments.output_dir)?;
    let keystores = keystores.canonicalize().unwrap_or(keystores);

    if let Some(named) = &arguments.history_dir {
        let is_inside = std::path::absolute(&**named)?.starts_with(&keystores);
        ensure!(!is_inside, "--history-dir must be outside --output-dir");
        return Ok(named.to_path_buf());
    }

    let mut name =
        keystores.file_name().context("--output-dir has no name, so set --history-dir")?.to_owned();
    name.push("-history");
    Ok(if arguments.output_dir.file_name().is_some() {
        arguments.output_dir.with_file_name(name)
    } else {
        keystores.with_file_name(name)
    })
}

/// Writes the history before the keys, so that the keys never exist without it. Returns the history's path.
fn write(
    arguments: &Combine,
    keys: &[SecretKey],
    history: Option<&slashing::Interchange>,
    passphrase: Option<&Passphrase>,
) -> anyhow::Result<PathBuf> {
    // Until here nothing is on disk, so a signal can simply end the program.
    let is_stopped = signals::stop_flag()?;
    let place = history_directory(arguments)?;
    let file = place.join(names::SIGNING_HISTORY);

    if let Some(history) = history {
        directory::write_tree(&place, [(names::SIGNING_HISTORY, history.to_json().as_bytes())], |_| Ok(()))?;
    }
    if let Err(error) = directory::write_new(&arguments.output_dir, &[], keys, passphrase, &is_stopped) {
        // The next attempt needs the directory to be free.
        let _ = fs::remove_file(&file).and_then(|()| fs::remove_dir(&place));
        return Err(error.into());
    }

    crate::json::set_result(serde_json::json!({
        "validators": Vec::from_iter(keys.iter().map(|key| eth::PublicKeyBytes(key.public_key().to_bytes()))),
        "keystores": arguments.output_dir.to_string_lossy(),
        "signing_history": history.map(|_| file.to_string_lossy()),
    }));
    Ok(file)
}

/// Prints where the reconstructed validator private keys were written, and what is known about their signing history.
fn print_result(
    place: &Path,
    file: &Path,
    key_count: usize,
    past_signing: &history::Known,
) -> anyhow::Result<()> {
    let file = file.display();
    if let Some(last) = past_signing.replaced_after {
        crate::json::add_warning(&format!(
            "the signing history is incomplete, because newer key shares sign after epoch {last}"
        ));
    }

    let history = match (&past_signing.history, past_signing.replaced_after) {
        (_, Some(last)) => format!(
            "WARNING: newer key shares sign for these validators after epoch {last}, so this signing history is INCOMPLETE. Before you \
             sign anything with these keys: permanently stop all nodes that have the newer key shares, import the output of `phalanx \
             slashing export` from each of them, and wait until the chain has finalized an epoch that began after the last node \
             stopped."
        ),
        // No signing history of the keys was found.
        (None, _) => "No signing history was found for these keys.".to_owned(),
        // The history names no Ethereum network, because a node records the network only at its first start.
        (Some(interchange), _) if interchange.metadata.genesis_validators_root.is_zero() => format!(
            "{file} contains these nodes' full signing history (EIP-3076), but does not identify the network because no node has \
             started yet. Add the network's genesis_validators_root to the file (any beacon node returns it at \
             /eth/v1/beacon/genesis), then import the file before you sign anything with these keys."
        ),
        (Some(_), _) => format!(
            "{file} contains these nodes' full signing history (EIP-3076). Import it before you sign anything with these keys."
        ),
    };
    let validators = cluster::words::count(key_count, "validator");
    terminal::say(&format!("Wrote the full keys for {validators} to {}\n{history}", place.display()))
}
