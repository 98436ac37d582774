//! Whether this node's own ledger may be trusted, and what may be signed until then.
//!
//! The ledger is written before a partial signature leaves the node. So no peer can have seen more than the ledger holds, unless the
//! ledger is an old copy. At its start the node queries its peers, and what they saw raises the ledger's floors before the first
//! permit. A single peer's claim raises the target epoch and the block slot, but only as far as a former process can have signed. A
//! false claim therefore costs at most the duties of the epoch in which the node started, however late the claim arrives. A false
//! source epoch would block attestations until that epoch is finalized. So raising the source, or raising any floor beyond the node's
//! start, needs f + 1 peers, of which one is honest.
//!
//! Any signature that no peer can report was made before a known moment: before this process began, or before the node was linked to an
//! honest peer. [`FormerSignatures`] bounds such signatures, and the node signs only above that bound.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{Epoch, Slot};
use qbft::{PeerIndex, Time};
use slashing::{AttestationEpochs, Behind, FormerSignatures, Signable, Watermark};

use super::Watermarks;
use crate::clocks::{self, Clocks};
use crate::window::Window;

/// How long to wait before raising the floors again after the ledger failed to write.
const RETRY_MS: i64 = 500;

/// Why a ledger is trusted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TrustReason {
    /// The chain has not begun: nothing can have been signed.
    BeforeGenesis,
    /// There are no other operators.
    Alone,
    /// The operator vouches for the ledger.
    Operator,
    /// These peers reported what they have seen of this node.
    Peers(Vec<PeerIndex>),
    /// Too few peers replied, but two epochs have passed, so the duties of a former process are over.
    Waited,
}

/// What a node waits for while it does not trust its ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StartCheck {
    /// How many peers have reported what they saw of this node, and have been linked to it for long enough.
    pub answered: usize,
    /// How many peers must have answered for the ledger to be trusted.
    pub needed: usize,
    /// Whether peers' clocks and the beacon node's head have confirmed the time.
    pub is_time_confirmed: bool,
    /// The first slot for which the node signs a block, even if no further peer replies.
    pub blocks_from: Slot,
    /// The first epoch in which the node signs attestations, provided that the chain has justified a recent enough source.
    pub votes_from: Epoch,
    /// The first epoch in which the node signs every attestation, whatever the chain has justified.
    pub all_from: Epoch,
}

/// The number of other nodes in the cluster, and how many nodes may be faulty.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClusterSize {
    pub(crate) others: usize,
    pub(crate) faults: usize,
}

/// The highest epoch and slot for which anything can have been signed by now.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChainTime {
    pub(crate) epoch: Epoch,
    pub(crate) slot: Slot,
}

/// What may be signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clearance {
    /// Nothing that can be slashed.
    Nothing,
    /// Only messages above every signature that the ledger may lack (the first field). The stored floor (the second field) must already
    /// cover the lacking signatures.
    Above(FormerSignatures, Watermark),
    /// Whatever the ledger permits.
    Everything,
}

/// The state of the check that decides whether the ledger is trusted.
#[derive(Debug)]
pub(crate) struct Trust {
    size: ClusterSize,
    since: Time,
    reason: Option<TrustReason>,
    /// What each peer claims to have seen this node sign. Only a peer's first claim counts, so a Byzantine peer cannot raise the floors
    /// again and again.
    claims: BTreeMap<PeerIndex, Watermarks>,
    /// Since when each peer has listened, for the peers whose clocks agreed with the local clock.
    listening: BTreeMap<PeerIndex, Time>,
    /// Since when this node has reached each peer, for the peers that report it.
    linked: BTreeMap<PeerIndex, Time>,
    /// The earliest time since which enough peers claim to have seen all of this node's signatures. The value stays valid if a peer
    /// restarts or changes its reply later.
    vouched: Option<Time>,
    /// The latest time at which another process of this node can have signed. It is set only once the peers' clocks agree with the local
    /// clock, because a slow local clock would cap truthful claims too low.
    others_until: Option<Time>,
    /// The peers that do not support the protocol of the rollback check.
    mute: BTreeSet<PeerIndex>,
    /// Whether a peer claims a later source epoch than the ledger held, and too few peers confirm the claim. That source does not
    /// become a floor, and the peers' reports are then not enough to trust the ledger.
    is_disputed: bool,
    /// The bound on the signatures that the ledger may lack.
    missing: Option<FormerSignatures>,
    /// The floor that applies to every validator, independent of peers' claims.
    common_floor: Watermark,
    raising: Raising,
}

