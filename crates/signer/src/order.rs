//! What is to be signed with key shares, and the interface of whatever has them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Instant;

use cluster::GroupKey;
use duty::Signed;
use eth::{
    AttestationData, Container as _, DepositMessage, DomainType, OwnPayload, Root, SignatureBytes, Spec,
    ValidatorRegistration, Version,
};
use futures::future::BoxFuture;
use slashing::Permit;

/// Has key shares and signs with them: in this process, or elsewhere.
pub trait Signer: Send + Sync + fmt::Debug {
    /// What it is, for operators: `the remote signer https://…`.
    fn name(&self) -> String;

    /// The validators of which it has a share now.
    fn validators(&self) -> BTreeSet<GroupKey>;

    /// Whether it answered when it was last asked for its key shares.
    fn is_answering(&self) -> bool {
        true
    }

    /// Signs by the order's time limit. Returns one result for each of its messages, in their order; one that fails does not
    /// affect the others.
    fn sign(&self, order: SigningOrder) -> BoxFuture<'_, Vec<Result<SignatureBytes, SignerError>>>;
}

/// Messages to be signed. Blocks and attestations get in only with the ledger's permit, which that consumes.
#[derive(Debug)]
pub struct SigningOrder {
    messages: Vec<OrderedMessage>,
    until: Instant,
}

/// A message to be signed with a validator's key share.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct OrderedMessage {
    /// The validator.
    pub key: GroupKey,
    /// The message.
    pub message: Message,
    /// What the signature is over.
    pub signing_root: Root,
}

impl OrderedMessage {
    /// Computes what the signatures of these messages are over. Attestations of one slot that follow each other are hashed once.
    pub fn all(messages: impl IntoIterator<Item = (GroupKey, Message)>, spec: &Spec) -> Vec<OrderedMessage> {
        let mut latest: Option<(AttestationData, Root)> = None;
        let order = |(key, message): (GroupKey, Message)| {
            let signing_root = match &message {
                Message::Duty(Signed::Attestation { data, .. }) => match latest {
                    Some((known, root)) if known == *data => root,
                    _ => latest.insert((*data, message.signing_root(spec))).1,
                },
                _ => message.signing_root(spec),
            };
            OrderedMessage { key, message, signing_root }
        };
        messages.into_iter().map(order).collect()
    }
}

/// Everything that a key share signs.
#[derive(Clone, Debug)]
pub enum Message {
    /// A message of a duty, or an exit.
    Duty(Signed),
    /// The payload of a block, which its proposer built itself. Remote signers want to see all of it, while a duty's message
    /// ([`Signed::Payload`]) only has its root.
    Payload(OwnPayload),
    /// A registration with builders.
    Registration(ValidatorRegistration),
    /// A deposit on the network with this genesis fork version.
    Deposit(DepositMessage, Version),
}

/// A block or an attestation was to be signed without a permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("blocks and attestations are signed only with a permit of the slashing ledger")]
pub struct NeedsPermit;

impl SigningOrder {
    /// An order of messages that cannot be slashed.
    ///
    /// # Errors
    /// One of them is a block or an attestation.
    pub fn unslashable(
        messages: impl IntoIterator<Item = (GroupKey, Message)>,
        spec: &Spec,
        until: Instant,
    ) -> Result<SigningOrder, NeedsPermit> {
        let messages = OrderedMessage::all(messages, spec);
        match messages.iter().any(|ordered| ordered.message.is_slashable()) {
            true => Err(NeedsPermit),
            false => Ok(SigningOrder { messages, until }),
        }
    }

    /// An order of deposits, for which the chain need not be known.
    pub(crate) fn deposits(messages: &[DepositMessage], genesis: Version, until: Instant) -> SigningOrder {
        let order = |message: &DepositMessage| OrderedMessage {
            key: GroupKey(message.pubkey),
            message: Message::Deposit(*message, genesis),
            signing_root: deposit_root(message, genesis),
        };
        SigningOrder { messages: messages.iter().map(order).collect(), until }
    }

    /// An order of registrations, likewise.
    pub(crate) fn registrations(
        messages: &[ValidatorRegistration],
        genesis: Version,
        until: Instant,
    ) -> SigningOrder {
        let order = |message: &ValidatorRegistration| OrderedMessage {
            key: GroupKey(message.pubkey),
            message: Message::Registration(*message),
            signing_root: registration_root(message, genesis),
        };
        SigningOrder { messages: messages.iter().map(order).collect(), until }
    }

