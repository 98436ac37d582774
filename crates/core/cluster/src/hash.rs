//! The hash tree of cluster files and consensus messages.
//!
//! It is SSZ's tree with three differences, which are part of the format (docs/protocol/wire.md 1.3):
//!
//! - An empty byte string adds no chunk.
//! - A byte string longer than a chunk is merkleised without its length.
//! - A shorter byte string is padded on the left or the right, depending on the field.
//!
//! So `b` and `b ‖ 00` may have the same hash: use this for these formats only.

use std::sync::LazyLock;

use sha2::{Digest, Sha256};

use crate::Error;

/// The size of a chunk, which is one leaf of the SSZ Merkle tree, in bytes.
const CHUNK: usize = 32;
/// The number of levels with a precomputed all-zero subtree; enough for any tree that fits into memory.
const DEPTHS: usize = 64;

type Chunk = [u8; CHUNK];

static ZERO_SUBTREE: LazyLock<[Chunk; DEPTHS]> = LazyLock::new(|| {
    let mut roots = [[0; CHUNK]; DEPTHS];
    for depth in 1..DEPTHS {
        roots[depth] = hash_pair(&roots[depth - 1], &roots[depth - 1]);
    }
    roots
});

/// Returns the Merkle root of `bytes` split into 32-byte chunks, without mixing in the length. QBFT messages and the values they propose
/// are hashed this way.
///
/// An input of up to 32 bytes is a single chunk, so it is returned unhashed, padded on the right with zeros.
pub fn hash_bytes(bytes: &[u8]) -> [u8; 32] {
    let mut walker = HashWalker::new();
    walker.put_bytes(bytes);
    walker.root()
}

/// Computes an object's hash tree root. Append the object's fields in order; each adds one chunk.
///
/// ```
/// let mut walker = cluster::hash::HashWalker::new();
/// let start = walker.mark();
/// walker.put_u64(7);
/// walker.put_bytes(b"name");
/// walker.merkleize(start);
/// let root: [u8; 32] = walker.root();
/// # assert_ne!(root, [0; 32]);
/// ```
#[derive(Default)]
pub struct HashWalker {
    chunks: Vec<Chunk>,
}

/// The position in a `HashWalker` at which an SSZ container or list starts. Pass it to `merkleize` once all fields have been appended.
#[derive(Clone, Copy)]
pub struct Mark(usize);

impl HashWalker {
    /// Starts computing a hash tree root, with no fields appended yet.
    pub fn new() -> HashWalker {
        HashWalker::default()
    }

    /// The position of the next field. Pass it to [`HashWalker::merkleize`] when the object is complete.
    pub fn mark(&self) -> Mark {
        Mark(self.chunks.len())
    }

    /// Appends a byte string, without mixing in its length. An empty string adds nothing. Up to 32 bytes become one chunk, padded on the
    /// right. A longer string is merkleised, and its root is added.
    pub fn put_bytes(&mut self, bytes: &[u8]) {
        match bytes.len() {
            0 => {}
            1..=CHUNK => self.chunks.push(padded_right(bytes)),
            _ => {
                let mut chunks: Vec<Chunk> = bytes.chunks(CHUNK).map(padded_right).collect();
                let depth = depth_for(chunks.len());
                self.chunks.push(tree_root(&mut chunks, depth));
            }
        }
    }

    /// Appends a fixed-length byte string, padded on the **left** if it is shorter. `field` is only used in the error.
    ///
    /// # Errors
    /// [`Error::TooLong`]: there are more than `length` bytes.
    pub fn put_fixed(&mut self, field: &'static str, bytes: &[u8], length: usize) -> Result<(), Error> {
        let missing = length.checked_sub(bytes.len()).ok_or(Error::TooLong { field, limit: length })?;
        let mut padded = vec![0; missing];
        padded.extend_from_slice(bytes);
        self.put_bytes(&padded);
        Ok(())
    }

    /// Appends a byte string of at most `limit` bytes, with its length mixed in. `field` is only used in the error.
    ///
    /// # Errors
    /// [`Error::TooLong`]: there are more than `limit` bytes. Nothing is appended.
    pub fn put_byte_list(&mut self, field: &'static str, bytes: &[u8], limit: usize) -> Result<(), Error> {
        if bytes.len() > limit {
            return Err(Error::TooLong { field, limit });
        }
        let start = self.mark();
        self.chunks.extend(bytes.chunks(CHUNK).map(padded_right));
        self.mix_in(start, bytes.len(), limit.div_ceil(CHUNK));
        Ok(())
    }

    /// Appends a little-endian integer.
    pub fn put_u64(&mut self, number: u64) {
        self.put_bytes(&number.to_le_bytes());
    }

    pub fn put_bool(&mut self, value: bool) {
        self.put_bytes(&[u8::from(value)]);
    }

