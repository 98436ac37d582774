//! Signs duties with finished keys. docs/protocol/threshold-signing.md has the protocol.
//!
//! ```text
//! Signer    the messages between keepers, and all cryptography
//!   Voter   which position a message gets. This affects only liveness
//!     Rules at which positions this keeper may vote. Safety rests on these
//! ```

mod envelope;
mod key;
mod rules;
mod signer;
mod subject;
mod voter;

pub use envelope::MAX_MESSAGE_BYTES;
#[cfg(test)]
pub(crate) use envelope::{Envelope, Step};
pub use key::SigningKey;
pub use rules::{Dates, DatesFile, Note, Rules};
pub use signer::{Event, Signer, Stocks};
pub use subject::{Kind, Subject};
pub use voter::{Moment, Vote, Voter};
