//! The hash, the sizes and the addresses of leanXMSS. A new draft changes this file.

use crate::error::Error;

/// A hash, cut to [`Scheme::hash_bytes`]. Values of chains, nodes of trees and randomizers all have this length.
pub type Digest = Vec<u8>;

/// The bytes of a Keccak state.
pub(crate) const STATE_BYTES: usize = 200;
/// The bytes that both hash functions absorb in one permutation.
const RATE_BYTES: usize = 136;
const ADDRESS_BYTES: usize = 16;
/// The bytes of a chain's number in the input of a step.
const CHAIN_NUMBER_BYTES: usize = 16;
/// The bit that marks the top layer in an address.
const TOP_LAYER_FLAG: u32 = 1 << 23;
const FILLER_TAG: &[u8] = b"phalanx filler";

/// A sponge over Keccak-f\[1600\] with a capacity of 512 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HashFunction {
    /// Ethereum's Keccak-256.
    Keccak256,
    /// SHA3-256 of FIPS 202.
    Sha3_256,
}

impl HashFunction {
    fn first_padding_byte(self) -> u8 {
        match self {
            HashFunction::Keccak256 => 0x01,
            HashFunction::Sha3_256 => 0x06,
        }
    }

    /// The input with its padding, which fills whole blocks.
    fn pad(self, mut input: Vec<u8>) -> Vec<u8> {
        input.push(self.first_padding_byte());
        let length = input.len().next_multiple_of(RATE_BYTES);
        input.resize(length, 0);
        input[length - 1] |= 0x80;
        input
    }
}

/// The table of a signature scheme with one or two layers of trees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scheme {
    /// The hash of chains, trees and messages.
    pub function: HashFunction,
    /// The bytes of a hash, of the public parameter and of a randomizer: 16 to 32.
    pub hash_bytes: usize,
    /// The bytes of a message: 1 to 48.
    pub message_bytes: usize,
    /// The chains of a leaf. Their digits and the zero bits must fit into a hash.
    pub chains: usize,
    /// The bits of a codeword's digit: 1 to 4.
    pub digit_bits: usize,
    /// The bits after the digits that must be zero in a codeword: at most 24.
    pub zero_bits: usize,
    /// The sum of a codeword's digits. The search takes very long if that sum is improbable.
    pub target_sum: usize,
    /// The layers of trees: 1 or 2. With one layer, bottom tree 0 is the only tree, and its root is in the public key.
    pub layers: u32,
    /// The height of each layer: at least 2, and at most 32 for all layers together.
    pub height: u32,
}

impl Scheme {
    /// The draft of November 2026, with keys of 32 bytes and signatures of 2,404 bytes.
    pub const NOVEMBER_2026: Scheme = Scheme {
        function: HashFunction::Keccak256,
        hash_bytes: 16,
        message_bytes: 32,
        chains: 58,
        digit_bits: 2,
        zero_bits: 12,
        target_sum: 106,
        layers: 2,
        height: 16,
    };

    /// A guess at EIP-8394, which fits its keys of 36 bytes and its signatures of 1,894 bytes. It serves only to measure costs.
    ///
    /// The draft's hash and sum are unknown, so this table has November's hash and the most probable sum.
    pub const GUESS_WITH_ONE_LAYER: Scheme = Scheme {
        hash_bytes: 18,
        chains: 72,
        zero_bits: 0,
        target_sum: 108,
        layers: 1,
        height: 32,
        ..Scheme::NOVEMBER_2026
    };

    /// A second guess at EIP-8394, with chains of 15 steps. Its signatures are one hash longer than the draft's.
    pub const GUESS_WITH_LONG_CHAINS: Scheme = Scheme {
        hash_bytes: 18,
        chains: 36,
        digit_bits: 4,
        zero_bits: 0,
        target_sum: 270,
        ..Scheme::NOVEMBER_2026
    };

    /// An insecure table with few chains, for quick tests.
    pub const SMALL_FOR_TESTS: Scheme =
        Scheme { chains: 6, zero_bits: 4, target_sum: 9, height: 8, ..Scheme::NOVEMBER_2026 };

    /// An insecure table that differs from November's in all but its layers, so that tests find a size that is fixed elsewhere.
    pub const WIDE_FOR_TESTS: Scheme = Scheme {
        function: HashFunction::Sha3_256,
        hash_bytes: 20,
        message_bytes: 40,
        chains: 5,
        digit_bits: 3,
        zero_bits: 3,
        target_sum: 18,
        layers: 2,
        height: 7,
    };

    /// The hashes from the start of a chain to its end. This is also the largest digit.
    pub const fn steps(&self) -> usize {
        (1 << self.digit_bits) - 1
    }

    /// The bytes of a whole signature.
    pub const fn signature_bytes(&self) -> usize {
        size_of::<u32>() + self.layers as usize * self.layer_signature_bytes()
    }

    /// The bytes of one layer's randomizer, chain values and path.
    pub(crate) const fn layer_signature_bytes(&self) -> usize {
        self.hash_bytes * (1 + self.chains + self.height as usize)
    }

