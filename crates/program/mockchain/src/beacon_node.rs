//! The settings in which the mock beacon nodes of one chain differ: when they see a block, and how they build one.

use eth::{Address, Root, Slot, ValidatorIndex};
use sha2::{Digest, Sha256};

use crate::clients::{Clients, Habit};
use crate::fault::Behaviour;

const NS_IN_MS: i64 = 1_000_000;
pub(crate) const UNKNOWN_PARENT: Root = Root([0xBA; 32]);
pub(crate) const WRONG_FEE_RECIPIENT: Address = Address([0xBA; 20]);

/// The settings of one mock beacon node, such as its delays and simulated faults.
///
/// By default, a beacon node has no faults, and sees and builds blocks without delay. The beacon node at [`Chain::url`](crate::Chain::url)
/// uses these defaults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BeaconNode {
    /// Identifies the mock beacon node. Each one builds its own distinct local payloads, derived from this number. A payload is available
    /// only from the beacon node that built it.
    pub number: u8,
    /// The earliest time at which the beacon node sees a block, in milliseconds into the block's slot. This simulates a distant proposer.
    pub block_at_ms: u32,
    /// The maximum random delay before the beacon node sees a block, in milliseconds.
    pub head_spread_ms: u32,
    /// The seed for the random delays of `head_spread_ms`.
    pub seed: u64,
    /// How long the beacon node takes to respond to a block production request, in milliseconds.
    pub build_ms: u32,
    /// The clients that the beacon node claims to run. With `None`, it reports itself as `phalanx-devnet`.
    pub clients: Option<Clients>,
    /// The faults that the beacon node simulates, such as responding slowly or being stuck on an old head.
    pub behaviour: Behaviour,
}

impl BeaconNode {
    /// Returns when this beacon node sees the block of `slot`, which the chain imported at `imported_ns`. Both times are in nanoseconds
    /// after the slot's start.
    pub fn seen_ns(&self, slot: Slot, imported_ns: i64) -> i64 {
        let hash = Sha256::new()
            .chain_update(self.seed.to_le_bytes())
            .chain_update(slot.0.to_le_bytes())
            .chain_update([self.number])
            .finalize();
        let random = u32::from_le_bytes([hash[0], hash[1], hash[2], hash[3]]);
        let lag_ms =
            i64::from(random) % (i64::from(self.head_spread_ms) + 1) + i64::from(self.behaviour.later_ms);
        imported_ns.max(i64::from(self.block_at_ms) * NS_IN_MS) + lag_ms * NS_IN_MS
    }

    /// Whether this beacon node sees every block as soon as the chain imports it.
    pub(crate) fn sees_at_once(&self) -> bool {
        self.block_at_ms == 0 && self.head_spread_ms == 0 && self.behaviour.later_ms == 0
    }

    /// Simulates a beacon node that has missed some of a committee's messages. Returns a copy of `members` in which each missed member is
    /// replaced by an invalid index. Aggregates then leave those members out, while the other members keep their positions.
    pub(crate) fn received_members(&self, members: &[ValidatorIndex]) -> Vec<ValidatorIndex> {
        let percent = usize::from(self.behaviour.fullness_percent.unwrap_or(100));
        let mut received = members.to_vec();
        received.truncate((members.len() * percent).div_ceil(100));
        received.resize(members.len(), ValidatorIndex(u64::MAX));
        received
    }

    pub(crate) fn has(&self, habit: Habit) -> bool {
        self.behaviour.has_habits && self.clients.is_some_and(|clients| clients.have(habit))
    }

    pub(crate) fn build_ns(&self) -> i64 {
        i64::from(self.build_ms) * NS_IN_MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_moments_of_a_block_lie_within_the_spread_and_follow_from_the_seed() {
        let moments = |number, seed| -> Vec<i64> {
            let node =
                BeaconNode { number, seed, block_at_ms: 3000, head_spread_ms: 200, ..BeaconNode::default() };
            (1..=50).map(|slot| node.seen_ns(Slot(slot), 400 * NS_IN_MS) / NS_IN_MS).collect()
        };
        assert!(moments(1, 7).iter().all(|ms| (3000..=3200).contains(ms)));
        assert!(moments(1, 7).iter().any(|ms| *ms < 3100) && moments(1, 7).iter().any(|ms| *ms > 3100));
        assert_ne!(moments(1, 7), moments(2, 7));
        assert_ne!(moments(1, 7), moments(1, 8));
        let early = BeaconNode { block_at_ms: 100, ..BeaconNode::default() };
        assert_eq!(
            early.seen_ns(Slot(1), 400 * NS_IN_MS),
            400 * NS_IN_MS,
            "no block is seen before it exists"
        );
    }
}
