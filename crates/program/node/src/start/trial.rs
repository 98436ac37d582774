//! A dry run of the node's startup. It takes the same steps as a real start, but contacts no beacon node, writes nothing, and works
//! alongside a running node.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener, UdpSocket};

use net::peers::ListenError;
use reconfiguration::node_state::Phase;
use reconfiguration::start::FirstAction;
use store::chain_file::ChainFile;
use store::cluster_files::Membership;
use store::ledger_setup;
use store::proposer_config::Problem;
use tokio_util::sync::CancellationToken;

use super::{Setup, check_settings};
use crate::changes::switch;
use crate::keeper::keystores::Keystores;
use crate::keeper::proposer_config::check_proposer_config;
use crate::keeper::{begins_after_charon, read_files};
use crate::{Config, Error};

/// Performs a dry run of the node's startup, and returns `Ok` if the node would start.
///
/// A node can start without some of its key shares. If any share would be missing, the returned list has the errors from the keystores that
/// had to be skipped. Otherwise the list is empty.
///
/// # Errors
///
/// The node would not start, for example because a keystore holds a validator's whole key. The errors are the same as for [`crate::run`],
/// except that the dry run ignores a port or ledger that is already in use, and anything that depends on a beacon node's response.
pub async fn check_start(config: &Config) -> Result<Vec<String>, Error> {
    check_settings(config)?;
    let first_action = switch::first_action(config)?;
    if first_action == FirstAction::Refuse {
        return Err(Error::Left);
    }
    if first_action == FirstAction::Switch {
        tracing::warn!(
            topic = "change",
            "The next start will switch to a new cluster lock, whose files were not checked"
        );
        // Half of the files may be the new ones already.
        if config.data.node_state().phase == Phase::Switching {
            return Ok(Vec::new());
        }
    }
    let config = Config {
        validator_api_address: config.validator_api_address.as_ref().map(trial_address),
        monitoring_address: trial_address(&config.monitoring_address),
        p2p_tcp_addresses: config.p2p_tcp_addresses.iter().map(trial_address).collect(),
        ..config.clone()
    };
    let shutdown = CancellationToken::new();
    let _ends_all_parts = shutdown.clone().drop_guard();
    let membership = Membership::load(&config.membership())?;
    let keystores = read_files(&config, &membership.shares(), true)?;
    let Setup { membership, .. } = Setup::prepare(&config, membership, true, &shutdown).await?;

    // A real start takes these steps while it waits for a beacon node, or afterwards.
    let data = &config.data;
    let lock = &membership.lock;
    let known = ChainFile::of(data).known(lock.definition.fork_version)?;
    membership.verify_registrations()?;
    store::brake::read(data)?;
    if !begins_after_charon(&config)? {
        let network = known.map(|known| known.spec.genesis.genesis_validators_root);
        ledger_setup::try_ledger(data, lock, network)?;
    }
    store::replacement_proofs::read(data, lock, &membership.key)?;
    if let Some(Problem { cause, help }) = check_proposer_config(&config) {
        tracing::warn!(topic = "vapi", cause, help, "Proposer config does not match the cluster");
    }
    for address in config.p2p_udp_addresses.iter().map(trial_address) {
        UdpSocket::bind(address).map_err(|cause| ListenError {
            what: "peers",
            flag: "--p2p-udp-address",
            address,
            cause,
        })?;
    }
    Ok(keystores.map(Keystores::try_all).unwrap_or_default())
}

/// Returns the address to bind in a dry run. This is normally `address` with port 0 (any free port), since a running node may be using the
/// configured port.
///
/// If this user cannot bind the address at all, such as a privileged port or another machine's IP, it is returned unchanged. The dry run
/// then fails just as a real start would.
fn trial_address(address: &SocketAddr) -> SocketAddr {
    let any_port = SocketAddr::new(address.ip(), 0);
    let is_privileged = address.port() < 1024;
    match TcpListener::bind(if is_privileged { *address } else { any_port }) {
        Err(error) if error.kind() != ErrorKind::AddrInUse => *address,
        _ => any_port,
    }
}
