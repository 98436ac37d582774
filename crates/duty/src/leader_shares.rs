//! Who has led the cluster's latest blocks, compared with whose turn it was.
//!
//! The leader of a block can lose it, and through a builder keep its fees. The order of leaders limits that to one block in n only as long
//! as nobody leads in place of others.

use std::collections::VecDeque;

use qbft::PeerIndex;

/// How many of the latest blocks are compared.
const BLOCKS: usize = 32;

/// A single block beyond a node's turns is what any slow leader causes now and then.
const LEAST_EXCESS: usize = 2;

/// How many of the latest blocks a node has led.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderShare {
    /// The node.
    pub leader: PeerIndex,
    /// The blocks that it has led.
    pub led: usize,
    /// The blocks in which it was the first leader that was present.
    pub turns: usize,
    /// All blocks that are compared.
    pub blocks: usize,
}

/// The latest decided blocks, each with the node whose turn it was and the node that led it.
#[derive(Debug, Default)]
pub(crate) struct LeaderShares(VecDeque<(PeerIndex, PeerIndex)>);

impl LeaderShares {
    /// Counts a block. Returns its leader's share if this block was another node's turn, and the leader has had half as many blocks again
    /// as turns.
    pub(crate) fn count(&mut self, turn: PeerIndex, leader: PeerIndex) -> Option<LeaderShare> {
        self.0.push_front((turn, leader));
        self.0.truncate(BLOCKS);
        let turns = self.0.iter().filter(|(turn, _)| *turn == leader).count();
        let led = self.0.iter().filter(|(_, led_by)| *led_by == leader).count();
        let is_skewed = turn != leader && led >= turns + LEAST_EXCESS.max(turns.div_ceil(2));
        if is_skewed { Some(LeaderShare { leader, led, turns, blocks: self.0.len() }) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The turns go round among four nodes. Each digit is the leader of a block. Returns the numbers of the blocks that cause a warning.
    fn warnings(leaders: &str) -> Vec<usize> {
        let mut shares = LeaderShares::default();
        let blocks = leaders.bytes().filter(u8::is_ascii_digit).enumerate();
        let is_skewed = |(number, leader): &(usize, u8)| {
            shares.count(PeerIndex(*number as u8 % 4), PeerIndex(leader - b'0')).is_some()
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
