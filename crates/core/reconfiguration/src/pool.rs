//! The changes that operators have suggested for one cluster lock. This module also has the rules for approving and applying a change.

mod actions;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::{Lock, NodeKey, NodePublicKey};
use eth::{Epoch, SignatureBytes};
use qbft::PeerIndex;

pub use self::actions::Action;
use self::actions::should_combine;
use crate::content::Content;
use crate::entry::{Entry, State};
use crate::in_effect::InEffect;
use crate::limits::{AFTER_EXPIRY_S, CLOCK_TOLERANCE_S, LIFETIME_S, PER_AUTHOR};
use crate::message::{Body, Id, Kind, SignedMessage, Suggestion};
use crate::rejection::Rejection;
use crate::replacement::{ReplacementProofs, reports_needed};

/// The cluster changes that operators have suggested under one cluster lock, with the operators' signed messages about them. All times are
/// Unix seconds.
///
/// A method that signs a message also adds it to the pool. The caller must write that message to disk before sending it to any peer.
///
/// The messages about a change must be added in this order:
///
/// 1. The message that suggests the change.
/// 2. The operators' approvals.
/// 3. The partial signatures that carry it out.
///
/// To rebuild the pool after a restart, sort the stored messages by [`Kind`], which gives this order, and add them to a new pool.
#[derive(Clone)]
pub struct SuggestionPool {
    lock: Arc<Lock>,
    nodes: Vec<NodePublicKey>,
    key: NodeKey,
    me: PeerIndex,
    entries: BTreeMap<Id, Entry>,
    ceremony: Option<Id>,
    /// The IDs of the suggested cluster changes that the operators abandoned before they took effect.
    ///
    /// Such a change counts as failed, even if other nodes report that it produced a new cluster lock. An honest node may have sent such a
    /// report just before the change was abandoned. Faulty nodes could add their own reports, and make the change look complete.
    void: BTreeSet<Id>,
}

impl SuggestionPool {
    /// Creates an empty pool of suggested cluster changes, for the node whose identity key is `key`.
    ///
    /// # Errors
    /// The key does not belong to any operator in the cluster lock.
    pub fn new(lock: Arc<Lock>, key: NodeKey) -> Result<SuggestionPool, cluster::Error> {
        let nodes = lock.operators()?.into_iter().map(|operator| operator.public_key).collect();
        let me = PeerIndex(lock.share_index(&key.public_key())?.number() - 1);
        Ok(SuggestionPool {
            lock,
            nodes,
            key,
            me,
            entries: BTreeMap::new(),
            ceremony: None,
            void: BTreeSet::new(),
        })
    }

    /// Creates an empty pool of suggested changes for a node that is about to join the cluster. That node is not an operator yet, so it
    /// only receives messages.
    ///
    /// # Errors
    /// The lock has an invalid ENR.
    pub fn of_newcomer(lock: Arc<Lock>, key: NodeKey) -> Result<SuggestionPool, cluster::Error> {
        let nodes = lock.operators()?.into_iter().map(|operator| operator.public_key).collect();
        Ok(SuggestionPool {
            lock,
            nodes,
            key,
            me: PeerIndex(u8::MAX),
            entries: BTreeMap::new(),
            ceremony: None,
            void: BTreeSet::new(),
        })
    }

    pub fn lock(&self) -> &Arc<Lock> {
        &self.lock
    }

    pub fn me(&self) -> PeerIndex {
        self.me
    }

    /// Returns all suggestions, the oldest first.
    pub fn entries(&self) -> Vec<&Entry> {
        let mut entries: Vec<&Entry> = self.entries.values().collect();
        entries.sort_by_key(|entry| entry.suggestion.created);
        entries
    }

    /// Returns the messages in which operators report that a cluster change has produced a new cluster lock (`Kind::Changed`). The messages
    /// are grouped by change, and the change with the most reports comes last.
    ///
    /// The order matters to [`ReplacementProofs`]. If one operator has reported two changes of the same kind, it keeps only the report that
    /// comes later in the list. This order favours the change that is most likely to have enough reports for a proof.
    pub fn reports(&self) -> Vec<SignedMessage> {
        let mut entries = self.entries();
        entries.sort_by_key(|entry| entry.said(Kind::Changed).len());
        entries
            .into_iter()
            .flat_map(Entry::messages)
            .filter(|message| message.kind() == Kind::Changed)
            .cloned()
            .collect()
    }

