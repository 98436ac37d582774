//! Metrics of the beacon node and the validators, under Charon's names.

use std::sync::Arc;
use std::time::Duration;

use beacon::api::Validator;
use beacon::api::ValidatorStatus::{PendingInitialized, PendingQueued};
use duty::DutyKind;
use earnings::FeeOutcome::{self, Diverted, Missing, Paid, Underpaid, Unknown};
use eth::Slot;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use super::validators::ValidatorSeries;
use super::{OfDuty, slot_histogram};

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Address {
    addr: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Outcome {
    outcome: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Version {
    version: String,
    beacon_id: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ExecutionVersion {
    version: String,
}

/// Metrics for what the beacon nodes report about themselves, the chain and the validators.
#[derive(Clone)]
pub struct UpstreamMetrics {
    peers: Gauge,
    version: Family<Version, Gauge>,
    head_slot: Family<Address, Gauge>,
    head_delay: Family<Address, Histogram>,
    pub(super) proposal_blinded: Gauge,
    pub(super) proposal_fees: Gauge,
    blocks_missing: Family<OfDuty, Counter>,
    left_out: Family<OfDuty, Counter>,
    block_fees: Family<Outcome, Counter>,
    execution_version: Family<ExecutionVersion, Gauge>,
    pub(super) validators: ValidatorSeries,
    // Not registered: totals for the health checks, which can neither read a histogram nor list a family.
    pub(super) heads: Counter,
    pub(super) late_heads: Counter,
    pub(super) pending: Gauge,
}

impl Default for UpstreamMetrics {
    fn default() -> UpstreamMetrics {
        UpstreamMetrics {
            peers: Gauge::default(),
            version: Family::default(),
            head_slot: Family::default(),
            head_delay: Family::new_with_constructor(slot_histogram),
            proposal_blinded: Gauge::default(),
            proposal_fees: Gauge::default(),
            blocks_missing: Family::default(),
            left_out: Family::default(),
            block_fees: Family::default(),
            execution_version: Family::default(),
            validators: ValidatorSeries::default(),
            heads: Counter::default(),
            late_heads: Counter::default(),
            pending: Gauge::default(),
        }
    }
}

impl UpstreamMetrics {
    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register("app_beacon_node_peers", "Beacon node peer count", self.peers.clone());
        registry.register("app_beacon_node_version", "Beacon node version", self.version.clone());
        let slot = "Slot of the latest head that the beacon node announced";
        registry.register("app_beacon_node_sse_head_slot", slot, self.head_slot.clone());
        let delay = "Seconds from the start of a slot until its head event";
        registry.register("app_beacon_node_sse_head_delay", delay, self.head_delay.clone());
        let blinded = "Whether the latest fetched block came from a builder (1) or not (2)";
        registry.register("core_fetcher_proposal_blinded", blinded, self.proposal_blinded.clone());
        let fees = "Whether the beacon node's latest block pays the fee recipient (1) or not (2)";
        registry.register(
            "core_fetcher_proposal_local_mismatch_fee_recipient",
            fees,
            self.proposal_fees.clone(),
        );
        let missing = "Published blocks that were orphaned";
        registry.register("core_tracker_inclusion_missed", missing, self.blocks_missing.clone());
        // An alert on the increase needs the value before it.
        drop(self.blocks_missing.get_or_create(&OfDuty { duty: DutyKind::Proposer.name() }));
        let checked = "The cluster's blocks, by the outcome of the on-chain fee check";
        registry.register("phalanx_block_fees", checked, self.block_fees.clone());
        for outcome in [Paid, Unknown, Underpaid, Diverted, Missing] {
            drop(self.block_fees.get_or_create(&Outcome { outcome: outcome.name() }));
        }
        let left_out = "Published attestations and sync committee messages that were not included in time";
        registry.register("phalanx_signatures_left_out", left_out, self.left_out.clone());
        for kind in [DutyKind::Attester, DutyKind::SyncMessage] {
            self.left_out(kind, 0);
        }
        let execution = "Execution client version";
        registry.register("app_execution_layer_version", execution, self.execution_version.clone());
        self.validators.register(registry);
    }

    pub fn peers(&self, peers: u64) {
        self.peers.set(i64::try_from(peers).unwrap_or(i64::MAX));
    }

    pub fn version(&self, version: String) {
        self.version.clear();
        self.version.get_or_create(&Version { version, beacon_id: "0".to_owned() }).set(1);
    }

    /// Records a beacon node's new head, and how long after the start of its slot it arrived.
    pub fn head(&self, addr: &str, slot: Slot, delay: Duration) {
        let address = Address { addr: addr.to_owned() };
        self.head_slot.get_or_create(&address).set(i64::try_from(slot.0).unwrap_or(i64::MAX));
        self.head_delay.get_or_create(&address).observe(delay.as_secs_f64());
    }

    /// Counts a block that this node has adopted as its chain head. It also counts as late if `delay`, the time since the start of its
    /// slot, exceeds 4 seconds.
    ///
    /// Call this once per head, not once per beacon node. A slow beacon node costs no attestation if another one reports the head on time.
    pub fn followed_head(&self, delay: Duration) {
        self.heads.inc();
        self.late_heads.inc_by(u64::from(delay > Duration::from_secs(4)));
    }

    /// Sets the gauge that shows where the latest fetched block came from: 1 for a builder (a blinded block), and 2 for a locally built
    /// block.
    pub fn fetched_block(&self, is_blinded: bool) {
        self.proposal_blinded.set(if is_blinded { 1 } else { 2 });
    }

    /// Updates the gauge that shows whether the latest locally built block (one not from a builder) pays the expected fee recipient: 1 if
    /// it does, 2 if not.
    pub fn local_block(&self, pays_recipient: bool) {
        self.proposal_fees.set(if pays_recipient { 1 } else { 2 });
    }

    /// Counts a published block that is not part of the chain.
    pub fn block_missing(&self) {
        self.blocks_missing.get_or_create(&OfDuty { duty: DutyKind::Proposer.name() }).inc();
    }

    /// Counts published signatures that no block has included in time.
    pub fn left_out(&self, kind: DutyKind, signatures: usize) {
        self.left_out.get_or_create(&OfDuty { duty: kind.name() }).inc_by(signatures as u64);
    }

    /// Counts one proposed block by `outcome`, which says whether its fees reached the validator's fee recipient.
    pub fn block_fee(&self, outcome: FeeOutcome) {
        self.block_fees.get_or_create(&Outcome { outcome: outcome.name() }).inc();
    }

    pub fn execution_version(&self, version: String) {
        self.execution_version.clear();
        self.execution_version.get_or_create(&ExecutionVersion { version }).set(1);
    }

    /// Updates the gauges for each validator's balance and status, and for the number of pending validators.
    pub fn validators(&self, validators: Arc<Vec<Validator>>) {
        let pending =
            validators.iter().filter(|one| matches!(one.status, PendingInitialized | PendingQueued));
        self.pending.set(pending.count() as i64);
        self.validators.set(validators);
    }
}
