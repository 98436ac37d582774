//! Separate types for a distributed validator's public key (`GroupKey`) and the public key of one node's share (`ShareKey`).

use std::fmt;

use eth::PublicKeyBytes;
use serde::{Deserialize, Serialize};

/// The validator's public key on the beacon chain. The program identifies validators by it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct GroupKey(pub PublicKeyBytes);

/// The public key of one node's share of a validator key. The node's validator client signs with the matching secret share, and so knows
/// the validator by this key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ShareKey(pub PublicKeyBytes);

impl fmt::Display for GroupKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for GroupKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "group key {}", self.0)
    }
}

impl fmt::Display for ShareKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for ShareKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "share key {}", self.0)
    }
}