    /// Returns the suggested cluster changes whose key ceremony has produced new key shares, whether or not those are in use yet.
    pub fn suggestions_with_new_shares(&self) -> impl Iterator<Item = &SignedMessage> {
        // Only a change that made new key shares has a `last_epoch`: the last epoch in which the old shares may sign.
        let with_new_shares = self.entries.values().filter(|entry| entry.last_epoch().is_some());
        with_new_shares.flat_map(Entry::messages).filter(|message| message.kind() == Kind::Suggestion)
    }

    /// Returns the suggested cluster change with this ID, together with the operators' signed messages about it, such as approvals.
    pub fn entry(&self, id: Id) -> Option<&Entry> {
        self.entries.get(&id)
    }

    /// Whether this node has begun the key ceremony for the cluster change in `entry`. Stays true until the node gives up the ceremony, or
    /// switches to the resulting cluster lock.
    pub fn is_in_ceremony_of(&self, entry: &Entry) -> bool {
        self.ceremony == Some(entry.id)
    }

    /// Returns the latest suggested cluster change that is equivalent to `content`, if this operator suggested or approved it and it has
    /// not failed.
    ///
    /// This lets a rerun of an interrupted command resume the existing change. A duplicate would conflict with it, or split the approvals.
    pub fn repeated_by(&self, content: &Content, now: u64) -> Option<&Entry> {
        let is_repeated = |entry: &&Entry| {
            let is_backed = entry.author == self.me || entry.approved().contains(&self.me);
            is_backed && entry.content().is_equivalent_to(content) && self.still_stands(entry, now)
        };
        self.entries().into_iter().rfind(is_repeated)
    }

    /// Whether an operator who suggests the cluster change in `entry` a second time should be pointed to `entry`, instead of creating a new
    /// suggestion.
    ///
    /// True for a pending change that this operator has not declined, and for a completed change that produced a new cluster lock. Other
    /// completed changes, such as a fee change, may have been undone since.
    ///
    /// Once this node has sent its partial signatures, the operator can no longer decline a stuck change to start over. So a pending change
    /// then also gives false in these cases:
    ///
    /// - Any operator has declined the change or reported a failure.
    /// - The change is an exit. The operator may have discarded the signed exit with `phalanx exit drop`, and need to sign it again.
    fn still_stands(&self, entry: &Entry, now: u64) -> bool {
        match entry.state(now) {
            // After this node has released its signatures, the operator cannot retract the suggestion. So a new one has to be possible
            // if an operator has dropped out, or if this operator has dropped the exit since.
            State::Open | State::Agreed if entry.has(Kind::Signatures, self.me) => {
                entry.against().is_empty() && !entry.content().publishes_exits()
            }
            State::Open | State::Agreed => !entry.against().contains(&self.me),
            // A later change may have undone a change that keeps the lock.
            State::Done => entry.content().changes_lock(),
            _ => false,
        }
    }

    /// Whether this node's operator still has to approve or decline the suggested cluster change in `entry`.
    pub fn waits_for_me(&self, entry: &Entry, now: u64) -> bool {
        let accepts_responses = matches!(entry.state(now), State::Open | State::Agreed);
        let is_requested = entry.needed.operators.contains(&self.me);
        let has_refused = entry.against().contains(&self.me);
        // An approval counts only if the operator gave it on this machine. The signed approval does not prove that, because a restored node
        // can get it back from a peer. So also require `has_consent`, the record on the local disk.
        let has_approved_here = entry.has_consent && entry.has(Kind::Approval, self.me);
        let has_responded = has_refused || has_approved_here;
        accepts_responses && is_requested && !has_responded
    }