    /// The messages at these places, for another attempt. A key share has only one signature of a message, whoever makes it.
    pub(crate) fn part(&self, places: &[usize], until: Instant) -> SigningOrder {
        SigningOrder { messages: places.iter().map(|place| self.messages[*place].clone()).collect(), until }
    }

    /// An order of what the permit grants. Of `messages`, those that it does not grant are left out.
    pub fn permitted(permit: Permit, mut messages: Vec<OrderedMessage>, until: Instant) -> SigningOrder {
        let mut granted: BTreeMap<GroupKey, Root> =
            permit.granted().iter().map(|item| (item.key, item.signing_root)).collect();
        // Removed, so that a permit is worth one signature.
        messages.retain(|OrderedMessage { key, signing_root, .. }| {
            granted.get(key) == Some(signing_root) && granted.remove(key).is_some()
        });
        SigningOrder { messages, until }
    }

    /// The messages, in the order of the signatures.
    pub fn messages(&self) -> &[OrderedMessage] {
        &self.messages
    }

    /// When a signature is of no use any more.
    pub fn until(&self) -> Instant {
        self.until
    }

    /// Splits the order by who signs; each part has the positions of its messages in this one.
    pub fn split<T: Ord>(
        self,
        signer_of: impl Fn(&GroupKey) -> T,
    ) -> BTreeMap<T, (Vec<usize>, SigningOrder)> {
        let mut parts: BTreeMap<T, (Vec<usize>, SigningOrder)> = BTreeMap::new();
        for (position, message) in self.messages.into_iter().enumerate() {
            let empty = || (Vec::new(), SigningOrder { messages: Vec::new(), until: self.until });
            let (positions, order) = parts.entry(signer_of(&message.key)).or_insert_with(empty);
            positions.push(position);
            order.messages.push(message);
        }
        parts
    }
}

impl Message {
    /// Whether two of them can be slashed.
    pub fn is_slashable(&self) -> bool {
        matches!(
            self,
            Message::Duty(Signed::Attestation { .. } | Signed::Block(_) | Signed::BlockRoot { .. })
        )
    }

    /// The 32 bytes that the signature is over.
    pub fn signing_root(&self, spec: &Spec) -> Root {
        match self {
            Message::Duty(signed) => signed.signing_root(spec),
            Message::Payload(payload) => {
                Signed::Payload { slot: payload.slot(), root: payload.root() }.signing_root(spec)
            }
            Message::Registration(registration) => {
                registration_root(registration, spec.genesis.genesis_fork_version)
            }
            Message::Deposit(deposit, genesis) => deposit_root(deposit, *genesis),
        }
    }
}

/// Registrations hold on every fork.
fn registration_root(registration: &ValidatorRegistration, genesis: Version) -> Root {
    eth::signing_root(
        registration.root(),
        eth::compute_domain(DomainType::ApplicationBuilder, genesis, Root::ZERO),
    )
}

fn deposit_root(deposit: &DepositMessage, genesis: Version) -> Root {
    eth::signing_root(deposit.root(), eth::deposit_domain(genesis))
}

impl From<Signed> for Message {
    fn from(signed: Signed) -> Message {
        Message::Duty(signed)
    }
}

impl From<OwnPayload> for Message {
    fn from(payload: OwnPayload) -> Message {
        Message::Payload(payload)
    }
}