/// The progress of raising the ledger's floors to what peers have reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Raising {
    Done,
    Due(Time),
    UnderWay,
    /// The floors are being raised, and must be raised again because more became known meanwhile.
    UnderWayAgain,
}

/// The result of raising the ledger's floors.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Found {
    /// The validators for which peers have seen signatures that the ledger lacked.
    pub(crate) behind: Vec<Behind>,
    /// The peers that claim to have seen more.
    pub(crate) claimants: Vec<PeerIndex>,
}

impl Trust {
    /// Starts the check. With a `reason`, the ledger is trusted from the beginning.
    pub(crate) fn new(size: ClusterSize, since: Time, reason: Option<TrustReason>) -> Trust {
        Trust {
            size,
            since,
            reason,
            claims: BTreeMap::new(),
            listening: BTreeMap::new(),
            linked: BTreeMap::new(),
            vouched: None,
            others_until: None,
            mute: BTreeSet::new(),
            is_disputed: false,
            missing: None,
            common_floor: Watermark::default(),
            raising: Raising::Done,
        }
    }

    /// Returns which attestations and blocks may be signed now.
    pub(crate) fn clearance(&self) -> Clearance {
        // Nothing is signed until the ledger has stored the floors that follow from the peers' claims.
        if self.raising != Raising::Done {
            return Clearance::Nothing;
        }
        if self.reason.is_some() {
            return Clearance::Everything;
        }
        match self.missing {
            Some(missing) => Clearance::Above(missing, self.common_floor),
            None => Clearance::Nothing,
        }
    }

