//! Defines signing orders and the interface of a signer. A *signing order* lists the messages to sign with key shares.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Instant;

use cluster::{GroupKey, Signed};
use eth::{
    AttestationData, Container as _, DepositMessage, DomainType, OwnPayload, Root, SignatureBytes, Spec,
    ValidatorRegistration, Version, VoluntaryExit,
};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use slashing::{Item, Signable};

use crate::consent::Consent;
use crate::permit::SigningPermit;
use crate::signer_error::SignerError;

/// Holds key shares and signs with them, either in this process or remotely.
pub trait Signer: Send + Sync + fmt::Debug {
    /// Returns the signer's name for messages to the operator, such as `the remote signer https://…`.
    fn name(&self) -> String;

    /// Returns the validators whose key shares the signer currently has.
    fn validators(&self) -> BTreeSet<GroupKey>;

    /// Whether each message is signed through a separate network request, which can be lost independently of the others.
    fn is_remote(&self) -> bool {
        false
    }

    /// Signs the order's messages before its deadline. Returns one result per message, in order. One message's failure does not affect the
    /// other messages.
    fn sign(&self, order: SigningOrder) -> BoxFuture<'_, Vec<Result<SignatureBytes, SignerError>>>;

    /// Requests the same signatures again while an earlier request for them is still pending and is taking too long. A remote signer opens
    /// a new connection for this, because all of its pooled connections may be dead.
    fn sign_again(&self, order: SigningOrder) -> BoxFuture<'_, Vec<Result<SignatureBytes, SignerError>>> {
        self.sign(order)
    }

    /// Signs like [`sign`](Signer::sign), but may yield the results in several batches. Each result comes with its message's index in
    /// `order`.
    ///
    /// If a remote signer is slow to respond for one message, the finished signatures then need not wait for it. The default implementation
    /// yields a single batch.
    fn sign_in_batches(&self, order: SigningOrder) -> BoxStream<'_, Vec<NumberedSignature>> {
        let all_at_once = async { self.sign(order).await.into_iter().enumerate().collect() };
        Box::pin(futures::stream::once(all_at_once))
    }
}

/// A message's index in its `SigningOrder` (a batch of messages to sign), and the result of signing that message.
pub type NumberedSignature = (usize, Result<SignatureBytes, SignerError>);

/// A list of messages that a signer may sign.
///
/// Adding a block or an attestation consumes a signing permit, which proves that the slashing protection database has recorded the message.
/// Adding an exit, a registration or a deposit needs the operator's consent.
#[derive(Debug)]
pub struct SigningOrder {
    messages: Vec<OrderedMessage>,
    until: Instant,
}

/// One message in a batch to sign (a [`SigningOrder`]), with the validator whose key share is to sign it. The fields are private, so the
/// signing root always matches the message.
#[derive(Clone, Debug)]
pub struct OrderedMessage {
    key: GroupKey,
    message: Message,
    signing_root: Root,
}

impl OrderedMessage {
    /// Computes the signing root of each message. Consecutive attestations with equal data are hashed only once.
    pub fn all(messages: impl IntoIterator<Item = (GroupKey, Message)>, spec: &Spec) -> Vec<OrderedMessage> {
        let mut last_attestation: Option<(AttestationData, Root)> = None;
        let mut ordered = Vec::new();
        for (key, message) in messages {
            let attestation = match &message {
                Message::Duty(Signed::Attestation { data, .. }) => Some(*data),
                _ => None,
            };
            let signing_root = if let Some((last_data, last_root)) = last_attestation
                && attestation == Some(last_data)
            {
                last_root
            } else {
                message.signing_root(spec)
            };
            if let Some(data) = attestation {
                last_attestation = Some((data, signing_root));
            }
            ordered.push(OrderedMessage { key, message, signing_root });
        }
        ordered
    }

    /// Returns the validator whose key share is to sign the message.
    pub fn key(&self) -> GroupKey {
        self.key
    }

    /// Returns the message to sign.
    pub fn message(&self) -> &Message {
        &self.message
    }

    /// Returns the message's signing root.
    pub fn signing_root(&self) -> Root {
        self.signing_root
    }

