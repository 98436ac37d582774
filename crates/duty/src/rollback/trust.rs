//! Decides whether this node's slashing ledger may be trusted, and what may be signed until then.
//!
//! The ledger is written before a partial signature leaves the node. So a peer can have seen a signature that the ledger lacks only if the
//! ledger is an old copy. A starting node therefore asks each peer for the highest signatures that the peer has seen from it. The answer is
//! the peer's *claim*. Before it signs, the node raises the ledger's *floors* to these claims. A floor is the limit at or below which the
//! ledger refuses to sign.
//!
//! A claim may be false. One peer alone can raise the floors of the target epoch and the block slot, but only up to what an earlier process
//! of this node can have signed. Such a lie costs at most the duties of the epoch in which the node started. Any higher floor needs f + 1
//! peers, of which one is honest.
//!
//! A floor of the source epoch always needs f + 1 peers. The ledger refuses attestations with a lower source, so a false floor would block
//! attestations until the chain finalizes that epoch.
//!
//! The peers may also have missed signatures. All such signatures are older than a known moment: the start of this process, or the time
//! since which an honest peer has received all of this node's messages. [`FormerSignatures`] gives the highest epoch and slot that can have
//! been signed by that moment. The node signs only later epochs and slots.

mod clearance;
mod floor_write;
mod status;

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{Epoch, Slot};
use qbft::{PeerIndex, Time};
use slashing::{AttestationEpochs, Behind, FormerSignatures, Watermark};

pub(crate) use self::clearance::{ChainTime, Clearance};
use self::floor_write::FloorWrite;
pub use self::status::{StartCheck, TrustReason};
use super::Watermarks;
use crate::clocks::{self, Clocks};
use crate::window::Window;

/// How long to wait before raising the floors again after the ledger failed to write.
const RETRY_MS: i64 = 500;

/// The number of other nodes in the cluster, and how many nodes may be faulty.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClusterSize {
    pub(crate) others: usize,
    pub(crate) faults: usize,
}

/// The state of the check that decides whether the ledger is trusted.
#[derive(Debug)]
pub(crate) struct Trust {
    size: ClusterSize,
    /// When the check began: at the start of this process, or when the ledger was last distrusted.
    began: Time,
    /// Why the ledger is trusted, or `None` while it is not trusted.
    reason: Option<TrustReason>,
    /// What each peer claims to have seen this node sign. Only a peer's first claim counts, so a Byzantine peer cannot raise the floors
    /// again and again.
    claims: BTreeMap<PeerIndex, Watermarks>,
    /// For each peer, the time since which it has been running and listening for this node's signatures. A peer is left out if its clock
    /// disagrees with the local clock.
    listening_since: BTreeMap<PeerIndex, Time>,
    /// For each peer, the time since which it has received this node's messages without a gap. Peers with an older release are left out.
    linked_since: BTreeMap<PeerIndex, Time>,
    /// The peers' claims cover every signature that this node has made after this time. The value stays valid if a peer restarts or changes
    /// its reply later.
    covered_since: Option<Time>,
    /// The latest time at which another process of this node can have signed. A single peer cannot raise a floor above the epochs and slots
    /// that could be signed by this time.
    ///
    /// The value is `None` until it is read from the local clock. The clock is read only once the peers' clocks agree with it. A slow clock
    /// would give too early a time, and true claims would not be believed.
    others_signed_until: Option<Time>,
    /// The peers that do not support the protocol of the rollback check.
    unsupported: BTreeSet<PeerIndex>,
    /// Whether a peer claims a source epoch that neither the ledger nor f + 1 peers confirm. Such a claim raises no floor, but it may be
    /// true. The ledger would then lack an attestation, so the peers' claims are not enough to trust the ledger.
    is_disputed: bool,
    /// The highest epoch and slot of any signature that the ledger may have lost. `None` while these are unknown.
    lost_bound: Option<FormerSignatures>,
    /// The floor that applies to every validator, independent of peers' claims.
    common_floor: Watermark,
    floor_write: FloorWrite,
}

/// What the peers' claims have revealed: signatures of this node that its ledger lacked.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Found {
    /// The validators for which peers have seen signatures that the ledger lacked.
    pub(crate) behind: Vec<Behind>,
    /// The peers that have reported signatures of this node which its ledger lacked.
    pub(crate) claimants: Vec<PeerIndex>,
}

