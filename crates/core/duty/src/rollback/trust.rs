//! Decides whether this node's slashing ledger may be trusted, and what may be signed until then.
//!
//! The ledger is written before a partial signature leaves the node. So if a peer has seen a signature that is missing from the ledger, the
//! ledger is an old copy. On startup, a node therefore queries each peer for the highest epochs and slot that the peer has seen it sign.
//! The response is the peer's *claim*. Before it signs, the node raises the ledger's *floors* to these claims. The ledger refuses to sign
//! at or below a floor.
//!
//! A claim may be false. So a single peer can raise the floors only up to a limit: the highest slot and target epoch that an earlier
//! process of this node could have signed. A false claim then costs at most the duties of the epoch in which the node started. A higher
//! floor requires claims from f + 1 peers. At least one of those peers is honest.
//!
//! Raising the floor for the source epoch always requires f + 1 peers. The ledger refuses attestations with a lower source, so a false
//! floor would block attestations until the chain justifies that epoch.
//!
//! A signature is *lost* if it is missing from both the ledger and the claims. That happens if the ledger is an old copy and the peers that
//! replied were offline when the signature was sent. A signature cannot be lost if it was made after either of these times:
//!
//! - The start of this process. The ledger has all later signatures.
//! - The time since which an honest peer has received all of this node's messages. That peer's claim covers all later signatures.
//!
//! So any lost signature is older than both times. [`PreviousSignatures`] converts the earlier time to an epoch and a slot. The node signs
//! only for later epochs and slots.

mod claims;
mod clearance;
mod coverage;
mod floor_write;
mod progress;
mod status;

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{Epoch, Slot};
use qbft::{PeerIndex, Time};
use slashing::{Behind, PreviousSignatures, Watermark};

pub(crate) use self::clearance::{ChainTime, Clearance};
use self::floor_write::FloorWrite;
pub use self::status::{StartCheck, TrustReason};
use super::Watermarks;
use crate::clocks::{self, Clocks};
use crate::window::Window;

/// The delay before retrying a failed write of the ledger's floors, the limits at or below which the ledger refuses to sign.
const RETRY_MS: i64 = 500;

/// The number of other nodes in the cluster, and how many nodes may be faulty.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClusterSize {
    pub(crate) others: usize,
    pub(crate) faults: usize,
}

/// The state of the rollback check, which decides whether the slashing ledger can be trusted to protect against all of this node's past
/// signatures.
#[derive(Debug)]
pub(crate) struct Trust {
    size: ClusterSize,
    /// When the rollback check began: at the start of this process, or when the node last withdrew its trust in the slashing ledger.
    began: Time,
    /// Why the slashing ledger has passed the rollback check, or `None` while it has not passed.
    trust_reason: Option<TrustReason>,
    /// Each peer's *claim*: the highest epochs and slot that the peer has seen this node sign. Claims raise the ledger's lower bounds for
    /// signing. Only a peer's first claim counts, so a Byzantine peer cannot keep raising those bounds.
    claims: BTreeMap<PeerIndex, Watermarks>,
    /// The time since which each peer has been running and recording the signatures that it receives from this node. A peer is left out if
    /// its clock disagrees with the local clock.
    recording_since: BTreeMap<PeerIndex, Time>,
    /// For each peer, when its uninterrupted contact with this node began. The peer has missed none of this node's messages since then.
    /// Peers on an older release are left out.
    linked_since: BTreeMap<PeerIndex, Time>,
    /// The peers' reports in `claims` cover everything that this node has signed since this time. Those reports are stored here, so this
    /// remains true even if a peer restarts or later reports something else.
    peers_vouched_since: Option<Time>,
    /// The time by which all earlier processes of this node had ended. A single peer's claim is capped at the highest epoch and slot that
    /// could have been signed by then.
    ///
    /// `None` until the peers confirm the local clock, because a slow clock would make the cap too low.
    earlier_processes_ended_by: Option<Time>,
    /// The peers that do not support the protocol of the rollback check.
    unsupported: BTreeSet<PeerIndex>,
    /// Whether a peer claims to have seen an attestation from this node with a higher source epoch than the ledger has, and fewer than f +
    /// 1 peers confirm it.
    ///
    /// The ledger does not store that epoch, because the peer may be lying. But if the peer is right, the ledger lacks an attestation. So
    /// while this flag is set, the peers' replies are not enough to trust the ledger. The node instead waits until two epochs after its
    /// previous process ended.
    is_disputed: bool,
    /// The highest epoch and slot of any signature that the ledger may have lost. `None` while these are unknown.
    lost_bound: Option<PreviousSignatures>,
    /// The signing floor that applies to every validator, regardless of the peers' claims. The ledger refuses to sign at or below it.
    common_floor: Watermark,
    floor_write: FloorWrite,
}

