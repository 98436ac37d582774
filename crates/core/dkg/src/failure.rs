//! Why a ceremony failed, and which operators are at fault.

use std::fmt;

use eth::Epoch;
use qbft::PeerIndex;

use crate::{SignedObject, Topic};

/// Describes why a ceremony ended without producing keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The operators at fault, in ascending order. The list is empty if the fault cannot be attributed.
    pub culprits: Vec<PeerIndex>,
    /// What went wrong.
    pub cause: Cause,
}

impl Failure {
    pub(crate) fn by(culprit: PeerIndex, cause: Cause) -> Failure {
        Failure { culprits: vec![culprit], cause }
    }

    /// Returns the failure for an invalid result, when no operator is known to be at fault. `problem` describes what is invalid.
    pub(crate) fn without_culprit(problem: impl fmt::Display) -> Failure {
        Failure { culprits: Vec::new(), cause: Cause::Result(problem.to_string()) }
    }
}

/// The cause of a failure. Each error message is printed after the culprits' names, so "it" in a message means the culprit.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    /// The operator asked this node to countersign two different broadcast messages of the same kind. It is either malicious, or has
    /// restarted without its saved ceremony state. In both cases, all operators have to start the key ceremony over.
    #[error(
        "it announced different {0} than before: it is malicious, or it restarted without its journal, in which case all operators \
         must start over"
    )]
    Equivocation(Topic),
    /// The operator returned an invalid signature for this node's broadcast message. Every operator must sign each broadcast, so that a
    /// sender cannot give peers different versions. The field is the kind of message.
    #[error("its endorsement of our {0} has an invalid signature")]
    Endorsement(Topic),
    /// The operator broadcast a message that not all operators have validly countersigned. Their signatures are required to show that
    /// everyone received the same content.
    #[error("it announced {0} that not all operators endorsed")]
    NotEndorsed(Topic),
    /// A broadcast message carries this node's signature, but this node has no record of signing it. Either the sender is malicious, or
    /// this node signed it in an earlier run of the key ceremony and has lost its saved state. In both cases, all operators have to start
    /// over.
    #[error(
        "it announced {0} from an earlier attempt: it is malicious, or this node restarted without its journal, in which case all \
         operators must start over"
    )]
    EarlierAttempt(Topic),
    /// The operator's message does not have exactly one entry for each validator. The string names the kind of entry, such as "commitments"
    /// or "shares".
    #[error("it sent {0} for validators that are not part of this key ceremony")]
    Validators(&'static str),
    /// The operator's commitment to its secret polynomial has the wrong length, or contains invalid curve points.
    #[error("its commitment for validator {validator} is invalid: {problem}")]
    Commitment {
        /// The validator's index among the validators that this key ceremony covers, from 0.
        validator: u32,
        problem: String,
    },
    /// The dealer's proof of knowledge of its committed secret is invalid. The field is the validator's position in the ceremony.
    #[error("its commitment proof for validator {0} is invalid")]
    Proof(u32),
    /// The dealer has sent us a share that does not match the dealer's commitment. The field says which validator's key the share is for,
    /// as a position among the ceremony's new validators, from 0.
    #[error("the key share it sent us for validator {0} does not match its commitment")]
    Share(u32),
    /// The operator sent a message of the wrong key generation algorithm (FROST or Pedersen).
    #[error("it is using a different DKG algorithm than agreed")]
    Algorithm,
    #[error("its DKG key is invalid: {0}")]
    CeremonyKey(String),
    /// Two operators announced the same ephemeral key. The ceremony cannot determine which operator copied the key.
    #[error("operators {} and {} announced the same DKG key: one copied the other's", .0.0, .1.0)]
    SameKey(PeerIndex, PeerIndex),
    /// The operator at fault announced public keys for its existing key shares that differ from those in the current cluster lock.
    #[error("its key shares do not match the cluster lock")]
    OldShares,
    #[error("its message belongs to a different key ceremony")]
    Session,
    /// The message is not validly signed with the sender's temporary DKG key, which it announced at the start of this key ceremony.
    #[error("its message is not signed with its DKG key")]
    Unsigned,
    /// The operator sent a message that it is not allowed to send. Usually the message has a wrong operator index: it claims a different
    /// sender, or names an operator that does not take part. Despite its name, this variant also covers a message that does not fit the
    /// operator's role, and too many messages.
    #[error("its message claims to be from other operators, or refers to operators who are not taking part")]
    OperatorIndex,
    /// The operator at fault sent two different messages of the same kind for one validator. The field is the validator's index in the key
    /// ceremony.
    #[error("it previously sent a different message for validator {0}")]
    Contradiction(u32),
    /// In a resharing, the dealer distributed a secret other than its old key share. The field is the validator's index in the key
    /// ceremony.
    #[error("it reshared something other than its old key share for validator {0}")]
    OldShare(u32),
    /// The dealer of an import split another key than the approved one. The field is the validator's index in the key ceremony.
    #[error("the key it split for validator {0} does not match the approved public key")]
    ImportedKey(u32),
    /// At least `threshold` operators have complained that the same dealer (an operator that distributes shares) sent them no valid share.
    /// That is too many for all of them to be lying. The field is the validator's index among those in the key ceremony.
    #[error(
        "it did not send valid key shares for validator {0}, according to so many operators that they cannot all be lying"
    )]
    TooManyComplaints(u32),
    /// An operator was accused of sending an invalid secret share. It revealed the share in response, but that share does not match its
    /// commitment. The field is the validator's index in the key ceremony.
    #[error(
        "after a complaint, it revealed a key share for validator {0} that does not match its commitment"
    )]
    Justification(u32),
    /// The operator's public key share does not match the commitments that this node received from the dealers. Either the operator lied,
    /// or a dealer sent different commitments to the operator and to us.
    #[error("the public key shares of operator {} do not match the commitments that this node received", .0.0)]
    ShareKeys(PeerIndex),
    /// A dealer (the first field) did not respond to the complaint of a member (the second field). Either the dealer withheld the share, or
    /// the member did not send the complaint to the dealer.
    #[error(
        "operator {} complained about its key share from operator {}, who did not reveal it: one of the two is lying", .1.0, .0.0
    )]
    UnansweredComplaint(PeerIndex, PeerIndex),
    /// An operator's key share would be zero, and so known to everyone. The fields are that operator and the validator's index in the key
    /// ceremony.
    ///
    /// This never happens by chance: some operator must have chosen its secret polynomial after seeing the others.
    #[error("operator {}'s key share for validator {} would be zero, which cannot happen by chance: start over", .0.0, .1)]
    ZeroShare(PeerIndex, u32),
    /// The operator announced public keys that differ from those that this node computed from all operators' polynomial commitments. The
    /// field is the validator's index in the key ceremony.
    #[error("its keys for validator {0} do not match the commitments")]
    Keys(u32),
    /// The operator's partial signatures do not verify against its public key shares.
    #[error("its signatures on {0} do not match its key shares")]
    Signatures(SignedObject),
    /// The operator did not send a valid signature, made with its node's identity key, of the cluster lock hash that this node computed.
    #[error("its node signed a different cluster lock")]
    NodeSignature,
    /// A resharing cannot make the old key shares expire after the agreed epoch, because this node's old shares have already signed in a
    /// later epoch.
    ///
    /// Each operator reports the latest epoch in which it has signed, and the expiry is set a few epochs after those reports. So either the
    /// key ceremony took longer than that margin, or the reports that determined the expiry were too low.
    #[error(
        "the old key shares should have expired after epoch {last}, but signed up to epoch {signed}: start over"
    )]
    HandoverTooLate {
        /// The agreed expiry: the old key shares were not meant to sign after this epoch.
        last: Epoch,
        /// The latest epoch in which this node has signed with the key shares being replaced.
        signed: Epoch,
    },
    /// The operator sent a message that cannot be decoded.
    #[error("it sent a malformed message: {0}")]
    Unreadable(String),
    #[error("it aborted the key ceremony: {0}")]
    GaveUp(String),
    /// The ceremony's result is invalid, and no operator is known to be at fault.
    #[error("the result is invalid: {0}")]
    Result(String),
}

impl fmt::Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Topic::FrostCommitments => "commitments",
            Topic::FrostKeys => "keys",
            Topic::NodeSignature => "node signature",
            Topic::PedersenKeys => "DKG key",
            Topic::SignedUpTo => "last signed epoch",
        })
    }
}

impl fmt::Display for SignedObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            SignedObject::Deposits(_) => "deposits",
            SignedObject::Registrations => "builder registrations",
            SignedObject::LockHash => "the cluster lock",
        })
    }
}
