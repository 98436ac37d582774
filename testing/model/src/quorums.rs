//! Which quorums of votes and of partial signatures can exist.

use crate::{Scope, State, Value};

/// Whether a quorum of PREPAREs can exist, the liar's among them.
pub(crate) fn has_prepares(scope: &Scope, state: &State, round: usize, value: Value) -> bool {
    scope.is_quorum(state.count(|node| node.prepares[round - 1].has(value)))
}

/// Whether a quorum of COMMITs can exist, the liar's among them.
pub(crate) fn has_commits(scope: &Scope, state: &State, round: usize, value: Value) -> bool {
    scope.is_quorum(state.count(|node| node.commits[round - 1].has(value)))
}

/// Whether a group signature of `value` can be made, with the liar's partial signature.
pub(crate) fn is_signed(scope: &Scope, state: &State, value: Value) -> bool {
    scope.is_threshold(state.count(|node| node.partials.has(value)))
}
