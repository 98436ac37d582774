//! Combines the results of all requests for the data that one duty signs, such as a block or attestation data. Each duty then appears once
//! in the log and the metrics, however many beacon nodes are queried.

use std::collections::BTreeMap;

use duty::{BeaconNodeId, Duty};

/// The maximum number of duties whose fetch results `FetchLog` keeps.
///
/// A duty's requests end within an epoch. Five kinds of duty fetch data, each at most once per slot, so an epoch of 32 slots has at most
/// 160 such duties.
const KEPT_DUTIES: usize = 256;

/// Tracks the attempts to fetch each recent duty's data from the beacon nodes, so that each duty is logged and measured only once.
#[derive(Default)]
pub(super) struct FetchLog(BTreeMap<Duty, Fetches>);

#[derive(Default)]
struct Fetches {
    /// The latest error from each beacon node. The key `None` is for a request that was not aimed at a specific node.
    errors: BTreeMap<Option<BeaconNodeId>, String>,
    /// Whether further fetch errors for this duty are kept out of the log. Set in two cases:
    ///
    /// - The beacon nodes are queried individually, and one has returned the data, so errors from the others do not matter.
    /// - All beacon nodes have failed, and that has already been reported.
    is_settled: bool,
    /// The highest value among the blocks fetched for this duty so far, in Gwei.
    best_gwei: Option<u64>,
}

impl FetchLog {
    fn fetches_of(&mut self, duty: Duty) -> &mut Fetches {
        if self.0.len() >= KEPT_DUTIES && !self.0.contains_key(&duty) {
            self.0.pop_first();
        }
        self.0.entry(duty).or_default()
    }

    /// Records that a beacon node has returned this duty's data. Used when each beacon node gets its own request, rather than one request
    /// failing over between them. The duty can go ahead, so errors from the other beacon nodes no longer cause a warning.
    pub(super) fn note_served(&mut self, duty: Duty) {
        self.fetches_of(duty).is_settled = true;
    }

    /// Records that the beacon node `source` failed to return the data for `duty`. If every beacon node in `in_use` has now failed, returns
    /// all their errors, joined for logging. Otherwise returns `None`.
    ///
    /// A `source` of `None` stands for a request that has already tried every available beacon node, so it counts as all of them failing.
    ///
    /// This method returns a duty's errors at most once, and not at all after a beacon node has served the duty.
    pub(super) fn note_failed(
        &mut self,
        duty: Duty,
        source: Option<BeaconNodeId>,
        error: String,
        in_use: &[BeaconNodeId],
    ) -> Option<String> {
        let Fetches { errors, is_settled, .. } = self.fetches_of(duty);
        errors.insert(source, error);
        let have_all_failed = source.is_none() || in_use.iter().all(|id| errors.contains_key(&Some(*id)));
        if !have_all_failed || *is_settled {
            return None;
        }
        *is_settled = true;
        Some(errors.values().cloned().collect::<Vec<_>>().join(" | "))
    }

    /// Records a block's value. Returns true if it is higher than that of every earlier block for the duty.
    pub(super) fn note_block_value(&mut self, duty: Duty, gwei: u64) -> bool {
        let best = &mut self.fetches_of(duty).best_gwei;
        let is_best = *best < Some(gwei);
        if is_best {
            *best = Some(gwei);
        }
        is_best
    }
}

#[cfg(test)]
mod tests {
    use duty::DutyKind;
    use eth::Slot;

    use super::*;

    const BOTH: [BeaconNodeId; 2] = [BeaconNodeId(0), BeaconNodeId(1)];

    fn proposal(slot: u64) -> Duty {
        Duty::new(Slot(slot), DutyKind::Proposer)
    }

    #[test]
    fn a_duty_is_explained_once_and_only_if_no_beacon_node_serves_it() {
        let mut log = FetchLog::default();
        log.note_served(proposal(2));
        let mut fails = |slot, source: Option<usize>, error: &str| {
            log.note_failed(proposal(slot), source.map(|at| BOTH[at]), error.to_owned(), &BOTH)
        };
        assert_eq!(fails(1, Some(1), "b"), None);
        assert_eq!(fails(1, Some(0), "a").as_deref(), Some("a | b"));
        assert_eq!(
            [fails(1, Some(0), "a"), fails(2, Some(0), "a"), fails(2, Some(1), "b")],
            [None, None, None]
        );
        assert_eq!([fails(3, None, "all"), fails(3, None, "all")], [Some("all".to_owned()), None]);
    }

    #[test]
    fn only_a_better_block_of_a_duty_counts_and_old_duties_are_forgotten() {
        let mut log = FetchLog::default();
        assert_eq!(
            [0, 0, 5, 3].map(|gwei| log.note_block_value(proposal(1), gwei)),
            [true, false, true, false]
        );
        (2..1_000).for_each(|slot| log.note_served(proposal(slot)));
        assert_eq!(log.0.len(), KEPT_DUTIES);
    }

    #[test]
    fn a_full_log_forgets_its_oldest_duty_and_only_for_a_new_one() {
        let (mut log, most) = (FetchLog::default(), KEPT_DUTIES as u64);
        for slot in 0..3 * most {
            assert_eq!([5, 5].map(|gwei| log.note_block_value(proposal(slot), gwei)), [true, false]);
            assert!(
                log.0.keys().copied().eq(((slot + 1).saturating_sub(most)..=slot).map(proposal)),
                "{slot}"
            );
        }
    }
}
