//! `phalanx fleet restart`: restarts this operator's nodes in several clusters, one at a time, through systemd.
//!
//! The command does not have to pick a good moment for each restart. When systemd tells a node to stop, the node itself waits for a gap
//! between its duties.

use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use error_help::Explanation;
use tokio::runtime::Runtime;

use super::fronts;
use super::rows::{self, Level, Row};
use super::status::Node;
use crate::arguments::FleetFlags;
use crate::command::config::IGNORES_LINES;
use crate::environment::runtime;
use crate::fleet::Member;

/// How long a restarted node may take to become healthy again. This has to allow for a wait of two epochs: at startup, a node asks its
/// peers what it has signed before, and waits that long before signing if it gets no answer.
const TIMEOUT: Duration = Duration::from_secs(20 * 60);

/// How long a restarted node may go without returning its status before the restart counts as failed.
const SILENCE: Duration = Duration::from_secs(120);

const NOT_RESTARTED: &str = "Not restarted";

const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(super) fn restart(flags: &FleetFlags, checks_start: bool) -> anyhow::Result<ExitCode> {
    let nodes = Node::all(&flags.choice)?;
    let runtime = runtime()?;
    let all = nodes.len();
    let mut rows = Vec::new();
    let mut has_failed = false;
    for (member, node) in nodes {
        let allowed = if has_failed {
            Err(left_alone("Skipped because another node failed to restart."))
        } else {
            may_stop(&member, node, checks_start, &runtime)
        };
        let row = match allowed.map(|node| restart_one(&member.name, node, &runtime)) {
            Err(rejection) => rejection,
            Ok(Ok(())) => Row::new(Level::Good, "Restarted", Vec::new()),
            Ok(Err(error)) => {
                has_failed = true;
                Row::failed("Failed", crate::errors::in_full(&error))
            }
        };
        rows.push((member.name, row));
        rows::show_progress(rows.len(), all);
    }
    rows::show(rows, flags.json)
}

fn left_alone(cause: impl Into<String>) -> Row {
    Row::failed(NOT_RESTARTED, cause)
}

/// Checks that a node can safely be stopped: it is healthy, would start again, and its cluster can do without it.
fn may_stop(
    member: &Member,
    node: Result<Node, Row>,
    checks_start: bool,
    runtime: &Runtime,
) -> Result<Node, Row> {
    // A node that the operator has stopped may run elsewhere by now.
    let unreachable = |row: Row| Row { text: NOT_RESTARTED.to_owned(), ..row };
    let node = node.map_err(unreachable)?;
    runtime.block_on(node.query()).map_err(unreachable)?;
    if checks_start && let Err(error) = try_start(member) {
        let error = crate::errors::in_full(&error);
        return Err(left_alone(format!(
            "`phalanx config check` failed: {error}. If you know that the node will start anyway, add --no-check"
        )));
    }
    // The trial startup may have taken minutes, so query the cluster's margin after it.
    let (status, _) = runtime.block_on(node.query()).map_err(unreachable)?;
    if !status.verdict.is_working || !node.can_be_spared(&status) {
        return Err(left_alone(
            "This node is unhealthy, or its cluster cannot afford to have it offline. Check `phalanx fleet status` and try again later.",
        ));
    }
    Ok(node)
}

/// Checks that the node would start, by running `phalanx config check`. If this process is root, the check runs as the owner of the node's
/// directory. As root, it would not notice files that the node cannot read.
fn try_start(member: &Member) -> anyhow::Result<()> {
    let mut command = fronts::command_at(member, &["config".into(), "check".into(), "--json".into()])?;
    let directory = member.directory.metadata().context("cannot read the node's data directory")?;
    if node::process::is_root() {
        command.uid(directory.uid()).gid(directory.gid());
    }
    let output = command
        .current_dir(&member.directory)
        .stdin(Stdio::null())
        .output()
        .context("cannot run the phalanx executable")?;

    let would_start = output.status.success() || output.status.code() == Some(IGNORES_LINES.into());
    ensure!(would_start, fronts::failure(&output));
    Ok(())
}

fn restart_one(name: &str, node: Node, runtime: &Runtime) -> anyhow::Result<()> {
    let unit = format!("phalanx@{name}.service");
    // `restart` alone would start a second node beside one that runs outside systemd.
    for words in [&["is-active", "--quiet"][..], &["restart"]] {
        let output = Command::new("systemctl")
            .args(words)
            .args(["--", &unit])
            .output()
            .context("cannot run systemctl")?;
        ensure!(
            output.status.success(),
            "`systemctl {} {unit}` failed. {}",
            words[0],
            String::from_utf8_lossy(&output.stderr).trim()
        );
    }
    let began = Instant::now();
    let mut responded = Instant::now();
    loop {
        match runtime.block_on(node.query()) {
            Ok((status, _)) if status.verdict.is_working => return Ok(()),
            Ok(_) => responded = Instant::now(),
            Err(_) => {}
        }
        ensure!(
            began.elapsed() < TIMEOUT && responded.elapsed() < SILENCE,
            Explanation::new("the node did not recover after the restart")
                .help(format!("Check `journalctl -u {unit}`"))
        );
        std::thread::sleep(POLL_INTERVAL);
    }
}
