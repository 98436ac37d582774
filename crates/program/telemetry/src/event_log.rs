//! Logs the engine's events, and what peers report about themselves.

mod beacon_nodes;
mod preferences;
mod published;
mod rollback;
mod second_signer;
mod start;

use cluster::words::count;
use diagnosis::Observations;
use diagnosis::observations::BeaconNode;
use diagnosis::protocol::{self, leader_of};
use duty::{DoppelgangerEnd, Duty, DutyKind, DutyReport, EngineEvent, Reason, SkipCause, Step};
use parking_lot::Mutex;
pub use preferences::without_preferences;
pub use published::PublishedLog;
use qbft::{PeerIndex, Round};
use slashing::Rejection;
pub use start::{at_switch, since_start};

pub use self::beacon_nodes::{log_beacon_node, log_beacon_node_connected, log_lasting_problem};

/// The help text for a missing selection proof if the node uses its built-in validator client. It replaces the advice for external clients.
const OWN_SELECTION_MISSING: &str = "This selection proof was not signed. The node may still have been decrypting its keystores, or a \
    remote signer did not respond: check the log. If you also use an external validator client, enable its distributed mode.";

/// Timeouts and skips of consensus rounds up to this number are logged at INFO, and later ones at DEBUG.
const INFO_ROUNDS: u64 = 4;