impl Trust {
    /// Starts the check. With a `reason`, the ledger is trusted from the beginning.
    pub(crate) fn new(size: ClusterSize, began: Time, reason: Option<TrustReason>) -> Trust {
        Trust {
            size,
            began,
            reason,
            claims: BTreeMap::new(),
            listening_since: BTreeMap::new(),
            linked_since: BTreeMap::new(),
            covered_since: None,
            others_signed_until: None,
            unsupported: BTreeSet::new(),
            is_disputed: false,
            lost_bound: None,
            common_floor: Watermark::default(),
            floor_write: FloorWrite::Done,
        }
    }

    fn is_trusted(&self) -> bool {
        self.reason.is_some()
    }

    /// Returns which attestations and blocks may be signed now.
    pub(crate) fn clearance(&self) -> Clearance {
        // Nothing is signed until the ledger has stored the floors that follow from the peers' claims.
        if self.floor_write != FloorWrite::Done {
            return Clearance::Nothing;
        }
        if self.is_trusted() {
            return Clearance::Everything;
        }
        match self.lost_bound {
            Some(lost_bound) => Clearance::Above(lost_bound, self.common_floor),
            None => Clearance::Nothing,
        }
    }

    /// Returns the peers that have reported what they saw of this node.
    pub(crate) fn answered(&self) -> impl Iterator<Item = PeerIndex> + '_ {
        self.claims.keys().copied()
    }

    /// Whether the peer has yet to report which signatures it has seen from this node.
    pub(crate) fn awaits_claim_of(&self, peer: PeerIndex) -> bool {
        !self.claims.contains_key(&peer)
    }

    /// Whether the peer does not support the protocol of the rollback check.
    pub(crate) fn lacks_support(&self, peer: PeerIndex) -> bool {
        self.unsupported.contains(&peer)
    }

    /// Stores since when the peer has been running and recording signatures. Pass `None` if the peer's clock disagrees with the local
    /// clock.
    pub(crate) fn set_listening_since(&mut self, peer: PeerIndex, since: Option<Time>) {
        match since {
            Some(since) => {
                self.listening_since.insert(peer, since);
            }
            None => {
                self.listening_since.remove(&peer);
            }
        }
    }

    /// Stores since when the peer has received this node's messages without a gap. Pass `None` if the peer's release does not report that.
    pub(crate) fn set_linked_since(&mut self, peer: PeerIndex, since: Option<Time>) {
        match since {
            Some(since) => {
                self.linked_since.insert(peer, since);
            }
            None => {
                self.linked_since.remove(&peer);
            }
        }
    }

    /// Returns the time since which the peer claims to have seen everything that this node signed.
    fn vouches_since(&self, peer: &PeerIndex) -> Option<Time> {
        // The peer sees a signature only if the peer is recording and this node's messages arrive. So the later time counts.
        let listening_since = *self.listening_since.get(peer)?;
        let Some(&linked_since) = self.linked_since.get(peer) else {
            // An older release does not report gaps in the messages, so only its recording time is available.
            return Some(listening_since);
        };
        Some(listening_since.max(linked_since))
    }

    /// Notes that another process of this node may have signed until now. Forgets the stored time of that process's last possible
    /// signature, so that [`Trust::take_floors`] reads the time from the clock again.
    pub(crate) fn note_other_process(&mut self) {
        self.others_signed_until = None;
    }

    /// Stores a peer's claim: the highest signatures that the peer has seen from this node. Only the peer's first claim counts.
    ///
    /// `limit` is the highest epoch and slot that this node can have signed. Returns true if the claim exceeds that limit.
    pub(crate) fn take_claims(
        &mut self,
        peer: PeerIndex,
        claimed: Watermarks,
        sent_by_this_process: &Watermarks,
        limit: ChainTime,
        now: Time,
    ) -> bool {
        if self.claims.contains_key(&peer) {
            return false;
        }
        let mut exceeds_limit = false;
        let mut stored_claim = Watermarks::new();
        for (key, highest) in claimed {
            let possible = limit.cap_claim(highest);
            if possible != highest {
                exceeds_limit = true;
            }
            // Signatures of this very process are no evidence of another process, so they are left out.
            let by_other_process = match sent_by_this_process.get(&key) {
                Some(sent) => possible.beyond(*sent),
                None => possible,
            };
            if by_other_process != Watermark::default() {
                stored_claim.insert(key, by_other_process);
            }
        }
        if !stored_claim.is_empty() {
            self.floor_write.schedule(now);
        }
        self.unsupported.remove(&peer);
        self.claims.insert(peer, stored_claim);
        exceeds_limit
    }

    /// Notes that the peer does not support the protocol of the rollback check, unless the peer has already sent its claim.
    pub(crate) fn mark_unsupported(&mut self, peer: PeerIndex) {
        if self.awaits_claim_of(peer) {
            self.unsupported.insert(peer);
        }
    }

    /// Forgets that a peer lacked support for the rollback check. Call this when the peer disconnects, because it may come back with a
    /// newer release.
    pub(crate) fn note_disconnect(&mut self, peer: PeerIndex) {
        self.unsupported.remove(&peer);
    }

    /// Forgets all claims, so that the next queries request the watermarks from every peer again.
    pub(crate) fn ask_again(&mut self) {
        self.claims.clear();
        self.covered_since = None;
    }

    /// Distrusts the ledger again, and restarts the check as if the node had started now.
    pub(crate) fn doubt(&mut self, now: Time) {
        self.ask_again();
        // As at a start, another process may have signed until now.
        self.note_other_process();
        self.reason = None;
        self.lost_bound = None;
        // A dispute concerns the old claims, which were just forgotten.
        self.is_disputed = false;
        self.began = now;
    }

    /// Advances the rollback check. Returns the reason for trusting the ledger if this call has made the ledger trusted.
    pub(crate) fn settle(&mut self, clocks: &mut Clocks, now: Time, window: &Window) -> Option<TrustReason> {
        // `confirmed_at` also records when the clock is first confirmed, so it is called even while the ledger is trusted. A peer may
        // dispute the ledger later. The limits on signing then count from that first confirmation, and not from the dispute.
        let clock_confirmed_at = clocks.confirmed_at(self.size.faults, now, window);
        if self.is_trusted() {
            return None;
        }
        // The peers' claims cover all signatures since this time. An earlier value stays valid.
        self.covered_since = earliest(self.covered_since, self.peers_vouch_since(now, window));
        let Some(lost_until) = self.latest_time_of_lost_signature(clock_confirmed_at, now, window) else {
            self.lost_bound = None;
            return None;
        };
        // Nothing can have been signed before genesis.
        if lost_until >= window.slot_start(Slot(0)) {
            let lost_bound = former_signatures(lost_until, window);
            let current_slot = window.slot_at(now);
            // The ledger is not trusted until two epochs have passed since the last signature that it may have lost.
            let must_wait = now < after(lost_until, 2 * window.epoch_ns());
            // Attestations are accepted for an epoch, so a target in the previous epoch still matters.
            let is_target_recent = lost_bound.last_target().0 + 1 >= window.spec().epoch_of(current_slot).0;
            if must_wait || is_target_recent {
                // The floor depends on the clock, so nothing is stored or signed until the time is confirmed.
                if clock_confirmed_at.is_none() {
                    self.lost_bound = None;
                    return None;
                }
                self.lost_bound = Some(lost_bound);
                self.raise_common_floor(lost_bound.floor_in(current_slot), now);
            }
            if must_wait {
                return None;
            }
        }
        let have_peers_vouched = self.covered_since.is_some();
        let reason = if have_peers_vouched {
            TrustReason::Peers(self.answered().collect())
        } else {
            TrustReason::Waited
        };
        self.reason = Some(reason);
        self.reason.clone()
    }

    /// Returns the latest time at which this node can have made a signature that is neither in the ledger nor in the peers' claims. Returns
    /// `None` while no such time is known.
    fn latest_time_of_lost_signature(
        &self,
        clock_confirmed_at: Option<Time>,
        now: Time,
        window: &Window,
    ) -> Option<Time> {
        // The peers' claims have every signature that was made after `covered_since`. But disputed claims prove nothing.
        let limit_from_claims = if self.is_disputed { None } else { self.covered_since };
        // Even disputed claims show that the peers could report a former process that still runs.
        let have_peers_vouched = self.covered_since.is_some();
        // Once the former process has ended, all signatures come from this process, and so are in the ledger.
        let limit_from_start =
            clock_confirmed_at.and_then(|at| self.previous_process_end(have_peers_vouched, at, now, window));
        earliest(limit_from_claims, limit_from_start)
    }

    /// Raises the floor of all validators to at least `floor`. Schedules a write to the ledger if the floor has changed.
    fn raise_common_floor(&mut self, floor: Watermark, now: Time) {
        let raised = self.common_floor.raised_to(floor);
        if raised != self.common_floor {
            self.common_floor = raised;
            self.floor_write.schedule(now);
        }
    }

    /// Returns the progress of the rollback check for the operator, or `None` once the ledger is trusted.
    pub(crate) fn progress(&self, clocks: &Clocks, window: &Window) -> Option<StartCheck> {
        if self.is_trusted() {
            return None;
        }
        let spec = window.spec();
        let epoch_ns = window.epoch_ns();
        // A peer's report is useful only if the peer was already watching this node one epoch before the check began.
        let has_seen_enough = |peer: &&PeerIndex| {
            self.vouches_since(peer).is_some_and(|since| after(since, epoch_ns) <= self.began)
        };
        let mut former_process_end = self.began;
        let mut signing_from = self.began;
        // The check can withhold attestations until two epochs after the former process has ended.
        let mut withholding_ns = 2 * epoch_ns;
        if self.size.faults == 0 {
            // The cluster is too small to rely on its peers' reports. So the former process is assumed to sign for one more epoch. This
            // process waits for that epoch and one further epoch before it signs.
            former_process_end = after(self.began, epoch_ns);
            signing_from = after(self.began, 2 * epoch_ns);
            withholding_ns += epoch_ns;
        }
        let lost_bound = self.lost_bound.unwrap_or_else(|| former_signatures(former_process_end, window));
        let first_slot = window.slot_at(signing_from);
        let last_withholding_instant = after(self.began, withholding_ns - 1);
        let last_withholding_epoch = spec.epoch_of(window.slot_at(last_withholding_instant));
        Some(StartCheck {
            answered: self.claims.keys().filter(has_seen_enough).count(),
            needed: self.size.faults + 1,
            is_time_confirmed: clocks.has_been_confirmed(),
            blocks_from: Slot(lost_bound.last_slot().0.saturating_add(1)).max(first_slot),
            votes_from: Epoch(lost_bound.last_target().0.saturating_add(1)).max(spec.epoch_of(first_slot)),
            all_from: Epoch(last_withholding_epoch.0.saturating_add(1)),
        })
    }

    /// Returns the time since which the peers' replies cover everything that this node signed. Returns `None` while too few peers have
    /// replied, or during the short grace period for the remaining peers.
    fn peers_vouch_since(&self, now: Time, window: &Window) -> Option<Time> {
        let have_all_responded = self.claims.len() + self.unsupported.len() == self.size.others;
        if !have_all_responded && now < self.grace_until(window) {
            return None;
        }
        let mut vouched_times: Vec<Time> =
            self.claims.keys().filter_map(|peer| self.vouches_since(peer)).collect();
        vouched_times.sort_unstable();
        // First bound: f + 1 peers claim to have seen every signature since this time, and one of these peers is honest.
        let honest_peer_since = *vouched_times.get(self.size.faults)?;
        let recording_times: Vec<Time> =
            self.claims.keys().filter_map(|peer| self.listening_since.get(peer)).copied().collect();
        let are_all_recording = recording_times.len() == self.size.others;
        if !are_all_recording {
            return Some(honest_peer_since);
        }
        // Second bound: the time since which every peer has been recording. A signature that reached any peer since then is in that peer's
        // claim, even if single connections had gaps.
        let all_recording_since = recording_times.into_iter().max();
        // Each bound holds by itself, so the earlier one counts.
        earliest(Some(honest_peer_since), all_recording_since)
    }

    /// Returns the time by which all former processes of this node had ended, or `None` while that is not known. `confirmed_at` is the time
    /// at which the local clock was first confirmed.
    ///
    /// Normally the result is the time at which the check began. A former process may run longer, but this node then counts as one of the f
    /// faulty nodes that the cluster tolerates.
    ///
    /// A cluster with f = 0 tolerates no such node. So unless the peers could report a former process (`can_peers_tell`), that process is
    /// assumed to run for one more epoch. In that case the result is `None` for the first two epochs of the check.
    fn previous_process_end(
        &self,
        can_peers_tell: bool,
        confirmed_at: Time,
        now: Time,
        window: &Window,
    ) -> Option<Time> {
        let epoch_ns = window.epoch_ns();
        let slot_ns = window.slot_ns();
        let assumes_overlap = self.size.faults == 0 && !can_peers_tell;
        if assumes_overlap && now < after(self.began, 2 * epoch_ns) {
            return None;
        }
        let ended = if assumes_overlap { after(self.began, epoch_ns) } else { self.began };
        // Two epochs after `ended`, the former process's duties are over. The correction for a slow clock below is then no longer needed.
        if now >= after(ended, 2 * epoch_ns) {
            return Some(ended);
        }
        // The start time came from a clock that was not confirmed yet, and may have been slow. So the former process is assumed to
        // have run at least until one slot before the clock was confirmed.
        Some(ended.max(after(confirmed_at, -slot_ns)))
    }

    /// Returns until when the node waits for the replies of all peers, before it settles for f + 1 replies.
    fn grace_until(&self, window: &Window) -> Time {
        // The grace period is a twelfth of a slot, which is one second on mainnet.
        let grace_ns = window.slot_ns() / 12;
        after(self.began, grace_ns)
    }

    /// Begins the write that raises the ledger's floors, if such a write is due. Returns each validator's new floor. The caller writes the
    /// floors, and passes the outcome to [`Trust::finish_raising`].
    ///
    /// Call this only while the peers' clocks agree with the local clock.
    pub(crate) fn take_floors(
        &mut self,
        validators: impl Iterator<Item = GroupKey>,
        now: Time,
        window: &Window,
    ) -> Option<Vec<(GroupKey, Watermark)>> {
        // The caller has checked the clock, so `now` is reliable. The first call stores `now` as the latest time at which another process
        // can have signed.
        let others_signed_until = *self.others_signed_until.get_or_insert(now);
        let FloorWrite::Due(due_at) = self.floor_write else { return None };
        if now < due_at {
            return None;
        }
        self.floor_write = FloorWrite::UnderWay;
        let common = self.common_floor;
        let former = former_signatures(others_signed_until, window);
        let mut floors = Vec::new();
        for key in validators {
            let floor = self.claimed_floor(&key, former).raised_to(common);
            if floor != Watermark::default() {
                floors.push((key, floor));
            }
        }
        Some(floors)
    }

    /// Whether a peer claims an unconfirmed source epoch for the validator. A source is confirmed if the ledger has it, or if enough peers
    /// (f + 1) claim it.
    fn disputes_source(&self, validator: &Behind) -> bool {
        let ledger_source = validator.ledger.vote.map_or(Epoch(0), |vote| vote.source);
        let confirmed_source = ledger_source.max(self.agreed_source(&validator.key));
        let mut claimed_votes = self.claims.values().filter_map(|claim| claim.get(&validator.key)?.vote);
        claimed_votes.any(|vote| vote.source > confirmed_source)
    }

    /// Returns the validator's floor according to the peers' claims. `former` has the highest target and slot that an earlier process of
    /// this node can have signed.
    ///
    /// One peer's word is enough for a target or a slot up to `former`. A higher value needs f + 1 peers. The source always needs f + 1
    /// peers, because a false source would block attestations for much longer.
    fn claimed_floor(&self, key: &GroupKey, former: FormerSignatures) -> Watermark {
        let claims = || self.claims.values().filter_map(|claim| claim.get(key));
        let claimed_targets = claims().filter_map(|claim| claim.vote.map(|vote| vote.target)).collect();
        let claimed_slots = claims().filter_map(|claim| claim.block).collect();
        let believed_target = self.highest_believed(claimed_targets, former.last_target());
        let believed_slot = self.highest_believed(claimed_slots, former.last_slot());
        let vote =
            believed_target.map(|target| AttestationEpochs { source: self.agreed_source(key), target });
        Watermark { vote, block: believed_slot }
    }

    /// Returns the highest epoch or slot that this node believes, given one claimed value per peer. One peer is believed up to `limit`.
    /// Above that limit, f + 1 peers must agree.
    fn highest_believed<T: Copy + Ord>(&self, claimed: Vec<T>, limit: T) -> Option<T> {
        let highest = *claimed.iter().max()?;
        let on_one_peers_word = highest.min(limit);
        match self.reached_by_honest_peer(claimed) {
            Some(confirmed) => Some(on_one_peers_word.max(confirmed)),
            None => Some(on_one_peers_word),
        }
    }

    /// Returns the highest source epoch that f + 1 peers claim for the validator, or epoch 0. At least one of these peers is honest.
    fn agreed_source(&self, key: &GroupKey) -> Epoch {
        let sources = self.claims.values().filter_map(|claim| Some(claim.get(key)?.vote?.source));
        self.reached_by_honest_peer(sources.collect()).unwrap_or(Epoch(0))
    }

    /// Skips the f highest values, which may all be lies, and returns the next highest. An honest peer has claimed at least that value.
    fn reached_by_honest_peer<T: Ord>(&self, mut claimed: Vec<T>) -> Option<T> {
        claimed.sort_unstable();
        claimed.into_iter().rev().nth(self.size.faults)
    }

    /// Handles the outcome of the write that raises the floors, and returns what the peers' claims have revealed.
    ///
    /// `outcome` lists the validators for which the ledger may have lacked signatures. It is `None` if the write has failed.
    pub(crate) fn finish_raising(
        &mut self,
        outcome: Option<Vec<Behind>>,
        now: Time,
        window: &Window,
    ) -> Found {
        let Some(possibly_behind) = outcome else {
            self.floor_write = FloorWrite::Due(now.plus_ms(RETRY_MS));
            return Found::default();
        };
        self.floor_write = if self.floor_write == FloorWrite::UnderWayAgain {
            // The floors have risen again during this write, so the next write is due at once.
            FloorWrite::Due(now)
        } else {
            FloorWrite::Done
        };
        if possibly_behind.iter().any(|validator| self.disputes_source(validator)) {
            self.is_disputed = true;
            // A dispute revokes the trust only in the first two epochs after the start. Later, a former process's signatures no longer
            // concern current duties.
            if now < after(self.began, 2 * window.epoch_ns()) {
                // Without a reason for trust, the ledger counts as untrusted.
                self.reason = None;
            }
        }
        self.find_lost_signatures(possibly_behind)
    }

    /// Selects the validators for which a peer claims a signature that the ledger certainly lacked. Also finds the peers that claim so.
    fn find_lost_signatures(&self, mut validators: Vec<Behind>) -> Found {
        validators.retain(|validator| {
            validator.is_certain() && self.claims.values().any(|claim| exceeds_ledger(claim, validator))
        });
        let mut claimants = Vec::new();
        for (peer, claim) in &self.claims {
            if validators.iter().any(|validator| exceeds_ledger(claim, validator)) {
                claimants.push(*peer);
            }
        }
        Found { behind: validators, claimants }
    }

    /// Returns the next time at which the check must run even if no input arrives.
    pub(crate) fn deadline(&self, now: Time, window: &Window) -> Option<Time> {
        let retry_at = match self.floor_write {
            FloorWrite::Due(at) if at > now => Some(at),
            _ => None,
        };
        if self.is_trusted() {
            return retry_at;
        }
        let next_slot_start = window.slot_start(Slot(window.slot_at(now).0.saturating_add(1)));
        let next_check_at =
            [self.grace_until(window), next_slot_start].into_iter().filter(|at| *at > now).min();
        earliest(retry_at, next_check_at)
    }
}