    /// The bytes of a leaf's stored form.
    pub const fn stored_bytes(&self) -> usize {
        (self.steps() + 1) * self.chains * self.hash_bytes
    }

    /// Where the stored form has a chain's value at a position. All values of one position stand together.
    pub(crate) fn stored_range(&self, chain: usize, position: usize) -> std::ops::Range<usize> {
        let start = (position * self.chains + chain) * self.hash_bytes;
        start..start + self.hash_bytes
    }

    /// Whether the trees have a place for this leaf.
    pub(crate) fn contains(&self, leaf: Leaf) -> bool {
        let index_bits = match leaf.layer {
            Layer::Bottom => self.layers * self.height,
            Layer::Top if self.layers == 1 => return false,
            Layer::Top => self.height,
        };
        u64::from(leaf.index) >> index_bits == 0
    }

    /// These limits let a step of a chain and the hash of a message each take one permutation.
    fn is_valid(&self) -> bool {
        (16..=32).contains(&self.hash_bytes)
            && (1..=48).contains(&self.message_bytes)
            && (1..=4).contains(&self.digit_bits)
            && (1..=256).contains(&self.chains)
            && (1..=2).contains(&self.layers)
            && (2..=32 / self.layers).contains(&self.height)
            && self.zero_bits <= 24
            && self.chains * self.digit_bits + self.zero_bits <= 8 * self.hash_bytes
            && self.target_sum <= self.chains * self.steps()
    }

    /// The bits of a message's hash that are zero in every codeword.
    pub(crate) fn zero_bit_positions(&self) -> std::ops::Range<usize> {
        let first = self.chains * self.digit_bits;
        first..first + self.zero_bits
    }
}

/// One of the two layers of trees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Layer {
    /// The trees whose leaves sign messages.
    Bottom,
    /// The tree whose leaves sign the roots of bottom trees.
    Top,
}

/// The place of a one-time key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Leaf {
    /// The layer of the leaf's tree.
    pub layer: Layer,
    /// The leaf's index in its layer. The indices of the bottom layer run through all its trees.
    pub index: u32,
}

impl Leaf {
    /// The leaf that signs messages with this index.
    pub const fn bottom(index: u32) -> Leaf {
        Leaf { layer: Layer::Bottom, index }
    }

    /// The leaf that certifies the bottom tree with this number.
    pub const fn top(index: u32) -> Leaf {
        Leaf { layer: Layer::Top, index }
    }

    /// The index of the node that lies `level` levels above this leaf.
    pub(crate) const fn ancestor(self, level: u32) -> u32 {
        self.index.unbounded_shr(level)
    }

    /// The leaf as a part of a label.
    pub(crate) fn to_bytes(self) -> [u8; ADDRESS_BYTES] {
        address(Purpose::Leaf, 0, self.layer, 0, self.index)
    }
}

#[derive(Clone, Copy)]
enum Purpose {
    Chain = 1,
    Leaf = 2,
    Node = 3,
    Message = 12,
}

fn address(purpose: Purpose, position: usize, layer: Layer, level: u32, index: u32) -> [u8; ADDRESS_BYTES] {
    let flagged_level = match layer {
        Layer::Bottom => level,
        Layer::Top => level | TOP_LAYER_FLAG,
    };
    let mut address = [0; ADDRESS_BYTES];
    address[..4].copy_from_slice(&index.to_le_bytes());
    address[4..7].copy_from_slice(&flagged_level.to_le_bytes()[..3]);
    // November's address has room for eight positions. Longer chains carry into the next byte, which is otherwise zero.
    address[7..9].copy_from_slice(&(purpose as u16 + 32 * position as u16).to_le_bytes());
    address
}

/// A padded input of one permutation, with a gap of zeros for one value of [`Scheme::hash_bytes`].
pub(crate) struct Block {
    pub(crate) state: [u8; STATE_BYTES],
    /// The offset of the gap.
    pub(crate) gap: usize,
}

/// The hashes of one key: a scheme and the key's public parameter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hasher {
    scheme: Scheme,
    parameter: Digest,
}

impl Hasher {
    /// The hashes of the key with this public parameter.
    ///
    /// # Errors
    /// The table is outside its limits, or the parameter is not as long as a hash.
    pub fn new(scheme: Scheme, parameter: &[u8]) -> Result<Hasher, Error> {
        if !scheme.is_valid() {
            return Err(Error::InvalidScheme);
        }
        if parameter.len() != scheme.hash_bytes {
            return Err(Error::WrongLength);
        }
        Ok(Hasher { scheme, parameter: parameter.to_vec() })
    }

    /// The key's table of sizes.
    pub fn scheme(&self) -> &Scheme {
        &self.scheme
    }

    /// The key's public parameter.
    pub fn parameter(&self) -> &[u8] {
        &self.parameter
    }