/// Logs an event from the duty engine, such as a missed duty or a consensus round timeout. A round is expected to time out if the node that
/// leads it is not connected, so that case is not logged at INFO.
pub fn log(
    event: &EngineEvent,
    status: &Mutex<Observations>,
    peer_name: impl Fn(PeerIndex) -> String,
    is_connected: impl Fn(PeerIndex) -> bool,
) {
    let true_leader = |duty: &Duty, round: &Round, leader: &PeerIndex| {
        leader_of(*duty, *round, *leader, status.lock().protocol.as_ref().is_some_and(protocol::is_fast))
    };
    // Without a quorum each duty continues for an epoch with a round each second: the first rounds are enough.
    let is_new = |round: &Round, leader: Option<PeerIndex>| {
        round.number() <= INFO_ROUNDS && leader.is_none_or(&is_connected)
    };
    match event {
        EngineEvent::LedgerBehind { .. } if status.lock().was_restored => rollback::log_after_restore(event),
        EngineEvent::DoppelgangerFound { .. } | EngineEvent::DoppelgangerCheckEnded(_)
            if status.lock().holds.is_restored =>
        {
            rollback::log_after_restore(event);
        }
        EngineEvent::Brake(causes) => second_signer::log_brake(causes),
        EngineEvent::EvidenceFound(evidence) => second_signer::log_evidence(*evidence),
        EngineEvent::GapWait(wait) => second_signer::log_gap_wait(*wait),
        EngineEvent::ValidatorsChecked { remaining } => second_signer::log_progress(*remaining),
        // A slashing is logged once, when the chain shows it.
        EngineEvent::SigningRefused { duty, rejection: Rejection::ValidatorSlashed, .. }
        | EngineEvent::ValueRefused { duty, rejection: Some(Rejection::ValidatorSlashed), .. }
        | EngineEvent::Over(DutyReport { duty, missed: Some(Reason::ValidatorSlashed), .. }) => {
            tracing::debug!(topic = "ledger", %duty, "Not signing for slashed validator");
        }
        // The outage has its own lines, and this node does not see meanwhile what its peers do without it.
        EngineEvent::Over(DutyReport { duty, missed: Some(reason), .. })
        | EngineEvent::ValueRefused { duty, reason, .. }
            if status.lock().beacon == Some(BeaconNode::Down) && reason.step() != Step::Permit =>
        {
            tracing::debug!(topic = "tracker", %duty, reason = reason.code(), "Skipped duty: no beacon node available");
        }
        EngineEvent::BlockChosen { duty, leader } => {
            tracing::debug!(topic = "qbft", %duty, leader = peer_name(*leader), "Cluster agreed on the leader's block");
        }
        EngineEvent::Started(duty) => {
            tracing::debug!(topic = "sched", %duty, "Duty started")
        }
        EngineEvent::RoundTimeout { duty, round, leader, missing } => {
            let leader = true_leader(duty, round, leader);
            let is_new = is_new(round, leader);
            let leader = leader.map(peer_name);
            if is_new {
                tracing::info!(topic = "qbft", %duty, %round, leader, ?missing, "Consensus round timed out");
            } else {
                tracing::debug!(topic = "qbft", %duty, %round, leader, ?missing, "Consensus round timed out");
            }
        }
        EngineEvent::SkipRequested { duty, round, leader, cause } => {
            // A dead peer or a late block causes these in slot after slot, and they cost a round trip at most.
            let is_routine = matches!(cause, SkipCause::LeaderAbsent | SkipCause::ViewsDiffer);
            let leader = leader_of(*duty, *round, *leader, true);
            let is_new = is_new(round, leader);
            let leader = leader.map(peer_name);
            let cause = cause.name();
            if is_new && !is_routine {
                tracing::info!(topic = "qbft", %duty, %round, leader, cause, "Requested consensus round skip");
            } else {
                tracing::debug!(topic = "qbft", %duty, %round, leader, cause, "Requested consensus round skip");
            }
        }
        EngineEvent::Protocol(used) => {
            let text = Some(protocol::fixes(used, peer_name).join(" ")).filter(|text| !text.is_empty());
            tracing::info!(topic = "qbft", text, "Cluster is using {}", protocol::title(used));
        }
        EngineEvent::Decided { duty, round, leader, duration_ns, .. } => {
            let leader = true_leader(duty, round, leader).map(peer_name);
            let duration_ms = duration_ns.map(|duration| duration / 1_000_000);
            tracing::debug!(topic = "qbft", %duty, %round, leader, duration_ms, "Consensus reached");
        }
        EngineEvent::ValueRefused { duty, round, leader, reason, rejection } => {
            let leader = true_leader(duty, round, leader).map(peer_name);
            let what = if leader.is_some() {
                "the leader's proposal"
            } else {
                "a proposal in a leaderless consensus round"
            };
            let is_routine = match duty.kind {
                // Beacon nodes receive different attestations, and the next leader's aggregate replaces this one.
                DutyKind::Aggregator | DutyKind::SyncContribution => {
                    matches!(reason, Reason::ThinAggregate | Reason::OmitsValidators)
                }
                // A late block at the start of an epoch briefly gives the nodes different targets. A lasting split has its own message.
                DutyKind::Attester => leader.is_none() && *reason == Reason::CheckpointsDiffer,
                _ => false,
            };
            let text = reason.text();
            let reason = reason.code();
            let (code, rejection) = of_ledger(rejection.as_ref());
            if is_routine {
                tracing::debug!(topic = "qbft", %duty, %round, leader, reason, text, "Rejected {what}");
            } else {
                tracing::warn!(topic = "qbft", %duty, %round, leader, reason, code, refusal = rejection, text, "Rejected {what}");
            }
        }
        EngineEvent::BlockOptimistic { duty, block } => {
            let reason = Reason::BlockOptimistic.code();
            let text = Reason::BlockOptimistic.text();
            tracing::warn!(topic = "qbft", %duty, %block, reason, text, "Waiting for the execution client to verify the leader's block");
        }
        EngineEvent::OwnValueOptimistic { duty, block } => {
            let error = Reason::BlockOptimistic;
            tracing::warn!(topic = "fetcher", %duty, %block, %error, "Failed to fetch duty data from beacon node");
        }
        EngineEvent::ValueMissing { duty, senders, .. } => {
            let peers: Vec<String> = senders.iter().map(|peer| peer_name(*peer)).collect();
            if peers.is_empty() {
                tracing::warn!(topic = "qbft", %duty, "Duty data is missing, and no peer that voted for it is available");
            } else {
                // This is nobody's fault: after a start, this node may have sent its request too late. A missed duty gets its own line.
                tracing::debug!(topic = "qbft", %duty, ?peers, "Peer did not send the requested duty data");
            }
        }
        EngineEvent::BlockLed { .. } => {}
        EngineEvent::BlockCopied { duty, to } => tracing::info!(
            topic = "bcast", %duty, peer = %peer_name(*to),
            help = "if this happens often, check the beacon node's peers and your upload bandwidth",
            "Sent block to a peer to publish"
        ),
        EngineEvent::DoppelgangerFound { epoch, validators, epochs } => {
            let validator = validators.first().map(ToString::to_string);
            tracing::error!(
                topic = "ledger", %epoch, validators = validators.len(), validator,
                help = format!(
                    "stop the other client permanently. To avoid slashing, this node will not sign for the cluster until it has seen \
                     no such attestation for {} in a row",
                    count(*epochs, "epoch")
                ),
                "Doppelganger detected: another client is attesting with the full keys of these validators"
            );
        }
        EngineEvent::DoppelgangerCheckEnded(DoppelgangerEnd::Quiet) => {
            tracing::info!(topic = "ledger", "Doppelganger check passed, signing enabled");
        }
        EngineEvent::DoppelgangerCheckEnded(DoppelgangerEnd::PeersSign) => {
            tracing::info!(
                topic = "ledger",
                "Doppelganger check ended early: the cluster is already signing"
            );
        }
        // The duty's outcome says so too.
        EngineEvent::SigningRefused { rejection: Rejection::DoppelgangerCheck, .. } => {}
        EngineEvent::SigningRefused { duty, key, rejection } => {
            let key = key.map(|key| key.to_string());
            let code = rejection.code();
            tracing::error!(topic = "ledger", %duty, key, code, refusal = %rejection, "Slashing protection blocked a signature");
        }
        EngineEvent::Fault { peer, duty, why } => {
            let peer = peer_name(*peer);
            tracing::warn!(topic = "peer", %duty, peer, %why, "Ignored invalid message from peer");
        }
        EngineEvent::PartialsStored { duty, share, count } => {
            tracing::debug!(topic = "parsigdb", %duty, operator = share.number() - 1, count, "Received partial signatures");
        }
        EngineEvent::HeadsDiffered { duty, heads } => {
            tracing::debug!(topic = "tracker", %duty, heads, "Nodes signed different head blocks");
        }
        EngineEvent::Undecided(duty) => {
            tracing::debug!(topic = "qbft", %duty, "Duty expired without consensus")
        }
        EngineEvent::ExitSigned(key, ..) => {
            tracing::debug!(topic = "parsigdb", %key, "Partial exit signed")
        }
        // The runtime logs what is new of these.
        EngineEvent::PrioritiesAgreed { .. } | EngineEvent::Closed(_) => {}
        EngineEvent::Aggregated { duty, count, .. } => {
            tracing::debug!(topic = "sigagg", %duty, count, "Combined signatures");
        }
        EngineEvent::Expected { duty, key } => {
            tracing::trace!(topic = "tracker", %duty, %key, "Duty expected")
        }
        EngineEvent::Over(report) => {
            let absent: Vec<String> = report.to_blame(is_connected).into_iter().map(&peer_name).collect();
            let has_failed = report.missed == Some(Reason::LeaderDidNotPublish);
            let leader =
                if has_failed { status.lock().history.leader_of_block(report.duty.slot) } else { None };
            let signs_itself = status.lock().signers.is_some();
            over(report, &absent, leader.map(peer_name), signs_itself);
        }
        // The runtime knows the beacon node's name and its latest problem.
        EngineEvent::BeaconNodes(_) | EngineEvent::BeaconNode { .. } => {}
        EngineEvent::Split(sides) => beacon_nodes::log_split(sides, status, peer_name),
        EngineEvent::Exposure(exposure) => beacon_nodes::log_exposure(exposure, status, peer_name),
        EngineEvent::LedgerTrusted(_)
        | EngineEvent::LedgerBehind { .. }
        | EngineEvent::FalseWatermarks(_)
        | EngineEvent::RunsTwice { .. }
        | EngineEvent::PeerRunsTwice { .. }
        | EngineEvent::PeerRunsOnce(_) => rollback::log(event, peer_name),
    }
}

