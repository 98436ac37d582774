//! Metrics for finished duties and the peers that took part. They are updated when a duty is over, so a peer whose signature arrived just
//! after the threshold counts as a participant.

use duty::{DutyKind, Reason, Tally};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

use super::{OfDuty, OfPeer, OfReason};

/// The kinds of duties whose outcome metrics, such as success and failure counts, are exported from startup with a value of zero.
pub(super) const KINDS: [DutyKind; 10] = [
    DutyKind::Attester,
    DutyKind::Proposer,
    DutyKind::PrepareAggregator,
    DutyKind::Aggregator,
    DutyKind::SyncMessage,
    DutyKind::PrepareSyncContribution,
    DutyKind::SyncContribution,
    DutyKind::PayloadAttestation,
    DutyKind::ProposerPreferences,
    DutyKind::Payload,
];

/// Whether a duty of this kind can be missed for this reason. Any other pair would get its series with its first miss.
fn can_miss(kind: DutyKind, reason: Reason) -> bool {
    use DutyKind::{
        Aggregator, Attester, Payload, PayloadAttestation, PrepareSyncContribution, Proposer,
        SyncContribution, SyncMessage,
    };
    use Reason::*;

    match reason {
        // These only reject a request, or a value that no honest node proposes.
        NotOurDuty | TooEarly | Expired | UnknownFork | BlsEnded | TooManyRequests | TooManyExits
        | WrongSignature | NotTheDecidedValue | SignedOtherwise | SelectionIncomplete | NotAnAggregator
        | WrongKindOfValue | WrongPriorities => false,

        BeaconNodeSilent
        | DutiesUnknown
        | ValidatorClientSilent
        | PartialsMissing
        | PartialsLate
        | PublicationFailed
        | RunTwice
        | Brake
        | SharesExpired
        | ValidatorSlashed => true,

        Undecided | StartedLate | Switch | DecidedLate | OmitsValidators | ForeignValidator | WrongSlot => {
            kind.has_consensus()
        }

        LedgerRefused | LedgerUnavailable | LedgerRefusesValue | LedgerUnwitnessed | AttestedElsewhere
        | BlockOptimistic | OwnViewMissing => matches!(kind, Attester | Proposer),

        AwaitsDuty => matches!(kind, Attester | Proposer),
        NoFreeLeaf | PqKeyUnavailable => matches!(kind, Attester | Proposer | Payload),
        BlocksUnsearched => matches!(kind, Attester | Proposer | SyncMessage),

        WrongEpoch
        | CheckpointsDiffer
        | CheckpointsUnconfirmed
        | SourceContradicted
        | HeadUnknown
        | HeadOffTarget
        | PayloadTooEarly => kind == Attester,

        RandaoIncomplete | WrongProposer | ParentUnknown | WrongRandao | WrongFeeRecipient
        | NoPreferences | BuilderNotWanted | BlobsMissing | StaleParent | ParentPayloadDropped
        | PaysTooLittle | PayloadMissing | BlockLate | PublicationUnseen => kind == Proposer,

        LeaderDidNotPublish => matches!(kind, Proposer | Payload),
        WrongCommittee => matches!(kind, Attester | Aggregator),
        PayloadDiffers => matches!(kind, Attester | PayloadAttestation),
        SelectionsMissing | AggregatesDiffer | ThinAggregate => matches!(kind, Aggregator | SyncContribution),
        AttestationUndecided => kind == Aggregator,
        SyncMessageIncomplete | OtherBlock => kind == SyncContribution,
        HeadsDiffer => kind == SyncMessage,
        HeadOptimistic => matches!(kind, SyncMessage | PrepareSyncContribution),
        NoBlock => kind == PayloadAttestation,
    }
}

/// Metrics for the outcomes of duties and each peer's participation in them.
#[derive(Clone)]
pub(super) struct Tracker {
    /// The peers' names, in the lock's order.
    peers: Vec<String>,
    pub(super) expected: Family<OfDuty, Counter>,
    succeeded: Family<OfDuty, Counter>,
    failed: Family<OfDuty, Counter>,
    failed_reasons: Family<OfReason, Counter>,
    attestations_expected: Counter,
    attestations_succeeded: Counter,
    participation_expected: Family<OfPeer, Counter>,
    participation_success: Family<OfPeer, Counter>,
    participation_missed: Family<OfPeer, Counter>,
}

