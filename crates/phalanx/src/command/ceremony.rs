//! Code shared by the commands that run a key ceremony.

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use cluster::{Lock, Network, OperatorName, utc_time};
use custody::Protection;
use dkg::{Plan, Stage};
use indicatif::{ProgressBar, ProgressStyle};
use setup::ceremony::{self, Options, Progress};
use setup::keymanager::KeyManager;
use store::{cluster_files, names};
use tokio_util::sync::CancellationToken;

use crate::arguments::{CeremonyFlags, CharonVersion, KeymanagerFlags, PeerFlags, Secret, Testnet};
use crate::command::create_cluster::require_runnable;
use crate::command::run::{check_nickname, external_addresses};
use crate::environment::runtime;
use crate::errors::Help;
use crate::signals::StopSignals;

/// Takes part in a ceremony until it is over, and shows its progress. Then calls `complete_directory` with the new lock. Finally imports
/// the keystores into the validator client, if one is given. The import comes last, so that its failure cannot leave the directory
/// incomplete.
pub(crate) fn take_part(
    options: Options,
    keymanager: &KeymanagerFlags,
    complete_directory: impl FnOnce(&Lock),
) -> anyhow::Result<Option<Lock>> {
    take_part_until(options, keymanager, complete_directory, |_| false)
}

/// Takes part in a key ceremony and shows its progress. Returns the new cluster lock, or `None` if the ceremony removes this operator from
/// the cluster.
///
/// The ceremony stops early if `can_leave` returns true for a progress update. That is an error, unless this node had finished and was only
/// waiting for its peers.
///
/// Once there is a lock, calls `complete_directory`, and then imports the keystores into the validator client in `keymanager`, if any.
pub(crate) fn take_part_until(
    options: Options,
    keymanager: &KeymanagerFlags,
    complete_directory: impl FnOnce(&Lock),
    mut can_leave: impl FnMut(&Progress) -> bool + Send,
) -> anyhow::Result<Option<Lock>> {
    let runtime = runtime()?;
    let token = keymanager.keymanager_auth_token.clone().map(|token| token.0.into());
    let manager =
        keymanager.keymanager_address.clone().map(|address| KeyManager { address: address.0, token });
    let keystores = options.output_directory.join(names::KEYSTORES);
    let passphrase = options.passphrase.clone();
    runtime.block_on(async {
        if let Some(manager) = &manager {
            if manager.is_unencrypted() {
                eprintln!(
                    "WARNING: keystores and their passwords will be sent to --keymanager-address unencrypted. Use https"
                );
            }
            manager.keys().await?;
        }
        let stop = CancellationToken::new();
        tokio::spawn(StopSignals::listen()?.cancel(stop.clone()));
        let mut display = ProgressDisplay::new();
        let leave = stop.clone();
        let mut report = |progress| {
            if can_leave(&progress) {
                leave.cancel();
            }
            display.show(progress);
        };
        let done = ceremony::run(options, &mut report, stop).await;
        display.end();
        let lock = done?;
        if let Some(lock) = &lock {
            complete_directory(lock);
        }
        if let Some(manager) = manager
            && lock.is_some()
        {
            manager.import((&keystores, passphrase.as_ref()), |_| true).await.context("the key ceremony is complete, but importing the keystores failed").help(format!("Import {} manually", keystores.display()))?;
        }
        Ok(lock)
    })
}

/// Returns the network with this fork version. Cluster files identify a network only by its fork version.
pub(crate) fn network(version: eth::Version, testnet: &Testnet) -> anyhow::Result<Network> {
    let known =
        if testnet.testnet_fork_version.is_none() { Network::from_fork_version(version) } else { None };
    let network = known.map_or_else(|| testnet.network(), Some).with_context(|| {
        format!(
            "the cluster uses an unknown network (fork version {version}): define it with --testnet-fork-version and the other \
             --testnet flags, using the same values for all operators"
        )
    })?;
    if network.genesis_fork_version != version {
        bail!("--testnet-fork-version is {}, but the cluster uses {version}", network.genesis_fork_version);
    }
    require_runnable(network)
}

