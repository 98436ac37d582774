//! Logs the brake, and the checks that look for a second signer.

use diagnosis::explanation;
use duty::{BrakeCauses, Evidence, EvidenceKind, GapWait};

pub(super) fn log_brake(causes: &BrakeCauses) {
    if causes.is_empty() {
        return tracing::info!(topic = "ledger", "Slashing brake released: signing can resume");
    }

    let text = explanation::brake(causes).text();
    if causes.slashed.is_empty() {
        tracing::error!(
            topic = "ledger",
            text,
            "Slashing brake engaged: signing halted because of a second signer"
        );
    } else {
        tracing::error!(
            topic = "ledger",
            text,
            "Slashing brake engaged: signing halted because a validator was slashed"
        );
    }
}

pub(super) fn log_evidence(Evidence { slot, validator, kind }: Evidence) {
    const HELP: &str = "find out what else is signing with its key";
    match kind {
        EvidenceKind::DoubleVote => tracing::error!(
            topic = "ledger", %slot, %validator, help = HELP,
            "Found an attestation from this validator that differs from the cluster's"
        ),
        EvidenceKind::ForeignBlock => tracing::error!(
            topic = "ledger", %slot, %validator, help = HELP,
            "Found a block from this validator that the cluster did not agree on"
        ),
        EvidenceKind::ForeignAttestation => tracing::warn!(
            topic = "ledger", %slot, %validator,
            "Found an attestation from this validator that this node did not sign"
        ),
    }
}

pub(super) fn log_gap_wait(wait: Option<GapWait>) {
    match wait.map(|wait| explanation::gap(wait).text()) {
        Some(text) => {
            tracing::warn!(topic = "ledger", text, "Not signing until a second signer is ruled out")
        }
        None => {
            tracing::info!(topic = "ledger", "No longer waiting to rule out a second signer")
        }
    }
}

pub(super) fn log_progress(remaining: usize) {
    tracing::info!(topic = "ledger", remaining, "Doppelganger check passed for some validators");
}
