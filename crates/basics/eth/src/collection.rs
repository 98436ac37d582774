//! SSZ collections whose types carry the specification's length limits. They support SSZ, the Beacon API's JSON and hash tree roots.
//! Decoding checks the limit before it allocates. The progressive collections of Gloas have no limit in their types.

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

/// The error for a collection that exceeds its length limit, or does not have its required length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("got {found} items, but the specification's size is {limit}")]
pub struct WrongLength {
    /// The maximum length, or the required length of a fixed-size collection.
    pub limit: usize,
    /// The actual length.
    pub found: usize,
}
