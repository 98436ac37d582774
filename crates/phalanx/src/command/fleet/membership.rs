//! `phalanx fleet add` and `remove`: add a node to a fleet or remove one. A fleet is one operator's nodes in several clusters, managed from
//! one directory.

use std::net::TcpStream;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, ensure};
use error_help::Explanation;
use store::ledger_control::LedgerControl;
use store::{DataDirectory, cluster_files, names};

use crate::environment::runtime;
use crate::fleet::{Fleet, Member, Ports};
use crate::settings::fleet::{forget_unused_addresses, monitoring_address};
use crate::terminal;

const TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn add(fleet_dir: &Path, name: &str) -> anyhow::Result<ExitCode> {
    let fleet = Fleet::open(fleet_dir)?;
    let ports = fleet.admit(name)?;
    let member = fleet.member(name);
    let directory = &member.directory;
    let made = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(directory);
    made.with_context(|| format!("cannot create directory {}", directory.display()))?;
    let next = if directory.join(names::LOCK).exists() {
        format!("If you installed the package, start the node with `systemctl enable --now phalanx@{name}`.")
    } else {
        format!(
            "Join the cluster with `phalanx up --data-dir {}`.",
            terminal::one_line(&directory.display().to_string())
        )
    };

    if directory.join(names::LAST_START).exists() && !may_run(&fleet, &member)? {
        for flag in forget_unused_addresses(&fleet, directory)? {
            let file = directory.join(names::CONFIGURATION);
            terminal::warn(Some(format!(
                "{name} no longer uses its last --{flag}. To keep it, set {flag} in {}",
                file.display()
            )));
        }
    }

    let peers = port_for_peers(&member, ports);
    let monitoring = monitoring_address(directory, Some(ports)).unwrap_or(ports.monitoring());
    terminal::warn(shared_port(&fleet, &member)?);
    terminal::say(&format!(
        "Added {name} with P2P port {peers} and dashboard address {monitoring}.\n{next}"
    ))?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the port on which a node actually listens for peers: its own setting, or else the port assigned by the fleet.
fn port_for_peers(member: &Member, of_fleet: Ports) -> u16 {
    member.own_addresses_for_peers().first().unwrap_or(&of_fleet.peers()).port()
}

/// Returns a warning if `member` has the same P2P port as another of this operator's nodes in `fleet`.
pub(super) fn shared_port(fleet: &Fleet, member: &Member) -> anyhow::Result<Option<String>> {
    let all = fleet.ports()?;
    let port_of = |one: &Member| Some(port_for_peers(one, *all.get(&one.name)?));
    // With the port 0, the system chooses a free one.
    let Some(port) = port_of(member).filter(|port| *port != 0) else { return Ok(None) };
    let members = fleet.members(&[])?;
    let rival = members.iter().find(|other| other.name != member.name && port_of(other) == Some(port));
    Ok(rival.map(|rival| {
        format!(
            "{} also uses port {port}, so only one of the two nodes can start. Change `p2p-tcp-address` in one node's phalanx.toml",
            rival.name
        )
    }))
}

pub(super) fn remove(fleet_dir: &Path, name: &str, yes: bool) -> anyhow::Result<ExitCode> {
    let fleet = Fleet::open(fleet_dir)?;
    let member = fleet.members(&[name.to_owned()])?.pop().context("no such cluster in the fleet")?;
    let name = terminal::one_line(name);
    let disable = format!("`sudo systemctl disable --now phalanx@{name}`");
    ensure!(
        !may_run(&fleet, &member)?,
        Explanation::new(format!("cannot remove {name}: its node is still running"))
            .help(format!("Stop the node first. If you installed the package: {disable}"))
    );
    if !yes && is_still_operator(&member) {
        eprintln!(
            "You are still an operator in {name}. Unless you run this node elsewhere, the cluster will be one node short from now on."
        );
        terminal::confirm(&format!("Remove {name} from the fleet?"), "yes")?;
    }
    let moved_to = fleet.remove(&member)?;
    terminal::say(&format!("Removed {name} from the fleet and released its ports."))?;
    if let Some(place) = moved_to {
        let place = terminal::one_line(&place.display().to_string());
        terminal::say(&format!(
            "Its files were moved to {place}. Delete them once you no longer need the key shares."
        ))?;
    }
    terminal::say(&format!(
        "If you installed the package, run {disable} so that the service does not start again."
    ))?;
    Ok(ExitCode::SUCCESS)
}

/// Returns true if the node may be running, because something listens on its monitoring port or on the control socket of its slashing DB.
///
/// Neither check is enough alone. A node that is waiting for its beacon node has not opened the slashing DB yet, and a node started with
/// other settings may use another port.
fn may_run(fleet: &Fleet, member: &Member) -> anyhow::Result<bool> {
    let address = monitoring_address(&member.directory, fleet.ports()?.get(&member.name).copied());
    if address.is_some_and(|address| TcpStream::connect_timeout(&address, TIMEOUT).is_ok()) {
        return Ok(true);
    }
    let data = DataDirectory::at(&member.directory);
    let ledger = LedgerControl { data, lock_hash: eth::Root::ZERO, clock: None, is_node_stopped: false };
    Ok(runtime()?.block_on(ledger.is_node_running()))
}

fn is_still_operator(member: &Member) -> bool {
    let path = member.directory.join(names::LOCK);
    match cluster_files::load_lock(&path) {
        Ok(lock) => !DataDirectory::at(&member.directory).node_state().has_left(lock.lock_hash),
        Err(_) => path.exists(),
    }
}
