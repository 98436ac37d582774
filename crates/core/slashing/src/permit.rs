//! Defines the permit, which proves that the ledger recorded a message before it is signed.

use cluster::GroupKey;
use serde::{Deserialize, Serialize};

use crate::{DutyId, Item, Rejection};

/// The slashing DB's verdict on a signing request: which attestations or blocks it has granted, and which it has refused. The DB has
/// committed a record of each granted message to its store.
///
/// A `Permit` is not enough to sign, because it could come from an in-memory store that forgets its records at a restart. Signers require a
/// `SigningPermit`, which the code that owns the DB's file issues for messages that are recorded on disk.
///
/// A `Permit` cannot be cloned. A caller that needs another one must repeat its request:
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
