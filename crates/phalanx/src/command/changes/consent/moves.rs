//! The checks before an operator approves that validators leave the cluster, or join it with existing keys.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, bail, ensure};
use cluster::{GroupKey, OperatorName};
use custody::{FullKeys, KeystoreDirectory, Passphrase};
use diagnosis::status::Peer;
use error_help::Explanation;
use reconfiguration::Content;
use reconfiguration::import::Import;
use staking::burn;
use staking::chain_view::ChainView;
use store::lock_rotation::NodePaths;

use super::readiness::require_ready_for_ceremony;
use super::{CheckedChange, describe_notice_period, texts};
use crate::arguments::Approver;
use crate::command::changes::import::{self, OnChain};
use crate::command::changes::pending_changes::PendingChanges;
use crate::command::changes::removal;
use crate::errors::Help;

const ALL_NODES_RESTART: &str = "All nodes restart together between two slots. Only make this change while the chain is finalising, and make a new backup \
     afterwards.";

const SMALL_CLUSTER_PAUSES: &str =
    "a cluster of two or three nodes misses the duties of up to three slots when its nodes restart together";

const NEVER_RUN_THE_ORIGINALS: &str = "THE ORIGINAL KEYS MUST NEVER RUN AGAIN. If you use a validator client or remote signer, it will need the new keystores.";

const KEYS_STAY_ON_DISK: &str = "Your node keeps a copy of the full keys until the change has ended. Keep the original keystores until the \
     validators attest and every operator has a new backup.";

impl CheckedChange {
    pub(in crate::command::changes) fn of_removal(
        pending_changes: &PendingChanges<'_>,
        approver: &Approver,
        content: &Content,
        chain: &ChainView,
    ) -> anyhow::Result<CheckedChange> {
        let removal::Review { lines, notes, warnings, strands_validators } =
            removal::review(pending_changes, content, chain);

        CheckedChange {
            lines,
            notes,
            warnings,
            strands_validators,
            ..CheckedChange::new(pending_changes, approver)
        }
        .with_joint_restart(pending_changes, approver, content)
    }

    /// Checks an import, and describes each validator as the chain shows it. `keys` is set if this operator is suggesting it now.
    pub(in crate::command::changes) fn of_import(
        pending_changes: &PendingChanges<'_>,
        approver: &Approver,
        (content, import): (&Content, &Import),
        on_chain: &BTreeMap<GroupKey, OnChain>,
        keys: Option<FullKeys>,
    ) -> anyhow::Result<CheckedChange> {
        let lock = &pending_changes.lock;
        let (mut lines, mut warnings) =
            import::describe(import, on_chain, pending_changes.roster(&approver.running))?;
        let before = lock.validators.len();
        lines.insert(0, format!("validators: {before} → {}", before + import.validators.len()));
        warnings.extend(burn::validator_warnings(
            lock.definition.fork_version,
            &setup::suggestion::imported_addresses(import),
        ));

        let when = format!(
            "The doppelganger check for these validators begins {} after the last approval. They miss their duties until they have been \
             offline for two more epochs.",
            describe_notice_period(pending_changes)
        );
        let notes = vec![when, NEVER_RUN_THE_ORIGINALS.to_owned()];
        let mut checked =
            CheckedChange { lines, notes, warnings, ..CheckedChange::new(pending_changes, approver) }
                .with_joint_restart(pending_changes, approver, content)?;

        if import.dealer == pending_changes.pool().me().0 {
            let passphrase = keystore_passphrase(pending_changes, approver)?;
            match keys {
                Some(keys) => checked.keys_to_import = Some((keys, passphrase)),
                None => require_stored_keys(pending_changes, import, passphrase.as_ref())?,
            }
            checked.notes.push(KEYS_STAY_ON_DISK.to_owned());
        }
        Ok(checked)
    }

    fn with_joint_restart(
        mut self,
        pending_changes: &PendingChanges<'_>,
        approver: &Approver,
        content: &Content,
    ) -> anyhow::Result<CheckedChange> {
        if let Some(status) = pending_changes.status(&approver.running) {
            require_support(&status.peers)?;
        }
        require_ready_for_ceremony(pending_changes, approver)
            .context("this node cannot take part in the key ceremony")?;

        let lock = &pending_changes.lock;
        if lock.definition.operators.len() <= 3 {
            self.warnings.push(SMALL_CLUSTER_PAUSES.to_owned());
        }
        self.warnings.extend(setup::suggestion::restarts_below_threshold(lock, content));
        self.warnings.extend(removal::slow_start(&node_paths(pending_changes, approver).keystores));

        self.notes.extend([ALL_NODES_RESTART, texts::NODE_LEAVES_ITS_SANDBOX].map(str::to_owned));
        Ok(self)
    }
}

fn node_paths(pending_changes: &PendingChanges<'_>, approver: &Approver) -> NodePaths {
    NodePaths::new(&pending_changes.node.data(), approver.signing.validator_keys_dir.as_deref())
}

/// Returns the passphrase of the node's keystores, if they need one. Only then is the running node sure to know it.
fn keystore_passphrase(
    pending_changes: &PendingChanges<'_>,
    approver: &Approver,
) -> anyhow::Result<Option<Passphrase>> {
    let (keystores, _) = KeystoreDirectory::read(&node_paths(pending_changes, approver).keystores, None)?;
    let (_, without_password) = keystores.own_passwords();

    let sources = approver.signing.sources(pending_changes.node, &pending_changes.lock)?;
    Ok(sources.passphrase.filter(|_| without_password > 0))
}

fn require_stored_keys(
    pending_changes: &PendingChanges<'_>,
    import: &Import,
    passphrase: Option<&Passphrase>,
) -> anyhow::Result<()> {
    const WHY: &str = "this node is to split the keys, but does not have them";
    const HELP: &str = "Decline or retract the suggestion, then suggest the import again";

    let stored =
        store::keys_to_import::read(&pending_changes.node.data(), passphrase).context(WHY).help(HELP)?;
    let stored: BTreeSet<GroupKey> = stored.validators().collect();
    ensure!(import.keys().all(|key| stored.contains(&key)), Explanation::new(WHY).help(HELP));
    Ok(())
}

/// Fails if a peer's software cannot move validators. It would ignore the suggestion, so its operator would never see it.
fn require_support(peers: &[Peer]) -> anyhow::Result<()> {
    let is_outdated = |peer: &Peer| !peer.is_me && peer.lock_hash.is_some() && !peer.moves_validators;
    let outdated: Vec<_> = peers
        .iter()
        .enumerate()
        .filter(|(_, peer)| is_outdated(peer))
        .map(|(position, _)| OperatorName::at(position))
        .collect();
    if outdated.is_empty() {
        return Ok(());
    }

    bail!(
        Explanation::new(format!(
            "support for removing and importing validators is missing at {}",
            setup::joining::listed(&outdated)
        ))
        .help("Upgrade all nodes, including yours, to this release of Phalanx, and restart them")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_with_the_same_version_but_without_support_is_named() {
        let program = Some("Phalanx 0.8.0".to_owned());
        let own = Peer { is_me: true, program: program.clone(), ..Peer::default() };
        let earlier = Peer { program, lock_hash: Some(eth::Root::ZERO), ..Peer::default() };
        let current = Peer { moves_validators: true, ..earlier.clone() };

        let mut peers = vec![own, current, Peer::default()];
        assert!(require_support(&peers).is_ok(), "a peer that has not reported is not outdated");

        peers.push(earlier);
        let error = require_support(&peers).expect_err("it lacks support").to_string();
        assert!(error.contains("is missing at operator 3"), "{error}");
    }
}
