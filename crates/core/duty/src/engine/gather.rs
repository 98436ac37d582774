//! Collects partial signatures, combines them once a threshold has arrived, and passes the result on for publication.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use qbft::PeerIndex;

use super::{Engine, Job, rollback, share_of};
use crate::kinds::steps;
use crate::partial::SigningRoots;
use crate::partials::Added;
use crate::{
    Assignment, Combination, Duty, DutyFault, DutyKind, EngineEvent, JobId, Output, Partial, PartialSet, To,
};

impl Engine {
    pub(super) fn handle_peer_partials(&mut self, from: PeerIndex, set: PartialSet, out: &mut Vec<Output>) {
        let duty = set.duty;
        let is_known = usize::from(from.0) < self.config.peers;
        if !is_known || !duty.kind.is_signed() || !self.has_bls(duty) {
            return;
        }
        if !self.window.admits(duty, self.now) {
            return self.note_late_partials(from, &set);
        }
        let mut shown = self.shown_proofs(&set);
        let partials = set.partials;
        // Counted once for the whole set: a peer may store many exits and then send many more.
        let used_up = steps(duty.kind).used_up(self.view(), duty.slot, share_of(from));
        let checks = partials.iter().map(|entry| self.check_partial(from, duty, entry, &used_up));
        let checks: Vec<Result<(), DutyFault>> = checks.collect();
        let mut stored = BTreeSet::new();
        let mut faults = Vec::new();
        let mut roots = SigningRoots::new(self.window.spec());
        let mut selections = BTreeMap::new();
        let mut sample = None;
        for ((key, partial), check) in partials.into_iter().zip(checks) {
            // A refused signature creates no state, because the state of an exit would never expire.
            if let Err(why) = check {
                note_fault(&mut faults, why);
                continue;
            }
            if let Some(highest) = rollback::watermark_of(&partial.signed) {
                self.guards.rollback.see(from, key, highest);
                if sample.is_none() && self.samples_shares(duty.kind) {
                    sample = Some((key, partial.clone()));
                }
            }
            if matches!(duty.kind, DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution) {
                selections.insert(key, partial.clone());
            }
            let signatures = &mut self.duties.state(duty).signatures;
            match signatures.add(key, roots.of(&partial.signed), partial) {
                Added::New => {
                    stored.insert(key);
                    if duty.kind == DutyKind::Exit {
                        out.push(Output::Event(EngineEvent::ExitSigned(key, share_of(from), duty)));
                    }
                }
                Added::Known => {}
                Added::Conflicting => note_fault(&mut faults, DutyFault::ConflictingPartial),
                Added::OtherValidator => note_fault(&mut faults, DutyFault::OtherDuty),
            }
        }
        if let Some((key, partial)) = sample {
            self.sample_share(from, duty, key, &partial, out);
        }
        // Each kind of fault is reported once, however many entries have it.
        out.extend(faults.into_iter().map(|why| fault_event(from, duty, why)));
        if !stored.is_empty() {
            let count = stored.len();
            out.push(Output::Event(EngineEvent::PartialsStored { duty, share: share_of(from), count }));
            if !selections.is_empty() {
                out.push(Output::StoreSelections { from, set: PartialSet { duty, partials: selections } });
            }
            self.combine_partials(duty, out);
            self.plan_to_follow_peers(duty);
            shown.retain(|proof| stored.contains(&proof.assignment.key));
            self.verify_proofs(shown, out);
        }
    }

    /// Runs the non-cryptographic checks on a peer's partial signature. Its share index must be that of the sender, `from`, so that no peer
    /// can displace another's partial signature.
    fn check_partial(
        &self,
        from: PeerIndex,
        duty: Duty,
        (key, partial): (&GroupKey, &Partial),
        used_up: &BTreeSet<GroupKey>,
    ) -> Result<(), DutyFault> {
        if !self.is_ours(key) {
            return Err(DutyFault::ForeignValidator);
        }
        // The only signatures of its own that a node receives are selection proofs. It reads them back from disk, so that it can send
        // them to peers that restart, too.
        let is_selection =
            matches!(duty.kind, DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution);
        if partial.share != share_of(from) || (from == self.config.me && !is_selection) {
            return Err(DutyFault::ForeignShare);
        }
        if used_up.contains(key) {
            return Err(DutyFault::TooManyExits);
        }
        let is_for_duty = steps(duty.kind).is_signed(self.view(), duty.slot, key, &partial.signed);
        if is_for_duty { Ok(()) } else { Err(DutyFault::OtherDuty) }
    }

    pub(super) fn store_and_send_partials(
        &mut self,
        duty: Duty,
        mut partials: Vec<(GroupKey, Partial)>,
        out: &mut Vec<Output>,
    ) {
        partials.retain(|(key, partial)| self.may_send(key, &partial.signed));
        if partials.is_empty() {
            return;
        }
        let mut roots = SigningRoots::new(self.window.spec());
        let signatures = &mut self.duties.state(duty).signatures;
        let mut new = Vec::new();
        for (key, partial) in partials {
            let added = signatures.add(key, roots.of(&partial.signed), partial.clone());
            if added == Added::New {
                new.push((key, partial));
            }
        }
        if new.is_empty() {
            return;
        }
        out.push(Output::Event(EngineEvent::PartialsStored {
            duty,
            share: self.my_share(),
            count: new.len(),
        }));
        for (key, partial) in &new {
            if duty.kind == DutyKind::Exit {
                out.push(Output::Event(EngineEvent::ExitSigned(*key, partial.share, duty)));
            }
            self.note_own_signature(*key, &partial.signed);
        }
        let head = match new.first() {
            Some((_, partial)) if duty.kind == DutyKind::SyncMessage => Some(partial.signed.root()),
            _ => None,
        };
        for (place, set) in PartialSet::of(duty, new).into_iter().enumerate() {
            let to = if place == 0 { vec![To::All] } else { self.readers_of_further_sets() };
            out.extend(to.into_iter().map(|to| Output::SendPartials { to, set: set.clone() }));
        }
        // Some clients sign the last event's head without requesting it, even an optimistic one. Peers treat a claim as verified.
        if let Some(head) = head
            && self.heads.verdict(head) != Some(false)
        {
            self.claim_sync_head(duty, head, out);
        }
        if duty.kind == DutyKind::Proposer {
            self.send_payload(duty, out);
        }
        self.combine_partials(duty, out);
    }

