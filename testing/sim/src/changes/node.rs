//! An honest node and its operator. It drives its suggestion pool as `node::changes` does, and persists what `store::changes` persists.

use std::collections::BTreeSet;
use std::sync::Arc;

use cluster::{Lock, NodeKey};
use qbft::PeerIndex;
use reconfiguration::{Action, Content, Id, InEffect, Kind, Rejection, SignedMessage, State, SuggestionPool};

use super::checker::Checker;
use super::contents;

/// A deliberate bug in the simulated nodes, to show that the checker detects it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// A restored node takes its own approval, which a peer passes on, for its operator's consent.
    TrustsRelayedApproval,
    /// It acts as soon as its own operator has approved.
    ActsAlone,
    /// The node requests its suggestion pool's due actions with a time that is a day old.
    ActsLate,
    /// It forgets a suggestion when it has the new lock.
    ForgetsNewLock,
    /// It never forgets a suggestion.
    NeverSweeps,
    /// It takes no approvals from peers.
    IgnoresApprovals,
}

#[derive(Default)]
struct Disk {
    messages: Vec<(Id, SignedMessage)>,
    consents: BTreeSet<Id>,
    finished: BTreeSet<Id>,
    overtaken: BTreeSet<Id>,
    /// The suggestion whose ceremony has begun, and whether the node has signed its lock.
    ceremony: Option<(Id, bool)>,
}

pub(super) struct Node {
    pub(super) pool: SuggestionPool,
    pub(super) is_up: bool,
    /// Seconds that its clock is ahead.
    pub(super) skew: i64,
    pub(super) now: u64,
    empty: SuggestionPool,
    disk: Disk,
    flaw: Option<Flaw>,
    forgotten: Option<Id>,
}

impl Node {
    pub(super) fn new(lock: Arc<Lock>, key: NodeKey, flaw: Option<Flaw>) -> Node {
        let empty = SuggestionPool::new(lock, key).expect("it is an operator");
        let pool = empty.clone();
        Node { pool, is_up: true, skew: 0, now: 0, empty, disk: Disk::default(), flaw, forgotten: None }
    }

    fn me(&self) -> PeerIndex {
        self.pool.me()
    }

    pub(super) fn ceremony(&self) -> Option<Id> {
        self.disk.ceremony.map(|(id, _)| id)
    }

    pub(super) fn restart(&mut self) {
        (self.pool, self.is_up) = (self.empty.clone(), true);
        self.pool.set_ceremony(self.ceremony());
        self.disk.messages.sort_by_key(|(_, message)| message.kind());
        self.disk.messages.retain(|(_, message)| self.pool.take(message.clone(), self.now) == Ok(true));
        self.disk.consents.iter().for_each(|id| self.pool.note_consent(*id));
        self.disk.finished.iter().for_each(|id| self.pool.finish(*id));
        self.disk.overtaken.iter().for_each(|id| self.pool.note_overtaken(*id));
    }

    /// Starts on a new machine. A backup has no suggestions.
    pub(super) fn restore(&mut self, checker: &mut Checker) {
        checker.loses_disk(self.me());
        self.disk = Disk::default();
        self.restart();
    }

    /// Processes a peer's response. Returns how many of its signed messages were rejected.
    pub(super) fn receive(&mut self, messages: Vec<SignedMessage>, checker: &mut Checker) -> u64 {
        let mut refused = 0;
        for message in messages {
            let (id, is_approval) = (message.id(), message.kind() == Kind::Approval);
            if self.forgotten == Some(id) || (is_approval && self.flaw == Some(Flaw::IgnoresApprovals)) {
                continue;
            }
            match self.pool.take(message.clone(), self.now) {
                Ok(true) => checker.takes(&self.pool, &message),
                Ok(false) => continue,
                Err(_) => {
                    refused += 1;
                    continue;
                }
            }
            if self.flaw == Some(Flaw::TrustsRelayedApproval)
                && is_approval
                && message.operator == self.me().0
            {
                self.pool.note_consent(id);
            }
            self.disk.messages.push((id, message));
        }
        refused
    }

    fn store(
        &mut self,
        said: Result<SignedMessage, Rejection>,
        checker: &mut Checker,
    ) -> Result<Id, Rejection> {
        let message = said?;
        let id = message.id();
        checker.says(&message);
        self.disk.messages.push((id, message));
        Ok(id)
    }

    pub(super) fn suggest(
        &mut self,
        content: Content,
        lifetime_s: u64,
        checker: &mut Checker,
    ) -> Result<Id, Rejection> {
        let said = self.pool.suggest(content, self.now, lifetime_s);
        self.store(said, checker)
    }

