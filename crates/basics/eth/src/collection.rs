//! Collections with the limits of the specification in their types: SSZ, JSON of the Beacon API, hash tree roots.
//! Decoding checks the limit before it allocates. The progressive collections of Gloas have none.

mod bits;
mod bytes;
mod list;
mod progressive;
mod vector;

pub use bits::{Bitlist, Bitvector};
pub use bytes::{ByteList, ByteVector};
pub use list::List;
pub use progressive::{ProgressiveBits, ProgressiveBytes, ProgressiveList};
pub use vector::Vector;

/// A collection has too many items, or not the exact number it must have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("got {found} items, but the specification's size is {limit}")]
pub struct WrongLength {
    /// The limit, or the exact number.
    pub limit: usize,
    /// The number found.
    pub found: usize,
}