    /// Returns the peers that have reported what they saw of this node.
    pub(crate) fn answered(&self) -> impl Iterator<Item = PeerIndex> + '_ {
        self.claims.keys().copied()
    }

    /// Whether this node still has to request its watermarks from the peer.
    pub(crate) fn asks(&self, peer: PeerIndex) -> bool {
        !self.claims.contains_key(&peer)
    }

    /// Whether the peer does not support the protocol of the rollback check.
    pub(crate) fn is_mute(&self, peer: PeerIndex) -> bool {
        self.mute.contains(&peer)
    }

    /// Notes since when the peer has listened; none if the peer's clock disagrees with the local clock.
    pub(crate) fn set_listening_since(&mut self, peer: PeerIndex, since: Option<Time>) {
        match since {
            Some(since) => {
                self.listening.insert(peer, since);
            }
            None => {
                self.listening.remove(&peer);
            }
        }
    }

    /// Notes since when this node has reached the peer; none if the peer's release does not report that.
    pub(crate) fn linked(&mut self, peer: PeerIndex, since: Option<Time>) {
        match since {
            Some(since) => {
                self.linked.insert(peer, since);
            }
            None => {
                self.linked.remove(&peer);
            }
        }
    }

    /// Returns the time since which the peer claims to have seen everything that this node signed.
    fn vouches_since(&self, peer: &PeerIndex) -> Option<Time> {
        let listening = *self.listening.get(peer)?;
        Some(self.linked.get(peer).map_or(listening, |linked| listening.max(*linked)))
    }

    /// Notes that enough peers report another process of this node. That process can have signed until now.
    pub(crate) fn other_process_runs(&mut self) {
        self.others_until = None;
    }

    /// Records what a peer has seen of this node. Returns true if the peer claims signatures that cannot have been made yet.
    ///
    /// Signatures that this process `sent` itself are no evidence of another process, so they are left out.
    pub(crate) fn take_claims(
        &mut self,
        peer: PeerIndex,
        seen: Watermarks,
        sent: &Watermarks,
        present: ChainTime,
        now: Time,
    ) -> bool {
        if !self.asks(peer) {
            return false;
        }
        let mut claims_future = false;
        let mut claim = Watermarks::new();
        for (key, highest) in seen {
            let possible = present.cap_claim(highest);
            if possible != highest {
                claims_future = true;
            }
            let not_sent_here = match sent.get(&key) {
                Some(sent) => possible.beyond(*sent),
                None => possible,
            };
            if not_sent_here != Watermark::default() {
                claim.insert(key, not_sent_here);
            }
        }
        if !claim.is_empty() {
            self.schedule_raising(now);
        }
        self.mute.remove(&peer);
        self.claims.insert(peer, claim);
        claims_future
    }

    /// Notes that the peer does not support the protocol of the rollback check.
    pub(crate) fn mark_unsupported(&mut self, peer: PeerIndex) {
        if self.asks(peer) {
            self.mute.insert(peer);
        }
    }

    /// Notes that the peer has disconnected. It may run other software when it connects again.
    pub(crate) fn lost(&mut self, peer: PeerIndex) {
        self.mute.remove(&peer);
    }

    /// Forgets all claims, so that the next queries request the watermarks from every peer again.
    pub(crate) fn ask_again(&mut self) {
        self.claims.clear();
        self.vouched = None;
    }

    /// Distrusts the ledger again, as if the node had started now.
    pub(crate) fn doubt(&mut self, now: Time) {
        self.ask_again();
        self.other_process_runs();
        self.reason = None;
        self.missing = None;
        self.is_disputed = false;
        self.since = now;
    }

    /// Advances the rollback check: determines which signatures the ledger may lack, and schedules a floor above them. Returns the reason
    /// for trusting the ledger, only in the call in which the ledger becomes trusted.
    pub(crate) fn settle(&mut self, time: &mut Clocks, now: Time, window: &Window) -> Option<TrustReason> {
        // The clock is checked even while the ledger is trusted. If a peer disputes the ledger later, the start limits then count from the
        // first confirmation of the clock, and not from the dispute.
        let confirmed_at = time.confirmed_at(self.size.faults, now, window);
        if self.reason.is_some() {
            return None;
        }
        let vouched_since = earliest(self.vouched, self.peers_vouch_since(now, window));
        self.vouched = vouched_since;
        let previous_end =
            confirmed_at.and_then(|at| self.previous_process_end(vouched_since.is_some(), at, now, window));
        let undisputed = if self.is_disputed { None } else { vouched_since };
        // Only signatures from before `until` can be missing from both the ledger and the peers' claims.
        let Some(until) = earliest(undisputed, previous_end) else {
            self.missing = None;
            return None;
        };
        let missing = former_signatures(until, window);
        let present = window.slot_at(now);
        let is_before_genesis = until < window.slot_start(Slot(0));
        let is_waiting = !is_before_genesis && now < after(until, 2 * window.epoch_ns());
        // Attestations are accepted for an epoch, so a target in the previous epoch still matters.
        let is_recent =
            !is_before_genesis && missing.last_target().0 + 1 >= window.spec().epoch_of(present).0;
        if is_waiting || is_recent {
            // The floor depends on the clock, so nothing is stored or signed until the time is confirmed.
            if confirmed_at.is_none() {
                self.missing = None;
                return None;
            }
            self.missing = Some(missing);
            let floor = self.common_floor.raised_to(missing.floor_in(present));
            if floor != self.common_floor {
                self.common_floor = floor;
                self.schedule_raising(now);
            }
        }
        if is_waiting {
            return None;
        }
        let reason = match vouched_since {
            Some(_) => TrustReason::Peers(self.answered().collect()),
            None => TrustReason::Waited,
        };
        self.reason = Some(reason);
        self.reason.clone()
    }

    /// Returns the progress of the rollback check for the operator, or `None` once the ledger is trusted.
    pub(crate) fn check(&self, time: &Clocks, window: &Window) -> Option<StartCheck> {
        if self.reason.is_some() {
            return None;
        }
        let spec = window.spec();
        let epoch_ns = window.epoch_ns();
        let has_long_link = |peer: &&PeerIndex| {
            self.vouches_since(peer).is_some_and(|since| after(since, epoch_ns) <= self.since)
        };
        // A cluster that tolerates no faulty node assumes that a former process ran on for an epoch, and waits for two epochs.
        let waits_ns = if self.size.faults == 0 { 2 * epoch_ns } else { 0 };
        let runs_on_ns = waits_ns / 2;
        let missing =
            self.missing.unwrap_or_else(|| former_signatures(after(self.since, runs_on_ns), window));
        let first_slot = window.slot_at(after(self.since, waits_ns));
        let end_of_limits = after(self.since, runs_on_ns + 2 * epoch_ns - 1);
        let last_limited = spec.epoch_of(window.slot_at(end_of_limits));
        Some(StartCheck {
            answered: self.claims.keys().filter(has_long_link).count(),
            needed: self.size.faults + 1,
            is_time_confirmed: time.has_been_confirmed(),
            blocks_from: Slot(missing.last_slot().0.saturating_add(1)).max(first_slot),
            votes_from: Epoch(missing.last_target().0.saturating_add(1)).max(spec.epoch_of(first_slot)),
            all_from: Epoch(last_limited.0.saturating_add(1)),
        })
    }

    /// Returns the time since which the peers' replies cover everything that this node signed. Returns `None` while too few peers have
    /// replied, or during the short grace period for the remaining peers.
    fn peers_vouch_since(&self, now: Time, window: &Window) -> Option<Time> {
        let are_all_heard = self.claims.len() + self.mute.len() == self.size.others;
        if !are_all_heard && now < self.grace_until(window) {
            return None;
        }
        let mut since: Vec<Time> = self.claims.keys().filter_map(|peer| self.vouches_since(peer)).collect();
        since.sort_unstable();
        // One of the f + 1 peers with the longest links is honest, and has seen every signature since this time.
        let linked = *since.get(self.size.faults)?;
        // If all peers have replied, every signature that reached any peer is covered, even if links were broken. The replies then cover
        // the time since the last peer began to listen.
        let listening: Vec<Time> =
            self.claims.keys().filter_map(|peer| self.listening.get(peer)).copied().collect();
        if let Some(latest) = listening.iter().max()
            && listening.len() == self.size.others
        {
            return Some(linked.min(*latest));
        }
        Some(linked)
    }

    /// Returns the time by which all former processes of this node had ended, or `None` while that is not known.
    ///
    /// A former process that still runs counts as a faulty node. A cluster that tolerates no faulty node therefore waits two epochs for
    /// that process to end, unless peers could report the process.
    fn previous_process_end(
        &self,
        can_peers_tell: bool,
        confirmed_at: Time,
        now: Time,
        window: &Window,
    ) -> Option<Time> {
        let epoch_ns = window.epoch_ns();
        let slot_ns = window.slot_ns();
        let may_run_on = self.size.faults == 0 && !can_peers_tell;
        if may_run_on && now < after(self.since, 2 * epoch_ns) {
            return None;
        }
        let ended = if may_run_on { after(self.since, epoch_ns) } else { self.since };
        let is_past = now >= after(ended, 2 * epoch_ns);
        if is_past {
            return Some(ended);
        }
        // The start time came from a clock that was not confirmed yet, and may have been slow. So the former process is assumed to
        // have run at least until one slot before the clock was confirmed.
        Some(ended.max(after(confirmed_at, -slot_ns)))
    }

    /// Returns until when the node waits for the replies of all peers, before it settles for f + 1 replies.
    fn grace_until(&self, window: &Window) -> Time {
        after(self.since, window.slot_ns() / 12)
    }

    /// Schedules raising the ledger's floors. If a write is under way, another write follows it.
    fn schedule_raising(&mut self, now: Time) {
        self.raising = match self.raising {
            Raising::Done | Raising::Due(_) => Raising::Due(now),
            Raising::UnderWay | Raising::UnderWayAgain => Raising::UnderWayAgain,
        };
    }

    /// Returns the floors to which the ledger has to be raised now, if any. Pass the outcome to [`Trust::raised`]. Call this only while the
    /// peers' clocks agree with the local clock.
    pub(crate) fn take_floors(
        &mut self,
        validators: impl Iterator<Item = GroupKey>,
        now: Time,
        window: &Window,
    ) -> Option<Vec<(GroupKey, Watermark)>> {
        let others_until = *self.others_until.get_or_insert(now);
        if !matches!(self.raising, Raising::Due(at) if now >= at) {
            return None;
        }
        self.raising = Raising::UnderWay;
        let common = self.common_floor;
        let former = former_signatures(others_until, window);
        let mut floors = Vec::new();
        for key in validators {
            let floor = self.claimed_floor(&key, former).raised_to(common);
            if floor != Watermark::default() {
                floors.push((key, floor));
            }
        }
        Some(floors)
    }

    /// Whether a peer claims a source epoch that is later than both the ledger's source and the source that f + 1 peers confirm.
    fn disputes_source(&self, validator: &Behind) -> bool {
        let source_of = |mark: &Watermark| mark.vote.map(|vote| vote.source);
        let claims = self.claims.values().filter_map(|claim| claim.get(&validator.key));
        let highest_claimed = claims.filter_map(source_of).max();
        let highest_known = source_of(&validator.ledger).max(Some(self.agreed_source(&validator.key)));
        highest_claimed > highest_known
    }

    /// Returns the validator's floor that follows from peers' claims. A single peer is believed only up to what former processes can have
    /// signed.
    fn claimed_floor(&self, key: &GroupKey, former: FormerSignatures) -> Watermark {
        let claims = || self.claims.values().filter_map(|claim| claim.get(key));
        let targets = claims().filter_map(|claim| claim.vote.map(|vote| vote.target));
        let target = self.accepted_claim(targets.collect(), former.last_target());
        Watermark {
            vote: target.map(|target| AttestationEpochs { source: self.agreed_source(key), target }),
            block: self
                .accepted_claim(claims().filter_map(|claim| claim.block).collect(), former.last_slot()),
        }
    }

    /// Returns the epoch or slot to accept from the peers' claims. A single claim counts only up to `limit`. A higher value needs f + 1
    /// claims that reach it.
    fn accepted_claim<T: Copy + Ord>(&self, claims: Vec<T>, limit: T) -> Option<T> {
        let highest_capped = claims.iter().max().map(|highest| limit.min(*highest));
        highest_capped.max(self.reached_by_honest_peer(claims))
    }

    /// Returns the highest source epoch that f + 1 peers claim for the validator, or epoch 0. At least one of these peers is honest.
    fn agreed_source(&self, key: &GroupKey) -> Epoch {
        let sources = self.claims.values().filter_map(|claim| Some(claim.get(key)?.vote?.source));
        self.reached_by_honest_peer(sources.collect()).unwrap_or(Epoch(0))
    }

    /// Returns the highest value that f + 1 claims reach, so that an honest peer's claim is among them.
    fn reached_by_honest_peer<T: Ord>(&self, mut claims: Vec<T>) -> Option<T> {
        claims.sort_unstable();
        claims.into_iter().rev().nth(self.size.faults)
    }

    /// Processes the outcome of raising the floors, and returns what the peers' claims have revealed. `behind` lists the validators for
    /// which the ledger was or may be behind. It is `None` if the ledger could not write.
    pub(crate) fn raised(&mut self, behind: Option<Vec<Behind>>, now: Time, window: &Window) -> Found {
        self.raising = match (self.raising, &behind) {
            (_, None) => Raising::Due(now.plus_ms(RETRY_MS)),
            (Raising::UnderWayAgain, _) => Raising::Due(now),
            _ => Raising::Done,
        };
        let claims_more = |claim: &Watermarks, validator: &Behind| {
            claim
                .get(&validator.key)
                .is_some_and(|highest| validator.ledger.raised_to(*highest) != validator.ledger)
        };
        let mut behind = behind.unwrap_or_default();
        let is_disputed = behind.iter().any(|validator| self.disputes_source(validator));
        behind.retain(|validator| {
            validator.is_certain() && self.claims.values().any(|claim| claims_more(claim, validator))
        });
        let is_claimant = |claim: &Watermarks| behind.iter().any(|validator| claims_more(claim, validator));
        let claimants = self.claims.iter().filter(|(_, claim)| is_claimant(claim)).map(|(peer, _)| *peer);
        let found = Found { claimants: claimants.collect(), behind };
        if is_disputed {
            self.is_disputed = true;
            // A dispute revokes the trust only in the first two epochs after the start. Later, a former process's signatures no longer
            // concern current duties.
            if now < after(self.since, 2 * window.epoch_ns()) {
                self.reason = None;
            }
        }
        found
    }

    /// Returns the next time at which the check must run even if no input arrives.
    pub(crate) fn deadline(&self, now: Time, window: &Window) -> Option<Time> {
        let retry = match self.raising {
            Raising::Due(at) if at > now => Some(at),
            _ => None,
        };
        let next_slot = window.slot_start(Slot(window.slot_at(now).0.saturating_add(1)));
        let waiting = [self.grace_until(window), next_slot].into_iter().filter(|at| *at > now).min();
        if self.reason.is_some() {
            return retry;
        }
        earliest(retry, waiting)
    }
}