/// Returns the path of the journal, the file from which an interrupted key ceremony resumes. This is `--journal-file` if given, and
/// otherwise `usual`.
pub(crate) fn journal(flags: &CeremonyFlags, usual: PathBuf) -> PathBuf {
    flags.journal_file.as_deref().map_or(usual, PathBuf::from)
}

/// Builds the options that all key ceremonies share. Leaves `Options::ledger` (access to the slashing DB) and `Options::fee_files` (fee
/// recipient overrides) unset. The caller sets those if the ceremony changes an existing cluster.
pub(crate) fn options(
    plan: Plan,
    journal_file: PathBuf,
    output_directory: PathBuf,
    flags: &CeremonyFlags,
) -> anyhow::Result<Options> {
    require_safe_keys(flags.insecure_keys, &plan.network)?;
    check_nickname(&flags.nickname)?;
    let PeerFlags { p2p_tcp_address, p2p_external_ip, p2p_external_hostname, p2p_relays, p2p_peers } =
        flags.peers.clone();
    Ok(Options {
        plan,
        journal_file,
        output_directory,
        protection: if flags.insecure_keys { Protection::Insecure } else { Protection::Pbkdf2 },
        passphrase: None,
        charon_version: match flags.charon_version {
            CharonVersion::V1_10 => ceremony::CharonVersion::V1_10,
            CharonVersion::V1_11 => ceremony::CharonVersion::V1_11,
        },
        nickname: flags.nickname.clone(),
        p2p_external: external_addresses(&p2p_tcp_address, p2p_external_ip, p2p_external_hostname),
        p2p_tcp_addresses: p2p_tcp_address,
        p2p_relays: Secret::all(p2p_relays),
        p2p_peers,
        invitations: BTreeMap::new(),
        finished_lock: flags.finished_lock_file.as_deref().map(cluster_files::load_lock).transpose()?,
        ledger: None,
        fee_files: None,
        slots_per_epoch: 32,
        timeout: ceremony::TIMEOUT,
    })
}

/// Rejects weak keystore encryption on networks with real funds.
pub(super) fn require_safe_keys(has_insecure_keys: bool, network: &Network) -> anyhow::Result<()> {
    if has_insecure_keys && network.name == "mainnet" {
        bail!("--insecure-keys is not allowed on mainnet");
    }
    Ok(())
}

/// Displays a ceremony's progress: as one updating line on a terminal, and otherwise as a new line for each change.
pub(super) struct ProgressDisplay {
    bar: Option<ProgressBar>,
}

impl ProgressDisplay {
    pub(super) fn new() -> ProgressDisplay {
        let style = ProgressStyle::with_template("{spinner} {bar:16} {wide_msg}")
            .unwrap_or(ProgressStyle::default_bar());
        let bar =
            if std::io::stderr().is_terminal() { Some(ProgressBar::new(8).with_style(style)) } else { None };
        // A terminal that cannot move its cursor gets no bar, and would show nothing at all.
        let bar = bar.filter(|bar| !bar.is_hidden());
        if let Some(bar) = &bar {
            bar.enable_steady_tick(Duration::from_millis(200));
        }
        ProgressDisplay { bar }
    }

    pub(super) fn show(&mut self, progress: Progress) {
        let mut text = in_words(&progress);
        if matches!(progress, Progress::FeesInDoubt(_) | Progress::GaveUp { .. }) {
            crate::json::add_warning(&text);
            text.insert_str(0, "warning: ");
        }

        match (&self.bar, progress) {
            (Some(bar), Progress::Waiting { stage, .. }) => {
                bar.set_position(stage.step());
                bar.set_message(text);
            }
            (Some(bar), _) => bar.println(text),
            (None, _) => eprintln!("{text}"),
        }
    }

