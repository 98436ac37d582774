//! Chooses among the valid blocks of several beacon nodes.

use eth::Root;

/// No block has paid a tenth of this: 10,000 ETH. A greater value is a wrong unit or an overflow.
const ABSURD_GWEI: u64 = 10_000_000_000_000;

/// Payloads that execution clients build from the same public transactions do not differ by this factor. Bids of builders can.
const INCREDIBLE_FACTOR: u64 = 1_000;

/// A valid block, with the value that its beacon node claims for it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Candidate {
    pub(crate) parent: Root,
    pub(crate) is_from_builder: bool,
    pub(crate) payload_gwei: Option<u64>,
    pub(crate) consensus_gwei: Option<u64>,
}

impl Candidate {
    fn claim(&self) -> u64 {
        self.payload_gwei.unwrap_or(0).saturating_add(self.consensus_gwei.unwrap_or(0))
    }
}

/// The position of the most valuable block among those on the most common parent. The candidates are in the order of their beacon nodes'
/// ranks. Among equally common parents the followed `head` wins, and any other tie goes to the first.
///
/// Nobody can check a claimed value before the block is executed. So it only orders blocks that are all fit to be proposed.
pub(crate) fn best_block(candidates: &[Candidate], head: Option<Root>) -> Option<usize> {
    let on = |parent: Root| candidates.iter().enumerate().filter(move |(_, block)| block.parent == parent);
    let parents = candidates.iter().rev().map(|block| block.parent);
    let parent = parents.max_by_key(|parent| (on(*parent).count(), Some(*parent) == head))?;
    let credible_value = |(place, block): (usize, &Candidate)| {
        let others = on(parent).filter(|(other, _)| *other != place).map(|(_, other)| other.claim());
        let next = others.filter(|claim| (1..ABSURD_GWEI).contains(claim)).max();
        let is_outlier = next.is_some_and(|next| block.claim() / INCREDIBLE_FACTOR > next);
        let is_credible = block.claim() < ABSURD_GWEI && (block.is_from_builder || !is_outlier);
        (place, is_credible.then_some(block.claim()))
    };
    on(parent).map(credible_value).rev().max_by_key(|(_, value)| *value).map(|(place, _)| place)
}
