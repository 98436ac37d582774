//! `phalanx status`: shows the health of a running node and its cluster.

mod details;
mod summary;

use std::net::{Ipv4Addr, SocketAddr};
use std::process::ExitCode;

use anyhow::Context;
use diagnosis::attempts::Attempt;
use diagnosis::status::NodeStatus;
use error_help::Explanation;
use serde::Deserialize;
use telemetry::starting;

use crate::arguments::{NodeFiles, StatusOf};
use crate::command::changes::before_first_epoch;
use crate::environment::runtime;
use crate::terminal;

/// Prints the status of a running node.
///
/// The exit code is 0 if the node can perform its duties. The exception is a node whose key shares will expire after a cluster change, and
/// which needs the operator's help to switch to new shares. Such a node gives exit code 1 even while it still signs.
pub(crate) fn status(arguments: &StatusOf) -> anyhow::Result<ExitCode> {
    if let Some(slot) = arguments.dismiss {
        return dismiss(&arguments.node, eth::Slot(slot));
    }

    let address = arguments.running.monitoring_address;
    let known_cause = why_no_status(&arguments.node);
    // An intruder in the node may have crafted its response.
    sandbox::confine_if_supported(|_| None).context("failed to start the sandbox for this command")?;
    let runtime = runtime()?;
    let json: serde_json::Value = match runtime.block_on(setup::monitoring::fetch_status(address)) {
        Ok(json) => json,
        Err(error) => {
            if matches!(error, setup::monitoring::Error::Waiting { .. })
                && let Some(title) = runtime.block_on(setup::monitoring::fetch_title(address))
            {
                return waiting(&title, arguments.json);
            }
            return Err(known_cause.map_or_else(|| error.into(), anyhow::Error::msg));
        }
    };
    let status = NodeStatus::deserialize(&json)
        .map_err(|error| setup::monitoring::Error::NoStatus { address, why: error.to_string() })?;
    if arguments.json {
        crate::json::set_result(json);
    } else {
        // Figures that only a later release can read must not hide the headline.
        let figures = summary::Figures::deserialize(&json).unwrap_or_default();
        let mut paragraphs = summary::paragraphs(&status, &figures, &dashboard_url(address));
        if arguments.verbose {
            paragraphs.extend(details::paragraphs(&status));
        }
        terminal::say(&paragraphs.join("\n\n"))?;
    }

    Ok(if status.verdict.is_working && !status.verdict.has_stop_ahead() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Marks the duty failures recorded for `slot` as dealt with, so that `phalanx status` stops warning about them. The node does not need to
/// be running.
fn dismiss(node: &NodeFiles, slot: eth::Slot) -> anyhow::Result<ExitCode> {
    node.lock()?;
    let data = node.data();
    let attempts: Vec<Attempt> = store::attempts::read(&data)?;
    let has_failed = attempts.iter().any(|attempt| attempt.slot == slot && attempt.fault.is_some());
    anyhow::ensure!(
        has_failed || store::attempts::dismissed(&data).contains(&slot),
        Explanation::new(format!("no failure is recorded for slot {slot}"))
            .help("run `phalanx status` to see the slot of each failure")
    );

    store::attempts::dismiss(&data, slot)?;
    terminal::say(&format!(
        "Dismissed the failures in slot {slot}. Only the next duty of that kind will show whether the cause is fixed."
    ))?;
    Ok(ExitCode::SUCCESS)
}

/// Explains why the node has no status, if its files show that it has left its cluster or has not started yet.
fn why_no_status(node: &NodeFiles) -> Option<String> {
    let node_state = node.data().node_state();
    if node_state.has_left_any() && node_state.has_left(node.lock().ok()?.lock_hash) {
        return Some(store::has_left().to_string());
    }
    before_first_epoch(node)
}

/// Prints the status of a node that has new key shares, but is waiting for the first epoch in which they may sign.
fn waiting(title: &str, as_json: bool) -> anyhow::Result<ExitCode> {
    let verdict =
        serde_json::json!({ "level": "poor", "state": "starting", "title": title, "is_working": false });
    match as_json {
        true => crate::json::set_result(serde_json::json!({ "verdict": verdict })),
        false => terminal::say(&format!("{}\n\n{}", terminal::one_line(title), starting::NOTHING_TO_DO))?,
    }
    Ok(ExitCode::FAILURE)
}

/// Returns the dashboard's URL. Uses loopback if the node listens on all addresses.
fn dashboard_url(mut address: SocketAddr) -> String {
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    format!("http://{address}/")
}
