//! Handles the old key shares that a node keeps after the cluster has changed, for example by resharing. Implements `phalanx keys
//! drop-former`, which deletes them, and finds their keystores so that they can be re-encrypted along with the current ones.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{bail, ensure};
use cluster::Lock;
use error_help::Explanation;
use reconfiguration::lifecycle::{SharesFacts, SharesState};
use store::lock_rotation::{LockRotation, NodePaths, OldShares, RemovedShares};
use store::{backups, cluster_files, names};

use crate::arguments::{KeysDropFormer, NodeFiles};
use crate::environment::runtime;
use crate::terminal;

/// Returns the directories that hold old keystores from before a cluster change, or those of removed validators.
///
/// `phalanx keys` re-encrypts the old keystores along with the current ones. Otherwise the old keystores would keep a retired passphrase or
/// unwanted password files.
pub(super) fn directories(node: &NodeFiles) -> anyhow::Result<Vec<PathBuf>> {
    // Keystores can be converted without a node.
    let Ok(lock) = node.lock() else { return Ok(Vec::new()) };
    let old_shares = OldShares::all(&node.data(), lock.lock_hash)?.into_iter().map(|shares| shares.keystores);
    let removed = RemovedShares::all(&node.data())?.into_iter().map(|shares| shares.keystores());
    Ok(old_shares.chain(removed).filter(|directory| custody::has_keystores(directory)).collect())
}

/// Deletes the old key shares that are left over from before a cluster change, after prompting for confirmation.
///
/// If the node is still in the cluster but has not been backed up since the change, this fails and deletes nothing.
pub(super) fn drop(arguments: &KeysDropFormer) -> anyhow::Result<ExitCode> {
    let lock = arguments.node.lock()?;
    let data = arguments.node.data();
    let lock_hash = lock.lock_hash;
    if !data.node_state().has_left(lock_hash) {
        require_no_ended_shares(arguments, &lock)?;
    }
    // A running node does this itself.
    for removal in RemovedShares::all(&data)? {
        if let Ok(last_lock) = removal.lock() {
            removal.retire_returned(&data, &last_lock, &lock)?;
        }
    }

    let old_shares = OldShares::all(&data, lock_hash)?;
    let copies = "earlier backups, and the old keystores in a validator client or remote signer";
    if old_shares.is_empty() {
        terminal::say(&format!("This node has no old key shares. This command does not delete {copies}."))?;
        return Ok(ExitCode::SUCCESS);
    }
    let is_member = !data.node_state().has_left(lock_hash);
    if is_member {
        ensure!(
            backups::due(&data, lock_hash, None).is_none(),
            Explanation::new(
                "nothing was deleted: this node has not been backed up since the cluster lock changed"
            )
            .help("Run `phalanx backup` first")
        );
        if !backups::has_shares(&data, lock_hash) {
            // Only key shares that are kept elsewhere, such as in a remote signer, cannot be in a backup.
            ensure!(
                !custody::has_keystores(
                    &NodePaths::new(&data, arguments.validator_keys_dir.as_deref()).keystores
                ),
                Explanation::new(
                    "nothing was deleted: cannot confirm that the latest backup contains the current key shares"
                )
                .help("Run `phalanx backup` again and fix any warnings")
            );
            eprintln!(
                "warning: cannot confirm that the latest backup contains the current key shares. Make sure you have another copy"
            );
        }
        let status: diagnosis::NodeStatus = runtime()?
            .block_on(setup::monitoring::fetch_status(arguments.running.monitoring_address))
            .unwrap_or_default();
        let unknown = "Cannot tell whether the other operators have backups. Check that the node is running.";
        eprintln!("{}\n", terminal::one_line(status.old_shares.as_deref().unwrap_or(unknown)));
    }
    eprintln!("This will delete the old key shares in:");
    old_shares
        .iter()
        .for_each(|shares| eprintln!("  {}", terminal::one_line(&shares.keystores.display().to_string())));
    eprintln!(
        "If too many new key shares are lost, the old ones are the only way to recover the validator keys. Continue only if all \
         current operators are signing with their new key shares and have backed them up."
    );
    if !arguments.yes {
        terminal::confirm("Delete them?", "delete")?;
    }
    old_shares.iter().try_for_each(OldShares::delete)?;
    // A backup from before the key rotation also contains the old shares, but may be the only backup of the current ones.
    let first = if is_member { "Run `phalanx backup`. Then" } else { "Now" };
    terminal::say(&format!("Deleted the old key shares. {first} destroy all {copies}."))?;
    Ok(ExitCode::SUCCESS)
}

/// Fails if the node's active key shares are outdated, as happens if the node was offline during a cluster change. `phalanx keys
/// drop-former` does not delete active shares, so its success would wrongly suggest that the outdated shares are gone.
fn require_no_ended_shares(arguments: &KeysDropFormer, lock: &Lock) -> anyhow::Result<()> {
    let data = arguments.node.data();
    if !store::ledger_setup::exists(&data.path(names::REPLACEMENT_PROOFS))? {
        return Ok(());
    }
    let key = cluster_files::load_key(&arguments.node.private_key_file)?;
    let state = SharesState::assess(&SharesFacts {
        phase: data.node_state().phase,
        promised: None,
        handover: LockRotation::of(&data).next_lock()?.and_then(|next| next.last_epoch),
        leaves_after: None,
        proofs: &store::replacement_proofs::read(&data, lock, &key)?,
        peers: &BTreeMap::new(),
    });
    let keystores = NodePaths::new(&data, arguments.validator_keys_dir.as_deref()).keystores;
    let keystores = keystores.display();
    match state {
        SharesState::Removed(last) => bail!(
            Explanation::new(format!(
                "nothing was deleted: you were removed from the cluster, but your key shares are still in {keystores}"
            ))
            .help(format!(
                "Run the node, which will archive them after epoch {last}. Then run this command again"
            ))
        ),
        SharesState::Behind(last) | SharesState::LacksLock(last) => bail!(
            Explanation::new(format!(
                "nothing was deleted: the key shares in {keystores} expire after epoch {last}, and this node does not have the new ones"
            ))
            .help("If you are still an operator, `phalanx status` shows how to get the new key shares")
            .help(
                "If you were removed, delete that directory and former-locks manually once the other operators confirm that their new \
                 key shares are safe"
            )
        ),
        _ => Ok(()),
    }
}
