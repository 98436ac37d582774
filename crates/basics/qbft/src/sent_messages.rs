//! The messages that this node sent, so that it never contradicts them.

use crate::{Draft, Kind, Round};

/// The last round of this node's messages, by kind.
///
/// Rounds only grow, so one number for each kind prevents a second message in any round, such as a PREPARE for another value of an
/// equivocating leader.
#[derive(Clone, Debug, Default)]
pub(crate) struct SentMessages {
    last_rounds: [u64; 4],
    latest: [Option<Draft>; 4],
}

impl SentMessages {
    /// Whether this node has sent no message of this kind in `round` or later.
    pub(crate) fn may_send(&self, kind: Kind, round: Round) -> bool {
        position(kind).is_some_and(|position| self.last_rounds[position] < round.number())
    }

    /// Records a message that this node is about to send.
    pub(crate) fn record(&mut self, draft: &Draft) {
        assert!(self.may_send(draft.kind, draft.round), "one {:?} in a round", draft.kind);
        self.mark(draft.kind, draft.round);
        if let Some(position) = position(draft.kind) {
            self.latest[position] = Some(draft.clone());
        }
    }

    /// Records that a message of this node exists, perhaps from before a restart.
    pub(crate) fn mark(&mut self, kind: Kind, round: Round) {
        if let Some(position) = position(kind) {
            let last = &mut self.last_rounds[position];
            *last = round.number().max(*last);
        }
    }

    /// The last message of each kind.
    pub(crate) fn latest(&self) -> impl Iterator<Item = &Draft> {
        self.latest.iter().flatten()
    }
}

/// DECIDED is not a vote, and may be sent at any time.
fn position(kind: Kind) -> Option<usize> {
    match kind {
        Kind::PrePrepare => Some(0),
        Kind::Prepare => Some(1),
        Kind::Commit => Some(2),
        Kind::RoundChange => Some(3),
        Kind::Decided => None,
    }
}
