//! Logs the results of the rollback check: ledgers that are behind, and nodes that run twice.

use duty::{DoppelgangerEnd, DuplicateStatus, InstanceId, Notice, TrustReason, Watermark};
use qbft::PeerIndex;

pub(super) fn log(notice: &Notice, peer_name: impl Fn(PeerIndex) -> String) {
    let names = |peers: &[PeerIndex]| peers.iter().map(|peer| peer_name(*peer)).collect::<Vec<String>>();
    match notice {
        Notice::LedgerTrusted(TrustReason::Peers(peers)) => {
            let peers = names(peers);
            tracing::info!(
                topic = "witness",
                ?peers,
                "trusting the slashing ledger: peers have reported the signatures that they have seen of this node"
            );
        }
        Notice::LedgerTrusted(reason) => {
            tracing::warn!(
                topic = "witness",
                ground = ?reason,
                "trusting the slashing ledger after two epochs without a report: no peer could tell which signatures \
                 it has seen of this node"
            );
        }
        Notice::LedgerBehind { validators, ledger, seen, peers } => {
            let ledger = shown(ledger);
            let seen = shown(seen);
            let peers = names(peers);
            tracing::error!(
                topic = "witness",
                validators,
                ledger,
                seen,
                ?peers,
                "the slashing ledger lacks signatures that peers have seen: it was restored, copied or lost. This \
                 node signs nothing up to what the peers have seen. See docs/operate/slashing-ledger.md"
            );
        }
        Notice::FalseWatermarks(peer) => {
            let peer = peer_name(*peer);
            tracing::warn!(topic = "witness", peer, "a peer reports signatures of this node from the future");
        }
        Notice::RunsTwice { status, peers, other } => {
            let peers = names(peers);
            let other = other.map(since);
            runs_twice(*status, &peers, other);
        }
        Notice::PeerRunsTwice { peer, older, newer } => {
            let peer = peer_name(*peer);
            let older = since(*older);
            let newer = since(*newer);
            tracing::error!(
                topic = "witness",
                peer,
                older,
                newer,
                "two nodes run with this peer's key. Tell its operator"
            );
        }
        Notice::PeerRunsOnce(peer) => {
            let peer = peer_name(*peer);
            tracing::info!(topic = "witness", peer, "only one node runs with this peer's key again");
        }
        _ => {}
    }
}

/// After a restore an old ledger is expected, and the doppelganger check is about other key shares, not about whole keys.
pub(super) fn log_after_restore(notice: &Notice) {
    match notice {
        Notice::LedgerBehind { validators, seen, .. } => tracing::info!(
            topic = "witness",
            validators,
            seen = shown(seen),
            "the peers have reported what this node signed after its backup, and the slashing ledger has it now"
        ),
        Notice::DoppelgangerFound { epoch, validators, .. } => tracing::warn!(
            topic = "backup", %epoch, validators = validators.len(),
            "the beacon node has seen messages of the validators, but this restored node has not yet seen enough peers that sign with its \
             key shares, so it waits. That is usual just after a restore. If it lasts, check the connections to the peers. If the \
             cluster has got new key shares since the backup, stop this node: see docs/operate/machine-gone.md"
        ),
        Notice::DoppelgangerCheckEnded(DoppelgangerEnd::PeersSign) => {
            tracing::info!(
                topic = "backup",
                "the cluster signs with the key shares of this restored node: this node signs again as soon as its slashing ledger is confirmed too"
            );
        }
        Notice::DoppelgangerCheckEnded(DoppelgangerEnd::Quiet) => {
            tracing::info!(
                topic = "backup",
                "no other key shares attest for these validators: this node signs again as soon as its slashing ledger is confirmed too"
            );
        }
        _ => {}
    }
}

fn runs_twice(status: DuplicateStatus, peers: &[String], other: Option<String>) {
    match status {
        DuplicateStatus::Single => {
            tracing::info!(topic = "witness", "only one node runs with this node's key again")
        }
        DuplicateStatus::Unconfirmed => {
            tracing::warn!(
                topic = "witness",
                ?peers,
                other,
                "some peers report a second node with this node's key, but too few to be believed"
            );
        }
        DuplicateStatus::Older => {
            tracing::error!(
                topic = "witness",
                ?peers,
                other,
                "a second node runs with this node's key and was started later. This one continues. Stop one of the \
                 two"
            );
        }
        DuplicateStatus::Newer => {
            tracing::error!(
                topic = "witness",
                ?peers,
                other,
                "a second node runs with this node's key and was started earlier. This one signs nothing slashable. \
                 Stop one of the two"
            );
        }
    }
}

/// Names a run of a node by its nonce and start.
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
