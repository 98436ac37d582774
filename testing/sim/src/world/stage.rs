//! The stage of a node's duties, to count which faults hit which stage.

use duty::{ClientResponse, DutyKind, Output};
use qbft::Kind;

use super::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Down,
    /// No duty has begun.
    Idle,
    /// The node waits for its beacon node.
    Fetching,
    /// A value was proposed or prepared.
    Preparing,
    /// The node has sent COMMIT.
    Committing,
    /// The node has sent ROUND_CHANGE.
    ChangingRounds,
    /// The ledger records the signatures.
    Recording,
    /// The validator client signs.
    Signing,
    /// Partial signatures are exchanged.
    Gathering,
    /// The beacon node has the signatures.
    Published,
}

impl Stage {
    pub const ALL: [Stage; 10] = [
        Stage::Down,
        Stage::Idle,
        Stage::Fetching,
        Stage::Preparing,
        Stage::Committing,
        Stage::ChangingRounds,
        Stage::Recording,
        Stage::Signing,
        Stage::Gathering,
        Stage::Published,
    ];

    /// The stage after an output, if that changes it.
    fn after(output: &Output) -> Option<Stage> {
        let of_votes = |kind: DutyKind| kind.is_slashable();
        Some(match output {
            Output::Fetch { duty, .. } if of_votes(duty.kind) => Stage::Fetching,
            Output::Send { duty, draft, .. } if of_votes(duty.kind) => match draft.kind {
                Kind::PrePrepare | Kind::Prepare => Stage::Preparing,
                Kind::Commit => Stage::Committing,
                Kind::RoundChange => Stage::ChangingRounds,
                Kind::Decided => return None,
            },
            Output::Permit { .. } => Stage::Recording,
            Output::Respond {
                response: ClientResponse::AttestationData(_) | ClientResponse::Block(_),
                ..
            } => Stage::Signing,
            Output::SendPartials { set, .. } if of_votes(set.duty.kind) => Stage::Gathering,
            Output::Publish { duty, .. } if of_votes(duty.kind) => Stage::Published,
            _ => return None,
        })
    }
}

impl World {
    pub(super) fn reaches_stage(&mut self, node: usize, output: &Output) {
        if let Some(stage) = Stage::after(output) {
            self.nodes[node].stage = stage;
        }
    }

    pub(super) fn node_begins_slot(&mut self, node: usize) {
        let it = &mut self.nodes[node];
        if let Some(engine) = &it.engine {
            it.stage = Stage::Idle;
            self.checks.check_holdings(node, engine, usize::from(self.settings.validators));
            self.checks.check_reports(node, it.stepped_at, &self.spec);
            self.learn_fee_changes(node);
        }
    }
}