impl Clearance {
    /// Whether the attestation or block may be signed now.
    pub(crate) fn allows(self, what: Signable) -> bool {
        match self {
            Clearance::Nothing => false,
            Clearance::Above(missing, stored) => covers(stored, missing, what) && missing.allow(what),
            Clearance::Everything => true,
        }
    }

    /// Whether the attestation waits only for the chain to justify a later epoch.
    pub(crate) fn lacks_source(self, what: Signable) -> bool {
        match (self, what) {
            (Clearance::Above(missing, stored), Signable::Attestation { target, .. }) => {
                covers(stored, missing, what) && target > missing.last_target() && !missing.allow(what)
            }
            _ => false,
        }
    }
}

/// Whether the stored floor covers all signatures that the ledger may lack. Only signatures of the kind of `what` are considered.
fn covers(stored: Watermark, missing: FormerSignatures, what: Signable) -> bool {
    match what {
        Signable::Attestation { .. } => stored.vote.is_some_and(|vote| vote.target >= missing.last_target()),
        Signable::Block { .. } => stored.block >= Some(missing.last_slot()),
    }
}

impl ChainTime {
    /// Caps a peer's claim at the epoch and slot that can have been signed by now.
    fn cap_claim(self, seen: Watermark) -> Watermark {
        let vote = seen.vote.map(|vote| AttestationEpochs {
            source: vote.source.min(vote.target).min(self.epoch),
            target: vote.target.min(self.epoch),
        });
        Watermark { vote, block: seen.block.map(|slot| slot.min(self.slot)) }
    }
}

/// Returns the bound on what can have been signed up to the local time `until`.
fn former_signatures(until: Time, window: &Window) -> FormerSignatures {
    // A clock that agrees with peers' clocks may still be behind by the tolerance, and the former process's clock may have been ahead.
    let margin_ns = clocks::tolerance_ns(window) + window.slot_ns() / 12;
    FormerSignatures::by(window.slot_at(after(until, margin_ns)), window.spec().slots_per_epoch.max(1))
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