/// If the ledger refused a signature, returns the rejection's code and message, for use as log fields.
fn of_ledger(rejection: Option<&Rejection>) -> (Option<&'static str>, Option<String>) {
    (rejection.map(Rejection::code), rejection.map(Rejection::to_string))
}

/// Logs the outcome of a finished duty.
///
/// - `absent` names the peers whose partial signatures were missing.
/// - `leader` names the consensus leader if the duty was missed because that node did not publish the block.
/// - `signs_itself` is true if this node signs without an external validator client.
fn over(report: &DutyReport, absent: &[String], leader: Option<String>, signs_itself: bool) {
    let DutyReport { duty, key, missed, rejection, participants, .. } = report;
    let operators: Vec<u8> = participants.iter().map(|share| share.number() - 1).collect();

    // The log suppresses repeated warnings, but the devnet needs the reason for each miss.
    if let Some(reason) = missed {
        let step = reason.step().name();
        tracing::debug!(target: "missed_duty", %duty, %key, step, reason = reason.code(), "Missed duty");
    }

    match missed {
        None => {
            tracing::debug!(topic = "tracker", %duty, %key, ?operators, "Duty completed")
        }
        Some(Reason::StartedLate)
            if duty.kind == DutyKind::PrepareAggregator || duty.kind == DutyKind::PrepareSyncContribution =>
        {
            tracing::debug!(topic = "tracker", %duty, %key, "Selection proof was due before startup");
        }
        Some(Reason::StartedLate) => {
            let reason = Reason::StartedLate.code();
            tracing::info!(topic = "tracker", %duty, %key, reason, "Duty outcome unknown: it began before startup");
        }
        Some(reason) if *rejection == Some(Rejection::DoppelgangerCheck) => {
            let (reason, code) = (reason.code(), Rejection::DoppelgangerCheck.code());
            tracing::info!(topic = "tracker", %duty, %key, reason, code, "Duty skipped during the doppelganger check");
        }
        Some(reason) => {
            let step = reason.step().name();
            let text = reason.text_for(duty.kind);
            let reason = reason.code();
            match duty.kind {
                // The cause is the setup of the validator clients, and it is the same for each validator in each
                // slot.
                DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution => {
                    let is_own = signs_itself && *missed == Some(Reason::ValidatorClientSilent);
                    let kind = duty.kind.name();
                    let text = if is_own { OWN_SELECTION_MISSING } else { text };
                    tracing::warn!(
                        topic = "tracker",
                        kind,
                        step,
                        reason,
                        text,
                        ?absent,
                        "Aggregator selection proof incomplete"
                    );
                }
                _ => {
                    let (code, rejection) = of_ledger(rejection.as_ref());
                    tracing::warn!(
                        topic = "tracker", %duty, %key, step, reason, code, refusal = rejection, text, leader, ?absent, "Duty missed"
                    )
                }
            }
        }
    }
}

