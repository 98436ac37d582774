//! Routine faults of a single node, which must not cause any missed attestation.

mod running;

use crate::world::fake::Random;

/// An everyday problem of one node, in the time in which no duty may be missed. Times are within a slot, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoutineFault {
    /// The node's beacon node takes 2.5 seconds to respond.
    SlowBeacon,
    /// It restarts in the middle of a slot.
    Restart { at_ms: i64 },
    /// In every slot it loses its connection to the next node for 300 ms.
    Flapping { at_ms: i64 },
    /// All messages take up to half a second, and three in ten arrive twice.
    SlowNetwork,
    /// An epoch's last block is replaced, so the next epoch has other proposers.
    Reorganisation {
        /// When in the last slot.
        at_ms: i64,
        /// How long all beacon nodes take to respond.
        delay_ms: i64,
    },
    /// It is restored from a backup as an epoch begins.
    Rollback {
        /// When in the epoch's first slot.
        at_ms: i64,
        /// How far its clock is ahead from then on; negative if behind.
        ahead_ms: i64,
    },
    /// It runs twice, and one of the two processes receives nothing for a slot.
    Duplicate {
        /// When the second process starts.
        at_ms: i64,
        /// Whether it is the first process that receives nothing.
        is_older_cut_off: bool,
    },
}

impl RoutineFault {
    /// Draws one, or none. If nodes are dead, the cluster tolerates no more than a slow beacon node.
    pub fn draw(random: &mut Random, is_a_node_dead: bool) -> Option<RoutineFault> {
        let at_ms = random.between(0, 11_900);
        let (kind, more_ms) = (random.below(8), random.between(0, 11_000));
        if is_a_node_dead {
            return (kind < 4).then_some(RoutineFault::SlowBeacon);
        }
        Some(match kind {
            0 => RoutineFault::SlowBeacon,
            1 => RoutineFault::Restart { at_ms },
            2 => RoutineFault::Flapping { at_ms },
            3 => RoutineFault::SlowNetwork,
            4 => RoutineFault::Reorganisation { at_ms, delay_ms: 300 + more_ms % 400 },
            5 => RoutineFault::Rollback { at_ms: at_ms.max(4_500), ahead_ms: -more_ms },
            6 => RoutineFault::Duplicate { at_ms, is_older_cut_off: more_ms % 2 == 0 },
            _ => return None,
        })
    }

    /// Whether the node cannot take part, and so counts among the f faulty ones.
    pub(crate) fn takes_node_away(self) -> bool {
        matches!(self, RoutineFault::Rollback { .. } | RoutineFault::Duplicate { .. })
    }

    pub(crate) fn breaks_connections(self) -> bool {
        matches!(self, RoutineFault::Flapping { .. } | RoutineFault::Duplicate { .. })
    }

    /// Whether the node may have no value in time when it leads.
    pub(crate) fn delays_leader(self) -> bool {
        !matches!(self, RoutineFault::Flapping { .. } | RoutineFault::SlowNetwork)
    }
}
