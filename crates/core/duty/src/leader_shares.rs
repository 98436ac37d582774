//! Who has led the cluster's latest blocks, compared with whose turn it was.
//!
//! The leader of a block can lose it, and through a builder keep its fees. The order of leaders limits that to one block in n only as long
//! as nobody leads in place of others.

use qbft::PeerIndex;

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

/// Who has led a decided block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lead {
    /// The first node in the order of leaders that was present.
    pub turn: PeerIndex,
    /// The node that has proposed the block first.
    pub leader: PeerIndex,
}

impl LeaderShare {
    /// How many of the latest blocks are compared.
    pub const BLOCKS: usize = 32;

    /// Takes the cluster's blocks, the latest first. Returns the share of that block's leader if it was another node's turn, and the
    /// leader has had half as many blocks again as turns.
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
