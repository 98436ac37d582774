//! The cluster settings currently in effect. Used to detect a suggested change that has been superseded, for example by a newer fee
//! recipient.

use std::collections::{BTreeMap, BTreeSet};

use cluster::builders::BuilderList;
use cluster::{GroupKey, Lock};
use eth::ValidatorRegistration;

use crate::content::Content;

/// The current registrations, builder list and exits, as far as this node knows them. Used to detect suggested changes that have been
/// superseded. Anything unknown is left empty, and never causes a suggestion to count as superseded.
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
    /// Whether the settings in effect supersede the suggested cluster change in `content`. For example, a newer builder list supersedes an
    /// older one.
    pub(crate) fn overtakes(&self, content: &Content, lock: &Lock) -> bool {
        match content {
            Content::Fees { .. } => self.overtakes_registrations(&content.registrations(lock)),
            Content::Builders(list) => *list < self.builders,
            Content::Exit { .. } => content.exits(lock).iter().all(|(key, _)| self.leaving.contains(key)),
            // Only a new lock supersedes these, and the pool detects that itself.
            Content::ExitFiles { .. }
            | Content::Validators(_)
            | Content::NewShares
            | Content::ReplaceOperator { .. }
            | Content::AddOperators(_)
            | Content::RemoveOperators { .. } => false,
        }
    }

    /// Whether the registrations of a suggested fee change have been superseded by the current ones, so that the suggestion should be
    /// closed. True in either of these cases:
    ///
    /// - Every validator already has a newer registration.
    /// - At least one validator's current registration is at least as new, and has a different fee recipient or gas limit. The suggested
    ///   registration would not replace it. If the suggestion stayed open, it could be reported as completed while that validator's fees go
    ///   elsewhere.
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
