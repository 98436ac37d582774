//! Decides when a node switches to its next cluster lock, and how the switch changes the node's files
//! (docs/decisions/0019-a-change-is-a-restart.md).

mod fork_restart;
mod operations;

use std::collections::{BTreeMap, BTreeSet};

use eth::{Epoch, Slot};
use qbft::PeerIndex;

pub use self::fork_restart::ForkRestart;
pub use self::operations::{Operation, Plan};
pub use crate::node_state::UnusedShares;

/// After a ceremony that adds validators, a node waits for its peers to finish before it switches to the new lock. This is the longest
/// wait, in epochs.
const CEREMONY_WAIT_EPOCHS: u64 = 10;

/// How many times a node may postpone a planned restart, such as one to load a new cluster lock, because too few other nodes can sign.
/// Without this limit, a dead peer would block the restart forever.
pub const MAX_POSTPONEMENTS: usize = 2;

/// How many times a node may postpone a planned restart because the cluster is about to propose a block. The restarting node could make the
/// cluster miss that block.
///
/// This applies to restarts that load added validators or a new fork schedule, or that turn the sandbox off or on. Each postponement lasts
/// until the next slot in which this node may restart. Without a limit, a cluster that proposes every block, as on a test network, would
/// never restart.
pub const MAX_TURNS_LEFT_TO_BLOCKS: usize = 2;

/// Whether restarting at the end of `slot` could make the cluster miss a block, because one of the next two slots is in `proposals`.
///
/// A node takes no part in consensus during the slot in which it starts. A restarted node starts in `slot + 1`, or in `slot + 2` if the
/// restart is slow.
pub fn restart_meets_proposal(slot: Slot, proposals: &BTreeSet<Slot>) -> bool {
    proposals.range(Slot(slot.0 + 1)..=Slot(slot.0 + 2)).next().is_some()
}

/// Returns the earliest of the `turns` in which a restart puts the fewest duties at risk. A block outweighs any number of attestations.
///
/// `attestations` has a count for every slot whose duties are known. The search ends where that knowledge does.
pub fn quietest_turn(
    turns: impl Iterator<Item = Slot>,
    proposals: &BTreeSet<Slot>,
    attestations: &BTreeMap<Slot, usize>,
) -> Option<Slot> {
    let at_risk = |turn: Slot| {
        let count = attestations.get(&Slot(turn.0 + 1))? + attestations.get(&Slot(turn.0 + 2))?;
        Some((restart_meets_proposal(turn, proposals), count, turn))
    };
    turns.map_while(at_risk).min().map(|(.., turn)| turn)
}

/// Whether this node's pending voluntary exits survive a resharing. An exit is pending if this node has signed it, but fewer than a
/// threshold of operators have. To keep the exit, the node signs it again with its new key shares.
///
/// Returns false if the threshold drops. The operator signed on the understanding that the exit needs `threshold_before` signatures, and
/// did not agree to fewer.
pub fn carries_exits(threshold_before: u64, threshold_after: u64) -> bool {
    threshold_after >= threshold_before
}

/// Whether a node should stop waiting for its peers to finish a key ceremony that adds validators, and go ahead with the new cluster lock.
/// True once `CEREMONY_WAIT_EPOCHS` have passed since `since`, the epoch in which the node got that lock.
pub fn has_waited_for_ceremony(since: Epoch, now: Epoch) -> bool {
    now.0 >= since.0.saturating_add(CEREMONY_WAIT_EPOCHS)
}

/// Returns the maximum number of epochs until all running nodes have loaded a new cluster lock that adds validators. The nodes take turns
/// to restart for this, so a larger cluster takes longer.
pub fn max_switch_epochs(nodes: usize) -> u64 {
    // Each node gets a turn to restart every `nodes` epochs, and can skip up to `MAX_POSTPONEMENTS` turns.
    let turns_per_node = MAX_POSTPONEMENTS + 1;
    CEREMONY_WAIT_EPOCHS + (turns_per_node * nodes) as u64
}

/// Returns the next epoch after `now` in which this node may restart to load a new cluster lock that adds validators. The nodes take turns,
/// one per epoch, so that the others keep signing.
pub fn own_turn(me: PeerIndex, nodes: usize, now: Epoch) -> Epoch {
    let nodes = nodes as u64;
    let next = now.0 + 1;
    let epochs_to_wait = (u64::from(me.0) + nodes - next % nodes) % nodes;
    Epoch(next + epochs_to_wait)
}

/// Returns the first slot after `now` in which this node may make a planned restart, for example to adopt a new fork schedule. The nodes
/// take turns, two slots apart, so that the others keep signing.
pub fn own_slot(me: PeerIndex, nodes: usize, now: Slot) -> Slot {
    let cycle_slots = 2 * nodes as u64;
    let own_offset = 2 * u64::from(me.0);
    let next = now.0 + 1;
    let slots_to_wait = (own_offset + cycle_slots - next % cycle_slots) % cycle_slots;
    Slot(next + slots_to_wait)
}

#[cfg(test)]
mod tests {
    use eth::{Fork, Genesis, Preset, Root, Spec, Version};
    use qbft::Time;

    use super::*;

    /// The shares begin with epoch 10, which is slot 320.
    const SHARES: UnusedShares = UnusedShares { first_epoch: Epoch(10) };
    const BEGIN: Time = Time(320 * 12_000_000_000);

    fn spec() -> Spec {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([1; 4]),
        };
        Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Fulu)
    }

    #[test]
    fn new_shares_begin_after_the_old_ones_and_nodes_switch_a_sixth_of_a_slot_before() {
        assert_eq!(UnusedShares::after(Epoch(9)), Some(SHARES));
        assert_eq!(UnusedShares::after(Epoch(u64::MAX)), None);
        assert_eq!(SHARES.switch_time(&spec()), Time(BEGIN.0 - 2_000_000_000));
    }

    #[test]
    fn a_start_before_the_shares_begin_is_trusted_from_then_on() {
        for now in [Time(-1), SHARES.switch_time(&spec()), Time(BEGIN.0 - 1)] {
            assert_eq!(SHARES.trusted_since(now, &spec()), Some(now));
        }
    }

    #[test]
    fn a_start_in_their_first_slot_counts_as_one_before_it() {
        for now in [BEGIN, Time(BEGIN.plus_ms(12_000).0 - 1)] {
            assert_eq!(SHARES.trusted_since(now, &spec()), Some(Time(BEGIN.0 - 1)));
        }
    }

    #[test]
    fn a_later_start_is_not_trusted() {
        for now in [BEGIN.plus_ms(12_000), Time(i64::MAX)] {
            assert_eq!(SHARES.trusted_since(now, &spec()), None);
        }
    }

    #[test]
    fn a_node_stays_ten_epochs_for_a_peer() {
        assert_eq!([14, 15].map(|now| has_waited_for_ceremony(Epoch(5), Epoch(now))), [false, true]);
    }

    #[test]
    fn no_two_nodes_have_one_turn_whenever_they_check() {
        for (nodes, now) in [1, 4, 7].into_iter().flat_map(|nodes| (0..20).map(move |now| (nodes, now))) {
            for me in 0..nodes {
                let turn = own_turn(PeerIndex(me), nodes.into(), Epoch(now)).0;
                assert!(turn > now && turn <= now + u64::from(nodes), "epoch {turn} after {now}");
                assert_eq!(turn % u64::from(nodes), u64::from(me));
            }
        }
    }
}
