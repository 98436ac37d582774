//! The only way for a running node to reach its slashing ledger and its key shares. Both may live in another process.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, OnceLock};

use bls::HashedMessage;
use cluster::GroupKey;
use eth::{Epoch, Root, SignatureBytes, Spec};
use futures::future::BoxFuture;
use slashing::{Behind, Handover, Permit, Rejection, Watermark};

use crate::keyring::OwnSignature;
use crate::order::{Message, OrderedMessage};
use crate::permit::SigningPermit;
use crate::request::{Denial, Point, ReducedMessage, Request, Response, Signatures};
use crate::signer_error::SignerError;

type Transport = dyn Fn(Request) -> BoxFuture<'static, Option<Response>> + Send + Sync;

/// A handle for sending requests to [`Custody`](crate::Custody), which owns the node's key shares and slashing protection database.
/// `Custody` does not trust the caller, and checks for itself that a message is safe to sign. Clones share the connection.
#[derive(Clone)]
pub struct CustodyHandle {
    pub(crate) transport: Arc<Transport>,
    pub(crate) spec: Arc<OnceLock<Arc<Spec>>>,
}

impl CustodyHandle {
    /// Creates a handle. `spec` describes the chain. `transport` must deliver each request to
    /// [`Custody::respond`](crate::Custody::respond).
    pub fn new(
        transport: impl Fn(Request) -> BoxFuture<'static, Option<Response>> + Send + Sync + 'static,
        spec: Arc<Spec>,
    ) -> CustodyHandle {
        CustodyHandle { transport: Arc::new(transport), spec: Arc::new(spec.into()) }
    }

    /// Signs messages for validator duties, and returns one result per message.
    ///
    /// A block or an attestation is signed only if the slashing DB has recorded it on disk. Exits, validator registrations and deposits are
    /// refused, because they need the operator's approval.
    pub async fn sign(&self, messages: Vec<(GroupKey, Message)>) -> Vec<Result<OwnSignature, SignerError>> {
        // Every result starts as `NoShare`, and stays so unless a step below overwrites it.
        let mut results: Vec<_> =
            messages.iter().map(|(key, _)| Err(SignerError::NoShare { key: *key })).collect();
        let Some(spec) = self.spec.get() else { return results };
        let messages = OrderedMessage::all(messages, spec);

        // Group the validators that sign the same message. `to_sign` holds each group's message and keys, and is sent as the request.
        // `destinations` holds each group's signing root, and the positions in `results` where the group's signatures belong.
        let mut to_sign = Vec::new();
        let mut destinations = Vec::new();
        for ((signing_root, _), positions) in group_equal_messages(&messages) {
            let keys: Vec<GroupKey> = positions.iter().map(|position| messages[*position].key()).collect();
            let common_message = messages[positions[0]].message();
            if let Some(reduced) = ReducedMessage::of(common_message, spec) {
                to_sign.push((reduced, keys));
                destinations.push((signing_root, positions));
            } else {
                // The message is a registration or a deposit. A running node never signs those.
                for (position, key) in positions.into_iter().zip(keys) {
                    results[position] = Err(SignerError::NotPermitted { key });
                }
            }
        }

        let Some(Response::Signed(responses)) = (self.transport)(Request::Sign(to_sign)).await else {
            return results;
        };
        for ((signing_root, positions), response) in destinations.into_iter().zip(responses) {
            let Signatures { hashed: root_on_curve, each: outcomes } = response;
            // The signatures of a group share one copy of the hashed root. `hashed_root` is `None` if nothing was signed.
            let hashed_root =
                root_on_curve.map(|Point(point)| Arc::new((signing_root, HashedMessage::from_point(point))));
            for (position, outcome) in positions.into_iter().zip(outcomes) {
                let key = messages[position].key();
                results[position] = match (outcome, hashed_root.clone()) {
                    (Ok(Point(signature)), Some(hashed_root)) => {
                        let bytes = SignatureBytes(signature.to_bytes());
                        Ok(OwnSignature { key, bytes, signature, message: hashed_root })
                    }
                    (Err(Denial::NotPermitted), _) => Err(SignerError::NotPermitted { key }),
                    _ => Err(SignerError::NoShare { key }),
                };
            }
        }
        results
    }

    /// Checks whether the slashing protection database would currently allow each block or attestation in `request` to be signed. Records
    /// nothing.
    pub async fn check(&self, request: slashing::Request) -> Vec<Result<(), Rejection>> {
        let item_count = request.items.len();
        match (self.transport)(Request::Check(request)).await {
            Some(Response::Checked(verdicts)) => verdicts,
            _ => vec![Err(Rejection::LedgerClosed); item_count],
        }
    }