    /// Verifies a message from a peer or from disk, and adds it to the pool. Returns whether the message is new.
    ///
    /// # Errors
    /// The message is invalid, exceeds a limit, or is about a suggestion that this node does not have.
    pub fn take(&mut self, message: SignedMessage, now: u64) -> Result<bool, Rejection> {
        let id = message.id();
        let kind = message.kind();
        let operator = PeerIndex(message.operator);
        if self.entries.get(&id).is_some_and(|entry| entry.has(kind, operator)) {
            return Ok(false);
        }
        if !self.is_authentic(&message) {
            return Err(Rejection::Forged);
        }
        if let Body::Suggestion(suggestion) = &message.body {
            let entry = self.new_entry(id, operator, suggestion, now)?;
            self.entries.insert(id, entry);
        }
        let entry = self.entries.get_mut(&id).ok_or(Rejection::Unknown)?;
        check_message_allowed(entry, operator, &message.body)?;
        entry.messages.insert((kind, operator), message);
        Ok(true)
    }

    /// Whether `message` names the same cluster lock as this pool, and is signed by the node of the operator that it claims to be from.
    pub fn is_authentic(&self, message: &SignedMessage) -> bool {
        let node = self.nodes.get(usize::from(message.operator));
        message.lock == self.lock.lock_hash && node.is_some_and(|node| message.is_signed_by(node))
    }

    /// Signs a message that suggests the cluster change `content` to the other operators, and adds it to the pool. The suggestion expires
    /// after `lifetime_s` seconds. Making it does not count as this operator's approval.
    ///
    /// # Errors
    /// The change is impossible, or exceeds a limit.
    pub fn suggest(
        &mut self,
        content: Content,
        now: u64,
        lifetime_s: u64,
    ) -> Result<SignedMessage, Rejection> {
        let expires = now.saturating_add(lifetime_s);
        self.sign_and_add(Body::Suggestion(Suggestion { created: now, expires, content }), now)
    }

    /// Checks that this node's operator may now approve the suggested cluster change `id`.
    ///
    /// # Errors
    /// The change is unknown or no longer pending, or this operator is not among those entitled to approve it. Also fails if the operator
    /// has declined it, or has already approved a conflicting change.
    pub fn check_approval(&self, id: Id, now: u64) -> Result<(), Rejection> {
        let entry = self.entries.get(&id).ok_or(Rejection::Unknown)?;
        if !entry.needed.operators.contains(&self.me) {
            return Err(Rejection::NotRequired);
        }
        if !matches!(entry.state(now), State::Open | State::Agreed) || entry.against().contains(&self.me) {
            return Err(Rejection::Closed);
        }
        self.check_conflicts(entry.content(), Some(id), now)
    }

    /// Checks that the cluster change `content` does not conflict with an unfinished change that this node's operator has approved, or that
    /// this node is carrying out. Ignores the change with the ID `except`.
    ///
    /// # Errors
    /// [`Rejection::Conflict`], with the ID of the conflicting change.
    pub fn check_conflicts(&self, content: &Content, except: Option<Id>, now: u64) -> Result<(), Rejection> {
        // An exit is always allowed, because it may be the only way out of a change that has gone wrong.
        if content.publishes_exits() {
            return Ok(());
        }
        for other in self.entries.values() {
            if Some(other.id) != except
                && self.is_committed_to(other, content, now)
                && other.content().conflicts_with(content)
            {
                return Err(Rejection::Conflict(other.id.to_string()));
            }
        }
        Ok(())
    }

    /// Whether this node is still busy with the cluster change in `entry`, so that a conflicting `proposed` change has to wait. True in
    /// each of these cases:
    ///
    /// - This node is in the key ceremony for `entry`.
    /// - This operator has approved `entry`, which is still pending, and this node has yet to send its partial signatures on what the
    ///   change needs signed, such as exits or registrations.
    /// - `entry` has produced a new cluster lock, and this node has not switched to it yet.
    fn is_committed_to(&self, entry: &Entry, proposed: &Content, now: u64) -> bool {
        let state = entry.state(now);
        let is_our_current_ceremony = self.ceremony == Some(entry.id);
        if is_our_current_ceremony {
            // A change of the lock needs a ceremony of its own, but a node takes part in only one ceremony at a time.
            if proposed.changes_lock() {
                return true;
            }
            // A change that keeps the lock waits while our ceremony runs (`Agreed`), and after the ceremony has succeeded (`Done`).
            return matches!(state, State::Agreed | State::Done);
        }
        match state {
            // Our approval blocks other changes only until we have sent our signatures. Otherwise a peer that never signs could block
            // conflicting changes forever.
            State::Open | State::Agreed => {
                entry.approved().contains(&self.me) && !entry.has(Kind::Signatures, self.me)
            }
            // A finished ceremony has written a new cluster lock. Further changes must wait until the node has switched to that lock.
            State::Done => entry.content().changes_lock(),
            _ => false,
        }
    }

