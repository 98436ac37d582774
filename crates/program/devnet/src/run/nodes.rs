//! Starts, kills and monitors the devnet's nodes, which are child processes running the real executable.

use std::fs::{File, OpenOptions};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use store::usage::Usage;
use tokio::process::{Child, Command};
use url::Url;

use super::access::Access;
use super::distance::Distance;
use super::files::Files;
use super::foreign::Values;
use super::{Options, Progress, ports};
use crate::Error;

/// The node processes of a devnet cluster. Running nodes are killed when this is dropped.
pub struct Nodes {
    nodes: Vec<Node>,
    problems: Vec<String>,
}

impl Drop for Nodes {
    /// Kills the nodes and waits for them to exit, because the caller may remove their files next. This takes milliseconds, since a process
    /// cannot ignore SIGKILL.
    fn drop(&mut self) {
        let mut children: Vec<Child> = self.nodes.iter_mut().filter_map(|node| node.child.take()).collect();
        for child in &mut children {
            // An error means that it has already ended.
            let _ = child.start_kill();
        }
        for child in &mut children {
            let mut attempts = 0..REAP_ATTEMPTS;
            while matches!(child.try_wait(), Ok(None)) && attempts.next().is_some() {
                std::thread::sleep(REAP_INTERVAL);
            }
        }
    }
}

struct Node {
    launch: Launch,
    /// How to launch a second program for this node, such as Charon or another Phalanx build. `Nodes::switch` swaps it with `launch` during
    /// a run.
    other: Option<Launch>,
    environment: Vec<(String, String)>,
    directory: PathBuf,
    validator_api: SocketAddr,
    monitoring: SocketAddr,
    peer: SocketAddr,
    child: Option<Child>,
    /// The CPU time used before measurement started, which is subtracted from the total.
    before: Duration,
}

struct Launch {
    program: PathBuf,
    /// True if the program is not a Phalanx build.
    is_foreign: bool,
    arguments: Vec<String>,
}

const REAP_INTERVAL: Duration = Duration::from_millis(2);
const REAP_ATTEMPTS: usize = 1000;

const LOG: &str = "node.log";

impl Nodes {
    /// Finds free ports and builds the nodes' command lines. If `relay` is set, the nodes can connect through it.
    ///
    /// # Errors
    /// There are no free ports, or keystores cannot be copied.
    pub fn prepare(
        options: &Options,
        files: &Files,
        beacon_node: Url,
        relay: Option<Url>,
    ) -> Result<Nodes, Error> {
        let beacon_nodes = vec![vec![beacon_node]; usize::from(options.nodes)];
        Nodes::prepare_with(options, files, &Access::new(&Distance::default(), &beacon_nodes, relay))
    }

    /// Finds free ports and builds the nodes' command lines. Unlike [`Nodes::prepare`], it takes separate beacon nodes for each node, and
    /// optional simulated network links, from `access`.
    pub(super) fn prepare_with(options: &Options, files: &Files, access: &Access) -> Result<Nodes, Error> {
        let count = usize::from(options.nodes);
        let addresses = ports::free(3 * count)?;
        let (peers, served) = addresses.split_at(count);
        let (apis, monitors) = served.split_at(count);
        let node = |index: usize| {
            let directory = files.node(index);
            let surroundings = Surroundings {
                options,
                index,
                directory: &directory,
                beacon_nodes: &access.beacon_nodes[index],
                relay: access.relays.get(index),
                validator_api: apis[index],
                monitoring: monitors[index],
                peer: peers[index],
                others: if options.relay_only { String::new() } else { access.peers(index, peers)? },
            };
            // An older build would refuse the further flags. Its command can have its own.
            let common = surroundings.arguments()?;
            let own = Launch {
                program: options.node_program.clone(),
                is_foreign: false,
                arguments: [&common[..], &options.node_flags].concat(),
            };
            let (launch, other) = match options.foreign(index) {
                Some(foreign) => {
                    let (program, arguments) = foreign.filled(&surroundings.values(), &common);
                    (
                        Launch { program: program.into(), is_foreign: !foreign.is_phalanx(), arguments },
                        Some(own),
                    )
                }
                None => (own, None),
            };
            Ok(Node {
                launch,
                other,
                environment: Vec::new(),
                directory,
                validator_api: apis[index],
                monitoring: monitors[index],
                peer: peers[index],
                child: None,
                before: Duration::ZERO,
            })
        };
        let nodes = (0..count).map(node).collect::<Result<Vec<Node>, Error>>()?;
        Ok(Nodes { nodes, problems: Vec::new() })
    }

    /// Starts every node that is not running.
    ///
    /// # Errors
    /// The program cannot be started, or a log file cannot be opened.
    pub fn start_all(&mut self) -> Result<(), Error> {
        self.nodes.iter_mut().try_for_each(Node::start)
    }

    /// Returns the number of nodes, running or not.
    pub fn count(&self) -> usize {
        self.nodes.len()
    }

