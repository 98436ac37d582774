//! The current epoch of a chain, by the wall clock.

use cluster::Network;
use duty::Time;
use eth::{Epoch, Slot, Spec};

use crate::clock::Clock;

/// The constants that turn wall time into an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochClock {
    /// Unix time of slot 0, seconds.
    pub genesis_time: u64,
    /// Duration of a slot, milliseconds; never zero.
    pub slot_duration_ms: u64,
    /// Slots in an epoch; never zero.
    pub slots_per_epoch: u64,
}

impl EpochClock {
    /// The clock of a chain whose configuration is known.
    pub fn of(spec: &Spec) -> EpochClock {
        EpochClock {
            genesis_time: spec.genesis.genesis_time,
            slot_duration_ms: spec.slot_duration_ms,
            slots_per_epoch: spec.slots_per_epoch,
        }
    }

    /// The clock of a public network. `None` for other networks: cluster files do not hold their slot times.
    pub fn of_network(network: &Network) -> Option<EpochClock> {
        let (slot_duration_ms, slots_per_epoch) = match &*network.name {
            "mainnet" | "goerli" | "sepolia" | "hoodi" => (12_000, 32),
            "gnosis" | "chiado" => (5_000, 16),
            _ => return None,
        };
        Some(EpochClock { genesis_time: network.genesis_time, slot_duration_ms, slots_per_epoch })
    }

    /// The current epoch; epoch 0 before genesis.
    pub fn current_epoch(&self) -> Epoch {
        Epoch(self.current_slot().0 / self.slots_per_epoch)
    }

    /// The current slot; slot 0 before genesis.
    pub(crate) fn current_slot(&self) -> Slot {
        self.slot_at(Clock::new(self.genesis_time).now())
    }

    /// The slot of a time since genesis.
    pub(crate) fn slot_at(&self, time: Time) -> Slot {
        Slot(u64::try_from(time.0 / 1_000_000).unwrap_or(0) / self.slot_duration_ms)
    }
}
