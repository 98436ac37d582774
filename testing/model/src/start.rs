//! The start of a node whose ledger may be an old one, explored in full (docs/protocol/model.md).
//!
//! The cluster may decide anything at any time, so the node is alone here: it must never sign what is slashable together with a
//! signature that an earlier process released and its ledger lacks. One such signature is enough, since slashing is about pairs.
//! Time passes in slots, two in an epoch.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};

pub const EPOCH: u8 = 2;
const LAST: u8 = 9;
/// How long a node waits that can rule nothing out.
const TWO_EPOCHS: u8 = 2 * EPOCH;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    Vote { source: u8, target: u8 },
    Block { slot: u8 },
}

/// A wrong rule, to test that the explorer finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartMistake {
    /// Nothing of the next slot is expected to be signed already.
    NothingAhead,
    /// Votes of the running epoch go on.
    SameEpoch,
    /// The source of a vote does not matter.
    AnySource,
    /// A vote's source may be what the beacon node had justified at the start.
    JustifiedSource,
    /// The node believes its own clock.
    OwnClock,
    /// The floor of the source is stored like the others.
    StoredSource,
    NothingStored,
    /// The node accepts a single peer's response as enough.
    OneResponse,
    /// A peer that was itself restored responds as if it had seen everything.
    RestoredPeer,
    /// A node that learns that its ledger was an old one still believes that peers saw all the rest.
    HalfTheTruth,
    /// After two epochs nothing is stored, though votes of the epoch before are still taken.
    NothingStoredAfterWaiting,
    /// In a cluster that tolerates no faulty node, signing begins as in others.
    NoWaitWithoutFaults,
}

#[derive(Clone, Copy, Debug)]
pub struct StartScope {
    /// Whether the cluster tolerates a faulty node. If not, the earlier process may still run for an epoch.
    pub has_faults: bool,
    /// How far a clock is ahead that is wrong.
    pub wrong_clock: i8,
    pub mistake: Option<StartMistake>,
}

