//! Reaches the same states in far fewer steps, by running rounds in order and dropping history that no longer matters.
//!
//! Three rounds with signing and restarts have too many states. So the explorer follows only one of all interleavings of steps that lead to
//! the same messages:
//!
//! 1. Rounds come one after the other. A step depends on its own node, and on messages of its round and earlier ones. Messages stay, and
//!    every condition requires enough messages, never their absence. So one node's step of an earlier round can move before another
//!    node's step of a later round. Within a round, ROUND_CHANGEs, PRE_PREPAREs, PREPAREs and COMMITs can come in this order, node by
//!    node. In the protocol, f + 1 nodes in a later round pull others after them. The model lets a node enter a round
//!    unconditionally, which only allows more behaviours.
//! 2. Decisions and signatures come last. Agreement never depends on what was decided or signed. A node that has decided or restarted is
//!    silent, and any node may be silent at any time.
//! 3. The past is forgotten. Later steps depend on only three things about a finished round: what each node prepared last, which values
//!    have a quorum of PREPAREs, and which have a quorum of COMMITs.
//!
//! The properties refer only to messages that exist and to what nodes hold. So a property that breaks in one interleaving breaks in all. A
//! test confirms this for two rounds, and the extended run covers all interleavings of three rounds without signing.

use std::ops::RangeInclusive;

use crate::quorums::{has_commits, has_prepares};
use crate::{Action, Agreement, HONEST, Node, Order, Scope, State, Value};

/// ROUND_CHANGE, PRE_PREPARE, PREPARE, COMMIT; each node by node.
const STAGES_OF_A_ROUND: u8 = 4 * HONEST as u8;

impl State {
    /// The current round in the order by rounds. One more than the last when all are over.
    pub fn open_round(&self) -> usize {
        usize::from(self.stage / STAGES_OF_A_ROUND) + 1
    }
}

/// Whether `action` may follow on `state`: its stage has not passed, and its round has come.
pub(crate) fn allows(scope: &Scope, state: &State, action: Action) -> bool {
    match (scope.order, stage(scope, state, action)) {
        (Order::Any, _) | (Order::ByRound, None) => true,
        (Order::ByRound, Some(stage)) => {
            stage >= state.stage && stage / STAGES_OF_A_ROUND == state.stage / STAGES_OF_A_ROUND
        }
    }
}

pub(crate) fn reached(scope: &Scope, before: &State, action: Action, after: State) -> State {
    match (scope.order, stage(scope, before, action)) {
        (Order::ByRound, Some(stage)) => State { stage, ..after },
        _ => after,
    }
}

pub(crate) fn may_close(scope: &Scope, state: &State) -> bool {
    scope.order == Order::ByRound && !is_signing(scope, state)
}

pub(crate) fn known_rounds(scope: &Scope, state: &State) -> RangeInclusive<usize> {
    match scope.order {
        Order::Any => 1..=scope.rounds,
        Order::ByRound => state.open_round()..=scope.rounds,
    }
}

/// Ends the current round and drops its past. The next round begins, or the signing.
pub(crate) fn close(scope: &Scope, state: &State) -> State {
    let round = state.open_round();
    State { stage: round as u8 * STAGES_OF_A_ROUND, ..forget(scope, state, round) }
}

/// Keeps only what later rounds and decisions need of the rounds up to `last`: what each node prepared last, which values
/// have a quorum of PREPAREs in a round, and which can be decided.
pub fn forget(scope: &Scope, state: &State, last: usize) -> State {
    let mut kept = State::FIRST;
    for (number, node) in state.nodes.iter().enumerate() {
        let leads_later = (last + 1..=scope.rounds).any(|round| scope.honest_leader(round) == Some(number));
        kept.nodes[number] = forget_votes(scope, node, last);
        if leads_later {
            kept.nodes[number].proposed = node.proposed;
        }
    }
    for value in Value::ALL {
        for round in 1..=last {
            let is_final = last == scope.rounds;
            if !is_final && has_prepares(scope, state, round, value) {
                kept.nodes.iter_mut().for_each(|node| node.prepares[round - 1].add(value));
            }
            if has_commits(scope, state, round, value) {
                kept.nodes.iter_mut().for_each(|node| node.commits[0].add(value));
            }
        }
    }
    kept
}

fn forget_votes(scope: &Scope, node: &Node, last: usize) -> Node {
    let mut kept = Node { partials: node.partials, ..Node::NEW };
    for round in last..scope.rounds {
        kept.prepares[round] = node.prepares[round];
        kept.commits[round] = node.commits[round];
        kept.changes[round] = node.changes[round];
    }
    if last < scope.rounds {
        kept.prepared = node.prepared;
    }
    (kept.decided, kept.recorded, kept.restarted) = (node.decided, node.recorded, node.restarted);
    kept
}

fn is_signing(scope: &Scope, state: &State) -> bool {
    scope.agreement == Agreement::Broken || state.open_round() > scope.rounds
}

/// The stage of `action`. Signing comes after all rounds, in any order.
fn stage(scope: &Scope, state: &State, action: Action) -> Option<u8> {
    let of = |round: usize, kind: u8, node: usize| {
        Some((round as u8 - 1) * STAGES_OF_A_ROUND + kind * HONEST as u8 + node as u8)
    };
    match action {
        Action::GiveUp { node, round } => of(round, 0, node),
        Action::Propose { node, .. } => of(usize::from(state.nodes[node].round), 1, node),
        Action::Prepare { node, round, .. } => of(round, 2, node),
        Action::Commit { node, round, .. } => of(round, 3, node),
        Action::Decide { .. } | Action::Record { .. } | Action::Release { .. } | Action::Restart { .. } => {
            (scope.agreement == Agreement::Qbft).then(|| scope.rounds as u8 * STAGES_OF_A_ROUND)
        }
        Action::Close => None,
    }
}
