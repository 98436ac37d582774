//! The index that identifies one share of a key.

use std::fmt;
use std::num::NonZeroU8;

/// A share's x-coordinate on the secret polynomial, starting at 1. It equals the operator's position in the cluster files plus one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShareIndex(NonZeroU8);

impl ShareIndex {
    /// Returns the index of the key share with this one-based number, or `None` for zero.
    pub const fn new(number: u8) -> Option<ShareIndex> {
        match NonZeroU8::new(number) {
            Some(number) => Some(ShareIndex(number)),
            None => None,
        }
    }

    /// Returns the index as a number, starting at 1.
    pub const fn number(self) -> u8 {
        self.0.get()
    }
}

impl fmt::Display for ShareIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
