//! Agreeing on the priorities that the peers have in common. Nothing is signed for this duty: the node starts it with the priorities
//! that peers reported.

use eth::Slot;

use super::{Proposed, Steps, View};
use crate::judge::Judgement;
use crate::{Content, Duty, DutyKind, Reason};

pub(super) struct InfoSync;

impl Steps for InfoSync {
    /// Each node may have reports from different peers, so the leader's result need not equal this node's.
    fn judge(&self, view: View<'_>, slot: Slot, proposed: &Proposed<'_>) -> Judgement {
        let duty = Duty::new(slot, DutyKind::InfoSync);
        match proposed.content {
            Content::Priorities(common) if common.is_right(duty, view.config.threshold) => Judgement::Accept,
            Content::Priorities(_) => Judgement::Refuse(Reason::WrongPriorities),
            _ => Judgement::Refuse(Reason::WrongKindOfValue),
        }
    }
}
