//! The timing of duties: when each one starts, is due, and expires.

use eth::{Slot, Spec};
use qbft::Time;

use crate::{Duty, DutyKind, Reason};

/// How many epochs beyond the current one a duty may lie, if it is of a kind that is signed in advance. These are selection proofs, exits,
/// and Gloas's proposer preferences and builder request authorisations.
const EPOCHS_AHEAD: u64 = 2;

/// Returns the time of the first heartbeat in a slot. The second is half a slot later. No duty is due at either.
pub fn heartbeat_ns(spec: &Spec) -> i64 {
    spec.slot_duration_ns() / 12 * 5
}

/// Computes slot times, and the due times and deadlines of duties, for one chain.
#[derive(Clone, Debug)]
pub struct Window {
    spec: Spec,
}

impl Window {
    pub fn new(spec: Spec) -> Window {
        Window { spec }
    }

    pub(crate) fn spec(&self) -> &Spec {
        &self.spec
    }

    pub(crate) fn slot_start(&self, slot: Slot) -> Time {
        Time(self.spec.slot_start_ns(slot))
    }

    /// Returns the slot that contains `now`, or slot 0 before genesis.
    pub(crate) fn slot_at(&self, now: Time) -> Slot {
        self.spec.slot_at_ns(now.0)
    }

    /// Returns the start time of the slot that contains `now`. Before genesis, slot boundaries are extrapolated backwards.
    pub(crate) fn began(&self, now: Time) -> Time {
        after(now, -now.0.rem_euclid(self.slot_ns().max(1)))
    }

    /// Returns the next of the two moments in a slot at which all nodes send their routine messages.
    pub(crate) fn next_beat(&self, now: Time) -> Time {
        let half_ns = (self.slot_ns() / 2).max(1);
        after(now, half_ns - now.0.saturating_sub(heartbeat_ns(&self.spec)).rem_euclid(half_ns))
    }

    pub(crate) fn slot_ns(&self) -> i64 {
        self.spec.slot_duration_ns()
    }

    pub(crate) fn epoch_ns(&self) -> i64 {
        self.spec.slot_start_ns(Slot(self.spec.slots_per_epoch))
    }

    /// Returns when the duty should be performed, such as the attestation time within the slot. The duty expires only later. Consensus
    /// round timeouts are measured from this time (docs/protocol/wire.md 3.2, 4.6).
    pub(crate) fn due(&self, duty: Duty) -> Time {
        let offset = match duty.kind {
            DutyKind::Attester => self.spec.attestation_due_ns(duty.slot),
            DutyKind::Aggregator => self.spec.aggregate_due_ns(duty.slot),
            DutyKind::SyncMessage => self.spec.sync_message_due_ns(duty.slot),
            DutyKind::SyncContribution => self.spec.contribution_due_ns(duty.slot),
            // Late in the slot, when attestations and blocks no longer need the beacon node
            // (docs/protocol/wire.md 3.4).
            DutyKind::BuilderRegistration => self.slot_ns() / 4 * 3,
            // By then the payload has either arrived or is late, so its timeliness no longer changes.
            DutyKind::PayloadAttestation => self.spec.payload_due_ns(),
            _ => 0,
        };
        after(self.slot_start(duty.slot), offset)
    }

    /// When the duty is over and its state is dropped (docs/protocol/wire.md 3.3).
    pub(crate) fn deadline(&self, duty: Duty) -> Time {
        let slot_ns = self.slot_ns();
        let duration = match duty.kind {
            DutyKind::Proposer | DutyKind::Randao => slot_ns / 3,
            DutyKind::Attester | DutyKind::Aggregator => self.epoch_ns(),
            DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution => {
                self.epoch_ns().saturating_mul(2)
            }
            DutyKind::Exit => return Time(i64::MAX),
            _ => slot_ns,
        };
        after(after(self.slot_start(duty.slot), duration), slot_ns / 12)
    }

    /// Returns when this node rejects a validator client's request for the duty if it is still pending. That is the end of the slot after
    /// the duty's slot, or the duty's deadline if that comes first.
    ///
    /// An attestation's deadline is an epoch away, but a client gives up long before, so holding the request that long is pointless. The
    /// client can retry its request.
    pub(crate) fn respond_by(&self, duty: Duty) -> Time {
        self.deadline(duty).min(self.slot_start(Slot(duty.slot.0.saturating_add(2))))
    }

