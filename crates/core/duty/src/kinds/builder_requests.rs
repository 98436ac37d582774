//! The duty of signing `BuilderRequestAuth` messages (Gloas), which prove to a builder that a payload request comes from the proposer. As
//! with proposer preferences, the nodes sign them without running consensus first. A block can be proposed without builders, so this duty
//! is never reported as missed.

use cluster::GroupKey;
use eth::{BuilderRequestAuth, Fork, SignedBuilderRequestAuth, Slot};

use super::{Steps, Submitted, View, together};
use crate::partials::Complete;
use crate::{Assignment, Duty, DutyKind, Publication, Reason, Signed};

/// The allowed length of the `data` field of a builder authorization, in bytes. This node stores peers' authorizations for up to two epochs
/// ahead, so without a limit they could exhaust its memory.
const DATA: std::ops::RangeInclusive<usize> = 1..=cluster::builders::DATA_MAX;

pub(super) struct BuilderRequests;

impl Steps for BuilderRequests {
    fn is_signed(&self, _view: View<'_>, slot: Slot, _key: &GroupKey, signed: &Signed) -> bool {
        matches!(signed, Signed::BuilderRequest(request) if request.slot == slot && is_sound(request))
    }

    fn publications(
        &self,
        _view: View<'_>,
        _slot: Slot,
        complete: Vec<(Assignment, Complete)>,
    ) -> Vec<(Vec<Assignment>, Publication)> {
        let request = |_: &Assignment, Complete { signed, signature, .. }| match signed {
            Signed::BuilderRequest(message) => Some(SignedBuilderRequestAuth { message, signature }),
            _ => None,
        };
        together(complete, request, Publication::BuilderRequests)
    }
}

pub(crate) fn submitted(view: View<'_>, request: &SignedBuilderRequestAuth) -> Result<Submitted, Reason> {
    let SignedBuilderRequestAuth { message, signature } = request.clone();
    let duty = Duty::new(message.slot, DutyKind::BuilderRequests);
    let proposer = if view.fork(duty.slot) >= Fork::Gloas { view.proposer(duty.slot) } else { None };
    let Some(proposer) = proposer else {
        let is_known = view.knows(duty.slot, DutyKind::Proposer);
        return Err(if is_known { Reason::NotOurDuty } else { Reason::DutiesUnknown });
    };
    if !is_sound(&message) {
        return Err(Reason::NotOurDuty);
    }
    Ok(Submitted {
        duty,
        key: proposer.key,
        signed: Signed::BuilderRequest(message),
        signature,
        selection: None,
    })
}

fn is_sound(request: &BuilderRequestAuth) -> bool {
    DATA.contains(&request.data.len())
}
