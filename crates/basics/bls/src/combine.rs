//! Combines partial signatures into a validator's signature, and identifies the shares that sent invalid partial signatures.

mod search;
mod task;

use std::collections::BTreeMap;
use std::fmt;

use blst::min_pk;

use crate::batch::{Coefficients, Entry, Verifier, is_nonzero_in_subgroup};
use crate::lagrange::Quorum;
use crate::native::points::{Curve, G2};
use crate::{GroupPublicKey, GroupSignature, HashedMessage, PartialSignature, ShareIndex, SharePublicKey};
use task::{PartialStatus, Task};

/// One validator's partial signatures of one signing root, to be combined into the validator's signature.
#[derive(Clone, Copy, Debug)]
pub struct Item<'a> {
    /// The validator's key.
    pub key: &'a GroupPublicKey,
    /// The public keys of the validator's shares, in order from share 1.
    pub shares: &'a [SharePublicKey],
    /// The signing root.
    pub root: [u8; 32],
    /// The signing root hashed to the curve, if the caller has already computed that point.
    pub hashed: Option<&'a HashedMessage>,
    /// The partial signatures, in any order. The list may have several signatures for the same share. The invalid ones are skipped.
    pub partials: &'a [PartialSignature],
}

/// The result of combining one validator's partial signatures.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The validator's combined and verified signature, or an error if too few partial signatures were valid.
    pub signature: Result<GroupSignature, NotEnough>,
    /// The shares with an invalid partial signature, in ascending order. Unused partial signatures are checked only if the first
    /// combination fails.
    pub culprits: Vec<ShareIndex>,
    /// The number of pairing checks that included this validator's partial or combined signatures. It is 1 if the first attempt to combine
    /// them gave a valid signature.
    pub checks: usize,
}

/// There are too few valid partial signatures to form the validator's signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub struct NotEnough {
    /// The number of key shares with a partial signature that is not known to be invalid. This includes signatures that were never
    /// verified.
    pub usable: u8,
    /// The number of shares needed to sign (the threshold).
    pub needed: u8,
}

impl fmt::Display for NotEnough {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.usable < self.needed {
            write!(f, "only {} valid partial signatures, {} needed", self.usable, self.needed)
        } else {
            // Each partial signature is valid for its share's key, but their combination is invalid for the group key.
            f.write_str(
                "the public key shares do not match the validator's public key: check the cluster lock",
            )
        }
    }
}

/// Combines the partial signatures of many validators. The items may have the same signing root or different roots.
///
/// First combines `threshold` unverified partial signatures per item, and verifies all results in one batch. If that check fails, finds the
/// invalid partial signatures and combines again without them. An item with enough valid partial signatures always gets its signature.
///
/// `seed` must be fresh cryptographic randomness for every call.
///
/// # Panics
/// If the threshold is zero.
pub fn combine_batch(threshold: u8, items: &[Item<'_>], seed: [u8; 32]) -> Vec<Outcome> {
    let mut verifier = Verifier::new(Some(Coefficients::new(seed)));
    let tasks = items
        .iter()
        .map(|item| {
            let message = verifier.message_with(&item.root, item.hashed);
            Task::new(item.key, item.shares, message, item.partials)
        })
        .collect();
    Combination::new(threshold, tasks, verifier).finish()
}

/// Combines one validator's partial signatures of a message, as [`combine_batch`] does for many.
///
/// # Panics
/// If the threshold is zero.
pub fn combine(
    threshold: u8,
    key: &GroupPublicKey,
    shares: &[SharePublicKey],
    message: &[u8],
    partials: &[PartialSignature],
) -> Outcome {
    // A single validator's signatures are verified one by one, so the verifier needs no random coefficients.
    let mut verifier = Verifier::new(None);
    let task = Task::new(key, shares, verifier.message(message), partials);
    let mut outcomes = Combination::new(threshold, vec![task], verifier).finish();
    outcomes.remove(0)
}

/// The working state for combining partial signatures into full signatures, for a batch of validators.
struct Combination<'a> {
    threshold: u8,
    tasks: Vec<Task<'a>>,
    verifier: Verifier<'a>,
    /// Maps each set of available shares to the quorum that is fastest to interpolate. The value is `None` if the set has too few shares.
    /// Most items of a batch have the same set, so this cache saves work.
    quorums: BTreeMap<Vec<ShareIndex>, Option<Quorum>>,
}