    /// Returns the peers that may be sent a duty's second and later messages of partial signatures. That is all peers except those on older
    /// Charon versions.
    ///
    /// A message holds one signature per validator, so a validator in several sync subcommittees needs several messages. An older Charon
    /// handles only the validator's highest subcommittee, which is in the first message. It also keeps whichever signature arrives first.
    /// If a later message overtook the first, that peer would keep the signature for the wrong subcommittee.
    fn readers_of_further_sets(&self) -> Vec<To> {
        if self.plural_readers.values().all(|reads| *reads) {
            return vec![To::All];
        }
        let peers = (0..self.config.peers).filter_map(|peer| u8::try_from(peer).ok()).map(PeerIndex);
        let readers = peers.filter(|peer| *peer != self.config.me && self.reads_further_sets(*peer));
        readers.map(To::Peer).collect()
    }

    fn reads_further_sets(&self, peer: PeerIndex) -> bool {
        self.plural_readers.get(&peer).is_none_or(|reads| *reads)
    }

    /// Resends this node's partial signatures to a peer that has just connected and may have missed the broadcasts. Covers the duties from
    /// slot number `since` onwards, and voluntary exits of any age, since those never expire.
    pub(super) fn send_own_partials_again(&mut self, since: u64, peer: PeerIndex, out: &mut Vec<Output>) {
        let share = self.my_share();
        let is_of_use = |duty: &Duty| duty.slot.0 >= since || duty.kind == DutyKind::Exit;
        let sets = if self.reads_further_sets(peer) { usize::MAX } else { 1 };
        for (duty, state) in self.duties.iter().filter(|(duty, _)| is_of_use(duty)) {
            for set in PartialSet::of(*duty, state.signatures.of_share(share)).into_iter().take(sets) {
                out.push(Output::SendPartials { to: To::Peer(peer), set });
            }
        }
    }

    fn combine_partials(&mut self, duty: Duty, out: &mut Vec<Output>) {
        if self.may_wait_for_all(duty) {
            self.combine_unanimous(duty, out);
        } else {
            self.combine_with(self.config.threshold, duty, out);
        }
    }

    /// Starts combining each of the duty's signatures that has at least `shares` matching partials.
    pub(super) fn combine_with(&mut self, shares: usize, duty: Duty, out: &mut Vec<Output>) {
        let Some(state) = self.duties.get_mut(&duty) else { return };
        let mut items = state.signatures.ready(shares);
        if items.is_empty() {
            return;
        }

        self.relax_verification(duty, &mut items);
        let (assignments, items) = items.into_iter().unzip();
        let job = self.register_job(Job::Combine { duty, assignments, since: self.now });
        out.push(Output::Combine { job, items });
    }

    /// Retries combining the partial signatures for `assignments` into group signatures, after the background job that was combining them
    /// ended without a result.
    pub(super) fn combine_partials_again(
        &mut self,
        duty: Duty,
        assignments: &[Assignment],
        out: &mut Vec<Output>,
    ) {
        let Some(state) = self.duties.get_mut(&duty) else { return };
        for assignment in assignments {
            state.signatures.give_up_combining(assignment);
        }
        if self.now < self.window.deadline(duty) {
            self.combine_partials(duty, out);
        }
    }

    pub(super) fn handle_combinations(
        &mut self,
        job: JobId,
        outcomes: Vec<Combination>,
        out: &mut Vec<Output>,
    ) {
        let Some((_, Job::Combine { duty, assignments, since })) = self.jobs.remove(&job) else { return };
        if outcomes.iter().any(|outcome| !outcome.culprits.is_empty()) {
            self.pause_gathering();
        }

        let Some(state) = self.duties.get_mut(&duty) else { return };
        let mut complete = Vec::new();
        for (assignment, outcome) in assignments.into_iter().zip(outcomes) {
            for culprit in &outcome.culprits {
                let peer = PeerIndex(culprit.number() - 1);
                out.push(fault_event(peer, duty, DutyFault::WrongPartial));
            }
            if let Some(signature) = state.signatures.combined(assignment, outcome) {
                complete.push((assignment, signature));
            }
        }
        if !complete.is_empty() {
            let duration_ns = self.now.0 - since.0;
            out.push(Output::Event(EngineEvent::Aggregated { duty, count: complete.len(), duration_ns }));
            self.note_combined(&complete);
            self.publish_signatures(duty, complete, out);
        }
        // If invalid partial signatures were dropped, the remaining ones may still reach the threshold.
        self.combine_partials(duty, out);
    }
}

fn note_fault(faults: &mut Vec<DutyFault>, why: DutyFault) {
    if !faults.contains(&why) {
        faults.push(why);
    }
}

fn fault_event(peer: PeerIndex, duty: Duty, why: DutyFault) -> Output {
    Output::Event(EngineEvent::Fault { peer, duty, why })
}
