//! The recorder: the engine's inputs of the last minutes, so that a missed duty can be explained afterwards.
//!
//! ```text
//!   runtime ── a copy of each input ──► channel ──► writer: a line of JSON each, packed, in two files by turns
//!                                                      │
//!   phalanx replay ◄── a new engine gets the same inputs in the same order ◄──┘
//! ```
//!
//! The recorder never delays a duty: what exceeds the allowance of its source is left out and counted. No input holds a
//! secret.
//!
//! **Never here:** anything that a duty waits for.
//!
//! **Read next:** [`Recorder`], then [`replay`].

#![forbid(unsafe_code)]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "an I/O crate uses the clock and threads"
)]

mod input_copy;
mod line;
mod lines;
mod quota;
pub mod replay;
mod schema;
mod signature_mark;
mod whole_block;
mod writer;

pub use lines::Lines;
pub use writer::{Recorder, RecorderConfig};

/// The version of the format that is written: the first thing in every file. Format 2 is read, too: the same lines, not
/// packed, and the whole lock in the header.
pub const FORMAT: u32 = 3;
