//! Sets up a new node: runs the checks that need no other operator, agrees on the cluster definition, and runs the key ceremony.

use std::collections::BTreeSet;
use std::fs::File;
use std::net::TcpListener;
use std::path::Path;

use anyhow::Context;
use cluster::NodeKey;
use custody::Passphrase;
use dkg::{Plan, Stage};
use net::peers::ListenError;
use net::{PeerAddress, RelaySource};
use setup::ceremony::{self, Progress};
use setup::joining::{AgreedDefinition, BeaconNodes, Connection, Invitee};
use tokio_util::sync::CancellationToken;

use super::machine::Machine;
use super::person::Person;
use super::place::Place;
use super::role::{Part, Role};
use super::{configuration, text};
use crate::arguments::{CeremonyFlags, CharonVersion, KeymanagerFlags, PeerFlags, Run, Secret, Up};
use crate::command::ceremony::{options, take_part_until};
use crate::command::run::external_addresses;
use crate::environment::runtime;
use crate::signals::StopSignals;
use crate::{passphrase, terminal};

/// The result of the pre-setup checks: everything a node needs to connect to the other operators and run the ceremony.
pub(super) struct Prepared {
    pub(super) connection: Connection,
    pub(super) machine: Machine,
    pub(super) passphrase: Option<Passphrase>,
    /// A lock on the data directory that keeps a second process out.
    _claim: Option<File>,
}

/// Prepares `phalanx up` to set up a cluster. Returns this operator's role (creating the cluster or joining it), and the local settings
/// that the setup needs. First checks the data directory, ports and beacon nodes, so that the other operators do not go through a key
/// ceremony for a node that cannot start.
///
/// `network` is the network that a joining operator specified, if any.
pub(super) fn prepare(
    arguments: &Up,
    place: &Place,
    network: Option<String>,
) -> anyhow::Result<(Part, Prepared)> {
    let run = &arguments.run;
    let claim = place.claim()?;
    place.require_usable(&named_files(arguments))?;
    require_free_ports(run)?;
    let beacon_nodes =
        runtime()?.block_on(terminal::waiting_for_chain(BeaconNodes::query(&run.beacon.endpoints())))?;
    for warning in &beacon_nodes.warnings {
        eprintln!("WARNING: {}", terminal::one_line(warning));
    }
    let connection = Connection {
        listen: run.p2p_tcp_address.clone(),
        external: external_addresses(
            &run.p2p_tcp_address,
            run.p2p_external_ip,
            run.p2p_external_hostname.clone(),
        ),
        public_ip: beacon_nodes.public_ip,
        mapping: net::Mapping::None,
        later_mapping: None,
        relays: Secret::all(run.p2p_relays.clone()),
        nickname: run.nickname.clone(),
    };
    let passphrase = passphrase::for_new_keystores(
        run.signing.validator_keys_password_file.as_deref(),
        arguments.ask_passphrase,
    )?;
    let drop_journal = |invitee: &Invitee| {
        let agreed = (invitee.agreement(&connection)?, invitee.key().clone());
        Ok(ceremony::drop_journal_without_keys(&ceremony_options(
            arguments,
            place,
            agreed,
            passphrase.clone(),
        )?)?)
    };
    let machine = Machine { beacon_nodes, network, has_insecure_keys: arguments.insecure_keys };
    let part = Part::take(arguments, place, &machine, &drop_journal)?;
    let _claim = if claim.is_some() { claim } else { place.claim()? };
    Ok((part, Prepared { connection, machine, passphrase, _claim }))
}

/// Returns the operator-supplied files that this command reads or writes. They are allowed in the otherwise empty data directory, because a
/// container may have no other place to store them.
fn named_files(arguments: &Up) -> Vec<&Path> {
    let Up { invitation, seat: invitation_file, cluster, run, .. } = arguments;
    let flags = [
        invitation_file.as_deref(),
        cluster.seats.as_deref(),
        run.log.log_output_path.as_deref(),
        run.signing.validator_keys_password_file.as_deref(),
    ];
    let others =
        invitation.iter().map(|given| given.0.as_str()).chain(["/dev/stdin", "/dev/stdout", "/dev/stderr"]);
    flags.into_iter().flatten().chain(others.map(Path::new)).collect()
}

