//! When the forks from Gloas on begin, according to the beacon nodes and to public announcements. All times are Unix seconds.

use cluster::{Network, utc_minute};
use eth::{Epoch, Fork, NewerFork, Spec};

use crate::words::Advice;

/// The announced first epochs of forks. A fork can be postponed, so they serve only for warnings, and never for signing.
const ANNOUNCED: [(&str, Fork, Epoch); 4] = [
    ("mainnet", Fork::Gloas, Epoch(505_600)),
    ("hoodi", Fork::Gloas, Epoch(143_616)),
    ("hoodi", Fork::Heze, Epoch(149_820)),
    ("sepolia", Fork::Heze, Epoch(374_575)),
];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ForkDates {
    /// The forks that the beacon nodes have scheduled, in order.
    pub scheduled: Vec<ForkDate>,
    /// The first announced fork that the beacon nodes omit, or schedule for an earlier date. A later date counts as a postponement.
    pub missed: Option<ForkDate>,
    pub unsupported: Option<UnsupportedFork>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForkDate {
    pub fork: Fork,
    pub begins: u64,
}

/// A scheduled fork from which on this node signs nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsupportedFork {
    pub fork: NewerFork,
    pub begins: u64,
}

impl ForkDates {
    pub fn of(spec: &Spec) -> ForkDates {
        let date = |fork: Fork, epoch: Epoch| ForkDate { fork, begins: spec.unix_time_of(epoch) };
        let since_gloas = Fork::ALL.into_iter().filter(|fork| *fork >= Fork::Gloas);
        let network = public_network(spec);
        let is_missed = |(name, fork, announced): &(&str, Fork, Epoch)| {
            network.as_ref().is_some_and(|network| network.name == *name)
                && spec.fork_epoch(*fork).is_none_or(|scheduled| scheduled < *announced)
        };

        ForkDates {
            scheduled: since_gloas.filter_map(|fork| Some(date(fork, spec.fork_epoch(fork)?))).collect(),
            missed: ANNOUNCED.into_iter().find(is_missed).map(|(_, fork, epoch)| date(fork, epoch)),
            unsupported: UnsupportedFork::of(spec),
        }
    }

    pub fn begins(&self, fork: Fork) -> Option<u64> {
        self.scheduled.iter().find(|date| date.fork == fork).map(|date| date.begins)
    }

    /// Returns the next scheduled fork that this release supports, or the active one if none is ahead.
    pub fn next(&self, now: u64) -> Option<ForkDate> {
        self.scheduled.iter().find(|date| now < date.begins).or(self.scheduled.last()).copied()
    }

    /// Whether the chain has reached a fork that this release does not support.
    pub fn is_unsupported_at(&self, now: u64) -> bool {
        self.unsupported.as_ref().is_some_and(|unsupported| unsupported.begins <= now)
    }
}

impl UnsupportedFork {
    pub fn of(spec: &Spec) -> Option<UnsupportedFork> {
        let fork = spec.newer_fork.clone()?;
        Some(UnsupportedFork { begins: spec.unix_time_of(fork.epoch), fork })
    }

    /// Names the fork and its date, and says what to do.
    pub fn advice(&self, now: u64) -> Advice {
        let tense = if now < self.begins { "begins" } else { "began" };
        let fork = format!("the {} fork, which {tense} on {}", self.fork.title(), utc_minute(self.begins));

        // An earlier release has stored this fork without its version.
        if self.fork.name.parse::<Fork>().is_ok() {
            let cause = format!("no beacon node has reported the version of {fork}");
            return Advice::new(cause, "start or update the beacon node that has scheduled the fork");
        }
        Advice::new(format!("this release does not support {fork}"), "upgrade Phalanx on every node")
    }

    pub fn consequence(&self, now: u64) -> &'static str {
        if now < self.begins {
            "All duties will stop at the fork."
        } else {
            "This node is missing every duty."
        }
    }
}

/// Returns the public network that `spec` describes. `None` for a local chain, even if it reuses a public network's fork version.
pub fn public_network(spec: &Spec) -> Option<Network> {
    let network = Network::from_fork_version(spec.genesis.genesis_fork_version);
    network.filter(|network| network.genesis_time == spec.genesis.genesis_time)
}

#[cfg(test)]
mod tests {
    use eth::LocalForks;

    use super::*;

    fn dates(network: &str, is_public: bool, forks: &str) -> ForkDates {
        let network = Network::from_name(network).expect("it is known");
        let genesis = eth::Genesis {
            genesis_time: if is_public { network.genesis_time } else { 7 },
            genesis_validators_root: eth::Root::ZERO,
            genesis_fork_version: network.genesis_fork_version,
        };
        let spec = Spec::local(eth::Preset::Mainnet, genesis, 12_000, Fork::Fulu);
        ForkDates::of(&forks.parse::<LocalForks>().expect("a schedule").apply(spec))
    }

    #[test]
    fn only_a_public_network_without_the_announced_date_or_a_later_one_has_missed_it() {
        for (name, is_public, forks, expected) in [
            ("mainnet", true, "fulu@0", Some((Fork::Gloas, 1_800_974_423))),
            ("mainnet", true, "gloas@505600", None),
            ("mainnet", true, "gloas@510000", None),
            ("mainnet", false, "fulu@0", None),
            ("hoodi", true, "gloas@132352", Some((Fork::Gloas, 1_797_361_944))),
            ("hoodi", true, "gloas@143616", Some((Fork::Heze, 1_799_744_280))),
            ("hoodi", true, "gloas@143616,heze@149820", None),
            ("sepolia", true, "gloas@353024", Some((Fork::Heze, 1_799_570_400))),
            ("gnosis", true, "fulu@0", None),
        ] {
            let missed = dates(name, is_public, forks).missed.map(|date| (date.fork, date.begins));
            assert_eq!(missed, expected, "{name} with {forks}");
        }
    }

    #[test]
    fn the_next_fork_is_the_first_one_ahead_or_else_the_active_one() {
        const GLOAS_S: u64 = 1_800_974_423;
        const HEZE_S: u64 = GLOAS_S + 86_400;
        assert_eq!(dates("mainnet", true, "fulu@0").next(0), None);

        let dates = dates("mainnet", true, "gloas@505600,heze@505825");
        let (gloas, heze) =
            (ForkDate { fork: Fork::Gloas, begins: GLOAS_S }, ForkDate { fork: Fork::Heze, begins: HEZE_S });
        assert_eq!([GLOAS_S - 1, GLOAS_S, HEZE_S].map(|now| dates.next(now)), [gloas, heze, heze].map(Some));
    }
}
