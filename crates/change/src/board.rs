//! The suggestions for one cluster lock as one node knows them, and what that node may say and do.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::{Lock, NodeKey, NodePublicKey};
use eth::{Epoch, SignatureBytes};
use qbft::PeerIndex;

use crate::content::Content;
use crate::end::Ends;
use crate::entry::{Entry, State};
use crate::limits::{AFTER_EXPIRY_S, CLOCK_TOLERANCE_S, LIFETIME_S, PER_AUTHOR};
use crate::refusal::Refusal;
use crate::statement::{Body, Id, Kind, Statement, Suggestion};

/// What a node has to do. An action is due until the board has heard of its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Send the signatures that the operator made when it approved: [`Board::release`].
    Release(Id),
    /// Combine the released signatures and use the result: then [`Board::finish`].
    Combine(Id),
    /// Begin the ceremony: [`Board::set_ceremony`], and at its end [`Board::report_change`] or [`Board::fail`].
    Begin(Id),
    /// End the ceremony, unless this node has signed the new lock.
    CallOff(Id),
    /// The cluster goes on without this operator after that epoch.
    Leave(Epoch),
}

/// The suggestions for one cluster lock. All times are Unix seconds.
///
/// The methods that make a statement also take it. The caller stores a statement before any peer gets it. After a restart it
/// gives a new board the stored ones, in the order of their [`Kind`].
#[derive(Clone)]
pub struct Board {
    lock: Arc<Lock>,
    nodes: Vec<NodePublicKey>,
    key: NodeKey,
    me: PeerIndex,
    entries: BTreeMap<Id, Entry>,
    /// The suggestion whose ceremony this node has begun.
    ceremony: Option<Id>,
    void: BTreeSet<Id>,
}

impl Board {
    /// An empty board for the node with this key.
    ///
    /// # Errors
    /// The key is of no operator of the lock.
    pub fn new(lock: Arc<Lock>, key: NodeKey) -> Result<Board, cluster::Error> {
        let nodes = lock.operators()?.into_iter().map(|operator| operator.public_key).collect();
        let me = PeerIndex(lock.share_index(&key.public_key())?.number() - 1);
        Ok(Board { lock, nodes, key, me, entries: BTreeMap::new(), ceremony: None, void: BTreeSet::new() })
    }

    /// An empty board for a node that is to join. It has no position, so it only listens.
    ///
    /// # Errors
    /// The lock has a record that is not valid.
    pub fn of_newcomer(lock: Arc<Lock>, key: NodeKey) -> Result<Board, cluster::Error> {
        let nodes = lock.operators()?.into_iter().map(|operator| operator.public_key).collect();
        Ok(Board {
            lock,
            nodes,
            key,
            me: PeerIndex(u8::MAX),
            entries: BTreeMap::new(),
            ceremony: None,
            void: BTreeSet::new(),
        })
    }

    /// The cluster lock.
    pub fn lock(&self) -> &Arc<Lock> {
        &self.lock
    }

    /// This node's position.
    pub fn me(&self) -> PeerIndex {
        self.me
    }

    /// All suggestions, the oldest first.
    pub fn entries(&self) -> Vec<&Entry> {
        let mut entries: Vec<&Entry> = self.entries.values().collect();
        entries.sort_by_key(|entry| entry.suggestion.created);
        entries
    }

    /// All reports of a complete new lock. Those of an agreed end come last, so that they count if a liar has made several.
    pub fn reports(&self) -> Vec<Statement> {
        let mut entries = self.entries();
        entries.sort_by_key(|entry| entry.said(Kind::Changed).len());
        entries
            .into_iter()
            .flat_map(Entry::statements)
            .filter(|one| one.kind() == Kind::Changed)
            .cloned()
            .collect()
    }

    /// The suggestions of the changes that have made new key shares.
    pub fn finished_suggestions(&self) -> impl Iterator<Item = &Statement> {
        let finished = self.entries.values().filter(|entry| entry.last_epoch().is_some());
        finished.flat_map(Entry::statements).filter(|statement| statement.kind() == Kind::Suggestion)
    }

