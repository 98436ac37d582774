//! Holds the validator client's requests for selection proofs until the proofs have been combined from the nodes' partial signatures.

use std::collections::{BTreeMap, BTreeSet};

use eth::{
    AggregatorQuery, BeaconCommitteeSelection, SignatureBytes, SyncAggregatorSelectionData,
    SyncCommitteeSelection, ValidatorIndex,
};
use qbft::Time;

use crate::{Assignment, Duty, DutyKind, RequestId, Signed};

/// The maximum number of validator client requests that may wait for selection proofs. Some clients send one for each validator and slot.
const MAX_HELD: usize = 16_384;

/// The validator client's requests that are waiting for complete selection proofs.
#[derive(Debug, Default)]
pub(crate) struct Selections(BTreeMap<RequestId, Held>);

#[derive(Debug)]
struct Held {
    selection_request: SelectionRequest,
    respond_by: Time,
    /// The selection proofs that this request is still waiting for, because their partial signatures have not been combined yet.
    missing: BTreeSet<(Duty, Assignment)>,
}

/// A validator client's request for complete selection proofs, carrying its partial proofs.
#[derive(Clone, Debug)]
pub(crate) enum SelectionRequest {
    Committee(Vec<BeaconCommitteeSelection>),
    Sync(Vec<SyncCommitteeSelection>),
    Aggregators(Vec<AggregatorQuery>),
}

/// One partial selection proof in a validator client's request.
#[derive(Clone, Debug)]
pub(crate) struct RequestItem {
    pub(crate) duty: Duty,
    pub(crate) validator: ValidatorIndex,
    pub(crate) signed: Signed,
    pub(crate) signature: SignatureBytes,
}

impl SelectionRequest {
    /// Returns the partial selection proofs that the validator client has sent, in their original order. Each is signed with this node's
    /// key share only.
    pub(crate) fn items(&self) -> Vec<RequestItem> {
        match self {
            SelectionRequest::Committee(items) => items.iter().map(committee_item).collect(),
            SelectionRequest::Sync(items) => items.iter().map(sync_item).collect(),
            SelectionRequest::Aggregators(items) => {
                let selection = |query: &AggregatorQuery| {
                    committee_item(&BeaconCommitteeSelection {
                        validator_index: query.validator_index,
                        slot: query.slot,
                        selection_proof: query.slot_signature,
                    })
                };
                items.iter().map(selection).collect()
            }
        }
    }

    /// Returns the duty for which the validator client needs the combined selection proofs: aggregating attestations, or making sync
    /// committee contributions.
    ///
    /// Returns `None` if the client wants no proofs back. That is the case for the `Aggregators` variant, which only asks whether each
    /// validator is an aggregator.
    pub(crate) fn purpose(&self) -> Option<DutyKind> {
        match self {
            SelectionRequest::Committee(_) => Some(DutyKind::Aggregator),
            SelectionRequest::Sync(_) => Some(DutyKind::SyncContribution),
            SelectionRequest::Aggregators(_) => None,
        }
    }
}

fn committee_item(selection: &BeaconCommitteeSelection) -> RequestItem {
    let BeaconCommitteeSelection { validator_index, slot, selection_proof } = *selection;
    RequestItem {
        duty: Duty::new(slot, DutyKind::PrepareAggregator),
        validator: validator_index,
        signed: Signed::CommitteeSelection { slot, validator: validator_index },
        signature: selection_proof,
    }
}

fn sync_item(selection: &SyncCommitteeSelection) -> RequestItem {
    let SyncCommitteeSelection { validator_index, slot, subcommittee_index, selection_proof } = *selection;
    let data = SyncAggregatorSelectionData { slot, subcommittee_index };
    RequestItem {
        duty: Duty::new(slot, DutyKind::PrepareSyncContribution),
        validator: validator_index,
        signed: Signed::SyncSelection { data, validator: validator_index },
        signature: selection_proof,
    }
}

impl Selections {
    /// Whether the limit on pending requests has been reached.
    pub(crate) fn is_full(&self) -> bool {
        self.0.len() >= MAX_HELD
    }

