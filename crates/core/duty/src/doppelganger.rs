//! Doppelganger protection: checks that no other client is still attesting with keys that were split for the cluster.
//!
//! This node's slashing protection database cannot see such a client. So the node signs for a validator only after that validator has been
//! active, but has not attested, for several consecutive epochs.
//!
//! A validator also passes when f + 1 peers sign for it, where f is the number of faulty nodes tolerated. One of them is honest, so it has
//! passed or disabled its own check. The cluster's own attestations then appear on chain, so this node would otherwise wait forever.
//! A validator that this node has seen waiting for its activation needs a threshold of peers, because an operator may have joined
//! meanwhile, and a joining node runs no check.
//!
//! A validator whose attestation is verified during the check is *barred*. It never passes for being quiet, because its other client may
//! just have an outage. The operator releases it after stopping that client.
//!
//! # After a restore from backup
//!
//! A restored node signs for no validator at first, because its key shares may be outdated. If the cluster has replaced them since the
//! backup, the node does not know that it must stop signing with them.
//!
//! Here f + 1 signing peers are not enough, because honest peers may have the same outdated shares. The node needs verified signatures from
//! a threshold of peers. That many can already sign without it, so joining them adds no risk.
//!
//! A peer that is about to switch to new shares does not count towards that threshold. It will stop using the old shares, whereas this node
//! would carry on.
//!
//! A quiet chain ends the wait only while the shares are confirmed as current. The nodes with newer shares may just be offline, and if old
//! and new shares both sign, the validator can get slashed.
//!
//! If all operators restore backups from before a removal of validators, only the chain shows the removal: some validators keep attesting
//! while the others are silent. The former are barred.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use cluster::GroupKey;
use eth::{Epoch, Slot};
use qbft::{PeerIndex, Time};
use slashing::Rejection;

use crate::window::Window;
use crate::{DutyKind, Reason};

/// After a restore, a validator is barred only after it has attested in so many epochs in a row. One is too few: a cluster that fails in the middle of an
/// epoch also leaves some validators silent.
const BARRING_EPOCHS: u64 = 2;

/// Whether a beacon node may take messages of this kind as a sign that the validator is live. The Beacon API allows that for any message,
/// and Lighthouse and Lodestar do so for aggregates.
///
/// These messages are not slashable, but they are still held back during the doppelganger check. The check waits until the validators
/// appear inactive, and the cluster's own messages could make them appear live forever.
pub(crate) fn is_sign_of_life(kind: DutyKind) -> bool {
    use DutyKind::{Aggregator, PayloadAttestation, SyncContribution, SyncMessage};
    matches!(kind, Aggregator | SyncMessage | SyncContribution | PayloadAttestation)
}

#[derive(Debug)]
pub struct DoppelgangerCheck {
    /// How many consecutive quiet epochs a validator needs.
    needed_epochs: u64,
    next: Epoch,
    /// The first epoch whose attestations can bar a validator. Earlier ones may be from a client that was stopped in time.
    bars_from: Epoch,
    /// The slot of the latest bar, or else of the start.
    barred_in: Slot,
    /// Set while the liveness request for that epoch is in flight. Says whether the block search has covered the epoch.
    requested: Option<bool>,
    /// The validators that have not passed yet.
    unchecked: BTreeMap<GroupKey, Unchecked>,
    /// The validators that the block search has found since the last assessment.
    found: BTreeSet<GroupKey>,
    restore: Option<RestoreWait>,
    has_signing_peers: bool,
    trusts_inactive: bool,
}

#[derive(Debug, Default)]
struct Unchecked {
    /// The first epoch of the current run of quiet epochs.
    quiet_from: Epoch,
    is_found: bool,
    /// Whether a block seems to have its attestation for `bars_from` or later.
    is_suspect: bool,
    /// Whether the validator was still awaiting activation at the last assessment.
    is_inactive: bool,
    /// Whether a peer may sign for it without having checked it: it has been without duties since the start, or was barred.
    needs_threshold: bool,
    is_barred: bool,
    signing_peers: BTreeSet<PeerIndex>,
}

impl Unchecked {
    fn since(quiet_from: Epoch) -> Unchecked {
        Unchecked { quiet_from, ..Unchecked::default() }
    }
}

