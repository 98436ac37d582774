//! Metrics of the nodes' consensus on each duty, and of which consensus protocol the cluster uses: Charon's, or Phalanx's faster variant.

use diagnosis::protocol::{is_fast, leader_of};
use duty::{ClusterProtocol, Duty, DutyKind, EngineEvent, Time};
use eth::Spec;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use qbft::{PeerIndex, Round};

use super::{OfDuty, OfPeer, delay_s, of, short_histogram};

/// The `protocol` label of the consensus metrics. Charon's protocol and Phalanx's fast protocol both run QBFT with the same timer, so they
/// share this label. A time series then continues when the cluster changes its protocol.
const PROTOCOL: &str = "/charon/consensus/qbft/2.0.0";
const TIMER: &str = "eager_dlinear";

/// The leader index reported for a round without a leader. In Phalanx's fast consensus protocol, round 1 of some duties has none: each node
/// votes for its own value.
const NO_LEADER: i64 = -1;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfProtocol {
    protocol: &'static str,
    duty: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfTimer {
    protocol: &'static str,
    duty: &'static str,
    timer: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfValueRefused {
    duty: &'static str,
    reason: &'static str,
    leader: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfCause {
    duty: &'static str,
    cause: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfNode {
    peer: String,
}

#[derive(Clone)]
pub(super) struct ConsensusMetrics {
    /// The nodes' names, in the lock's order.
    peers: Vec<String>,
    decided_rounds: Family<OfTimer, Gauge>,
    decided_leader: Family<OfProtocol, Gauge>,
    seconds: Family<OfTimer, Histogram>,
    undecided: Family<OfTimer, Counter>,
    round_timeouts: Family<OfDuty, Counter>,
    skips: Family<OfCause, Counter>,
    values_refused: Family<OfValueRefused, Counter>,
    values_withheld: Family<OfPeer, Counter>,
    skewed_shares: Family<OfNode, Counter>,
    is_fast: Gauge,
    is_old: Family<OfNode, Gauge>,
    needs_full_blocks: Family<OfNode, Gauge>,
    /// The number of consensus rounds that the latest decision took, for the health checks. It is not exported to Prometheus.
    ///
    /// Phalanx's fast consensus protocol can skip a round almost instantly, for example if its leader is offline. Such rounds cost no time,
    /// so with that protocol, any decision made within the first round's timeout is recorded as 1 round.
    costly_rounds: Family<OfDuty, Gauge>,
}

impl ConsensusMetrics {
    pub(super) fn register(registry: &mut Registry, peers: Vec<String>) -> ConsensusMetrics {
        let metrics = ConsensusMetrics {
            peers,
            decided_rounds: Family::default(),
            decided_leader: Family::default(),
            seconds: Family::new_with_constructor(short_histogram),
            undecided: Family::default(),
            round_timeouts: Family::default(),
            skips: Family::default(),
            values_refused: Family::default(),
            values_withheld: Family::default(),
            skewed_shares: Family::default(),
            is_fast: Gauge::default(),
            is_old: Family::default(),
            needs_full_blocks: Family::default(),
            costly_rounds: Family::default(),
        };
        let rounds = "Rounds needed for the latest consensus decision";
        registry.register("core_consensus_decided_rounds", rounds, metrics.decided_rounds.clone());
        let leader = "Leader of the latest consensus decision, or -1 if the round had no leader";
        registry.register("core_consensus_decided_leader_index", leader, metrics.decided_leader.clone());
        let seconds = "Time from the start of a consensus instance to its decision";
        registry.register("core_consensus_duration_seconds", seconds, metrics.seconds.clone());
        let undecided = "Duties that expired before the cluster reached consensus";
        registry.register("core_consensus_timeout", undecided, metrics.undecided.clone());
        registry.register(
            "phalanx_rounds_timed_out",
            "Consensus rounds that timed out",
            metrics.round_timeouts.clone(),
        );
        let skips = "Rounds that this node asked its peers to skip";
        registry.register("phalanx_skips_asked", skips, metrics.skips.clone());
        registry.register(
            "phalanx_values_refused",
            "Leader values that this node rejected",
            metrics.values_refused.clone(),
        );
        let withheld = "Values that a peer voted for but did not send when requested";
        registry.register("phalanx_values_withheld", withheld, metrics.values_withheld.clone());
        let skewed =
            "Block proposals that a node led out of turn while already leading far more than its share";
        registry.register("phalanx_blocks_beyond_turns", skewed, metrics.skewed_shares.clone());
        let fast = "1 while the cluster uses the fast protocol";
        registry.register("phalanx_fast_protocol", fast, metrics.is_fast.clone());
        let old = "1 while this peer keeps the cluster on Charon's protocol";
        registry.register("phalanx_peer_old_protocol", old, metrics.is_old.clone());
        let full = "1 while this node's validator client requires full blocks";
        registry.register("phalanx_peer_needs_full_blocks", full, metrics.needs_full_blocks.clone());
        metrics
    }

    pub(super) fn count(&self, event: &EngineEvent, now: Time, spec: &Spec) {
        let is_fast = self.is_fast.get() == 1;
        match *event {
            EngineEvent::RoundTimeout { duty, .. } => {
                self.round_timeouts.get_or_create(&of(duty)).inc();
            }
            EngineEvent::SkipRequested { duty, cause, .. } => {
                self.skips.get_or_create(&OfCause { duty: duty.kind.name(), cause: cause.name() }).inc();
            }
            EngineEvent::Undecided(duty) => {
                self.undecided.get_or_create(&timer(duty)).inc();
            }
            EngineEvent::Decided { duty, round, leader, duration_ns, .. } => {
                self.decided_rounds.get_or_create(&timer(duty)).set(round.number() as i64);
                let leader =
                    leader_of(duty, round, leader, is_fast).map_or(NO_LEADER, |leader| leader.0.into());
                let label = OfProtocol { protocol: PROTOCOL, duty: duty.kind.name() };
                self.decided_leader.get_or_create(&label).set(leader);
                if let Some(duration_ns) = duration_ns {
                    self.seconds.get_or_create(&timer(duty)).observe(duration_ns as f64 / 1e9);
                }
                let is_prompt = is_fast && delay_s(spec, duty, now) < first_round_s(duty.kind);
                let costly = if is_prompt { Round::FIRST } else { round };
                self.costly_rounds.get_or_create(&of(duty)).set(costly.number() as i64);
            }
            EngineEvent::ValueRefused { duty, round, leader, reason, .. } => {
                let leader = leader_of(duty, round, leader, is_fast);
                let leader = leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string());
                let label = OfValueRefused { duty: duty.kind.name(), reason: reason.code(), leader };
                self.values_refused.get_or_create(&label).inc();
            }
            EngineEvent::ValueMissing { duty, ref senders, .. } => {
                for peer in senders.iter().filter_map(|peer| self.peers.get(usize::from(peer.0))) {
                    let label = OfPeer { duty: duty.kind.name(), peer: peer.clone() };
                    self.values_withheld.get_or_create(&label).inc();
                }
            }
            EngineEvent::Protocol(ref protocol) => self.show(protocol),
            _ => {}
        }
    }

    pub(super) fn count_skewed_share(&self, leader: qbft::PeerIndex) {
        if let Some(peer) = self.peers.get(usize::from(leader.0)) {
            self.skewed_shares.get_or_create(&OfNode { peer: peer.clone() }).inc();
        }
    }

    fn show(&self, protocol: &ClusterProtocol) {
        self.is_fast.set(is_fast(protocol).into());
        for (node, name) in (0..=u8::MAX).map(PeerIndex).zip(&self.peers) {
            let label = OfNode { peer: name.clone() };
            self.is_old.get_or_create(&label).set(protocol.old_peers.contains(&node).into());
            self.needs_full_blocks
                .get_or_create(&label)
                .set(protocol.full_block_nodes.contains(&node).into());
        }
    }

    /// Returns the number of consensus rounds in the latest decision for this kind of duty, or 0 if there has been none.
    ///
    /// Phalanx's fast consensus protocol can skip a round almost instantly, for example if the round's leader is offline. So with that
    /// protocol, a decision within the first round's timeout counts as 1 round. For a later decision, all rounds count, including skipped
    /// ones.
    pub(super) fn costly_rounds(&self, kind: DutyKind) -> i64 {
        self.costly_rounds.get(&OfDuty { duty: kind.name() }).map_or(0, |rounds| rounds.get())
    }
}

/// Returns the timeout of round 1 for this kind of duty, in seconds.
fn first_round_s(kind: DutyKind) -> f64 {
    if kind == DutyKind::Proposer { 1.5 } else { 1.0 }
}

fn timer(duty: Duty) -> OfTimer {
    OfTimer { protocol: PROTOCOL, duty: duty.kind.name(), timer: TIMER }
}

#[cfg(test)]
mod tests {
    use duty::SkipCause;
    use eth::{Fork, Genesis, Preset, Root, Slot, Version};
    use qbft::Hash;

    use super::*;

    const VOTE: Duty = Duty { slot: Slot(0), kind: DutyKind::Attester };

    /// Feeds in these events `delay_ms` after the attestations were due, and returns the metrics and their text lines.
    fn after(events: &[EngineEvent], delay_ms: i64) -> (ConsensusMetrics, Vec<String>) {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([1, 0, 0, 0]),
        };
        let spec = Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Fulu);
        let (mut registry, mut text) = (Registry::default(), String::new());
        let metrics = ConsensusMetrics::register(&mut registry, ["a", "b"].map(String::from).into());
        events.iter().for_each(|event| metrics.count(event, Time(0).plus_ms(4_000 + delay_ms), &spec));
        metrics.count_skewed_share(PeerIndex(1));
        prometheus_client::encoding::text::encode(&mut text, &registry).expect("a string takes all");
        (metrics, text.lines().map(|line| line.replace('"', "")).collect())
    }

    fn protocol(is_fast: bool) -> EngineEvent {
        let old_peers = if is_fast { Vec::new() } else { vec![PeerIndex(1)] };
        EngineEvent::Protocol(ClusterProtocol { old_peers, full_block_nodes: vec![PeerIndex(0)] })
    }

    fn decided(round: Round) -> EngineEvent {
        EngineEvent::Decided {
            duty: VOTE,
            value: Hash([1; 32]),
            round,
            leader: PeerIndex(1),
            duration_ns: None,
        }
    }

    #[test]
    fn skips_withheld_values_and_the_protocol_have_series() {
        let skip = EngineEvent::SkipRequested {
            duty: VOTE,
            round: Round::FIRST,
            leader: PeerIndex(1),
            cause: SkipCause::ViewsDiffer,
        };
        let missing =
            EngineEvent::ValueMissing { duty: VOTE, value: Hash([1; 32]), senders: vec![PeerIndex(1)] };
        let (_, lines) = after(&[protocol(true), protocol(false), skip, missing], 0);
        for series in [
            "phalanx_blocks_beyond_turns_total{peer=b} 1",
            "phalanx_skips_asked_total{duty=attester,cause=views_differ} 1",
            "phalanx_values_withheld_total{duty=attester,peer=b} 1",
            "phalanx_fast_protocol 0",
            "phalanx_peer_old_protocol{peer=a} 0",
            "phalanx_peer_old_protocol{peer=b} 1",
            "phalanx_peer_needs_full_blocks{peer=a} 1",
        ] {
            assert!(lines.iter().any(|line| line == series), "{series} in {lines:?}");
        }
    }

    #[test]
    fn the_first_round_of_attestations_has_a_leader_only_in_charons_protocol() {
        for (is_fast, round, leader) in
            [(true, Round::FIRST, -1), (true, Round::FIRST.next(), 1), (false, Round::FIRST, 1)]
        {
            let (_, lines) = after(&[protocol(is_fast), decided(round)], 0);
            let series =
                format!("core_consensus_decided_leader_index{{protocol={PROTOCOL},duty=attester}} {leader}");
            assert!(lines.contains(&series), "{series} in {lines:?}");
        }
    }

    #[test]
    fn a_round_that_is_skipped_in_time_fails_no_health_check() {
        for (is_fast, delay_ms, rounds) in [(true, 200, 1), (true, 1_200, 2), (false, 200, 2)] {
            let (metrics, _) = after(&[protocol(is_fast), decided(Round::FIRST.next())], delay_ms);
            assert_eq!(metrics.costly_rounds(DutyKind::Attester), rounds);
        }
    }
}