/// Evidence of a rollback: peers have reported signatures by this node that were missing from its ledger.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Found {
    /// The validators for which peers have seen signatures that were missing from the ledger.
    pub(crate) behind: Vec<Behind>,
    /// The peers whose reports showed that some of this node's signatures were missing from the ledger.
    pub(crate) claimants: Vec<PeerIndex>,
}

impl Trust {
    /// Starts the rollback check at the time `began`. If `reason` is `Some`, the ledger is trusted from the start.
    pub(crate) fn new(size: ClusterSize, began: Time, reason: Option<TrustReason>) -> Trust {
        Trust {
            size,
            began,
            trust_reason: reason,
            claims: BTreeMap::new(),
            recording_since: BTreeMap::new(),
            linked_since: BTreeMap::new(),
            peers_vouched_since: None,
            earlier_processes_ended_by: None,
            unsupported: BTreeSet::new(),
            is_disputed: false,
            lost_bound: None,
            common_floor: Watermark::default(),
            floor_write: FloorWrite::Done,
        }
    }

    fn is_trusted(&self) -> bool {
        self.trust_reason.is_some()
    }

    /// Returns which attestations and blocks may be signed now.
    pub(crate) fn clearance(&self) -> Clearance {
        // The peers report what they have seen this node sign, and their reports raise the ledger's floors. Sign nothing until the ledger
        // has stored the raised floors.
        if self.floor_write != FloorWrite::Done {
            return Clearance::Nothing;
        }
        if self.is_trusted() {
            return Clearance::Everything;
        }
        match self.lost_bound {
            // The ledger may have lost signatures, but none of them is above `lost_bound`.
            Some(lost_bound) => Clearance::Above(lost_bound, self.common_floor),
            None => Clearance::Nothing,
        }
    }

