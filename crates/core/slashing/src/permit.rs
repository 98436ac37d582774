//! Defines the permit, which proves that the ledger recorded a message before it is signed.

use cluster::GroupKey;
use serde::{Deserialize, Serialize};

use crate::{DutyId, Item, Rejection};

/// The ledger's response to a signing request: the items that it has recorded and granted, and the items that it has rejected.
///
/// The ledger creates a permit only after its store has committed the records. A permit cannot be cloned. A caller that needs another
/// permit repeats its request.
///
/// A `Permit` is not enough to sign with a key share, because it may come from a ledger in memory or in another process. Signing requires a
/// `SigningPermit`, which only the ledger on disk creates.
///
/// ```compile_fail,E0599
/// fn sign_twice(permit: slashing::Permit) -> (slashing::Permit, slashing::Permit) { (permit.clone(), permit) }
/// ```
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[must_use = "the records are durable already: an unused permit is a missed duty"]
pub struct Permit {
    duty: DutyId,
    granted: Vec<Item>,
    refused: Vec<(GroupKey, Rejection)>,
}

impl Permit {
    pub(crate) fn new(duty: DutyId, granted: Vec<Item>, refused: Vec<(GroupKey, Rejection)>) -> Permit {
        Permit { duty, granted, refused }
    }

    /// Returns the duty for which this permission to sign was requested.
    pub fn duty(&self) -> DutyId {
        self.duty
    }

    /// Returns the attestations or blocks that may be signed, in the order of the request.
    pub fn granted(&self) -> &[Item] {
        &self.granted
    }

    /// Returns each rejected validator with the reason, in the order of the request.
    pub fn refused(&self) -> &[(GroupKey, Rejection)] {
        &self.refused
    }
}
