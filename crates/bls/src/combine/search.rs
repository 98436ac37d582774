//! Finds the invalid partial signatures in a batch that failed verification.
//!
//! ```text
//!  partials of share 1 ──► one check: all Good, or all Suspect
//!  partials of share 2 ──► one check …                             (outside the subgroup: Bad at once)
//!        │
//!        ├── items with a quorum of Good ──► combine ──► verify ──► name each Suspect by interpolation
//!        └── items without ──► verify their Suspects, halving ──► combine what is Good
//! ```
//!
//! With enough honest members, the search costs one check per share and one check for the results, however many of one member's partial
//! signatures are invalid. A lying member thus causes about three times the usual work.

use std::collections::BTreeMap;

use super::Combination;
use super::task::PartialStatus;
use crate::ShareIndex;
use crate::batch::Entry;
use crate::signature::is_identity;

/// The location of a partial signature: the index of its task, and its index within that task.
type Place = (usize, usize);

impl Combination<'_> {
    /// Finds the invalid partial signatures of the `failed` tasks, and combines the valid partial signatures where enough remain.
    pub(super) fn search(&mut self, failed: &[usize]) {
        self.test_shares(failed);
        self.test_suspects(&self.without_quorum(failed));
        self.combine_good(failed);
        for index in failed {
            let task = &mut self.tasks[*index];
            if task.is_settled() {
                task.judge_suspects(usize::from(self.threshold));
            }
        }
        let unsettled: Vec<usize> =
            failed.iter().copied().filter(|index| !self.tasks[*index].is_settled()).collect();
        self.test_suspects(&unsettled);
    }

    /// Verifies the tasks' partial signatures with one batch check per share. If a batch of several fails, they all become suspects.
    fn test_shares(&mut self, tasks: &[usize]) {
        for places in self.by_share(tasks).into_values() {
            let (places, entries) = self.sound_entries(&places);
            let status = if self.verifier.all_hold(&entries) {
                PartialStatus::Good
            } else if entries.len() == 1 {
                PartialStatus::Bad
            } else {
                PartialStatus::Suspect
            };
            for (task, partial) in &places {
                self.tasks[*task].checks += 1;
                self.tasks[*task].statuses[*partial] = status;
            }
        }
    }

    /// Groups the tasks' untested partial signatures by share.
    ///
    /// If a share has several partial signatures for one task, they go into separate groups, so that a group has at most one entry per
    /// task.
    fn by_share(&self, tasks: &[usize]) -> BTreeMap<(ShareIndex, usize), Vec<Place>> {
        let mut groups: BTreeMap<(ShareIndex, usize), Vec<Place>> = BTreeMap::new();
        for index in tasks {
            let task = &self.tasks[*index];
            for (place, partial) in task.partials.iter().enumerate() {
                if task.statuses[place] == PartialStatus::Untested {
                    let share = partial.share();
                    let earlier_of_share =
                        task.partials[..place].iter().filter(|other| other.share() == share).count();
                    groups.entry((share, earlier_of_share)).or_default().push((*index, place));
                }
            }
        }
        groups
    }

    /// Returns the locations and verifier entries of the partial signatures that pass the subgroup check. Marks the others as bad.
    fn sound_entries(&mut self, places: &[Place]) -> (Vec<Place>, Vec<Entry>) {
        let mut in_subgroup = Vec::with_capacity(places.len());
        let mut entries = Vec::with_capacity(places.len());
        for (index, partial) in places {
            let task = &mut self.tasks[*index];
            match task.entry(*partial).filter(|entry| entry.signature.subgroup_check()) {
                Some(entry) => {
                    in_subgroup.push((*index, *partial));
                    entries.push(entry);
                }
                None => task.statuses[*partial] = PartialStatus::Bad,
            }
        }
        (in_subgroup, entries)
    }

    /// Returns the tasks that have fewer good partial signatures than the threshold.
    fn without_quorum(&self, tasks: &[usize]) -> Vec<usize> {
        let lacks_quorum = |index: &usize| {
            self.tasks[*index].shares_with(PartialStatus::Good).len() < usize::from(self.threshold)
        };
        tasks.iter().copied().filter(lacks_quorum).collect()
    }

    /// Verifies all suspect partial signatures of the tasks, and marks each as good or bad.
    fn test_suspects(&mut self, tasks: &[usize]) {
        let mut places: Vec<Place> = Vec::new();
        for task in tasks {
            for partial in self.tasks[*task].suspects() {
                places.push((*task, partial));
            }
        }
        // Sort by share. A liar's signatures are then adjacent, so bisection can accept the honest signatures in large groups.
        places.sort_by_key(|(task, partial)| (self.tasks[*task].partials[*partial].share(), *task));
        // `filter_map` drops nothing here: a partial signature without a share key is marked as bad, and never as a suspect.
        let entries: Vec<Entry> =
            places.iter().filter_map(|(task, partial)| self.tasks[*task].entry(*partial)).collect();
        for ((task, partial), verdict) in places.into_iter().zip(self.verifier.judge(&entries)) {
            let task = &mut self.tasks[task];
            task.checks += verdict.checks;
            task.statuses[partial] = if verdict.holds { PartialStatus::Good } else { PartialStatus::Bad };
        }
    }

    /// Combines the verified partial signatures, and stores each result that verifies. A result fails only if the share keys do not match
    /// the group key.
    fn combine_good(&mut self, tasks: &[usize]) {
        let mut candidates = self.candidates(tasks, PartialStatus::Good);
        // A combination of valid partial signatures is in the subgroup. But it can be the identity if the share keys are inconsistent.
        candidates.retain(|candidate| !is_identity(&candidate.signature));
        let entries: Vec<Entry> = candidates.iter().map(|candidate| self.entry(candidate)).collect();
        for (candidate, verdict) in candidates.iter().zip(self.verifier.judge(&entries)) {
            let task = &mut self.tasks[candidate.task];
            task.checks += verdict.checks;
            if verdict.holds {
                task.settle(candidate.signature);
            }
        }
    }
}
