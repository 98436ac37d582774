//! One operator's machine in a rehearsal: a directory, ports, a beacon node, and the node that runs there.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use anyhow::{Context, ensure};
use cluster::network::REHEARSAL;
use error_help::Explanation;
use store::changes::StoredPool;
use store::clock::unix_now;
use store::{cluster_files, names};

use super::process::Process;

const NODE_LOG: &str = "node.log";

/// The environment variables that child commands inherit, which only affect how output looks. Any other might point to a real node, its
/// beacon node or a proxy.
const INHERITED: [&str; 4] = ["TERM", "COLUMNS", "NO_COLOR", "LANG"];

/// Builds a command that runs `phalanx` in `directory`, without any of the user's settings.
pub(super) fn program(directory: &Path) -> anyhow::Result<Command> {
    let mut command = Command::new(std::env::current_exe().context("cannot find the phalanx executable")?);
    command.current_dir(directory).env_clear();
    command.envs(INHERITED.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?))));
    Ok(command)
}

/// Starts a command that does not use the terminal, and appends its output to `log`.
pub(super) fn in_background(mut command: Command, log: &Path) -> anyhow::Result<Process> {
    let cannot_write = || format!("cannot write {}", log.display());
    let file = File::options().append(true).create(true).open(log).with_context(cannot_write)?;
    command.stdin(Stdio::null()).stdout(file.try_clone().with_context(cannot_write)?).stderr(file);
    // In a group of its own, it does not get the Ctrl-C that is meant for the reader's command.
    Process::start(command.process_group(0))
}

/// Returns the last `count` lines of a log, or an empty string if the log is missing.
pub(super) fn last_lines(log: &Path, count: usize) -> String {
    let text = fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}

pub(super) struct Machine {
    pub(super) home: PathBuf,
    pub(super) nickname: String,
    pub(super) beacon_node: SocketAddr,
    pub(super) peers: SocketAddr,
    pub(super) monitoring: SocketAddr,
    /// The extra `phalanx up` arguments of a simulated operator who joins the cluster. Empty for the original operators.
    ///
    /// At first this holds only the invitation. With no terminal to prompt on, `phalanx up` then prints a verification code and exits. The
    /// rehearsal appends `--accept-terms=CODE` to confirm the code, and starts the node again.
    pub(super) joining: Vec<String>,
    pub(super) node: Option<Process>,
}

impl Machine {
    /// Builds a `phalanx` command for this simulated machine. The machine's addresses are passed as environment variables. A config file
    /// would be lost when the rehearsal simulates a disk failure, and the default addresses may belong to a real node.
    pub(super) fn command(&self, words: &[impl AsRef<str>]) -> anyhow::Result<Command> {
        let mut command = program(&self.home)?;
        command.args(words.iter().map(AsRef::as_ref)).envs([
            ("PHALANX_BEACON_NODE_ENDPOINTS", format!("http://{}", self.beacon_node)),
            (
                "PHALANX_EXECUTION_CLIENT_RPC_ENDPOINT",
                format!("http://{}/rehearsal/execution", self.beacon_node),
            ),
            ("PHALANX_P2P_TCP_ADDRESS", self.peers.to_string()),
            ("PHALANX_MONITORING_ADDRESS", self.monitoring.to_string()),
            ("PHALANX_NO_VALIDATOR_API", "true".to_owned()),
            ("PHALANX_NICKNAME", self.nickname.clone()),
        ]);
        // A node would warn of this one.
        if words.first().is_some_and(|first| first.as_ref() == "rehearsal") {
            command.env("PHALANX_ADDRESS", self.beacon_node.to_string());
        }
        Ok(command)
    }

    pub(super) fn start(&mut self, flags: &[&str]) -> anyhow::Result<()> {
        ensure!(self.node.is_none(), "that node is already running");
        if self.joining.is_empty() {
            let lock = cluster_files::load_lock(&self.data().join(names::LOCK))
                .context("this machine has no node: restore it with `phalanx restore FILE`")?;
            // Somebody may have copied a real backup here. Its node would call its real peers.
            ensure!(
                lock.definition.fork_version == REHEARSAL.genesis_fork_version,
                Explanation::new("this is not a rehearsal node and must not run here")
                    .help("Type `lose` to delete it")
            );
        }
        let mut command = self.command(&["up"])?;
        command.args(&self.joining).args(flags);
        self.node = Some(in_background(command, &self.log())?);
        Ok(())
    }

    pub(super) fn data(&self) -> PathBuf {
        self.home.join(".charon")
    }

    pub(super) fn data_directory(&self) -> store::DataDirectory {
        store::DataDirectory::at(&self.data())
    }

    pub(super) fn log(&self) -> PathBuf {
        self.home.join(NODE_LOG)
    }

    /// Returns the node's cluster lock and its store of the changes proposed with `phalanx suggest`. Returns `None` if the node has not
    /// joined yet, has left, or has lost its files in a simulated disk failure.
    pub(super) fn membership(&self) -> Option<(Arc<cluster::Lock>, StoredPool)> {
        let lock = Arc::new(cluster_files::load_lock(&self.data().join(names::LOCK)).ok()?);
        if self.data_directory().node_state().has_left(lock.lock_hash) {
            return None;
        }
        let key = cluster_files::load_key(&self.data().join(names::PRIVATE_KEY)).ok()?;
        Some((Arc::clone(&lock), StoredPool::open(&self.data_directory(), lock, key, unix_now()).ok()?))
    }
}
