//! Sparse trees: real leaves from the first place on, and fillers for all empty subtrees.

use crate::error::Error;
use crate::scheme::{Digest, Hasher, Layer, Leaf, Scheme};

/// The name of one of a key's trees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tree {
    /// The tree whose root is in the public key.
    Top,
    /// The bottom tree that the top leaf with this index certifies.
    Bottom(u16),
}

impl Tree {
    /// The tree's leaf at `offset` from its first leaf.
    ///
    /// # Errors
    /// The scheme has no such tree, or a tree has no such place.
    pub fn leaf(self, scheme: &Scheme, offset: u32) -> Result<Leaf, Error> {
        if u64::from(offset) >> scheme.height != 0 {
            return Err(Error::WrongLeaves);
        }
        let leaf = match self {
            Tree::Top => Leaf::top(offset),
            Tree::Bottom(number) => {
                let first_index =
                    u32::try_from(u64::from(number) << scheme.height).or(Err(Error::WrongLeaves))?;
                Leaf::bottom(first_index | offset)
            }
        };
        if !scheme.contains(leaf) {
            return Err(Error::WrongLeaves);
        }
        Ok(leaf)
    }
}

/// A tree of full height over a few real leaves. It keeps two hashes for each of them.
#[derive(Clone, Debug)]
pub struct SparseTree {
    hasher: Hasher,
    first_leaf: Leaf,
    /// For each level from the leaves to the root, the nodes that have a real leaf below them.
    levels: Vec<Vec<Digest>>,
}

impl SparseTree {
    /// The tree whose first leaves have these hashes.
    ///
    /// # Errors
    /// There is no leaf, the tree has no place for all leaves, or a hash has the wrong length.
    pub fn new(hasher: &Hasher, tree: Tree, leaf_hashes: Vec<Digest>) -> Result<SparseTree, Error> {
        let scheme = hasher.scheme();
        if leaf_hashes.is_empty() || leaf_hashes.len() as u64 > 1 << scheme.height {
            return Err(Error::WrongLeaves);
        }
        if leaf_hashes.iter().any(|hash| hash.len() != scheme.hash_bytes) {
            return Err(Error::WrongLength);
        }
        let first_leaf = tree.leaf(scheme, 0)?;
        let mut sparse = SparseTree { hasher: hasher.clone(), first_leaf, levels: vec![leaf_hashes] };
        for level in 0..scheme.height {
            let first_parent = first_leaf.ancestor(level + 1);
            let parent_count = sparse.levels[level as usize].len().div_ceil(2) as u32;
            let mut parents = Vec::new();
            for offset in 0..parent_count {
                let index = first_parent + offset;
                let left = sparse.node(level, 2 * index);
                let right = sparse.node(level, 2 * index + 1);
                parents.push(hasher.node(first_leaf.layer, level + 1, index, &left, &right));
            }
            sparse.levels.push(parents);
        }
        Ok(sparse)
    }

    /// The tree's root.
    pub fn root(&self) -> &[u8] {
        &self.levels[self.hasher.scheme().height as usize][0]
    }

    /// The siblings on the way from a leaf to the root.
    ///
    /// # Errors
    /// The leaf is not a real leaf of this tree.
    pub fn path(&self, leaf: Leaf) -> Result<Vec<Digest>, Error> {
        let offset = leaf.index.checked_sub(self.first_leaf.index).ok_or(Error::WrongLeaves)?;
        if leaf.layer != self.layer() || offset as usize >= self.levels[0].len() {
            return Err(Error::WrongLeaves);
        }
        let levels = 0..self.hasher.scheme().height;
        Ok(levels.map(|level| self.node(level, leaf.ancestor(level) ^ 1)).collect())
    }

    fn layer(&self) -> Layer {
        self.first_leaf.layer
    }

    fn node(&self, level: u32, index: u32) -> Digest {
        let offset = index - self.first_leaf.ancestor(level);
        match self.levels[level as usize].get(offset as usize) {
            Some(node) => node.clone(),
            None => self.hasher.filler(self.layer(), level, index),
        }
    }
}
