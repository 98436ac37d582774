//! `phalanx create cluster`: creates the keys and files of all nodes on one machine.

pub(super) mod fee_settings;
mod nearby_keys;
pub(super) mod split;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::Ordering;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail};
use cluster::create::Endpoint;
use cluster::{Network, Options, Secrets};
use custody::{KeystoreDirectory, Owner, Passphrase, Protection};
use error_help::Explanation;
use indicatif::{ProgressBar, ProgressStyle};
use slashing::Interchange;
use staking::burn;
use store::directory::{self, WriteOptions};
use store::ledger_setup;

use super::cluster_files::{paid, recipients};
use super::deposit::advice::not_yet;
use super::histories;
use crate::arguments::{CreateCluster, Testnet};
use crate::{passphrase, signals, terminal};

pub(crate) fn run(arguments: CreateCluster) -> anyhow::Result<ExitCode> {
    let network = network(&arguments.network, &arguments.testnet)?;
    arguments.testnet.require_genesis()?;
    if arguments.insecure_keys && network.name == "mainnet" {
        bail!("--insecure-keys is not allowed on mainnet");
    }
    directory::require_free(&arguments.cluster_dir)?;
    let (secrets, keystores, of_full_keys) = validator_secrets(&arguments)?;
    let passphrase = passphrase_of_shares(&arguments, of_full_keys.as_ref())?;
    let options = options(&arguments, network)?;
    let mut randomness = randomness();
    let cluster = cluster::create(&options, secrets, &mut randomness)?;
    let definition = &cluster.lock.definition;
    terminal::warn(burn::check_cluster(definition)?);
    let history = initial_history(&arguments, &cluster)?;
    if let Some(directory) = &arguments.split_keys_dir {
        let recipient = |(position, validator): (usize, &cluster::Validator)| {
            Some((validator.group_key.0, definition.addresses_of(position)?.fee_recipient.address()?))
        };
        terminal::warn(fee_settings::replaced(
            directory,
            cluster.lock.validators.iter().enumerate().filter_map(recipient),
        ));
    }

    let stopped = signals::stop_flag()?;
    let bar = ProgressBar::new(cluster.nodes.len() as u64).with_style(progress_style());
    bar.tick();
    directory::write_cluster(
        &arguments.cluster_dir,
        &cluster,
        WriteOptions {
            history: &history,
            passphrase: passphrase.as_ref(),
            is_split: arguments.split_existing_keys,
            protection: if arguments.insecure_keys { Protection::Insecure } else { Protection::Pbkdf2 },
            progress: &mut |done, _| {
                bar.set_position(done as u64);
                // The callback's result says whether to continue writing.
                !stopped.load(Ordering::Relaxed)
            },
        },
    )?;
    bar.finish_and_clear();
    print_result(&arguments, &cluster, &keystores)?;
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn randomness() -> impl FnMut(&mut [u8]) {
    |bytes: &mut [u8]| getrandom::fill(bytes).expect("the operating system has randomness")
}

fn progress_style() -> ProgressStyle {
    ProgressStyle::with_template("writing nodes {bar:40} {pos}/{len}").unwrap_or(ProgressStyle::default_bar())
}

/// Returns the custom testnet if the flags describe one, and otherwise the built-in network called `name`.
pub(super) fn network(name: &str, testnet: &Testnet) -> anyhow::Result<Network> {
    let network = testnet.network().or_else(|| Network::from_name(name)).with_context(|| {
        let runnable = cluster::network::KNOWN.into_iter().filter(|network| network.can_be_run());
        let known: Vec<_> = runnable.map(|network| network.name.to_string()).collect();
        format!(
            "--network: {name:?} is not one of {}; for a custom network, use --testnet-fork-version",
            known.join(", ")
        )
    })?;
    require_runnable(network)
}

/// Refuses a network if its block size limits differ from those compiled into Phalanx. Phalanx cannot run validators there, so nobody
/// should pay deposits for such a cluster.
pub(super) fn require_runnable(network: Network) -> anyhow::Result<Network> {
    if !network.can_be_run() {
        bail!("Phalanx does not support {} yet: the network uses different block size limits", network.name);
    }
    Ok(network)
}

/// Returns the validators' secret keys. When existing keys are split, also returns the paths of their keystores, and their passphrase if
/// some needed it.
fn validator_secrets(
    arguments: &CreateCluster,
) -> anyhow::Result<(Secrets, Vec<PathBuf>, Option<Passphrase>)> {
    refuse_lone_flags(arguments)?;
    if !arguments.split_existing_keys {
        return Ok((Secrets::New(arguments.num_validators.unwrap_or(1)), Vec::new(), None));
    }
    let Some(directory) = &arguments.split_keys_dir else {
        bail!("--split-existing-keys needs --split-keys-dir")
    };
    split::require_history(&arguments.signing_history, arguments.no_signing_history)?;

    let passphrase = match &arguments.split_keys_password_file {
        Some(file) => Some(Passphrase::read(file)?),
        None => {
            passphrase::for_keystores(directory, arguments.keystores.validator_keys_password_file.as_deref())?
        }
    };
    let keys = split::load(directory, passphrase.as_ref(), arguments.no_signing_history)?;
    let (keys, files) = keys.into_iter().map(|loaded| (loaded.secret, loaded.path)).unzip();

    let is_needed = KeystoreDirectory::read(directory, None)?.0.own_passwords().1 > 0;
    Ok((Secrets::Existing(keys), files, passphrase.filter(|_| is_needed)))
}

/// Returns the passphrase for the new keystores. Every operator gets it, so it must not open the full keys.
fn passphrase_of_shares(
    arguments: &CreateCluster,
    of_full_keys: Option<&Passphrase>,
) -> anyhow::Result<Option<Passphrase>> {
    if of_full_keys.is_some()
        && arguments.split_keys_password_file.is_none()
        && !arguments.keystores.ask_passphrase
    {
        terminal::warning(
            "the passphrase only opened the existing keys, and each key share gets its own password file. To encrypt the key shares, \
             pass the passphrase of the existing keys with --split-keys-password-file, and another with --validator-keys-password-file",
        );
        return Ok(None);
    }

    let Some(new) = arguments.keystores.passphrase()? else { return Ok(None) };
    let mut known = Vec::from_iter(of_full_keys.cloned());
    if let Some(directory) = &arguments.split_keys_dir {
        let (full_keys, _) = KeystoreDirectory::read(directory, None)?;
        known.extend(full_keys.with_passwords().filter_map(|keystore| keystore.ok()?.1));
    }

    if known.iter().any(|known| known.is_same(&new)) {
        bail!(
            Explanation::new(
                "the passphrase for the key shares also opens your full keys, and every operator would get it"
            )
            .help("Choose another passphrase")
        );
    }
    Ok(Some(new))
}

/// Refuses flags that would have no effect. Some flags work only with `--split-existing-keys`, and others only without it.
fn refuse_lone_flags(arguments: &CreateCluster) -> anyhow::Result<()> {
    let splits = arguments.split_existing_keys;
    for (flag, is_given) in [
        ("--split-keys-dir", arguments.split_keys_dir.is_some()),
        ("--split-keys-password-file", arguments.split_keys_password_file.is_some()),
        ("--signing-history", !arguments.signing_history.is_empty()),
    ] {
        if is_given && !splits {
            bail!(
                Explanation::new(format!("{flag} only applies to existing keys"))
                    .help("add --split-existing-keys, or remove the flag")
            );
        }
    }
    if splits && arguments.num_validators.is_some() {
        bail!(
            Explanation::new("--num-validators only applies to new keys")
                .help("remove the flag. All keys in --split-keys-dir will be split")
        );
    }
    if splits && !arguments.deposit_amounts.is_empty() {
        bail!(
            Explanation::new("--deposit-amounts only applies to new keys")
                .help("remove the flag. Existing validators are already funded")
        );
    }
    Ok(())
}

fn options(arguments: &CreateCluster, network: Network) -> anyhow::Result<Options> {
    let endpoints = arguments.p2p_addresses.iter();
    Ok(Options {
        name: arguments.name.clone(),
        nodes: arguments.nodes,
        threshold: arguments.threshold,
        fee_recipients: arguments.fee_recipient_addresses.clone(),
        withdrawals: arguments.withdrawal_addresses.clone(),
        network,
        deposit_amounts: arguments.deposit_amounts.iter().map(|amount| amount.0).collect(),
        gas_limit: arguments.target_gas_limit.0,
        compounding: arguments.compounding,
        consensus_protocol: String::new(),
        timestamp: now()?,
        endpoints: endpoints.map(|address| Endpoint { ip: *address.ip(), tcp: address.port() }).collect(),
    })
}

/// Returns the current time in Unix seconds.
pub(super) fn now() -> anyhow::Result<u64> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).context("the system clock is set before 1970")?;
    Ok(now.as_secs())
}