    pub(super) fn end(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

fn in_words(progress: &Progress) -> String {
    let listed =
        |operators: &[OperatorName]| operators.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    match progress {
        Progress::Waiting { stage, missing } if missing.is_empty() => stage.to_string(),
        // After a late restart the node cannot know whether its peers are done or only missing.
        Progress::Waiting { stage: stage @ Stage::Done, missing } => {
            let missing = listed(missing);
            format!("{stage}: no response yet from {missing}. This node has finished, so you can stop it if they have finished too")
        }
        Progress::Waiting { stage, missing } => format!("{stage}: no response yet from {}", listed(missing)),
        Progress::StillWaiting { until } => format!(
            "this node will wait until {}. Ask the missing operators what their nodes are showing. If they have started over, stop \
             this node and restart it with the new invitation or cluster definition",
            utc_time(*until)
        ),
        Progress::Refused { peer, why } => format!("{peer} rejected this node: {why}"),
        Progress::FeesInDoubt(warning) => warning.clone(),
        Progress::LeftEarly => {
            "this node has finished, but others may not have. If another operator is still waiting, run the same command again".to_owned()
        }
        Progress::GaveUp { peer, why, is_finished: true } => {
            format!("{peer} aborted the key ceremony: {why}. Send them this node's cluster lock to use with --finished-lock-file")
        }
        Progress::GaveUp { peer, why, is_finished: false } => format!(
            "{peer} aborted the key ceremony: {why}. This node has already signed and will keep going, because another \
             operator may have the finished cluster lock. If nobody has it, all operators should stop, delete their ceremony journals \
             and start over"
        ),
    }
}

/// Returns the `phalanx run` flags that point to this node's files in the directory `place`. They include the keystores, unless those were
/// imported into a validator client.
pub(super) fn node_flags(place: &Path, keymanager: &KeymanagerFlags) -> String {
    let place = place.display();
    let mut flags =
        format!(" --lock-file {place}/{} --private-key-file {place}/{}", names::LOCK, names::PRIVATE_KEY);
    if keymanager.keymanager_address.is_none() {
        flags.push_str(&format!(" --validator-keys-dir {place}/{}", names::KEYSTORES));
    }
    flags
}

/// Returns ` --validator-keys-password-file FILE`, with a leading space, for a `phalanx run` command line that is printed for the operator.
/// Returns an empty string if `file` is `None`.
pub(super) fn passphrase_flag(file: Option<&Path>) -> String {
    file.map(|file| format!(" --validator-keys-password-file {}", file.display())).unwrap_or_default()
}

/// Returns a note to print after the `phalanx run` flags from [`node_flags`]. It tells the operator to omit `--validator-keys-dir` if
/// another program does the signing. The note is empty if a keymanager address is given, because that flag is then not printed.
pub(super) fn signing_hint(keymanager: &KeymanagerFlags) -> &'static str {
    match keymanager.keymanager_address {
        Some(_) => "",
        None => " (omit --validator-keys-dir if you sign with a validator client or remote signer)",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::Secret;

    #[test]
    fn a_node_that_needs_nothing_more_may_be_stopped() {
        let waiting = |stage| Progress::Waiting {
            stage,
            missing: vec![OperatorName::at(2_u8).peer_name("calm-otter")],
        };
        assert_eq!(
            in_words(&waiting(Stage::Keys)),
            "generating keys: no response yet from operator 2 (calm-otter)"
        );
        assert_eq!(
            in_words(&waiting(Stage::Done)),
            "waiting for all operators to save the result: no response yet from operator 2 (calm-otter). This node has finished, so \
             you can stop it if they have finished too"
        );
    }

    #[test]
    fn the_node_signs_itself_unless_a_validator_client_has_the_keystores() {
        let mut keymanager = KeymanagerFlags { keymanager_address: None, keymanager_auth_token: None };
        let files = " --lock-file node/cluster-lock.json --private-key-file node/charon-enr-private-key";
        let flags = node_flags(Path::new("node"), &keymanager);
        assert_eq!(flags, format!("{files} --validator-keys-dir node/validator_keys"));
        keymanager.keymanager_address = Some(Secret("http://localhost".parse().expect("a URL")));
        assert_eq!(node_flags(Path::new("node"), &keymanager), files);
    }
}