    /// Returns what the slashing DB needs in order to check an attestation or a full block: the public key, the signing root, and the
    /// epochs or slot. Returns `None` for any other message.
    ///
    /// `None` does not mean that the message is safe to sign. In particular, a [`Signed::BlockRoot`] is slashable, but yields `None`
    /// because a block's slot cannot be verified from its root alone. The slashing DB thus cannot approve a bare block root, so it is never
    /// signed.
    pub fn item(&self) -> Option<Item> {
        let what = match &self.message {
            Message::Duty(Signed::Attestation { data, .. }) => {
                Signable::Attestation { source: data.source.epoch, target: data.target.epoch }
            }
            Message::Duty(Signed::Block(proposal)) => Signable::Block { slot: proposal.slot() },
            _ => return None,
        };
        Some(Item { key: self.key, what, signing_root: self.signing_root })
    }
}

/// One message for a key share to sign. The variants cover every kind of message that a key share ever signs.
#[derive(Clone, Debug)]
pub enum Message {
    /// A message for a validator duty, or a voluntary exit. Despite its name, [`Signed`] holds only the data to be signed, and no
    /// signature.
    Duty(Signed),
    /// An execution payload that the proposer built itself. Remote signers need the whole payload, so this variant is used instead of
    /// `Message::Duty` with a [`Signed::Payload`], which holds only the payload's root.
    Payload(OwnPayload),
    /// A registration with builders.
    Registration(ValidatorRegistration),
    /// A deposit on the network with this genesis fork version.
    Deposit(DepositMessage, Version),
}

/// The error for a message that may be signed only after an extra step, such as a slashing protection check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NeedsAuthorization {
    /// The message is a block or an attestation, so the slashing DB must check and record it first.
    #[error("blocks and attestations can only be signed after a slashing protection check")]
    Permit,
    /// The message to sign is a voluntary exit, a validator registration or a deposit. The operator must first confirm it with a command on
    /// this machine.
    #[error("exits, registrations and deposits can only be signed with the operator's consent")]
    Consent,
    /// The message belongs to a fork that this release does not know, so its signing root would be a guess.
    #[error("messages of an unknown fork can only be signed after an upgrade")]
    Upgrade,
}

impl SigningOrder {
    /// Builds a request to sign messages that need neither a slashing protection check nor the operator's approval, such as RANDAO reveals.
    /// `until` is the deadline for signing.
    ///
    /// # Errors
    ///
    /// A message is a block, an attestation, an exit, a validator registration or a deposit, or belongs to an unknown fork.
    pub fn unslashable(
        messages: impl IntoIterator<Item = (GroupKey, Message)>,
        spec: &Spec,
        until: Instant,
    ) -> Result<SigningOrder, NeedsAuthorization> {
        let messages = OrderedMessage::all(messages, spec);
        match messages.iter().find_map(|ordered| ordered.message.required_authorization()) {
            Some(missing) => Err(missing),
            None if messages.iter().any(|ordered| ordered.message.is_of_unknown_fork(spec)) => {
                Err(NeedsAuthorization::Upgrade)
            }
            None => Ok(SigningOrder { messages, until }),
        }
    }

    /// Builds a request to sign the exits that the operator has consented to. `until` is the deadline for signing.
    pub fn exits(exits: &Consent<(GroupKey, VoluntaryExit)>, spec: &Spec, until: Instant) -> SigningOrder {
        let messages = exits.messages().iter().map(|(key, exit)| (*key, Signed::Exit(*exit).into()));
        SigningOrder { messages: OrderedMessage::all(messages, spec), until }
    }

    /// Creates a request to sign these deposits. Their signing roots need only the genesis fork version.
    pub fn deposits(deposits: &Consent<DepositMessage>, genesis: Version, until: Instant) -> SigningOrder {
        let with_signing_root = |message: &DepositMessage| OrderedMessage {
            key: GroupKey(message.pubkey),
            message: Message::Deposit(*message, genesis),
            signing_root: deposit_root(message, genesis),
        };
        SigningOrder { messages: deposits.messages().iter().map(with_signing_root).collect(), until }
    }

