//! `phalanx cluster show|verify|sign|typed-data|merge`: works with cluster files, without a central service.

mod sign;
mod summary;
mod verify;
mod wallets;

use std::path::PathBuf;
use std::process::ExitCode;

use cluster::ClusterFile;
pub(crate) use sign::{merge, sign, typed_data};
use staking::burn;
use store::cluster_files;
pub(super) use summary::{eth, paid, payments, recipients, stakes, withdrawal_addresses};
pub(crate) use verify::verify;
pub(super) use wallets::{network, require_signed};

use crate::arguments::{ClusterShow, NodeFiles, Secret};
use crate::command::lido::Payouts;
use crate::environment::runtime;
use crate::terminal;

pub(crate) fn show(arguments: &ClusterShow) -> anyhow::Result<ExitCode> {
    let file = runtime()?
        .block_on(cluster_files::load_cluster_file(&source(arguments.source.as_ref(), &arguments.node)))?;
    if arguments.json {
        crate::json::set_verbatim(String::from_utf8_lossy(&file.to_json()).into_owned());
    } else {
        terminal::say(&text(&file))?;
        if matches!(file, ClusterFile::Lock(_))
            && overrides_file(arguments.source.as_ref(), &arguments.node).exists()
        {
            terminal::say(
                "These are the fee recipients in the cluster lock. `phalanx fee-recipient list` shows any later changes",
            )?;
        }
    }
    terminal::warn(address_warnings(&file, arguments.source.as_ref(), &arguments.node));
    terminal::warn(hash_warning(&file));
    Ok(ExitCode::SUCCESS)
}

/// Returns a warning if the contents of a cluster definition or lock do not match the hashes stored in that file.
///
/// Someone may have edited the file, for example to change a withdrawal address. Without the warning, `phalanx cluster show` would print
/// that address as if the operators had agreed on it.
fn hash_warning(file: &ClusterFile) -> Option<String> {
    let checked = match file {
        ClusterFile::Definition(definition) => definition.check_hashes(),
        ClusterFile::Lock(lock) => lock.check_hashes(),
    };
    checked.is_err().then(|| {
        "this file does not match its hash, so it has been edited or corrupted. Do not trust its addresses or keys. Run `phalanx \
         cluster verify` for details, and get the original from another operator"
            .to_owned()
    })
}

/// Returns the location of the cluster definition or cluster lock to read: `named` if it was given on the command line, or else the path of
/// the node's own cluster lock.
fn source(named: Option<&Secret<String>>, node: &NodeFiles) -> String {
    named.map_or_else(|| node.lock_file.display().to_string(), |source| source.0.clone())
}

/// Returns the path of the file that overrides the cluster lock's fee recipients and gas limits. If `named` gives the path of a cluster
/// lock, the file is next to that lock. Otherwise it is the node's own overrides file.
fn overrides_file(named: Option<&Secret<String>>, node: &NodeFiles) -> PathBuf {
    named.map_or_else(|| node.overrides(), |source| store::fees::beside(source.0.as_ref()))
}

fn address_warnings(file: &ClusterFile, named: Option<&Secret<String>>, node: &NodeFiles) -> Vec<String> {
    match file {
        ClusterFile::Definition(definition) => burn::cluster_warnings(definition),
        ClusterFile::Lock(lock) => {
            let payouts = Payouts::read(lock, source(named, node).as_ref(), &overrides_file(named, node));
            [
                burn::warnings(lock.definition.fork_version, burn::of_cluster(&lock.definition)),
                payouts.warnings(),
            ]
            .concat()
        }
    }
}

fn text(file: &ClusterFile) -> String {
    match file {
        ClusterFile::Definition(definition) => summary::of_definition(definition),
        ClusterFile::Lock(lock) => summary::of_lock(lock),
    }
}
