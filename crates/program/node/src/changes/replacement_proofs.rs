//! Stores proof that a cluster change has replaced this node's current cluster lock, or an earlier one, with a newer lock. The proof
//! consists of operators' signed reports that the change has finished. `reconfiguration::ReplacementProofs` verifies them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use reconfiguration::{Body, Evidence, Rejection, Replacement, ReplacementProofs, SuggestionPool};
use store::DataDirectory;
use store::cluster_files::Membership;
use tokio::sync::watch;

/// This node's store of proofs that a cluster lock has been replaced by a newer one. All clones share the same state.
///
/// A proof is a set of reports, signed by the operators, that a cluster change has finished. A proof about the current lock tells this node
/// that it is outdated. Proofs about earlier locks are kept for peers that missed the change. The store may be empty.
#[derive(Clone)]
pub(crate) struct KnownProofs {
    data: DataDirectory,
    proofs: watch::Sender<ReplacementProofs>,
    needs_write: Arc<AtomicBool>,
}

impl KnownProofs {
    /// Loads from disk the operators' signed reports that a newer cluster lock has replaced one of this node's locks. Also loads the IDs of
    /// the suggested cluster changes that the operators have abandoned.
    pub(crate) fn open(data: DataDirectory, membership: &Membership) -> Result<KnownProofs, store::Error> {
        let proofs = store::replacement_proofs::read(&data, &membership.lock, &membership.key)?;
        Ok(KnownProofs { data, proofs: watch::Sender::new(proofs), needs_write: Arc::default() })
    }

    pub(crate) fn watch(&self) -> watch::Receiver<ReplacementProofs> {
        self.proofs.subscribe()
    }

    /// Verifies `evidence` and stores whatever is new, also on disk. The evidence consists of operators' signed reports that a newer
    /// cluster lock has replaced one of this node's locks.
    pub(super) fn add_evidence(&self, evidence: &Evidence) -> Result<(), Rejection> {
        let mut outcome = Ok(());
        // The closure returns whether the proofs have changed, and so need to be written.
        self.update(|proofs| match proofs.take_evidence(evidence) {
            Ok(is_new) => is_new,
            Err(rejection) => {
                outcome = Err(rejection);
                false
            }
        });
        outcome
    }

    /// Copies two things from `pool`, the node's set of suggested cluster changes, into these proofs: the operators' signed reports that a
    /// change has finished, and the suggestions to remove operators from the cluster.
    ///
    /// The pool is deleted when the node restarts with the new cluster lock. The copies are still needed after that, to prove to other
    /// nodes that the old lock is outdated.
    pub(super) fn add_reports_from(&self, pool: &SuggestionPool) {
        // Pass every suggestion that makes new shares; `add_evidence` picks out those that remove operators.
        let possible_removals = pool.suggestions_with_new_shares().cloned().collect();
        let evidence = Evidence { reports: pool.reports(), removals: possible_removals };
        // This cannot fail, because the pool has already verified the reports with the same keys.
        let _ = self.add_evidence(&evidence);
        // A peer that still runs an older lock can verify only reports about that lock. So pass each of our own reports to `report`, which
        // signs it again for the older locks with the same key shares.
        for own_report in evidence.reports.iter().filter(|report| report.operator == pool.me().0) {
            if let Body::Changed { id, last_epoch } = own_report.body {
                self.update(|proofs| proofs.report(Replacement { last_epoch, id }));
            }
        }
    }

    /// Calls `modify` on the stored proofs that cluster locks were replaced. If `modify` returns true, notifies the watchers and writes the
    /// proofs to disk.
    ///
    /// If the write fails, the node still acts on the proofs in memory. The next call retries the write.
    fn update(&self, modify: impl FnOnce(&mut ReplacementProofs) -> bool) {
        self.proofs.send_if_modified(|proofs| {
            let has_changed = modify(proofs);
            if has_changed || self.needs_write.load(Ordering::SeqCst) {
                // If the proofs are unchanged, this write is a retry, and its failure is not logged again.
                let is_first_attempt = has_changed;
                self.write_to_disk(proofs, is_first_attempt);
            }
            has_changed
        });
    }

    /// Writes to disk the operators' signed reports that a newer cluster lock has replaced one of this node's locks. If that fails, sets
    /// `needs_write` so that the write is retried. Logs the failure only on the first attempt.
    fn write_to_disk(&self, proofs: &ReplacementProofs, is_first_attempt: bool) {
        let result = store::replacement_proofs::write(&self.data, proofs);
        self.needs_write.store(result.is_err(), Ordering::SeqCst);
        if let Err(error) = result
            && is_first_attempt
        {
            tracing::warn!(topic = "change", %error, "Failed to save proof that a cluster lock was replaced");
        }
    }
}