    /// Simulates the operator's approval. If the machine crashes at that moment, it has stored the consent but not the signed message.
    pub(super) fn approve(
        &mut self,
        id: Id,
        is_cut_short: bool,
        checker: &mut Checker,
    ) -> Result<Id, Rejection> {
        let approval = self.pool.approve(id, self.now)?;
        checker.consents(self.me(), self.pool.entry(id).expect("it is approved"));
        self.disk.consents.insert(id);
        if is_cut_short {
            self.restart();
            return Ok(id);
        }
        self.store(Ok(approval), checker)
    }

    pub(super) fn decline(&mut self, id: Id, checker: &mut Checker) -> Result<Id, Rejection> {
        let said = self.pool.decline(id, self.now);
        self.store(said, checker).inspect(|_| checker.declines(self.me(), id))
    }

    pub(super) fn act(&mut self, checker: &mut Checker) -> Vec<Action> {
        self.sweep();
        // These worlds have no fees and no chain, so only a new lock overtakes a suggestion.
        for id in self.pool.overtaken(InEffect::default, self.now) {
            self.disk.overtaken.insert(id);
            self.pool.note_overtaken(id);
        }

        let requested_at = if self.flaw == Some(Flaw::ActsLate) { self.now - 86_400 } else { self.now };
        let actions = self.pool.actions(requested_at);
        for action in &actions {
            self.start(*action, requested_at, checker);
        }
        if self.flaw == Some(Flaw::ActsAlone) {
            let open = self.pool.entries().into_iter().filter(|entry| entry.state(self.now) == State::Open);
            open.filter(|entry| entry.has_consent())
                .for_each(|entry| checker.uses_shares(self.me(), entry, self.now));
        }

        // Calling off a ceremony releases its suggestion.
        self.sweep();
        checker.inspect(&self.pool, self.ceremony(), self.now);
        actions
    }

    fn sweep(&mut self) {
        if self.flaw != Some(Flaw::NeverSweeps) {
            self.pool.sweep(self.now);
        }
        let is_kept = |id: &Id| self.pool.entry(*id).is_some();
        self.disk.messages.retain(|(id, _)| is_kept(id));
        self.disk.consents.retain(is_kept);
        self.disk.finished.retain(is_kept);
        self.disk.overtaken.retain(is_kept);
    }

    fn start(&mut self, action: Action, requested_at: u64, checker: &mut Checker) {
        let (me, entry) = (self.me(), |id| self.pool.entry(id).expect("the pool names it"));
        match action {
            Action::Release(id) => {
                checker.uses_shares(me, entry(id), self.now);
                let said = self.pool.release(id, contents::signatures(id, me), requested_at);
                self.store(said, checker).expect("the pool has asked for it");
            }
            Action::Combine(id) => {
                let valid =
                    entry(id).signatures().filter(|(of, signed)| *signed == contents::signatures(id, *of));
                if valid.count() >= self.pool.lock().definition.threshold as usize {
                    checker.carried_out.insert(id);
                    self.disk.finished.insert(id);
                    self.pool.finish(id);
                }
            }
            Action::Begin(id) => {
                checker.uses_shares(me, entry(id), self.now);
                self.set_ceremony(Some((id, false)));
            }
            Action::CallOff(id) if self.disk.ceremony == Some((id, false)) => self.set_ceremony(None),
            Action::CallOff(_) => {}
            Action::Leave(last) => checker.leaves(me, last),
        }
    }

    fn set_ceremony(&mut self, ceremony: Option<(Id, bool)>) {
        self.disk.ceremony = ceremony;
        self.pool.set_ceremony(self.ceremony());
    }

    /// All participants are in this node's ceremony: it signs the lock, and later has the complete one.
    pub(super) fn advance_ceremony(&mut self, checker: &mut Checker) {
        let Some((id, has_signed)) = self.disk.ceremony else { return };
        if !has_signed {
            self.set_ceremony(Some((id, true)));
            checker.signs_lock(self.me(), id);
        } else if checker.locks.contains(&id) && self.flaw == Some(Flaw::ForgetsNewLock) {
            (self.disk, self.forgotten) = (Disk::default(), Some(id));
            self.restart();
        } else if let Some(entry) = self.pool.entry(id).filter(|_| checker.locks.contains(&id))
            && !entry.said(Kind::Changed).contains(&self.me())
        {
            let said = self.pool.report_change(id, contents::last_epoch(entry.content()), self.now);
            self.store(said, checker).expect("it has begun with all approvals");
        }
    }

    /// The ceremony fails. Once the node has signed the lock, only its operator can end it.
    pub(super) fn fail_ceremony(&mut self, by_operator: bool, checker: &mut Checker) {
        if let Some((id, _)) = self.disk.ceremony.filter(|(_, has_signed)| by_operator || !has_signed) {
            let said = self.pool.fail(id, self.now);
            self.store(said, checker).expect("it takes part");
            self.set_ceremony(None);
        }
    }
}
