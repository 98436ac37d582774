//! The one-line Gloas summary that `status`, `check` and the dashboard always show.

use serde::{Deserialize, Serialize};

use super::Grade;
use crate::words::utc_minute;

/// A node's readiness for the Gloas fork, ordered from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ForkReadiness {
    /// Every test has passed.
    Ready,
    /// No test has failed, but some have no conclusive result.
    #[default]
    Untested,
    /// A requirement is unmet.
    NotReady,
}

impl ForkReadiness {
    /// Returns the text to display. No test before the fork can prove readiness, so the text only says that the checks have passed.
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

/// Formats the Gloas fork's date and the readiness for it. `begins` is the date that the beacon nodes have scheduled. `missed` is the
/// publicly announced date, if the beacon nodes have failed to schedule it. All times are Unix seconds.
pub fn fork_line(begins: Option<u64>, missed: Option<u64>, now: u64, readiness: ForkReadiness) -> String {
    let date = match (missed, begins) {
        (Some(announced), _) => format!("announced for {}", utc_minute(announced)),
        (None, Some(begins)) if now < begins => utc_minute(begins),
        (None, Some(begins)) => format!("active since {}", utc_minute(begins)),
        (None, None) => return "not scheduled on this network".to_owned(),
    };
    format!("{date}, {}", readiness.text())
}
