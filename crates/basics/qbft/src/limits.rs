//! Size limits for QBFT consensus messages. A message carries values (the data to agree on, such as a block) and justifications (earlier
//! signed messages that support it).
//!
//! The receiver checks each limit before it does the corresponding work:
//!
//! - [`size`] limits the bytes in the whole frame. Call it before decoding.
//! - [`counts`] limits the number of justifications, and then the number of values, in the order that the protocol requires. Call it before
//!   verifying signatures or hashing values.
//! - [`signed`] limits the bytes in one signed message, such as a justification. Call it for each.

use std::fmt;

/// The largest frame that may hold a consensus message, in bytes: 32 MiB.
pub const MAX_BYTES: usize = 32 << 20;

/// The maximum size of a signed message, in bytes. A genuine one holds a few integers, two hashes and a signature, under 200 bytes in all.
/// Nodes store it as received and forward it in justifications, so padding would waste other nodes' memory.
pub const MAX_SIGNED_BYTES: usize = 512;

/// Returns the maximum number of entries in a justification. A leader needs at most n ROUND_CHANGEs and n PREPAREs.
pub const fn max_justifications(peers: usize) -> usize {
    2 * peers
}

/// Returns how many values (the data to agree on, such as blocks) may be attached to a message with this many justifications. A
/// justification is an earlier signed message, included as evidence.
///
/// The message and each justification can refer to two values by hash: a proposed one, and one prepared in an earlier round.
pub const fn max_values(justifications: usize) -> usize {
    2 * (justifications + 1)
}

/// Checks the size of a frame, in bytes.
///
/// # Errors
/// [`Excess::Bytes`]: it is above [`MAX_BYTES`]; the sender is at fault.
pub const fn size(bytes: usize) -> Result<(), Excess> {
    if bytes > MAX_BYTES { Err(Excess::Bytes { have: bytes, limit: MAX_BYTES }) } else { Ok(()) }
}

/// Checks the size of a signed message, in bytes.
///
/// # Errors
/// [`Excess::Signed`]: it is above [`MAX_SIGNED_BYTES`]; the sender is at fault.
pub const fn signed(bytes: usize) -> Result<(), Excess> {
    if bytes > MAX_SIGNED_BYTES {
        return Err(Excess::Signed { have: bytes, limit: MAX_SIGNED_BYTES });
    }
    Ok(())
}

/// Checks the number of justifications and values in a message, for a cluster of `peers` nodes.
///
/// # Errors
/// [`Excess::Justifications`] or [`Excess::Values`]; the sender is at fault.
pub const fn counts(peers: usize, justifications: usize, values: usize) -> Result<(), Excess> {
    let limit = max_justifications(peers);
    if justifications > limit {
        return Err(Excess::Justifications { have: justifications, limit });
    }
    let limit = max_values(justifications);
    if values > limit {
        return Err(Excess::Values { have: values, limit });
    }
    Ok(())
}

/// The size limit that a consensus message exceeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Excess {
    /// The frame is too long.
    Bytes {
        /// The size of the whole encoded consensus message, in bytes.
        have: usize,
        /// The maximum frame size in bytes.
        limit: usize,
    },
    /// The signed part of the message exceeds `MAX_SIGNED_BYTES`, or an earlier message attached to it as evidence (a QBFT justification)
    /// does.
    Signed {
        /// The signed message's size in bytes.
        have: usize,
        /// The maximum size of a signed message, in bytes.
        limit: usize,
    },
    /// The message has too many justifications.
    Justifications {
        /// The number of entries in the message's justification.
        have: usize,
        /// The maximum number of entries that a consensus message's justification may have.
        limit: usize,
    },
    /// The message carries more consensus values than `max_values` allows. A value is the data to agree on, such as a block.
    Values {
        /// The number of values (data to agree on, such as blocks) that the consensus message carries.
        have: usize,
        /// The maximum number of values (data to agree on, such as blocks) that the rejected consensus message was allowed to carry.
        limit: usize,
    },
}

impl fmt::Display for Excess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, have, limit) = match self {
            Excess::Bytes { have, limit } => ("bytes", have, limit),
            Excess::Signed { have, limit } => ("signed bytes", have, limit),
            Excess::Justifications { have, limit } => ("justifications", have, limit),
            Excess::Values { have, limit } => ("values", have, limit),
        };
        write!(f, "the peer sent a consensus message with {have} {what}, more than {limit}")
    }
}

impl std::error::Error for Excess {}