    /// Returns the time at which the engine reports the duty's outcome, including which validators missed the duty. This is normally when
    /// the duty expires and its state is dropped.
    ///
    /// Selection proofs are kept for two epochs, but are useful only in their own slot. So they are reported at the end of that slot.
    pub(crate) fn reported_at(&self, duty: Duty) -> Time {
        match duty.kind {
            DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution => {
                self.slot_start(Slot(duty.slot.0.saturating_add(1)))
            }
            _ => self.deadline(duty),
        }
    }

    /// Returns the deadline for responding to a validator client's request for selection proofs. At the deadline, the client gets whichever
    /// proofs are available.
    ///
    /// Clients normally give up after a slot, so the deadline is at most 3/4 of a slot after `now`.
    ///
    /// `needed_for` is the first aggregation duty that needs one of the proofs. Clients also stop waiting when that duty is due, and some
    /// then skip the aggregation. So the deadline is brought forward to 1/12 of a slot before the duty, but never to less than 1/12 of a
    /// slot after `now`.
    pub(crate) fn selections_by(&self, now: Time, needed_for: Option<Duty>) -> Time {
        let timeout = after(now, self.slot_ns() / 4 * 3);
        let Some(duty) = needed_for else { return timeout };
        let margin = self.slot_ns() / 12;
        let needed = after(self.due(duty), -margin);
        timeout.min(needed.max(after(now, margin)))
    }

    /// Whether state may be kept for the duty.
    pub(crate) fn admits(&self, duty: Duty, now: Time) -> bool {
        self.check(duty, now).is_ok()
    }

    /// Refuses a duty that is too far ahead, has expired, or belongs to an unknown fork.
    pub(crate) fn check(&self, duty: Duty, now: Time) -> Result<(), Reason> {
        if self.is_ahead(duty, now) {
            Err(Reason::TooEarly)
        } else if now >= self.deadline(duty) {
            Err(Reason::Expired)
        } else if !self.knows_fork_of(duty) {
            Err(Reason::UnknownFork)
        } else {
            Ok(())
        }
    }

    /// What to sign in an unknown fork would be a guess. An exit has the same domain in every fork (EIP-7044).
    pub(crate) fn knows_fork_of(&self, duty: Duty) -> bool {
        duty.kind == DutyKind::Exit || self.spec.check_known(self.spec.epoch_of(duty.slot)).is_ok()
    }

    /// Whether the duty is too far in the future to accept (docs/protocol/wire.md 3.3). The limit depends on how early the duty is signed:
    ///
    /// - Two epochs for selection proofs, exits, proposer preferences and builder request authorizations.
    /// - Two slots for a RANDAO reveal.
    /// - One slot for all other duties.
    pub(crate) fn is_ahead(&self, duty: Duty, now: Time) -> bool {
        let current = self.slot_at(now);
        match duty.kind {
            DutyKind::PrepareAggregator
            | DutyKind::PrepareSyncContribution
            | DutyKind::Exit
            | DutyKind::ProposerPreferences
            | DutyKind::BuilderRequests => {
                self.spec.epoch_of(duty.slot).0 > self.spec.epoch_of(current).0.saturating_add(EPOCHS_AHEAD)
            }
            // The reveal is sent a slot ahead, and the sender's clock may be fast.
            DutyKind::Randao => duty.slot.0 > current.0.saturating_add(2),
            _ => duty.slot.0 > current.0.saturating_add(1),
        }
    }
}

/// Returns `time` plus `duration_ns`, saturating on overflow.
pub(crate) fn after(time: Time, duration_ns: i64) -> Time {
    Time(time.0.saturating_add(duration_ns))
}

/// Returns the duration from `from` to `to`, or zero if `to` is not later.
pub(crate) fn time_between(from: Time, to: Time) -> std::time::Duration {
    std::time::Duration::from_nanos(to.0.saturating_sub(from.0).max(0).unsigned_abs())
}

#[cfg(test)]
mod tests {
    use eth::{Fork, Genesis, Preset, Root, Version};

    use super::*;

