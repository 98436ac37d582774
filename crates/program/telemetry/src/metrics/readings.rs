//! Takes snapshots of the node's metrics, such as beacon node latency and consensus rounds, for the periodic checks in the `health` module.

use std::collections::BTreeMap;

use beacon::Client;
use diagnosis::Readiness;
use duty::DutyKind;
use net::{Host, PeerReading};

use super::{Metrics, OfDuty};

/// A snapshot of the node's state for the health checks. Counts and sums are totals since the node started.
#[derive(Clone, Default)]
pub(crate) struct Readings {
    pub(crate) quorum: usize,
    pub(crate) wants_builders: bool,
    pub(crate) is_syncing: bool,
    /// The other nodes, in the operators' order.
    pub(crate) peers: Vec<PeerReading>,
    /// The total duration in seconds and the number of beacon node requests, by request kind.
    pub(crate) requests: BTreeMap<&'static str, (f64, u64)>,
    pub(crate) uses_fallback: bool,
    pub(crate) has_pending_validators: bool,
    pub(crate) registration_errors: u64,
    /// The effective number of consensus rounds for the latest block or the latest attestation, whichever is higher.
    ///
    /// Phalanx's fast protocol can skip a round almost instantly, for example if the leader is offline. So with that protocol, any decision
    /// within the first round's timeout counts as 1 round.
    pub(crate) rounds: i64,
    /// Whether the beacon node built the latest fetched block itself.
    pub(crate) is_block_local: bool,
    pub(crate) is_fee_recipient_wrong: bool,
    pub(crate) heads: u64,
    pub(crate) late_heads: u64,
    pub(crate) sync_duties: u64,
    pub(crate) differing_heads: u64,
}

impl Metrics {
    /// Returns a snapshot of the values that the health checks examine. A labelled metric that has not been recorded yet reads as 0, and is
    /// not added to the Prometheus output.
    pub(crate) fn read(
        &self,
        ready: Readiness,
        host: &Host,
        client: &Client,
        wants_builders: bool,
    ) -> Readings {
        let rounds = |kind| self.consensus.costly_rounds(kind);
        let sync = OfDuty { duty: DutyKind::SyncMessage.name() };
        Readings {
            quorum: qbft::quorum(host.nodes()),
            wants_builders,
            is_syncing: ready == Readiness::BeaconNodeSyncing,
            peers: host.peer_readings(),
            requests: client.latency_totals(),
            uses_fallback: client.uses_fallback(),
            has_pending_validators: self.upstream.pending.get() > 0,
            registration_errors: self.registration_errors.get(),
            rounds: rounds(DutyKind::Proposer).max(rounds(DutyKind::Attester)),
            is_block_local: self.upstream.proposal_blinded.get() == 2,
            is_fee_recipient_wrong: self.upstream.proposal_fees.get() == 2,
            heads: self.upstream.heads.get(),
            late_heads: self.upstream.late_heads.get(),
            sync_duties: self.tracker.expected.get(&sync).map_or(0, |duties| duties.get()),
            differing_heads: self.heads_differed.get(&sync).map_or(0, |slots| slots.get()),
        }
    }
}