    /// Returns the peers that have reported which of this node's signatures they have seen.
    pub(crate) fn responded(&self) -> impl Iterator<Item = PeerIndex> + '_ {
        self.claims.keys().copied()
    }

    /// Whether the peer has yet to report which signatures it has seen from this node.
    pub(crate) fn awaits_claim_of(&self, peer: PeerIndex) -> bool {
        !self.claims.contains_key(&peer)
    }

    /// Whether the peer is known not to support the rollback check protocol.
    pub(crate) fn lacks_support(&self, peer: PeerIndex) -> bool {
        self.unsupported.contains(&peer)
    }

    /// Stores the time since which the peer has been recording this node's signatures, by the peer's clock.
    ///
    /// Pass `None` if that clock disagrees with the local clock, which makes the time meaningless. The peer's reply then does not count as
    /// evidence that the slashing ledger is complete.
    pub(crate) fn set_recording_since(&mut self, peer: PeerIndex, since: Option<Time>) {
        match since {
            Some(since) => {
                self.recording_since.insert(peer, since);
            }
            None => {
                self.recording_since.remove(&peer);
            }
        }
    }

    /// Stores the time since which the peer has received all of this node's messages without a gap, by the peer's clock.
    ///
    /// Pass `None` for a peer on an older release, whose replies lack this timestamp. Such a peer is assumed to have missed nothing since
    /// it began recording signatures.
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

    /// Returns the time since which the peer claims to have seen every signature of this node.
    fn vouches_since(&self, peer: &PeerIndex) -> Option<Time> {
        // To see our signatures, the peer must both be recording and be connected to us. So use the later of the two start times.
        let recording_since = *self.recording_since.get(peer)?;
        let Some(&linked_since) = self.linked_since.get(peer) else {
            // Older releases do not report gaps in their link to us, so use the peer's `recording_since`.
            return Some(recording_since);
        };
        Some(recording_since.max(linked_since))
    }

    /// Notes that another process of this node may have been signing until now.
    ///
    /// A peer may lie about what it saw this node sign. So a single peer's report is capped at the highest epoch and slot that this node's
    /// other processes could have signed. This method clears the cap. The next call to `take_floors` recomputes it from the current time,
    /// so that it covers the other process's signatures too.
    pub(crate) fn note_other_process(&mut self) {
        // The next `take_floors` replaces `None` with the current time.
        self.earlier_processes_ended_by = None;
    }

    /// Stores a peer's *claim*: the highest epochs and slot that `peer` has seen this node sign. Only the peer's first claim counts.
    ///
    /// If the claim goes beyond what this process has sent, the ledger may lack those signatures. A ledger write is then scheduled that
    /// forbids signing at or below them.
    ///
    /// This node cannot have signed beyond `limit`, so the claim is capped there. Returns whether the claim had to be capped.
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
            let capped = limit.cap_claim(highest);
            if capped != highest {
                exceeds_limit = true;
            }
            // Leave out the signatures that this process has sent. They are no evidence of another process.
            let by_other_process = match sent_by_this_process.get(&key) {
                Some(sent) => capped.beyond(*sent),
                None => capped,
            };
            if by_other_process != Watermark::default() {
                stored_claim.insert(key, by_other_process);
            }
        }
        if !stored_claim.is_empty() {
            self.floor_write.schedule(now);
        }
        // The peer has replied, so it supports the rollback check.
        self.unsupported.remove(&peer);
        self.claims.insert(peer, stored_claim);
        exceeds_limit
    }

    /// Notes that the peer does not support the rollback check. Does nothing if the peer has already reported what it saw this node sign.
    pub(crate) fn mark_unsupported(&mut self, peer: PeerIndex) {
        if self.awaits_claim_of(peer) {
            self.unsupported.insert(peer);
        }
    }

    /// Forgets that this peer does not support the rollback check. Call this when the peer disconnects, because it may come back with a
    /// newer release.
    pub(crate) fn note_disconnect(&mut self, peer: PeerIndex) {
        self.unsupported.remove(&peer);
    }

    /// Discards the peers' reports of what they saw this node sign, along with `peers_vouched_since`, which was derived from them. The next
    /// queries request a new report from every peer.
    pub(crate) fn reset_claims(&mut self) {
        self.claims.clear();
        self.peers_vouched_since = None;
    }

    /// Stops trusting the slashing ledger, and restarts the rollback check as if the node had just started.
    ///
    /// Discards the peers' reports of what they saw this node sign, and everything derived from them: `trust_reason`, `lost_bound` and
    /// `is_disputed`.
    pub(crate) fn doubt(&mut self, now: Time) {
        self.reset_claims();
        // Assume, as on startup, that another process was signing up to this moment.
        self.note_other_process();
        self.trust_reason = None;
        self.lost_bound = None;
        self.is_disputed = false;
        self.began = now;
    }

    /// Re-evaluates whether the slashing ledger passes the rollback check, which guards against a ledger that has lost signatures. Returns
    /// the reason if the ledger passes during this call. Returns `None` if it passed earlier, or does not pass yet.
    pub(crate) fn settle(&mut self, clocks: &mut Clocks, now: Time, window: &Window) -> Option<TrustReason> {
        // Call `confirmed_at` before the early return. The call records when the peers first confirmed the clock, and that time is needed
        // if trust is revoked later.
        let clock_confirmed_at = clocks.confirmed_at(self.size.faults, now, window);
        if self.is_trusted() {
            return None;
        }
        self.peers_vouched_since =
            earliest(self.peers_vouched_since, self.claims_complete_since(now, window));
        // All signatures made after `known_since` are known. Older signatures may be missing from the ledger, so wait until their duties
        // have expired. `lost_bound` holds the highest epoch and slot of those duties. Without a `known_since`, that bound is unknown.
        let Some(known_since) = self.all_signatures_known_since(clock_confirmed_at, now, window) else {
            self.lost_bound = None;
            return None;
        };
        let is_wait_over =
            self.wait_out_lost_signatures(known_since, clock_confirmed_at.is_some(), now, window);
        if !is_wait_over {
            return None;
        }
        let have_peers_vouched = self.peers_vouched_since.is_some();
        let reason = if have_peers_vouched {
            TrustReason::Peers(self.responded().collect())
        } else {
            TrustReason::Waited
        };
        self.trust_reason = Some(reason);
        self.trust_reason.clone()
    }

    /// Forbids signing for the slots and epochs up to `lost_until`, because the ledger may lack signatures made before that time.
    ///
    /// Returns true if the caller may now trust the ledger. That is normally two epochs after `lost_until`, when the duties of any lost
    /// signatures have expired. While the restriction is still needed and the clock is unconfirmed, forbids all signing and returns false.
    fn wait_out_lost_signatures(
        &mut self,
        lost_until: Time,
        is_clock_confirmed: bool,
        now: Time,
        window: &Window,
    ) -> bool {
        // Nothing can have been signed before genesis.
        if lost_until < window.slot_start(Slot(0)) {
            return true;
        }
        let highest_lost = highest_signable_by(lost_until, window);
        let current_slot = window.slot_at(now);
        let is_wait_over = now >= after(lost_until, 2 * window.epoch_ns());
        // The code below raises the signing floor, so that no new signature can conflict with a lost one. But the chain accepts no
        // attestation from before the previous epoch. So after the wait, the floor is needed only if a lost attestation could be from the
        // previous epoch or later.
        let previous_epoch = Epoch(window.spec().epoch_of(current_slot).0.saturating_sub(1));
        let is_target_recent = highest_lost.last_target() >= previous_epoch;
        if is_wait_over && !is_target_recent {
            return true;
        }
        // A floor computed from an unconfirmed clock could be wrong. So block all signing by setting `lost_bound` to `None`.
        if !is_clock_confirmed {
            self.lost_bound = None;
            return false;
        }
        self.lost_bound = Some(highest_lost);
        self.raise_common_floor(highest_lost.floor_in(current_slot), now);
        is_wait_over
    }

    /// Raises the signing floor of all validators to at least `floor`. Schedules a write to the ledger if the floor has changed.
    fn raise_common_floor(&mut self, floor: Watermark, now: Time) {
        let raised = self.common_floor.raised_to(floor);
        if raised != self.common_floor {
            self.common_floor = raised;
            self.floor_write.schedule(now);
        }
    }

    /// Returns each validator's new *floor*: the limit at or below which the ledger must refuse to sign. Returns `None` unless a write is
    /// due, because a floor may have risen or a failed write must be retried. The write then counts as in progress. The caller must write
    /// the floors, and pass the outcome to [`Trust::finish_raising`].
    ///
    /// Call this only while the peers' clocks agree with the local clock. The first call stores `now` as the time by which this node's
    /// earlier processes had ended. A single peer's report of this node's signatures is capped at what could have been signed by then, so a
    /// wrong clock would give a wrong cap.
    pub(crate) fn take_floors(
        &mut self,
        validators: impl Iterator<Item = GroupKey>,
        now: Time,
        window: &Window,
    ) -> Option<Vec<(GroupKey, Watermark)>> {
        // This node's earlier processes have ended by the time this method is first called. Record that time, even if the method returns
        // early.
        let earlier_processes_ended_by = *self.earlier_processes_ended_by.get_or_insert(now);
        let FloorWrite::Due(due_at) = self.floor_write else { return None };
        if now < due_at {
            return None;
        }
        self.floor_write = FloorWrite::UnderWay;
        // Compute the highest slot and target epoch that this node's earlier processes could have signed. A single peer's claim counts only
        // up to these limits.
        let single_peer_limit = highest_signable_by(earlier_processes_ended_by, window);
        let mut floors = Vec::new();
        for key in validators {
            let floor = self.claimed_floor(&key, single_peer_limit).raised_to(self.common_floor);
            if floor != Watermark::default() {
                floors.push((key, floor));
            }
        }
        Some(floors)
    }

    /// Completes the ledger write that [`Trust::take_floors`] began. That write raises the ledger's lower bounds for signing. `outcome` is
    /// the result of `Ledger::reconcile`, or `None` if the write failed and must be retried.
    ///
    /// Returns the validators for which the ledger lacked a signature, and the peers that reported those signatures.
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
        // If the required floors have risen during the write, they have to be written too.
        let needs_second_write = self.floor_write == FloorWrite::UnderWayAndDue;
        self.floor_write = if needs_second_write { FloorWrite::Due(now) } else { FloorWrite::Done };
        // A peer may claim a higher source epoch than the ledger has. If too few other peers confirm that claim, record a dispute.
        if possibly_behind.iter().any(|validator| self.has_unconfirmed_source(validator)) {
            self.note_dispute(now, window);
        }
        self.find_lost_signatures(possibly_behind)
    }

    /// Records a *dispute*: a peer reports a higher source epoch than the ledger has, and too few peers confirm it. The ledger might then
    /// lack an attestation.
    ///
    /// During the first two epochs of the rollback check, a new attestation could conflict with the missing one, so the node stops trusting
    /// the ledger. A later dispute is only recorded, because the missing attestation is too old to conflict.
    fn note_dispute(&mut self, now: Time, window: &Window) {
        self.is_disputed = true;
        if now < after(self.began, 2 * window.epoch_ns()) {
            self.trust_reason = None;
        }
    }

    /// Finds signatures that peers have reported and that are certainly missing from the ledger. Returns the affected validators and the
    /// reporting peers.
    fn find_lost_signatures(&self, candidates: Vec<Behind>) -> Found {
        let mut behind = candidates;
        behind.retain(|validator| {
            validator.is_ledger_behind() && self.claims.values().any(|claim| exceeds_ledger(claim, validator))
        });
        let mut claimants = Vec::new();
        for (peer, claim) in &self.claims {
            if behind.iter().any(|validator| exceeds_ledger(claim, validator)) {
                claimants.push(*peer);
            }
        }
        Found { behind, claimants }
    }

    /// Returns the next time at which the rollback check must run even if no input arrives: to retry a write to the slashing ledger, or to
    /// reassess whether the ledger can be trusted.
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

/// Whether a peer's `claim` shows that the ledger lacked a signature of this validator. Compares the claimed source, target and slot with
/// `validator.ledger`, the ledger's state before the peers' claims were applied.
fn exceeds_ledger(claim: &Watermarks, validator: &Behind) -> bool {
    let Some(claimed) = claim.get(&validator.key) else { return false };
    claimed.exceeds(validator.ledger)
}

/// Returns an upper bound on the epoch and slot of anything that this node's processes signed before `until`, a time on the local clock.
fn highest_signable_by(until: Time, window: &Window) -> PreviousSignatures {
    // The local clock can lag the peers' clocks by up to the tolerance, so add that much.
    let own_lag_ns = clocks::tolerance_ns(window);
    // An earlier process's clock might have been ahead. Allow a twelfth of a slot (1 s on mainnet).
    let signer_lead_ns = window.slot_ns() / 12;
    let latest_slot = window.slot_at(after(until, own_lag_ns + signer_lead_ns));
    PreviousSignatures::by(latest_slot, window.spec().slots_per_epoch.max(1))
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
