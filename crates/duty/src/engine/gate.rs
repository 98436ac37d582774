//! The gate: every rule by which this node signs or does not. A signature passes it three times.
//!
//! 1. [`ask_permit`](Engine::ask_permit): before the ledger is asked for a decided attestation or block. No other place asks it.
//! 2. [`admit_signature`](Engine::admit_signature): when the validator client hands a signature in.
//! 3. [`may_leave`](Engine::may_leave): when that signature has been verified, just before it is sent.
//!
//! The checks keep their evidence in files of their own, and only this one acts on it.

use std::collections::BTreeSet;

use cluster::GroupKey;
use eth::Root;
use slashing::{Item, Permit, Refusal, Signable};

use super::Engine;
use super::rollback::slashable;
use crate::permit::{self, PermitStatus};
use crate::state::{DutyState, Phase};
use crate::{Duty, DutyKind, Notice, Output, Reason, Signed};

/// What the gate says to a request for a permit.
enum Passage {
    /// The ledger decides.
    Open,
    /// Not now. The request comes to the gate again when the reason may be gone.
    Wait(Reason),
    /// Not in this duty, for these validators.
    Closed(Vec<(GroupKey, Refusal)>),
}

impl Engine {
    /// Requests the ledger's permit for the decision, if the gate lets it. No signature over the decision leaves before the permit is on
    /// disk. Validators of other clusters are left out.
    pub(super) fn ask_permit(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let Some(content) = self.decision(duty) else { return };
        let mut request = permit::request(duty, content, self.window.spec());
        request.items.retain(|item| self.config.validators.contains_key(&item.key));
        match self.passage(duty, &request.items, out) {
            Passage::Open => {
                self.note_permit_asked(duty);
                self.duties.state(duty).phase = Phase::Decided(PermitStatus::Asked);
                out.push(Output::Permit { duty, request });
            }
            Passage::Wait(reason) => {
                self.duties.state(duty).phase = Phase::Decided(PermitStatus::Withheld(reason))
            }
            Passage::Closed(refused) => {
                out.extend(signing_refused(duty, &refused));
                self.duties.state(duty).phase =
                    Phase::Decided(PermitStatus::Denied(refused.into_iter().collect()));
                self.answer_held(duty, out);
            }
        }
    }

    fn passage(&mut self, duty: Duty, items: &[Item], out: &mut Vec<Output>) -> Passage {
        if let Some(reason) = self.halt() {
            self.has_withheld = true;
            return Passage::Wait(reason);
        }
        if let Some(reason) = self.doubt_of_source(duty, out) {
            return Passage::Wait(reason);
        }
        // The check of a restored node usually ends with the peers' signatures of this very duty, so the duty waits.
        let is_restored = self.doppelganger.as_ref().is_some_and(|check| check.is_restored);
        let refusal = match self.rollback.allows(items) {
            Err(reason) => Some(reason),
            Ok(()) if is_restored => Some(Reason::LedgerUnwitnessed),
            Ok(()) => None,
        };
        if let Some(reason) = refusal {
            self.has_withheld = true;
            return Passage::Wait(reason);
        }
        match &self.doppelganger {
            Some(check) => {
                Passage::Closed(items.iter().map(|item| (item.key, check.refusal(&item.key))).collect())
            }
            None => Passage::Open,
        }
    }

    /// Why this node signs no attestation and no block at all, whatever its ledger has permitted.
    fn halt(&self) -> Option<Reason> {
        if self.brake.is_engaged() {
            return Some(Reason::Brake);
        }
        if self.are_shares_contradicted {
            return Some(Reason::SharesExpired);
        }
        None
    }

    pub(super) fn note_contradiction(&mut self, are_contradicted: bool, out: &mut Vec<Output>) {
        self.are_shares_contradicted = are_contradicted;
        if self.has_withheld && !are_contradicted {
            self.ask_for_withheld(out);
        }
    }

    /// Why this node must not sign a decided attestation yet. A threshold above the quorum is a veto only if each signer compares the source
    /// with its own beacon nodes', since a quorum can decide without it.
    fn doubt_of_source(&mut self, duty: Duty, out: &mut Vec<Output>) -> Option<Reason> {
        let source = self.decision(duty)?.attestation_data()?.source;
        let epoch = self.window.spec().epoch_of(duty.slot);
        let local = &self.beacon.local;
        if self.config.threshold <= qbft::quorum(self.config.peers) {
            return None;
        }
        match local.confirmed(epoch, self.now) {
            Some(confirmed) => self.beacon.disputes_source = confirmed.source != source,
            // Beacon nodes that fail after they have contradicted the cluster have not changed their mind.
            None if local.has_no_opinion(epoch, self.now) => {}
            None => {
                self.survey(duty.slot.min(self.slot_at(self.now)), out);
                return Some(Reason::CheckpointsUnconfirmed);
            }
        }
        if self.beacon.disputes_source { Some(Reason::SourceContradicted) } else { None }
    }

