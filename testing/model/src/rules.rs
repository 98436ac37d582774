//! What honest nodes may do. A step is allowed if messages for it can exist: those that honest nodes sent, and any that the
//! liar can sign. So messages may arrive at any time, or never.

use crate::order::close;
use crate::quorums::{has_commits, has_prepares};
use crate::{Action, Agreement, HONEST, Mistake, Node, Prepared, Scope, State, Value};

/// All steps that may follow on `state`, in whatever order they are allowed.
pub fn actions(scope: &Scope, state: &State) -> Vec<Action> {
    let mut found = Vec::new();
    for node in 0..HONEST {
        if state.nodes[node].votes() && scope.agreement == Agreement::Qbft {
            voting(scope, state, node, &mut found);
        }
        if scope.signing {
            signing(scope, state, node, &mut found);
        }
    }
    found
}

/// The state after `action`, which must be one of [`actions`].
pub fn apply(scope: &Scope, state: &State, action: Action) -> State {
    let mut after = *state;
    match action {
        Action::Propose { node, value } => {
            after.nodes[node].proposed.add(value);
            after.nodes[node].has_proposed = true;
        }
        Action::Prepare { node, round, value } => {
            if scope.makes(Mistake::PartialOfOwnView) && scope.fast[node] && round == 1 {
                sign_at_once(&mut after.nodes[node], value);
            }
            let node = &mut after.nodes[node];
            node.prepares[round - 1].add(value);
            (node.round, node.last_prepare) = (round as u8, round as u8);
        }
        Action::Commit { node, round, value } => {
            let node = &mut after.nodes[node];
            node.commits[round - 1].add(value);
            (node.round, node.prepared) = (round as u8, Prepared::new(round, value));
            if scope.makes(Mistake::PartialWithCommit) {
                sign_at_once(node, value);
            }
        }
        Action::GiveUp { node, round } => {
            let node = &mut after.nodes[node];
            let reported =
                if scope.makes(Mistake::PreparedUnreported) { Prepared::NOTHING } else { node.prepared };
            node.changes[round - 1].add(reported);
            node.round = round as u8;
        }
        Action::Decide { node, value } => after.nodes[node].decided.add(value),
        Action::Record { node } => after.nodes[node].recorded = after.nodes[node].decided,
        Action::Release { node } => {
            let decided = after.nodes[node].decided;
            Value::ALL.iter().filter(|value| decided.has(**value)).for_each(|value| {
                after.nodes[node].partials.add(*value);
            });
        }
        Action::Restart { node } => after.nodes[node] = restarted(scope, &after.nodes[node]),
        Action::Close => after = close(scope, state),
    }
    after
}

/// Records and signs `value` without a decision, if the ledger permits it.
fn sign_at_once(node: &mut Node, value: Value) {
    if node.recorded.allows(value) {
        node.recorded.add(value);
        node.partials.add(value);
    }
}

/// The node after a restart: its messages and its disk stay, its memory is lost.
fn restarted(scope: &Scope, node: &Node) -> Node {
    Node {
        observer: !scope.makes(Mistake::AmnesiacVotes),
        round: Node::NEW.round,
        last_prepare: Node::NEW.last_prepare,
        has_proposed: Node::NEW.has_proposed,
        prepared: Node::NEW.prepared,
        decided: Node::NEW.decided,
        recorded: if scope.makes(Mistake::LedgerLost) { Node::NEW.recorded } else { node.recorded },
        restarted: true,
        ..*node
    }
}

fn voting(scope: &Scope, state: &State, node: usize, found: &mut Vec<Action>) {
    let me = &state.nodes[node];
    let current = usize::from(me.round);
    for value in Value::ALL {
        let leads = scope.honest_leader(current) == Some(node) && !me.has_proposed;
        if leads && may_be_proposed(scope, state, current, value) {
            found.push(Action::Propose { node, value });
        }
        for round in current..=scope.rounds {
            let is_own = round == current && needs_no_proposal(scope, node, round);
            if may_prepare(scope, me, round, value) && (is_own || is_proposed(scope, state, round, value)) {
                found.push(Action::Prepare { node, round, value });
            }
            if me.prepared.round() < round && has_prepares(scope, state, round, value) {
                found.push(Action::Commit { node, round, value });
            }
        }
    }
    found.extend((current + 1..=scope.rounds).map(|round| Action::GiveUp { node, round }));
}

fn signing(scope: &Scope, state: &State, node: usize, found: &mut Vec<Action>) {
    let me = &state.nodes[node];
    for value in Value::ALL {
        if me.decided.is_empty() && is_decidable(scope, state, value) {
            found.push(Action::Decide { node, value });
        }
        if me.decided.has(value) && me.recorded.is_empty() {
            found.push(Action::Record { node });
        }
        let is_safe = if scope.makes(Mistake::ReleaseBeforeRecord) {
            me.recorded.allows(value)
        } else {
            me.recorded.has(value)
        };
        if me.decided.has(value) && !me.partials.has(value) && is_safe {
            found.push(Action::Release { node });
        }
    }
    if !me.restarted {
        found.push(Action::Restart { node });
    }
}

/// Whether the node may prepare its own value in `round`. That can be either value, since beacon nodes may differ.
fn needs_no_proposal(scope: &Scope, node: usize, round: usize) -> bool {
    scope.fast[node] && (round == 1 || round == 2 && scope.makes(Mistake::LeaderlessSecondRound))
}

/// One PREPARE in a round, and none in a round that it left.
fn may_prepare(scope: &Scope, me: &Node, round: usize, value: Value) -> bool {
    let last = usize::from(me.last_prepare);
    last < round || scope.makes(Mistake::TwoPrepares) && last == round && !me.prepares[round - 1].has(value)
}

/// Whether a justified PRE_PREPARE can exist.
pub(crate) fn is_proposed(scope: &Scope, state: &State, round: usize, value: Value) -> bool {
    match scope.honest_leader(round) {
        Some(leader) => state.nodes[leader].proposed.has(value),
        None => scope.makes(Mistake::UnjustifiedProposal) || may_be_proposed(scope, state, round, value),
    }
}

/// JustifyPrePrepare: round 1, or a quorum of ROUND_CHANGEs of which none is prepared (J1), or whose highest prepared
/// value is proven by a quorum of PREPAREs and is this one (J2). The liar's ROUND_CHANGE says what is needed of it.
fn may_be_proposed(scope: &Scope, state: &State, round: usize, value: Value) -> bool {
    round == 1
        || scope.is_quorum(state.count(|node| node.changes[round - 1].has_nothing()))
        || (1..round).any(|proven| {
            has_prepares(scope, state, proven, value)
                && scope.is_quorum(state.count(|node| {
                    let reports = node.changes[round - 1];
                    reports.has_up_to(proven) || scope.makes(Mistake::NotTheHighest) && reports.has_any()
                }))
        })
}

pub(crate) fn is_decidable(scope: &Scope, state: &State, value: Value) -> bool {
    scope.agreement == Agreement::Broken
        || (1..=scope.rounds).any(|round| has_commits(scope, state, round, value))
}
