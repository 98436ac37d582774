//! Chooses among the valid blocks of several beacon nodes.

use eth::Root;

/// A claimed block value of 10,000 ETH or more is treated as a wrong unit or an overflow. No block has ever paid a tenth of that.
const ABSURD_GWEI: u64 = 10_000_000_000_000;

/// If a beacon node claims that its locally built block is worth over this many times as much as the next best block, the claim is ignored.
/// Payloads built from the same public mempool never differ that much. Builder bids can, so they are exempt.
const INCREDIBLE_FACTOR: u64 = 1_000;

/// A valid block, with the value that its beacon node claims for it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Candidate {
    pub(crate) parent: Root,
    /// True if the block is known to build on its parent block's execution payload. From Gloas on, a block can skip that payload and build
    /// on an earlier one.
    pub(crate) keeps_parents_payload: bool,
    pub(crate) is_from_builder: bool,
    pub(crate) payload_gwei: Option<u64>,
    pub(crate) consensus_gwei: Option<u64>,
}

impl Candidate {
    fn claim(&self) -> u64 {
        self.payload_gwei.unwrap_or(0).saturating_add(self.consensus_gwei.unwrap_or(0))
    }
}

/// Returns the index of the block to propose, or `None` if there are no candidates. Each candidate comes from one beacon node, and
/// `candidates` must list the highest-ranked beacon node's block first. These rules apply in order:
///
/// 1. Keep the blocks with the most common parent. In a tie, prefer the parent that is this node's `head`, and then the one listed first.
/// 2. Prefer blocks that build on their parent's payload. From Gloas on, a block may skip that payload. But if the payload arrived in time,
///    fork choice would orphan such a block.
/// 3. Prefer the highest block value, as reported by the beacon node. Implausibly high values rank last.
/// 4. Prefer the block listed first.
///
/// A reported value cannot be verified before the block is executed, so it is only used to order blocks that are all safe to propose.
pub(crate) fn best_block(candidates: &[Candidate], head: Option<Root>) -> Option<usize> {
    let on = |parent: Root| candidates.iter().enumerate().filter(move |(_, block)| block.parent == parent);
    let parents = candidates.iter().rev().map(|block| block.parent);
    let parent = parents.max_by_key(|parent| (on(*parent).count(), Some(*parent) == head))?;
    let credible_value = |(place, block): (usize, &Candidate)| {
        let others = on(parent).filter(|(other, _)| *other != place).map(|(_, other)| other.claim());
        let next = others.filter(|claim| (1..ABSURD_GWEI).contains(claim)).max();
        let is_outlier = next.is_some_and(|next| block.claim() / INCREDIBLE_FACTOR > next);
        let is_credible = block.claim() < ABSURD_GWEI && (block.is_from_builder || !is_outlier);
        let value = if is_credible { Some(block.claim()) } else { None };
        (place, (block.keeps_parents_payload, value))
    };
    on(parent).map(credible_value).rev().max_by_key(|(_, value)| *value).map(|(place, _)| place)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block(parent: u8, gwei: u64) -> Candidate {
        Candidate {
            parent: Root([parent; 32]),
            keeps_parents_payload: false,
            is_from_builder: false,
            payload_gwei: Some(gwei),
            consensus_gwei: None,
        }
    }

    #[test]
    fn the_highest_sum_of_both_values_wins_and_a_tie_goes_to_the_first() {
        let unreported = Candidate { payload_gwei: None, ..block(1, 0) };
        assert_eq!(best_block(&[], None), None);
        assert_eq!(best_block(&[unreported, block(1, 7), block(1, 7)], None), Some(1));
        assert_eq!(
            best_block(&[block(1, 7), Candidate { consensus_gwei: Some(3), ..block(1, 5) }], None),
            Some(1)
        );
    }

    #[test]
    fn the_most_common_parent_wins_then_the_followed_head_then_the_first() {
        let head = Some(Root([2; 32]));
        assert_eq!(best_block(&[block(2, 9), block(1, 1), block(1, 2)], head), Some(2));
        assert_eq!(best_block(&[block(1, 9), block(2, 1)], head), Some(1));
        assert_eq!(best_block(&[block(1, 1), block(3, 9)], head), Some(0));
    }

    #[test]
    fn a_block_that_keeps_its_parents_payload_beats_a_more_valuable_one() {
        let keeping = Candidate { keeps_parents_payload: true, ..block(1, 1) };
        assert_eq!(best_block(&[block(1, 9), keeping], None), Some(1));
    }

    #[test]
    fn an_incredible_value_loses_but_its_block_is_better_than_none() {
        let from_builder = |gwei| Candidate { is_from_builder: true, ..block(1, gwei) };
        let overflowing = Candidate { consensus_gwei: Some(u64::MAX), ..block(1, u64::MAX) };
        let against_five = |other| best_block(&[other, block(1, 5)], None);
        assert_eq!([block(1, 5_000), from_builder(6_000)].map(against_five), [Some(0); 2]);
        assert_eq!([block(1, 6_000), from_builder(ABSURD_GWEI), overflowing].map(against_five), [Some(1); 3]);
        assert_eq!(best_block(&[overflowing], None), Some(0));
    }
}
