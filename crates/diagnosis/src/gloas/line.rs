//! The one line that `status`, `check` and the dashboard always have about the fork.

use cluster::utc_time;
use serde::{Deserialize, Serialize};

use super::Grade;

/// How a node stands for Gloas, the best first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ForkReadiness {
    /// Every test has passed.
    Ready,
    /// No test has failed, but some have shown nothing.
    #[default]
    Untested,
    /// A condition is unmet.
    NotReady,
}

impl From<Grade> for ForkReadiness {
    fn from(grade: Grade) -> ForkReadiness {
        match grade {
            Grade::Unmet => ForkReadiness::NotReady,
            Grade::Unknown => ForkReadiness::Untested,
        }
    }
}

/// The fork's date and the readiness for it. `begins` is the beacon nodes' date, and `missed` is an announced one that they lack. All
/// times are Unix seconds.
pub fn fork_line(begins: Option<u64>, missed: Option<u64>, now: u64, readiness: ForkReadiness) -> String {
    let date = match (missed, begins) {
        (Some(announced), _) => format!("Gloas is announced for {}", utc_time(announced)),
        (None, Some(begins)) if now < begins => format!("Gloas begins at {}", utc_time(begins)),
        (None, Some(begins)) => format!("Gloas began at {}", utc_time(begins)),
        (None, None) => return "Gloas has no date on this chain: untested".to_owned(),
    };
    match readiness {
        ForkReadiness::Ready => format!("{date}: ready, as far as this node can test"),
        ForkReadiness::Untested => format!("{date}: untested in part"),
        ForkReadiness::NotReady => format!("{date}: not ready"),
    }
}
