//! The messages that this node sent, so that it never contradicts them.

use crate::{Draft, Kind, Round};

/// The latest round in which this node sent each kind of message.
///
/// Rounds only increase, so one number per kind is enough to prevent a second message in any round, such as a PREPARE for an equivocating
/// leader's second value.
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

    /// Records that this node has sent a message of this kind in `round`, possibly before a restart.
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

/// Returns the array index for this message kind, or `None` for DECIDED, which is not a vote and may be sent at any time.
fn position(kind: Kind) -> Option<usize> {
    match kind {
        Kind::PrePrepare => Some(0),
        Kind::Prepare => Some(1),
        Kind::Commit => Some(2),
        Kind::RoundChange => Some(3),
        Kind::Decided => None,
    }
}