/// Whether a peer's claim has a higher source, target or slot for the validator than the ledger had.
fn exceeds_ledger(claim: &Watermarks, validator: &Behind) -> bool {
    let Some(claimed) = claim.get(&validator.key) else { return false };
    let in_ledger = validator.ledger;
    let highest_of_both = in_ledger.raised_to(*claimed);
    highest_of_both != in_ledger
}

/// Returns the highest epoch and slot that can have been signed up to the local time `until`.
fn former_signatures(until: Time, window: &Window) -> FormerSignatures {
    // The local clock may be behind the peers' clocks by the tolerance.
    let own_lag_ns = clocks::tolerance_ns(window);
    // The former process's clock may have been ahead. A twelfth of a slot, one second on mainnet, allows for that.
    let former_lead_ns = window.slot_ns() / 12;
    let latest_slot = window.slot_at(after(until, own_lag_ns + former_lead_ns));
    FormerSignatures::by(latest_slot, window.spec().slots_per_epoch.max(1))
}

/// Returns the earlier of two times, ignoring a time that is `None`.
fn earliest(first: Option<Time>, second: Option<Time>) -> Option<Time> {
    first.into_iter().chain(second).min()
}

fn after(time: Time, duration_ns: i64) -> Time {
    Time(time.0.saturating_add(duration_ns))
}

#[cfg(test)]
mod tests;