/// Checks that all of the node's ports can be bound at once, including those that are only needed after setup.
fn require_free_ports(run: &Run) -> Result<(), ListenError> {
    let mut ports: Vec<_> =
        run.p2p_tcp_address.iter().map(|address| ("peers", "--p2p-tcp-address", *address)).collect();
    ports.push(("monitoring", "--monitoring-address", run.monitoring_address));
    if let Some(address) = run.validator_api.address() {
        ports.push(("the validator API", "--validator-api-address", address));
    }
    let mut held = Vec::new();
    for (what, flag, address) in ports {
        let bound = TcpListener::bind(address).map_err(|cause| ListenError { what, flag, address, cause })?;
        // A socket of IPv6 takes the port of IPv4 too, which the node's socket for peers does not.
        if address.is_ipv4() && run.p2p_tcp_address.iter().all(|peers| peers.is_ipv4()) {
            held.push(bound);
        }
    }
    Ok(())
}

/// Agrees on a cluster definition with the other operators, then runs the key ceremony with them.
pub(super) fn make_keys(
    arguments: &Up,
    place: &Place,
    mut role: Role,
    prepared: Prepared,
) -> anyhow::Result<()> {
    let Prepared { connection, machine, passphrase, _claim } = prepared;
    let runtime = runtime()?;
    let agreed = runtime.block_on(async {
        let stop = CancellationToken::new();
        tokio::spawn(StopSignals::listen()?.cancel(stop.clone()));
        let mut person = Person::new(arguments, place, &role, machine);
        anyhow::Ok(match &mut role {
            Role::Creator(creator) => {
                (creator.agree(&connection, &mut person, stop).await?, creator.key().clone())
            }
            Role::Invitee(invitee) => {
                (invitee.agree(&connection, &mut person, stop).await?, invitee.key().clone())
            }
        })
    });
    runtime.shutdown_background();
    let (agreement, key) = agreed?;
    place.write_definition(&agreement.definition)?;
    configuration::write(place, &agreement.peers, &agreement.relays, &arguments.run)?;
    let options = ceremony_options(arguments, place, (agreement, key), passphrase)?;
    let made = take_part_until(options, &no_client(), |_| {}, needs_nothing_more()).map_err(|error| {
        match (error.downcast_ref().and_then(ceremony::end_of_set_up), &mut role) {
            (Some(why), Role::Creator(creator)) => creator.end(why).into(),
            (Some(why), Role::Invitee(invitee)) => invitee.end(why).into(),
            (None, _) => error,
        }
    });
    terminal::say(&text::made(&made?.context("the key ceremony produced no cluster lock")?, place))
}

fn ceremony_options(
    arguments: &Up,
    place: &Place,
    (agreement, key): (AgreedDefinition, NodeKey),
    passphrase: Option<Passphrase>,
) -> anyhow::Result<ceremony::Options> {
    let plan = Plan::new(agreement.definition, agreement.network, key)
        .context("this node cannot take part in the key ceremony")?;
    let options = options_of(arguments, place, plan, agreement.peers, agreement.relays)?;
    Ok(ceremony::Options { invitations: agreement.invitations, passphrase, ..options })
}

/// Builds the ceremony options that are common to creating a cluster and joining an existing one.
pub(super) fn options_of(
    arguments: &Up,
    place: &Place,
    plan: Plan,
    peers: Vec<PeerAddress>,
    relays: Vec<RelaySource>,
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
            p2p_relays: relays.into_iter().map(Secret).collect(),
            p2p_peers: peers,
        },
        keymanager: no_client(),
    };
    options(plan, place.journal(), place.output(), &flags)
}

fn no_client() -> KeymanagerFlags {
    KeymanagerFlags { keymanager_address: None, keymanager_auth_token: None }
}

/// Returns a progress callback that yields true once this node can stop waiting for its peers at the end of the key ceremony. This node
/// must have stored its keys, and every remaining peer must be connected but no longer in this ceremony.
///
/// A node that was offline when its peers finished has missed their final messages, and would otherwise keep waiting for them.
pub(super) fn needs_nothing_more() -> impl FnMut(&Progress) -> bool + Send {
    let mut gone = BTreeSet::new();
    let mut missing = Vec::new();
    move |progress| {
        match progress {
            Progress::Refused { peer, .. } => drop(gone.insert(peer.position())),
            Progress::Waiting { stage: Stage::Done, missing: others } => missing.clone_from(others),
            Progress::Waiting { .. } => gone.clear(),
            _ => {}
        }
        !missing.is_empty() && missing.iter().all(|peer| gone.contains(&peer.position()))
    }
}
