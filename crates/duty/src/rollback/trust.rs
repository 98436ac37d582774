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
use slashing::{Behind, FormerSignatures, Signable, VoteMark, Watermark};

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
    /// How many such peers are needed.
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
    /// Only what lies above every signature that the ledger may lack, and only once the stored floor (the second field) covers those
    /// signatures.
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
    /// What each peer claims to have seen. Only its first claim counts, so a Byzantine peer cannot raise the floors again and again.
    claims: BTreeMap<PeerIndex, Watermarks>,
    /// Since when each peer has listened, for the peers whose clocks agreed with the local clock.
    listening: BTreeMap<PeerIndex, Time>,
    /// Since when this node has reached each peer, for the peers that report it.
    linked: BTreeMap<PeerIndex, Time>,
    /// The earliest moment since which peers have vouched for this process. It stays valid if a peer restarts or changes its reply later.
    vouched: Option<Time>,
    /// Until when another process of this node can have signed. This is set only when peers' clocks first agree with the local clock,
    /// because a local clock that is behind would cut true claims short.
    others_until: Option<Time>,
    /// Peers that do not speak the protocol.
    mute: BTreeSet<PeerIndex>,
    /// Whether a peer claims a later source epoch than the ledger held, and too few peers confirm the claim. That source does not
    /// become a floor, and the peers' reports are then not enough to trust the ledger.
    is_disputed: bool,
    /// What the ledger may lack.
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
    /// Validators of which peers have seen more than the ledger held.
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

    /// What may be signed now.
    pub(crate) fn clearance(&self) -> Clearance {
        match (&self.reason, self.missing) {
            _ if self.raising != Raising::Done => Clearance::Nothing,
            (Some(_), _) => Clearance::Everything,
            (None, Some(missing)) => Clearance::Above(missing, self.common_floor),
            (None, None) => Clearance::Nothing,
        }
    }

    /// The peers that have reported what they saw of this node.
    pub(crate) fn answered(&self) -> impl Iterator<Item = PeerIndex> + '_ {
        self.claims.keys().copied()
    }

    /// Whether this node still has to request its watermarks from the peer.
    pub(crate) fn asks(&self, peer: PeerIndex) -> bool {
        !self.claims.contains_key(&peer)
    }

    /// Whether the peer does not speak the protocol.
    pub(crate) fn is_mute(&self, peer: PeerIndex) -> bool {
        self.mute.contains(&peer)
    }

    /// Notes since when the peer has listened; none if the peer's clock disagrees with the local clock.
    pub(crate) fn set_listening_since(&mut self, peer: PeerIndex, since: Option<Time>) {
        match since {
            Some(since) => drop(self.listening.insert(peer, since)),
            None => drop(self.listening.remove(&peer)),
        }
    }

    /// Notes since when this node has reached the peer; none if the peer's release does not report that.
    pub(crate) fn linked(&mut self, peer: PeerIndex, since: Option<Time>) {
        match since {
            Some(since) => drop(self.linked.insert(peer, since)),
            None => drop(self.linked.remove(&peer)),
        }
    }

    /// Since when the peer has seen all that this node signed.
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
        let mut is_false = false;
        let bounded = seen.into_iter().map(|(key, highest)| {
            let bounded = present.bound(highest);
            is_false |= bounded != highest;
            (key, sent.get(&key).map_or(bounded, |sent| bounded.beyond(*sent)))
        });
        let claim: Watermarks = bounded.filter(|(_, highest)| *highest != Watermark::default()).collect();
        if !claim.is_empty() {
            self.raise(now);
        }
        self.mute.remove(&peer);
        self.claims.insert(peer, claim);
        is_false
    }

    /// Notes that the peer does not speak the protocol.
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

    /// Determines what the ledger may lack. Returns the reason for trusting the ledger at the moment when it becomes trusted.
    pub(crate) fn settle(&mut self, time: &mut Clocks, now: Time, window: &Window) -> Option<TrustReason> {
        // The confirmation of the time is noted even while the ledger is trusted. Otherwise the limits after a late dispute would count
        // from the moment of the dispute.
        let confirmed_at = time.confirmed_at(self.size.faults, now, window);
        if self.reason.is_some() {
            return None;
        }
        let told = self.vouched.into_iter().chain(self.told_until(now, window)).min();
        self.vouched = told;
        let own = confirmed_at.and_then(|at| self.previous_process_end(told.is_some(), at, now, window));
        let undisputed = if self.is_disputed { None } else { told };
        let Some(until) = undisputed.into_iter().chain(own).min() else {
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
            self.missing = confirmed_at.map(|_| missing);
            // No floor is stored while the time is unconfirmed.
            confirmed_at?;
            let floor = self.common_floor.raised_to(missing.floor_in(present));
            if floor != self.common_floor {
                self.common_floor = floor;
                self.raise(now);
            }
        }
        if is_waiting {
            return None;
        }
        let by_peers = || TrustReason::Peers(self.answered().collect());
        self.reason = Some(told.map_or(TrustReason::Waited, |_| by_peers()));
        self.reason.clone()
    }

    /// What the node waits for; none when it trusts its ledger.
    pub(crate) fn check(&self, time: &Clocks, window: &Window) -> Option<StartCheck> {
        if self.reason.is_some() {
            return None;
        }
        let spec = window.spec();
        let epoch_ns = window.epoch_ns();
        let is_long_there = |peer: &&PeerIndex| {
            self.vouches_since(peer).is_some_and(|since| after(since, epoch_ns) <= self.since)
        };
        let waits_ns = if self.size.faults == 0 { 2 * epoch_ns } else { 0 };
        let missing =
            self.missing.unwrap_or_else(|| former_signatures(after(self.since, waits_ns / 2), window));
        let earliest = window.slot_at(after(self.since, waits_ns));
        let last_limited = spec.epoch_of(window.slot_at(after(self.since, waits_ns / 2 + 2 * epoch_ns - 1)));
        Some(StartCheck {
            answered: self.claims.keys().filter(is_long_there).count(),
            needed: self.size.faults + 1,
            is_time_confirmed: time.has_been_confirmed(),
            blocks_from: Slot(missing.last_slot().0.saturating_add(1)).max(earliest),
            votes_from: Epoch(missing.last_target().0.saturating_add(1)).max(spec.epoch_of(earliest)),
            all_from: Epoch(last_limited.0.saturating_add(1)),
        })
    }

    /// Until when an honest peer may have missed signatures. None while too few peers have replied, or while the short grace period for
    /// the remaining peers lasts.
    fn told_until(&self, now: Time, window: &Window) -> Option<Time> {
        let are_all_heard = self.claims.len() + self.mute.len() == self.size.others;
        if !are_all_heard && now < self.grace_until(window) {
            return None;
        }
        let mut since: Vec<Time> = self.claims.keys().filter_map(|peer| self.vouches_since(peer)).collect();
        since.sort_unstable();
        // One of the f + 1 peers with the longest links is honest, and has seen every signature since this time.
        let linked = *since.get(self.size.faults)?;
        // When all peers have replied, links do not matter: every peer that the node may have reached is among them.
        let listening: Vec<Time> =
            self.claims.keys().filter_map(|peer| self.listening.get(peer)).copied().collect();
        if let Some(latest) = listening.iter().max()
            && listening.len() == self.size.others
        {
            return Some(linked.min(*latest));
        }
        Some(linked)
    }

    /// The time by which all former processes of this node had ended; none while that is not known.
    ///
    /// A former process that still runs counts as a faulty node. A cluster that tolerates no faulty node waits two epochs for that
    /// process, unless peers would report it.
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
        // The time of the start was read from a clock that nobody had confirmed. So the end is taken to be no earlier than a slot before
        // the moment of the confirmation.
        Some(if is_past { ended } else { ended.max(after(confirmed_at, -slot_ns)) })
    }

    fn grace_until(&self, window: &Window) -> Time {
        after(self.since, window.slot_ns() / 12)
    }

    fn raise(&mut self, now: Time) {
        self.raising = match self.raising {
            Raising::Done | Raising::Due(_) => Raising::Due(now),
            Raising::UnderWay | Raising::UnderWayAgain => Raising::UnderWayAgain,
        };
    }

    /// The floors to raise now, if any. Pass the outcome to [`Trust::raised`]. Call this only while peers' clocks agree with the local
    /// clock.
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
        let floor = |key: GroupKey| (key, self.claimed_floor(&key, former).raised_to(common));
        Some(validators.map(floor).filter(|(_, floor)| *floor != Watermark::default()).collect())
    }

    /// Whether a peer claims a source epoch that is later than both the ledger's source and the source that f + 1 peers confirm.
    fn disputes_source(&self, one: &Behind) -> bool {
        let source = |mark: Watermark| mark.vote.map(|vote| vote.source);
        let highest = self.claims.values().filter_map(|claim| source(*claim.get(&one.key)?)).max();
        highest > Some(self.agreed_source(&one.key)).max(source(one.ledger))
    }

    /// The validator's floor that follows from peers' claims. A single peer is believed only up to what former processes can have signed.
    fn claimed_floor(&self, key: &GroupKey, former: FormerSignatures) -> Watermark {
        let claims = || self.claims.values().filter_map(|claim| claim.get(key));
        let targets = claims().filter_map(|claim| claim.vote.map(|vote| vote.target));
        let target = self.believed(targets.collect(), former.last_target());
        Watermark {
            vote: target.map(|target| VoteMark { source: self.agreed_source(key), target }),
            block: self.believed(claims().filter_map(|claim| claim.block).collect(), former.last_slot()),
        }
    }

    /// The highest claim, capped at the limit, or the highest value that f + 1 claims reach if that is higher.
    fn believed<T: Copy + Ord>(&self, claims: Vec<T>, limit: T) -> Option<T> {
        let highest = claims.iter().max().map(|highest| limit.min(*highest));
        highest.max(self.agreed(claims))
    }

    /// The highest source that an honest peer must have seen.
    fn agreed_source(&self, key: &GroupKey) -> Epoch {
        let sources = self.claims.values().filter_map(|claim| Some(claim.get(key)?.vote?.source));
        self.agreed(sources.collect()).unwrap_or(Epoch(0))
    }

    /// The highest value that f + 1 claims reach, so that an honest peer's claim is among them.
    fn agreed<T: Ord>(&self, mut claims: Vec<T>) -> Option<T> {
        claims.sort_unstable();
        claims.into_iter().rev().nth(self.size.faults)
    }

    /// Processes the outcome of raising the floors. `behind` lists the validators for which the ledger was or may be behind, and is none
    /// if the ledger could not write.
    pub(crate) fn raised(&mut self, behind: Option<Vec<Behind>>, now: Time, window: &Window) -> Found {
        self.raising = match (self.raising, &behind) {
            (_, None) => Raising::Due(now.plus_ms(RETRY_MS)),
            (Raising::UnderWayAgain, _) => Raising::Due(now),
            _ => Raising::Done,
        };
        let claims_more = |claim: &Watermarks, one: &Behind| {
            claim.get(&one.key).is_some_and(|highest| one.ledger.raised_to(*highest) != one.ledger)
        };
        let mut behind = behind.unwrap_or_default();
        let is_disputed = behind.iter().any(|one| self.disputes_source(one));
        behind.retain(|one| one.is_certain() && self.claims.values().any(|claim| claims_more(claim, one)));
        let is_claimant = |claim: &Watermarks| behind.iter().any(|one| claims_more(claim, one));
        let claimants = self.claims.iter().filter(|(_, claim)| is_claimant(claim)).map(|(peer, _)| *peer);
        let found = Found { claimants: claimants.collect(), behind };
        if is_disputed {
            self.is_disputed = true;
            // After two epochs, nothing that a former process signed concerns current duties.
            if now < after(self.since, 2 * window.epoch_ns()) {
                self.reason = None;
            }
        }
        found
    }

    /// The next time at which the check must run even if no input arrives.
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
        [retry, waiting].into_iter().flatten().min()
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

