//! Wire formats for the messages that nodes exchange. Converts the types of `duty` and `dkg` to and from protobuf, SSZ and JSON.
//!
//! | module | messages |
//! |---|---|
//! | [`charon`] | Charon-compatible messages of a running cluster: consensus, partial signatures, priorities, peer information |
//! | [`phalanx`] | messages that only Phalanx nodes exchange: the fast protocol, the rollback check, registrations |
//! | [`ceremony`] | key ceremony messages |
//!
//! Decoders take untrusted bytes, and return a [`Reject`] if they are invalid.
//!
//! **Never here:** I/O, clocks, logs and metrics; streams and their framing (`net`); what a message means (`duty`, `dkg`); the verification
//! of partial signatures (`bls`).
//!
//! **Read next:** [`charon::Codec`], then `charon/consensus.rs` and `charon/partials.rs`.

#![forbid(unsafe_code)]

pub mod ceremony;
pub mod charon;
#[cfg(feature = "fuzzing")]
pub mod fuzzing;
pub mod phalanx;

mod fields;
mod reject;
mod share_map;

pub use reject::Reject;
pub use share_map::{BindFault, ShareMap};
