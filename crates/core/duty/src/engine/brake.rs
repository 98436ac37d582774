//! Exchanges slashings and evidence of a second signer with the peers, and passes them to the [brake](crate::brake). The checks that then
//! block signing are in the `gate` module.

use std::collections::BTreeSet;

use eth::ValidatorIndex;
use qbft::PeerIndex;

use super::Engine;
use crate::{BrakeCauses, BrakeRecord, EngineEvent, Evidence, EvidenceReport, Output, PeerMessage, To};

impl Engine {
    pub(super) fn handle_seen_slashings(&mut self, slashed: BTreeSet<ValidatorIndex>, out: &mut Vec<Output>) {
        let has_changed = self.brake.see(slashed, self.now);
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
        let has_changed = self.brake.record_report(from, slashed, self.now);
        if has_changed {
            self.store_and_report_brake(out);
        }
    }

    pub(super) fn handle_own_evidence(&mut self, evidence: Evidence, out: &mut Vec<Output>) {
        let has_changed = self.brake.see_evidence(evidence, self.now);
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
        let has_changed = self.brake.record_evidence_report(from, report, self.now);
        if has_changed {
            self.store_and_report_brake(out);
        }
    }

    pub(super) fn handle_stored_brake(&mut self, mut stored: BrakeRecord, out: &mut Vec<Output>) {
        if let Some(released_in) = stored.bars_released_in.take() {
            self.release_bars(released_in, out);
        }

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
        let causes =
            BrakeCauses { slashed: record.open().collect(), evidence: record.open_evidence().collect() };
        out.push(Output::Event(EngineEvent::Brake(causes)));
    }

    /// Notifies peers of any slashings and evidence that this node's operator has not acknowledged.
    pub(super) fn send_brake_reports(&self, to: To, out: &mut Vec<Output>) {
        if !self.speaks_fast() {
            return;
        }

        let (slashed, evidence) = (self.brake.report(), self.brake.evidence_report());
        if !slashed.is_empty() {
            out.push(Output::SendMessage { to, message: PeerMessage::Slashed(slashed) });
        }
        if !evidence.is_empty() {
            out.push(Output::SendMessage { to, message: PeerMessage::Evidence(evidence) });
        }
    }
}