    fn window() -> Window {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0; 4]),
        };
        Window::new(Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu))
    }

    fn duty(slot: u64, kind: DutyKind) -> Duty {
        Duty::new(Slot(slot), kind)
    }

    const SECOND: i64 = 1_000_000_000;

    #[test]
    fn duties_are_due_and_over_as_the_wire_has_it() {
        let window = window();
        let times = |kind| (window.due(duty(10, kind)).0, window.deadline(duty(10, kind)).0);
        assert_eq!(
            times(DutyKind::Proposer),
            (120 * SECOND, 125 * SECOND),
            "a third and a twelfth of the slot"
        );
        assert_eq!(times(DutyKind::Randao), (120 * SECOND, 125 * SECOND));
        assert_eq!(
            times(DutyKind::Attester),
            (124_000_000_000, 217 * SECOND),
            "an epoch and a twelfth of a slot"
        );
        assert_eq!(times(DutyKind::SyncContribution), (128 * SECOND, 133 * SECOND));
        assert_eq!(times(DutyKind::SyncMessage), (124_000_000_000, 133 * SECOND));
        assert_eq!(times(DutyKind::Aggregator), (128 * SECOND, 217 * SECOND));
        assert_eq!(times(DutyKind::PrepareAggregator).1, 313 * SECOND, "two epochs");
        assert_eq!(times(DutyKind::PayloadAttestation), (126 * SECOND, 133 * SECOND));
        assert_eq!(times(DutyKind::Exit).1, i64::MAX, "never");
    }

    #[test]
    fn selections_are_returned_before_clients_give_up() {
        let window = window();
        let at = |slot: u64, ms: i64| window.slot_start(Slot(slot)).plus_ms(ms);
        let contributing = |slot| Some(Duty::new(Slot(slot), DutyKind::SyncContribution));
        assert_eq!(window.selections_by(at(10, 0), None), at(10, 9_000));
        assert_eq!(
            window.selections_by(at(10, 0), contributing(10)),
            at(10, 7_000),
            "before contributions are due"
        );
        assert_eq!(window.selections_by(at(10, 7_500), contributing(10)), at(10, 8_500), "never at once");
        assert_eq!(window.selections_by(at(10, 0), contributing(12)), at(10, 9_000));
    }

    #[test]
    fn selections_and_exits_are_admitted_two_epochs_ahead() {
        let window = window();
        for kind in [
            DutyKind::PrepareAggregator,
            DutyKind::PrepareSyncContribution,
            DutyKind::Exit,
            DutyKind::ProposerPreferences,
            DutyKind::BuilderRequests,
        ] {
            let admitted = |slot| window.admits(duty(slot, kind), window.slot_start(Slot(10)));
            assert!(admitted(31) && !admitted(32), "{kind}");
        }
    }

    #[test]
    fn slots_have_a_beginning_before_genesis_too() {
        let window = window();
        for (now, began) in [(0, 0), (11, 0), (12, 12), (-1, -12), (-12, -12), (-13, -24)] {
            assert_eq!(window.began(Time(now * SECOND)), Time(began * SECOND), "{now}");
        }
    }

    #[test]
    fn a_client_waits_two_slots_at_most() {
        let window = window();
        assert_eq!(window.respond_by(duty(10, DutyKind::Attester)), window.slot_start(Slot(12)));
        assert_eq!(
            window.respond_by(duty(10, DutyKind::Proposer)),
            window.deadline(duty(10, DutyKind::Proposer))
        );
    }

    #[test]
    fn duties_are_admitted_from_one_slot_ahead_until_they_are_over() {
        let window = window();
        let attester = duty(10, DutyKind::Attester);
        let admitted = |at: i64| window.admits(attester, Time(at));
        assert!(!admitted(108 * SECOND - 1) && admitted(108 * SECOND));
        assert!(admitted(217 * SECOND - 1) && !admitted(217 * SECOND));
    }

    #[test]
    fn a_reveal_is_admitted_from_a_peer_whose_clock_has_just_begun_the_slot_before() {
        let window = window();
        let admitted = |slot| window.admits(duty(slot, DutyKind::Randao), Time(108 * SECOND - 1));
        assert!(admitted(10) && !admitted(11));
    }

    #[test]
    fn the_end_of_time_overflows_nothing() {
        let window = window();
        for kind in DutyKind::ALL {
            let duty = duty(u64::MAX, kind);
            assert!(window.is_ahead(duty, Time(0)) && !window.admits(duty, Time(0)));
            assert_eq!(window.deadline(duty), Time(i64::MAX));
            assert!(window.selections_by(Time(i64::MAX), Some(duty)) <= Time(i64::MAX));
            assert!(window.respond_by(duty) <= Time(i64::MAX) && window.due(duty) <= Time(i64::MAX));
        }
        assert_eq!(window.slot_at(Time(i64::MIN)), Slot(0), "before genesis it is slot 0");
    }
}