    /// Signs an approval of the suggested cluster change `id`. Call this only after the operator has approved on this machine.
    ///
    /// # Errors
    /// As [`SuggestionPool::check_approval`].
    pub fn approve(&mut self, id: Id, now: u64) -> Result<SignedMessage, Rejection> {
        self.check_approval(id, now)?;
        self.note_consent(id);
        self.sign_and_add(Body::Approval(id), now)
    }

    /// Records that the operator approved the suggested cluster change `id` on this machine, as shown by a consent file on disk. Only then
    /// will the node use its key shares for that change.
    ///
    /// A signed approval message cannot replace the file, because nothing that arrives from a peer may unlock the key shares. So after a
    /// restore from backup, the operator has to approve again.
    pub fn note_consent(&mut self, id: Id) {
        self.entries.entry(id).and_modify(|entry| entry.has_consent = true);
    }

    /// Forgets that the operator approved the cluster change `id` on this machine, undoing [`SuggestionPool::note_consent`]. Call this once
    /// the change is no longer pending, after deleting the file that records the approval.
    pub fn drop_consent(&mut self, id: Id) {
        self.entries.entry(id).and_modify(|entry| entry.has_consent = false);
    }

    /// Signs a message in which this node's operator declines the suggested cluster change `id`. If this operator suggested the change,
    /// declining withdraws it.
    ///
    /// # Errors
    ///
    /// - [`Rejection::TooLate`]: the change is done, or this node has already sent its partial signatures or reported the change as
    ///   completed.
    /// - [`Rejection::Closed`]: the change has ended in another way.
    /// - [`Rejection::Unknown`]: no change has this ID.
    /// - [`Rejection::NotRequired`]: this operator has no say in the change.
    pub fn decline(&mut self, id: Id, now: u64) -> Result<SignedMessage, Rejection> {
        let entry = self.entries.get(&id).ok_or(Rejection::Unknown)?;
        let has_acted = entry.has(Kind::Signatures, self.me) || entry.has(Kind::Changed, self.me);
        let state = entry.state(now);
        if has_acted || state == State::Done {
            return Err(Rejection::TooLate);
        }
        if !matches!(state, State::Open | State::Agreed) {
            return Err(Rejection::Closed);
        }
        self.sign_and_add(Body::Decline(id), now)
    }

    /// Signs a message reporting that this node failed to apply the suggested cluster change `id`.
    ///
    /// # Errors
    ///
    /// No change has this ID, or this operator is not among those who may approve it.
    pub fn fail(&mut self, id: Id, now: u64) -> Result<SignedMessage, Rejection> {
        self.sign_and_add(Body::Failure(id), now)
    }

    /// Builds and signs the message that gives the peers this node's partial signatures for an agreed fee change or exit. `id` identifies
    /// that change.
    ///
    /// # Errors
    /// - [`Rejection::Closed`]: the change is not in the state [`State::Agreed`], or this node's operator has not approved it on this
    ///   machine.
    /// - [`Rejection::Misplaced`]: the number of signatures does not match the validators that the change affects.
    pub fn release(
        &mut self,
        id: Id,
        signatures: Vec<SignatureBytes>,
        now: u64,
    ) -> Result<SignedMessage, Rejection> {
        if !self.entries.get(&id).is_some_and(|entry| self.may_act(entry, now)) {
            return Err(Rejection::Closed);
        }
        self.sign_and_add(Body::Signatures { id, signatures }, now)
    }

