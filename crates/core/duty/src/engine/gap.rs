//! Runs the block search for the gap check and the doppelganger check, and verifies the peers' signatures that can end their waits.

use cluster::GroupKey;
use eth::Epoch;
use qbft::PeerIndex;

use super::{Engine, Job, MAX_JOBS};
use crate::{
    Balances, DoppelgangerEnd, Duty, DutyKind, EngineEvent, Output, Partial, SearchResult, Sighting, Verify,
};

/// How long an attestation may wait for a block. From Izar on, a block has few places for validators outside the core.
const INCLUSION_SLOTS: u64 = 3;

impl Engine {
    pub(super) fn advance_gap_check(&mut self, out: &mut Vec<Output>) {
        let Some(gap) = &self.guards.gap else { return };
        let (slot, epoch) = (self.slot_at(self.now), self.current_epoch());
        let wait = gap.wait(epoch, epoch, self.guards.search.is_current(slot));

        // A node that returns to a working cluster waits for a moment too. So a wait is reported only once it has cost a duty.
        let reported = wait.filter(|_| self.guards.own_messages.has_withheld_before(slot));
        if reported != self.guards.gap_wait && !self.guards.brake.is_engaged() {
            self.guards.gap_wait = reported;
            out.push(Output::Event(EngineEvent::GapWait(reported)));
        }

        let was_waiting = std::mem::replace(&mut self.guards.is_gap_waiting, wait.is_some());
        if was_waiting && wait.is_none() && self.guards.has_withheld {
            self.retry_withheld_permits(out);
        }
    }

    pub(super) fn advance_search(&mut self, out: &mut Vec<Output>) {
        let slot = self.slot_at(self.now);
        if !self.guards.search.take_due(slot) {
            return;
        }

        let previous = Epoch(self.current_epoch().0.saturating_sub(1));
        let may_have_attested = !self.window.spec().has_bls(slot)
            && self.schedule.attesters_in(previous).is_none_or(|keys| keys.len() > 0);
        let has_attesters = may_have_attested || self.upcoming_attesters().next().is_some();
        if let Some(gap) = &mut self.guards.gap {
            gap.is_search_idle = !has_attesters;
        }

        let is_for_gap = self.gap_check_needs_search() && has_attesters;
        let is_for_doppelgangers = self.doppelganger_check_needs_search();
        if !is_for_gap && !is_for_doppelgangers {
            return self.guards.search.stop();
        }

        // The results name validators by their indices, which come with the duties.
        if self.schedule.attesters_in(self.current_epoch()).is_some() {
            out.push(Output::SearchBlocks(self.guards.search.request(
                slot,
                !is_for_doppelgangers,
                self.window.spec(),
            )));
        }
    }

    fn gap_check_needs_search(&self) -> bool {
        let needs_search = self.guards.gap.as_ref().is_some_and(|gap| gap.needs_search(self.current_epoch()));
        needs_search && !self.guards.brake.is_engaged()
    }

    /// Returns the validators that are known to attest in this epoch or the next.
    pub(super) fn upcoming_attesters(&self) -> impl Iterator<Item = &GroupKey> {
        let epoch = self.current_epoch();
        let epochs = [epoch, Epoch(epoch.0.saturating_add(1))];
        epochs.into_iter().filter_map(|epoch| self.schedule.attesters_in(epoch)).flatten()
    }

    pub(super) fn handle_search_result(&mut self, result: Option<SearchResult>, out: &mut Vec<Output>) {
        let is_own_slot = |slot| self.schedule.proposer(&self.window, slot).is_some();
        self.guards.search.finish(result.as_ref(), is_own_slot, self.window.spec());

        let is_current = self.guards.search.is_current(self.slot_at(self.now));
        if let Some(gap) = &mut self.guards.gap {
            gap.note_search(result.is_some(), is_current);
        }

        let Some(SearchResult { head_slot, attestations, first_duty, .. }) = result else { return };
        for attestation in attestations {
            self.handle_sighting(Sighting::Attestation(attestation), out);
        }

        let epoch = self.current_epoch();
        let has_covered_duty = is_current
            && first_duty.is_some_and(|slot| slot.0.saturating_add(INCLUSION_SLOTS) <= head_slot.0);
        if has_covered_duty && self.guards.gap.as_mut().is_some_and(|gap| gap.note_searched_duty(epoch)) {
            out.push(Output::StoreWatched(epoch));
        }
    }

    /// Runs in each slot. From Izar on, an epoch in which no validator attests adds nothing to a gap.
    pub(super) fn note_epoch_without_attesters(&mut self, out: &mut Vec<Output>) {
        let (epoch, slot) = (self.current_epoch(), self.slot_at(self.now));
        let is_resting = !self.window.spec().has_bls(slot)
            && self.schedule.knows_validators()
            && self.schedule.attesters_in(epoch).is_some_and(|keys| keys.len() == 0);

        if is_resting && self.guards.rested_in.replace(epoch) != Some(epoch) {
            out.extend(
                self.guards.gap.as_mut().and_then(|gap| gap.note_resting(epoch)).map(Output::StoreWatched),
            );
        }
    }

    pub(super) fn note_balances(&mut self, mut balances: Balances) {
        // The previous client may attest until its validator has passed the doppelganger check.
        balances.retain(|key, _| self.guards.check_holding(key).is_none());

        let epoch = self.current_epoch();
        if let Some(gap) = &mut self.guards.gap {
            gap.note_balances(epoch, balances);
        }
    }

    /// Whether this node needs to know if its peers' signatures for this kind of duty are valid under its own cluster lock.
    pub(super) fn samples_shares(&self, kind: DutyKind) -> bool {
        match self.guards.waits_after_restore() {
            true => kind == DutyKind::Attester,
            false => self.guards.gap.as_ref().is_some_and(|gap| gap.needs_search(self.current_epoch())),
        }
    }

    /// Verifies a peer's partial signature against the peer's public key share in this node's cluster lock. The validator's full signature
    /// would not do, because it is the same whichever set of shares produced it.
    ///
    /// To limit the work, only one signature per peer and slot is verified.
    pub(super) fn sample_share(
        &mut self,
        peer: PeerIndex,
        duty: Duty,
        key: GroupKey,
        partial: &Partial,
        out: &mut Vec<Output>,
    ) {
        if self.jobs.len() >= MAX_JOBS
            || self.guards.sampled.get(&peer).is_some_and(|last| duty.slot <= *last)
        {
            return;
        }
        self.guards.sampled.insert(peer, duty.slot);

        let signing_root = partial.signed.signing_root(self.window.spec());
        let item = Verify { key, share: Some(partial.share), signing_root, signature: partial.signature };
        let job = self.register_job(Job::Share { peer, epoch: self.window.spec().epoch_of(duty.slot) });
        out.push(Output::Verify { job, items: vec![item] });
    }

    pub(super) fn handle_verified_share(
        &mut self,
        peer: PeerIndex,
        epoch: Epoch,
        good: &[bool],
        out: &mut Vec<Output>,
    ) {
        if good != [true] {
            return;
        }

        let is_late = epoch < self.current_epoch();
        if let Some(gap) = &mut self.guards.gap {
            gap.note_signing_peer(peer, epoch);
            // A late attestation can still be waiting after the wait for the current epoch has ended.
            if is_late && self.guards.has_withheld && gap.are_peers_signing_in(epoch) {
                self.retry_withheld_permits(out);
            }
        }
        let threshold = self.config.threshold;
        self.update_check(DoppelgangerEnd::PeersSign, out, |check| {
            check.note_verified_peer(peer, epoch, threshold);
        });
    }
}
