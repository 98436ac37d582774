//! leanXMSS 0.3: its sizes, addresses and hashes. Nothing here involves more than one operator.

use eth::Root;
use serde::{Deserialize, Serialize};
use sha3::{Digest as _, Keccak256};
use zeroize::Zeroizing;

use crate::sponge::{DIGEST_BYTES, Digest, hash_each};

pub(crate) const CHAINS: usize = 80;
/// The hashes from a chain's start to its end.
pub(crate) const STEPS: usize = 3;
pub(crate) const HEIGHT: u32 = 32;

const ADDRESS_BYTES: usize = 22;
const PREFIX_BYTES: usize = DIGEST_BYTES + ADDRESS_BYTES;

/// A signing root and eight zero bytes.
pub(crate) type Message = [u8; 40];

pub(crate) fn message(signing_root: Root) -> Message {
    std::array::from_fn(|at| signing_root.0.get(at).copied().unwrap_or(0))
}

/// The step of each chain that a signature shows.
pub(crate) type Codeword = [u8; CHAINS];

/// The public parameter P, followed by the tree's root.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PublicKey(#[serde(with = "const_hex::serde")] pub [u8; 40]);

/// The root of the tree that gives a validator's RANDAO reveals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VrfRoot(#[serde(with = "const_hex::serde")] pub [u8; 40]);

impl VrfRoot {
    /// Whether `proof` is the RANDAO reveal of `slot`.
    pub fn has_revealed(&self, slot: u64, proof: &[u8]) -> bool {
        <&[u8; _]>::try_from(proof)
            .is_ok_and(|proof| eth_xmss_vrf::vrf::verify_bytes(&self.0, slot, proof).is_ok())
    }
}

impl PublicKey {
    pub(crate) fn new(parameter: Parameter, root: Digest) -> PublicKey {
        PublicKey(std::array::from_fn(|at| [parameter.0, root][at / DIGEST_BYTES][at % DIGEST_BYTES]))
    }

    pub(crate) fn parameter(&self) -> Parameter {
        Parameter(cut(&self.0))
    }

    /// Whether this key has signed the signing root.
    pub fn has_signed(&self, signing_root: Root, signature: &[u8]) -> bool {
        self.accepts(&message(signing_root), signature)
    }

    /// Asks the Ethereum Foundation's verifier.
    pub(crate) fn accepts(&self, message: &Message, signature: &[u8]) -> bool {
        <&[u8; _]>::try_from(signature)
            .is_ok_and(|signature| eth_xmss_vrf::xmss::verify_bytes(&self.0, message, signature).is_ok())
    }
}

/// The place of one hash in a key. It goes into the hash, so that no two places share a function.
#[derive(Clone, Copy)]
pub(crate) enum Address {
    /// Leaves `step` for the next one.
    Chain {
        leaf: u32,
        chain: usize,
        step: usize,
    },
    Leaf(u32),
    Node {
        level: u32,
        index: u32,
    },
}

impl Address {
    fn to_bytes(self) -> [u8; ADDRESS_BYTES] {
        let (kind, words) = match self {
            Address::Chain { leaf, chain, step } => (0, [leaf, chain as u32, step as u32]),
            Address::Leaf(leaf) => (1, [leaf, 0, 0]),
            Address::Node { level, index } => (2, [0, level, index]),
        };

        let mut bytes = [0; ADDRESS_BYTES];
        bytes[9] = kind;
        bytes[10..].copy_from_slice(words.map(u32::to_be_bytes).as_flattened());
        bytes
    }
}

/// P, which makes the hashes of each key its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Parameter(pub(crate) Digest);

impl Parameter {
    /// Hashes each input at its address. All inputs have one length.
    pub(crate) fn hash_all<'a>(
        &self,
        inputs: impl ExactSizeIterator<Item = (Address, &'a [u8])>,
    ) -> Zeroizing<Vec<Digest>> {
        let mut outputs = Zeroizing::new(vec![[0; DIGEST_BYTES]; inputs.len()]);
        let mut inputs = inputs.peekable();
        let Some(length) = inputs.peek().map(|(_, first)| PREFIX_BYTES + first.len()) else { return outputs };

        let mut joined = vec![0; length * outputs.len()];
        for (place, (address, input)) in joined.chunks_exact_mut(length).zip(inputs) {
            place[..PREFIX_BYTES].copy_from_slice(&self.prefix(address));
            place[PREFIX_BYTES..].copy_from_slice(input);
        }

        hash_each(&joined, length, &mut outputs);
        wipe(&mut joined);
        outputs
    }

    /// What precedes the input of the hash at this address.
    pub(crate) fn prefix(&self, address: Address) -> [u8; PREFIX_BYTES] {
        let mut prefix = [0; PREFIX_BYTES];
        prefix[..DIGEST_BYTES].copy_from_slice(&self.0);
        prefix[DIGEST_BYTES..].copy_from_slice(&address.to_bytes());
        prefix
    }

    pub(crate) fn hash(&self, address: Address, input: &[u8]) -> Digest {
        cut(&keccak(&[&self.0, &address.to_bytes(), input]))
    }

    /// Follows a chain from its value at step `from` to its end.
    pub(crate) fn end_of(&self, leaf: u32, chain: usize, from: usize, value: Digest) -> Digest {
        (from..STEPS).fold(value, |value, step| self.hash(Address::Chain { leaf, chain, step }, &value))
    }

    /// The root of a subtree without leaves. Whoever could choose it could make it the root of leaves of their own.
    pub(crate) fn filler(&self, level: u32, index: u32) -> Digest {
        cut(&keccak(&[b"phalanx filler", &self.0, &Address::Node { level, index }.to_bytes()]))
    }
}

/// Clears a large buffer, much faster than byte by byte.
pub(crate) fn wipe(bytes: &mut [u8]) {
    bytes.fill(0);
    zeroize::optimization_barrier(bytes);
}

pub(crate) fn keccak(parts: &[&[u8]]) -> [u8; 32] {
    parts.iter().fold(Keccak256::new(), Keccak256::chain_update).finalize().into()
}

pub(crate) fn cut(bytes: &[u8]) -> Digest {
    *bytes.first_chunk().expect("no hash is shorter")
}

pub(crate) fn signature(leaf: u32, randomizer: &Digest, values: &[Digest], path: &[Digest]) -> Vec<u8> {
    [&leaf.to_be_bytes(), &randomizer[..], values.as_flattened(), path.as_flattened()].concat()
}