#[derive(Debug)]
struct RestoreWait {
    /// The first full epoch of the wait. Earlier attestations may be the cluster's own, from before it lost its disks.
    since: Epoch,
    quiet_from: Epoch,
    /// For each peer, the latest epoch in which it sent a partial attestation signature that is valid under this node's cluster lock.
    verified: BTreeMap<PeerIndex, Epoch>,
    /// The peers that may be about to switch to new key shares.
    doubted: BTreeSet<PeerIndex>,
    are_shares_confirmed: bool,
    /// The first epoch of the current run of searched epochs in which every operator ran this node's lock.
    confirmed_from: Epoch,
    /// The validators that have attested since the wait began, each with its latest run of consecutive epochs.
    attested: BTreeMap<GroupKey, RangeInclusive<Epoch>>,
}

impl RestoreWait {
    fn note_attested(&mut self, key: GroupKey, epoch: Epoch) {
        if epoch < self.since {
            return;
        }

        let run = self.attested.entry(key).or_insert(epoch..=epoch);
        let (first, last) = (*run.start(), *run.end());

        if epoch > after(last) {
            *run = epoch..=epoch;
        } else if after(epoch) >= first {
            *run = first.min(epoch)..=last.max(epoch);
        }
    }

    /// Whether one validator has attested in all these epochs, while another that was on duty has never been seen.
    fn shows_removal(
        &self,
        epochs: RangeInclusive<Epoch>,
        mut on_duty: impl Iterator<Item = GroupKey>,
    ) -> bool {
        let is_steady =
            |run: &RangeInclusive<Epoch>| run.contains(epochs.start()) && run.contains(epochs.end());

        self.confirmed_from <= *epochs.start()
            && self.attested.values().any(is_steady)
            && on_duty.any(|key| !self.attested.contains_key(&key))
    }
}

/// What a synced beacon node reports about the cluster's validators in one epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Liveness {
    /// The validators that the liveness API shows as live. Unlike blocks, that API includes gossip. Empty if no beacon node serves it.
    pub live: BTreeSet<GroupKey>,
    /// The validators that had not been activated yet, so that no client could have attested for them.
    pub inactive: BTreeSet<GroupKey>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DoppelgangerEnd {
    /// The validators have not attested for the required number of consecutive epochs.
    Quiet,
    /// Enough peers are already signing: f + 1, or a threshold after a restore from backup.
    PeersSign,
}

impl DoppelgangerCheck {
    /// Starts a check of these validators, or returns `None` if `epochs` is zero. Only full epochs after `now` count.
    pub(crate) fn begin(
        epochs: u64,
        validators: impl IntoIterator<Item = GroupKey>,
        now: Time,
        window: &Window,
    ) -> Option<DoppelgangerCheck> {
        if epochs == 0 {
            return None;
        }

        let next = after(window.spec().epoch_of(window.slot_at(now)));
        Some(DoppelgangerCheck {
            needed_epochs: epochs,
            next,
            bars_from: next,
            barred_in: window.slot_at(now),
            requested: None,
            unchecked: validators.into_iter().map(|key| (key, Unchecked::since(next))).collect(),
            found: BTreeSet::new(),
            restore: None,
            has_signing_peers: false,
            trusts_inactive: false,
        })
    }

    /// If a ceremony has made all keys, a validator that is not active yet counts as quiet, because no other client can be waiting for its
    /// activation.
    pub(crate) fn wait_after_restore(&mut self, has_ceremony_keys: bool) {
        self.trusts_inactive = has_ceremony_keys;
        self.restore = Some(RestoreWait {
            since: self.next,
            quiet_from: self.next,
            verified: BTreeMap::new(),
            doubted: BTreeSet::new(),
            are_shares_confirmed: false,
            confirmed_from: self.next,
            attested: BTreeMap::new(),
        });
    }

    /// Sets whether all peers, or the operator, confirm that the restored key shares are current.
    pub fn confirm_shares(&mut self, are_confirmed: bool) {
        if let Some(restore) = &mut self.restore {
            restore.are_shares_confirmed = are_confirmed;
        }
    }

