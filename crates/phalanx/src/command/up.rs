//! `phalanx up`: from an invitation to a running node.
//!
//! ```text
//!   setup::joining: all agree ──► setup::ceremony: keys ──► this program again: `phalanx run` with these keys
//!   DATA_DIR-setup/                                       DATA_DIR/
//! ```
//!
//! Where a node is follows from its files alone, so the same command goes on after every stop.

mod configuration;
mod deposits;
mod invitation;
mod person;
mod place;
mod role;
mod text;

use std::path::Path;
use std::process::ExitCode;
use std::sync::atomic::Ordering;

use anyhow::Context;
use cluster::Network;
use dkg::{Plan, Stage};
use setup::ceremony::{self, Progress};
use setup::joining::{self, AgreedDefinition, BeaconNode, Connection};
use tokio_util::sync::CancellationToken;

use self::person::{Consent, Person};
use self::place::Place;
use self::role::{Role, require_same_chain};
use crate::arguments::{CeremonyFlags, CharonVersion, KeymanagerFlags, PeerFlags, Run, Secret, Up};
use crate::command::ceremony::{options, take_part_until};
use crate::command::cluster_files::runtime;
use crate::command::devnet::terminal_log;
use crate::command::run::{self, external_addresses, start_log};
use crate::signals::{self, StopSignals};
use crate::terminal;

/// Sets the node up, unless that is done, and runs it.
pub(crate) fn up(mut arguments: Up) -> anyhow::Result<ExitCode> {
    let place = Place::new(&arguments.data_dir)?;
    configuration::apply(&place, &mut arguments.run)?;
    place.adopt(&mut arguments.run)?;
    if place.is_set_up()? {
        role::warn_of_another_cluster(&arguments);
        deposits::announce(&place, &arguments.run);
        return run::run(arguments.run, &[]);
    }
    arguments.run.beacon_nodes()?;
    let program = std::env::current_exe().context("cannot find this program")?;
    start_log(&terminal_log(&arguments.run.log))?;
    // Until the flag takes the signals, they end the program: also while it waits for an invitation to be pasted.
    let prepared = if place.has_keys()? { None } else { Some(prepare(&arguments, &place)?) };
    let stopped = signals::stop_flag()?;
    if let Some(prepared) = prepared {
        make_keys(&arguments, &place, prepared)?;
    }
    // The ceremony counts as a success if only others still need this node.
    if stopped.load(Ordering::Relaxed) {
        eprintln!("stopped: the same command goes on");
        return Ok(ExitCode::SUCCESS);
    }
    place.finish()?;
    // A new process has none of the ceremony's secrets in its memory.
    Err(run::start_again(program))
}

/// Completes the flags as `phalanx up` would in this directory, unless they are meant for a node that it did not set up. Returns
/// whether the node has yet to join a cluster.
pub(super) fn complete_flags(data_dir: &Path, run: &mut Run) -> anyhow::Result<bool> {
    if place::names_files(run) {
        return Ok(false);
    }
    let place = Place::new(data_dir)?;
    if data_dir == Path::new(".charon") && run.lock_file.exists() && !place.configuration().exists() {
        return Ok(false);
    }
    configuration::apply(&place, run)?;
    place.adopt(run)?;
    Ok(matches!(run.lock_file.try_exists(), Ok(false)) && !place.configuration().exists())
}

/// What a node needs to meet the others.
struct Prepared {
    role: Role,
    connection: Connection,
    beacon_node: BeaconNode,
}

fn prepare(arguments: &Up, place: &Place) -> anyhow::Result<Prepared> {
    let (connection, beacon_node) = runtime()?.block_on(surroundings(arguments));
    Ok(Prepared { role: Role::take(arguments, place, beacon_node)?, connection, beacon_node })
}