/// Returns the signing history with which every new node starts. For existing keys, the history comes from `--signing-history`. For new
/// keys, the history is empty.
///
/// An imported history must be complete, because no safety margin is added to it. So the operator must stop the old validator client before
/// exporting the history.
fn initial_history(arguments: &CreateCluster, cluster: &cluster::NewCluster) -> anyhow::Result<Interchange> {
    let files = &arguments.signing_history;
    if files.is_empty() {
        return Ok(directory::empty_history());
    }
    let mut history = split::read_history(files)?;
    // The history must belong to the cluster's network. If we do not know the network's genesis validators root, use the one that the
    // history states.
    let history_root = history.metadata.genesis_validators_root;
    let expected = cluster.network.genesis_validators_root().unwrap_or(history_root);
    // A zero root means that the history names no network.
    if history_root.is_zero() {
        history.metadata.genesis_validators_root = expected;
    }
    let owner = Owner {
        genesis_validators_root: expected,
        lock_hash: cluster.lock.lock_hash,
        validators: cluster.lock.validators.iter().map(|validator| validator.group_key).collect(),
    };
    let checked = ledger_setup::check_import(&owner, &history);
    let checked = checked.with_context(|| {
        format!("no node on {} can start with {}", cluster.network.name, histories::names(files))
    })?;
    histories::warn_of(&checked.conflicts);
    history.drop_empty();
    terminal::warn(split::examine_history(&history, cluster));
    // A missing signing history could get a validator slashed. So if a validator has no history, the operator must confirm that it has
    // never signed.
    let keys_with_history = history.keys();
    let without_history: Vec<_> =
        owner.validators.into_iter().filter(|key| !keys_with_history.contains(&key.0)).collect();
    histories::confirm_never_signed(&without_history, arguments.others_never_signed)?;
    history.add_never_signed(without_history.into_iter().map(|key| key.0));
    Ok(history)
}

