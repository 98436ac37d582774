//! The local test cluster of `phalanx rehearsal`: a mock chain, and one simulated machine per operator, each in a subdirectory of a
//! temporary directory.

use std::fs::{self, Permissions};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;

use anyhow::{Context, anyhow, ensure};
use error_help::Explanation;
use mockchain::{BeaconNode, Chain, ChainConfig, Clients};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::machine::{self, Machine};
use crate::environment::runtime;
use crate::errors::Help;

pub(super) const OPERATORS: usize = 4;

/// The withdrawal address and fee recipient of the rehearsal's validator.
pub(super) const OWNER: &str = "0x1111111111111111111111111111111111111111";

const NICKNAMES: [&str; OPERATORS] = ["you", "anna", "ben", "cleo"];

/// The local test cluster of `phalanx rehearsal`: its simulated chain and operators' machines. The fields are dropped in declaration order,
/// so no node writes to the temporary `directory` while it is being deleted.
pub(super) struct Scene {
    /// The operators' machines. The first is the user's.
    pub(super) machines: Vec<Machine>,
    pub(super) chain: Chain,
    pub(super) runtime: Runtime,
    pub(super) directory: TempDir,
}

/// Starts a mock beacon node on `chain` for one operator, and returns its address. Each operator's beacon node claims to run different
/// consensus and execution clients, as the manual recommends for a real cluster.
pub(super) async fn beacon_node(chain: &Chain, operator: usize) -> anyhow::Result<SocketAddr> {
    let node = BeaconNode { clients: Some(Clients::diverse(operator)), ..BeaconNode::default() };
    let port = chain.add_beacon_node(node).await?.url().port();
    Ok(SocketAddr::new(chain.address().ip(), port.context("the beacon node URL has no port")?))
}

impl Scene {
    /// Starts the chain, and creates a cluster with one validator that is awaiting its deposit. The nodes are not started yet.
    pub(super) fn new(config: ChainConfig) -> anyhow::Result<Scene> {
        let directory = tempfile::Builder::new()
            .prefix("phalanx-rehearsal-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir()
            .map_err(|why| {
                anyhow!(
                    Explanation::new(format!("cannot create a temporary directory: {why}"))
                        .help("Set TMPDIR to a different location")
                )
            })?;
        let runtime = runtime()?;
        let chain = runtime.block_on(Chain::start(config))?;
        let mut scene = Scene { machines: Vec::new(), chain, runtime, directory };
        for _ in 0..OPERATORS {
            scene.add_machine()?;
        }
        scene.make_cluster()?;
        Ok(scene)
    }

    /// Adds a simulated operator machine to the test cluster, with its own home directory, ports and mock beacon node. Does not start
    /// Phalanx on it.
    pub(super) fn add_machine(&mut self) -> anyhow::Result<&mut Machine> {
        let number = self.machines.len();
        let nickname = NICKNAMES.get(number).map(|name| (*name).to_owned());
        let nickname = nickname.unwrap_or_else(|| format!("newcomer{}", number + 1 - OPERATORS));
        let home = self.directory.path().join(&nickname);
        fs::create_dir(&home).with_context(|| format!("cannot create directory {}", home.display()))?;
        let ports = devnet::run::ports::free(2)?;
        self.machines.push(Machine {
            home,
            nickname,
            beacon_node: self.runtime.block_on(beacon_node(&self.chain, number))?,
            peers: ports[0],
            monitoring: ports[1],
            joining: Vec::new(),
            node: None,
        });
        Ok(&mut self.machines[number])
    }

    fn make_cluster(&self) -> anyhow::Result<()> {
        let place = self.directory.path();
        let peers: Vec<String> = self.machines.iter().map(|machine| machine.peers.to_string()).collect();
        let made = machine::program(place)?
            .args(["create", "cluster", "--network=rehearsal", "--name=rehearsal", "--cluster-dir=cluster"])
            .args(["--withdrawal-addresses", OWNER, "--fee-recipient-addresses", OWNER])
            .args(["--p2p-addresses", &peers.join(",")])
            .stdin(Stdio::null())
            .output()
            .context("cannot run the phalanx executable")?;
        ensure!(
            made.status.success(),
            "cannot create the cluster in {}: {}",
            place.display(),
            String::from_utf8_lossy(&made.stderr).trim().trim_start_matches("error: ")
        );
        for (number, machine) in self.machines.iter().enumerate() {
            fs::rename(place.join(format!("cluster/node{number}")), machine.data())
                .with_context(|| format!("cannot create directory {}", machine.data().display()))?;
        }
        Ok(())
    }

    /// Returns the index in `self.machines` of the simulated machine that belongs to operator number `operator`. The two numbers can
    /// differ, because removing an operator renumbers the others. So the operator number is read from each machine's cluster lock.
    ///
    /// When an operator is replaced, the new operator takes over its number. Until the old node has left the cluster, two machines can
    /// therefore match, and the first is returned.
    pub(super) fn find(&self, operator: u8) -> anyhow::Result<usize> {
        let is_it = |machine: &Machine| {
            machine.membership().is_some_and(|(_, stored)| stored.pool.me().0 == operator)
        };
        let found = self.machines.iter().position(is_it);
        // The reader's machine may be lost.
        if found.is_none() && operator == 0 {
            return Ok(0);
        }
        found
            .with_context(|| format!("there is no operator {operator}"))
            .help("`phalanx status` lists the operators")
    }
}
