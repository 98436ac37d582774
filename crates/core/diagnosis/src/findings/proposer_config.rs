//! The findings about the validator client's `proposer-config.json`.

use crate::facts::{Facts, ProposerConfigState};
use crate::status::{Finding, Level, Subject};

pub(super) fn problem(facts: &Facts) -> Option<Finding> {
    let ProposerConfigState::Problem { cause, help } = &facts.proposer_config else { return None };
    Some(of_proposer_config(cause, help))
}

/// Returns the warning to show the operator when the validator client's `proposer-config.json` differs from the cluster's settings, or
/// cannot be read or written.
pub fn of_proposer_config(cause: &str, help: &str) -> Finding {
    let title = "Proposer config mismatch";
    let consequence =
        "Fees may go to an unexpected address, and after the Gloas fork the cluster may lose builder bids.";
    Finding::new(Subject::ProposerConfig, Level::Poor, title, consequence, help).because(cause)
}

pub(super) fn restart(facts: &Facts) -> Option<Finding> {
    (facts.proposer_config == ProposerConfigState::Rewritten).then(|| {
        Finding::new(
            Subject::ClientRestart,
            Level::Poor,
            "Proposer config updated",
            "A validator client keeps its old settings until it restarts.",
            "Restart the validator client if you have not already. This reminder disappears after an hour.",
        )
        .because("Phalanx has updated proposer-config.json")
    })
}
