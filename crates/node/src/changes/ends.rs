//! Stores the proofs that this node's cluster locks have ended. The rules are in `change::Ends`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use change::{Board, Body, End, Ends, Evidence, Refusal};
use store::DataDirectory;
use store::cluster_files::Membership;
use tokio::sync::watch;

/// The node's knowledge of which of its locks have ended. All clones share one state.
#[derive(Clone)]
pub(crate) struct KnownEnds {
    data: DataDirectory,
    ends: watch::Sender<Ends>,
    needs_write: Arc<AtomicBool>,
}

impl KnownEnds {
    pub(crate) fn open(data: DataDirectory, membership: &Membership) -> Result<KnownEnds, store::Error> {
        let ends = store::ends::read(&data, &membership.lock, &membership.key)?;
        let known = KnownEnds { data, ends: watch::Sender::new(ends), needs_write: Arc::default() };
        // Release 0.3.0 stored void changes in a file that backups lack. Writing the ends again moves them into a file that backups
        // include.
        known.update(|ends| !ends.void_changes().is_empty());
        Ok(known)
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Ends> {
        self.ends.subscribe()
    }

    /// Verifies and adds the evidence from another node, and stores it if it is new.
    pub(super) fn take(&self, evidence: &Evidence) -> Result<(), Refusal> {
        let mut result = Ok(false);
        self.update(|ends| {
            result = ends.take_evidence(evidence);
            result == Ok(true)
        });
        result.map(drop)
    }

    /// Copies the reports of finished changes from the board, because the board is deleted at the switch to the next lock.
    pub(super) fn add_reports_from(&self, board: &Board) {
        let evidence =
            Evidence { reports: board.reports(), removals: board.finished_suggestions().cloned().collect() };
        // This cannot fail, because the board has already verified the reports with the same keys.
        let _ = self.take(&evidence);
        for own in evidence.reports.iter().filter(|report| report.operator == board.me().0) {
            if let Body::Changed { id, last_epoch } = own.body {
                self.update(|ends| ends.report(End { last_epoch, id }));
            }
        }
    }

    /// Applies `change` to the ends, and writes them to disk if it returns true. If the write fails, the node still obeys the new ends, and
    /// retries the write at the next call.
    fn update(&self, change: impl FnOnce(&mut Ends) -> bool) {
        self.ends.send_if_modified(|ends| {
            let is_new = change(ends);
            if is_new || self.needs_write.load(Ordering::SeqCst) {
                let failure = store::ends::write(&self.data, ends).err();
                self.needs_write.store(failure.is_some(), Ordering::SeqCst);
                if let Some(error) = failure
                    && is_new
                {
                    tracing::warn!(topic = "change", %error, "cannot store the end of a cluster lock");
                }
            }
            is_new
        });
    }
}
