//! What must hold in every state.

use crate::completion::Completions;
use crate::quorums::{has_commits, has_prepares, is_signed};
use crate::rules::{is_decidable, is_proposed};
use crate::{Agreement, HONEST, Scope, State, Value, order};

/// What must hold in every state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Property {
    /// Only one value can be decided, by any node, before or after a restart.
    Agreement,
    /// A value that can be decided in a round was proposed in it with justification, and accepted by f + 1 honest nodes. In round 1
    /// it needs no proposal if these nodes use the fast protocol.
    Validity,
    /// An honest node releases partial signatures for one value only, across all restarts.
    OnePartial,
    /// Released signatures of an honest node are on its disk.
    RecordedFirst,
    /// The partial signatures of all honest nodes and the liar's never make two group signatures.
    OneSignature,
    /// Unless a node has restarted, the honest nodes can complete a group signature without the liar: see `completion.rs`.
    Completion,
}

impl Property {
    pub const ALL: [Property; 6] = [
        Property::Agreement,
        Property::Validity,
        Property::OnePartial,
        Property::RecordedFirst,
        Property::OneSignature,
        Property::Completion,
    ];

    pub(crate) fn holds(self, scope: &Scope, state: &State, completions: &mut Completions) -> bool {
        match self {
            Property::Agreement => {
                scope.agreement == Agreement::Broken
                    || !Value::ALL.iter().all(|value| is_decidable(scope, state, *value))
            }
            Property::Validity => order::known_rounds(scope, state).all(|round| {
                Value::ALL.iter().all(|value| {
                    !has_commits(scope, state, round, *value)
                        || (is_proposed(scope, state, round, *value)
                            || round == 1 && is_common_view(scope, state, *value))
                            && has_prepares(scope, state, round, *value)
                })
            }),
            Property::OnePartial => state.nodes.iter().all(|node| !node.partials.is_torn()),
            Property::RecordedFirst => state.nodes.iter().all(|node| {
                Value::ALL.iter().all(|value| !node.partials.has(*value) || node.recorded.has(*value))
            }),
            Property::OneSignature => !Value::ALL.iter().all(|value| is_signed(scope, state, *value)),
            Property::Completion => {
                scope.agreement == Agreement::Broken
                    || state.nodes.iter().any(|node| node.restarted)
                    || completions.is_possible(scope, state)
            }
        }
    }
}

/// Whether nodes of the fast protocol alone make a quorum of PREPAREs in round 1 with the liar.
fn is_common_view(scope: &Scope, state: &State, value: Value) -> bool {
    let has_view = |node: &usize| scope.fast[*node] && state.nodes[*node].prepares[0].has(value);
    scope.is_quorum((0..HONEST).filter(has_view).count())
}
