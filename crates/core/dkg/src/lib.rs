//! The key ceremony, a distributed key generation (DKG). Operators who do not trust each other create validator keys, and no machine ever
//! holds a whole key. A later ceremony can reshare the keys to the same or to different operators.
//!
//! ```text
//!  connect ─► make keys ─► sign deposits ─► sign registrations ─► sign the lock with all shares ─► sign it with all nodes ─► store
//! ```
//!
//! The same ceremony adds validators to a running cluster. Resharing uses Pedersen's algorithm, and keeps the deposits and registrations.
//! Each node's *ledger*, its slashing protection database, ensures that old and new shares never sign in the same epoch (`handover.rs`).
//!
//! [`Ceremony::step`] takes an [`Input`] and returns [`Output`]s. All randomness comes from a seed, so the same inputs lead to the same
//! state. A node writes its inputs to a journal and resumes from it after a crash.
//!
//! **Never here:** a clock, a socket, a disk or a source of randomness. The `wire` crate encodes the messages and computes the digests of
//! announcements. The `custody` crate writes the keystores.
//!
//! **Terms.** A *dealer* distributes shares of its secret polynomial to the *members*. Most operators are both. An operator that joins a
//! running cluster is only a member. A departing operator is only a dealer, if it takes part in the ceremony at all.
//!
//! An *announcement* is one message to all operators. It is valid once every operator has *endorsed* it with a signature, so no operator
//! can send different announcements to different peers.
//!
//! A *culprit* is an operator that provably broke the ceremony. If there is a culprit, no operator gets keys.
//!
//! **Read next:** [`Input`], [`Output`], then `ceremony.rs`, then `frost.rs`; for changes `plan/change.rs`, then `pedersen.rs` and
//! `pedersen/instance.rs`.

#![forbid(unsafe_code)]

mod announcements;
mod ceremony;
mod commitment;
mod failure;
mod frost;
mod handover;
mod input;
mod key_generation;
mod keys;
mod message;
mod output;
mod pedersen;
mod per_operator;
mod plan;
mod seed;
mod signatures;

pub use ceremony::{Ceremony, Stage, Waiting, is_final_output};
pub use failure::{Cause, Failure};
pub use handover::NOTICE_EPOCHS;
pub use input::Input;
pub use message::{
    Announcement, Deal, Deals, Digest, EncodedAnnouncement, EndorsedAnnouncement, FrostCommitment, FrostKey,
    Justification, Justifications, LEAVING, PedersenKeys, PedersenMessage, Response, Responses, Share,
    SignatureSet, SignedObject, Topic,
};
pub use output::{CeremonyResult, Output, RequestId};
pub use plan::{Change, ChangeError, Compatibility, Import, Plan, RunningCluster};
pub use seed::Seed;
