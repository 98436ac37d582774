//! Decides whether this node's ledger is up to date, and what the node may sign until that is known.
//!
//! # Asking the peers
//!
//! Every signature is recorded in the DB before it is sent. So if a peer has seen a signature that the DB lacks, the DB is an old copy. On
//! startup, the node asks each peer for the highest epochs and slot that the peer has seen it sign. The response is the peer's *claim*.
//! Before it signs, the node raises the DB's lower bounds for signing (*floors*) to these claims.
//!
//! # False claims
//!
//! Up to f peers may lie, and a floor that is too high blocks duties. So a claim that could do lasting harm must come from f + 1 peers:
//!
//! - One peer can raise the floors to the highest slot and target epoch that this node could have signed before it started. A lie then
//!   costs at most one epoch's duties.
//! - Going higher takes f + 1 peers.
//! - Raising the source epoch always takes f + 1 peers. A false source epoch would block attestations until the chain justifies that epoch.
//!
//! # Signatures that no peer reports
//!
//! The peers may have missed a signature that the DB lacks. The node treats its history as complete only from the earliest of these times:
//!
//! - When this process started.
//! - When f + 1 peers began to receive all of this node's messages without a break.
//! - When the last peer began to record signatures, provided that every peer has replied.
//!
//! The node assumes that it has already signed for every epoch and slot up to that time. [`PreviousSignatures`] computes this limit.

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

/// The delay before retrying a failed write to the slashing DB. The write raises the epochs and slots at or below which the DB refuses to
/// sign.
const RETRY_MS: i64 = 500;

/// The number of other nodes in the cluster, and how many nodes may be faulty.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClusterSize {
    pub(crate) others: usize,
    pub(crate) faults: usize,
}

/// The state of the check that this node's slashing DB has not been rolled back to an old copy. An old copy lacks recent signatures, and so
/// could let the node sign a message that conflicts with one of them.
#[derive(Debug)]
pub(crate) struct Trust {
    size: ClusterSize,
    /// When this node began checking with its peers that its slashing DB is up to date. That is normally when this process started.
    ///
    /// The check starts again if the node finds that an older copy of itself has been running at the same time. The DB lacks whatever that
    /// copy signed.
    began: Time,
    /// Why the slashing DB is accepted as up to date, or `None` while it could still be an outdated copy.
    trust_reason: Option<TrustReason>,
    /// Each peer's *claim*: the highest epochs and slot that the peer has seen this node sign. The slashing DB is then told to refuse
    /// anything at or below them. Only a peer's first claim counts, so a Byzantine peer cannot keep raising that limit.
    claims: BTreeMap<PeerIndex, Watermarks>,
    /// The time since which each peer has been running and recording the signatures that it receives from this node. This node checks its
    /// slashing DB against those records, so it must know how far back they go. A peer is left out if its clock disagrees with the local
    /// clock.
    recording_since: BTreeMap<PeerIndex, Time>,
    /// For each peer, the time since which that peer has received all of this node's messages. The peer's report of what this node has
    /// signed is complete only from then on.
    linked_since: BTreeMap<PeerIndex, Time>,
    /// How far back the peers' reports of this node's signatures are complete. An older signature may be missing from all the reports.
    /// `None` until enough peers have reported.
    ///
    /// This node stores the reports, so the time stays valid even if a peer later restarts and forgets what it saw.
    peers_vouched_since: Option<Time>,
    /// A time by which all previous runs of this node had ended. It limits how far a single peer is believed.
    ///
    /// Peers report what they have seen this node sign. A lying peer could block future duties by reporting them as signed. So on its own,
    /// a report counts only up to the epoch and slot that this node could have signed by this time.
    ///
    /// `None` until the peers confirm the local clock, because a slow clock would set the limit too low. No report is applied until then.
    earlier_processes_ended_by: Option<Time>,
    /// The peers that do not support `WatermarkQuery`, and so cannot report what they have seen this node sign.
    unsupported: BTreeSet<PeerIndex>,
    /// Whether a peer reports that this node signed a higher source epoch than the slashing DB has, but fewer than f + 1 peers say so.
    ///
    /// The report may be a lie, and adopting a false source epoch could block attestations for a long time. But ignoring a true report
    /// risks a surround vote. So the node acts as if no peer had replied. Until two epochs after its previous process stopped, it refuses
    /// anything that could conflict with a signature from that process.
    is_disputed: bool,
    /// The highest epoch and slot of any signature that may be missing from the slashing DB. Until the DB is known to be up to date, the
    /// node signs only for later epochs and slots.
    ///
    /// `None` while the bound is unknown. Unless the DB is already trusted, the node then signs no attestations or blocks.
    lost_bound: Option<PreviousSignatures>,
    /// The lower bound for signing that applies to all validators. Nothing is signed at or below these epochs and this block slot, because
    /// the node may already have signed for them without the slashing DB knowing.
    ///
    /// Peers' reports can raise the bound further for individual validators.
    common_floor: Watermark,
    floor_write: FloorWrite,
}

