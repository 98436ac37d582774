//! The duty in which the nodes agree on the software versions, protocols and block types that the cluster can use. No validator signs
//! anything for this duty.
//!
//! Each node ranks what it supports, in lists that Charon calls *priorities*. The nodes exchange these lists, and each node merges the
//! lists that it has into one ranking. Consensus then picks one node's merged ranking.

use eth::Slot;

use super::{Proposed, Steps, View};
use crate::validation::Validity;
use crate::{Content, Duty, DutyKind, Reason};

pub(super) struct InfoSync;

impl Steps for InfoSync {
    /// Checks the consensus leader's proposal of which versions, protocols and block types the cluster can use.
    ///
    /// The proposal includes the nodes' signed lists from which the leader computed it. This node repeats the computation on those lists,
    /// and must get the same result. The proposal need not match what this node would propose, because this node may have heard from
    /// different peers.
    fn validate(&self, view: View<'_>, slot: Slot, proposed: &Proposed<'_>) -> Validity {
        let duty = Duty::new(slot, DutyKind::InfoSync);
        match proposed.content {
            Content::Priorities(common) if common.is_right(duty, view.config.threshold) => Validity::Accept,
            Content::Priorities(_) => Validity::Refuse(Reason::WrongPriorities),
            _ => Validity::Refuse(Reason::WrongKindOfValue),
        }
    }
}