/// Agrees with the others on a definition, then makes the keys with them.
fn make_keys(arguments: &Up, place: &Place, prepared: Prepared) -> anyhow::Result<()> {
    let Prepared { mut role, connection, beacon_node } = prepared;
    let runtime = runtime()?;
    let agreed = runtime.block_on(async {
        let stop = CancellationToken::new();
        tokio::spawn(StopSignals::listen()?.cancel(stop.clone()));
        let mut person = Person::new(arguments, place, &role);
        let agreed = match &mut role {
            Role::First(first) => {
                let agreed = first.agree(&connection, &mut person, stop).await;
                if let Some(why) = first.stopped().map(str::to_owned)
                    && let Some(agreement) = first.agreement(&connection)?
                {
                    // Those who have confirmed already wait in the ceremony.
                    let options = ceremony_options(arguments, place, agreement, first.key().clone())?;
                    ceremony::call_off(&options, &why).await?;
                }
                agreed.map(|agreement| (agreement, first.key().clone()))
            }
            Role::Other(other) => {
                let agreed = other.agree(&connection, &mut person, stop).await;
                agreed.map(|agreement| (agreement, other.key().clone()))
            }
        };
        agreed.map_err(anyhow::Error::from)
    });
    runtime.shutdown_background();
    let has_ended = matches!(&role, Role::First(first) if first.stopped().is_some());
    let (agreement, key) = agreed.map_err(|error| match has_ended {
        true => anyhow::Error::msg(format!("{error}. To start over, remove {}", place.setup().display())),
        false => error,
    })?;
    require_same_chain(beacon_node, &agreement.network)?;
    place.write_definition(&agreement.definition)?;
    configuration::write(place, &agreement.peers, &agreement.relays, &arguments.run)?;
    let options = ceremony_options(arguments, place, agreement, key)?;
    let lock =
        take_part_until(options, &no_client(), needs_nothing_more())?.context("a new cluster has a lock")?;
    terminal::say(&text::made(&lock, place))
}

/// How others can reach this node, and what its beacon node tells.
async fn surroundings(arguments: &Up) -> (Connection, BeaconNode) {
    let run = &arguments.run;
    let (ip, host) = (run.p2p_external_ip, run.p2p_external_hostname.clone());
    let beacon_node = match run.beacon_node_endpoints.first() {
        Some(Secret(url)) => joining::look_at(url).await,
        None => BeaconNode::default(),
    };
    if beacon_node.genesis_fork_version.is_none() {
        eprintln!("the beacon node does not answer yet; the node needs it when the keys are made");
    }
    let connection = Connection {
        listen: run.p2p_tcp_address.clone(),
        external: external_addresses(&run.p2p_tcp_address, ip, host),
        public_ip: beacon_node.public_ip,
        relays: Secret::all(run.p2p_relays.clone()),
    };
    (connection, beacon_node)
}

fn ceremony_options(
    arguments: &Up,
    place: &Place,
    agreement: AgreedDefinition,
    key: cluster::NodeKey,
) -> anyhow::Result<ceremony::Options> {
    let run = &arguments.run;
    let flags = CeremonyFlags {
        nickname: run.nickname.clone(),
        charon_version: CharonVersion::V1_11,
        insecure_keys: arguments.insecure_keys,
        journal_file: None,
        finished_lock_file: None,
        peers: PeerFlags {
            p2p_tcp_address: run.p2p_tcp_address.clone(),
            p2p_external_ip: run.p2p_external_ip,
            p2p_external_hostname: run.p2p_external_hostname.clone(),
            p2p_relays: agreement.relays.into_iter().map(Secret).collect(),
            p2p_peers: agreement.peers,
        },
        keymanager: no_client(),
    };
    let network: Network = agreement.network;
    let plan = Plan::new(agreement.definition, network, key)
        .context("this node cannot take part in the ceremony")?;
    let options = options(plan, place.journal(), place.data().to_owned(), &flags)?;
    Ok(ceremony::Options { invitations: agreement.invitations, ..options })
}

fn no_client() -> KeymanagerFlags {
    KeymanagerFlags { keymanager_address: None, keymanager_auth_token: None }
}

/// Whether this node may leave the ceremony: it has its keys, and all others that it does not see have left too. A node that
/// was away at the end would wait for them without end.
fn needs_nothing_more() -> impl FnMut(&Progress) -> bool + Send {
    let (mut gone, mut missing) = (std::collections::BTreeSet::new(), Vec::new());
    move |progress| {
        match progress {
            Progress::Refused { peer, .. } => drop(gone.insert(peer.clone())),
            Progress::Waiting { stage: Stage::Done, missing: others } => missing.clone_from(others),
            Progress::Waiting { .. } => gone.clear(),
            _ => {}
        }
        !missing.is_empty() && missing.iter().all(|peer| gone.contains(peer))
    }
}

impl Consent {
    /// What the operator has confirmed in advance.
    fn of(arguments: &Up) -> Consent {
        match &arguments.accept_terms {
            _ if arguments.seat.is_some() || arguments.terms.seats.is_some() => Consent::OwnMachines,
            Some(hash) => Consent::To(hash.clone()),
            None => Consent::Ask,
        }
    }
}
