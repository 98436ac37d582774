//! Logs the results of the rollback check, in which peers report what they have seen this node sign. The check detects an outdated slashing
//! protection database, and two processes that run with the same node key.

use duty::{DoppelgangerEnd, DuplicateStatus, EngineEvent, InstanceId, TrustReason, Watermark};
use qbft::PeerIndex;

pub(super) fn log(event: &EngineEvent, peer_name: impl Fn(PeerIndex) -> String) {
    let names = |peers: &[PeerIndex]| peers.iter().map(|peer| peer_name(*peer)).collect::<Vec<String>>();
    match event {
        EngineEvent::LedgerTrusted(TrustReason::Peers(peers)) => {
            let peers = names(peers);
            tracing::info!(topic = "witness", ?peers, "Slashing DB confirmed by peers");
        }
        EngineEvent::LedgerTrusted(reason) => {
            tracing::warn!(
                topic = "witness",
                ground = ?reason,
                "Trusting the slashing DB without confirmation: no peer reported this node's latest signatures within two epochs"
            );
        }
        EngineEvent::LedgerBehind { validators, ledger, seen, peers } => {
            let ledger = shown(ledger);
            let seen = shown(seen);
            let peers = names(peers);
            tracing::error!(
                topic = "witness",
                validators,
                ledger,
                seen,
                ?peers,
                help = "this node will not sign anything at or below what its peers have seen. See docs/operate/slashing-protection.md",
                "Slashing DB is missing signatures that peers have seen: it was restored, copied or lost"
            );
        }
        EngineEvent::FalseWatermarks(peer) => {
            let peer = peer_name(*peer);
            tracing::warn!(topic = "witness", peer, "Peer reported future-dated signatures from this node");
        }
        EngineEvent::RunsTwice { status, peers, other } => {
            let peers = names(peers);
            let other = other.map(since);
            runs_twice(*status, &peers, other);
        }
        EngineEvent::PeerRunsTwice { peer, older, newer } => {
            let peer = peer_name(*peer);
            let older = since(*older);
            let newer = since(*newer);
            tracing::error!(
                topic = "witness",
                peer,
                older,
                newer,
                help = "tell the peer's operator",
                "Two nodes are running with this peer's node key"
            );
        }
        EngineEvent::PeerRunsOnce(peer) => {
            let peer = peer_name(*peer);
            tracing::info!(topic = "witness", peer, "Peer's duplicate node has stopped");
        }
        _ => {}
    }
}

/// Logs `event` with wording for a node that was restored from a backup. The usual messages would mislead, because after a restore:
///
/// - An outdated slashing protection database is expected.
/// - The doppelganger check has another purpose: to find out whether the cluster has replaced its key shares since the backup. Attestations
///   that it finds on chain probably come from the cluster's other nodes, not from a rogue client.
pub(super) fn log_after_restore(event: &EngineEvent) {
    match event {
        EngineEvent::LedgerBehind { validators, seen, .. } => tracing::info!(
            topic = "witness",
            validators,
            seen = shown(seen),
            "Slashing DB caught up from peers after restore"
        ),
        EngineEvent::DoppelgangerFound { epoch, validators, .. } => tracing::warn!(
            topic = "backup", %epoch, validators = validators.len(),
            help = "this is normal just after a restore. If it persists, check the peer connections. If the cluster has reshared since \
                    the backup, stop this node: see docs/operate/restore.md",
            "Restored node is waiting: the validators are active, but too few peers have been seen signing with the same key share set"
        ),
        EngineEvent::DoppelgangerCheckEnded(DoppelgangerEnd::PeersSign) => {
            tracing::info!(
                topic = "backup",
                "Restored key shares are current; signing resumes once the slashing DB is confirmed"
            );
        }
        EngineEvent::DoppelgangerCheckEnded(DoppelgangerEnd::Quiet) => {
            tracing::info!(
                topic = "backup",
                "The chain shows no sign of newer key shares; signing resumes once the slashing DB is confirmed"
            );
        }
        _ => {}
    }
}

fn runs_twice(status: DuplicateStatus, peers: &[String], other: Option<String>) {
    match status {
        DuplicateStatus::Single => {
            tracing::info!(topic = "witness", "Duplicate of this node has stopped")
        }
        DuplicateStatus::Unconfirmed => {
            tracing::warn!(
                topic = "witness",
                ?peers,
                other,
                "Unconfirmed report of a second node with this node's key"
            );
        }
        DuplicateStatus::Older => {
            tracing::error!(
                topic = "witness",
                ?peers,
                other,
                help = "stop one of the two nodes",
                "A second node was started with this node's key; this node continues signing"
            );
        }
        DuplicateStatus::Newer => {
            tracing::error!(
                topic = "witness",
                ?peers,
                other,
                help = "stop one of the two nodes",
                "Another node was already running with this node's key; this node will not sign anything slashable"
            );
        }
    }
}

/// Formats one running instance of a node for the log, as "ID, since N s after genesis". The ID is shortened, and the time is when the
/// process started.
fn since(instance: InstanceId) -> String {
    let InstanceId { began, nonce } = instance;
    let name = const_hex::encode(&nonce[..4]);
    format!("{name}, since {} s after genesis", began.0 / 1_000_000_000)
}

fn shown(mark: &Watermark) -> String {
    let epoch = mark.vote.map_or("-".to_owned(), |vote| vote.target.to_string());
    let slot = mark.block.map_or("-".to_owned(), |slot| slot.to_string());
    format!("target epoch {epoch}, block slot {slot}")
}
