//! The node's Prometheus metrics, under the names that dashboards use.

mod beacon_nodes;
mod blocks;
mod consensus;
mod readings;
mod rollback;
mod status;
mod tracker;
mod upstream;
mod validators;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;

use cluster::GroupKey;
use diagnosis::Identity;
use duty::priority::CommonPriorities;
use duty::{Duty, DutyKind, EngineEvent, Time};
use eth::Spec;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use self::beacon_nodes::BeaconNodeMetrics;
pub use self::blocks::BlockMetrics;
use self::consensus::ConsensusMetrics;
pub(crate) use self::readings::Readings;
use self::rollback::RollbackMetrics;
pub(crate) use self::status::StatusMetrics;
use self::tracker::Tracker;
pub use self::upstream::UpstreamMetrics;
pub(crate) use self::validators::Detail;

/// Bucket boundaries for delays within a slot, and for short operations.
const SLOT_SECONDS: [f64; 14] = [0.05, 0.1, 0.25, 0.5, 1.0, 1.5, 2.0, 3.0, 4.0, 4.5, 5.0, 6.0, 8.0, 12.0];
const SHORT_SECONDS: [f64; 15] =
    [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1.0, 1.5, 2.0, 2.5, 3.0, 5.0];

type FloatGauge = Gauge<f64, AtomicU64>;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfDuty {
    duty: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfPeer {
    duty: &'static str,
    peer: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfPeerIndex {
    duty: &'static str,
    peer_idx: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfReason {
    duty: &'static str,
    reason: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfSigner {
    signer: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfLoss {
    what: &'static str,
}

/// The node's own metrics. The I/O crates register theirs separately.
#[derive(Clone)]
pub struct Metrics {
    peers: Vec<String>,
    slot: Gauge,
    epoch: Gauge,
    active: Gauge,
    readyz: Gauge,
    clock_drift: FloatGauge,
    duties: Family<OfDuty, Counter>,
    faults: Family<OfPeer, Counter>,
    heads_differed: Family<OfDuty, Counter>,
    unacknowledged_fees: Gauge,
    unsigned: Family<OfSigner, Gauge>,
    losing: Family<OfLoss, Gauge>,
    slashed: Gauge,
    registrations: Counter,
    registration_requests: Counter,
    registration_errors: Counter,
    rejections: Family<OfReason, Counter>,
    stored: Family<OfPeerIndex, Histogram>,
    aggregated: Family<OfDuty, Histogram>,
    broadcasts: Family<OfDuty, Counter>,
    broadcast_delay: Family<OfDuty, Histogram>,
    consensus: ConsensusMetrics,
    beacon_nodes: BeaconNodeMetrics,
    tracker: Tracker,
    rollback: RollbackMetrics,
    priorities: PriorityMetrics,
    pub blocks: BlockMetrics,
    pub upstream: UpstreamMetrics,
}

/// Returns the time from which a duty's delay is measured, as in Charon's metrics. For attestations, aggregates and sync contributions,
/// this is the point in the slot at which they are due. For other duties, it is the start of the slot.
fn counts_from(spec: &Spec, duty: Duty) -> Time {
    let due_ns = match duty.kind {
        DutyKind::Attester => spec.attestation_due_ns(duty.slot),
        DutyKind::Aggregator => spec.aggregate_due_ns(duty.slot),
        DutyKind::SyncContribution => spec.contribution_due_ns(duty.slot),
        _ => 0,
    };
    Time(spec.slot_start_ns(duty.slot).saturating_add(due_ns))
}

/// Returns a duty's delay at `now`, in seconds. For attestations, aggregates and sync contributions, it is measured from the point in the
/// slot at which they are due. For other duties, it is measured from the start of the slot. Returns 0 if the duty is early, as when a head
/// event started it.
fn delay_s(spec: &Spec, duty: Duty, now: Time) -> f64 {
    now.0.saturating_sub(counts_from(spec, duty).0).max(0) as f64 / 1e9
}

/// Returns a duty's delay in whole milliseconds. For attestations, aggregates and sync contributions, the delay counts from their due time.
/// For other duties, it counts from the start of the slot.
pub(crate) fn delay_ms(spec: &Spec, duty: Duty, now: Time) -> u64 {
    u64::try_from(now.0.saturating_sub(counts_from(spec, duty).0) / 1_000_000).unwrap_or(0)
}

fn slot_histogram() -> Histogram {
    Histogram::new(SLOT_SECONDS)
}

fn short_histogram() -> Histogram {
    Histogram::new(SHORT_SECONDS)
}

impl Metrics {
    pub fn register(registry: &mut Registry, identity: &Identity, started_unix_s: u64) -> Metrics {
        register_identity(registry, identity, started_unix_s);
        registry.register_collector(Box::new(crate::usage::ProcessMetrics));
        let metrics = Metrics {
            peers: identity.peers.clone(),
            slot: Gauge::default(),
            epoch: Gauge::default(),
            active: Gauge::default(),
            readyz: Gauge::default(),
            clock_drift: FloatGauge::default(),
            duties: Family::default(),
            faults: Family::default(),
            heads_differed: Family::default(),
            unacknowledged_fees: Gauge::default(),
            unsigned: Family::default(),
            losing: Family::default(),
            slashed: Gauge::default(),
            registrations: Counter::default(),
            registration_requests: Counter::default(),
            registration_errors: Counter::default(),
            rejections: Family::default(),
            stored: Family::new_with_constructor(slot_histogram),
            aggregated: Family::new_with_constructor(short_histogram),
            broadcasts: Family::default(),
            broadcast_delay: Family::new_with_constructor(slot_histogram),
            consensus: ConsensusMetrics::register(registry, identity.peers.clone()),
            beacon_nodes: BeaconNodeMetrics::register(registry),
            tracker: Tracker::new(identity.peers.clone()),
            rollback: RollbackMetrics::default(),
            priorities: PriorityMetrics::default(),
            blocks: BlockMetrics::register(registry),
            upstream: UpstreamMetrics::default(),
        };
        metrics.upstream.register(registry);
        metrics.rollback.register(registry);
        metrics.priorities.register(registry);
        metrics.register_chain(registry);
        metrics.register_duties(registry);
        metrics.tracker.register(registry);
        metrics.begin_at_zero();
        metrics
    }

    /// Initialises the counters to zero, because Prometheus sees no increase in a series that first appears with its first event.
    fn begin_at_zero(&self) {
        for kind in tracker::KINDS {
            let duty = kind.name();
            drop(self.broadcasts.get_or_create(&OfDuty { duty }));
            for peer in self.peers.iter().cloned() {
                drop(self.faults.get_or_create(&OfPeer { duty, peer }));
            }
            if kind.has_consensus() {
                drop(self.duties.get_or_create(&OfDuty { duty }));
            }
        }
        drop(self.heads_differed.get_or_create(&OfDuty { duty: DutyKind::SyncMessage.name() }));
        for duty in [DutyKind::Attester, DutyKind::Proposer].map(DutyKind::name) {
            for reason in slashing::Rejection::CODES {
                drop(self.rejections.get_or_create(&OfReason { duty, reason }));
            }
        }
    }

    pub(crate) fn encode(&self, registry: &Registry, detail: Detail) -> Result<String, std::fmt::Error> {
        self.upstream.validators.encode(registry, detail)
    }

    /// Sets the `phalanx_losing` gauge, which shows whether rewards are currently being lost. `what` names the cause, such as a kind of
    /// duty that is being missed.
    pub(crate) fn losing(&self, what: &'static str, is_lost: bool) {
        self.losing.get_or_create(&OfLoss { what }).set(is_lost.into());
    }

    fn register_chain(&self, registry: &mut Registry) {
        registry.register("core_scheduler_current_slot", "The current slot", self.slot.clone());
        registry.register("core_scheduler_current_epoch", "The current epoch", self.epoch.clone());
        let active = "Active validators in the cluster, according to the beacon node";
        registry.register("core_scheduler_validators_active", active, self.active.clone());
        registry.register(
            "app_monitoring_readyz",
            "1 if ready, otherwise a code for the reason",
            self.readyz.clone(),
        );
        let drift = "System time minus the node's clock, in seconds";
        registry.register("phalanx_clock_drift_seconds", drift, self.clock_drift.clone());
    }

    fn register_duties(&self, registry: &mut Registry) {
        registry.register(
            "core_scheduler_duty",
            "Duties started, counted per validator",
            self.duties.clone(),
        );
        registry.register("phalanx_peer_faults", "Protocol faults by peers", self.faults.clone());
        let heads = "Slots in which validator clients signed different head blocks";
        registry.register("phalanx_sync_heads_differed", heads, self.heads_differed.clone());
        let fees = "Beacon nodes that have not acknowledged the fee recipients";
        registry.register("phalanx_fee_recipients_unacknowledged", fees, self.unacknowledged_fees.clone());
        let unsigned = "Validators without a working signer, by expected signer";
        registry.register("phalanx_validators_unsigned", unsigned, self.unsigned.clone());
        registry.register(
            "phalanx_losing",
            "1 while duties or fees of this kind are being lost",
            self.losing.clone(),
        );
        let slashed = "Slashed validators in the cluster";
        registry.register("phalanx_validators_slashed", slashed, self.slashed.clone());
        let sent = "Builder registration submissions accepted by a beacon node";
        registry.register("phalanx_builder_registrations", sent, self.registrations.clone());
        let requests = "Builder registration submissions";
        registry.register("core_scheduler_submit_registration", requests, self.registration_requests.clone());
        let errors = "Builder registration submissions that no beacon node accepted";
        registry.register(
            "core_scheduler_submit_registration_errors",
            errors,
            self.registration_errors.clone(),
        );
        let rejections = "Signatures blocked by slashing protection";
        registry.register("phalanx_ledger_refusals", rejections, self.rejections.clone());
        let stored = "Seconds from a duty's due time until its partial signature";
        registry.register("core_parsigdb_store", stored, self.stored.clone());
        let aggregated = "Seconds spent combining partial signatures";
        registry.register("core_sigagg_slot_aggregation_seconds", aggregated, self.aggregated.clone());
        registry.register(
            "core_bcast_broadcast",
            "Published messages accepted by a beacon node",
            self.broadcasts.clone(),
        );
        let delay = "Seconds from a duty's due time until it was published";
        registry.register("core_bcast_broadcast_delay_seconds", delay, self.broadcast_delay.clone());
    }

    pub fn slot(&self, slot: u64, epoch: u64) {
        self.slot.set(slot as i64);
        self.epoch.set(epoch as i64);
    }

    pub fn active(&self, count: usize) {
        self.active.set(count as i64);
    }

    /// Sets the `app_monitoring_readyz` gauge. `code` is a `Readiness` discriminant: 1 means ready, and each other value is a reason why
    /// the node is not.
    pub fn ready(&self, code: i64) {
        self.readyz.set(code);
    }

    /// Increments `phalanx_blocks_beyond_turns`, which shows that a node is the consensus leader for more than its share of block
    /// proposals.
    ///
    /// The nodes take turns as leader, but another node can take over a turn. Call this when `leader` has just taken over a turn, and
    /// `LeaderShare::if_skewed` finds that it has recently led at least 1.5 times its share.
    pub fn skewed_share(&self, leader: qbft::PeerIndex) {
        self.consensus.count_skewed_share(leader);
    }

    /// Sets the gauge that shows whether the node is refusing to sign blocks and attestations. The node refuses, for example, while its
    /// slashing protection database may be missing recent signatures, or if it is a second running instance of the same node.
    pub fn withhold(&self, withholds: bool) {
        self.rollback.withhold(withholds);
    }

    /// Sets the first epoch in which a starting node may sign attestations, or 0 if it is not waiting. A node waits while it cannot rule
    /// out that its slashing protection database is missing recent signatures.
    pub fn votes_from(&self, epoch: u64) {
        self.rollback.votes_from(epoch);
    }

    /// Sets the number of beacon nodes that have not acknowledged the fee recipients.
    pub fn unacknowledged_fees(&self, endpoints: usize) {
        self.unacknowledged_fees.set(endpoints as i64);
    }

    pub fn slashed(&self, validators: usize) {
        self.slashed.set(validators as i64);
    }

    /// Sets the gauge of validators without a working signer. `unsigned` groups them by the name of the signer that is expected to sign for
    /// them.
    pub(crate) fn unsigned(&self, unsigned: &BTreeMap<String, Vec<GroupKey>>) {
        self.unsigned.clear();
        for (signer, keys) in unsigned {
            self.unsigned.get_or_create(&OfSigner { signer: signer.clone() }).set(keys.len() as i64);
        }
    }

    /// Records that the builder registrations were sent, and whether any beacon node accepted them.
    pub fn registered(&self, is_accepted: bool) {
        self.registration_requests.inc();
        let outcome = if is_accepted { &self.registrations } else { &self.registration_errors };
        outcome.inc();
    }

    /// Sets how far the system time is ahead of the node's internal clock, which times the slots. The value is negative if the system time
    /// is behind.
    pub fn clock_drift(&self, drift_ns: i64) {
        self.clock_drift.set(drift_ns as f64 / 1e9);
    }

    /// Records that a beacon node accepted the signed message for `duty`, such as an attestation or block. Updates the broadcast count and
    /// delay metrics.
    pub fn published(&self, duty: Duty, spec: &Spec, now: Time) {
        let label = of(duty);
        self.broadcasts.get_or_create(&label).inc();
        self.broadcast_delay.get_or_create(&label).observe(delay_s(spec, duty, now));
    }

    pub fn count(&self, event: &EngineEvent, now: Time, spec: &Spec) {
        match event {
            EngineEvent::RoundTimeout { .. }
            | EngineEvent::SkipRequested { .. }
            | EngineEvent::Undecided(_)
            | EngineEvent::Decided { .. }
            | EngineEvent::ValueRefused { .. }
            | EngineEvent::ValueMissing { .. }
            | EngineEvent::Protocol(_) => self.consensus.count(event, now, spec),
            // Not a rejection: the beacon node may verify the block within the round.
            EngineEvent::BlockOptimistic { .. }
            | EngineEvent::OwnValueOptimistic { .. }
            | EngineEvent::BlockChosen { .. }
            | EngineEvent::BlockLed { .. }
            | EngineEvent::BlockCopied { .. }
            | EngineEvent::DoppelgangerFound { .. }
            | EngineEvent::DoppelgangerCheckEnded(_) => {}
            // The readiness shows it.
            EngineEvent::Brake(_)
            | EngineEvent::EvidenceFound(_)
            | EngineEvent::GapWait(_)
            | EngineEvent::ValidatorsChecked { .. } => {}
            EngineEvent::SigningRefused { duty, rejection, .. } => {
                let label = OfReason { duty: duty.kind.name(), reason: rejection.code() };
                self.rejections.get_or_create(&label).inc();
            }
            EngineEvent::Fault { peer, duty, .. } => {
                self.faults.get_or_create(&self.of_peer(*duty, usize::from(peer.0))).inc();
            }
            EngineEvent::PartialsStored { duty, share, count } => {
                let peer_idx = (share.number() - 1).to_string();
                let label = OfPeerIndex { duty: duty.kind.name(), peer_idx };
                let stored = self.stored.get_or_create(&label);
                let delay_s = delay_s(spec, *duty, now);
                (0..*count).for_each(|_| stored.observe(delay_s));
            }
            EngineEvent::HeadsDiffered { duty, .. } => {
                self.heads_differed.get_or_create(&of(*duty)).inc();
            }
            EngineEvent::Aggregated { duty, duration_ns, .. } => {
                self.aggregated.get_or_create(&of(*duty)).observe(*duration_ns as f64 / 1e9);
            }
            EngineEvent::Expected { duty, .. } if duty.kind.has_consensus() => {
                self.duties.get_or_create(&of(*duty)).inc();
            }
            EngineEvent::ExitSigned(key, ..) => self.upstream.validators.count_exit_signature(*key),
            EngineEvent::PrioritiesAgreed { common, .. } => self.priorities.show(common),
            EngineEvent::BeaconNodes(overview) => self.beacon_nodes.show(overview, &self.peers),
            EngineEvent::BeaconNode { .. } | EngineEvent::Split(_) | EngineEvent::Exposure(_) => {}
            EngineEvent::Closed(tally) => self.tracker.closed(tally),
            EngineEvent::Started(_) | EngineEvent::Expected { .. } | EngineEvent::Over(_) => {}
            EngineEvent::LedgerTrusted(_)
            | EngineEvent::LedgerBehind { .. }
            | EngineEvent::FalseWatermarks(_)
            | EngineEvent::RunsTwice { .. }
            | EngineEvent::PeerRunsTwice { .. }
            | EngineEvent::PeerRunsOnce(_) => {
                self.rollback.count(event, |peer| self.name(usize::from(peer.0)))
            }
        }
    }

    fn of_peer(&self, duty: Duty, peer: usize) -> OfPeer {
        OfPeer { duty: duty.kind.name(), peer: self.name(peer) }
    }

    fn name(&self, peer: usize) -> String {
        self.peers.get(peer).cloned().unwrap_or_default()
    }
}

fn of(duty: Duty) -> OfDuty {
    OfDuty { duty: duty.kind.name() }
}

fn register_identity(registry: &mut Registry, identity: &Identity, started_unix_s: u64) {
    let constant = |registry: &mut Registry, name: &str, help: &str, value: i64| {
        let gauge: Gauge = Gauge::default();
        gauge.set(value);
        registry.register(name, help, gauge);
    };
    constant(registry, "cluster_operators", "Number of operators in the cluster", identity.operators as i64);
    constant(registry, "cluster_threshold", "Signing threshold of the cluster", identity.threshold as i64);
    constant(
        registry,
        "cluster_validators",
        "Number of validators in the cluster",
        identity.validators as i64,
    );
    constant(registry, "app_start_time_secs", "Start time in Unix seconds", started_unix_s as i64);
    for (name, help, label, value) in [
        ("app_version", "Phalanx version", "version", &identity.version),
        ("app_git_commit", "Git commit that this binary was built from", "git_hash", &identity.git_hash),
        ("app_peer_name", "This node's peer name", "peer_name", &identity.peer_name),
        ("cluster_network", "Ethereum network", "network", &identity.network),
    ] {
        let family = Family::<Vec<(String, String)>, Gauge>::default();
        family.get_or_create(&vec![(label.to_owned(), value.clone())]).set(1);
        registry.register(name, help, family);
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfPriority {
    topic: String,
    preference: String,
}

/// Gauges for the cluster's negotiated ranking of the versions, protocols and block types that enough of its nodes support. Each gauge
/// holds one option's rank, where 1 is the most preferred.
#[derive(Clone, Default)]
struct PriorityMetrics(Family<OfPriority, Gauge>);

impl PriorityMetrics {
    fn register(&self, registry: &mut Registry) {
        let help = "Rank of each protocol preference that enough nodes share";
        registry.register("phalanx_cluster_preferences", help, self.0.clone());
    }

    fn show(&self, common: &CommonPriorities) {
        self.0.clear();
        for scored in &common.topics {
            for (preference, place) in common.on(&scored.topic).zip(1..) {
                let label = OfPriority { topic: scored.topic.clone(), preference: preference.to_owned() };
                self.0.get_or_create(&label).set(place);
            }
        }
    }
}
