//! The fork schedule of a local test chain, written as `fulu@0,gloas@2,heze@3`.

use std::fmt;
use std::str::FromStr;

use super::{FAR_FUTURE_EPOCH, Spec};
use crate::{Epoch, Fork, UnknownFork};

/// The forks that a local test chain can run.
const FORKS: [Fork; 4] = [Fork::Fulu, Fork::Gloas, Fork::Heze, Fork::Izar];

/// The first epoch of each fork on a local test chain. By default, the chain stays at Heze.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalForks([Epoch; FORKS.len()]);

impl Default for LocalForks {
    fn default() -> LocalForks {
        LocalForks::HEZE
    }
}

/// The error for a text that is no fork schedule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidForks {
    /// An entry has no `@`, or no number after it.
    #[error("expected FORK@EPOCH or a list of them, such as fulu@0,gloas@2,heze@3")]
    Syntax,
    /// An entry names an unknown fork.
    #[error(transparent)]
    Unknown(#[from] UnknownFork),
    /// The chain would have to start before Fulu.
    #[error("the chain cannot start before {first}: use {first}@0 or a later fork", first = FORKS[0])]
    TooOld,
    /// The second fork is listed after the first, but is not a later fork, or has an earlier epoch.
    #[error("{1} cannot follow {0}: list each fork once and in order, with epochs that do not decrease")]
    Order(Fork, Fork),
}

impl LocalForks {
    /// A chain that stays at Heze, the last fork with BLS keys.
    pub const HEZE: LocalForks = LocalForks([Epoch(0), Epoch(0), Epoch(0), FAR_FUTURE_EPOCH]);
    /// A chain that stays at Fulu, the last fork whose blocks contain their payloads.
    pub const FULU: LocalForks = LocalForks([Epoch(0), FAR_FUTURE_EPOCH, FAR_FUTURE_EPOCH, FAR_FUTURE_EPOCH]);

    /// Returns the schedule with `fork` at `epoch`. Earlier forks that had not begun by then begin in the same epoch.
    #[must_use]
    pub fn with(mut self, fork: Fork, epoch: Epoch) -> LocalForks {
        for (each, first) in FORKS.into_iter().zip(&mut self.0) {
            *first = if each < fork {
                epoch.min(*first)
            } else if each == fork {
                epoch
            } else {
                epoch.max(*first)
            };
        }
        self
    }

    /// Returns the fork at genesis, and each later fork that is scheduled, with their first epochs.
    pub fn scheduled(self) -> impl Iterator<Item = (Fork, Epoch)> {
        let at_genesis = self.0.iter().rposition(|epoch| *epoch == Epoch(0)).unwrap_or(0);
        FORKS.into_iter().zip(self.0).skip(at_genesis).filter(|(_, epoch)| *epoch != FAR_FUTURE_EPOCH)
    }

    /// Returns the last fork that is scheduled, and its first epoch.
    pub fn last(self) -> (Fork, Epoch) {
        self.scheduled().last().unwrap_or((FORKS[0], Epoch(0)))
    }

    /// Returns `spec`, which comes from [`Spec::local`], with this schedule.
    pub fn apply(self, mut spec: Spec) -> Spec {
        for scheduled in &mut spec.forks {
            let position = FORKS.iter().position(|fork| *fork == scheduled.fork);
            scheduled.epoch = position.map_or(Epoch(0), |position| self.0[position]);
        }
        spec
    }
}

impl FromStr for LocalForks {
    type Err = InvalidForks;

    /// Without an entry for epoch 0, the chain starts at the fork before the first one named. A fork that is left out between two others
    /// begins with the later one.
    fn from_str(text: &str) -> Result<LocalForks, InvalidForks> {
        let mut forks = LocalForks::FULU;
        let mut previous: Option<(Fork, Epoch)> = None;

        for entry in text.split(',') {
            let (name, epoch) = entry.trim().split_once('@').ok_or(InvalidForks::Syntax)?;
            let fork: Fork = name.parse()?;
            let epoch: Epoch = epoch.parse().map_err(|_| InvalidForks::Syntax)?;

            match previous {
                Some((before, since)) if fork <= before || epoch < since => {
                    return Err(InvalidForks::Order(before, fork));
                }
                Some(_) => {}
                None => {
                    let first = if epoch == Epoch(0) { Some(fork) } else { fork.previous() };
                    let first = first.filter(|first| FORKS.contains(first)).ok_or(InvalidForks::TooOld)?;
                    forks = forks.with(first, Epoch(0));
                }
            }
            forks = forks.with(fork, epoch);
            previous = Some((fork, epoch));
        }
        Ok(forks)
    }
}

impl fmt::Display for LocalForks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entries: Vec<String> = self.scheduled().map(|(fork, epoch)| format!("{fork}@{epoch}")).collect();
        f.write_str(&entries.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chain_starts_at_the_fork_before_the_first_one_named() {
        for (text, expected) in [
            ("fulu@0,gloas@2,heze@3", "fulu@0,gloas@2,heze@3"),
            ("gloas@2", "fulu@0,gloas@2"),
            ("heze@3", "gloas@0,heze@3"),
            ("fulu@0,heze@3", "fulu@0,gloas@3,heze@3"),
            ("Gloas@1, heze@1", "fulu@0,gloas@1,heze@1"),
            ("fulu@0", "fulu@0"),
            ("gloas@0", "gloas@0"),
            ("gloas@0,heze@0", "heze@0"),
        ] {
            assert_eq!(text.parse::<LocalForks>().expect(text).to_string(), expected);
        }
    }

    #[test]
    fn the_default_is_the_latest_fork() {
        assert_eq!(LocalForks::default().last(), (Fork::Heze, Epoch(0)));
        assert_eq!(LocalForks::default(), LocalForks::HEZE);
    }

    #[test]
    fn invalid_schedules_are_refused_with_the_cause() {
        for (text, cause) in [
            ("", "expected FORK@EPOCH"),
            ("gloas", "expected FORK@EPOCH"),
            ("gloas@-1", "expected FORK@EPOCH"),
            ("gloas@2,", "expected FORK@EPOCH"),
            ("zeta@2", "unknown fork"),
            ("fulu@2", "cannot start before fulu"),
            ("electra@0,gloas@2", "cannot start before fulu"),
            ("heze@2,gloas@3", "gloas cannot follow heze"),
            ("gloas@2,gloas@3", "gloas cannot follow gloas"),
            ("gloas@3,heze@2", "heze cannot follow gloas"),
        ] {
            let refused = text.parse::<LocalForks>().expect_err(text).to_string();
            assert!(refused.contains(cause), "{text}: {refused}");
        }
    }
}