fn print_result(
    arguments: &CreateCluster,
    cluster: &cluster::NewCluster,
    keystores: &[PathBuf],
) -> anyhow::Result<()> {
    let definition = &cluster.lock.definition;
    let nodes = cluster.nodes.len();
    let threshold = definition.threshold;
    let mut lines = vec![
        format!("Created cluster {} in {}", cluster.lock.lock_hash, arguments.cluster_dir.display()),
        format!("  {nodes} nodes, {threshold} needed to sign"),
        format!("  {}.", diagnosis::tolerance::tolerance_of(definition)),
    ];
    let all_have_same_addresses =
        arguments.fee_recipient_addresses.len() == 1 && arguments.withdrawal_addresses.len() == 1;
    for (position, validator) in cluster.lock.validators.iter().enumerate() {
        lines.push(format!("  validator {}", validator.group_key));
        if !all_have_same_addresses && let Some(addresses) = definition.addresses_of(position) {
            let withdrawal_and_fee_addresses = paid(addresses);
            lines.push(format!("    {withdrawal_and_fee_addresses}"));
        }
        if let Some(path) = keystores.get(position) {
            lines.push(terminal::one_line(&format!("    from {}", path.display())));
        }
    }
    lines.push(recipients(definition));
    let advice_to_move = "Move each node directory to its own machine and delete it here. Together they contain the full validator keys.";
    lines.push(advice_to_move.to_owned());
    // If existing keys were split, warn the user never to run the original keys again. If the keys are new, warn the user not to deposit
    // yet.
    let final_advice =
        if arguments.split_existing_keys { split::AFTERWARDS.to_owned() } else { not_yet(definition) };
    lines.push(final_advice);
    terminal::say(&lines.join("\n"))
}
