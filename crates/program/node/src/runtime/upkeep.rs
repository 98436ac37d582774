//! The runtime's periodic work: checking the clock, reporting each new slot, and compacting the ledger every epoch.

use std::time::Duration;

use diagnosis::Readiness;
use diagnosis::explanation::rollback_check;
use diagnosis::forks::GapKinds;
use duty::Input;
use store::clock::WARN_DRIFT_NS;
use store::ticks::Rest;
use tokio::time::Instant;

use super::{Components, Runtime};
use crate::keeper::start_state::log_barred;

/// How often the node's monotonic clock is compared with the system time.
pub(super) const CLOCK_CHECK: Duration = Duration::from_secs(1);

/// The minimum interval between clock drift warnings in the log.
const BETWEEN_CLOCK_WARNINGS: Duration = Duration::from_secs(60);

impl Runtime {
    /// A resting node runs its periodic tasks in each slot's quiet moment, when other work wakes it anyway.
    pub(super) fn rest(&self) -> Rest {
        let Components { clock, spec, .. } = &self.parts;
        let since_quiet_ns =
            (clock.now().0 - spec.quiet_moment_ns(eth::Slot(0))).rem_euclid(spec.slot_duration_ns());

        let now = Instant::now();
        let origin = now.checked_sub(Duration::from_nanos(since_quiet_ns.unsigned_abs())).unwrap_or(now);
        Rest { period: Duration::from_millis(spec.slot_duration_ms), origin }
    }

    pub(super) fn check_clock(&mut self) {
        let drift_ns = self.parts.clock.correct(self.parts.spec.slot_duration_ns());
        self.parts.metrics.clock_drift(drift_ns);
        let now = Instant::now();
        self.clock_checked = now;
        if drift_ns.abs() > WARN_DRIFT_NS {
            store::ticks::wake();
        }

        let is_due = self.clock_warned.is_none_or(|last| now >= last + BETWEEN_CLOCK_WARNINGS);
        if drift_ns.abs() > WARN_DRIFT_NS && is_due {
            self.clock_warned = Some(now);
            let drift_ms = drift_ns / 1_000_000;
            tracing::warn!(
                topic = "clock",
                drift_ms,
                help = "check time synchronisation (NTP)",
                "System time has drifted from the node's clock"
            );
        }
        // The clocks usually differ by microseconds, and an input each second would only fill the recording.
        let ahead_ns = drift_ns - drift_ns % 1_000_000;
        if self.wall_ahead_ns != 0 || ahead_ns != 0 {
            self.wall_ahead_ns = ahead_ns;
            self.step(Input::WallTime { ahead_ns });
        }
    }

    /// Records in the node's status whether this machine's clock differs so much from most peers' clocks that duties are missed. Logs an
    /// error when that begins.
    pub(super) fn note_clock(&mut self) {
        let is_wrong = self.parts.engine.is_clock_wrong();
        if is_wrong == self.is_clock_wrong {
            return;
        }
        self.is_clock_wrong = is_wrong;
        self.parts.status.update(|state| state.is_clock_wrong = is_wrong);
        if is_wrong {
            let text = Readiness::ClockWrong.text();
            tracing::error!(topic = "clock", text, "System clock is wrong, duties are being missed");
        }
    }

    /// Announces to the peers whether this node can perform its duties, and whether it is ready for the forks. Before an operator makes a
    /// deposit, that operator's node checks these announcements to see whether the cluster could run the validator.
    pub(super) fn report_ability(&self) {
        let now = self.parts.clock.now();
        let validators = self.parts.keys.validator_count();
        let is_able = self.parts.status.read(|state| state.is_able(now, &self.parts.spec, validators));
        self.parts.host.set_able(is_able);
        if is_able == Some(false) {
            store::ticks::wake();
        }
        let fork_gaps = self.parts.status.read(|state| state.fork_gaps());
        self.parts.host.set_fork_gaps(GapKinds::of(&fork_gaps).0);
        let repaired_slot = self.parts.status.read(|state| state.attempts.repaired_slot());
        self.parts.host.set_repaired_slot(repaired_slot.map(|slot| slot.0));

        let is_unable = self.cannot_use_shares();
        self.parts.peer_reports.update(self.parts.me, |own| own.is_unable = is_unable);
    }

    /// Returns true if the node cannot currently sign with all of its key shares. That is the case if its signers lack some shares, if it
    /// is withholding attestations as a precaution against slashing, or if the doppelganger check is still running.
    ///
    /// After a resharing, the node keeps its old shares on disk for a while. It must not delete them while this returns true, because the
    /// new shares are not known to work.
    ///
    /// If an external validator client holds the shares, false does not prove that they work. Only the client's attestations can show that.
    fn cannot_use_shares(&self) -> bool {
        let Components { engine, own_signing, keys, .. } = &self.parts;
        let holds = engine.holds();
        let lacks_shares = own_signing
            .as_ref()
            .is_some_and(|own| own.signers().assignment().validator_count() < keys.validator_count());
        lacks_shares || holds.withholds().is_some() || holds.is_checking_all()
    }

    /// Copies what the engine holds back to the status, the metrics and the log.
    pub(super) fn note_holds(&mut self) {
        let holds = self.parts.engine.holds();
        if holds == self.holds {
            return;
        }
        let known = std::mem::replace(&mut self.holds, holds.clone());

        self.parts.metrics.votes_from(holds.rollback_check.map_or(0, |check| check.votes_from.0));
        self.parts.metrics.withhold(holds.withholds().is_some());
        log_barred(holds.unchecked.barred.difference(&known.unchecked.barred));

        // With running peers the check takes less than a second.
        let is_late = self.parts.clock.now().0 > self.began.0 + self.parts.spec.slot_duration_ns() / 4;
        if let Some(check) =
            holds.rollback_check.filter(|check| is_late && known.rollback_check != Some(*check))
        {
            tracing::warn!(
                topic = "witness",
                text = rollback_check(&check).text(),
                "Waiting for the startup slashing protection check"
            );
        }

        if holds.withholds() != known.withholds() {
            store::ticks::wake();
        }
        self.parts.status.update(|state| state.set_holds(holds));
    }

    /// Updates the metrics, the log and the status when a new slot has begun. In an epoch's first slot, also compacts the slashing
    /// protection database.
    pub(super) fn note_slot(&mut self) {
        let now = self.parts.clock.now();
        let slot = self.parts.engine.slot_at(now);
        if slot == self.slot || now.0 < 0 {
            return;
        }
        self.slot = slot;
        self.published.begin_slot(slot);
        let epoch = self.parts.spec.epoch_of(slot);
        self.parts.metrics.slot(slot.0, epoch.0);
        self.show_nodes_that_block_builders(epoch);
        if slot != self.parts.spec.first_slot(epoch) {
            return;
        }
        if let Err(newer) = self.parts.spec.check_known(epoch) {
            tracing::error!(topic = "app", error = %newer, "Not signing: unsupported fork");
        }
        let ledger = self.parts.ledger.clone();
        self.tasks.spawn(async move { ledger.compact().await });
    }
}
