//! The duty in which the nodes agree on the versions, protocols and block types that they all can use. Charon calls these *priorities*.
//! Nothing is signed for this duty. The node starts it with the priorities that its peers reported.

use eth::Slot;

use super::{Proposed, Steps, View};
use crate::validation::Validity;
use crate::{Content, Duty, DutyKind, Reason};

pub(super) struct InfoSync;

impl Steps for InfoSync {
    /// Checks the consensus leader's proposal of which versions, protocols and block types the cluster can use. The proposal includes the
    /// signed lists of supported options that the leader got from the nodes, and is recomputed from those. It need not match this node's
    /// own result, which may be based on lists from different peers.
    fn validate(&self, view: View<'_>, slot: Slot, proposed: &Proposed<'_>) -> Validity {
        let duty = Duty::new(slot, DutyKind::InfoSync);
        match proposed.content {
            Content::Priorities(common) if common.is_right(duty, view.config.threshold) => Validity::Accept,
            Content::Priorities(_) => Validity::Refuse(Reason::WrongPriorities),
            _ => Validity::Refuse(Reason::WrongKindOfValue),
        }
    }
}
