//! Computes the current slot and epoch from the system time. The ledger uses this clock to refuse slots in the future.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cluster::Network;
use eth::{Epoch, Slot, Spec};

/// The constants that turn wall time into an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochClock {
    /// Unix time of slot 0, seconds.
    pub genesis_time: u64,
    /// Duration of a slot, milliseconds; never zero.
    pub slot_duration_ms: u64,
    /// The number of slots per epoch. Never zero.
    pub slots_per_epoch: u64,
}

impl EpochClock {
    /// Creates a clock from the genesis time, slot duration and epoch length in `spec`.
    pub fn of(spec: &Spec) -> EpochClock {
        EpochClock {
            genesis_time: spec.genesis.genesis_time,
            slot_duration_ms: spec.slot_duration_ms,
            slots_per_epoch: spec.slots_per_epoch,
        }
    }

    /// Returns the clock of a public network. Returns `None` for other networks, because cluster files do not state slot durations.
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
        Epoch(self.slot_at(SystemTime::now()).0 / self.slots_per_epoch)
    }

    /// The slot of a wall time; slot 0 before genesis.
    pub(crate) fn slot_at(&self, time: SystemTime) -> Slot {
        let since_1970 = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        let since_genesis = since_1970.saturating_sub(Duration::from_secs(self.genesis_time));
        Slot(u64::try_from(since_genesis.as_millis()).unwrap_or(0) / self.slot_duration_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_count_from_genesis() {
        let clock = EpochClock { genesis_time: 100, slot_duration_ms: 12_000, slots_per_epoch: 32 };
        let slot_at = |ms| clock.slot_at(UNIX_EPOCH + Duration::from_millis(ms)).0;
        assert_eq!([0, 100_000, 111_999, 112_000, 220_000].map(slot_at), [0, 0, 0, 1, 10]);
        assert_eq!(EpochClock { genesis_time: u64::MAX, ..clock }.current_epoch(), Epoch(0));
    }
}