    pub fn up(&self) -> usize {
        self.nodes.iter().filter(|node| node.child.is_some()).count()
    }

    pub fn validator_api(&self, node: usize) -> Url {
        url(self.nodes[node].validator_api)
    }

    pub fn validator_api_address(&self, node: usize) -> SocketAddr {
        self.nodes[node].validator_api
    }

    pub fn monitors(&self) -> Vec<(usize, Url)> {
        let running = self.nodes.iter().enumerate().filter(|(_, node)| node.child.is_some());
        running.map(|(index, node)| (index, url(node.monitoring))).collect()
    }

    /// Returns true if the node runs a program other than Phalanx.
    pub(super) fn is_foreign(&self, node: usize) -> bool {
        self.nodes[node].launch.is_foreign
    }

    /// Returns the file name of the executable that this devnet node runs, such as `phalanx` or `charon`.
    pub(super) fn program(&self, node: usize) -> String {
        let program = &self.nodes[node].launch.program;
        program.file_name().unwrap_or(program.as_os_str()).to_string_lossy().into_owned()
    }

    /// Starts measuring the nodes' CPU time from now.
    pub(super) fn begin_usage(&mut self) {
        for node in &mut self.nodes {
            node.before = node.usage().unwrap_or_default().processor;
        }
    }

    /// Returns a running node's resource usage. CPU time is measured from [`Nodes::begin_usage`] or the node's last start.
    pub(super) fn usage(&self, node: usize) -> Option<Usage> {
        let node = &self.nodes[node];
        let usage = node.usage()?;
        Some(Usage { processor: usage.processor.saturating_sub(node.before), ..usage })
    }

    pub(super) fn process_ids(&self) -> Vec<u32> {
        self.nodes.iter().filter_map(|node| node.child.as_ref()?.id()).collect()
    }

    pub async fn kill(&mut self, node: usize) {
        if let Some(mut child) = self.nodes[node].child.take() {
            // An error means that it has already ended.
            let _ = child.kill().await;
        }
    }

    pub async fn kill_all(&mut self) {
        for node in 0..self.nodes.len() {
            self.kill(node).await;
        }
    }

    /// Restarts a killed node with its existing files.
    ///
    /// # Errors
    /// The program cannot be started, or the log file cannot be opened.
    pub fn restart(&mut self, node: usize) -> Result<(), Error> {
        self.nodes[node].start()
    }

    /// Switches a node between this Phalanx build and the second program configured for it, such as Charon or another build. A running node
    /// is killed and restarted immediately.
    pub(super) async fn switch(&mut self, node: usize) -> Result<(), Error> {
        let was_running = self.nodes[node].child.is_some();
        self.kill(node).await;
        if let Node { launch, other: Some(other), .. } = &mut self.nodes[node] {
            std::mem::swap(launch, other);
        }
        if was_running { self.restart(node) } else { Ok(()) }
    }

    /// Sets a command-line flag for a node, effective from its next start.
    pub fn set_flag(&mut self, node: usize, flag: &str, value: &str) {
        let Node { launch, other, .. } = &mut self.nodes[node];
        for Launch { arguments, .. } in std::iter::once(launch).chain(other) {
            match arguments.iter().position(|argument| argument == flag) {
                Some(at) => arguments[at + 1] = value.to_owned(),
                None => arguments.extend([flag.to_owned(), value.to_owned()]),
            }
        }
    }

    pub fn set_variable(&mut self, node: usize, name: &str, value: &str) {
        self.nodes[node].environment.push((name.to_owned(), value.to_owned()));
    }

    /// Returns a node's child process, if it is running.
    pub fn process(&mut self, node: usize) -> Option<&mut Child> {
        self.nodes[node].child.as_mut()
    }

    /// Waits for a node to exit and returns its status, or `None` if it was not running.
    pub async fn ended(&mut self, node: usize) -> Option<ExitStatus> {
        let status = self.nodes[node].child.as_mut()?.wait().await.ok()?;
        self.nodes[node].child = None;
        Some(status)
    }

    pub fn peer_address(&self, node: usize) -> SocketAddr {
        self.nodes[node].peer
    }

    pub fn monitor(&self, node: usize) -> Url {
        url(self.nodes[node].monitoring)
    }

    /// Reports nodes that exited without being killed.
    pub fn detect_exits(&mut self, progress: &mut impl FnMut(Progress)) {
        for (index, node) in self.nodes.iter_mut().enumerate() {
            let Some(status) = node.exited() else { continue };
            let log_end = node.last_log_line();
            self.problems
                .push(format!("node {index} exited unexpectedly ({status}). Last log output: {log_end}"));
            progress(Progress::Exited { node: index, status, log_end });
        }
    }

    /// Returns a message for each node that exited without being killed.
    pub fn problems(&self) -> &[String] {
        &self.problems
    }

    pub fn log(&self, node: usize) -> PathBuf {
        self.nodes[node].log()
    }