/// A combined signature that is not yet verified. `task` is the index of the batch item (one validator's message) that it belongs to.
struct Candidate {
    task: usize,
    signature: min_pk::Signature,
}

impl<'a> Combination<'a> {
    fn new(threshold: u8, tasks: Vec<Task<'a>>, verifier: Verifier<'a>) -> Combination<'a> {
        assert!(threshold > 0, "a threshold is at least 1");
        Combination { threshold, tasks, verifier, quorums: BTreeMap::new() }
    }

    fn finish(mut self) -> Vec<Outcome> {
        let failed = self.combine_optimistically();
        if !failed.is_empty() {
            self.search(&failed);
        }
        self.tasks.into_iter().map(|task| task.outcome(self.threshold)).collect()
    }

    /// Combines each batch item's partial signatures without verifying them, and then verifies all results together.
    ///
    /// Returns the indices of the items (tasks) that must be searched for invalid partial signatures. Items with too few partial signatures
    /// are not returned.
    fn combine_optimistically(&mut self) -> Vec<usize> {
        let all_tasks: Vec<usize> = (0..self.tasks.len()).collect();
        // No partial signature has been verified yet, so use the untested ones.
        let mut candidates = self.combine_partials(&all_tasks, PartialStatus::Untested);
        let mut failed = Vec::new();
        let mut entries: Vec<Entry> = candidates.iter().map(|candidate| self.entry(candidate)).collect();
        // `Some` says whether all results are valid. `None` means that the subgroup check has failed.
        let verdict_if_in_subgroup = self.verifier.check_subgroup_and_verify_all(&entries);
        let are_valid = if let Some(verdict) = verdict_if_in_subgroup {
            verdict
        } else {
            // At least one result is the identity or outside the subgroup. Set those results aside, and verify the rest.
            let unusable =
                candidates.extract_if(.., |candidate| !is_nonzero_in_subgroup(&candidate.signature));
            failed.extend(unusable);
            // `entries` mirrors `candidates`, so remove the same results there.
            entries.retain(|entry| is_nonzero_in_subgroup(&entry.signature));
            self.verifier.all_hold(&entries)
        };
        for candidate in &candidates {
            self.tasks[candidate.task].checks += 1;
            if are_valid {
                self.tasks[candidate.task].settle(candidate.signature);
            }
        }
        if !are_valid {
            failed.extend(candidates);
        }
        failed.iter().map(|candidate| candidate.task).collect()
    }

    /// Combines partial signatures into one unverified group signature per task. A task holds one validator's partial signatures for one
    /// message.
    ///
    /// Uses only the partial signatures whose verification status is `status`. Skips a task if it has fewer of those than the threshold.
    fn combine_partials(&mut self, task_indices: &[usize], status: PartialStatus) -> Vec<Candidate> {
        let mut combined_tasks = Vec::with_capacity(task_indices.len());
        let mut sums = Vec::with_capacity(task_indices.len());
        for index in task_indices {
            let task = &self.tasks[*index];
            let available = task.shares_with(status);
            let threshold = usize::from(self.threshold);
            let cached_quorum = self
                .quorums
                .entry(available)
                .or_insert_with_key(|shares| Quorum::cheapest(threshold, shares));
            // There is no quorum if fewer shares than the threshold are available.
            if let Some(quorum) = cached_quorum {
                sums.push(task.interpolate(quorum, status));
                combined_tasks.push(*index);
            }
        }
        if sums.is_empty() {
            return Vec::new();
        }
        combined_tasks
            .into_iter()
            .zip(G2::to_affine(&sums))
            .map(|(task, point)| Candidate { task, signature: point.into() })
            .collect()
    }

    fn entry(&self, candidate: &Candidate) -> Entry {
        let task = &self.tasks[candidate.task];
        Entry { key: task.key.0.0, message: task.message, signature: candidate.signature }
    }
}