/// Why a message was not signed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignerError {
    /// There is no key share of the validator.
    #[error("there is no key share of validator {key} here: add its keystore")]
    NoShare {
        /// The validator.
        key: GroupKey,
    },
    /// The remote signer cannot be reached, or broke the connection.
    #[error("the remote signer {signer} cannot be reached ({why}): check that it runs, and its address")]
    Unreachable {
        /// Its address.
        signer: String,
        /// What went wrong.
        why: String,
    },
    /// The remote signer or this node does not accept the other's certificate.
    #[error("no connection to the remote signer {signer}, because a certificate is not accepted: {why}")]
    Certificate {
        /// Its address.
        signer: String,
        /// Whose, why, and what to do.
        why: String,
    },
    /// The remote signer did not answer by the duty's deadline.
    #[error("the remote signer {signer} did not answer in time: check its load, and the way to it")]
    TimedOut {
        /// Its address.
        signer: String,
    },
    /// The remote signer does not have the key share (404).
    #[error("the remote signer {signer} does not have the key share of validator {key}: load it there")]
    UnknownKey {
        /// Its address.
        signer: String,
        /// The validator.
        key: GroupKey,
    },
    /// The remote signer has the whole key of a validator.
    #[error(
        "the remote signer {signer} has the whole key of validator {key}, not only a share: remove it there; it must never \
         sign while the cluster runs"
    )]
    WholeKey {
        /// Its address.
        signer: String,
        /// The validator.
        key: GroupKey,
    },
    /// The remote signer's own slashing protection refuses (412).
    #[error(
        "the slashing protection of the remote signer {signer} refuses to sign for validator {key} ({message}): make sure that \
         nothing else signs with this key share"
    )]
    SlashingProtection {
        /// Its address.
        signer: String,
        /// The validator.
        key: GroupKey,
        /// What it says.
        message: String,
    },
    /// The remote signer answers with another error.
    #[error("the remote signer {signer} answers with status {status} ({message}): {}", status_remedy(*.status, .message))]
    Failed {
        /// Its address.
        signer: String,
        /// The HTTP status.
        status: u16,
        /// What it says.
        message: String,
    },
    /// The remote signer refuses the kinds of messages that Gloas brings.
    #[error(
        "the remote signer {signer} refuses a message of Gloas with status {status} ({message}). From that fork on it would sign \
         no payloads, votes on payloads or proposer preferences: update it to a release that knows Gloas on this network \
         (Web3Signer: later than 26.7.0)"
    )]
    LacksGloas {
        /// Its address.
        signer: String,
        /// The HTTP status.
        status: u16,
        /// What it says.
        message: String,
    },
    /// The remote signer's answer is no signature.
    #[error(
        "the answer of the remote signer {signer} is no signature ({why}): check that a signer is at this address"
    )]
    NoSignature {
        /// Its address.
        signer: String,
        /// What is wrong with it.
        why: String,
    },
    /// The remote signer's signature is not by the key share.
    #[error(
        "the signature of the remote signer {signer} is not by this node's key share of validator {key}: check the signer's \
         keystores and its network"
    )]
    WrongSignature {
        /// Its address.
        signer: String,
        /// The validator.
        key: GroupKey,
    },
    /// This release cannot ask a remote signer to sign such a message.
    #[error("this release cannot ask the remote signer {signer} to sign this: install a newer one")]
    NoRequest {
        /// Its address.
        signer: String,
    },
    /// The remote signer does not say which keys it has.
    #[error(
        "the answer of the remote signer {signer} is no list of keys ({why}): check that a signer is at this address"
    )]
    NoKeyList {
        /// Its address.
        signer: String,
        /// What is wrong with the answer.
        why: String,
    },
}

/// What to do about an HTTP status.
fn status_remedy(status: u16, message: &str) -> &'static str {
    match status {
        300..=399 => "it redirects to another address; name that one",
        401 => "check the user and the password in its address",
        403 if message.contains("Host not authorized") => {
            "add the host name of its address to Web3Signer's --http-host-allowlist, which by default has only localhost and 127.0.0.1"
        }
        403 => {
            "check the user and the password in its address; Web3Signer also has to list the host name of that address in \
             --http-host-allowlist"
        }
        404 => "check the path in its address",
        429 | 503 => "it has too much to do or is still starting; see its log",
        _ => "see its log",
    }
}

impl SignerError {
    /// Whether the signer will not sign because that would be unsafe. No other signer is asked then.
    pub(crate) fn is_refusal(&self) -> bool {
        matches!(self, SignerError::SlashingProtection { .. } | SignerError::WholeKey { .. })
    }

    /// The reason as one word, for metrics and logs.
    pub fn code(&self) -> &'static str {
        match self {
            SignerError::NoShare { .. } => "no_share",
            SignerError::Unreachable { .. } => "signer_unreachable",
            SignerError::Certificate { .. } => "signer_certificate",
            SignerError::TimedOut { .. } => "signer_timed_out",
            SignerError::UnknownKey { .. } => "signer_unknown_key",
            SignerError::WholeKey { .. } => "signer_whole_key",
            SignerError::SlashingProtection { .. } => "signer_slashing_protection",
            SignerError::Failed { .. } => "signer_failed",
            SignerError::LacksGloas { .. } => "signer_lacks_gloas",
            SignerError::NoSignature { .. } => "signer_no_signature",
            SignerError::WrongSignature { .. } => "signer_wrong_signature",
            SignerError::NoKeyList { .. } => "signer_no_key_list",
            SignerError::NoRequest { .. } => "signer_no_request",
        }
    }
}
