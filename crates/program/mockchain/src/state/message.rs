//! Messages of validators. All are validated in the same three steps.

use bls::{PublicKey, Signature};
use eth::{Root, SignatureBytes};

use super::super::event::Event;
use super::super::history::Seen;
use super::super::rejection::Rejection;
use super::ChainState;

/// A message of a validator.
pub(crate) trait ValidatorMessage {
    /// Its name in the message log.
    fn name(&self) -> String;

    /// The signatures to verify. An error if the message is invalid in any case.
    fn claims(&self, state: &ChainState, arrived_ns: i64) -> Result<Vec<Claim>, Rejection>;

    /// Adds it to the state. `signatures` has the valid ones, in the order of the claims.
    fn take(&self, state: &mut ChainState, arrived_ns: i64, signatures: &[Option<Signature>]) -> Taken;
}

/// Whether a message is new, and the event for it.
pub(crate) type Taken = Result<(Seen, Option<Event>), Rejection>;

/// A signature with its keys and its message. With several keys it is an aggregate. Without keys it is only decoded.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Claim {
    pub(crate) keys: Vec<PublicKey>,
    pub(crate) root: Root,
    pub(crate) signature: SignatureBytes,
}

/// The signature at a position, if it is valid.
pub(super) fn holding(
    signatures: &[Option<Signature>],
    place: usize,
    otherwise: Rejection,
) -> Result<Signature, Rejection> {
    signatures.get(place).copied().flatten().ok_or(otherwise)
}
