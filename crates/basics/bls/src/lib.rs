//! Threshold BLS signatures on BLS12-381. This crate splits a validator's key into shares, combines the shares' partial signatures, and
//! verifies signatures in batches.
//!
//! ```text
//!            split                     sign
//!  SecretKey ─────► (ShareIndex, SecretKey) ─────► PartialSignature      one per member
//!      │                     │                          │
//!      ▼                     ▼                          ▼
//!  GroupPublicKey     SharePublicKey ────────►  combine, combine_batch
//!      ▲                     │                    │              │
//!      └── check_sharing ────┘                    ▼              ▼
//!                                         GroupSignature   culprits: shares with an invalid partial signature
//!
//!  For a distributed key, each member deals a Polynomial and sends its Commitment with a Proof.
//!
//!  verify_batch      verifies many signatures in one check
//!  decode_keys       decodes many public keys, with one subgroup check for all keys
//!  decode_sharings   decodes many validators' keys, and checks that each validator's share keys match its group key
//!  aggregate         adds signatures together (ordinary BLS aggregation)
//! ```
//!
//! **Never here (out of scope):** Ethereum types, clocks, sockets, disks and threads. A root is just 32 bytes, and callers supply all
//! randomness, as bytes or as a seed.
//!
//! **Glossary.** A *share* is the value of a secret polynomial at the share's *index*, which starts at 1. A *partial* signature is made
//! with a share. A *group* signature belongs to the whole key, which no node has. The *threshold* is the number of shares that determine
//! the key, and a *quorum* is a set of that many shares. A *culprit* is a share with an invalid partial signature.
//!
//! Read next: `combine.rs` for combining in batches, `combine/search.rs` for finding invalid signatures, `lagrange.rs` for fast
//! interpolation, and `batch/verifier.rs` for the batch verification equation.

#![warn(missing_docs, clippy::missing_errors_doc)]
#![deny(unsafe_code)]

mod batch;
mod combine;
mod dealing;
mod error;
mod hex;
mod index;
mod lagrange;
mod message;
#[allow(unsafe_code, reason = "blst offers field and point arithmetic only through its C interface")]
mod native;
mod proof;
mod public;
mod secret;
mod session;
mod sharing;
mod signature;
mod unanimous;

pub use batch::{
    Claim, CompressedSharing, decode_keys, decode_sharings, verify_batch, verify_batch_with_hashes,
};
pub use combine::{Item, NotEnough, Outcome, combine, combine_batch};
pub use dealing::{Commitment, Polynomial};
pub use error::{Defect, Error};
pub use index::ShareIndex;
pub use message::{HashedMessage, sign_each};
pub use proof::{Proof, are_proved};
pub use public::{GroupPublicKey, PublicKey, SharePublicKey};
pub use secret::SecretKey;
pub use sharing::{check_sharing, interpolate_public, recover, split};
pub use signature::{
    GroupSignature, PartialSignature, Signature, aggregate, aggregate_partials, decode_with_quorums,
    fast_aggregate_verify,
};
pub use unanimous::{MOST_UNANIMOUS, interpolate_unanimous};
