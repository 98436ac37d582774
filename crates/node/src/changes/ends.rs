//! Keeps the ends of this node's locks. `change::Ends` has the rules.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use change::{Board, Body, End, Ends, Evidence, Refusal};
use store::DataDirectory;
use store::cluster_files::Membership;
use tokio::sync::watch;

/// What the node knows. Clones share it.
#[derive(Clone)]
pub(crate) struct KnownEnds {
    data: DataDirectory,
    ends: watch::Sender<Ends>,
    is_unstored: Arc<AtomicBool>,
}

impl KnownEnds {
    pub(crate) fn open(data: DataDirectory, membership: &Membership) -> Result<KnownEnds, store::Error> {
        let ends = store::ends::read(&data, &membership.lock, &membership.key)?;
        let known = KnownEnds { data, ends: watch::Sender::new(ends), is_unstored: Arc::default() };
        // Release 0.3.0 has noted void changes elsewhere, where no backup finds them.
        known.update(|ends| !ends.void_changes().is_empty());
        Ok(known)
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Ends> {
        self.ends.subscribe()
    }

    /// Takes what another node has told, and stores what is new.
    pub(super) fn take(&self, evidence: &Evidence) -> Result<(), Refusal> {
        let mut taken = Ok(false);
        self.update(|ends| {
            taken = ends.take_evidence(evidence);
            taken == Ok(true)
        });
        taken.map(drop)
    }

    /// Takes the reports on the board, which is deleted at the switch.
    pub(super) fn follow(&self, board: &Board) {
        let evidence =
            Evidence { reports: board.reports(), removals: board.finished_suggestions().cloned().collect() };
        // The board has verified them with the same keys.
        let _ = self.take(&evidence);
        for own in evidence.reports.iter().filter(|report| report.operator == board.me().0) {
            if let Body::Changed { id, last_epoch } = own.body {
                self.update(|ends| ends.report(End { last_epoch, id }));
            }
        }
    }

    /// The node obeys an end also if it cannot store it, and tries again at each call.
    fn update(&self, change: impl FnOnce(&mut Ends) -> bool) {
        self.ends.send_if_modified(|ends| {
            let is_new = change(ends);
            if is_new || self.is_unstored.load(Ordering::SeqCst) {
                let failure = store::ends::write(&self.data, ends).err();
                self.is_unstored.store(failure.is_some(), Ordering::SeqCst);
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
