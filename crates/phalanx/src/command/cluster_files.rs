//! `phalanx cluster show|verify|sign|typed-data|merge`: works with cluster files, without a central service.

mod sign;
mod summary;
mod verify;
mod wallets;

use std::process::ExitCode;

use anyhow::Context;
use cluster::ClusterFile;
use store::cluster_files;
use tokio::runtime::Runtime;

use crate::arguments::ClusterShow;
use crate::terminal;

pub(crate) use sign::{merge, sign, typed_data};
pub(super) use summary::{GWEI, eth, payments, recipients, stakes, withdrawal_addresses};
pub(crate) use verify::verify;
pub(super) use wallets::{network, require_signed};

/// Prints the content of a cluster file.
pub(crate) fn show(arguments: &ClusterShow) -> anyhow::Result<ExitCode> {
    let file = runtime()?.block_on(cluster_files::load_cluster_file(&arguments.source.0))?;
    if arguments.json {
        terminal::say(&String::from_utf8_lossy(&file.to_json()))?;
    } else {
        terminal::say(&text(&file))?;
    }
    Ok(ExitCode::SUCCESS)
}

fn text(file: &ClusterFile) -> String {
    match file {
        ClusterFile::Definition(definition) => summary::of_definition(definition),
        ClusterFile::Lock(lock) => summary::of_lock(lock),
    }
}

/// A runtime for a command that makes few network requests.
pub(super) fn runtime() -> anyhow::Result<Runtime> {
    Runtime::new().context("cannot start the runtime")
}
