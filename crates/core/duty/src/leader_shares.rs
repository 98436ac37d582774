//! Detects a node that was the consensus leader for more of the cluster's recent blocks than the leader rotation assigns to it.
//!
//! The leader chooses the block, so it can make the cluster miss the proposal, or divert the fees to itself through a builder. Rotation
//! limits a malicious node to one block in n, but only if it does not also take over other nodes' turns.

use qbft::PeerIndex;

/// A node is reported for leading block consensus too often only if it has led for at least this many more blocks than the leader rotation
/// assigned to it. One extra block is normal, because another node takes over whenever a leader is slow.
const LEAST_EXCESS: usize = 2;

/// How often one node was the consensus leader for the cluster's recent blocks, compared with how often the leader rotation chose it. The
/// counts differ when a leader's round fails and another node's block is used instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderShare {
    pub leader: PeerIndex,
    pub led: usize,
    /// For how many of the recent blocks this node should have been the consensus leader. For each block, that is the first node in the
    /// leader rotation that was online and had not reported a problem, such as a failed beacon node.
    pub turns: usize,
    /// The number of the cluster's recent blocks that were examined. The other counts are out of this total.
    pub blocks: usize,
}

/// For one block that the cluster agreed on: the node that proposed it as consensus leader, and the node whose turn it was to lead. Used to
/// detect a node that takes over other nodes' turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lead {
    /// The node that should have led consensus on the block: the first in the leader rotation that was online and had not reported a
    /// problem, such as a failed beacon node.
    ///
    /// If its round failed, `leader` is the node that led instead.
    pub turn: PeerIndex,
    /// The first cluster node that this node saw propose the block as consensus leader. Leaders of later rounds may have re-proposed it.
    pub leader: PeerIndex,
}

impl LeaderShare {
    /// How many of the cluster's latest blocks are examined to detect a node that leads consensus more often than its fair share. A node
    /// leads out of turn when the previous leader's round fails.
    pub const BLOCKS: usize = 32;

    /// Checks whether the consensus leader of the latest block leads more often than the leader rotation intends. `leads` lists the
    /// cluster's blocks, newest first.
    ///
    /// Returns that node's block counts if both of these hold, and otherwise `None`:
    ///
    /// - The rotation assigned the latest block to another node.
    /// - The node has led at least 1.5 times as many recent blocks as it was assigned, and at least `LEAST_EXCESS` blocks more.
    pub fn if_skewed(leads: &[Lead]) -> Option<LeaderShare> {
        let leads = &leads[..leads.len().min(LeaderShare::BLOCKS)];
        let Lead { turn, leader } = *leads.first()?;
        let turns = leads.iter().filter(|lead| lead.turn == leader).count();
        let led = leads.iter().filter(|lead| lead.leader == leader).count();

        let is_skewed = turn != leader && led >= turns + LEAST_EXCESS.max(turns.div_ceil(2));
        if is_skewed { Some(LeaderShare { leader, led, turns, blocks: leads.len() }) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The turns go round among four nodes. Each digit is the leader of a block. Returns the numbers of the blocks that cause a warning.
    fn warnings(leaders: &str) -> Vec<usize> {
        let mut leads = Vec::new();
        let blocks = leaders.bytes().filter(u8::is_ascii_digit).enumerate();
        let is_skewed = |(number, leader): &(usize, u8)| {
            leads.insert(0, Lead { turn: PeerIndex(*number as u8 % 4), leader: PeerIndex(leader - b'0') });
            LeaderShare::if_skewed(&leads).is_some()
        };
        blocks.filter(is_skewed).map(|(number, _)| number).collect()
    }

    #[test]
    fn a_share_is_skewed_from_two_blocks_and_half_of_the_turns_beyond_them() {
        assert_eq!(warnings("0123 0223 0123 0123"), [0; 0]);
        assert_eq!(warnings("0123 0223 0223 0123"), [9]);
        assert_eq!(warnings(&("0123".repeat(8) + "0223 0223 0223 0223")), [45]);
    }

    #[test]
    fn blocks_before_the_latest_32_are_forgotten() {
        assert_eq!(warnings(&("0223 0223".to_owned() + &"0123".repeat(7) + "0223 0223")), [5]);
    }
}
