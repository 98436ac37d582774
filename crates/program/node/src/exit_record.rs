//! Records on disk which voluntary exit signatures this node has given out, so that the operator can see who may be able to exit a
//! validator. A failure to record one never delays the exit.

use duty::{PartialSet, Signed};
use reconfiguration::exit_record::{ExitRecord, Holder};
use store::DataDirectory;

/// Records on disk that this node has sent its peers its partial signatures of the voluntary exits in `set`. Whoever holds such signatures
/// may be able to exit the validators, so the operator needs to know where they went.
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
