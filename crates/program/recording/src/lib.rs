//! Records the engine's inputs from the last few minutes, so that a missed duty can be explained afterwards.
//!
//! ```text
//!   runtime ── a copy of each input ──► channel ──► writer: one JSON line each, compressed, in rotating files
//!                                                      │
//!   phalanx replay ◄── a new engine gets the same inputs in the same order ◄──┘
//! ```
//!
//! The recorder never delays a duty. Each peer, and the node itself, may queue only a limited number of bytes for the writer. An input
//! beyond that limit is dropped and counted. No input contains a secret.
//!
//! **Never here:** code that a duty has to wait for does not belong in this crate.
//!
//! **Read next:** [`Recorder`], then [`replay`].

#![forbid(unsafe_code)]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "an I/O crate uses the clock and threads"
)]

mod duty_name;
mod input_copy;
mod keeper;
mod line;
mod lines;
mod quota;
pub mod replay;
pub mod retention;
mod schema;
mod sightings;
mod signature_mark;
mod whole_block;
mod writer;

pub use lines::Lines;
pub use writer::{Recorder, RecorderConfig};

/// The format version of new recordings. Each file states its version at the start of its header.
///
/// Format 2 can still be read. It differs from format 3 in two ways: the file is not compressed, and the header contains the whole cluster
/// lock.
pub const FORMAT: u32 = 3;
