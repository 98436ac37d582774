//! A part of the key's Merkle tree. The key's leaves start at index 0, and fillers stand for all subtrees after them.

use std::ops::Range;

use crate::scheme::{Address, Parameter};
use crate::sponge::Digest;

pub(crate) struct Tree {
    /// The level of `nodes[0]`, and the index of its first node.
    bottom: u32,
    first: u32,
    nodes: Vec<Vec<Digest>>,
}

impl Tree {
    /// Builds the tree from the level `levels.start`, which has `bottom` from the index `first` on, up to one node at `levels.end`.
    pub(crate) fn new(parameter: Parameter, levels: Range<u32>, first: u32, bottom: Vec<Digest>) -> Tree {
        let mut tree = Tree { bottom: levels.start, first, nodes: vec![bottom] };

        for (height, level) in levels.enumerate() {
            let (offset, below) = (first >> height, &mut tree.nodes[height]);
            if below.len() % 2 == 1 {
                below.push(parameter.filler(level, offset + below.len() as u32));
            }

            let address = |pair: usize| Address::Node { level: level + 1, index: offset / 2 + pair as u32 };
            let pairs = below
                .as_chunks::<2>()
                .0
                .iter()
                .enumerate()
                .map(|(at, pair)| (address(at), pair.as_flattened()));
            let above = parameter.hash_all(pairs).to_vec();
            tree.nodes.push(above);
        }
        tree
    }

    pub(crate) fn root(&self) -> Digest {
        self.nodes[self.nodes.len() - 1][0]
    }

    /// The siblings on the way from one of this tree's leaves to its root.
    pub(crate) fn path(&self, leaf: u32) -> impl Iterator<Item = Digest> {
        let levels = &self.nodes[..self.nodes.len() - 1];
        levels.iter().enumerate().map(move |(height, nodes)| {
            nodes[(((leaf >> self.bottom >> height) ^ 1) - (self.first >> height)) as usize]
        })
    }
}