    /// One suggestion.
    pub fn entry(&self, id: Id) -> Option<&Entry> {
        self.entries.get(&id)
    }

    /// Whether the suggestion waits for an answer of this node's operator.
    pub fn waits_for_me(&self, entry: &Entry, now: u64) -> bool {
        matches!(entry.state(now), State::Open | State::Agreed)
            && entry.needed.operators.contains(&self.me)
            && !entry.against().contains(&self.me)
            && !(entry.has_consent && entry.has(Kind::Approval, self.me))
    }

    /// Takes a statement from a peer or from the disk. Returns whether it is new.
    ///
    /// # Errors
    /// It is not valid, exceeds a limit, or is about a suggestion that this node does not have.
    pub fn take(&mut self, statement: Statement, now: u64) -> Result<bool, Refusal> {
        let id = statement.id();
        let kind = statement.kind();
        let operator = PeerIndex(statement.operator);
        if self.entries.get(&id).is_some_and(|entry| entry.has(kind, operator)) {
            return Ok(false);
        }
        let node = self.nodes.get(usize::from(operator.0));
        if statement.lock != self.lock.lock_hash || !node.is_some_and(|node| statement.is_signed_by(node)) {
            return Err(Refusal::Forged);
        }
        if let Body::Suggestion(suggestion) = &statement.body {
            let entry = self.new_entry(id, operator, suggestion, now)?;
            self.entries.insert(id, entry);
        }
        let entry = self.entries.get_mut(&id).ok_or(Refusal::Unknown)?;
        require_place(entry, operator, &statement.body)?;
        entry.statements.insert((kind, operator), statement);
        Ok(true)
    }

    /// Suggests a change that waits for so many seconds. The author still has to approve it.
    ///
    /// # Errors
    /// The change is impossible, or exceeds a limit.
    pub fn suggest(&mut self, content: Content, now: u64, lifetime_s: u64) -> Result<Statement, Refusal> {
        let expires = now.saturating_add(lifetime_s);
        self.say(Body::Suggestion(Suggestion { created: now, expires, content }), now)
    }

    /// Checks that this node's operator may approve a suggestion now.
    ///
    /// # Errors
    /// It is closed, does not need this operator, or conflicts with one that the operator has approved.
    pub fn check_approval(&self, id: Id, now: u64) -> Result<(), Refusal> {
        let entry = self.entries.get(&id).ok_or(Refusal::Unknown)?;
        if !entry.needed.operators.contains(&self.me) {
            return Err(Refusal::NotAsked);
        }
        if !matches!(entry.state(now), State::Open | State::Agreed) || entry.against().contains(&self.me) {
            return Err(Refusal::Closed);
        }
        self.check_conflicts(entry.content(), Some(id), now)
    }

    /// Checks that no other suggestion than `except` keeps this node's operator from approving such a change. Nothing keeps it from
    /// approving an exit, which may be the only way out of a change that has gone wrong.
    ///
    /// # Errors
    /// [`Refusal::Conflict`].
    pub fn check_conflicts(&self, content: &Content, except: Option<Id>, now: u64) -> Result<(), Refusal> {
        if content.is_exit() {
            return Ok(());
        }
        let is_binding = |other: &Entry| match other.state(now) {
            // A ceremony that cannot end must not keep the fees from changing.
            state if self.ceremony == Some(other.id) => {
                content.changes_lock() || matches!(state, State::Agreed | State::Done)
            }
            // Released signatures cannot be taken back, so waiting would only let an operator who withholds its own block all changes.
            State::Open | State::Agreed => {
                other.approved().contains(&self.me) && !other.has(Kind::Signatures, self.me)
            }
            State::Done => other.content().changes_lock(),
            _ => false,
        };
        let mut others = self.entries.values().filter(|other| Some(other.id) != except);
        let conflict = others.find(|other| is_binding(other) && other.content().conflicts_with(content));
        if let Some(other) = conflict {
            return Err(Refusal::Conflict(other.id.to_string()));
        }
        Ok(())
    }