    /// Brings the requests that wait to the gate again.
    pub(super) fn ask_for_withheld(&mut self, out: &mut Vec<Output>) {
        self.has_withheld = false;
        let is_withheld = |state: &DutyState| matches!(state.permit(), Some(PermitStatus::Withheld(_)));
        for duty in self.duties.waiting(is_withheld) {
            self.ask_permit(duty, out);
        }
    }

    pub(super) fn permitted(&mut self, duty: Duty, permit: Result<Permit, Refusal>, out: &mut Vec<Output>) {
        if !matches!(self.permit(duty), Some(PermitStatus::Asked)) {
            return;
        }
        match &permit {
            Ok(permit) => out.extend(signing_refused(duty, permit.refused())),
            Err(refusal) => {
                out.push(Output::Notice(Notice::SigningRefused {
                    duty,
                    key: None,
                    refusal: refusal.clone(),
                }));
            }
        }
        if permit.is_ok() {
            self.note_time(duty, |times| &mut times.permitted);
        }
        let outdated = permit.as_ref().map(|permit| self.outdated(permit)).unwrap_or_default();
        let mut status = PermitStatus::from_permit(permit, self.now, self.window.answer_by(duty));
        status.revoke(&outdated);
        self.duties.state(duty).phase = Phase::Decided(status);
        self.answer_held(duty, out);
    }

    /// Whether this node takes the validator client's signature of that root.
    pub(super) fn admit_signature(
        &self,
        duty: Duty,
        key: &GroupKey,
        signing_root: Root,
    ) -> Result<(), Reason> {
        if let Some(reason) = self.holds_back(duty.kind) {
            return Err(reason);
        }
        if !duty.kind.is_slashable() {
            return Ok(());
        }
        if let Some(reason) = self.halt() {
            return Err(reason);
        }
        self.permit(duty).ok_or(Reason::NotTheDecidedValue)?.allows(key, signing_root)
    }

    /// Why these signatures are held back now, although they cannot be slashed.
    pub(super) fn holds_back(&self, kind: DutyKind) -> Option<Reason> {
        crate::waits::holds_back(&self.brake, self.doppelganger.as_ref(), kind)
    }

    /// Revokes those permits of these validators that may conflict with what another process signed. Higher permits stay.
    pub(super) fn revoke_outdated(&mut self, keys: &BTreeSet<GroupKey>) {
        let outdated = |(duty, state): (&Duty, &DutyState)| {
            let signed = permit::signables(state.decision()?);
            let is_outdated = |(key, what): &(GroupKey, Signable)| {
                keys.contains(key) && self.rollback.is_foreign(key, *what)
            };
            let outdated: BTreeSet<GroupKey> =
                signed.into_iter().filter(is_outdated).map(|(key, _)| key).collect();
            if outdated.is_empty() { None } else { Some((*duty, outdated)) }
        };
        for (duty, keys) in self.duties.iter().filter_map(outdated).collect::<Vec<_>>() {
            self.duties.revoke(duty, &keys);
        }
    }

    /// The validators in the permit whose signatures may conflict with what another process signed. The ledger granted the permit
    /// before it learned of that process.
    fn outdated(&self, permit: &Permit) -> BTreeSet<GroupKey> {
        let is_outdated = |item: &&Item| self.rollback.is_foreign(&item.key, item.what);
        permit.granted().iter().filter(is_outdated).map(|item| item.key).collect()
    }

    /// Whether a verified partial signature may still be sent. Meanwhile the node may have halted, or the ledger may have learned that
    /// another process signed at that height.
    pub(super) fn may_leave(&self, key: &GroupKey, signed: &Signed) -> bool {
        slashable(signed).is_none_or(|what| self.halt().is_none() && !self.rollback.is_foreign(key, what))
    }

    /// Why attestations of the current epoch may not be signed; none if they may.
    pub fn withholds(&self) -> Option<Reason> {
        self.halt().or_else(|| self.rollback.withholds(self.present(0).epoch))
    }
}

fn signing_refused(duty: Duty, refused: &[(GroupKey, Refusal)]) -> impl Iterator<Item = Output> {
    let notice = move |(key, refusal): &(GroupKey, Refusal)| Notice::SigningRefused {
        duty,
        key: Some(*key),
        refusal: refusal.clone(),
    };
    refused.iter().map(notice).map(Output::Notice)
}
