//! Proposer preferences (Gloas), which give builders a proposer's fee recipient and gas limit. There is nothing to agree on: nodes with
//! the same chain and cluster files sign the same message.

use cluster::GroupKey;
use eth::{Fork, ProposerPreferences, SignedProposerPreferences, Slot};

use super::{Steps, Submitted, View, together};
use crate::partials::Complete;
use crate::{Assignment, Duty, DutyKind, Publication, Reason, Signed};

pub(super) struct Preferences;

impl Steps for Preferences {
    fn assignments(&self, view: View<'_>, slot: Slot) -> Vec<Assignment> {
        match view.proposer(slot) {
            Some(proposer) if (Fork::Gloas..Fork::Izar).contains(&view.fork(slot)) => {
                vec![Assignment::from(proposer.key)]
            }
            _ => Vec::new(),
        }
    }

    fn is_signed(&self, _view: View<'_>, slot: Slot, _key: &GroupKey, signed: &Signed) -> bool {
        matches!(signed, Signed::ProposerPreferences(preferences) if preferences.proposal_slot == slot)
    }

    fn publications(
        &self,
        _view: View<'_>,
        _slot: Slot,
        complete: Vec<(Assignment, Complete)>,
    ) -> Vec<(Vec<Assignment>, Publication)> {
        let preferences = |_: &Assignment, Complete { signed, signature, .. }| match signed {
            Signed::ProposerPreferences(message) => Some(SignedProposerPreferences { message, signature }),
            _ => None,
        };
        together(complete, preferences, Publication::ProposerPreferences)
    }
}

pub(crate) fn submitted(
    view: View<'_>,
    preferences: &SignedProposerPreferences,
) -> Result<Submitted, Reason> {
    let SignedProposerPreferences { message, signature } = *preferences;
    let (duty, key) =
        (Duty::new(message.proposal_slot, DutyKind::ProposerPreferences), proposer(view, &message)?);
    Ok(Submitted { duty, key, signed: Signed::ProposerPreferences(message), signature, selection: None })
}

/// Returns the validator that may sign these preferences.
pub(crate) fn proposer(view: View<'_>, message: &ProposerPreferences) -> Result<GroupKey, Reason> {
    let key = view.key_of(message.validator_index)?;
    let slot = message.proposal_slot;
    let is_other = view.proposer(slot).is_none_or(|proposer| proposer.key != key);
    if view.fork(slot) < Fork::Gloas || view.knows(slot, DutyKind::Proposer) && is_other {
        return Err(Reason::NotOurDuty);
    }
    // Builders pay the fee recipient that is signed here.
    let recipients =
        view.config.validators.get(&key).map(|config| config.recipients_in(view.spec().epoch_of(slot)));
    if !recipients.unwrap_or_default().contains(&message.fee_recipient) {
        return Err(Reason::WrongFeeRecipient);
    }
    Ok(key)
}
