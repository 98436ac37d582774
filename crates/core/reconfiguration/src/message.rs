//! The messages in which operators suggest, approve and report on a change to the cluster, such as a new fee recipient or operator. Each is
//! signed by its operator's node, so any peer can forward it.

use std::fmt;

use cluster::hash::hash_bytes;
use cluster::{NodeKey, NodePublicKey};
use eth::{Epoch, Root, SignatureBytes};
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};

use crate::content::Content;

/// The domain separator for the signature on a `SignedMessage`, an operator's message about a cluster change.
const DOMAIN: &[u8] = b"phalanx change statement 1";

/// Identifies a cluster change that an operator has suggested. The hash covers the change, its author, its creation and expiry times, and
/// the cluster lock that it applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Id(pub Root);

impl Id {
    /// Returns the full ID as 64 hex digits.
    pub fn hex(&self) -> String {
        const_hex::encode(self.0.0)
    }
}

/// Shows the first eight hex digits. Operators use this short form to refer to a suggestion.
impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.hex()[..8])
    }
}

/// A change to the cluster that an operator proposes, such as new fee recipients or operators. It takes effect only once enough operators
/// approve.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Suggestion {
    /// When the suggestion was made, in Unix seconds.
    pub created: u64,
    /// When this suggested cluster change expires, in Unix seconds. No node acts on it from then on.
    pub expires: u64,
    /// What to change in the cluster, such as which validators to exit or which fee recipients to set.
    pub content: Content,
}

/// The body of an operator's signed message. It suggests a cluster change, approves or declines one, or reports on applying one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Body {
    /// The operator suggests a change. Suggesting a change does not approve it.
    Suggestion(Suggestion),
    Approval(Id),
    /// The operator permanently declines the suggested cluster change with this ID, and cancels any earlier approval. If this operator
    /// suggested the change, it is withdrawn.
    Decline(Id),
    Failure(Id),
    /// The operator's partial signatures over the validator registrations or voluntary exits that a cluster change calls for. The
    /// operator's node sends them only once the change has the required number of approvals.
    Signatures {
        /// The ID of the suggested fee change or exit. The partial signatures in this message are for its validator registrations or
        /// voluntary exits.
        id: Id,
        /// This operator's partial signature over each validator's registration or voluntary exit. [`Content::validator_positions`] gives
        /// the order of the validators.
        signatures: Vec<SignatureBytes>,
    },
    /// The operator reports that the key ceremony for a suggested change has succeeded: their node has the resulting cluster lock, signed
    /// by all operators.
    Changed {
        id: Id,
        /// The last epoch in which the key shares of the replaced lock may sign, before the new lock's shares take over. `None` if the new
        /// lock keeps the same shares.
        last_epoch: Option<Epoch>,
    },
}

/// The variants of [`Body`], without their data. An operator signs at most one message of each kind about a given cluster change.
///
/// The order of the variants matters. After a restart, the stored messages are sorted by kind and loaded into a `SuggestionPool`. The pool
/// needs `Suggestion` before `Approval`, and `Approval` before `Signatures`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Suggestion,
    Decline,
    Failure,
    Approval,
    Signatures,
    Changed,
}

/// An operator's signed message about a suggested cluster change, such as the suggestion itself or an approval. Its JSON is the same on the
/// wire and on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedMessage {
    pub lock: Root,
    /// The signing operator's position in the lock.
    pub operator: u8,
    /// What the operator says, for example that they suggest, approve or decline a cluster change.
    pub body: Body,
    #[serde(with = "const_hex::serde")]
    signature: Vec<u8>,
}

impl SignedMessage {
    /// Signs a message without checking any rule. Use [`SuggestionPool`](crate::SuggestionPool) to create only the messages that the rules
    /// allow.
    pub fn sign(lock: Root, operator: PeerIndex, body: Body, key: &NodeKey) -> SignedMessage {
        let unsigned = SignedMessage { lock, operator: operator.0, body, signature: Vec::new() };
        SignedMessage { signature: key.sign(&unsigned.digest()).to_vec(), ..unsigned }
    }

    pub fn id(&self) -> Id {
        match &self.body {
            Body::Suggestion(_) => Id(Root(self.digest())),
            Body::Approval(id) | Body::Decline(id) | Body::Failure(id) => *id,
            Body::Signatures { id, .. } | Body::Changed { id, .. } => *id,
        }
    }

    pub fn kind(&self) -> Kind {
        match self.body {
            Body::Suggestion(_) => Kind::Suggestion,
            Body::Approval(_) => Kind::Approval,
            Body::Decline(_) => Kind::Decline,
            Body::Failure(_) => Kind::Failure,
            Body::Signatures { .. } => Kind::Signatures,
            Body::Changed { .. } => Kind::Changed,
        }
    }

    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a message always makes JSON")
    }

    pub(crate) fn is_signed_by(&self, node: &NodePublicKey) -> bool {
        node.verify(&self.digest(), &self.signature)
    }

    /// Returns the hash that is signed. The body is serialised again, so the formatting of the received JSON does not affect the hash.
    fn digest(&self) -> [u8; 32] {
        let body = serde_json::to_vec(&self.body).expect("a message always makes JSON");
        hash_bytes(&[DOMAIN, &self.lock.0, &[self.operator], &body].concat())
    }
}