    /// Records that the key ceremony for the cluster change `id` has given this node a new cluster lock. Marks the change as finished, and
    /// returns a signed report to send to the peers.
    ///
    /// If the change replaces the key shares, `last_epoch` is the last epoch in which the old ones may sign.
    ///
    /// # Errors
    ///
    /// No change has this ID, or the change has too few approvals. Also fails for a change without a key ceremony, such as a fee change,
    /// because there is no new lock to report.
    pub fn report_change(
        &mut self,
        id: Id,
        last_epoch: Option<Epoch>,
        now: u64,
    ) -> Result<SignedMessage, Rejection> {
        self.finish(id);
        self.sign_and_add(Body::Changed { id, last_epoch }, now)
    }

    /// Records that this node has finished applying the cluster change `id`, such as a new fee recipient or an exit.
    pub fn finish(&mut self, id: Id) {
        self.entries.entry(id).and_modify(|entry| entry.is_finished = true);
    }

    /// Returns the pending cluster changes that have been superseded, for example by a newer fee change or a new cluster lock. Pass each to
    /// [`SuggestionPool::note_overtaken`].
    ///
    /// `in_effect` returns the current registrations, builder list and exiting validators to compare with. It is called only if a change is
    /// pending.
    pub fn overtaken(&self, in_effect: impl FnOnce() -> InEffect, now: u64) -> Vec<Id> {
        let in_effect = LazyCell::new(in_effect);
        let has_new_lock = self.has_new_lock(now);

        let mut overtaken = Vec::new();
        for entry in self.entries.values() {
            let state = entry.state(now);
            let is_under_way = matches!(state, State::Open | State::Agreed) || should_combine(entry, now);
            if !is_under_way || self.is_in_ceremony_of(entry) {
                continue;
            }

            let is_overtaken = if entry.content().publishes_exits() {
                // Complete exits are probably the reason why the validators leave. A new lock does not stop an exit.
                !should_combine(entry, now) && in_effect.overtakes(entry.content(), &self.lock)
            } else if has_new_lock && state == State::Open && !should_combine(entry, now) {
                // Nobody can approve it any more.
                true
            } else {
                in_effect.overtakes(entry.content(), &self.lock)
            };
            if is_overtaken {
                overtaken.push(entry.id);
            }
        }
        overtaken
    }

    /// Closes the suggested cluster change `id` because it has been superseded, for example by a newer fee change or a new cluster lock.
    pub fn note_overtaken(&mut self, id: Id) {
        self.entries.entry(id).and_modify(|entry| entry.is_overtaken = true);
    }

    /// Whether any of the suggested cluster changes has completed its key ceremony, so that a new cluster lock supersedes `self.lock`.
    /// `now` is in Unix seconds.
    fn has_new_lock(&self, now: u64) -> bool {
        self.entries.values().any(|entry| entry.content().changes_lock() && entry.state(now) == State::Done)
    }

    /// Records that this node has started the key ceremony for the suggested cluster change `id`, or with `None`, that it is in no
    /// ceremony. The ID stays set until the ceremony fails or the node uses the new cluster lock.
    ///
    /// After a restart, call this before adding the messages saved on disk. The change may have expired in the meantime, and the pool could
    /// otherwise reject it for that reason.
    pub fn set_ceremony(&mut self, id: Option<Id>) {
        self.ceremony = id;
    }

    /// Tells the pool which suggested cluster changes the operators have [abandoned](ReplacementProofs::mark_abandoned), so that they count
    /// as failed. `proofs` is used only for its list of these changes.
    ///
    /// Changes that are already in the pool are not updated. So at startup, call this before loading the messages saved on disk.
    pub fn set_void(&mut self, proofs: &ReplacementProofs) {
        self.void = proofs.void_changes().clone();
    }

    /// Removes the suggested cluster changes that expired at least a day ago (`AFTER_EXPIRY_S`), and returns their IDs. A change is kept if
    /// its key ceremony is running, or if it has produced new key shares.
    pub fn sweep(&mut self, now: u64) -> Vec<Id> {
        let is_over = |id: &Id, entry: &mut Entry| {
            let has_made_new_shares = entry.last_epoch().is_some();
            is_past_retention(&entry.suggestion, now) && self.ceremony != Some(*id) && !has_made_new_shares
        };
        self.entries.extract_if(.., is_over).map(|(id, _)| id).collect()
    }

