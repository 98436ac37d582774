//! `phalanx run`: runs a node, and restarts the program when the node requests it.

mod greeting;

use std::net::{IpAddr, SocketAddr};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail};
use tokio_util::sync::CancellationToken;
use url::Url;

pub(crate) use self::greeting::CONFINED;
use self::greeting::Greeting;
use crate::arguments::{Command, LogColor, P2P_PORT, Run, Secret};
use crate::command::cluster_files::require_signed;
use crate::command::version;
use crate::environment::{runtime, start_log};
use crate::errors::wrong_usage;
use crate::settings::Settings;
use crate::signals::{self, StopSignals};
use crate::{passphrase, terminal};

/// The environment variable that lets a restarted process skip verifying the operators' wallet signatures. It holds the hash of the cluster
/// lock that was already verified. Verification may need the execution node, which may be offline during the restart.
const VERIFIED_LOCK: &str = "PHALANX_JUDGED_LOCK";

/// The environment variable that makes a process ignore `--trust-ledger` when it restarts after a clock jump. That flag only vouched for
/// the slashing protection database as it was at the original startup. A clock jump may mean that the machine and its disk were reset to an
/// earlier snapshot.
const CLOCK_JUMPED: &str = "_PHALANX_CLOCK_JUMPED";

/// Runs a node until it is stopped.
pub(crate) fn run(arguments: Run, settings: &mut Settings) -> anyhow::Result<ExitCode> {
    // Read now: an update may replace the file while the node runs.
    let program = std::env::current_exe().context("cannot locate the Phalanx executable")?;
    let log_counters = start_log(&arguments.log)?;
    version::log();
    for warning in settings.warnings.drain(..) {
        tracing::warn!(topic = "cmd", "{}", terminal::one_line(&warning));
    }
    let config = config(&arguments, log_counters)?;
    let runtime = runtime()?;
    let verified = runtime.block_on(verify_wallets(&arguments))?;
    let ignored_settings = settings.mistakes.clone();
    let config = node::Config { wallets_verified: verified.is_some(), ignored_settings, ..config };
    let shutdown = CancellationToken::new();
    let confined = Greeting::program(settings, &arguments, &config)?;
    let ended = runtime.block_on(async {
        tokio::spawn(StopSignals::listen()?.cancel(shutdown.clone()));
        // Not earlier: a second process with mistaken flags must not speak for the node that runs.
        node::run(config, confined, shutdown, Box::new(|| settings.save())).await.map_err(anyhow::Error::from)
    });
    runtime.shutdown_timeout(Duration::from_secs(2));
    if let Err(error) = &ended
        && let Some(node::Error::RestartNeeded { reason }) = error.downcast_ref()
    {
        if signals::is_stop_requested() {
            return Ok(ExitCode::SUCCESS);
        }
        match reason {
            node::RestartReason::NextLock => {
                tracing::info!(topic = "cmd", "Restarting with the new cluster lock")
            }
            node::RestartReason::Confinement => tracing::info!(topic = "cmd", why = %reason, "Restarting"),
            _ => tracing::warn!(topic = "cmd", why = %reason, "Restarting"),
        }
        return Err(restart(program, Some(*reason), verified));
    }
    ended.map(|()| ExitCode::SUCCESS)
}

/// The entry point of the sandboxed child process that [`run`] spawns. Enters the sandbox before any network access, and then runs the
/// node.
pub(crate) fn confined() -> anyhow::Result<()> {
    let (child, greeting): (_, Greeting) =
        node::Child::begin().context("this command is for internal use by a running node")?;
    let mut settings = Settings::new();
    settings.command = greeting.command;
    let parsed = settings.parse(greeting.words)?;
    let mut arguments = match parsed.command {
        Command::Run(run) => *run,
        Command::Up(up) => up.run,
        _ => bail!("the key process requested a command other than `run` or `up`"),
    };
    if parsed.use_proxy {
        https::proxy::enable().map_err(anyhow::Error::msg)?;
    }
    let config = config_without_passphrase(&arguments, Default::default())?;
    let secrets: Vec<PathBuf> = greeting.secrets.into_iter().map(Into::into).collect();
    let keeper = child.confine(&config, &secrets).map_err(node::Error::Confinement)?;
    if greeting.is_at_terminal && matches!(arguments.log.log_color, LogColor::Auto) {
        arguments.log.log_color = LogColor::Force;
    }
    let Greeting { wallets_verified, trusts_ledger, ignored_settings, .. } = greeting;
    let config = node::Config {
        wallets_verified,
        trusts_ledger,
        ignored_settings,
        log_counters: start_log(&arguments.log)?,
        ..config
    };
    telemetry::panics::end_the_process();
    let runtime = runtime()?;
    let ended = runtime.block_on(node::run_confined(config, keeper));
    runtime.shutdown_timeout(Duration::from_secs(2));
    Ok(ended?)
}

