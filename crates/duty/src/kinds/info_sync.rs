//! Agreeing on what the peers' preferences have in common. Nothing is signed for it: the node begins it with what peers told.

use eth::Slot;

use super::{Proposed, Steps, View};
use crate::judge::Judgement;
use crate::{Content, Duty, DutyKind, Reason};

pub(super) struct InfoSync;

impl Steps for InfoSync {
    /// Each node may have heard other peers, so the leader's result need not be the own one.
    fn judge(&self, view: View<'_>, slot: Slot, proposed: &Proposed<'_>) -> Judgement {
        let duty = Duty::new(slot, DutyKind::InfoSync);
        match proposed.content {
            Content::Priorities(common) if common.is_right(duty, view.config.threshold) => Judgement::Accept,
            Content::Priorities(_) => Judgement::Refuse(Reason::WrongPriorities),
            _ => Judgement::Refuse(Reason::WrongKindOfValue),
        }
    }
}