    /// Approves for this node's operator, who has said so on this machine.
    ///
    /// # Errors
    /// As [`Board::check_approval`].
    pub fn approve(&mut self, id: Id, now: u64) -> Result<Statement, Refusal> {
        self.check_approval(id, now)?;
        self.note_consent(id);
        self.say(Body::Approval(id), now)
    }

    /// Notes what this machine's disk shows: that its operator has approved the suggestion here.
    pub fn note_consent(&mut self, id: Id) {
        self.entries.entry(id).and_modify(|entry| entry.has_consent = true);
    }

    /// Notes that this machine's disk does not show that any more.
    pub fn drop_consent(&mut self, id: Id) {
        self.entries.entry(id).and_modify(|entry| entry.has_consent = false);
    }

    /// Declines for this node's operator. If that is the author, the suggestion is withdrawn.
    ///
    /// # Errors
    /// The suggestion is closed, does not need this operator, or this node has done its part.
    pub fn decline(&mut self, id: Id, now: u64) -> Result<Statement, Refusal> {
        let entry = self.entries.get(&id).ok_or(Refusal::Unknown)?;
        let has_acted = entry.has(Kind::Signatures, self.me) || entry.has(Kind::Changed, self.me);
        match entry.state(now) {
            state if has_acted || state == State::Done => Err(Refusal::TooLate),
            State::Open | State::Agreed => self.say(Body::Decline(id), now),
            _ => Err(Refusal::Closed),
        }
    }

    /// Says that this node could not carry a change out.
    ///
    /// # Errors
    /// The suggestion is unknown, or does not need this operator.
    pub fn fail(&mut self, id: Id, now: u64) -> Result<Statement, Refusal> {
        self.say(Body::Failure(id), now)
    }

    /// Releases the signatures of this node's shares.
    ///
    /// # Errors
    /// [`Action::Release`] is not due, or they are not one for each validator.
    pub fn release(
        &mut self,
        id: Id,
        signatures: Vec<SignatureBytes>,
        now: u64,
    ) -> Result<Statement, Refusal> {
        if !self.entries.get(&id).is_some_and(|entry| self.may_act(entry, now)) {
            return Err(Refusal::Closed);
        }
        self.say(Body::Signatures { id, signatures }, now)
    }

    /// Says that this node has the complete new lock.
    ///
    /// # Errors
    /// The suggestion is unknown, or needs no ceremony.
    pub fn report_change(
        &mut self,
        id: Id,
        last_epoch: Option<Epoch>,
        now: u64,
    ) -> Result<Statement, Refusal> {
        self.finish(id);
        self.say(Body::Changed { id, last_epoch }, now)
    }

    /// Notes that this node has carried a suggestion out.
    pub fn finish(&mut self, id: Id) {
        self.entries.entry(id).and_modify(|entry| entry.is_finished = true);
    }

    /// Notes the suggestion whose ceremony this node has begun, until that has failed or the node runs the new lock. After a
    /// restart this comes before the statements, since that suggestion is kept whatever its age.
    pub fn set_ceremony(&mut self, id: Option<Id>) {
        self.ceremony = id;
    }

    /// Takes over which changes are [void](Ends::void). This comes before the statements.
    pub fn set_void(&mut self, ends: &Ends) {
        self.void = ends.void_changes().clone();
    }

