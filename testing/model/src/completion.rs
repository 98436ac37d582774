//! Whether the honest nodes can still complete a group signature if the liar falls silent.
//!
//! A released partial signature cannot be taken back, and without the liar every honest one is needed. So a rule that signs too early
//! keeps all other properties, and still loses the duty.
//!
//! The check takes from a state only what the nodes hold themselves; all messages so far may be lost. It adds one round, and runs the
//! rules of `rules.rs` without the liar until nothing is left to do. That must end in a signature, whichever honest node leads the round.

use std::collections::HashMap;

use crate::quorums::is_signed;
use crate::rules::{actions, apply};
use crate::{Action, HONEST, Node, Order, Scope, State, Value};

/// The results of one exploration's checks, by what the nodes hold. Most states differ only in their messages.
#[derive(Default)]
pub(crate) struct Completions(HashMap<State, bool>);

impl Completions {
    /// Whether the honest nodes alone can complete a signature from `state`, under each of them as the next leader.
    pub(crate) fn is_possible(&mut self, scope: &Scope, state: &State) -> bool {
        let held = held_by_nodes(state);
        *self.0.entry(held).or_insert_with(|| {
            (0..HONEST).all(|leader| {
                let alone_under = Some(leader);
                let alone = Scope {
                    rounds: scope.rounds + 1,
                    alone_under,
                    signing: true,
                    order: Order::Any,
                    ..*scope
                };
                Value::ALL.into_iter().any(|value| completes(&alone, held, value))
            })
        })
    }
}

/// The state without all votes but the two proofs that a node keeps and can pass on: the quorum of PREPAREs for what it prepared last,
/// in its ROUND_CHANGE, and the quorum of COMMITs for what it decided, in a DECIDED. A proof counts as the votes of all nodes.
fn held_by_nodes(state: &State) -> State {
    let memory = |Node { prepared, decided, recorded, partials, .. }: Node| Node {
        prepared,
        decided,
        recorded,
        partials,
        ..Node::NEW
    };
    let mut held = State { nodes: state.nodes.map(memory), ..State::FIRST };
    for holder in &state.nodes {
        for node in &mut held.nodes {
            if let Some(value) = holder.prepared.value() {
                node.prepares[holder.prepared.round() - 1].add(value);
            }
            Value::ALL
                .into_iter()
                .filter(|value| holder.decided.has(*value))
                .for_each(|value| node.commits[0].add(value));
        }
    }
    held
}

/// Whether a group signature comes about if all voters enter the last round, and its leader proposes `value` or nothing.
///
/// One order of the steps is enough to show that it can.
fn completes(scope: &Scope, mut state: State, value: Value) -> bool {
    for node in 0..HONEST {
        if state.nodes[node].votes() {
            state = apply(scope, &state, Action::GiveUp { node, round: scope.rounds });
        }
    }
    let is_taken = |action: &Action| match *action {
        Action::Propose { value: proposed, .. } => proposed == value,
        Action::Restart { .. } => false,
        _ => true,
    };
    while let Some(action) = actions(scope, &state).into_iter().find(is_taken) {
        state = apply(scope, &state, action);
    }
    Value::ALL.into_iter().any(|signed| is_signed(scope, &state, signed))
}