    /// Appends a packed list of at most `limit` integers. `field` is only used in the error.
    ///
    /// # Errors
    /// [`Error::TooLong`]: there are more than `limit` integers. Nothing is appended.
    pub fn put_u64_list(&mut self, field: &'static str, numbers: &[u64], limit: usize) -> Result<(), Error> {
        if numbers.len() > limit {
            return Err(Error::TooLong { field, limit });
        }
        let start = self.mark();
        let packed: Vec<u8> = numbers.iter().flat_map(|number| number.to_le_bytes()).collect();
        self.chunks.extend(packed.chunks(CHUNK).map(padded_right));
        self.mix_in(start, numbers.len(), (8 * limit).div_ceil(CHUNK));
        Ok(())
    }

    /// Ends a container, replacing all chunks since `start` with their Merkle root.
    pub fn merkleize(&mut self, start: Mark) {
        let depth = depth_for(self.chunks.len() - start.0);
        let root = tree_root(&mut self.chunks[start.0..], depth);
        self.replace_since(start, root);
    }

    /// Ends an SSZ list of `count` items with capacity `limit`. Each item must have been added as one chunk (a 32-byte Merkle leaf).
    /// Replaces all chunks since `start` with the list's root. `field` is only used in the error.
    ///
    /// # Errors
    /// [`Error::TooLong`]: there are more than `limit` items or chunks.
    pub fn merkleize_list(
        &mut self,
        field: &'static str,
        start: Mark,
        count: usize,
        limit: usize,
    ) -> Result<(), Error> {
        if count > limit || self.chunks.len() - start.0 > limit {
            return Err(Error::TooLong { field, limit });
        }
        self.mix_in(start, count, limit);
        Ok(())
    }

    pub fn root(mut self) -> [u8; 32] {
        self.merkleize(Mark(0));
        self.chunks[0]
    }

    fn mix_in(&mut self, start: Mark, length: usize, chunk_limit: usize) {
        let tree = tree_root(&mut self.chunks[start.0..], depth_for(chunk_limit));
        self.replace_since(start, hash_pair(&tree, &padded_right(&(length as u64).to_le_bytes())));
    }

    fn replace_since(&mut self, start: Mark, root: Chunk) {
        self.chunks.truncate(start.0);
        self.chunks.push(root);
    }
}

fn padded_right(bytes: &[u8]) -> Chunk {
    let mut chunk = [0; CHUNK];
    chunk[..bytes.len()].copy_from_slice(bytes);
    chunk
}

/// Returns the depth of the smallest binary tree with at least `leaves` leaves.
fn depth_for(leaves: usize) -> usize {
    leaves.max(1).next_power_of_two().trailing_zeros() as usize
}

/// Returns the Merkle root of `leaves`, padded with zeros on the right. Overwrites the leaves.
fn tree_root(leaves: &mut [Chunk], depth: usize) -> Chunk {
    if leaves.is_empty() {
        return ZERO_SUBTREE[depth];
    }
    let mut width = leaves.len();
    for zeros in ZERO_SUBTREE.iter().take(depth) {
        let parents = width.div_ceil(2);
        for parent in 0..parents {
            let right = if 2 * parent + 1 < width { leaves[2 * parent + 1] } else { *zeros };
            leaves[parent] = hash_pair(&leaves[2 * parent], &right);
        }
        width = parents;
    }
    leaves[0]
}

fn hash_pair(left: &Chunk, right: &Chunk) -> Chunk {
    Sha256::new().chain_update(left).chain_update(right).finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_strings_hash_to_themselves() {
        assert_eq!(hash_bytes(b""), [0; 32]);
        assert_eq!(hash_bytes(b"phalanx"), padded_right(b"phalanx"));
        assert_eq!(hash_bytes(&[7; 32]), [7; 32]);
    }

    #[test]
    fn three_chunks_are_completed_with_a_zero_chunk() {
        let [a, b, c] = [[1; 32], [2; 32], [3; 32]];
        let expected = hash_pair(&hash_pair(&a, &b), &hash_pair(&c, &[0; 32]));
        assert_eq!(hash_bytes(&[a, b, c].concat()), expected);
    }

    #[test]
    fn a_trailing_zero_byte_is_not_seen() {
        assert_eq!(hash_bytes(b"ab"), hash_bytes(b"ab\0"));
    }

    #[test]
    fn an_empty_list_is_the_zero_subtree_with_length_zero() {
        let mut walker = HashWalker::new();
        walker.put_u64_list("amounts", &[], 256).expect("an empty list is short");
        assert_eq!(walker.root(), hash_pair(&ZERO_SUBTREE[6], &[0; 32]));
    }

    #[test]
    fn fixed_strings_are_padded_on_the_left() {
        let mut walker = HashWalker::new();
        walker.put_fixed("address", &[9], 20).expect("one byte fits 20");
        let mut expected = [0; 32];
        expected[19] = 9;
        assert_eq!(walker.root(), expected);
    }

    #[test]
    fn too_long_fields_are_refused() {
        let mut walker = HashWalker::new();
        assert!(walker.put_fixed("address", &[0; 21], 20).is_err());
        assert!(walker.put_byte_list("name", &[0; 257], 256).is_err());
        assert!(walker.put_u64_list("amounts", &[0; 257], 256).is_err());
        let start = walker.mark();
        (0..3).for_each(|number| walker.put_u64(number));
        assert!(walker.merkleize_list("operators", start, 3, 2).is_err());
    }
}
