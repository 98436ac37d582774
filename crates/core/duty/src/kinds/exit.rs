//! The voluntary exit duty. Every duty is identified by a slot, and an exit uses the first slot of its epoch. The duty has no deadline, so
//! operators can add their partial signatures at any later time.

use std::collections::{BTreeMap, BTreeSet};

use bls::ShareIndex;
use cluster::GroupKey;
use eth::{SignedVoluntaryExit, Slot};

use super::{Steps, Submitted, View};
use crate::config::share_of;
use crate::partials::Complete;
use crate::{Assignment, Duty, DutyKind, Publication, Reason, Signed};

/// The maximum number of pending exits per validator and key share. Partial signatures combine only if they are for the same exit epoch, so
/// an operator who chose a different epoch than the others has to sign another exit.
const MAX_EXITS: usize = 10;

pub(super) struct Exit;

impl Steps for Exit {
    fn is_signed(&self, view: View<'_>, slot: Slot, key: &GroupKey, signed: &Signed) -> bool {
        let Signed::Exit(exit) = signed else { return false };
        let is_other = view.schedule.key_of(exit.validator_index).is_some_and(|known| known != *key);
        !is_other && view.spec().first_slot(exit.epoch) == slot
    }

    /// Returns the validators for which the node with key share `share` has used up its quota of `MAX_EXITS` stored partial exit
    /// signatures. The quota is per validator, and is needed because exits never expire.
    ///
    /// `slot` identifies the exit that is being added: it is the first slot of the exit's epoch. An earlier signature of that same exit
    /// does not count, so resending one never exceeds the quota.
    fn used_up(&self, view: View<'_>, slot: Slot, share: ShareIndex) -> BTreeSet<GroupKey> {
        let others = view.duties.iter().filter(|(duty, _)| duty.kind == DutyKind::Exit && duty.slot != slot);
        let mut counts: BTreeMap<GroupKey, usize> = BTreeMap::new();
        for key in others.flat_map(|(_, state)| state.signatures.signed_by(share)) {
            *counts.entry(key).or_default() += 1;
        }
        counts.into_iter().filter(|(_, count)| *count >= MAX_EXITS).map(|(key, _)| key).collect()
    }

    fn publications(
        &self,
        _view: View<'_>,
        _slot: Slot,
        complete: Vec<(Assignment, Complete)>,
    ) -> Vec<(Vec<Assignment>, Publication)> {
        let exit = |(assignment, Complete { signed, signature, .. })| match signed {
            Signed::Exit(message) => {
                Some((vec![assignment], Publication::Exit(SignedVoluntaryExit { message, signature })))
            }
            _ => None,
        };
        complete.into_iter().filter_map(exit).collect()
    }
}

pub(crate) fn submitted(view: View<'_>, exit: &SignedVoluntaryExit) -> Result<Submitted, Reason> {
    let SignedVoluntaryExit { message, signature } = *exit;
    let duty = Duty::new(view.spec().first_slot(message.epoch), DutyKind::Exit);
    if message.epoch > view.spec().epoch_of(view.window.slot_at(view.now)) {
        return Err(Reason::TooEarly);
    }
    let key = view.key_of(message.validator_index)?;
    if Exit.used_up(view, duty.slot, share_of(view.config.me)).contains(&key) {
        return Err(Reason::TooManyExits);
    }
    Ok(Submitted { duty, key, signed: Signed::Exit(message), signature, selection: None })
}
