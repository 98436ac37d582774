//! Runs the doppelganger check: assesses each epoch once the block search has covered it, and lets validators sign as they pass.

use std::collections::BTreeSet;

use cluster::GroupKey;
use eth::{Epoch, Slot};
use qbft::PeerIndex;
use slashing::Rejection;

use super::Engine;
use crate::doppelganger::{DoppelgangerCheck, is_sign_of_life};
use crate::kinds::steps;
use crate::missed::MissCause;
use crate::{
    DoppelgangerEnd, Duty, DutyKind, EngineEvent, Fetch, Liveness, Marker, Output, PartialSet, Reason,
};

impl Engine {
    pub(super) fn confirm_shares(&mut self, are_confirmed: bool) {
        if let Some(check) = &mut self.guards.doppelganger {
            check.confirm_shares(are_confirmed);
        }
    }

    pub(super) fn list_unchecked(&mut self) {
        let active = self.schedule.attesters_in(self.current_epoch());
        self.guards.list_unchecked(self.config.validators.len(), active);
    }

    /// Returns what to request from the beacon node for the duty.
    ///
    /// No block is requested that the doppelganger check would refuse. The previous client may share the beacon node, and Prysm drops the
    /// slot's attestations when it builds a block late, which would hide that client.
    pub(super) fn what_to_fetch(&self, duty: Duty) -> Option<Fetch> {
        steps(duty.kind).fetch(self.view(), duty.slot).filter(|what| match what {
            Fetch::Block { key, .. } => !self.is_refused_by_check(key),
            _ => true,
        })
    }

    /// Whether the validator's check will outlast a duty, because no signatures of peers are likely to end it.
    pub(super) fn is_refused_by_check(&self, key: &GroupKey) -> bool {
        self.guards.check_holding(key).is_some_and(|check| !check.may_end_soon())
    }

