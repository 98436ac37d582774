//! Stores the proofs that this node's cluster locks were replaced. The rules are in `reconfiguration::ReplacementProofs`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use reconfiguration::{Body, Evidence, Rejection, Replacement, ReplacementProofs, SuggestionPool};
use store::DataDirectory;
use store::cluster_files::Membership;
use tokio::sync::watch;

/// This module's log target, fixed because log filters and the JSON log depend on it.
const LOG_TARGET: &str = "node::changes::ends";

/// Holds the operators' signed reports which prove that the cluster has replaced this node's current lock, or an earlier one, with a newer
/// lock. All clones share the same state.
#[derive(Clone)]
pub(crate) struct KnownProofs {
    data: DataDirectory,
    proofs: watch::Sender<ReplacementProofs>,
    needs_write: Arc<AtomicBool>,
}

impl KnownProofs {
    /// Reads the stored proofs that locks were replaced, and the list of abandoned changes.
    pub(crate) fn open(data: DataDirectory, membership: &Membership) -> Result<KnownProofs, store::Error> {
        let proofs = store::replacement_proofs::read(&data, &membership.lock, &membership.key)?;
        let known = KnownProofs { data, proofs: watch::Sender::new(proofs), needs_write: Arc::default() };
        // Release 0.3.0 recorded each abandoned change in a marker file. `read` has merged these markers into the proofs. Write the proofs
        // back to their own file, because backups include that file.
        let has_abandoned_changes = !known.proofs.borrow().void_changes().is_empty();
        if has_abandoned_changes {
            let is_first_attempt = true;
            known.write_to_disk(&known.proofs.borrow(), is_first_attempt);
        }
        Ok(known)
    }

    pub(crate) fn watch(&self) -> watch::Receiver<ReplacementProofs> {
        self.proofs.subscribe()
    }

    /// Verifies another node's proofs that locks were replaced, and adds them to this node's proofs. New proofs are written to disk.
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

    /// Saves the operators' signed reports that a cluster change has finished, and the changes that removed operators. Both come from
    /// `pool`, which is deleted when the node restarts with the next lock. They are still needed after that, as proof that the old lock was
    /// replaced.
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

    /// Calls `modify` on the known `ReplacementProofs`, and writes them to disk if `modify` returns true.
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

    /// Writes to disk the proofs that cluster locks were replaced. If that fails, sets `needs_write` so that the write is retried. Logs the
    /// failure only on the first attempt.
    fn write_to_disk(&self, proofs: &ReplacementProofs, is_first_attempt: bool) {
        let result = store::replacement_proofs::write(&self.data, proofs);
        self.needs_write.store(result.is_err(), Ordering::SeqCst);
        if let Err(error) = result
            && is_first_attempt
        {
            tracing::warn!(target: LOG_TARGET, topic = "change", %error, "Failed to save proof that a cluster lock was replaced");
        }
    }
}
