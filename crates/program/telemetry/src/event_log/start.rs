//! Avoids blaming peers or other components for duties that began before this node started. The node was not running then, so it may have
//! missed their messages.

use duty::{Duty, DutyKind, EngineEvent, Reason, Time};
use eth::{Slot, Spec};

/// The reasons for a missed duty that mean that this node did not receive something, such as its duties or the peers' partial signatures.
///
/// That is expected around a restart, so the log then replaces these reasons with:
///
/// - `Reason::StartedLate` if the duty began before this node started;
/// - `Reason::Switch` if the nodes have just restarted to switch to new key shares.
///
/// Other reasons, such as a refusal by this node to sign, are never replaced.
const UNSEEN: [Reason; 14] = [
    Reason::DutiesUnknown,
    Reason::BeaconNodeSilent,
    Reason::BlockLate,
    Reason::RandaoIncomplete,
    Reason::SelectionsMissing,
    Reason::AttestationUndecided,
    Reason::SyncMessageIncomplete,
    Reason::Undecided,
    Reason::DecidedLate,
    Reason::ValidatorClientSilent,
    Reason::PartialsMissing,
    Reason::PartialsLate,
    Reason::LeaderDidNotPublish,
    Reason::PublicationUnseen,
];

/// Adjusts an event about a duty that began before `started`, the node's start time. The node may have missed messages for such a duty, so
/// it must not blame others:
///
/// - No peer is reported as absent, whatever the duty's outcome.
/// - If the duty was missed because some data or message did not arrive, the reason becomes `StartedLate`.
pub fn since_start(mut event: EngineEvent, started: Time, spec: &Spec) -> EngineEvent {
    let cause = |reason: Reason| if UNSEEN.contains(&reason) { Reason::StartedLate } else { reason };
    match &mut event {
        EngineEvent::Over(report) if began_before(report.duty, started, spec) => {
            report.missed = report.missed.map(cause);
            report.absent.clear();
        }
        EngineEvent::Closed(tally) if began_before(tally.duty, started, spec) => {
            tally.missed = tally.missed.iter().copied().map(cause).collect();
            tally.partials.clear();
        }
        _ => {}
    }
    event
}

/// Blames the switch to new key shares for duties missed in `first_slot`, the first slot with those shares. All nodes restart for that
/// switch, so messages such as partial signatures may be lost.
///
/// The reason for such a miss becomes `Reason::Switch` if the node started late (`StartedLate`) or did not receive a message (any reason in
/// `UNSEEN`). Other reasons and events are unchanged.
pub fn at_switch(mut event: EngineEvent, first_slot: Option<Slot>) -> EngineEvent {
    let cause = |reason: Reason| {
        if UNSEEN.contains(&reason) || reason == Reason::StartedLate { Reason::Switch } else { reason }
    };
    match &mut event {
        EngineEvent::Over(report) if Some(report.duty.slot) == first_slot => {
            report.missed = report.missed.map(cause)
        }
        EngineEvent::Closed(tally) if Some(tally.duty.slot) == first_slot => {
            tally.missed = tally.missed.iter().copied().map(cause).collect();
        }
        _ => {}
    }
    event
}

fn began_before(duty: Duty, started: Time, spec: &Spec) -> bool {
    // Validator clients request these selections at the start of the epoch.
    let is_of_epoch = duty.kind == DutyKind::PrepareAggregator;
    let slot = if is_of_epoch { spec.first_slot(spec.epoch_of(duty.slot)) } else { duty.slot };
    spec.slot_start_ns(slot) < started.0
}

#[cfg(test)]
mod tests {
    use duty::{DutyReport, Tally};
    use eth::{Fork, Genesis, Preset, PublicKeyBytes, Root, Slot, Version};
    use qbft::PeerIndex;

    use super::*;

    #[test]
    fn nobody_is_blamed_for_a_duty_that_began_before_the_start() {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([1; 4]),
        };
        let spec = Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Fulu);
        let started = Time(spec.slot_start_ns(Slot(40))).plus_ms(5_000);
        for (slot, kind, reason, expected, blamed) in [
            (39, DutyKind::Attester, Reason::PartialsMissing, Reason::StartedLate, 0),
            (40, DutyKind::SyncMessage, Reason::ValidatorClientSilent, Reason::StartedLate, 0),
            (40, DutyKind::Attester, Reason::LedgerRefused, Reason::LedgerRefused, 0),
            (63, DutyKind::PrepareAggregator, Reason::ValidatorClientSilent, Reason::StartedLate, 0),
            (41, DutyKind::Attester, Reason::PartialsMissing, Reason::PartialsMissing, 1),
        ] {
            let (duty, key) = (Duty::new(Slot(slot), kind), cluster::GroupKey(PublicKeyBytes([7; 48])));
            let over = |reason, peers| {
                let absent = vec![PeerIndex(1); peers];
                EngineEvent::Over(DutyReport {
                    duty,
                    key,
                    missed: Some(reason),
                    rejection: None,
                    participants: vec![],
                    absent,
                })
            };
            let closed = |reason, peers| {
                EngineEvent::Closed(Tally {
                    duty,
                    expected: 1,
                    done: 0,
                    missed: [reason].into(),
                    partials: vec![0; peers],
                })
            };
            assert_eq!(since_start(over(reason, 1), started, &spec), over(expected, blamed));
            assert_eq!(since_start(closed(reason, 1), started, &spec), closed(expected, blamed));
            let switched =
                if slot == 40 && kind == DutyKind::SyncMessage { Reason::Switch } else { expected };
            assert_eq!(at_switch(over(expected, 0), Some(Slot(40))), over(switched, 0));
            assert_eq!(at_switch(closed(expected, 0), Some(Slot(40))), closed(switched, 0));
        }
    }
}