    /// Returns the doppelganger check as the cause of a missed duty, if the check held back the validator's signature.
    pub(super) fn doppelganger_miss_cause(&self, duty: Duty, key: &GroupKey) -> Option<MissCause<'static>> {
        let ended = self
            .guards
            .doppelganger_ended
            .filter(|(slot, _)| duty.slot <= *slot && is_sign_of_life(duty.kind));
        let reason = self.guards.holds_back(duty.kind, key).or(ended.map(|(_, reason)| reason))?;
        Some(if reason == Reason::LedgerRefused { self.refusal_of_check(key) } else { reason.into() })
    }

    pub(super) fn refusal_of_check(&self, key: &GroupKey) -> MissCause<'static> {
        let rejection = match self.guards.doppelganger.as_ref().map(|check| check.rejection(key)) {
            Some(Rejection::SignedElsewhere) => &Rejection::SignedElsewhere,
            _ => &Rejection::DoppelgangerCheck,
        };
        MissCause { reason: Reason::LedgerRefused, rejection: Some(rejection) }
    }

    /// Whether the check depends on the block search. It does not while it waits for validators to be activated, which can take weeks.
    pub(super) fn doppelganger_check_needs_search(&self) -> bool {
        let Some(check) = &self.guards.doppelganger else { return false };
        !check.awaits_activation() || self.upcoming_attesters().any(|key| check.holds(key))
    }

    pub(super) fn advance_doppelganger_check(&mut self, out: &mut Vec<Output>) {
        let Some(check) = &self.guards.doppelganger else { return };
        let Some(epoch) = check.due(self.now, &self.window) else { return };

        let is_searched = self.guards.search.covers(epoch, self.window.spec());
        let may_still_be_searched = self.current_epoch().0 <= epoch.0.saturating_add(1);
        if !is_searched && may_still_be_searched && self.doppelganger_check_needs_search() {
            return;
        }

        if let Some(check) = &mut self.guards.doppelganger {
            check.note_request(is_searched);
        }
        out.push(Output::CheckLiveness(epoch));
    }

    pub(super) fn handle_liveness(
        &mut self,
        epoch: Epoch,
        liveness: Option<Liveness>,
        out: &mut Vec<Output>,
    ) {
        let Some(check) = self.guards.doppelganger.as_ref().filter(|check| check.awaits(epoch)) else {
            return;
        };
        let epochs = check.needed_epochs();

        let mut validators = BTreeSet::new();
        let on_duty: Vec<GroupKey> =
            self.schedule.attesters_in(self.current_epoch()).into_iter().flatten().copied().collect();
        let may_rest = !self.window.spec().fork_at(epoch).has_bls();
        let attesters =
            may_rest.then(|| self.schedule.attesters_in(epoch).into_iter().flatten().copied().collect());

        self.update_check(DoppelgangerEnd::Quiet, out, |check| {
            if let Some(attesters) = &attesters {
                check.skip_resting(attesters);
            }
            validators = check.assess(liveness.as_ref(), on_duty.into_iter());
        });
        if !validators.is_empty() {
            out.push(Output::Event(EngineEvent::DoppelgangerFound { epoch, validators, epochs }));
        }
    }

    /// Acts on a verified attestation of a validator that has not passed the check.
    pub(super) fn bar_suspects(&mut self, key: &GroupKey, attested_in: Slot, out: &mut Vec<Output>) {
        let (epoch, now) = (self.window.spec().epoch_of(attested_in), self.slot_at(self.now));
        if let Some(check) = &mut self.guards.doppelganger
            && check.bar_suspects(key, epoch, now)
        {
            out.push(Output::StoreUnchecked(check.unchecked().collect()));
            self.list_unchecked();
        }
    }

    pub(super) fn release_bars(&mut self, released_in: Slot, out: &mut Vec<Output>) {
        // A release that a wrong clock has dated ahead must not lift later bars.
        let is_past = released_in.0 <= self.slot_at(self.now).0.saturating_add(1);
        let now = self.current_epoch();
        if let Some(check) = self.guards.doppelganger.as_mut().filter(|_| is_past)
            && check.release(released_in, now)
        {
            if !check.is_restored() {
                out.push(Output::StoreUnchecked(check.unchecked().collect()));
            }
            self.list_unchecked();
        }
    }

    pub(super) fn doubt_peers(&mut self, peers: BTreeSet<PeerIndex>) {
        if let Some(check) = &mut self.guards.doppelganger {
            check.doubt_peers(peers);
        }
    }

    pub(super) fn note_signing_peer(&mut self, peer: PeerIndex, set: &PartialSet, out: &mut Vec<Output>) {
        let kind = set.duty.kind;
        if !self.is_other_peer(peer) || !(kind.is_slashable() || is_sign_of_life(kind)) {
            return;
        }

        let (faults, threshold) = (qbft::faults(self.config.peers), self.config.threshold);
        self.update_check(DoppelgangerEnd::PeersSign, out, |check| {
            set.partials.keys().for_each(|key| check.note_signing_peer(peer, key, faults, threshold));
        });
    }

    /// Applies `change` to a running check, and acts on whatever passes as a result.
    pub(super) fn update_check(
        &mut self,
        why: DoppelgangerEnd,
        out: &mut Vec<Output>,
        change: impl FnOnce(&mut DoppelgangerCheck),
    ) {
        let Some(check) = &mut self.guards.doppelganger else { return };
        let (reason, was_restored, unchecked) =
            (check.reason(), check.is_restored(), check.unchecked().len());
        change(check);

        let has_progressed = was_restored || check.unchecked().len() < unchecked;
        if check.is_restored() || !(has_progressed || check.is_over()) {
            return;
        }

        if check.is_over() {
            self.guards.doppelganger = None;
            out.push(Output::DeleteMarker(Marker::Doppelganger));
            out.push(Output::Event(EngineEvent::DoppelgangerCheckEnded(why)));
        } else {
            let remaining: BTreeSet<GroupKey> = check.unchecked().collect();
            let event = match was_restored {
                true => EngineEvent::DoppelgangerCheckEnded(why),
                false => EngineEvent::ValidatorsChecked { remaining: remaining.len() },
            };
            out.extend([Output::Event(event), Output::StoreUnchecked(remaining)]);
        }

        self.list_unchecked();
        self.guards.doppelganger_ended = Some((self.window.slot_at(self.now), reason));
        if self.guards.has_withheld {
            self.retry_withheld_permits(out);
        }

        let proposal = Duty::new(self.slot_at(self.now), DutyKind::Proposer);
        if self.is_agreeing(proposal) && self.agreement(proposal).own.value.is_none() {
            self.fetch_own_value(proposal, out);
        }
    }
}
