//! Fork dates and readiness advice, shared by the running node and `phalanx check`.

mod advice;
mod dates;
mod gaps;
mod line;

use eth::{Epoch, FAR_FUTURE_EPOCH, Fork, ScheduledFork, Spec};

pub use self::dates::{ForkDate, ForkDates, UnsupportedFork, public_network};
pub use self::gaps::{Component, ExecutionProblem, Gap, GapKinds, Grade, TestResponse};
pub use self::line::{ForkLine, ForkReadiness, fork_label};
use crate::step::Step;
use crate::words::Advice;

/// Returns the advice for an operator whose beacon node has not scheduled `fork`, or has scheduled it before the announced date.
pub fn announcement_missed(fork: Fork) -> Advice {
    Advice::new(
        format!(
            "the beacon node has not scheduled {} for the announced date and will not follow the chain after the fork",
            fork.title()
        ),
        "update every beacon node and its execution client, unless the fork has been postponed",
    )
}

/// Returns the advice for a node that accepts builder blocks, but has no builders to request bids from.
pub fn builders_unlisted() -> Advice {
    Advice::new(
        "builders are enabled but the builder list is empty, and after the Gloas fork beacon nodes no longer use MEV-boost relays",
        Step::suggest_builders(
            "add builders with `phalanx suggest builders`, or choose to use none with `--none`",
        ),
    )
}

/// Returns the advice for a readiness test that has no result yet.
pub(crate) fn pending_test(cause: &str) -> Advice {
    Advice::new(cause, "wait a few minutes, or run `phalanx check` to test now")
}

/// Returns the forks from Gloas on that are active in the epoch `now` or later. The readiness tests cover all of them, because one may
/// follow another too soon for an upgrade in between.
pub fn to_test(spec: &Spec, now: Epoch) -> impl Iterator<Item = ScheduledFork> {
    spec.forks.iter().copied().filter(move |scheduled| {
        scheduled.fork >= Fork::Gloas
            && scheduled.epoch != FAR_FUTURE_EPOCH
            && scheduled.fork == spec.fork_at(scheduled.epoch.max(now))
    })
}

#[cfg(test)]
mod tests {
    use eth::LocalForks;

    use super::*;

    #[test]
    fn the_active_fork_and_all_later_ones_are_tested() {
        for (forks, now, expected) in [
            ("fulu@0", 9, &[][..]),
            ("gloas@2,heze@3", 1, &[Fork::Gloas, Fork::Heze]),
            ("gloas@2,heze@3", 2, &[Fork::Gloas, Fork::Heze]),
            ("gloas@2,heze@3", 3, &[Fork::Heze]),
            ("gloas@2,heze@2", 1, &[Fork::Heze]),
        ] {
            let spec = forks.parse::<LocalForks>().expect("a schedule").apply(crate::samples::spec());
            let tested: Vec<Fork> = to_test(&spec, Epoch(now)).map(|scheduled| scheduled.fork).collect();
            assert_eq!(tested, expected, "{forks} in epoch {now}");
        }
    }
}
