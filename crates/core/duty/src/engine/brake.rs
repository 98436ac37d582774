//! Collects evidence of slashed validators and shares it with the peers. With enough evidence, this node stops the duties of all
//! validators, a safeguard called the [brake](crate::brake). The checks that then block signing are in the `gate` module.

use std::collections::BTreeSet;

use eth::ValidatorIndex;
use qbft::PeerIndex;

use super::Engine;
use crate::{BrakeRecord, EngineEvent, Output, PeerMessage, To};

impl Engine {
    pub(super) fn handle_seen_slashings(&mut self, slashed: BTreeSet<ValidatorIndex>, out: &mut Vec<Output>) {
        let has_changed = self.brake.see(slashed, self.now);
        if has_changed {
            self.store_and_report_brake(out);
        }
        self.report_slashings(To::All, out);
    }

    pub(super) fn handle_reported_slashings(
        &mut self,
        from: PeerIndex,
        slashed: BTreeSet<ValidatorIndex>,
        out: &mut Vec<Output>,
    ) {
        let has_changed = self.brake.record_report(from, slashed, self.now);
        if has_changed {
            self.store_and_report_brake(out);
        }
    }

    pub(super) fn handle_stored_brake(&mut self, stored: BrakeRecord, out: &mut Vec<Output>) {
        let has_changed = self.brake.remember(stored);
        if has_changed {
            self.store_and_report_brake(out);
        }
        if self.has_withheld && !self.brake.is_engaged() {
            self.retry_withheld_permits(out);
        }
    }

    fn store_and_report_brake(&self, out: &mut Vec<Output>) {
        let record = self.brake.record();
        out.push(Output::StoreBrake(record.clone()));
        out.push(Output::Event(EngineEvent::Brake(record.open().collect())));
    }

    /// Notifies peers of any slashings that this node's operator has not acknowledged.
    pub(super) fn report_slashings(&self, to: To, out: &mut Vec<Output>) {
        let report = self.brake.report();
        if self.speaks_fast() && !report.is_empty() {
            out.push(Output::SendMessage { to, message: PeerMessage::Slashed(report) });
        }
    }
}
