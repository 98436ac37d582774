//! Formats the line that gives the Gloas fork's date and whether the node is ready for it. `phalanx status`, `phalanx check` and the
//! dashboard always show this line.

use cluster::utc_minute;
use serde::{Deserialize, Serialize};

use super::Grade;

/// A node's readiness for the Gloas fork, ordered from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ForkReadiness {
    /// The node's beacon nodes, signers and other components have passed all Gloas readiness tests.
    Ready,
    /// None of the Gloas readiness tests of the node's beacon nodes, signers and other components has failed, but some have no conclusive
    /// result.
    #[default]
    Untested,
    /// A component that the node depends on, such as a beacon node or a signer, is known not to be ready for Gloas.
    NotReady,
}

impl ForkReadiness {
    /// Returns the status text to show the operator. `Ready` reads "readiness checks passed" rather than "ready", because no test before
    /// the fork can prove that the node will work after it.
    pub fn text(self) -> &'static str {
        match self {
            ForkReadiness::Ready => "readiness checks passed",
            ForkReadiness::Untested => "readiness not fully verified",
            ForkReadiness::NotReady => "not ready",
        }
    }
}

impl From<Grade> for ForkReadiness {
    fn from(grade: Grade) -> ForkReadiness {
        match grade {
            Grade::Unmet => ForkReadiness::NotReady,
            Grade::Unknown => ForkReadiness::Untested,
        }
    }
}

/// Formats the Gloas fork's date and the node's readiness for it. All times are Unix seconds.
///
/// `begins` is the date that the beacon nodes have scheduled, if any. `missed` is the publicly announced date, and is set only if the
/// beacon nodes have failed to schedule the fork for that date. If set, it is shown instead of `begins`.
pub fn fork_line(begins: Option<u64>, missed: Option<u64>, now: u64, readiness: ForkReadiness) -> String {
    let date = match (missed, begins) {
        (Some(announced), _) => format!("announced for {}", utc_minute(announced)),
        (None, Some(begins)) if now < begins => utc_minute(begins),
        (None, Some(begins)) => format!("active since {}", utc_minute(begins)),
        (None, None) => return "not scheduled on this network".to_owned(),
    };
    format!("{date}, {}", readiness.text())
}
