//! The root of a tree as a keeper computes it: from stored leaves and fillers alone, with one hash of memory for each level.

use crate::error::Error;
use crate::scheme::{Digest, Hasher};
use crate::stored::StoredLeaf;
use crate::tree::Tree;

/// A root that [`RootBuilder`] has computed. A keeper certifies no other root, because whoever chooses a root can hide leaves under it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TreeRoot {
    pub(crate) hasher: Hasher,
    pub(crate) tree: Tree,
    root: Digest,
}

impl TreeRoot {
    /// The root's hash.
    pub fn bytes(&self) -> &[u8] {
        &self.root
    }
}

/// Takes a tree's leaves in order, and computes the root of its [`crate::SparseTree`].
#[derive(Clone, Debug)]
pub struct RootBuilder {
    hasher: Hasher,
    tree: Tree,
    leaves: u32,
    /// For each level, the full subtree that still waits for its right sibling. A full tree's root is the last entry.
    waiting: Vec<Option<Digest>>,
}

impl RootBuilder {
    /// A tree without leaves.
    pub fn new(hasher: &Hasher, tree: Tree) -> RootBuilder {
        let waiting = vec![None; hasher.scheme().height as usize + 1];
        RootBuilder { hasher: hasher.clone(), tree, leaves: 0, waiting }
    }

    /// Adds the tree's next leaf.
    ///
    /// # Errors
    /// The leaf is not the next leaf of this tree and key, or the tree is full.
    pub fn push(&mut self, stored: &StoredLeaf) -> Result<(), Error> {
        let leaf = self.tree.leaf(self.hasher.scheme(), self.leaves)?;
        if stored.leaf() != leaf {
            return Err(Error::WrongLeaves);
        }
        let mut node = stored.hash(&self.hasher)?;
        let mut level = 0;
        while let Some(left) = self.waiting[level as usize].take() {
            level += 1;
            node = self.hasher.node(leaf.layer, level, leaf.ancestor(level), &left, &node);
        }
        self.waiting[level as usize] = Some(node);
        self.leaves += 1;
        Ok(())
    }

    /// The root, with fillers in place of all further leaves.
    ///
    /// # Errors
    /// The tree has no leaf.
    pub fn finish(mut self) -> Result<TreeRoot, Error> {
        let scheme = *self.hasher.scheme();
        let last = self.tree.leaf(&scheme, self.leaves.checked_sub(1).ok_or(Error::WrongLeaves)?)?;
        // The subtree that holds the last leaf, as soon as that subtree is not full.
        let mut partial: Option<Digest> = None;
        for level in 0..scheme.height {
            let parent = last.ancestor(level + 1);
            let (left, right) = match (self.waiting[level as usize].take(), partial) {
                (Some(left), Some(right)) => (left, right),
                (Some(left), None) | (None, Some(left)) => {
                    (left, self.hasher.filler(last.layer, level, 2 * parent + 1))
                }
                (None, None) => {
                    partial = None;
                    continue;
                }
            };
            partial = Some(self.hasher.node(last.layer, level + 1, parent, &left, &right));
        }
        let full_root = self.waiting[scheme.height as usize].take();
        let root = partial.or(full_root).expect("a tree with a leaf is either partial or full");
        Ok(TreeRoot { hasher: self.hasher, tree: self.tree, root })
    }
}