impl Tracker {
    /// Creates the metrics with all counters at 0. If a counter appeared only with its first failure, an alert on its increase would miss
    /// that failure.
    pub(super) fn new(peers: Vec<String>) -> Tracker {
        let tracker = Tracker {
            peers,
            expected: Family::default(),
            succeeded: Family::default(),
            failed: Family::default(),
            failed_reasons: Family::default(),
            attestations_expected: Counter::default(),
            attestations_succeeded: Counter::default(),
            participation_expected: Family::default(),
            participation_success: Family::default(),
            participation_missed: Family::default(),
        };
        for kind in KINDS {
            let label = OfDuty { duty: kind.name() };
            for family in [&tracker.expected, &tracker.succeeded, &tracker.failed] {
                drop(family.get_or_create(&label));
            }
            for reason in Reason::ALL.into_iter().filter(|reason| can_miss(kind, *reason)) {
                drop(
                    tracker
                        .failed_reasons
                        .get_or_create(&OfReason { duty: kind.name(), reason: reason.code() }),
                );
            }
            for peer in &tracker.peers {
                let label = OfPeer { duty: kind.name(), peer: peer.clone() };
                let families = [
                    &tracker.participation_expected,
                    &tracker.participation_success,
                    &tracker.participation_missed,
                ];
                families.into_iter().for_each(|family| drop(family.get_or_create(&label)));
            }
        }
        tracker
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register("core_tracker_expect_duties", "Finished duties", self.expected.clone());
        let succeeded = "Duties completed for all their validators";
        registry.register("core_tracker_success_duties", succeeded, self.succeeded.clone());
        registry.register(
            "core_tracker_failed_duties",
            "Duties missed by at least one validator",
            self.failed.clone(),
        );
        let reasons = "Duties missed by at least one validator, by reason";
        registry.register("core_tracker_failed_duty_reasons", reasons, self.failed_reasons.clone());
        let expected = "Attestations expected, one per validator";
        registry.register("core_tracker_attestation_expect", expected, self.attestations_expected.clone());
        let succeeded = "Attestations published";
        registry.register("core_tracker_attestation_success", succeeded, self.attestations_succeeded.clone());
        let expected = "Partial signatures expected from a peer";
        registry.register(
            "core_tracker_participation_expected",
            expected,
            self.participation_expected.clone(),
        );
        let success = "Partial signatures received from a peer";
        registry.register("core_tracker_participation_success", success, self.participation_success.clone());
        registry.register("core_tracker_participation", success, self.participation_success.clone());
        let missed = "Partial signatures from a peer that did not arrive before the duty expired";
        registry.register("core_tracker_participation_missed", missed, self.participation_missed.clone());
    }

    pub(super) fn closed(&self, tally: &Tally) {
        let Tally { duty, expected, done, missed, partials } = tally;
        let is_selection =
            matches!(duty.kind, DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution);
        // If validator clients send no selections, none is missed. The log reports that.
        if is_selection && partials.iter().all(|count| *count == 0) {
            return;
        }
        // The cluster may well have done this duty, before this node could see it.
        if missed.iter().eq([&Reason::StartedLate]) {
            return;
        }
        let name = duty.kind.name();
        let label = OfDuty { duty: name };
        self.expected.get_or_create(&label).inc();
        let outcome = if missed.is_empty() { &self.succeeded } else { &self.failed };
        outcome.get_or_create(&label).inc();
        for reason in missed {
            self.failed_reasons.get_or_create(&OfReason { duty: name, reason: reason.code() }).inc();
        }
        if duty.kind == DutyKind::Attester {
            self.attestations_expected.inc_by(*expected as u64);
            self.attestations_succeeded.inc_by(*done as u64);
        }
        if !missed.iter().all(|reason| reason.peers_could_sign()) {
            return;
        }
        for (peer, came) in self.peers.iter().zip(partials) {
            let label = OfPeer { duty: name, peer: peer.clone() };
            self.participation_expected.get_or_create(&label).inc_by(*expected as u64);
            self.participation_success.get_or_create(&label).inc_by(*came as u64);
            self.participation_missed.get_or_create(&label).inc_by(expected.saturating_sub(*came) as u64);
        }
    }
}

#[cfg(test)]
mod tests {
    use duty::Duty;
    use eth::Slot;

    use super::*;

    #[test]
    fn a_duty_that_began_before_the_start_is_neither_expected_nor_missed() {
        let tracker = Tracker::new(vec!["peer".to_owned()]);
        let duty = Duty::new(Slot(5), DutyKind::Attester);
        let missed = [Reason::StartedLate].into();
        tracker.closed(&Tally { duty, expected: 1, done: 0, missed, partials: Vec::new() });
        assert_eq!(tracker.failed.get_or_create(&OfDuty { duty: duty.kind.name() }).get(), 0);
        assert_eq!(tracker.attestations_expected.get(), 0);
    }

    #[test]
    fn only_a_possible_pair_of_duty_and_reason_has_a_series_before_its_first_miss() {
        let tracker = Tracker::new(Vec::new());
        let has_series = |kind: DutyKind, reason: Reason| {
            tracker.failed_reasons.get(&OfReason { duty: kind.name(), reason: reason.code() }).is_some()
        };
        assert!(has_series(DutyKind::Proposer, Reason::BlockLate));
        assert!(!has_series(DutyKind::Attester, Reason::BlockLate));

        let duty = Duty::new(Slot(5), DutyKind::Attester);
        tracker.closed(&Tally {
            duty,
            expected: 1,
            done: 0,
            missed: [Reason::BlockLate].into(),
            partials: Vec::new(),
        });
        assert!(has_series(DutyKind::Attester, Reason::BlockLate));
    }

    #[test]
    fn a_peer_misses_only_what_it_had_the_time_to_sign() {
        for (reason, blamed) in
            [(Reason::BlockLate, 0), (Reason::DecidedLate, 0), (Reason::PartialsMissing, 1)]
        {
            let tracker = Tracker::new(vec!["peer".to_owned()]);
            let duty = Duty::new(Slot(5), DutyKind::Proposer);
            tracker.closed(&Tally { duty, expected: 1, done: 0, missed: [reason].into(), partials: vec![0] });
            let peer = OfPeer { duty: duty.kind.name(), peer: "peer".to_owned() };
            assert_eq!(tracker.participation_missed.get_or_create(&peer).get(), blamed, "{reason}");
            assert_eq!(tracker.failed.get_or_create(&OfDuty { duty: duty.kind.name() }).get(), 1);
        }
    }
}