    /// Lets all validators pass that are not in `unchecked`.
    pub(crate) fn limit_to(&mut self, unchecked: &BTreeSet<GroupKey>) {
        self.unchecked.retain(|key, _| unchecked.contains(key));
    }

    /// Keeps the unchecked validators among `barred` from passing for being quiet.
    pub(crate) fn bar(&mut self, barred: &BTreeSet<GroupKey>) {
        for (_, validator) in self.unchecked.iter_mut().filter(|(key, _)| barred.contains(key)) {
            (validator.is_barred, validator.is_found) = (true, true);
        }
    }

    /// Whether an attestation of this validator for `epoch` would bar it, once verified. The wait after a restore has its own rule, because
    /// the attestations are usually the cluster's.
    fn would_bar(&self, key: &GroupKey, epoch: Epoch) -> bool {
        !self.is_restored()
            && epoch >= self.bars_from
            && self.unchecked.get(key).is_some_and(|validator| !validator.is_barred)
    }

    /// Marks the validator as suspect if its attestation for `epoch` would bar it, and cannot be the cluster's own. Returns whether it did.
    /// `unseen` is the number of peers that may have signed without this node's knowledge.
    pub(crate) fn suspect(&mut self, key: &GroupKey, epoch: Epoch, unseen: usize, threshold: usize) -> bool {
        let would_bar = self.would_bar(key, epoch);
        let Some(validator) = self.unchecked.get_mut(key) else { return false };

        let is_foreign = would_bar && validator.signing_peers.len() + unseen < threshold;
        validator.is_suspect |= is_foreign;
        is_foreign
    }

    /// Bars all validators that seem to have attested, now that one such attestation of `key` is verified. Its signer probably has the
    /// other keys too, and verifying each could take longer than its next outage. Returns whether anything has changed.
    pub(crate) fn bar_suspects(&mut self, key: &GroupKey, epoch: Epoch, now: Slot) -> bool {
        if !self.would_bar(key, epoch) {
            return false;
        }

        let suspects = self.unchecked.iter().filter(|(_, validator)| validator.is_suspect);
        self.bar(&suspects.map(|(key, _)| *key).collect());
        self.barred_in = now;
        true
    }

    /// Lets the barred validators pass for being quiet after the epoch `now`, unless one was barred after the operator's release in
    /// `released_in`. Returns whether anything has changed.
    pub(crate) fn release(&mut self, released_in: Slot, now: Epoch) -> bool {
        if released_in < self.barred_in || self.barred().next().is_none() {
            return false;
        }

        self.bars_from = after(now);
        for validator in self.unchecked.values_mut() {
            validator.is_suspect = false;
            if validator.is_barred {
                *validator = Unchecked { needs_threshold: true, ..Unchecked::since(self.bars_from) };
            }
        }
        true
    }

    /// Returns the validators that another client has used, and that never pass for being quiet.
    pub fn barred(&self) -> impl Iterator<Item = GroupKey> {
        self.unchecked.iter().filter(|(_, validator)| validator.is_barred).map(|(key, _)| *key)
    }

    pub(crate) fn needed_epochs(&self) -> u64 {
        self.needed_epochs
    }

    /// Whether the node may sign for all validators.
    pub fn is_over(&self) -> bool {
        self.unchecked.is_empty() && self.restore.is_none()
    }

    /// Whether the wait of a restored node holds back all validators.
    pub fn is_restored(&self) -> bool {
        self.restore.is_some()
    }

    /// Whether the node must not sign for this validator yet.
    pub fn holds(&self, key: &GroupKey) -> bool {
        self.is_restored() || self.unchecked.contains_key(key)
    }

    /// Returns the validators that have not passed, including the barred ones.
    pub fn unchecked(&self) -> impl ExactSizeIterator<Item = GroupKey> {
        self.unchecked.keys().copied()
    }

    /// Whether the peers' signatures are likely to end the wait in time for a duty: after a restore, or once they have signed for some
    /// validator. Otherwise the check lasts for whole epochs.
    pub(crate) fn may_end_soon(&self) -> bool {
        self.is_restored() || self.has_signing_peers
    }

    /// Whether every remaining validator was still awaiting activation at the last assessment.
    pub(crate) fn awaits_activation(&self) -> bool {
        !self.is_restored() && self.unchecked.values().all(|validator| validator.is_inactive)
    }