/// Logs that the last connection to a peer has closed.
///
/// `online` is the number of cluster nodes that are still online, including the local node. `needed` is the signing threshold. The log
/// level is INFO if the peer's shutdown was planned and `online` is at least `needed`. Otherwise the level is WARN.
pub fn log_peer_offline(peer: &str, index: PeerIndex, is_planned: bool, online: usize, needed: usize) {
    if is_planned && online >= needed {
        tracing::info!(topic = "p2p", peer, %index, online, needed, "Peer offline");
    } else {
        tracing::warn!(topic = "p2p", peer, %index, online, needed, "Peer offline");
    }
}

/// Logs what a peer reports about itself. `doubt_ns` is the uncertainty of its clock offset, which grows with the response time.
pub fn log_peer_info(peer: &str, info: &wire::charon::PeerInfo, clock_offset_ns: i64, doubt_ns: i64) {
    let offset_ms = clock_offset_ns / 1_000_000;
    tracing::debug!(topic = "peerinfo", peer, version = info.version, offset_ms, "Received peer info");
    if offset_ms.abs() - doubt_ns / 1_000_000 > 500 {
        tracing::warn!(
            topic = "peerinfo",
            peer,
            offset_ms,
            help = "check time synchronisation (NTP) on both machines",
            "Clock offset from peer is too large"
        );
    }
}

#[cfg(test)]
mod tests {
    use duty::{ClusterProtocol, Time};

    use super::*;

    /// Returns the lines that these events log at INFO or above, in a fully connected cluster with this protocol.
    fn logged(protocol: &ClusterProtocol, events: &[EngineEvent]) -> Vec<String> {
        let (status, file) =
            (Mutex::new(Observations::new(0, Time(0))), tempfile::NamedTempFile::new().expect("a file"));
        status.lock().protocol = Some(protocol.clone());
        let lines = tracing_subscriber::fmt().without_time().with_target(false).with_ansi(false);
        tracing::subscriber::with_default(lines.with_writer(file.reopen().expect("a file")).finish(), || {
            events.iter().for_each(|event| log(event, &status, |peer| format!("node-{}", peer.0), |_| true));
        });
        let text = std::fs::read_to_string(file.path()).expect("text");
        text.lines().map(|line| line.trim().replace('"', "")).collect()
    }

    #[test]
    fn an_aggregate_that_lacks_votes_is_no_warning_but_an_attestation_that_lacks_validators_is() {
        let level = |kind, reason| {
            let (duty, round, leader) = (Duty::new(eth::Slot(5), kind), Round::FIRST, PeerIndex(2));
            let refused = EngineEvent::ValueRefused { duty, round, leader, reason, rejection: None };
            logged(&ClusterProtocol::default(), &[refused]).first().map(|line| line[..4].to_owned())
        };
        assert_eq!(level(DutyKind::SyncContribution, Reason::ThinAggregate), None);
        assert_eq!(level(DutyKind::Aggregator, Reason::OmitsValidators), None);
        assert_eq!(level(DutyKind::Attester, Reason::OmitsValidators).as_deref(), Some("WARN"));
    }

    #[test]
    fn different_checkpoints_are_a_warning_only_after_the_leaderless_round() {
        let lines = |round| {
            let (duty, reason) = (Duty::new(eth::Slot(8), DutyKind::Attester), Reason::CheckpointsDiffer);
            let refused =
                EngineEvent::ValueRefused { duty, round, leader: PeerIndex(2), reason, rejection: None };
            logged(&ClusterProtocol::default(), &[refused]).len()
        };
        assert_eq!([Round::FIRST, Round::FIRST.next()].map(lines), [0, 1]);
    }