    /// The key as a part of a label. It names the whole table, so that two drafts never share a mask or a pad.
    pub(crate) fn label(&self) -> Vec<u8> {
        let Scheme {
            function,
            hash_bytes,
            message_bytes,
            chains,
            digit_bits,
            zero_bits,
            target_sum,
            layers,
            height,
        } = self.scheme;
        let mut label = vec![function.first_padding_byte()];
        let leaf_sizes = [hash_bytes, message_bytes, chains, digit_bits, zero_bits, target_sum];
        for size in leaf_sizes.into_iter().chain([layers as usize, height as usize]) {
            label.extend((size as u16).to_le_bytes());
        }
        label.extend(&self.parameter);
        label
    }

    /// The value of a chain at position `to`, from its value at position `from`. Positions end at [`Scheme::steps`].
    pub fn walk_chain(&self, leaf: Leaf, chain: usize, value: &[u8], from: usize, to: usize) -> Digest {
        let mut value = value.to_vec();
        for position in from..to.min(self.scheme.steps()) {
            let address = address(Purpose::Chain, position, leaf.layer, 0, leaf.index);
            value = self.hash(&[&self.parameter, &address, &value, &chain_number(chain)]);
        }
        value
    }

    /// The input of the step of [`Hasher::walk_chain`] that leaves `position`, with a gap for the value.
    pub(crate) fn chain_block(&self, leaf: Leaf, chain: usize, position: usize) -> Block {
        let address = address(Purpose::Chain, position, leaf.layer, 0, leaf.index);
        self.block(&[&self.parameter, &address], &chain_number(chain))
    }

    /// The hash of a leaf, from the ends of all its chains in one string.
    pub fn leaf_hash(&self, leaf: Leaf, chain_ends: &[u8]) -> Digest {
        self.hash(&[&self.parameter, &address(Purpose::Leaf, 0, leaf.layer, 0, leaf.index), chain_ends])
    }

    /// The node with this index, `level` levels above the leaves.
    pub(crate) fn node(&self, layer: Layer, level: u32, index: u32, left: &[u8], right: &[u8]) -> Digest {
        self.hash(&[&self.parameter, &address(Purpose::Node, 0, layer, level, index), left, right])
    }

    /// What stands for an empty subtree. Nobody may choose a filler, because it could be the root of that party's own leaves.
    pub(crate) fn filler(&self, layer: Layer, level: u32, index: u32) -> Digest {
        self.hash(&[FILLER_TAG, &self.parameter, &address(Purpose::Node, 0, layer, level, index)])
    }

    /// The positions at which this message and randomizer open the leaf's chains, if their hash is a codeword.
    pub fn codeword(&self, leaf: Leaf, message: &[u8], randomizer: &[u8]) -> Option<Vec<usize>> {
        let address = address(Purpose::Message, 0, leaf.layer, 0, leaf.index);
        let hash = self.hash(&[&self.parameter, &address, message, randomizer]);
        let bit = |position: usize| usize::from((hash[position / 8] >> (position % 8)) & 1);
        if self.scheme.zero_bit_positions().any(|position| bit(position) == 1) {
            return None;
        }
        let digit_bits = self.scheme.digit_bits;
        let digit =
            |chain: usize| (0..digit_bits).map(|place| bit(chain * digit_bits + place) << place).sum();
        let digits: Vec<usize> = (0..self.scheme.chains).map(digit).collect();
        if digits.iter().sum::<usize>() != self.scheme.target_sum {
            return None;
        }
        Some(digits)
    }

    /// The input of the hash in [`Hasher::codeword`], with a gap for the randomizer.
    pub(crate) fn message_block(&self, leaf: Leaf, message: &[u8]) -> Block {
        let address = address(Purpose::Message, 0, leaf.layer, 0, leaf.index);
        self.block(&[&self.parameter, &address, message], &[])
    }

    /// The length of what a leaf signs: a message, or the root of a bottom tree.
    pub(crate) fn signed_bytes(&self, leaf: Leaf) -> usize {
        match leaf.layer {
            Layer::Bottom => self.scheme.message_bytes,
            Layer::Top => self.scheme.hash_bytes,
        }
    }

    fn block(&self, before_gap: &[&[u8]], after_gap: &[u8]) -> Block {
        let mut input = before_gap.concat();
        let gap = input.len();
        input.resize(gap + self.scheme.hash_bytes, 0);
        input.extend(after_gap);
        let mut state = [0; STATE_BYTES];
        state[..RATE_BYTES].copy_from_slice(&self.scheme.function.pad(input));
        Block { state, gap }
    }

    fn hash(&self, parts: &[&[u8]]) -> Digest {
        let padded = self.scheme.function.pad(parts.concat());
        let mut state = [0u64; 25];
        keccak::Keccak::new().with_f1600(|permute| {
            for block in padded.chunks(RATE_BYTES) {
                for (lane, bytes) in state.iter_mut().zip(block.as_chunks().0) {
                    *lane ^= u64::from_le_bytes(*bytes);
                }
                permute(&mut state);
            }
        });
        state.iter().flat_map(|lane| lane.to_le_bytes()).take(self.scheme.hash_bytes).collect()
    }
}

fn chain_number(chain: usize) -> [u8; CHAIN_NUMBER_BYTES] {
    (chain as u128).to_le_bytes()
}