/// Replaces this process with a new run of the same command, which continues where this one left off. Returns only on failure.
pub(super) fn start_again(program: PathBuf) -> anyhow::Error {
    restart(program, None, None)
}

/// Restarts the node by replacing this process with a new run of the same command. Returns only on failure, in which case a supervisor has
/// to restart the node.
///
/// `verified` is the hash of a cluster lock whose operator wallet signatures have already been checked. The new run skips that check for
/// the same lock.
fn restart(
    program: PathBuf,
    reason: Option<node::RestartReason>,
    verified: Option<eth::Root>,
) -> anyhow::Error {
    let error = replace_process(&program, &program, reason, verified);
    if !cfg!(target_os = "linux") {
        return error;
    }
    // An upgrade may have removed the program's file. The kernel still has the program that runs.
    tracing::warn!(topic = "cmd", error = %crate::errors::in_full(&error), "Restarting with the same Phalanx version");
    replace_process(Path::new("/proc/self/exe"), &program, reason, verified)
}

/// Restarts Phalanx by replacing this process with the program in `file`. Keeps the command-line arguments, and uses `name` as `argv[0]`.
/// Returns only on failure.
///
/// The new process is told if the `reason` for the restart is a clock jump. It also gets `verified`, the hash of a cluster lock in which
/// the operators' Ethereum wallet signatures have already been verified, so that it can skip that check.
fn replace_process(
    file: &Path,
    name: &Path,
    reason: Option<node::RestartReason>,
    verified: Option<eth::Root>,
) -> anyhow::Error {
    let mut command = std::process::Command::new(file);
    command.arg0(name).args(std::env::args_os().skip(1));
    if reason == Some(node::RestartReason::Clock) {
        command.env(CLOCK_JUMPED, "1");
    }
    if let Err(error) = passphrase::hand_on(&mut command) {
        return error;
    }
    if let Some(lock_hash) = verified {
        command.env(VERIFIED_LOCK, lock_hash.to_string());
    }
    telemetry::logging::flush();
    signals::hand_on();
    anyhow::Error::new(command.exec()).context("failed to restart Phalanx; start it again manually")
}

/// Verifies the wallet signatures on the cluster definition in the cluster lock, and returns the lock's hash. Returns `None` without
/// verifying if `--no-verify` is set.
///
/// This separate check exists for signatures that need extra input: an execution node for smart-contract wallets, or a custom network's
/// chain ID. If neither is configured, this returns `None`, and the node verifies the signatures itself at startup.
pub(super) async fn verify_wallets(arguments: &Run) -> anyhow::Result<Option<eth::Root>> {
    let wallets = &arguments.wallets;
    let has_means = wallets.execution_client_rpc_endpoint.is_some() || wallets.testnet.network().is_some();
    if arguments.no_verify || !has_means {
        return Ok(None);
    }
    let lock = arguments.node.lock()?;
    if std::env::var(VERIFIED_LOCK).ok() != Some(lock.lock_hash.to_string()) {
        require_signed(&lock.definition, wallets).await?;
    }
    Ok(Some(lock.lock_hash))
}

pub(super) fn config(
    arguments: &Run,
    log_counters: telemetry::logging::Counters,
) -> anyhow::Result<node::Config> {
    let config = config_without_passphrase(arguments, log_counters)?;
    Ok(node::Config { validator_keys_passphrase: arguments.signing.passphrase()?, ..config })
}

/// Builds a node's configuration without loading the keystore passphrase, so it also works before the keystores exist. It reads no files,
/// so every error indicates a wrong setting.
pub(super) fn config_without_passphrase(
    arguments: &Run,
    log_counters: telemetry::logging::Counters,
) -> anyhow::Result<node::Config> {
    from_flags(arguments, log_counters).map_err(|error| wrong_usage(crate::errors::explain(&error)))
}

