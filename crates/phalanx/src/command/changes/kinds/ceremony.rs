//! What the kinds of change with a key ceremony have in common: the checks that this node can take part, and the notes on its restarts.

use std::path::Path;

use anyhow::{Context, bail, ensure};
use cluster::OperatorName;
use cluster::words::{count, duration};
use custody::KeystoreDirectory;
use diagnosis::status::Peer;
use dkg::NOTICE_EPOCHS;
use error_help::Explanation;
use reconfiguration::Content;
use setup::suggestion::restarts_below_threshold;
use store::chain_file::ChainFile;
use store::clock::{EpochClock, unix_now};
use store::lock_rotation::NodePaths;

use crate::arguments::Approver;
use crate::command::changes::node::OpenedNode;
use crate::command::changes::review::Review;

const NODE_LEAVES_ITS_SANDBOX: &str = "Your node will restart and run without its sandbox until the change is finished. Confirm the change with the other \
     operators first, by phone or in person.";

const NODE_WILL_STOP: &str =
    "YOU ARE LEAVING THE CLUSTER: after this change, your node will stop and no longer sign for it.";

const NEW_KEYSTORES_AND_BACKUP_NEEDED: &str = "If you use a validator client or remote signer, it will need the new keystores. The node's log will show where they are.\nMake a \
     new backup as soon as the key ceremony is complete.";

const ALL_NODES_RESTART: &str = "All nodes restart together between two slots. Only make this change while the chain is finalising, and make a new backup \
     afterwards.";

const SMALL_CLUSTER_PAUSES: &str =
    "a cluster of two or three nodes misses the duties of up to three slots when its nodes restart together";

const KEYS_PAUSE: &str = "since Izar, the cluster misses the duties of up to 16 slots when its nodes restart together. Choose a time without a proposal";
const CANNOT_TAKE_PART: &str = "this node cannot take part in the key ceremony";

/// With up to this many salts among its keystores, a node starts in time without its key cache.
const FEW_SALTS: usize = 4;

/// Fails if the change is invalid, or if this node contributes its key shares and is not ready for that.
pub(super) fn require_ready_if_needed(node: &OpenedNode<'_>, content: &Content) -> anyhow::Result<()> {
    // A ceremony needs the approval of exactly those operators who contribute key shares to it.
    if content.check(node.lock(), unix_now())?.operators.contains(&node.me()) {
        require_ready(node).context(CANNOT_TAKE_PART)?;
    }
    Ok(())
}

/// Adds the notes and warnings of a ceremony that makes new keys or new shares.
pub(super) fn add_new_keystores(review: &mut Review, node: &OpenedNode<'_>, content: &Content) {
    review.warnings.extend(restarts_below_threshold(node.lock(), content));

    let last = if content.removes(node.me()) { NODE_WILL_STOP } else { NEW_KEYSTORES_AND_BACKUP_NEEDED };
    review.notes.extend([NODE_LEAVES_ITS_SANDBOX, last].map(str::to_owned));
}

/// Checks that all nodes can move validators in or out, and adds the notes and warnings of their joint restart.
pub(super) fn add_joint_restart(
    review: &mut Review,
    node: &OpenedNode<'_>,
    content: &Content,
) -> anyhow::Result<()> {
    if let Some(status) = node.changes.status(&node.settings.running) {
        require_support(&status.peers, "removing and importing validators", |peer| peer.moves_validators)?;
    }
    require_ready(node).context(CANNOT_TAKE_PART)?;

    if node.lock().definition.operators.len() <= 3 {
        review.warnings.push(SMALL_CLUSTER_PAUSES.to_owned());
    }
    if !has_bls(node) {
        review.warnings.push(KEYS_PAUSE.to_owned());
    }
    review.warnings.extend(restarts_below_threshold(node.lock(), content));
    review.warnings.extend(slow_start(&paths(node).keystores));

    review.notes.extend([ALL_NODES_RESTART, NODE_LEAVES_ITS_SANDBOX].map(str::to_owned));
    Ok(())
}

pub(super) fn paths(node: &OpenedNode<'_>) -> NodePaths {
    NodePaths::new(&node.data(), node.settings.signing.validator_keys_dir.as_deref())
}