    /// Builds a request to sign builder registrations. Their signing roots need only the genesis fork version.
    pub fn registrations(
        registrations: &Consent<ValidatorRegistration>,
        genesis: Version,
        until: Instant,
    ) -> SigningOrder {
        let order = |message: &ValidatorRegistration| OrderedMessage {
            key: GroupKey(message.pubkey),
            message: Message::Registration(*message),
            signing_root: registration_root(message, genesis),
        };
        SigningOrder { messages: registrations.messages().iter().map(order).collect(), until }
    }

    /// Returns a new `SigningOrder` with only the messages at `positions`, for a retry. Signing twice is safe, because BLS signatures are
    /// deterministic.
    #[must_use]
    pub fn copy_subset(&self, positions: &[usize], until: Instant) -> SigningOrder {
        SigningOrder {
            messages: positions.iter().map(|position| self.messages[*position].clone()).collect(),
            until,
        }
    }

    /// Builds a request to sign those `messages` that the slashing DB has approved in `permit`, and drops the others.
    ///
    /// The slashing DB sees only a signing root and the epochs or slot that its caller claims. A dishonest caller could get a slashable
    /// message approved by claiming harmless epochs. So a message is kept only if both its root and its real epochs or slot match what was
    /// approved.
    pub fn permitted(permit: SigningPermit, messages: Vec<OrderedMessage>, until: Instant) -> SigningOrder {
        let mut granted: BTreeMap<GroupKey, Item> =
            permit.granted().iter().map(|item| (item.key, *item)).collect();
        let mut permitted = Vec::new();
        for message in messages {
            let is_granted = message.item().is_some_and(|item| granted.get(&item.key) == Some(&item));
            if is_granted {
                // Remove the validator from `granted`, so that each grant yields only one signature.
                granted.remove(&message.key);
                permitted.push(message);
            }
        }
        SigningOrder { messages: permitted, until }
    }

    /// The messages to sign. A signer returns its signatures in the same sequence.
    pub fn messages(&self) -> &[OrderedMessage] {
        &self.messages
    }

    /// Returns each message with its validator, dropping the signing roots and the deadline. This is for a signer that computes the roots
    /// and consults the slashing DB itself, as `CustodyHandle::sign` does.
    pub fn into_messages(self) -> Vec<(GroupKey, Message)> {
        self.messages.into_iter().map(|ordered| (ordered.key, ordered.message)).collect()
    }

    /// Returns the deadline after which the signatures are useless.
    pub fn until(&self) -> Instant {
        self.until
    }

    /// Splits this batch of messages into one [`SigningOrder`] per signer. `signer_of` identifies the signer that holds a validator's key
    /// share. Each part comes with the original positions of its messages.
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
    /// Returns what must happen before this message is signed: a slashing protection check, the operator's approval, or nothing (`None`).
    /// The `match` lists every kind of message, so whoever adds a new kind has to make a decision here.
    pub(crate) fn required_authorization(&self) -> Option<NeedsAuthorization> {
        match self {
            Message::Duty(Signed::Attestation { .. } | Signed::Block(_) | Signed::BlockRoot { .. }) => {
                Some(NeedsAuthorization::Permit)
            }
            Message::Duty(Signed::Exit(_)) | Message::Registration(_) | Message::Deposit(..) => {
                Some(NeedsAuthorization::Consent)
            }
            Message::Payload(_)
            | Message::Duty(
                Signed::Randao { .. }
                | Signed::CommitteeSelection { .. }
                | Signed::Aggregate(_)
                | Signed::SyncMessage { .. }
                | Signed::SyncSelection { .. }
                | Signed::Contribution(_)
                | Signed::Payload { .. }
                | Signed::PayloadAttestation { .. }
                | Signed::ProposerPreferences(_)
                | Signed::BuilderRequest(_),
            ) => None,
        }
    }

    fn is_of_unknown_fork(&self, spec: &Spec) -> bool {
        // To the BLS keys, Izar is as good as unknown.
        let is_unknown = |epoch| spec.check_known(epoch).is_err() || !spec.fork_at(epoch).has_bls();
        match self {
            Message::Duty(signed) => is_unknown(signed.purpose(spec).1),
            Message::Payload(payload) => is_unknown(spec.epoch_of(payload.slot())),
            Message::Registration(_) | Message::Deposit(..) => false,
        }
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

/// Returns a builder registration's signing root. The domain uses the genesis fork version, so a registration is valid in every fork.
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
