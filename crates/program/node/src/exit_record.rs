//! Records which voluntary exit signatures this node has sent to others. A failure to record one never delays the exit.

use duty::{PartialSet, Signed};
use reconfiguration::exit_record::{ExitRecord, Holder};
use store::DataDirectory;

/// Records the partial exits that the node sends to its peers.
pub(crate) fn note_sent(data: &DataDirectory, set: &PartialSet) {
    let mut exits = Vec::new();
    for (key, partial) in &set.partials {
        if let Signed::Exit(exit) = partial.signed {
            exits.push((*key, exit));
        }
    }
    if let Err(error) = store::exit_record::add(data, &ExitRecord::of(Holder::Cluster, &exits)) {
        log_failure(&error);
    }
}

pub(crate) fn log_failure(error: &store::Error) {
    tracing::warn!(topic = "exit", %error, "Failed to record who received exit signatures");
}