    /// Whether this node may carry out the suggested cluster change, by releasing its partial signatures or starting a key ceremony.
    ///
    /// The change must currently have enough approvals, including one from this node's operator. The operator must have given that approval
    /// on this machine. An approval that a restored node got back from a peer is not enough.
    fn may_act(&self, entry: &Entry, now: u64) -> bool {
        entry.state(now) == State::Agreed && entry.has_consent && entry.approved().contains(&self.me)
    }

    /// Signs a message about a suggested cluster change on behalf of this node's operator, and stores it as if it had been received.
    /// Returns the signed message.
    fn sign_and_add(&mut self, body: Body, now: u64) -> Result<SignedMessage, Rejection> {
        let message = SignedMessage::sign(self.lock.lock_hash, self.me, body, &self.key);
        let _was_newly_added = self.take(message.clone(), now)?;
        Ok(message)
    }

    /// Validates a newly suggested cluster change, and returns an entry for it. Checks its creation and expiry times, its author's quota
    /// and its content.
    fn new_entry(
        &self,
        id: Id,
        author: PeerIndex,
        suggestion: &Suggestion,
        now: u64,
    ) -> Result<Entry, Rejection> {
        let Suggestion { created, expires, content } = suggestion;
        let is_dated_ahead = *created > now.saturating_add(CLOCK_TOLERANCE_S);
        let has_valid_lifetime =
            expires.checked_sub(*created).is_some_and(|lifetime| (1..=LIFETIME_S).contains(&lifetime));
        let is_timely = !is_dated_ahead && has_valid_lifetime && !is_past_retention(suggestion, now);
        // If this node has already begun the suggestion's ceremony, it must be able to load the suggestion again after a restart. In that
        // case, enforce neither the times nor the quota.
        if self.ceremony != Some(id) {
            if !is_timely {
                return Err(Rejection::Time);
            }
            if self.entries.values().filter(|entry| entry.author == author).count() >= PER_AUTHOR {
                return Err(Rejection::TooMany);
            }
        }
        Ok(Entry {
            id,
            author,
            needed: content.check(&self.lock, *created)?,
            suggestion: suggestion.clone(),
            messages: BTreeMap::new(),
            reports_needed: reports_needed(self.nodes.len()),
            has_consent: false,
            is_finished: false,
            is_overtaken: false,
            is_void: self.void.contains(&id),
        })
    }
}

/// Whether the suggestion has been expired for longer than the retention period.
fn is_past_retention(suggestion: &Suggestion, now: u64) -> bool {
    now >= suggestion.expires.saturating_add(AFTER_EXPIRY_S)
}

/// Checks that `operator` may send the message `body` about the suggested cluster change in `entry`.
///
/// Partial signatures (`Signatures`) and reports of completion (`Changed`) are rejected until enough operators have approved the change,
/// because an honest node never sends them earlier. This also keeps a peer from making this node store large messages for unapproved
/// changes.
fn check_message_allowed(entry: &Entry, operator: PeerIndex, body: &Body) -> Result<(), Rejection> {
    // An author does not have to be a required approver to suggest or withdraw their own change.
    let is_author_suggesting_or_withdrawing =
        operator == entry.author && matches!(body, Body::Suggestion(_) | Body::Decline(_));
    let may_speak = is_author_suggesting_or_withdrawing || entry.needed.operators.contains(&operator);
    if !may_speak {
        return Err(Rejection::NotRequired);
    }
    let content = entry.content();
    let is_expected = match body {
        Body::Signatures { signatures, .. } => {
            !content.changes_lock()
                && entry.has_reached_enough_approvals()
                && content.allows_signature_count(signatures.len())
        }
        Body::Changed { .. } => content.changes_lock() && entry.has_reached_enough_approvals(),
        _ => true,
    };
    if is_expected { Ok(()) } else { Err(Rejection::Misplaced) }
}