    /// Returns the epoch to assess next, if it is over. An epoch's last attestations are included in the first slot of the next epoch, so
    /// that slot must be over too.
    pub fn due(&self, now: Time, window: &Window) -> Option<Epoch> {
        let following = window.spec().first_slot(after(self.next));
        let is_due = now >= window.slot_start(Slot(following.0.saturating_add(1)));
        (is_due && self.requested.is_none()).then_some(self.next)
    }

    /// Records that the liveness of the due epoch has been requested. The epoch can count as quiet only if `is_searched`.
    pub fn note_request(&mut self, is_searched: bool) {
        self.requested = Some(is_searched);
    }

    /// Whether the liveness of this epoch has been requested and not reported yet.
    pub(crate) fn awaits(&self, epoch: Epoch) -> bool {
        self.requested.is_some() && epoch == self.next
    }

    /// Records which validators have attester duties in some epoch.
    pub(crate) fn note_attesters(&mut self, attesters: &BTreeSet<&GroupKey>) {
        for (key, validator) in &mut self.unchecked {
            validator.needs_threshold |= !self.trusts_inactive && !attesters.contains(key);
        }
    }

    /// From Izar on, call this before [`DoppelgangerCheck::assess`]. A validator's silence counts only in an epoch in which it has had to attest.
    pub(crate) fn skip_resting(&mut self, attesters: &BTreeSet<GroupKey>) {
        let resting = self
            .unchecked
            .iter_mut()
            .filter(|(key, _)| !attesters.contains(key))
            .map(|(_, validator)| &mut validator.quiet_from);
        let restore =
            self.restore.as_mut().filter(|_| attesters.is_empty()).map(|restore| &mut restore.quiet_from);

        for quiet_from in resting.chain(restore).filter(|quiet_from| **quiet_from <= self.next) {
            *quiet_from = after(*quiet_from);
        }
    }

    /// Records that a block includes this validator's attestation for `epoch`.
    pub fn note_on_chain(&mut self, key: GroupKey, epoch: Epoch) {
        if let Some(restore) = &mut self.restore {
            restore.note_attested(key, epoch);
        }

        let validator = self.unchecked.get_mut(&key).map(|validator| &mut validator.quiet_from);
        let restore = self.restore.as_mut().map(|restore| &mut restore.quiet_from);
        for quiet_from in validator.into_iter().chain(restore) {
            // An earlier attestation changes nothing, and may be from a client that was stopped before the check began.
            if epoch >= *quiet_from {
                *quiet_from = after(epoch);
                self.found.insert(key);
            }
        }
    }

    /// Assesses the requested epoch, and lets the validators pass that have been quiet for long enough. An epoch is not quiet if it was not
    /// searched, or if `liveness` is unknown. Returns the waiting validators that were found attesting.
    ///
    /// `on_duty` are the validators that have to attest at present.
    pub fn assess(
        &mut self,
        liveness: Option<&Liveness>,
        on_duty: impl Iterator<Item = GroupKey>,
    ) -> BTreeSet<GroupKey> {
        // With shares in doubt, neither a quiet validator nor a live one proves anything.
        let liveness =
            liveness.filter(|_| self.restore.as_ref().is_none_or(|restore| restore.are_shares_confirmed));
        let is_known = self.requested.take() == Some(true) && liveness.is_some();

        let mut liveness = liveness.cloned().unwrap_or_default();
        if self.trusts_inactive {
            liveness.inactive.clear();
        }
        let Liveness { live, inactive } = &liveness;
        let epoch = self.next;
        self.next = after(epoch);

        let mut found = std::mem::take(&mut self.found);
        found.extend(live);
        found.retain(|key| self.holds(key));

        self.assess_restore(epoch, is_known, &liveness, on_duty);

        let (next, needed_epochs) = (self.next, self.needed_epochs);
        self.unchecked.retain(|key, validator| {
            validator.is_found |= found.contains(key);
            validator.is_inactive = inactive.contains(key);
            if !is_known || validator.is_inactive || live.contains(key) {
                validator.quiet_from = next.max(validator.quiet_from);
            }
            validator.is_barred || next.0 < validator.quiet_from.0.saturating_add(needed_epochs)
        });
        found
    }

