//! Lets commands read and update the node's record of who has received signatures of voluntary exits, and so may be able to exit a
//! validator. A damaged record only causes a warning, because it must not block an exit.

use std::collections::BTreeSet;

use cluster::{GroupKey, Lock};
use diagnosis::probes::member::exit_files;
use diagnosis::status::Finding;
use eth::VoluntaryExit;
use reconfiguration::exit_record::{ExitRecord, Holder};
use staking::chain_view::{ChainView, Endpoints, ValidatorStatus};
use store::{cluster_files, exit_record};

use crate::arguments::NodeFiles;
use crate::terminal;

pub(in crate::command) fn read(node: &NodeFiles) -> ExitRecord {
    exit_record::read(&node.data()).unwrap_or_else(|error| {
        terminal::warn([error.to_string()]);
        ExitRecord::default()
    })
}

pub(in crate::command) fn note(node: &NodeFiles, holder: Holder, exits: &[(GroupKey, VoluntaryExit)]) {
    if exits.is_empty() {
        return;
    }
    let data = node.data();
    // An operator may sign with nothing but a lock and keystores, and that is no node's directory.
    if !data.ledger().exists() && !node.private_key_file.exists() {
        return;
    }
    match exit_record::add(&data, &ExitRecord::of(holder, exits)) {
        Ok(()) => store::directory::give_to_owner_of_parent(&data.path(store::names::EXIT_RECORD)),
        Err(error) => terminal::warn([format!("failed to record these exit signatures: {error}")]),
    }
}

/// Returns true if a validator with this status is pending, or active and not yet exiting. Only then is a file with a pre-signed exit
/// useful.
pub(in crate::command) fn needs_file(status: ValidatorStatus) -> bool {
    use ValidatorStatus::{ActiveOngoing, PendingInitialized, PendingQueued};
    matches!(status, PendingInitialized | PendingQueued | ActiveOngoing)
}

/// Checks that this operator has received a pre-signed exit file for every validator that is pending, or active and not yet exiting.
///
/// Returns `None` if the operator has never received any, or if the data for the check is unavailable.
pub(in crate::command) async fn check_exit_files(node: &NodeFiles, endpoints: Endpoints) -> Option<Finding> {
    // Other findings already report a damaged file or an unresponsive beacon node.
    let record = exit_record::read(&node.data()).ok()?;
    let me = cluster_files::load_key(&node.private_key_file).ok()?.public_key();
    let held = record.validators_of(Holder::Operator(me));
    if held.is_empty() {
        return None;
    }
    let lock: Lock = node.lock().ok()?;
    let chain = ChainView::fetch(endpoints, &lock, &node.data()).await.ok()?;
    let in_need = chain.validators.iter().filter(|(_, validator)| needs_file(validator.status));
    let in_need: BTreeSet<GroupKey> = in_need.map(|(key, _)| *key).collect();
    Some(exit_files(in_need.difference(&held).count()))
}
