//! The bytes that nodes exchange: from the types of `duty` and `dkg` to protobuf, SSZ and JSON, and back.
//!
//! | module | messages |
//! |---|---|
//! | [`charon`] | those of a running cluster that Charon reads too: consensus, partial signatures, priorities, peer information |
//! | [`phalanx`] | those that only Phalanx nodes exchange: the fast protocol, the rollback check, registrations |
//! | [`ceremony`] | those of a key ceremony |
//!
//! A decoder takes untrusted bytes, and returns a [`Reject`] when they are invalid.
//!
//! **Never here:** I/O, clocks, logs and metrics; streams and their framing (`net`); what a message means (`duty`, `dkg`); the
//! verification of partial signatures (`bls`).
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
