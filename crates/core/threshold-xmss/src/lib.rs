//! Threshold leanXMSS keys, which replace BLS keys at the Izar fork. docs/protocol/threshold-xmss.md states the protocol and its claims.
//!
//! **No cryptographer has reviewed the protocol. One leaf that is planted, leaked or opened twice can give away the whole key.**
//!
//! **Never here:** a clock, a socket, a file or a source of randomness. A [`Host`] supplies what is needed.
//!
//! Terms: a *leaf* is a one-time key, which consists of hash *chains*. A *codeword* names one step in each chain, and a signature *opens*
//! the leaf at those steps. A *mask* hides a chain's value, and is the XOR of one *term* from each seed. The masked leaves are the *stock*,
//! which is public. It comes in *batches*, which the *manifest* lists. A *keeper* holds one operator's seeds.
//!
//! Read next: [`Plan`] says which keys to make, a [`Ceremony`] makes them, its [`Record`] is the result, and [`registration`] has the
//! owner's call data. [`signing`] signs duties with them.

#![forbid(unsafe_code)]

mod audit;
mod batch;
mod calendar;
mod ceremony;
mod dealer;
mod derive;
mod host;
mod joint;
mod manifest;
mod messages;
mod opening;
mod operators;
mod pairing;
mod plan;
mod record;
pub mod registration;
mod scheme;
mod search;
mod seeds;
mod session;
mod shuffle;
pub mod signing;
mod sponge;
mod stock;
#[cfg(test)]
mod tests;
mod tree;
#[cfg(test)]
mod vectors;

pub use batch::BATCH_BYTES;
pub use calendar::{Calendar, Rate};
pub use ceremony::{Ceremony, Pace, Progress, Stage};
pub use dealer::Dealer;
pub use host::Host;
pub use joint::{DRAFT_ENTRY_BYTES, MAX_LINK_BYTES, MakingProgress, Network};
pub use manifest::MAX_MANIFEST_BYTES;
pub use messages::{MAX_QUERY_BYTES, MAX_RESPONSE_BYTES, ceremony_of};
pub use operators::{MAX_OPERATORS, MIN_JOINT_OPERATORS, MIN_OPERATORS};
pub use pairing::Code;
pub use plan::{MAX_VALIDATORS, Plan, Size, Terms, VRF_SLOTS};
pub use record::{Failure, Key, Outcome, Record};
pub use scheme::{PublicKey, VrfRoot};
