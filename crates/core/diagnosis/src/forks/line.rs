//! Formats the line that gives the next fork's date and whether the node is ready for it. `phalanx status`, `phalanx check` and the
//! dashboard always show this line.

use cluster::utc_minute;
use eth::Fork;
use serde::{Deserialize, Serialize};

use super::dates::{ForkDates, UnsupportedFork};
use super::gaps::Grade;
use crate::words::capitalized;

/// A node's readiness for the scheduled forks, ordered from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ForkReadiness {
    /// The node's beacon nodes, signers and other components have passed all readiness tests.
    Ready,
    /// None of the readiness tests of the node's beacon nodes, signers and other components has failed, but some have no conclusive
    /// result.
    #[default]
    Untested,
    /// A component that the node depends on, such as a beacon node or a signer, is known not to be ready.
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

/// The fork that an operator has to care about next, with its date and the node's readiness.
pub struct ForkLine {
    /// The fork's name in lower case.
    pub name: String,
    /// The fork's scheduled or announced start, in Unix seconds.
    pub begins: Option<u64>,
    pub readiness: ForkReadiness,
    pub text: String,
}

impl ForkLine {
    /// `tested` is the result of the readiness tests, which cover all scheduled forks that this release supports.
    pub fn new(dates: &ForkDates, now: u64, tested: ForkReadiness) -> ForkLine {
        let date = |begins: u64| {
            if now < begins { utc_minute(begins) } else { format!("active since {}", utc_minute(begins)) }
        };
        let line =
            |name: &str, begins, readiness, text| ForkLine { name: name.to_owned(), begins, readiness, text };
        let next = dates.next(now);

        if let Some(missed) = dates.missed {
            let text =
                format!("announced for {}, {}", utc_minute(missed.begins), ForkReadiness::NotReady.text());
            return line(missed.fork.name(), Some(missed.begins), ForkReadiness::NotReady, text);
        }
        if let Some(UnsupportedFork { fork, begins }) = &dates.unsupported
            && next.is_none_or(|next| next.begins <= now || *begins <= next.begins)
        {
            let text = format!("{}, not supported", date(*begins));
            return line(&fork.name, Some(*begins), ForkReadiness::NotReady, text);
        }
        let Some(next) = next else {
            return line(Fork::Gloas.name(), None, tested, "not scheduled on this network".to_owned());
        };

        let later = dates.scheduled.iter().filter(|later| later.fork > next.fork);
        let later = later.map(|later| format!("then {} on {}", later.fork.title(), utc_minute(later.begins)));
        let parts: Vec<String> =
            [date(next.begins)].into_iter().chain(later).chain([tested.text().to_owned()]).collect();
        line(next.fork.name(), Some(next.begins), tested, parts.join(", "))
    }
}

/// Returns the label of a [`ForkLine`] with this name, such as `Heze fork`.
pub fn fork_label(name: &str) -> String {
    capitalized(format!("{} fork", name.replace('_', " ")).trim_start())
}
