//! Records the engine's inputs from the last few minutes, so that a missed duty can be explained afterwards.
//!
//! ```text
//!   runtime ── a copy of each input ──► channel ──► writer: one JSON line each, compressed, in two rotating files
//!                                                      │
//!   phalanx replay ◄── a new engine gets the same inputs in the same order ◄──┘
//! ```
//!
//! The recorder never delays a duty: an input that exceeds its source's quota is dropped and counted. No input contains a secret.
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

/// The version of the recording format that is written, which comes first in every file. Format 2 can still be read. It has the same lines,
/// uncompressed, and the whole cluster lock in its header.
pub const FORMAT: u32 = 3;
