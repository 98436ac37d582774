//! The common interface of validator messages, which are all validated in the same three steps: list the signatures, verify them, and apply
//! the message.

use bls::{PublicKey, Signature};
use eth::{Root, SignatureBytes};

use super::super::event::Event;
use super::super::history::Seen;
use super::super::rejection::Rejection;
use super::ChainState;

/// A signed message from a validator, which the chain can validate and add to its state.
pub(crate) trait ValidatorMessage {
    fn name(&self) -> String;

    /// Returns the signatures in this message, each as a `Claim` with the public keys and signing root to verify it against. Fails if the
    /// message is invalid regardless of its signatures.
    fn claims(&self, state: &ChainState, arrived_ns: i64) -> Result<Vec<Claim>, Rejection>;

    /// Adds the message to the state, or rejects it. On success, returns whether the message is new, and any event to publish.
    ///
    /// `signatures` holds the verification result for each signature that the `claims` method returned, in the same order. An entry is
    /// `None` if that signature is invalid.
    fn take(&self, state: &mut ChainState, arrived_ns: i64, signatures: &[Option<Signature>]) -> Taken;
}

/// The result of submitting a validator's signed message, such as an attestation, to the mock chain. On success, it says whether the
/// message is new, and holds any event to send to the chain's subscribers.
pub(crate) type Taken = Result<(Seen, Option<Event>), Rejection>;

/// A signature to verify, with its public keys and signing root. If there are several keys, the signature is verified as an aggregate. If
/// there are no keys, the signature is only decoded.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Claim {
    pub(crate) keys: Vec<PublicKey>,
    pub(crate) root: Root,
    pub(crate) signature: SignatureBytes,
}

/// Returns the verified signature at index `place` in `signatures`, or the error `otherwise`. `signatures` holds the verification results
/// for one message, with `None` for an invalid signature.
pub(super) fn holding(
    signatures: &[Option<Signature>],
    place: usize,
    otherwise: Rejection,
) -> Result<Signature, Rejection> {
    signatures.get(place).copied().flatten().ok_or(otherwise)
}
