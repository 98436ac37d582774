//! Checks before an approval that this node will be able to carry out a change of the cluster lock.

use anyhow::ensure;
use cluster::words::count;
use store::lock_rotation::NodePaths;

use crate::arguments::Approver;
use crate::command::changes::pending_changes::PendingChanges;

/// Checks that this node can take part in the key ceremony for a cluster change. Without this check, the ceremony could fail after all
/// other operators have approved.
///
/// The node needs all its key shares in local keystores, and must be able to replace its cluster lock and keystores. The shares must not be
/// set to expire. After a restore from backup, the shares must also have been confirmed as current.
pub(super) fn require_ready_for_ceremony(
    pending_changes: &PendingChanges<'_>,
    Approver { node, signing, .. }: &Approver,
) -> anyhow::Result<()> {
    // A restored node waits until the other operators confirm that its key shares are current. A ceremony could end that wait early, by
    // removing an operator who has not confirmed yet. The node might then sign with expired shares. So refuse ceremonies while the node
    // waits.
    ensure!(
        !node.data().node_state().waits_after_restore(),
        "it was restored from a backup and has not yet confirmed that its key shares are current. `phalanx status` shows what it is \
         waiting for"
    );
    eprintln!(
        "checking this node's key shares for {}",
        count(pending_changes.lock.validators.len(), "validator")
    );
    let sources = signing.sources(node, &pending_changes.lock)?;
    let shares = sources.for_change()?;
    let share_index = pending_changes.lock.share_index(&pending_changes.key.public_key())?;
    shares.require_all_of(&pending_changes.lock, share_index)?;
    NodePaths::new(&node.data(), signing.validator_keys_dir.as_deref()).require_replaceable()?;
    // Refuse if `phalanx edit` has already stored an expiry epoch for these key shares in the ledger. Only a running node can be queried. A
    // stopped node checks this later, when it starts the ceremony.
    if pending_changes.is_node_running() {
        pending_changes.runtime.block_on(pending_changes.ledger().require_unchanged())?;
    }
    Ok(())
}
