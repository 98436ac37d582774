//! The trait that gives every beacon chain container SSZ encoding, decoding and a hash tree root.

use libssz::{SszDecode, SszEncode};
use libssz_merkle::{HashTreeRoot, Sha2Hasher};

use crate::{DecodeError, Root};

/// A value with an SSZ encoding and a hash tree root. Implemented for every type that has both.
pub trait Container: Sized {
    /// Decodes a value from SSZ. Never panics, and accepts exactly the bytes that [`Container::to_ssz`] would write.
    ///
    /// # Errors
    /// [`DecodeError::Ssz`]: the bytes do not encode a value of this type. The sender is at fault.
    fn from_ssz(bytes: &[u8]) -> Result<Self, DecodeError>;

    /// Encodes the value as SSZ.
    fn to_ssz(&self) -> Vec<u8>;

    /// The hash tree root.
    fn root(&self) -> Root;

    /// Returns the size of the type's SSZ encoding in bytes, or `None` if the size is variable.
    fn ssz_size() -> Option<usize>;
}

impl<T: SszEncode + SszDecode + HashTreeRoot> Container for T {
    fn from_ssz(bytes: &[u8]) -> Result<Self, DecodeError> {
        Ok(<T as SszDecode>::from_ssz_bytes(bytes)?)
    }

    fn to_ssz(&self) -> Vec<u8> {
        SszEncode::to_ssz(self)
    }

    fn root(&self) -> Root {
        hash_tree_root(self)
    }

    fn ssz_size() -> Option<usize> {
        <T as SszEncode>::is_fixed_size().then(<T as SszEncode>::fixed_size)
    }
}

/// The bounds on a generic field of a container.
pub trait Field: SszEncode + SszDecode + HashTreeRoot {}

impl<T: SszEncode + SszDecode + HashTreeRoot> Field for T {}

pub(crate) fn hash_tree_root(value: &impl HashTreeRoot) -> Root {
    Root(value.hash_tree_root(&Sha2Hasher))
}