fn from_flags(arguments: &Run, log_counters: telemetry::logging::Counters) -> anyhow::Result<node::Config> {
    check_nickname(&arguments.nickname)?;
    let beacon_nodes = arguments.beacon_nodes()?;
    let lacks_tls = |signer: &signer::RemoteSignerConfig| {
        signer.url.scheme() == "http"
            && (signer.certificate_authority.is_some() || signer.client_certificate.is_some())
    };
    let remote_signers = arguments.signing.remote_signers();
    anyhow::ensure!(
        !remote_signers.iter().any(lacks_tls),
        "--web3signer-url: certificates require an https:// URL"
    );
    let Run { node, beacon, signing, validator_api, .. } = arguments;
    let ip = arguments.p2p_external_ip;
    let host = arguments.p2p_external_hostname.clone();
    Ok(node::Config {
        private_key_file: node.private_key_file.clone(),
        data: node.data(),
        overrides_file: node.overrides(),
        beacon_node_endpoints: beacon_nodes.main,
        fallback_beacon_node_endpoints: beacon_nodes.fallbacks,
        spare_beacon_node_endpoints: beacon_nodes.spares,
        beacon_node_quorum: beacon_nodes.quorum,
        two_client_rule: beacon_nodes.two_clients,
        beacon_node_clients: beacon_nodes.clients,
        beacon_node_headers: Secret::all(beacon.beacon_node_headers.clone()),
        beacon_node_timeout: beacon.beacon_node_timeout,
        beacon_node_submit_timeout: beacon.beacon_node_submit_timeout,
        validator_keys_dir: signing.validator_keys_dir.clone(),
        validator_keys_passphrase: None,
        remote_signers,
        doppelganger_epochs: arguments.doppelganger_epochs,
        validator_api_address: validator_api.address(),
        validator_api_tls: validator_api.tls(),
        proposer_config_file: arguments.proposer_config_file.clone(),
        full_blocks: arguments.full_blocks,
        monitoring_address: arguments.monitoring_address,
        local_hosts_only: arguments.local_hosts_only,
        alerts: arguments.alerts.config()?,
        p2p_external: external_addresses(&arguments.p2p_tcp_address, ip, host),
        p2p_tcp_addresses: arguments.p2p_tcp_address.clone(),
        p2p_port_mapping: arguments.p2p_port_mapping,
        p2p_udp_addresses: arguments.p2p_udp_address.clone(),
        p2p_relays: Secret::all(arguments.p2p_relays.clone()),
        p2p_peers: arguments.p2p_peers.clone(),
        builder_api: arguments.builder_api,
        builder_boost_factor: arguments.builder_boost_factor,
        own_builders: own_builders(Secret::all(arguments.builder_urls.clone()))?,
        builder_min_bid: arguments.builder_min_bid.0,
        graffiti: arguments.graffiti.clone(),
        record_minutes: arguments.record_minutes,
        optional_requests: arguments.optional_requests,
        pq_upload_mbit: arguments.pq_upload_mbit,
        nickname: arguments.nickname.clone(),
        fleet_cluster: crate::fleet::Fleet::around(&arguments.node.data_dir).map(|(_, name)| name),
        peer_names: arguments.peer_names.clone(),
        is_after_charon: arguments.after_charon,
        trusts_ledger: arguments.trust_ledger && std::env::var_os(CLOCK_JUMPED).is_none(),
        confines: arguments.confine,
        requires_confinement: arguments.require_confinement,
        wallets_verified: false,
        no_verify: arguments.no_verify,
        version: version::VERSION.to_owned(),
        git_hash: version::COMMIT.to_owned(),
        switch_keymanager: switch_keymanager(arguments),
        execution_node: arguments.wallets.execution_client_rpc_endpoint.clone().map(|url| url.0),
        log_counters,
        ignored_settings: Vec::new(),
    })
}

/// Returns the keymanager API given with `--switch-keymanager-address`, if any. The API belongs to a validator client or remote signer. The
/// node imports missing keystores into it, for example after a resharing.
///
/// The import runs unattended. So this function warns now, at startup, if the address is unencrypted or the token file is unreadable.
fn switch_keymanager(arguments: &Run) -> Option<node::SwitchKeyManager> {
    let Secret(address) = arguments.switch_keymanager_address.clone()?;
    let token_file = arguments.switch_keymanager_token_file.clone();
    if (setup::keymanager::KeyManager { address: address.clone(), token: None }).is_unencrypted() {
        tracing::warn!(
            topic = "cmd",
            help = "use an https:// address",
            "New keystores and their passwords will be sent to --switch-keymanager-address unencrypted"
        );
    }
    // A client writes its token at its first start, which may come after the node's.
    if let Some((path, Err(error))) =
        token_file.as_ref().map(|path| (path.display(), std::fs::File::open(path)))
    {
        tracing::warn!(topic = "cmd", %path, %error, "Cannot read --switch-keymanager-token-file, so keystores cannot be imported yet");
    }
    Some(node::SwitchKeyManager { address, token_file })
}

