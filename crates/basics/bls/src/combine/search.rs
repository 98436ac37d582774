//! Finds the invalid partial signatures in a batch that failed verification.
//!
//! An *item* is one message of one validator. A partial signature is *Good* once it has passed a check. It is *Suspect* if it was in a
//! failed batch, and so may be valid or invalid.
//!
//! ```text
//! 1. For each share, verify all its partial signatures in one batch. They all become Good, or they all become Suspect.
//! 2. If an item has too few Good signatures, verify its Suspects by bisection.
//! 3. Combine each item's Good signatures, and verify the results in one batch.
//! 4. Check each remaining Suspect: compare it with the signature that the Good signatures predict for its share.
//! ```
//!
//! If enough shares have only valid signatures, step 2 has nothing to do. The search then costs one check per share and one check for the
//! results. That cost does not grow with the number of invalid signatures.

use std::collections::BTreeMap;

use super::Combination;
use super::task::PartialStatus;
use crate::ShareIndex;
use crate::batch::Entry;
use crate::signature::is_identity;

/// The location of a partial signature in a batch: the index of its item (one validator's message), and its index among that item's partial
/// signatures.
type Location = (usize, usize);

impl Combination<'_> {
    /// Finds the invalid partial signatures in each task that failed verification, and combines the valid ones if they reach the threshold.
    /// A task holds one validator's partial signatures of one message, and `failed` holds indices into `self.tasks`.
    pub(super) fn search(&mut self, failed: &[usize]) {
        // Verify the partial signatures in one batch per key share. If a batch passes, its signatures count as *good*. If a batch fails,
        // its signatures become *suspects*, although some may be valid.
        self.verify_share_by_share(failed);

        // Some tasks have too few good signatures to reach the threshold. Verify the suspects of those tasks.
        self.verify_suspects(&self.without_quorum(failed));
        self.combine_good(failed);

        // A task is *settled* once it has a combined signature. Its good partial signatures then determine what each suspect must be. So
        // interpolate that value, and compare the suspect with it. That is cheaper than a pairing check.
        let mut unsettled = Vec::new();
        for index in failed {
            let task = &mut self.tasks[*index];
            if task.is_settled() {
                task.verify_suspects(usize::from(self.threshold));
            } else {
                unsettled.push(*index);
            }
        }

        // For the tasks that are still unsettled, only a pairing check can determine which suspects are invalid.
        self.verify_suspects(&unsettled);
    }

    /// Verifies the untested partial signatures of the batch items whose indices are in `tasks`. Signatures from the same key share are
    /// checked together.
    ///
    /// A failed check does not show which signature is invalid, so all of them are marked `Suspect` for further checks. If the check
    /// covered only one signature, that one is marked `Bad`.
    fn verify_share_by_share(&mut self, tasks: &[usize]) {
        for group in self.group_by_share(tasks).into_values() {
            let (locations, entries) = self.reject_unusable(&group);
            let status = if self.verifier.all_hold(&entries) {
                PartialStatus::Good
            } else if entries.len() == 1 {
                PartialStatus::Bad
            } else {
                PartialStatus::Suspect
            };
            for (task, partial) in &locations {
                self.tasks[*task].checks += 1;
                self.tasks[*task].statuses[*partial] = status;
            }
        }
    }

    /// Groups the unverified partial signatures by the key share that made them. `tasks` selects the batch items to cover, as indices into
    /// `self.tasks`. Each item is one validator's message with its partial signatures.
    ///
    /// If an item has several signatures that claim to be from the same share, they go into separate groups. The key `(share, 0)` collects
    /// each item's first signature from that share, `(share, 1)` its second, and so on.
    fn group_by_share(&self, tasks: &[usize]) -> BTreeMap<(ShareIndex, usize), Vec<Location>> {
        let mut groups: BTreeMap<(ShareIndex, usize), Vec<Location>> = BTreeMap::new();
        for task_index in tasks {
            let task = &self.tasks[*task_index];
            for (partial_index, partial) in task.partials.iter().enumerate() {
                if task.statuses[partial_index] == PartialStatus::Untested {
                    let share = partial.share();
                    let earlier_of_share =
                        task.partials[..partial_index].iter().filter(|other| other.share() == share).count();
                    groups.entry((share, earlier_of_share)).or_default().push((*task_index, partial_index));
                }
            }
        }
        groups
    }

    /// Marks each partial signature at `locations` as bad if it fails the BLS subgroup check, or if its share has no public key.
    ///
    /// Returns the remaining signatures in two parallel lists: where each is in the batch, and the key, message and signature needed to
    /// verify it.
    fn reject_unusable(&mut self, locations: &[Location]) -> (Vec<Location>, Vec<Entry>) {
        let mut usable_locations = Vec::with_capacity(locations.len());
        let mut entries = Vec::with_capacity(locations.len());
        for (task_index, partial_index) in locations {
            let task = &mut self.tasks[*task_index];
            match task.entry(*partial_index).filter(|entry| entry.signature.subgroup_check()) {
                Some(entry) => {
                    usable_locations.push((*task_index, *partial_index));
                    entries.push(entry);
                }
                None => task.statuses[*partial_index] = PartialStatus::Bad,
            }
        }
        (usable_locations, entries)
    }

    /// Returns those batch items in `tasks` that have fewer valid partial signatures than the threshold.
    fn without_quorum(&self, tasks: &[usize]) -> Vec<usize> {
        let lacks_quorum = |index: &usize| {
            self.tasks[*index].shares_with(PartialStatus::Good).len() < usize::from(self.threshold)
        };
        tasks.iter().copied().filter(lacks_quorum).collect()
    }

    /// Marks each suspect partial signature as good or bad, using pairing checks. A suspect was in a batch that failed verification, so it
    /// may or may not be valid. `tasks` selects which validators' messages to check, as indices into `self.tasks`.
    fn verify_suspects(&mut self, tasks: &[usize]) {
        let mut locations: Vec<Location> = Vec::new();
        for task_index in tasks {
            for partial_index in self.tasks[*task_index].suspects() {
                locations.push((*task_index, partial_index));
            }
        }
        // Sort by share. A liar's signatures are then adjacent, so bisection can accept the honest signatures in large groups.
        locations.sort_by_key(|(task, partial)| (self.tasks[*task].partials[*partial].share(), *task));
        // Every suspect has an entry, so `entries` and `locations` have the same length and order.
        let entries: Vec<Entry> =
            locations.iter().filter_map(|(task, partial)| self.tasks[*task].entry(*partial)).collect();
        for ((task_index, partial_index), verdict) in
            locations.into_iter().zip(self.verifier.verify(&entries))
        {
            let task = &mut self.tasks[task_index];
            task.checks += verdict.checks;
            task.statuses[partial_index] =
                if verdict.holds { PartialStatus::Good } else { PartialStatus::Bad };
        }
    }

    /// Combines the verified partial signatures of each batch item whose index is in `tasks`, and stores the combined signature if it is
    /// valid. It can be invalid only if the public key shares do not match the validator's public key.
    fn combine_good(&mut self, tasks: &[usize]) {
        let mut candidates = self.combine_partials(tasks, PartialStatus::Good);
        // Valid partial signatures always combine to a point in the subgroup, so no subgroup check is needed. But inconsistent share keys
        // can yield the identity point, which is not a valid signature.
        candidates.retain(|candidate| !is_identity(&candidate.signature));
        let entries: Vec<Entry> = candidates.iter().map(|candidate| self.entry(candidate)).collect();
        for (candidate, verdict) in candidates.iter().zip(self.verifier.verify(&entries)) {
            let task = &mut self.tasks[candidate.task];
            task.checks += verdict.checks;
            if verdict.holds {
                task.settle(candidate.signature);
            }
        }
    }
}
