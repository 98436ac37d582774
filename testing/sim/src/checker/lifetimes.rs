//! Invariants of a duty's lifetime: each one that a node expects ends with a report, and nothing is sent for it afterwards.

use std::collections::BTreeMap;

use duty::{Duty, DutyKind, EngineEvent, Output, PeerMessage, Time, To};
use eth::Spec;

use super::invariant::{Invariant, Verdict, ensure};

/// The duties that running nodes expect and have not reported yet.
#[derive(Debug, Default)]
pub(crate) struct Lifetimes {
    /// The number of open assignments and the time when the last one was added, by node and duty.
    open: BTreeMap<(usize, Duty), (usize, Time)>,
}

/// Returns when a duty ends according to docs/protocol/wire.md 3.3. This is computed independently of the engine, which is the code under
/// test.
fn end(duty: Duty, spec: &Spec) -> i64 {
    let slot_ns = spec.slot_duration_ns();
    let epoch_ns = slot_ns * spec.slots_per_epoch as i64;
    let duration_ns = match duty.kind {
        DutyKind::Proposer | DutyKind::Randao => slot_ns / 3,
        DutyKind::Attester | DutyKind::Aggregator => epoch_ns,
        DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution => 2 * epoch_ns,
        DutyKind::Exit => return i64::MAX,
        DutyKind::Signature
        | DutyKind::BuilderRegistration
        | DutyKind::SyncMessage
        | DutyKind::SyncContribution
        | DutyKind::InfoSync
        | DutyKind::PayloadAttestation
        | DutyKind::ProposerPreferences
        | DutyKind::Payload
        | DutyKind::BuilderRequests => slot_ns,
    };
    spec.slot_start_ns(duty.slot).saturating_add(duration_ns + slot_ns / 12)
}

impl Lifetimes {
    /// An engine puts something out at that time of its clock.
    pub(crate) fn output(&mut self, node: usize, output: &Output, now: Time, spec: &Spec) -> Verdict {
        let is_in_time = |duty: Duty, grace_ns: i64| {
            ensure(now.0 - grace_ns < end(duty, spec), Invariant::NothingIsSentAfterTheEnd, || {
                format!("node {node} sends a message for {duty} at {now:?}")
            })
        };
        match output {
            Output::Event(EngineEvent::Expected { duty, .. }) => {
                let (assignments, since) = self.open.entry((node, *duty)).or_default();
                (*assignments, *since) = (*assignments + 1, now);
                Ok(())
            }
            Output::Event(EngineEvent::Over(report)) => self.reported(node, report.duty),
            // Duties are dropped once a slot, and rounds go on until then.
            Output::Send { duty, .. } => is_in_time(*duty, spec.slot_duration_ns()),
            Output::SendMessage { message: PeerMessage::Skip { duty, .. }, .. } => {
                is_in_time(*duty, spec.slot_duration_ns())
            }
            Output::SendPartials { to: To::All, set } => is_in_time(set.duty, 0),
            _ => Ok(()),
        }
    }

    fn reported(&mut self, node: usize, duty: Duty) -> Verdict {
        let open = self.open.remove(&(node, duty));
        if let Some((assignments @ 2.., since)) = open {
            self.open.insert((node, duty), (assignments - 1, since));
        }
        ensure(open.is_some(), Invariant::EveryDutyEndsOnce, || {
            format!("node {node} reports {duty} more often than it expected it")
        })
    }

    /// No duty of the node has been over for two slots without a report.
    pub(crate) fn none_is_overdue(&self, node: usize, now: Time, spec: &Spec) -> Verdict {
        let long_ago = now.0 - 2 * spec.slot_duration_ns();
        let mut open = self.open.iter().filter(|((of, _), _)| *of == node);
        let overdue = open.find(|((_, duty), (_, since))| end(*duty, spec).max(since.0) < long_ago);
        ensure(overdue.is_none(), Invariant::EveryDutyEndsOnce, || {
            format!("node {node} has not reported {overdue:?} at {now:?}")
        })
    }

    pub(crate) fn forget(&mut self, node: usize) {
        self.open.retain(|(of, _), _| *of != node);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::fake::key;
    use crate::world::{Settings, World, proposing};

    #[test]
    fn a_duty_without_a_report_and_one_with_two_are_found() {
        let (world, duty) = (World::new(Settings::default()), proposing(4));
        let mut lifetimes = Lifetimes::default();
        let expected = Output::Event(EngineEvent::Expected { duty, key: key(1) });
        assert_eq!(lifetimes.output(0, &expected, world.at(4, 0), &world.spec), Ok(()));
        let is_overdue = |slot| lifetimes.none_is_overdue(0, world.at(slot, 0), &world.spec).is_err();
        assert_eq!((is_overdue(6), is_overdue(7)), (false, true));
        assert_eq!([(); 2].map(|()| lifetimes.reported(0, duty).is_ok()), [true, false]);
    }
}
