//! The proof that a signature was recorded first.

use cluster::GroupKey;

use crate::{DutyId, Item, Refusal};

/// The right to sign the granted items, once.
///
/// The ledger makes it after the records are durable. It cannot be copied and has no public constructor. Its holder may sign
/// exactly what it lists. A request for the same items gives another one.
///
/// ```compile_fail,E0599
/// fn sign_twice(permit: slashing::Permit) -> (slashing::Permit, slashing::Permit) { (permit.clone(), permit) }
/// ```
#[derive(Debug, PartialEq, Eq)]
#[must_use = "the records are durable already: an unused permit is a missed duty"]
pub struct Permit {
    duty: DutyId,
    granted: Vec<Item>,
    refused: Vec<(GroupKey, Refusal)>,
}

impl Permit {
    pub(crate) fn new(duty: DutyId, granted: Vec<Item>, refused: Vec<(GroupKey, Refusal)>) -> Permit {
        Permit { duty, granted, refused }
    }

    /// The duty it was requested for.
    pub fn duty(&self) -> DutyId {
        self.duty
    }

    /// The items that may be signed, in the order of the request.
    pub fn granted(&self) -> &[Item] {
        &self.granted
    }

    /// The validators that may not sign and the reasons, in the order of the request.
    pub fn refused(&self) -> &[(GroupKey, Refusal)] {
        &self.refused
    }
}
