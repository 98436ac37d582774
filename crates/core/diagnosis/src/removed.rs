//! Validators that have left the cluster. They stay this node's concern while it has their key shares.

use cluster::GroupKey;
use serde::{Deserialize, Serialize};

/// For how many epochs in a row a validator must have missed its attestation to count as silent.
const SILENT_EPOCHS: u8 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovedValidator {
    pub public_key: GroupKey,
    pub state: RemovedState,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RemovedState {
    /// A deposit may still be queued.
    NotOnChain,
    AwaitingActivation,
    /// It is active, and nobody attests for it.
    Silent,
    AttestingElsewhere,
    /// It is exiting, has exited, or was slashed.
    Exited,
    /// It is active, and the chain has not shown yet whether anybody attests for it.
    #[default]
    #[serde(other)]
    Unknown,
}

impl RemovedState {
    /// Whether the validator no longer depends on the operators' key shares for a hand-over or an exit.
    pub fn is_settled(self) -> bool {
        matches!(self, RemovedState::AttestingElsewhere | RemovedState::Exited)
    }

    /// Completes "the validator …".
    pub fn text(self) -> &'static str {
        match self {
            RemovedState::NotOnChain => "is not on chain, but its deposit may be queued",
            RemovedState::AwaitingActivation => "is awaiting activation",
            RemovedState::Silent => "is active, and nobody attests for it",
            RemovedState::AttestingElsewhere => "is attesting elsewhere",
            RemovedState::Exited => "is exiting or has exited",
            RemovedState::Unknown => "has not been seen attesting elsewhere",
        }
    }
}

/// Follows an active validator's attestations after its last epoch in the cluster.
#[derive(Clone, Copy, Debug, Default)]
pub struct Attendance {
    has_attested: bool,
    misses_in_a_row: u8,
}

impl Attendance {
    pub fn note(&mut self, has_attested: bool) {
        self.has_attested |= has_attested;
        self.misses_in_a_row = if has_attested { 0 } else { self.misses_in_a_row.saturating_add(1) };
    }

    pub fn state(self) -> RemovedState {
        if self.misses_in_a_row >= SILENT_EPOCHS {
            RemovedState::Silent
        } else if self.has_attested {
            RemovedState::AttestingElsewhere
        } else {
            RemovedState::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use super::RemovedState::{AttestingElsewhere, Silent, Unknown};
    use super::*;

    #[test]
    fn one_miss_is_no_silence_and_one_attestation_ends_it() {
        let mut attendance = Attendance::default();
        let states = [false, false, true, false, false].map(|has_attested| {
            attendance.note(has_attested);
            attendance.state()
        });
        assert_eq!(states, [Unknown, Silent, AttestingElsewhere, AttestingElsewhere, Silent]);
    }

    #[test]
    fn the_json_is_stable() {
        let removed = RemovedValidator {
            public_key: GroupKey(eth::PublicKeyBytes([1; 48])),
            state: AttestingElsewhere,
        };
        let json = format!(r#"{{"public_key":"0x{}","state":"attesting_elsewhere"}}"#, "01".repeat(48));
        assert_eq!(serde_json::to_string(&removed).expect("JSON"), json);
    }
}
