//! Gloas fork dates and readiness advice, shared by the running node and `phalanx check`.

mod advice;
mod gaps;
mod line;

use cluster::Network;
use eth::{Epoch, FAR_FUTURE_EPOCH, Fork, Spec};

pub use self::gaps::{Component, ExecutionProblem, Gap, GapKinds, Grade, TestResponse};
pub use self::line::{ForkReadiness, fork_line};
use crate::step::Step;
use crate::words::Advice;

/// The announced first epochs of Gloas. A fork can be postponed, so they serve only for warnings, and never for signing.
const ANNOUNCED: [(&str, Epoch); 2] = [("mainnet", Epoch(505_600)), ("hoodi", Epoch(143_616))];

/// Returns the advice for an operator whose beacon node has an outdated Gloas schedule. Such a beacon node has no Gloas epoch, or an
/// earlier one than the announced epoch in `ANNOUNCED`.
///
/// A later epoch is not outdated, because the fork may have been postponed since this release.
pub fn announcement_missed() -> Advice {
    Advice::new(
        "the beacon node has not scheduled Gloas for the announced date and will not follow the chain after the fork",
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

/// The first epoch of Gloas. `None` if the chain has not scheduled that fork.
pub fn first_epoch(spec: &Spec) -> Option<Epoch> {
    let gloas = spec.forks.iter().find(|scheduled| scheduled.fork == Fork::Gloas)?;
    if gloas.epoch == FAR_FUTURE_EPOCH { None } else { Some(gloas.epoch) }
}

/// Returns the start of Gloas in Unix seconds, or `None` if the chain has not scheduled it.
pub fn begins(spec: &Spec) -> Option<u64> {
    Some(start_of(spec, first_epoch(spec)?))
}

/// Returns the announced start of Gloas, in Unix seconds, if the fork schedule in `spec` is outdated. The schedule is outdated if it omits
/// Gloas, or starts Gloas before the announced date.
///
/// A later date in `spec` does not count as outdated, because the fork may have been postponed after this release was made. Also returns
/// `None` if this release knows of no announcement for the network.
pub fn missed_announcement(spec: &Spec) -> Option<u64> {
    let network = public_network(spec)?;
    let (_, announced) = ANNOUNCED.into_iter().find(|(name, _)| *name == network.name)?;
    if first_epoch(spec).is_some_and(|scheduled| scheduled >= announced) {
        return None;
    }
    Some(start_of(spec, announced))
}

/// Returns the public network that `spec` describes. `None` for a local chain, even if it reuses a public network's fork version.
pub fn public_network(spec: &Spec) -> Option<Network> {
    let network = Network::from_fork_version(spec.genesis.genesis_fork_version);
    network.filter(|network| network.genesis_time == spec.genesis.genesis_time)
}

fn start_of(spec: &Spec, epoch: Epoch) -> u64 {
    let epoch_ms = spec.slots_per_epoch.saturating_mul(spec.slot_duration_ms);
    spec.genesis.genesis_time.saturating_add(epoch.0.saturating_mul(epoch_ms) / 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_public_network_without_the_announced_date_or_a_later_one_has_missed_it() {
        for (name, is_public, epoch, expected) in [
            ("mainnet", true, FAR_FUTURE_EPOCH.0, Some(1_800_974_423)),
            ("mainnet", true, 505_600, None),
            ("mainnet", true, 510_000, None),
            ("mainnet", false, FAR_FUTURE_EPOCH.0, None),
            ("hoodi", true, 132_352, Some(1_797_361_944)),
            ("hoodi", true, 143_616, None),
            ("gnosis", true, FAR_FUTURE_EPOCH.0, None),
        ] {
            let network = Network::from_name(name).expect("it is known");
            let genesis = eth::Genesis {
                genesis_time: if is_public { network.genesis_time } else { 7 },
                genesis_validators_root: eth::Root::ZERO,
                genesis_fork_version: network.genesis_fork_version,
            };
            let mut spec = Spec::local(eth::Preset::Mainnet, genesis, 12_000, Fork::Fulu);
            spec.forks
                .iter_mut()
                .find(|scheduled| scheduled.fork == Fork::Gloas)
                .expect("it is known")
                .epoch = Epoch(epoch);
            assert_eq!(missed_announcement(&spec), expected, "{name} at {epoch}");
        }
    }

    #[test]
    fn the_fork_begins_with_its_epoch() {
        let genesis = eth::Genesis {
            genesis_time: 1_606_824_023,
            genesis_validators_root: eth::Root::ZERO,
            genesis_fork_version: eth::Version([0; 4]),
        };
        let mut spec = Spec::local(eth::Preset::Mainnet, genesis, 12_000, Fork::Fulu);
        assert_eq!(begins(&spec), None);
        let gloas =
            spec.forks.iter_mut().find(|scheduled| scheduled.fork == Fork::Gloas).expect("it is known");
        gloas.epoch = eth::Epoch(505_600);
        assert_eq!(begins(&spec), Some(1_800_974_423));
    }
}
