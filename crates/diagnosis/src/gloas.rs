//! What both a running node and `phalanx check` say about the Gloas fork.

mod advice;
mod gaps;

use eth::{Epoch, FAR_FUTURE_EPOCH, Fork, Spec};

pub use self::gaps::{ExecutionProblem, Gap, GapKinds, Grade, Party, TestAnswer};
use crate::words::Advice;

/// The advice for a node that takes builders' blocks and knows no builder to ask.
pub fn builders_unlisted() -> Advice {
    Advice::new(
        "builders are switched on, but none is listed, and from Gloas on the beacon node does not ask the relays of MEV-boost",
        "list them with `phalanx suggest builders`, or settle on `--none`",
    )
}

/// The first epoch of Gloas. `None` if the chain has not scheduled that fork.
pub fn first_epoch(spec: &Spec) -> Option<Epoch> {
    let gloas = spec.forks.iter().find(|scheduled| scheduled.fork == Fork::Gloas)?;
    if gloas.epoch == FAR_FUTURE_EPOCH { None } else { Some(gloas.epoch) }
}

/// When Gloas begins or has begun, in Unix seconds. `None` if the chain has not scheduled it.
pub fn begins(spec: &Spec) -> Option<u64> {
    let epoch_ms = spec.slots_per_epoch.saturating_mul(spec.slot_duration_ms);
    Some(spec.genesis.genesis_time.saturating_add(first_epoch(spec)?.0.saturating_mul(epoch_ms) / 1_000))
}

#[cfg(test)]
mod tests {
    use super::*;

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