/// Evidence that this node's slashing DB was an outdated copy: peers have seen signatures from this node that the DB did not contain.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Found {
    /// The validators for which peers have seen signatures from this node that were missing from its slashing DB.
    pub(crate) behind: Vec<Behind>,
    /// The peers that claim to have seen signatures from this node that were missing from its slashing DB.
    pub(crate) claimants: Vec<PeerIndex>,
}

impl Trust {
    /// Starts the check for an outdated slashing DB at the time `began`. If there is already a `reason` to accept the DB as up to date,
    /// such as `--trust-ledger`, the check passes at once.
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

    /// Returns how far the rollback check currently lets this node sign attestations and blocks: not at all, without restriction, or only
    /// above the epoch and slot up to which the slashing DB may have lost records.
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

    /// Returns every peer that has answered the question of what it has seen this node sign.
    pub(crate) fn responded(&self) -> impl Iterator<Item = PeerIndex> + '_ {
        self.claims.keys().copied()
    }

    /// Whether the peer has yet to report the highest epochs and slot that it has seen this node sign. This node checks its slashing DB
    /// against that report.
    pub(crate) fn awaits_claim_of(&self, peer: PeerIndex) -> bool {
        !self.claims.contains_key(&peer)
    }

    /// Whether the peer is known not to support `WatermarkQuery`. Such a peer cannot say what it has seen this node sign.
    pub(crate) fn lacks_support(&self, peer: PeerIndex) -> bool {
        self.unsupported.contains(&peer)
    }

    /// Stores when `peer` began to record the signatures that it receives from this node, by the peer's clock. The peer's report of those
    /// signatures says nothing about earlier times.
    ///
    /// Pass `None` if the peer's clock disagrees with the local clock. The report then covers no known period, and so cannot show that the
    /// local slashing DB is up to date.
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

    /// Stores when the unbroken contact between `peer` and this node began, by the peer's clock. The peer may have missed signatures that
    /// this node sent before then.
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

    /// Returns how far back the peer's record of this node's signatures is complete, according to the peer. Returns `None` if the peer has
    /// not said, or if its clock disagrees with the local clock.
    fn vouches_since(&self, peer: &PeerIndex) -> Option<Time> {
        // To see our signatures, the peer must both be recording and be connected to us. So use the later of the two start times.
        Some(*self.recording_since.get(peer)?.max(self.linked_since.get(peer)?))
    }

    /// Records that a second process may have been signing with this node's key shares until now.
    ///
    /// Peers report what they have seen this node sign. A single peer is normally believed only about duties up to this process's start.
    /// But the second process may have signed later duties. So this method lets that cut-off move forward to the present.
    pub(crate) fn note_other_process(&mut self) {
        // The next `take_floors` replaces `None` with the current time.
        self.earlier_processes_ended_by = None;
    }

    /// Stores a peer's report of the highest epochs and slot that the peer has seen this node sign, for each validator. Only the first
    /// report from each peer counts.
    ///
    /// This node cannot have signed anything after `limit`, so higher values in `claimed` are capped at `limit`. Returns true if a value
    /// had to be capped.
    ///
    /// A value above `sent_by_this_process` points to another process, whose signatures the slashing DB may lack. If there is such a value,
    /// this method schedules a write that raises the DB's lower bounds for signing.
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

    /// Records that `peer` does not support `WatermarkQuery`, so that this node stops waiting to hear what the peer has seen it sign. Does
    /// nothing if the peer has answered that question before.
    pub(crate) fn mark_unsupported(&mut self, peer: PeerIndex) {
        if self.awaits_claim_of(peer) {
            self.unsupported.insert(peer);
        }
    }

    /// Clears the mark that `peer` does not support `WatermarkQuery`. The peer may come back with a newer release, so it is queried again
    /// when it reconnects.
    pub(crate) fn note_disconnect(&mut self, peer: PeerIndex) {
        self.unsupported.remove(&peer);
    }

    /// Discards the peers' reports of what they saw this node sign, so that every peer is asked for a new one. Used when a second process
    /// has been running as this node, because it may have signed more since those reports.
    pub(crate) fn reset_claims(&mut self) {
        self.claims.clear();
        self.peers_vouched_since = None;
    }

    /// Treats the slashing DB as possibly outdated again, and restarts the check as if the node had just started. Discards the peers'
    /// reports of what they saw this node sign, and all conclusions drawn from them.
    pub(crate) fn doubt(&mut self, now: Time) {
        self.reset_claims();
        // Assume, as on startup, that another process was signing up to this moment.
        self.note_other_process();
        self.trust_reason = None;
        self.lost_bound = None;
        self.is_disputed = false;
        self.began = now;
    }

    /// Re-evaluates whether the slashing DB can be accepted as up to date.
    ///
    /// Returns `Some` only on the call that accepts it, with the grounds for doing so. Calls before and after that return `None`.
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

    /// Restricts signing for two epochs after `lost_until`, the time up to which signatures may be missing from the slashing DB. Returns
    /// true once the wait is over. By then, the duties of any missing signatures have expired.
    ///
    /// During the wait, the node may sign only for slots and epochs later than any that it could have signed by `lost_until`. This method
    /// sets that bound, and schedules its write to the DB.
    ///
    /// The bound is computed from the local clock. If the bound is still needed and `is_clock_confirmed` is false, this method forbids all
    /// attestations and blocks, and returns false.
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

    /// Raises the lower bound for signing that all validators share to at least `floor`. The bound consists of a source epoch, a target
    /// epoch and a block slot. If any of the three rises, schedules a write to the slashing DB, which enforces the bound.
    fn raise_common_floor(&mut self, floor: Watermark, now: Time) {
        let raised = self.common_floor.raised_to(floor);
        if raised != self.common_floor {
            self.common_floor = raised;
            self.floor_write.schedule(now);
        }
    }

    /// Returns each validator's new lower bound for signing (*floor*), at or below which the slashing DB must refuse to sign. Returns
    /// `None` if no write is due, or if one is already in progress. The caller must write the floors to the DB, and pass the outcome to
    /// [`Trust::finish_raising`].
    ///
    /// The floors include the peers' reports of what this node has signed. Unless f + 1 peers agree, a report counts only up to what this
    /// node could have signed by the `now` of the first call.
    ///
    /// Call this only while the peers' clocks agree with the local clock. If `now` were far in the future, one lying peer could raise the
    /// floors that far and block all signing.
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

    /// Handles the outcome of writing new lower bounds for signing, from [`Trust::take_floors`], to the slashing DB. Returns the validators
    /// for which the DB was missing a signature, and the peers that reported those signatures.
    ///
    /// `outcome` is `None` if the write failed, which schedules a retry. Otherwise it lists the candidates: validators whose records may
    /// have been incomplete. A candidate is returned only if a peer reports a higher epoch or slot than the DB held before the write.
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

    /// Records that a peer claims a higher source epoch for this node's attestations than the slashing DB has, and that too few peers
    /// confirm the claim. If the claim is true, a new attestation could surround one that the DB lacks.
    ///
    /// Within two epochs of `self.began` (normally startup), the node therefore stops trusting the DB. It refuses anything that could
    /// conflict with a missing signature. After those two epochs, the claim is only recorded. New attestations then have a high enough
    /// source anyway, unless the chain's justified epoch goes back.
    fn note_dispute(&mut self, now: Time, window: &Window) {
        self.is_disputed = true;
        if now < after(self.began, 2 * window.epoch_ns()) {
            self.trust_reason = None;
        }
    }

    /// Returns the validators in `candidates` for which the slashing DB was missing a signature, and the peers that reported those
    /// signatures. Called after the DB's minimum epochs and slots have been raised to match the peers' reports.
    ///
    /// A signature was missing if a peer reports a higher epoch or slot than the DB held before that update. A higher source epoch counts
    /// only if f + 1 peers report it, because a single lying peer could otherwise stop this node from attesting.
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

    /// Returns the next time at which the check for an outdated slashing DB must run even if no input arrives: to retry a write to the DB,
    /// or to reassess whether the DB is up to date.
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

/// Whether a peer has seen this node sign a higher source epoch, target epoch or slot for `validator` than the slashing DB held. `claim` is
/// the peer's report, and `validator.ledger` is what the DB held before it was updated from such reports.
fn exceeds_ledger(claim: &Watermarks, validator: &Behind) -> bool {
    let Some(claimed) = claim.get(&validator.key) else { return false };
    claimed.exceeds(validator.ledger)
}

/// Returns the highest epoch and slot that this node could have signed before `until`, a time on the local clock. To allow for clock error,
/// the result errs on the high side.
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
