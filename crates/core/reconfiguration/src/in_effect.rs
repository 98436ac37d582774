//! The cluster settings currently in effect. Used to detect that a cluster change which an operator has submitted for approval is obsolete,
//! for example because a newer fee recipient is already set.

use std::collections::{BTreeMap, BTreeSet};

use cluster::builders::BuilderList;
use cluster::{GroupKey, Lock};
use eth::ValidatorRegistration;

use crate::content::Content;

/// The current validator registrations, builder list and exiting validators, as far as this node knows them.
///
/// Used to detect that a cluster change suggested by an operator is obsolete, for example because a newer fee recipient is already
/// registered. Anything unknown is left empty, and never makes a change count as obsolete.
#[derive(Clone, Debug, Default)]
pub struct InEffect {
    pub registrations: BTreeMap<GroupKey, ValidatorRegistration>,
    /// The block builders that the operators have most recently agreed to use. This list supersedes any older suggested one.
    pub builders: BuilderList,
    pub leaving: BTreeSet<GroupKey>,
}

impl InEffect {
    /// Whether the suggested cluster change `content` is obsolete. That is the case if the validator registrations or builder list in
    /// effect are newer than those in `content`. An exit is obsolete if all of its validators are exiting or have exited.
    pub(crate) fn overtakes(&self, content: &Content, lock: &Lock) -> bool {
        match content {
            Content::Fees { .. } => self.overtakes_registrations(&content.registrations(lock)),
            Content::Builders(list) => *list < self.builders,
            Content::Exit { .. } => content.exits(lock).iter().all(|(key, _)| self.leaving.contains(key)),
            // Only a new lock supersedes these, and the pool detects that itself.
            Content::ExitFiles { .. }
            | Content::Validators(_)
            | Content::ImportValidators(_)
            | Content::RemoveValidators(_)
            | Content::PqKeys(_)
            | Content::NewShares
            | Content::ReplaceOperator { .. }
            | Content::AddOperators(_)
            | Content::RemoveOperators { .. } => false,
        }
    }

    /// Whether a suggested change of fee recipients or gas limits is obsolete. `suggested` holds the validator registrations that the
    /// change would create. A suggested registration takes effect only if it is newer than the validator's current one.
    ///
    /// The change is obsolete in either of these cases:
    ///
    /// - Every validator already has another registration that is at least as new, so the change would do nothing.
    /// - Any validator has such a registration with a different fee recipient or gas limit. The change would be shown as done, although
    ///   that validator keeps the other setting.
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
