//! Remembers which sync committee positions the cluster's validators hold, in case a beacon node omits some from a later response.
//!
//! A beacon node may also report a position by mistake. So a position is forgotten after two epochs in which no response lists it, even
//! though the committee is fixed for a whole period.

use std::collections::{BTreeMap, BTreeSet};

use eth::{Epoch, Spec, SyncDuty, ValidatorIndex};

/// The sync committee duties of the cluster's validators, keyed by the epoch for which they were requested. Each duty combines the
/// committee positions from all beacon node responses for that epoch, because a single response may be incomplete.
#[derive(Default)]
pub(super) struct SyncPositions(BTreeMap<Epoch, Members>);

type Members = BTreeMap<ValidatorIndex, SyncDuty>;

impl SyncPositions {
    /// Records a beacon node's sync committee duties for `epoch`, and returns all known duties for that epoch.
    ///
    /// A response may be incomplete, so it is merged with earlier responses for `epoch`. Responses for the previous epoch are merged in
    /// too, if both epochs are in the same sync committee period.
    pub(super) fn complete(
        &mut self,
        epoch: Epoch,
        response: impl Iterator<Item = SyncDuty>,
        now: Epoch,
        spec: &Spec,
    ) -> Vec<SyncDuty> {
        self.0.retain(|known, _| known.0.saturating_add(1) >= now.0);
        let reported = self.0.entry(epoch).or_default();
        merge(reported, response);

        let mut members = reported.clone();
        let previous = Epoch(epoch.0.saturating_sub(1));
        if next_period(previous, spec) == next_period(epoch, spec) {
            merge(&mut members, self.0.get(&previous).into_iter().flat_map(Members::values).cloned());
        }
        members.into_values().collect()
    }
}

/// The first epoch of the sync committee period after this epoch's.
pub(super) fn next_period(epoch: Epoch, spec: &Spec) -> Epoch {
    let epochs = spec.epochs_per_sync_committee_period;
    Epoch((epoch.0 / epochs + 1) * epochs)
}

fn merge(members: &mut Members, duties: impl Iterator<Item = SyncDuty>) {
    for duty in duties {
        let member = members.entry(duty.validator_index).or_insert_with(|| duty.clone());
        let positions = &mut member.validator_sync_committee_indices;
        let all: BTreeSet<_> = positions.drain(..).chain(duty.validator_sync_committee_indices).collect();
        positions.extend(all);
    }
}

#[cfg(test)]
mod tests {
    use eth::{Fork, SyncCommitteePosition};

    use super::*;
    use crate::chain::tests::local_spec;

    /// The positions of one validator after each response. `None` is a response that omits the validator. A period has eight epochs.
    fn positions_after(responses: &[(u64, Option<&[u64]>)]) -> Vec<Vec<u64>> {
        let (mut known, spec) = (SyncPositions::default(), local_spec(Fork::Fulu));
        let mut results = Vec::new();
        for (epoch, positions) in responses {
            let response = positions.map(|positions| SyncDuty {
                validator_sync_committee_indices: positions
                    .iter()
                    .copied()
                    .map(SyncCommitteePosition)
                    .collect(),
                ..SyncDuty::default()
            });
            let members = known.complete(Epoch(*epoch), response.into_iter(), Epoch(*epoch), &spec);
            let positions = members.iter().flat_map(|member| &member.validator_sync_committee_indices);
            results.push(positions.map(|position| position.0).collect());
        }
        results
    }

    #[test]
    fn an_incomplete_response_changes_nothing_within_a_period() {
        for epoch in [1, 2] {
            for incomplete in [Some(&[][..]), Some(&[20]), None] {
                assert_eq!(positions_after(&[(1, Some(&[3, 20])), (epoch, incomplete)]), [[3, 20]; 2]);
            }
        }
    }

    #[test]
    fn a_position_ends_with_its_period_or_after_two_epochs_without_it() {
        assert_eq!(positions_after(&[(7, Some(&[3])), (8, Some(&[5]))]), [[3], [5]]);

        let after_a_wrong_one = positions_after(&[(1, Some(&[3, 9])), (2, Some(&[3])), (3, Some(&[3]))]);
        assert_eq!(after_a_wrong_one, [vec![3, 9], vec![3, 9], vec![3]]);
    }
}
