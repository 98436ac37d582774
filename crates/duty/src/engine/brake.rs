//! Gathers the evidence for the [brake](crate::brake), and shares it with the peers. The gate acts on it.

use std::collections::BTreeSet;

use eth::ValidatorIndex;
use qbft::PeerIndex;

use super::Engine;
use crate::{BrakeRecord, Notice, Output, PeerMessage, To};

impl Engine {
    pub(super) fn slashings_seen(&mut self, slashed: BTreeSet<ValidatorIndex>, out: &mut Vec<Output>) {
        if self.brake.see(slashed, self.now) {
            self.brake_changed(out);
        }
        self.report_slashings(To::All, out);
    }

    pub(super) fn slashings_reported(
        &mut self,
        from: PeerIndex,
        slashed: BTreeSet<ValidatorIndex>,
        out: &mut Vec<Output>,
    ) {
        if self.brake.hear(from, slashed, self.now) {
            self.brake_changed(out);
        }
    }

    pub(super) fn brake_read(&mut self, stored: BrakeRecord, out: &mut Vec<Output>) {
        if self.brake.remember(stored) {
            self.brake_changed(out);
        }
        if self.has_withheld && !self.brake.is_engaged() {
            self.ask_for_withheld(out);
        }
    }

    fn brake_changed(&self, out: &mut Vec<Output>) {
        let record = self.brake.record();
        out.push(Output::StoreBrake(record.clone()));
        out.push(Output::Notice(Notice::Brake(record.open().collect())));
    }

    /// Tells peers of the slashings that this node's operator has not acknowledged, if there are any.
    pub(super) fn report_slashings(&self, to: To, out: &mut Vec<Output>) {
        let report = self.brake.report();
        if self.speaks_fast() && !report.is_empty() {
            out.push(Output::SendMessage { to, message: PeerMessage::Slashed(report) });
        }
    }
}