/// Describes how long after a ceremony the new key shares begin to sign. The text gives a duration if the chain is known, and otherwise a
/// number of epochs.
pub(super) fn notice_period(node: &OpenedNode<'_>) -> String {
    let chain_file = ChainFile::of(&node.data());
    // An unreadable chain file counts as an unknown chain.
    let known_chain = chain_file.known(node.lock().definition.fork_version).unwrap_or(None);
    match known_chain.map(|chain| EpochClock::of(&chain.spec)) {
        Some(clock) => {
            let seconds = NOTICE_EPOCHS * clock.slots_per_epoch * clock.slot_duration_ms / 1_000;
            format!("about {}", duration(seconds))
        }
        None => format!("about {NOTICE_EPOCHS} epochs"),
    }
}

/// Checks that this node can take part in the key ceremony for a cluster change. Without this check, the ceremony could fail after all
/// other operators have approved.
///
/// The node needs all its key shares in local keystores, and must be able to replace its cluster lock and keystores. The shares must not be
/// set to expire. After a restore from backup, the shares must also have been confirmed as current.
fn require_ready(opened: &OpenedNode<'_>) -> anyhow::Result<()> {
    let (pending_changes, Approver { node, signing, .. }) = (&opened.changes, opened.settings);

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
    paths(opened).require_replaceable()?;
    // Refuse if `phalanx edit` has already stored an expiry epoch for these key shares in the ledger. Only a running node can be queried. A
    // stopped node checks this later, when it starts the ceremony.
    if pending_changes.is_node_running() {
        pending_changes.runtime.block_on(pending_changes.ledger().require_unchanged())?;
    }
    Ok(())
}

/// Returns a warning if the node will start slowly, because the change invalidates its key cache.
fn slow_start(keystores: &Path) -> Option<String> {
    let salts = KeystoreDirectory::read(keystores, None).ok()?.0.count_salts();
    (salts > FEW_SALTS).then(|| {
        format!(
            "your keystores have {salts} different salts, so your node may need up to {salts} seconds to unlock them after this change. \
             To avoid missed duties, first run `phalanx keys password-files` or `phalanx keys encrypt`, and restart the node"
        )
    })
}

/// Fails if a peer's software cannot move validators. It would ignore the suggestion, so its operator would never see it.
pub(super) fn require_support(
    peers: &[Peer],
    feature: &str,
    has_it: fn(&Peer) -> bool,
) -> anyhow::Result<()> {
    let is_outdated = |peer: &Peer| !peer.is_me && peer.lock_hash.is_some() && !has_it(peer);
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
            "support for {feature} is missing at {}",
            setup::joining::listed(&outdated)
        ))
        .help("Upgrade all nodes, including yours, to this release of Phalanx, and restart them")
    )
}

pub(super) fn require_bls(node: &OpenedNode<'_>) -> anyhow::Result<()> {
    ensure!(
        has_bls(node),
        "since the Izar fork, no validator can use a BLS key. This release cannot add validators after it"
    );
    Ok(())
}

/// Asks no beacon node. An unknown chain counts as before Izar.
fn has_bls(node: &OpenedNode<'_>) -> bool {
    let known = ChainFile::of(&node.data()).known(node.lock().definition.fork_version).unwrap_or(None);
    known.is_none_or(|chain| chain.spec.fork_at(EpochClock::of(&chain.spec).current_epoch()).has_bls())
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
        assert!(
            require_support(&peers, "moves", |peer| peer.moves_validators).is_ok(),
            "a peer that has not reported is not outdated"
        );

        peers.push(earlier);
        let error = require_support(&peers, "moves", |peer| peer.moves_validators)
            .expect_err("it lacks support")
            .to_string();
        assert!(error.contains("is missing at operator 3"), "{error}");
    }

    #[test]
    fn only_many_salts_make_the_start_slow() {
        let place = tempfile::tempdir().expect("a directory");
        let keystores = place.path().join("all");
        std::fs::create_dir(&keystores).expect("made");

        for number in 1..=FEW_SALTS + 1 {
            assert_eq!(slow_start(&keystores), None);

            let own = place.path().join(number.to_string());
            std::fs::create_dir(&own).expect("made");
            let shares = custody::NodeShares::from(vec![
                bls::SecretKey::from_wide_be(&[number as u8]).expect("not zero"),
            ]);
            shares.write_keystores(&own, custody::Protection::Insecure, None).expect("written");
            let name = format!("keystore-{number}.json");
            std::fs::rename(own.join("keystore-insecure-0.json"), keystores.join(name)).expect("moved");
        }
        assert!(slow_start(&keystores).is_some_and(|warning| warning.contains("5 different salts")));
    }
}