    /// Has the slashing DB check the blocks or attestations in `request`, and record the safe ones. The returned `Permit` lists those that
    /// may be signed.
    ///
    /// # Errors
    ///
    /// [`Rejection::StoreFailed`] and [`Rejection::LedgerClosed`]: the disk failed, and nothing may be signed. A refused block or
    /// attestation is not an error, but is listed in [`Permit::refused`].
    pub async fn permit(&self, request: slashing::Request) -> Result<Permit, Rejection> {
        match (self.transport)(Request::Permit(request)).await {
            Some(Response::Permit(permit)) => permit,
            _ => Err(Rejection::LedgerClosed),
        }
    }

    /// Returns the `SigningPermit` that a key share needs to sign the blocks and attestations in `request`.
    ///
    /// This is the second of two steps. First call `CustodyHandle::permit`, which checks the messages and records them in the slashing DB,
    /// but whose result cannot be used to sign. This method then looks up those records. A message without a record is left out of the
    /// result, and is not an error.
    ///
    /// # Errors
    /// [`Rejection::LedgerClosed`]: the disk has failed.
    pub async fn permit_to_sign(&self, request: slashing::Request) -> Result<SigningPermit, Rejection> {
        match (self.transport)(Request::PermitToSign(request)).await {
            Some(Response::PermitToSign(permit)) => {
                permit.map(|(granted, refused)| SigningPermit { granted, refused })
            }
            _ => Err(Rejection::LedgerClosed),
        }
    }

    /// Sets the validators that a beacon node reports as slashed. The slashing DB refuses all their blocks and attestations. Each call
    /// replaces the whole set, so a beacon node's mistake lasts only until the next call.
    pub async fn set_slashed(&self, validators: BTreeSet<GroupKey>) {
        (self.transport)(Request::SetSlashed(validators)).await;
    }

    /// Permanently stops the node's current key shares from signing blocks and attestations after the epoch `last`. A later call can only
    /// lower that epoch, and no key ceremony command can undo the limit.
    ///
    /// If writing the limit to disk fails, the write is repeated before the node signs again.
    pub async fn expire(&self, last: Epoch) {
        (self.transport)(Request::Expire(last)).await;
    }

    /// Updates the slashing DB with what peers have seen this node sign. Returns the validators for which the database was out of date.
    ///
    /// `seen` holds each validator's highest signed epochs and slot, which become its lower bound for signing. They are first capped at one
    /// epoch from now, so that a false report cannot stop a validator permanently.
    ///
    /// # Errors
    ///
    /// [`Rejection::StoreFailed`] and [`Rejection::LedgerClosed`]: the disk failed.
    pub async fn fast_forward(&self, seen: Vec<(GroupKey, Watermark)>) -> Result<Vec<Behind>, Rejection> {
        match (self.transport)(Request::FastForward(seen)).await {
            Some(Response::Behind(behind)) => behind,
            _ => Err(Rejection::LedgerClosed),
        }
    }

    /// Returns the last epoch in which the key shares may sign, if the ledger has recorded such a limit.
    ///
    /// # Errors
    /// The ledger cannot be opened.
    pub async fn promised_handover(&self) -> Result<Option<Handover>, Rejection> {
        match (self.transport)(Request::PromisedHandover).await {
            Some(Response::Handover(handover)) => Ok(handover),
            _ => Err(Rejection::LedgerClosed),
        }
    }

    /// Deletes the records that the slashing protection database no longer needs. Requests for permission to sign blocks and attestations
    /// have to wait during this call, so call it when the node is idle.
    pub async fn compact(&self) {
        (self.transport)(Request::Compact).await;
    }
}

/// Groups the indices of equal messages, because signing them together is much faster. No group is empty.
///
/// The map key is the signing root, plus whether the slashing DB can check the message. The root alone is not enough, because a full block
/// and its bare root (`Signed::BlockRoot`) have the same signing root. The full block may be signed, but the bare root must be refused
/// because its slot cannot be verified.
fn group_equal_messages(messages: &[OrderedMessage]) -> BTreeMap<(Root, bool), Vec<usize>> {
    let mut groups: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (position, message) in messages.iter().enumerate() {
        let can_be_in_permit = message.item().is_some();
        groups.entry((message.signing_root(), can_be_in_permit)).or_default().push(position);
    }
    groups
}

impl fmt::Debug for CustodyHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CustodyHandle")
    }
}
