//! Exchanges slashings and evidence of a second signer with the peers, and passes them to the [brake](crate::brake). The rules that then
//! block signing are in [`guards`](crate::guards).

use std::collections::BTreeSet;

use eth::ValidatorIndex;
use qbft::PeerIndex;

use super::Engine;
use crate::{BrakeRecord, EngineEvent, Evidence, EvidenceReport, Output, PeerMessage, To};

impl Engine {
    pub(super) fn handle_seen_slashings(&mut self, slashed: BTreeSet<ValidatorIndex>, out: &mut Vec<Output>) {
        let has_changed = self.guards.brake.see(slashed, self.now);
        if has_changed {
            self.store_and_report_brake(out);
        }
        self.send_brake_reports(To::All, out);
    }

    pub(super) fn handle_reported_slashings(
        &mut self,
        from: PeerIndex,
        slashed: BTreeSet<ValidatorIndex>,
        out: &mut Vec<Output>,
    ) {
        let has_changed = self.guards.brake.record_report(from, slashed, self.now);
        if has_changed {
            self.store_and_report_brake(out);
        }
    }

    pub(super) fn handle_own_evidence(&mut self, evidence: Evidence, out: &mut Vec<Output>) {
        let has_changed = self.guards.brake.see_evidence(evidence, self.now);
        if has_changed {
            self.store_and_report_brake(out);
        }
        self.send_brake_reports(To::All, out);
    }

    pub(super) fn handle_reported_evidence(
        &mut self,
        from: PeerIndex,
        report: EvidenceReport,
        out: &mut Vec<Output>,
    ) {
        let has_changed = self.guards.brake.record_evidence_report(from, report, self.now);
        if has_changed {
            self.store_and_report_brake(out);
        }
    }

    pub(super) fn handle_stored_brake(&mut self, mut stored: BrakeRecord, out: &mut Vec<Output>) {
        if let Some(released_in) = stored.bars_released_in.take() {
            self.release_bars(released_in, out);
        }

        let has_changed = self.guards.brake.remember(stored);
        if has_changed {
            self.store_and_report_brake(out);
        }
        if self.guards.has_withheld && !self.guards.brake.is_engaged() {
            self.retry_withheld_permits(out);
        }
    }

    fn store_and_report_brake(&self, out: &mut Vec<Output>) {
        out.push(Output::StoreBrake(self.guards.brake.record().clone()));
        out.push(Output::Event(EngineEvent::Brake(self.guards.brake_causes())));
    }

    /// Notifies peers of any slashings and evidence that this node's operator has not acknowledged.
    pub(super) fn send_brake_reports(&self, to: To, out: &mut Vec<Output>) {
        if !self.speaks_fast() {
            return;
        }

        let (slashed, evidence) = (self.guards.brake.report(), self.guards.brake.evidence_report());
        if !slashed.is_empty() {
            out.push(Output::SendMessage { to, message: PeerMessage::Slashed(slashed) });
        }
        if !evidence.is_empty() {
            out.push(Output::SendMessage { to, message: PeerMessage::Evidence(evidence) });
        }
    }
}