    #[test]
    fn an_outage_of_the_beacon_nodes_and_a_slashing_cause_no_line_for_each_duty() {
        let lines = |beacon, reason| {
            let (status, file) =
                (Mutex::new(Observations::new(0, Time(0))), tempfile::NamedTempFile::new().expect("a file"));
            status.lock().beacon = Some(beacon);
            let (duty, key) = (
                Duty::new(eth::Slot(5), DutyKind::Attester),
                cluster::GroupKey(eth::PublicKeyBytes([7; 48])),
            );
            let over = DutyReport {
                duty,
                key,
                missed: Some(reason),
                rejection: None,
                participants: Vec::new(),
                absent: Vec::new(),
            };
            let lines = tracing_subscriber::fmt().with_writer(file.reopen().expect("a file")).finish();
            tracing::subscriber::with_default(lines, || {
                log(&EngineEvent::Over(over), &status, |_| String::new(), |_| true)
            });
            std::fs::read_to_string(file.path()).expect("text").lines().count()
        };
        let up = BeaconNode::Up { syncing: false, behind: 0, peers: None };
        assert_eq!([up, BeaconNode::Down].map(|beacon| lines(beacon, Reason::PublicationFailed)), [1, 0]);
        assert_eq!(lines(BeaconNode::Down, Reason::LedgerRefused), 1, "that is another cause");
        assert_eq!(lines(up, Reason::ValidatorSlashed), 0);
    }

    #[test]
    fn an_offline_peer_is_a_warning_unless_it_was_shut_down_and_enough_nodes_remain() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let lines = tracing_subscriber::fmt().without_time().with_target(false).with_ansi(false);
        tracing::subscriber::with_default(lines.with_writer(file.reopen().expect("a file")).finish(), || {
            for (is_planned, online) in [(true, 3), (false, 3), (true, 2)] {
                log_peer_offline("dana", PeerIndex(3), is_planned, online, 3);
            }
        });

        let text = std::fs::read_to_string(file.path()).expect("text").replace('"', "");
        assert_eq!(
            Vec::from_iter(text.lines().map(str::trim)),
            [
                "INFO Peer offline topic=p2p peer=dana index=3 online=3 needed=3",
                "WARN Peer offline topic=p2p peer=dana index=3 online=3 needed=3",
                "WARN Peer offline topic=p2p peer=dana index=3 online=2 needed=3",
            ]
        );
    }

    #[test]
    fn the_log_names_who_is_at_fault_and_leaves_out_routine_skips() {
        let [block, vote] =
            [DutyKind::Proposer, DutyKind::Attester].map(|kind| Duty::new(eth::Slot(5), kind));
        let (round, leader) = (Round::FIRST, PeerIndex(2));
        let skip = |duty, cause| EngineEvent::SkipRequested { duty, round, leader, cause };
        let timeout =
            EngineEvent::RoundTimeout { duty: vote, round, leader, missing: qbft::Missing::Prepares };
        let events = [
            skip(block, SkipCause::LeaderAbsent),
            skip(vote, SkipCause::ViewsDiffer),
            skip(block, SkipCause::TimedOut),
            timeout.clone(),
            EngineEvent::ValueMissing { duty: block, value: qbft::Hash([1; 32]), senders: vec![leader] },
            EngineEvent::BlockCopied { duty: block, to: leader },
        ];
        assert_eq!(
            logged(&ClusterProtocol::default(), &events),
            [
                "INFO Requested consensus round skip topic=qbft duty=5/proposer round=1 leader=node-2 cause=patience_over",
                "INFO Consensus round timed out topic=qbft duty=5/attester round=1 missing=Prepares",
                "INFO Sent block to a peer to publish topic=bcast duty=5/proposer peer=node-2 help=if this happens often, check the \
                 beacon node's peers and your upload bandwidth",
            ]
        );
        let mixed = ClusterProtocol { old_peers: vec![PeerIndex(3)], full_block_nodes: Vec::new() };
        assert_eq!(
            logged(&mixed, &[EngineEvent::Protocol(mixed.clone()), timeout]),
            [
                "INFO Cluster is using Charon's protocol topic=qbft text=Running Charon: node-3. Once they upgrade, \
                 the cluster will switch to the fast protocol automatically.",
                "INFO Consensus round timed out topic=qbft duty=5/attester round=1 leader=node-2 missing=Prepares",
            ]
        );
    }
}
