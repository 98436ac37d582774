//! Says who has to do what when all nodes run: one operator makes the deposits that the chain has not seen.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use cluster::{GroupKey, Lock};
use node::chain_view::Endpoints;
use node::deposits::Deposits;
use node::{cluster_files, directory};
use serde_json::Value;

use super::place::Place;
use crate::arguments::{Run, Secret};
use crate::command::cluster_files::{eth, runtime};
use crate::terminal;

/// The pause between two looks at the node.
const PAUSE: Duration = Duration::from_secs(2);
/// The pause after the beacon nodes could not tell the validators.
const BEACON_PAUSE: Duration = Duration::from_secs(12);

/// The directory with the deposit files of the validators without a deposit, if others have one.
const REMAINING: &str = "remaining-deposits";

/// Waits in the background until all nodes are connected and a synced beacon node has answered, then tells the operator.
pub(super) fn announce(place: &Place, run: &Run) {
    let (data, monitoring) = (place.data().to_owned(), run.monitoring_address);
    // Those of an earlier start may have been paid since. Mostly there are none.
    let _ = fs::remove_dir_all(data.join(REMAINING));
    if monitoring.port() == 0 {
        return;
    }
    let urls = run.beacon_node_endpoints.iter().chain(&run.fallback_beacon_node_endpoints);
    let endpoints = Endpoints {
        urls: Secret::all(urls.cloned().collect()),
        headers: Secret::all(run.beacon_node_headers.clone()),
        timeout: run.beacon_node_timeout,
    };
    let tell = move || {
        let runtime = runtime()?;
        let me = loop {
            std::thread::sleep(PAUSE);
            let status = runtime.block_on(node::fetch_status(monitoring)).ok();
            if let Some(me) = status.as_ref().and_then(position_if_connected) {
                break me;
            }
        };
        let lock = cluster_files::load_lock(&data.join(directory::LOCK))?;
        let deposits = loop {
            match runtime.block_on(Deposits::fetch(endpoints.clone(), &lock)) {
                Ok(Some(deposits)) => break deposits,
                // The node's log says what is wrong with its beacon nodes.
                Ok(None) | Err(_) => std::thread::sleep(BEACON_PAUSE),
            }
        };
        terminal::say(&next_step(&deposits, &lock, me, &data)?)
    };
    std::thread::spawn(move || {
        if let Err(error) = tell() {
            tracing::warn!(
                topic = "cmd",
                error = terminal::in_full(&error),
                "cannot tell which deposits are missing"
            );
        }
    });
}

/// This operator's position. `None` while nodes are missing.
fn position_if_connected(status: &Value) -> Option<usize> {
    let peers = status["peers"].as_array()?;
    let are_connected = peers.iter().all(|peer| peer["is_me"] == true || peer["is_connected"] == true);
    peers.iter().position(|peer| peer["is_me"] == true).filter(|_| are_connected)
}

fn next_step(deposits: &Deposits, lock: &Lock, me: usize, data: &Path) -> anyhow::Result<String> {
    let (all, unpaid) = (lock.validators.len(), deposits.unpaid.len());
    let mut lines = vec![format!("All {} nodes run and are connected.", lock.definition.operators.len())];
    if deposits.queued > 0 {
        lines.push(format!(
            "The deposits of {} of {all} validators wait in the chain's queue, which can take weeks. Do not make them again.",
            deposits.queued
        ));
    }
    if unpaid == 0 && deposits.partial.is_empty() {
        lines.push("All deposits are made: nobody has anything to do.".to_owned());
        return Ok(lines.join("\n"));
    }
    if me != 0 {
        lines.push(format!(
            "Operator 0 makes the deposits. You have nothing to do: let this node run.\n(Your copy of the deposits is {}. Nobody \
             pays them twice.)",
            files_in(data).0.display()
        ));
        return Ok(lines.join("\n"));
    }
    if let Some(why) = &deposits.queue_error {
        lines.push(format!(
            "The beacon node does not tell which deposits are queued ({}).\nLook the validators up in a block explorer before you \
             pay anything.",
            terminal::one_line(why)
        ));
    }
    for (key, gwei) in &deposits.partial {
        lines.push(format!(
            "Validator {key} has {} of 32 ETH: deposit only the rest (`phalanx deposit`).",
            eth(*gwei)
        ));
    }
    if unpaid > 0 {
        let place = if unpaid == all { data.to_owned() } else { write_remaining(data, &deposits.unpaid)? };
        let (file, pays) = files_in(&place);
        let network = lock
            .definition
            .network()
            .map_or_else(|| "the chain".to_owned(), |network| network.name.into_owned());
        let when = match deposits.queue_error {
            Some(_) => "Only if it shows no deposit",
            None => "Unless you have just sent them, you, operator 0, make the deposits now, once",
        };
        lines.push(format!(
            "\n{when}:\ngive {} to the launchpad of {network}.\nIt pays {pays} for each of {unpaid} validators. The other operators \
             have nothing to do.",
            file.display()
        ));
    }
    Ok(lines.join("\n"))
}

/// The deposit file of a directory, and what it pays. With other amounts there are other files.
fn files_in(place: &Path) -> (PathBuf, &'static str) {
    let full = place.join("deposit-data.json");
    if full.exists() { (full, "32 ETH") } else { (place.join("deposit-data-*.json"), "what its files say") }
}

/// Copies the deposit files with only these validators. Returns their directory.
fn write_remaining(data: &Path, unpaid: &BTreeSet<GroupKey>) -> anyhow::Result<PathBuf> {
    let keys: BTreeSet<String> = unpaid.iter().map(|key| const_hex::encode(key.0.as_bytes())).collect();
    let remaining = data.join(REMAINING);
    fs::create_dir_all(&remaining)
        .with_context(|| format!("cannot make the directory {}", remaining.display()))?;
    for file in fs::read_dir(data).with_context(|| format!("cannot read {}", data.display()))?.flatten() {
        let name = file.file_name().to_string_lossy().into_owned();
        if !(name.starts_with("deposit-data") && name.ends_with(".json")) {
            continue;
        }
        let cannot_read = || format!("cannot read {}", file.path().display());
        let json = fs::read(file.path()).with_context(cannot_read)?;
        let mut entries: Vec<Value> = serde_json::from_slice(&json).with_context(cannot_read)?;
        entries.retain(|entry| entry["pubkey"].as_str().is_some_and(|key| keys.contains(key)));
        directory::replace_file(&remaining.join(name), &serde_json::to_vec_pretty(&entries)?, 0o644)?;
    }
    Ok(remaining)
}