    /// Returns the last message in a node's log, for error reports. The log itself may be deleted before anyone can read it.
    pub fn last_log_line(&self, node: usize) -> String {
        self.nodes[node].last_log_line()
    }
}

impl Node {
    fn start(&mut self) -> Result<(), Error> {
        if self.child.is_some() {
            return Ok(());
        }
        let log = open_log(&self.log())?;
        let errors = log.try_clone().map_err(|why| Error::File { path: self.log(), why })?;
        let Launch { program, arguments, .. } = &self.launch;
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::null()).stdout(log).stderr(errors);
        isolate(&mut command);
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        let spawned = command.spawn();
        self.child = Some(spawned.map_err(|why| Error::Spawn { program: program.clone(), why })?);
        self.before = Duration::ZERO;
        Ok(())
    }

    fn usage(&self) -> Option<Usage> {
        Usage::of(self.child.as_ref()?.id()?)
    }

    /// If the process has exited, marks the node as stopped and returns the exit status.
    fn exited(&mut self) -> Option<String> {
        let status = self.child.as_mut()?.try_wait().ok()??;
        self.child = None;
        Some(status.to_string())
    }

    fn log(&self) -> PathBuf {
        self.directory.join(LOG)
    }

    fn last_log_line(&self) -> String {
        let log = std::fs::read_to_string(self.log()).unwrap_or_default();
        crate::child_log::last_message(&log)
    }
}

struct Surroundings<'a> {
    options: &'a Options,
    index: usize,
    directory: &'a Path,
    beacon_nodes: &'a str,
    relay: Option<&'a String>,
    validator_api: SocketAddr,
    monitoring: SocketAddr,
    peer: SocketAddr,
    /// The addresses of the node's peers, as a `--p2p-peers` value.
    others: String,
}

impl Surroundings<'_> {
    fn arguments(&self) -> Result<Vec<String>, Error> {
        let file = |name: &str| self.directory.join(name).display().to_string();
        let flags = [
            ("--lock-file", file(store::names::LOCK)),
            ("--private-key-file", file(store::names::PRIVATE_KEY)),
            ("--beacon-node-endpoints", self.beacon_nodes.to_owned()),
            ("--validator-api-address", self.validator_api.to_string()),
            ("--monitoring-address", self.monitoring.to_string()),
            ("--nickname", format!("node{}", self.index)),
            ("--log-level", format!("{},missed_duty=debug", self.options.log_level)),
        ];
        let mut flags = Vec::from(flags);
        if !self.options.relay_only {
            flags.push(("--p2p-tcp-address", self.peer.to_string()));
            flags.push(("--p2p-peers", self.others.clone()));
        }
        if let Some(relay) = self.relay {
            flags.push(("--p2p-relays", relay.clone()));
        }
        if let Some(keystores) = self.options.signed_at(self.index).keystores(self.index, self.directory)? {
            flags.push(("--validator-keys-dir", keystores.display().to_string()));
        }
        let flags = flags.into_iter().flat_map(|(flag, value)| [flag.to_owned(), value]);
        let mut arguments = vec!["run".to_owned(), format!("--builder-api={}", self.options.builder)];
        if self.options.builder && self.options.beacon_node.is_none() {
            // The embedded chain connects to nobody.
            arguments.push(format!("--builder-urls=https://{}", crate::BUILDER));
        }
        Ok(arguments.into_iter().chain(flags).collect())
    }

    /// Returns the values that replace placeholders such as `{node}` and `{dir}` for one devnet node, in the order of `PLACEHOLDERS`.
    ///
    /// The devnet can run another program, such as Charon, as one of its nodes. The placeholders appear in that program's command line.
    fn values(&self) -> Values {
        [
            self.index.to_string(),
            self.directory.display().to_string(),
            self.beacon_nodes.to_owned(),
            self.validator_api.to_string(),
            self.monitoring.to_string(),
            self.peer.to_string(),
            self.others.clone(),
            self.relay.cloned().unwrap_or_default(),
        ]
    }
}

/// Configures a child process to be killed with the devnet, and to ignore environment variables and config files meant for real nodes.
pub(super) fn isolate(command: &mut Command) {
    // With a process group of its own, a node does not get Ctrl-C from the terminal. The devnet stops its nodes itself.
    command.kill_on_drop(true).process_group(0);
    for (name, _) in std::env::vars_os() {
        let name = name.to_string_lossy();
        if name.starts_with("PHALANX_") || name.starts_with("CHARON_") {
            command.env_remove(name.as_ref());
        }
    }
    command.env("PHALANX_CONFIG_FILE", "/dev/null");
}

pub(super) fn url(address: SocketAddr) -> Url {
    Url::parse(&format!("http://{address}/")).expect("an address makes a URL")
}

pub(super) fn open_log(path: &Path) -> Result<File, Error> {
    let opened = OpenOptions::new().create(true).append(true).open(path);
    opened.map_err(|why| Error::File { path: path.to_owned(), why })
}