    /// What this node has to do now.
    pub fn actions(&self, now: u64) -> Vec<Action> {
        let mut actions = Vec::new();
        let mut is_free = self.ceremony.is_none()
            && !self
                .entries
                .values()
                .any(|entry| entry.content().changes_lock() && entry.state(now) == State::Done);
        for entry in self.entries() {
            let id = entry.id;
            let state = entry.state(now);
            if !entry.content().changes_lock() {
                // Only the author's command can read encrypted signatures. It releases its own when it has the complete exits.
                let is_encrypted = entry.content().recipient().is_some();
                let is_left_to_command = is_encrypted && entry.author == self.me;
                if self.may_act(entry, now) && !entry.has(Kind::Signatures, self.me) && !is_left_to_command {
                    actions.push(Action::Release(id));
                }
                // Whoever has a threshold of signatures can combine them, so a later decline changes nothing.
                let is_complete = !is_encrypted && entry.signatures().count() >= entry.needed.count;
                if is_complete && state != State::Done && now < entry.suggestion.expires {
                    actions.push(Action::Combine(id));
                }
            } else if self.ceremony == Some(id) && !matches!(state, State::Agreed | State::Done) {
                actions.push(Action::CallOff(id));
            } else if is_free && self.may_act(entry, now) {
                is_free = false;
                actions.push(Action::Begin(id));
            }
            if let Some(last_epoch) = entry.last_epoch()
                && entry.content().removes(self.me)
            {
                actions.push(Action::Leave(last_epoch));
            }
        }
        actions
    }

    /// Forgets the suggestions that expired long enough ago, and returns them.
    pub fn sweep(&mut self, now: u64) -> Vec<Id> {
        let is_over = |id: &Id, entry: &mut Entry| {
            is_forgotten(&entry.suggestion, now) && self.ceremony != Some(*id) && entry.last_epoch().is_none()
        };
        self.entries.extract_if(.., is_over).map(|(id, _)| id).collect()
    }

    /// The one rule for using this node's shares: enough operators approve now, and this node's own did so on this machine.
    fn may_act(&self, entry: &Entry, now: u64) -> bool {
        entry.state(now) == State::Agreed && entry.has_consent && entry.approved().contains(&self.me)
    }

    fn say(&mut self, body: Body, now: u64) -> Result<Statement, Refusal> {
        let statement = Statement::sign(self.lock.lock_hash, self.me, body, &self.key);
        self.take(statement.clone(), now).map(|_| statement)
    }

    fn new_entry(
        &self,
        id: Id,
        author: PeerIndex,
        suggestion: &Suggestion,
        now: u64,
    ) -> Result<Entry, Refusal> {
        let Suggestion { created, expires, content } = suggestion;
        let is_timely = *created <= now.saturating_add(CLOCK_TOLERANCE_S)
            && expires.checked_sub(*created).is_some_and(|lifetime| (1..=LIFETIME_S).contains(&lifetime))
            && !is_forgotten(suggestion, now);
        if self.ceremony != Some(id) {
            if !is_timely {
                return Err(Refusal::Time);
            }
            if self.entries.values().filter(|entry| entry.author == author).count() >= PER_AUTHOR {
                return Err(Refusal::TooMany);
            }
        }
        Ok(Entry {
            id,
            author,
            needed: content.check(&self.lock, *created)?,
            suggestion: suggestion.clone(),
            statements: BTreeMap::new(),
            faults: qbft::faults(self.nodes.len()),
            has_consent: false,
            is_finished: false,
            is_void: self.void.contains(&id),
        })
    }
}

fn is_forgotten(suggestion: &Suggestion, now: u64) -> bool {
    now >= suggestion.expires.saturating_add(AFTER_EXPIRY_S)
}

/// Checks that this operator can say that about the suggestion. Signatures are large, so they are kept only after the approvals.
fn require_place(entry: &Entry, operator: PeerIndex, body: &Body) -> Result<(), Refusal> {
    let is_own = operator == entry.author && matches!(body, Body::Suggestion(_) | Body::Decline(_));
    if !is_own && !entry.needed.operators.contains(&operator) {
        return Err(Refusal::NotAsked);
    }
    let fits = match body {
        Body::Signatures { signatures, .. } => {
            !entry.content().changes_lock() && entry.had_approvals() && entry.content().fits(signatures.len())
        }
        Body::Changed { .. } => entry.content().changes_lock() && entry.had_approvals(),
        _ => true,
    };
    if fits { Ok(()) } else { Err(Refusal::Misplaced) }
}
