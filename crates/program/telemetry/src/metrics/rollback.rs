//! Metrics of the rollback check, in which peers confirm that this node's slashing protection database is not missing signatures. They also
//! report if two nodes run with the same identity key.

use duty::{DuplicateStatus, EngineEvent};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use qbft::PeerIndex;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Peer {
    peer: String,
}

#[derive(Clone, Default)]
pub(super) struct RollbackMetrics {
    withholds: Gauge,
    votes_from: Gauge,
    behind: Counter,
    runs_twice: Gauge,
    peer_runs_twice: Family<Peer, Gauge>,
    false_watermarks: Family<Peer, Counter>,
}

impl RollbackMetrics {
    pub(super) fn register(&self, registry: &mut Registry) {
        let withholds = "1 while slashable signatures are withheld because the slashing DB is not yet confirmed or a second node has this node's key";
        registry.register("phalanx_signing_withheld", withholds, self.withholds.clone());
        let votes_from = "Epoch from which a newly started node signs attestations even if no more peers respond; 0 when it is not waiting";
        registry.register("phalanx_votes_from_epoch", votes_from, self.votes_from.clone());
        let behind = "Validators for which peers had seen signatures that were missing from the slashing DB";
        registry.register("phalanx_ledger_behind", behind, self.behind.clone());
        let twice = "Whether a second node has this node's key: 0 no, 1 unconfirmed, 2 yes and this node is older, 3 yes and this node is newer";
        registry.register("phalanx_runs_twice", twice, self.runs_twice.clone());
        let peer = "1 while two nodes are using this peer's key";
        registry.register("phalanx_peer_runs_twice", peer, self.peer_runs_twice.clone());
        let claims = "Times a peer reported signatures that this node cannot have made";
        registry.register("phalanx_false_testimonies", claims, self.false_watermarks.clone());
    }

    pub(super) fn withhold(&self, withholds: bool) {
        self.withholds.set(withholds.into());
    }

    pub(super) fn votes_from(&self, epoch: u64) {
        self.votes_from.set(i64::try_from(epoch).unwrap_or(i64::MAX));
    }

    pub(super) fn count(&self, event: &EngineEvent, name: impl Fn(PeerIndex) -> String) {
        let label = |peer: &PeerIndex| Peer { peer: name(*peer) };
        match event {
            EngineEvent::LedgerBehind { validators, .. } => drop(self.behind.inc_by(*validators as u64)),
            EngineEvent::RunsTwice { status, .. } => drop(self.runs_twice.set(number(*status))),
            EngineEvent::PeerRunsTwice { peer, .. } => {
                self.peer_runs_twice.get_or_create(&label(peer)).set(1);
            }
            EngineEvent::PeerRunsOnce(peer) => {
                self.peer_runs_twice.get_or_create(&label(peer)).set(0);
            }
            EngineEvent::FalseWatermarks(peer) => {
                self.false_watermarks.get_or_create(&label(peer)).inc();
            }
            _ => {}
        }
    }
}

fn number(status: DuplicateStatus) -> i64 {
    match status {
        DuplicateStatus::Single => 0,
        DuplicateStatus::Unconfirmed => 1,
        DuplicateStatus::Older => 2,
        DuplicateStatus::Newer => 3,
    }
}