/// Validates `--builder-urls`, and rejects lists and URLs that are too long for a builder request.
fn own_builders(urls: Vec<Url>) -> anyhow::Result<Vec<cluster::builders::Builder>> {
    let most = cluster::builders::BUILDERS_MAX;
    anyhow::ensure!(
        urls.len() <= most,
        "--builder-urls lists {} builders, but the maximum is {most}",
        urls.len()
    );
    let longest = eth::BUILDER_URL_MAX;
    anyhow::ensure!(
        urls.iter().all(|url| url.as_str().len() <= longest),
        "--builder-urls: a URL can be at most {longest} bytes long"
    );
    let builder =
        |url| store::builders::from_url(url).map_err(|why| anyhow::anyhow!("--builder-urls: {why}"));
    urls.iter().map(builder).collect()
}

/// Validates the nickname, which is restricted because peers show it in their logs.
pub(crate) fn check_nickname(nickname: &str) -> anyhow::Result<()> {
    if nickname.chars().count() > 32 {
        bail!("--nickname: {nickname:?} is longer than 32 characters");
    }
    Ok(())
}

/// Returns the configured external addresses. Those without a port get the node's listening port.
pub(crate) fn external_addresses(
    listen: &[SocketAddr],
    ip: Option<IpAddr>,
    host: Option<String>,
) -> Vec<String> {
    let port = listen.first().map_or(P2P_PORT, SocketAddr::port);
    let with_port = |host: String| match host.trim_matches(['[', ']']).parse() {
        Ok(ip) => SocketAddr::new(ip, port).to_string(),
        Err(_) if host.contains([':', '/']) => host,
        Err(_) => format!("{host}:{port}"),
    };
    let ip = ip.map(|ip| SocketAddr::new(ip, port).to_string());
    ip.into_iter().chain(host.map(with_port)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::Arguments;

    fn configured(flags: &[&str]) -> Option<node::Config> {
        let needed = ["phalanx", "run", "--beacon-node-endpoints=http://127.0.0.1:5052"];
        let words = needed.iter().chain(flags).map(Into::into).collect();
        let Ok(Arguments { command: Command::Run(run), .. }) = Settings::new().resolve(words) else {
            return None;
        };
        Some(config(&run, telemetry::logging::Counters::default()).expect("sound"))
    }

    fn boost(flags: &[&str]) -> Option<Option<u64>> {
        configured(flags).map(|config| config.builder_boost_factor)
    }

    #[test]
    fn a_host_without_a_port_gets_that_of_the_listener() {
        for (host, meant) in [
            ("a.example", "a.example:3610"),
            ("::1", "[::1]:3610"),
            ("[::1]", "[::1]:3610"),
            ("[::1]:7", "[::1]:7"),
        ] {
            assert_eq!(external_addresses(&[], None, Some(host.to_owned())), [meant]);
        }
    }

    #[test]
    fn only_remote_signers_behind_tls_take_the_certificates() {
        let with_authority = |urls: &[&str]| {
            let flags: Vec<_> = urls.iter().flat_map(|url| ["--web3signer-url", url]).collect();
            let config =
                configured(&[&flags[..], &["--web3signer-ca-file=ca.pem"]].concat()).expect("valid flags");
            config
                .remote_signers
                .iter()
                .map(|signer| signer.certificate_authority.is_some())
                .collect::<Vec<_>>()
        };
        assert_eq!(with_authority(&["http://127.0.0.1:9000", "https://signer:9000"]), [false, true]);
    }

    #[test]
    fn blocks_are_blinded_unless_the_operator_requests_full_ones() {
        let is_full = |flags: &[&str]| configured(flags).expect("valid flags").full_blocks;
        assert_eq!(
            [is_full(&[]), is_full(&["--full-blocks"]), is_full(&["--full-blocks=false"])],
            [false, true, false]
        );
    }

    #[test]
    fn the_boost_factor_is_left_to_the_fork_unless_one_is_given() {
        assert_eq!(boost(&["--builder-api"]), Some(None));
        assert_eq!(boost(&["--builder-api", "--builder-boost-factor=90"]), Some(Some(90)));
        assert_eq!(boost(&["--builder-boost-factor=90"]), Some(Some(90)), "the node may follow its peers");
        assert_eq!(boost(&["--builder-api", "--builder-boost-factor=-1"]), None);
    }

    #[test]
    fn only_few_builders_can_be_named() {
        let urls = |urls: &[&str]| own_builders(urls.iter().map(|url| url.parse().expect("a URL")).collect());
        let config = configured(&["--builder-api", "--builder-urls=https://a.example,http://b:18550"]);
        assert_eq!(config.expect("valid flags").own_builders.len(), 2);
        assert!(configured(&["--builder-urls=https://a.example"]).is_some(), "the node may follow its peers");
        assert!(urls(&["https://a.example"; cluster::builders::BUILDERS_MAX]).is_ok());
        assert!(urls(&["https://a.example"; cluster::builders::BUILDERS_MAX + 1]).is_err());
    }
}
