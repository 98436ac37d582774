//! What keepers vote on.

use eth::Root;
use serde::{Deserialize, Serialize};

/// The kinds of message, the most valuable first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kind {
    Block,
    Envelope,
    Attestation,
    Preferences,
    PayloadVote,
}

impl Kind {
    pub const ALL: [Kind; 5] =
        [Kind::Block, Kind::Envelope, Kind::Attestation, Kind::Preferences, Kind::PayloadVote];

    /// The free positions without which a message of this kind gets none, so that a block and its envelope find theirs.
    pub(super) fn needed_positions(self, has_proposal: bool) -> usize {
        match self {
            Kind::Attestation if has_proposal => 3,
            Kind::Block | Kind::Envelope | Kind::Attestation => 1,
            Kind::Preferences => 4,
            Kind::PayloadVote => 8,
        }
    }

    /// The kinds wait for different times, so that two that have collided do not collide again.
    pub(super) fn retry_ms(self) -> u64 {
        600 + 200 * self as u64
    }
}

/// A message to sign. Only votes with equal subjects count together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Subject {
    pub slot: u64,
    pub kind: Kind,
    /// An attestation's source epoch, for the peers' rollback check. Otherwise zero.
    pub source: u64,
    pub signing_root: Root,
}