/// What must hold in every state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartProperty {
    /// Nothing that may be signed is slashable together with the earlier signature. One exception: after two epochs a vote may
    /// surround it, which needs a chain whose justified epoch went back so far.
    NothingSlashable,
    /// What is signed lies above a floor on disk that also covers the earlier signature: the next start may trust the ledger.
    CoveredOnDisk,
    /// Floors on disk end with the past, so no clock and no liar silences the node.
    NotSilenced,
    /// A node whose clock is right signs blocks after the next slot, votes from the next epoch on, and after two epochs whatever
    /// the chain has justified.
    NoNeedlessSilence,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StartState {
    now: u8,
    /// What an earlier process signed without a record in the ledger, and when.
    earlier: Option<(Message, u8)>,
    process: Option<Starting>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Starting {
    began: u8,
    /// How far its clock is ahead.
    ahead: i8,
    /// What the beacon node had justified at the start.
    justified: u8,
    /// The slot, by the node's clock, by which everything that may be missing from its ledger was signed. `None` if the node does not know.
    missing_until: Option<u8>,
    /// Whether peers have shown that the ledger is an old one.
    is_old: bool,
    seen: Option<Message>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartAction {
    Pass,
    /// The earlier process signs what the cluster decided, and the ledger's copy is older.
    SignEarlier(Message),
    Start {
        ahead: i8,
        justified: u8,
    },
    SetClock,
    /// Peers' clocks and the beacon node's head confirm the time.
    ConfirmTime,
    /// f + 1 peers respond. The only honest one among them has been listening since the slot `since`.
    Responds {
        since: u8,
    },
}

/// The result: the number of states, and the shortest way to a broken property.
#[derive(Clone, Debug)]
pub struct StartReport {
    pub states: usize,
    pub counterexample: Option<(StartProperty, Vec<StartAction>)>,
}

/// Explores every state, until a property is broken.
pub fn explore_start(scope: &StartScope) -> StartReport {
    let first = StartState { now: 0, earlier: None, process: None };
    let mut parents = HashMap::from([(first, None)]);
    let mut queue = VecDeque::from([first]);
    while let Some(state) = queue.pop_front() {
        if let Some(property) = broken(scope, &state) {
            let mut path = Vec::new();
            let mut at = state;
            while let Some((before, action)) = parents[&at] {
                path.push(action);
                at = before;
            }
            path.reverse();
            return StartReport { states: parents.len(), counterexample: Some((property, path)) };
        }
        for (action, after) in followers(scope, &state) {
            if let Entry::Vacant(unseen) = parents.entry(after) {
                unseen.insert(Some((state, action)));
                queue.push_back(after);
            }
        }
    }
    StartReport { states: parents.len(), counterexample: None }
}

fn followers(scope: &StartScope, state: &StartState) -> Vec<(StartAction, StartState)> {
    let mut found = Vec::new();
    if state.now < LAST {
        found.push((StartAction::Pass, StartState { now: state.now + 1, ..*state }));
    }
    let runs_on = state.process.is_some_and(|it| !scope.has_faults && state.now < it.began + EPOCH);
    if state.earlier.is_none() && (state.process.is_none() || runs_on) {
        for message in decidable(state.now) {
            let earlier = Some((message, state.now));
            found.push((StartAction::SignEarlier(message), StartState { earlier, ..*state }));
        }
    }
    match state.process {
        None if state.earlier.is_some() || !scope.has_faults => {
            for justified in 0..=state.now / EPOCH {
                for ahead in [0, scope.wrong_clock] {
                    let process = Starting::new(scope, state.now, ahead, justified);
                    let after = StartState { process: Some(process), ..*state };
                    found.push((StartAction::Start { ahead, justified }, after));
                }
            }
        }
        None => {}
        Some(process) => {
            for (action, process) in process.followers(scope, state) {
                found.push((action, StartState { process: Some(process), ..*state }));
            }
        }
    }
    found
}

/// What a cluster can have decided by that slot: nothing is known of earlier processes but that they keep to slots and epochs.
fn decidable(now: u8) -> Vec<Message> {
    let votes = (0..=(now + 1) / EPOCH)
        .flat_map(|target| (0..target.max(1)).map(move |source| Message::Vote { source, target }));
    votes.chain((0..=now + 1).map(|slot| Message::Block { slot })).collect()
}

impl Starting {
    fn new(scope: &StartScope, began: u8, ahead: i8, justified: u8) -> Starting {
        let mut process =
            Starting { began, ahead, justified, missing_until: None, is_old: false, seen: None };
        if scope.mistake == Some(StartMistake::OwnClock) {
            process.missing_until = Some(process.clock(began));
        }
        process
    }

    fn clock(&self, now: u8) -> u8 {
        now.saturating_add_signed(self.ahead)
    }

    fn followers(&self, scope: &StartScope, state: &StartState) -> Vec<(StartAction, Starting)> {
        let mut found = Vec::new();
        if self.ahead != 0 {
            return vec![(StartAction::SetClock, Starting { ahead: 0, ..*self })];
        }
        // Without faulty nodes only the two epochs rule an earlier process out.
        let may_confirm = scope.has_faults
            || state.now >= self.began + TWO_EPOCHS
            || scope.mistake == Some(StartMistake::NoWaitWithoutFaults);
        if may_confirm && self.missing_until.is_none() {
            let is_like_others = scope.has_faults || scope.mistake == Some(StartMistake::NoWaitWithoutFaults);
            let until = self.began + if is_like_others { 0 } else { EPOCH };
            found.push((StartAction::ConfirmTime, Starting { missing_until: Some(until), ..*self }));
        }
        if scope.has_faults {
            found.extend(
                (0..=state.now)
                    .map(|since| (StartAction::Responds { since }, self.responded(scope, state, since))),
            );
        }
        found
    }

    fn responded(&self, scope: &StartScope, state: &StartState, since: u8) -> Starting {
        let mistake = scope.mistake;
        let seen = state.earlier.filter(|(_, at)| *at >= since && mistake != Some(StartMistake::OneResponse));
        let claims_all = matches!(mistake, Some(StartMistake::OneResponse | StartMistake::RestoredPeer));
        let since = if claims_all { 0 } else { since };
        let is_old = self.is_old || seen.is_some();
        let missing_until = match is_old && mistake != Some(StartMistake::HalfTheTruth) {
            true => self.began,
            false => since.min(self.missing_until.unwrap_or(self.began)),
        };
        let seen = seen.map(|(message, _)| message).or(self.seen);
        Starting { missing_until: Some(missing_until), is_old, seen, ..*self }
    }

    /// The last slot and epoch of which something may be missing in the ledger.
    fn last_missing(&self, scope: &StartScope) -> Option<(u8, u8)> {
        let ahead = if scope.mistake == Some(StartMistake::NothingAhead) { 0 } else { 1 };
        self.missing_until.map(|until| (until + ahead, (until + ahead) / EPOCH))
    }

    /// What is on disk below which nothing is signed: slot, target and source. Peers' word counts up to the present.
    fn floors(&self, scope: &StartScope, now: u8) -> (Option<u8>, Option<u8>, u8) {
        let Some((slot, target)) = self.last_missing(scope) else { return (None, None, 0) };
        let is_over = self.missing_until.is_some_and(|until| now >= until + TWO_EPOCHS);
        let is_needed = match scope.mistake {
            Some(StartMistake::NothingStored) => false,
            Some(StartMistake::StoredSource) => true,
            Some(StartMistake::NothingStoredAfterWaiting) => !is_over,
            // Votes are taken for an epoch.
            _ => !is_over || target + 1 >= now / EPOCH,
        };
        if !is_needed {
            return (None, None, 0);
        }
        let is_trusting = scope.mistake == Some(StartMistake::OwnClock);
        let source =
            if scope.mistake == Some(StartMistake::StoredSource) { target.saturating_sub(1) } else { 0 };
        let mut floors = (
            (is_trusting || now > slot).then_some(slot),
            (is_trusting || now / EPOCH > target).then_some(target),
            source,
        );
        match self.seen {
            Some(Message::Block { slot }) => floors.0 = floors.0.max(Some(slot)),
            Some(Message::Vote { target, .. }) => floors.1 = floors.1.max(Some(target)),
            None => {}
        }
        floors
    }

    fn may_sign(&self, scope: &StartScope, now: u8, message: Message) -> bool {
        let Some((last_slot, last_target)) = self.last_missing(scope) else { return false };
        let Some(until) = self.missing_until else { return false };
        let is_over = now >= until + TWO_EPOCHS;
        let (slot_floor, target_floor, source_floor) = self.floors(scope, now);
        match message {
            Message::Block { slot } => {
                (is_over || slot > last_slot) && slot_floor.is_none_or(|floor| slot > floor)
            }
            Message::Vote { source, target } => {
                let first_source = match scope.mistake {
                    Some(StartMistake::AnySource) => 0,
                    Some(StartMistake::JustifiedSource) => self.justified,
                    _ if is_over => 0,
                    _ => last_target.saturating_sub(1),
                };
                let is_later = is_over
                    || target > last_target
                    || scope.mistake == Some(StartMistake::SameEpoch) && target == last_target;
                is_later
                    && source >= first_source.max(source_floor)
                    && target_floor.is_none_or(|floor| target > floor)
            }
        }
    }
}

/// Whether a node that started in slot `began` and could reach no peer may sign `message` before two epochs have passed.
pub fn may_sign_after_start(began: u8, message: Message) -> bool {
    let scope = StartScope { has_faults: true, wrong_clock: 0, mistake: None };
    let process = Starting { missing_until: Some(began), ..Starting::new(&scope, began, 0, 0) };
    process.may_sign(&scope, began, message)
}

/// What the cluster may decide in that slot, a slot ahead or an epoch late.
fn signable(now: u8) -> impl Iterator<Item = Message> {
    let targets = (now / EPOCH).saturating_sub(1)..=(now + 1) / EPOCH;
    let votes =
        targets.flat_map(|target| (0..target.max(1)).map(move |source| Message::Vote { source, target }));
    votes.chain([now, now + 1].map(|slot| Message::Block { slot }))
}

fn broken(scope: &StartScope, state: &StartState) -> Option<StartProperty> {
    let process = state.process?;
    let now = state.now;
    let (slot_floor, target_floor, _) = process.floors(scope, now);
    if slot_floor.is_some_and(|slot| slot > now + 1)
        || target_floor.is_some_and(|epoch| epoch > (now + 1) / EPOCH)
    {
        return Some(StartProperty::NotSilenced);
    }
    for message in signable(now).filter(|message| process.may_sign(scope, now, *message)) {
        let Some((earlier, at)) = state.earlier else { break };
        if are_slashable(earlier, message) && !(now >= at + TWO_EPOCHS && surrounds(message, earlier)) {
            return Some(StartProperty::NothingSlashable);
        }
        // What is over is never signed again, and a duty of the next slot waits until its floor is stored.
        let is_covered = match (earlier, message) {
            (Message::Block { slot }, Message::Block { slot: new }) => {
                slot < now || new > now || slot_floor >= Some(slot)
            }
            (Message::Vote { target, .. }, Message::Vote { target: new, .. }) => {
                target + 1 < now / EPOCH || new > now / EPOCH || target_floor >= Some(target)
            }
            _ => true,
        };
        if !is_covered {
            return Some(StartProperty::CoveredOnDisk);
        }
    }
    is_needlessly_silent(scope, &process, now).then_some(StartProperty::NoNeedlessSilence)
}

fn is_needlessly_silent(scope: &StartScope, process: &Starting, now: u8) -> bool {
    if process.ahead != 0 || process.missing_until.is_none() {
        return false;
    }
    let may = |message| process.may_sign(scope, now, message);
    let epoch = now / EPOCH;
    let began = process.began + if scope.has_faults { 0 } else { EPOCH };
    let blocks = now > began + 1 && !may(Message::Block { slot: now });
    let is_next = epoch > (began + 1) / EPOCH;
    let votes = is_next && !may(Message::Vote { source: epoch - 1, target: epoch });
    let is_lagging = now >= began + TWO_EPOCHS && !may(Message::Vote { source: 0, target: epoch });
    blocks || votes || is_lagging
}

fn surrounds(outer: Message, inner: Message) -> bool {
    match (outer, inner) {
        (Message::Vote { source, target }, Message::Vote { source: inner_source, target: inner_target }) => {
            source < inner_source && inner_target < target
        }
        _ => false,
    }
}

/// The slashing conditions. Two messages of one slot or target are different ones.
fn are_slashable(one: Message, other: Message) -> bool {
    match (one, other) {
        (Message::Block { slot }, Message::Block { slot: other }) => slot == other,
        (Message::Vote { target, .. }, Message::Vote { target: other_target, .. }) => {
            target == other_target || surrounds(one, other) || surrounds(other, one)
        }
        _ => false,
    }
}
