//! What holds in a cluster now, and whether a suggested change can still do what its approval shows.

use std::collections::{BTreeMap, BTreeSet};

use cluster::builders::BuilderList;
use cluster::{GroupKey, Lock};
use eth::ValidatorRegistration;

use crate::content::Content;

/// What a node knows of the things that suggestions change. What it does not know is left empty, and overtakes nothing.
#[derive(Clone, Debug, Default)]
pub struct InEffect {
    /// Each validator's latest registration.
    pub registrations: BTreeMap<GroupKey, ValidatorRegistration>,
    /// The cluster's list of builders.
    pub builders: BuilderList,
    /// The validators that are exiting, or have left the chain.
    pub leaving: BTreeSet<GroupKey>,
}

impl InEffect {
    /// Whether the change can no longer have the effect that it names.
    pub(crate) fn overtakes(&self, content: &Content, lock: &Lock) -> bool {
        match content {
            Content::Fees { .. } => self.overtakes_registrations(&content.registrations(lock)),
            Content::Builders(list) => *list < self.builders,
            Content::Exit { .. } => content.exits(lock).iter().all(|(key, _)| self.leaving.contains(key)),
            // Only a new lock ends these, which the board knows by itself.
            Content::ExitFiles { .. }
            | Content::Validators(_)
            | Content::NewShares
            | Content::ReplaceOperator { .. }
            | Content::AddOperators(_)
            | Content::RemoveOperators { .. } => false,
        }
    }

    /// One validator that would keep other values is enough. Otherwise the change would count as done while some fees go elsewhere.
    fn overtakes_registrations(&self, suggested: &[ValidatorRegistration]) -> bool {
        let mut outdated = 0;
        for new in suggested {
            let Some(present) = self.registrations.get(&GroupKey(new.pubkey)) else { continue };
            if present == new || present.timestamp < new.timestamp {
                continue;
            }
            if present.fee_recipient != new.fee_recipient || present.gas_limit != new.gas_limit {
                return true;
            }
            outdated += 1;
        }
        outdated == suggested.len()
    }
}