    /// Holds the validator client's request for selection proofs until each proof in `missing` has been combined from the nodes' partial
    /// signatures, or until the deadline `respond_by`.
    pub(crate) fn hold(
        &mut self,
        request: RequestId,
        selection_request: SelectionRequest,
        missing: BTreeSet<(Duty, Assignment)>,
        respond_by: Time,
    ) {
        self.0.insert(request, Held { selection_request, respond_by, missing });
    }

    /// Marks these selection proofs as combined. Removes and returns the validator client's requests that now have all their proofs.
    pub(crate) fn completed(
        &mut self,
        complete: &[(Duty, Assignment)],
    ) -> Vec<(RequestId, SelectionRequest)> {
        for held in self.0.values_mut() {
            for proof in complete {
                held.missing.remove(proof);
            }
        }
        self.release(|held| held.missing.is_empty())
    }

    /// Removes and returns the validator client's requests for selection proofs that have timed out by `now`.
    pub(crate) fn expired(&mut self, now: Time) -> Vec<(RequestId, SelectionRequest)> {
        self.release(|held| held.respond_by <= now)
    }

    fn release(&mut self, leaves: impl Fn(&Held) -> bool) -> Vec<(RequestId, SelectionRequest)> {
        let leaving = self.0.extract_if(.., |_, held| leaves(held));
        leaving.map(|(request, held)| (request, held.selection_request)).collect()
    }

    /// Returns the earliest time at which a validator client's pending request for selection proofs times out. `None` if no request is
    /// pending.
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.0.values().map(|held| held.respond_by).min()
    }

    /// Returns how many validator client requests are waiting for complete selection proofs.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use cluster::GroupKey;
    use eth::{PublicKeyBytes, Slot};

    use super::*;

    fn proof(slot: u64, validator: u8) -> (Duty, Assignment) {
        let key = GroupKey(PublicKeyBytes([validator; 48]));
        (Duty::new(Slot(slot), DutyKind::PrepareAggregator), key.into())
    }

    fn left(left: Vec<(RequestId, SelectionRequest)>) -> Vec<u64> {
        left.into_iter().map(|(request, _)| request.0).collect()
    }

    #[test]
    fn there_is_room_for_so_many_requests() {
        let mut selections = Selections::default();
        for id in 0..MAX_HELD as u64 {
            assert!(!selections.is_full());
            selections.hold(RequestId(id), SelectionRequest::Sync(vec![]), BTreeSet::new(), Time(1));
        }
        assert!(selections.is_full());
        selections.expired(Time(1));
        assert!(!selections.is_full());
    }

    #[test]
    fn proofs_are_for_the_duty_that_aggregates() {
        assert_eq!(SelectionRequest::Committee(vec![]).purpose(), Some(DutyKind::Aggregator));
        assert_eq!(SelectionRequest::Sync(vec![]).purpose(), Some(DutyKind::SyncContribution));
        assert_eq!(SelectionRequest::Aggregators(vec![]).purpose(), None);
    }

    #[test]
    fn a_request_leaves_with_its_last_proof_or_in_time() {
        let mut selections = Selections::default();
        let mut hold = |id, proofs: &[(Duty, Assignment)], respond_by| {
            let missing = proofs.iter().copied().collect();
            selections.hold(RequestId(id), SelectionRequest::Committee(vec![]), missing, Time(respond_by));
        };
        hold(1, &[proof(1, 1), proof(2, 1)], 10);
        hold(2, &[proof(2, 1)], 20);
        hold(3, &[proof(3, 1)], 30);
        assert_eq!(left(selections.completed(&[proof(2, 1), proof(9, 9)])), [2]);
        assert_eq!((selections.len(), selections.deadline()), (2, Some(Time(10))));
        assert!(left(selections.expired(Time(9))).is_empty());
        assert_eq!(left(selections.expired(Time(10))), [1]);
        assert_eq!(left(selections.completed(&[proof(3, 1)])), [3]);
        assert_eq!((selections.len(), selections.deadline()), (0, None));
    }
}