    /// Ends the wait of a restored node if the chain is quiet, or shows a removal. No peer vouches for the validators then, so those that
    /// another client may have stay in the check.
    fn assess_restore(
        &mut self,
        epoch: Epoch,
        is_known: bool,
        Liveness { live, inactive }: &Liveness,
        on_duty: impl Iterator<Item = GroupKey>,
    ) {
        let (next, Some(restore)) = (self.next, &mut self.restore) else { return };
        live.iter().for_each(|key| restore.note_attested(*key, epoch));
        if !is_known || !live.is_empty() {
            restore.quiet_from = next.max(restore.quiet_from);
        }
        if !is_known || !restore.doubted.is_empty() {
            restore.confirmed_from = next;
        }

        let is_quiet = next.0 >= restore.quiet_from.0.saturating_add(self.needed_epochs);
        let watched = Epoch(next.0.saturating_sub(self.needed_epochs.max(BARRING_EPOCHS)))..=epoch;
        let barred: BTreeSet<GroupKey> = if is_quiet {
            BTreeSet::new()
        } else if restore.shows_removal(watched, on_duty.filter(|key| !inactive.contains(key))) {
            restore.attested.keys().copied().collect()
        } else {
            return;
        };

        self.restore = None;
        for key in barred.iter().chain(inactive) {
            self.unchecked.entry(*key).or_insert_with(|| Unchecked::since(next));
        }
        self.bar(&barred);
    }

    /// Records that `peer` has sent a partial signature that a node in its own check would have held back. The validator passes once more
    /// than `faults` peers have done so. One that is barred or was queued needs `threshold` peers, which can sign without this node.
    pub fn note_signing_peer(&mut self, peer: PeerIndex, key: &GroupKey, faults: usize, threshold: usize) {
        let Some(validator) = self.unchecked.get_mut(key) else { return };
        validator.signing_peers.insert(peer);

        let needed = if validator.is_barred || validator.needs_threshold { threshold } else { faults + 1 };
        if validator.signing_peers.len() >= needed {
            self.unchecked.remove(key);
            self.has_signing_peers = true;
        }
    }

    /// Records that `peer` sent a partial attestation signature in `epoch` that is valid under this node's cluster lock. A restored node's
    /// wait ends once `threshold` peers that it does not doubt have done so in the same epoch.
    pub fn note_verified_peer(&mut self, peer: PeerIndex, epoch: Epoch, threshold: usize) {
        self.restore.take_if(|restore| {
            restore.verified.insert(peer, epoch);
            let signers = restore.verified.iter().filter(|(_, signed)| **signed == epoch);
            signers.filter(|(peer, _)| !restore.doubted.contains(peer)).count() >= threshold
        });
    }

    /// Sets the peers whose signatures cannot end a restored node's wait. Pass each peer that has scheduled a switch to new key shares, or
    /// has not reported its cluster lock.
    pub fn doubt_peers(&mut self, peers: BTreeSet<PeerIndex>) {
        if let Some(restore) = &mut self.restore {
            restore.doubted = peers;
        }
    }

    /// Returns the `Reason` to report for a duty that the doppelganger check holds back.
    ///
    /// The check has no `Reason` of its own, so it borrows one from slashing protection. That is `LedgerUnwitnessed` ("the slashing DB may
    /// be an outdated copy") after a restore from backup, and `LedgerRefused` otherwise.
    pub(crate) fn reason(&self) -> Reason {
        if self.is_restored() { Reason::LedgerUnwitnessed } else { Reason::LedgerRefused }
    }

    /// Returns why validator `key` may not sign while the doppelganger check runs. That is `SignedElsewhere` if another client was seen
    /// attesting for `key`, and `DoppelgangerCheck` for every other validator.
    pub(crate) fn rejection(&self, key: &GroupKey) -> Rejection {
        let is_found = self.unchecked.get(key).is_some_and(|validator| validator.is_found);
        if is_found { Rejection::SignedElsewhere } else { Rejection::DoppelgangerCheck }
    }
}

fn after(epoch: Epoch) -> Epoch {
    Epoch(epoch.0.saturating_add(1))
}