/// Whether the stored floor refuses every signature that the ledger may lack, of the same kind as `what`.
fn covers(stored: Watermark, missing: FormerSignatures, what: Signable) -> bool {
    match what {
        Signable::Attestation { .. } => stored.vote.is_some_and(|vote| vote.target >= missing.last_target()),
        Signable::Block { .. } => stored.block >= Some(missing.last_slot()),
    }
}

impl ChainTime {
    fn bound(self, seen: Watermark) -> Watermark {
        let vote = seen.vote.map(|vote| VoteMark {
            source: vote.source.min(vote.target).min(self.epoch),
            target: vote.target.min(self.epoch),
        });
        Watermark { vote, block: seen.block.map(|slot| slot.min(self.slot)) }
    }
}

/// What can have been signed until that time, by the local clock.
fn former_signatures(until: Time, window: &Window) -> FormerSignatures {
    // A clock that agrees with peers' clocks may still be behind by the tolerance, and the former process's clock may have been ahead.
    let margin_ns = clocks::tolerance_ns(window) + window.slot_ns() / 12;
    FormerSignatures::by(window.slot_at(after(until, margin_ns)), window.spec().slots_per_epoch.max(1))
}

fn after(time: Time, duration_ns: i64) -> Time {
    Time(time.0.saturating_add(duration_ns))
}

#[cfg(test)]
mod tests;
