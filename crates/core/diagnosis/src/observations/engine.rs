//! Updates `Observations`, the state from which the node diagnoses its health, with the duty engine's inputs and outputs. The real node and
//! the simulator both use this code.

use std::sync::Arc;

use duty::{
    DuplicateStatus, DutyFault, DutyKind, Engine, EngineEvent, EvidenceKind, Input, PartialSet, Time,
};
use eth::Spec;
use qbft::PeerIndex;
use slashing::Rejection;

use super::Observations;
use crate::risk::Risk;

/// For how many epochs the operator is still warned after the latest evidence of a doppelganger, or of a peer's invalid partial signatures.
/// One epoch is too short: a validator attests in any slot of each epoch, so its attestations can be almost two epochs apart.
const SIGN_EPOCHS: i64 = 2;

/// How long the operator is warned of a second signer that has not engaged the brake.
const EVIDENCE_SHOWN_MS: i64 = 86_400_000;

impl Observations {
    /// Updates the duty history and this node's other observations from an input to the duty engine. Call this before passing the input to
    /// the engine.
    pub fn note_input(&mut self, input: &Input, engine: &Engine, now: Time, spec: &Spec) {
        self.history.happened(input, now, spec);
        match input {
            Input::Permitted { duty, permit } => {
                self.is_ledger_closed = permit.is_err();
                if let Ok(permit) = permit
                    && duty.kind == DutyKind::Attester
                    && !engine.has_turned_away(*duty)
                {
                    self.signing
                        .permitted(spec.epoch_of(duty.slot), permit.granted().iter().map(|item| item.key));
                }
            }
            // A node whose ledger cannot be read votes for nothing. If that stops the cluster, no permit is ever requested.
            Input::Consulted { refused, .. }
                if matches!(refused.first(), Some((_, Rejection::LedgerClosed))) =>
            {
                self.is_ledger_closed = true
            }
            Input::Head { head, .. } if !head.is_optimistic => self.heads.note(head.slot, now, spec),
            Input::Fetched { duty, value, info } => {
                self.note_built(*duty, info.source, &value.content, engine, now, spec)
            }
            Input::Submit { .. } => self.has_submitted = true,
            Input::FastForwarded(behind) => self.is_ledger_closed = behind.is_err(),
            _ => {}
        }
    }

    pub fn note_own_partials(&mut self, set: &PartialSet, spec: &Spec) {
        // A restarted node also resends stored signatures, which say nothing about its signers.
        self.has_signed = self.has_submitted;

        if set.duty.kind == DutyKind::Attester {
            self.signing.signed(spec.epoch_of(set.duty.slot), set.partials.keys().copied());
        }
    }

    pub fn note_event(&mut self, event: &EngineEvent, me: PeerIndex, now: Time, spec: &Spec) {
        self.history.note_event(event, me, now, spec);
        let epoch_ns = spec.slot_duration_ns().saturating_mul(spec.slots_per_epoch as i64);
        let end = Time(now.0.saturating_add(epoch_ns.saturating_mul(SIGN_EPOCHS)));
        match event {
            EngineEvent::ExitSigned(key, share, duty) => {
                self.exits.signed(*key, share.number(), spec.epoch_of(duty.slot))
            }
            EngineEvent::Brake(causes) if !causes.evidence.is_empty() || causes.is_empty() => {
                self.note_risk(Risk::SecondSigner, false)
            }
            // An attestation that this node has merely not signed may be from its peers.
            EngineEvent::EvidenceFound(evidence)
                if evidence.kind != EvidenceKind::ForeignAttestation
                    && self.holds.brake.evidence.is_empty() =>
            {
                self.evidence = Some(*evidence);
                self.note_risk_until(Risk::SecondSigner, now.plus_ms(EVIDENCE_SHOWN_MS));
            }
            EngineEvent::Protocol(protocol) => self.protocol = Some(protocol.clone()),
            EngineEvent::BeaconNodes(overview) => self.beacon_overview = Some(Arc::clone(overview)),
            // The later of two nodes is not ready, and that has a finding of its own.
            EngineEvent::RunsTwice { status, .. } => {
                self.note_risk(Risk::SecondNode, *status == DuplicateStatus::Older)
            }
            EngineEvent::PeerRunsTwice { peer, .. } => {
                self.note_risk(Risk::PeerRunsTwice(peer.0.into()), true)
            }
            EngineEvent::PeerRunsOnce(peer) => self.note_risk(Risk::PeerRunsTwice(peer.0.into()), false),
            // After a restore, the attestations on the chain are usually the cluster's own.
            EngineEvent::DoppelgangerFound { .. } if !self.holds.is_restored => {
                self.note_risk_until(Risk::OtherClient, end)
            }
            EngineEvent::DoppelgangerCheckEnded(_) => {
                self.check_passed_in = Some(spec.slot_at_ns(now.0));
                self.note_risk(Risk::OtherClient, false);
            }
            EngineEvent::ValidatorsChecked { .. } => self.check_passed_in = Some(spec.slot_at_ns(now.0)),
            EngineEvent::Fault { peer, why: DutyFault::WrongPartial, .. } => {
                self.note_risk_until(Risk::WrongSignatures(peer.0.into()), end);
            }
            _ => {}
        }
    }
}
