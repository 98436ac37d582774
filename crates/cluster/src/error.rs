//! Errors of cluster files, keys and options.

use std::fmt;

use eth::{Root, Version};
use thiserror::Error as ThisError;

use crate::text::{NotJson, NotText, shown};

/// A cluster file, a key or an option is invalid. Positions count from 0, as in the file.
#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
#[expect(missing_docs, reason = "fields say what the message says of them")]
pub enum Error {
    /// The file is not JSON of the expected shape.
    #[error(
        "the {file} cannot be read: {problem}; get an intact copy from another operator or from a backup"
    )]
    Json { file: &'static str, problem: String },
    /// The file's text encoding is unknown.
    #[error("the {file} cannot be read: {problem}")]
    Text { file: &'static str, problem: NotText },
    /// A version of the format that this program does not know.
    #[error(
        "cluster file version \"{}\" is unknown (known are v1.0.0 to v1.11.0); update Phalanx if it is newer", shown(.0)
    )]
    UnknownVersion(String),
    /// A field has an invalid value.
    #[error("{field} in the cluster file is not {expected}; get an intact copy of the file")]
    Field { field: &'static str, expected: &'static str },
    /// A field of the wrong length.
    #[error("{field} in the cluster file is not {expected} bytes of hex; get an intact copy of the file")]
    FieldLength { field: &'static str, expected: usize },
    /// A field is longer than the format allows.
    #[error("{field} in the cluster file is longer than the {limit} the format allows; shorten it")]
    TooLong { field: &'static str, limit: usize },
    /// `num_validators` and `validators` of the definition differ.
    #[error(
        "the definition announces {validators} validators but lists addresses for {addresses}; correct it"
    )]
    AddressCount { validators: u64, addresses: usize },
    /// `num_validators` and `distributed_validators` differ.
    #[error("the definition announces {announced} validators but the lock holds {found}; get an intact lock")]
    ValidatorCount { announced: u64, found: usize },

    /// The file was changed after it was made, or has fields of another version.
    #[error(
        "the {which} hash in the file is {stored} but its content hashes to {computed}: it was edited or damaged; \
         get an intact copy from another operator"
    )]
    HashMismatch { which: StoredHash, stored: Root, computed: Root },
    /// The cluster has no operators.
    #[error("the cluster has no operators; get an intact copy of the file")]
    NoOperators,
    /// The threshold is so low that two conflicting sets of signers may have no honest node in common, or higher than
    /// the number of nodes.
    #[error(
        "the threshold is {threshold} of {nodes} nodes but must be from {minimum} to {nodes}: with fewer, nodes that \
         lie could make the cluster sign twice; create a new cluster with a threshold of {minimum}"
    )]
    Threshold { threshold: u64, nodes: usize, minimum: usize },
    /// An operator's node record is invalid.
    #[error(
        "the node record of operators[{operator}] is invalid: {problem}; ask that operator for a valid one"
    )]
    Enr { operator: usize, problem: EnrError },
    /// Two operators have the same key. They would be one peer with two votes.
    #[error("operators[{first}] and operators[{second}] have the same node key; each operator needs its own")]
    SameNode { first: usize, second: usize },
    /// The chain that wallet signatures must name is unknown.
    #[error(
        "no known network has fork version {0}, so wallet signatures cannot be checked; name the network"
    )]
    UnknownNetwork(Version),
    /// A wallet's signature is missing or wrong.
    #[error(
        "{what} is missing or not by the wallet the definition names; have it signed again (for a smart-contract \
         wallet, name an execution node with --execution-client-rpc-endpoint)"
    )]
    WalletSignature { what: WalletSignature },

    /// The files to merge differ in more than signatures.
    #[error(
        "it is a copy of another definition: only signatures may differ; have all operators sign the same file"
    )]
    OtherDefinition,
    /// The key generation algorithm is unknown.
    #[error("there is no key generation algorithm called \"{}\"; there are default, frost and pedersen", shown(.0))]
    KeyAlgorithm(String),
    /// The consensus protocol is unknown.
    #[error("there is no consensus protocol called \"{}\"; there is qbft", shown(.0))]
    ConsensusProtocol(String),

    /// A validator has more or fewer shares than operators.
    #[error("validator {validator} has {found} shares for {nodes} operators; get an intact lock")]
    ShareCount { validator: usize, found: usize, nodes: usize },
    /// A key occurs twice.
    #[error(
        "key {key} of validator {validator} occurs twice in the lock; do not run this lock, repeat the key ceremony"
    )]
    DuplicateKey { validator: usize, key: eth::PublicKeyBytes },
    /// A validator's key is not a valid point.
    #[error("the key of validator {validator} is invalid: {problem}; get an intact lock")]
    GroupKey { validator: usize, problem: bls::Error },
    /// A share's key is not a valid point.
    #[error("share {share} of validator {validator} is invalid: {problem}; get an intact lock")]
    ShareKey { validator: usize, share: usize, problem: bls::Error },
    /// The shares do not make up the validator's key.
    #[error("validator {validator}: {problem}; do not run this lock, repeat the key ceremony")]
    Sharing { validator: usize, problem: bls::Error },
    /// The aggregate signature of the lock hash is wrong.
    #[error(
        "signature_aggregate is not by all {shares} shares, so a node may lack its share; get an intact lock"
    )]
    SignatureAggregate { shares: usize },
    /// A builder registration is missing or wrong.
    #[error("the builder registration of validator {validator} {problem}; get an intact lock")]
    Registration { validator: usize, problem: RegistrationProblem },
    /// A deposit is wrong.
    #[error("a deposit of validator {validator} {problem}; do not make it, get an intact lock")]
    Deposit { validator: usize, problem: DepositProblem },
    /// The number of node signatures differs from that of the operators.
    #[error("the lock has {found} node signatures for {nodes} operators; get an intact lock")]
    NodeSignatureCount { found: usize, nodes: usize },
    /// A node's signature of the lock hash is wrong.
    #[error(
        "node_signatures[{operator}] is not by the node key of operators[{operator}]; get an intact lock"
    )]
    NodeSignature { operator: usize },
    /// The key is not one of this cluster's node keys.
    #[error(
        "node key {0} belongs to no operator of this cluster; check the private key file and the lock file"
    )]
    NotAnOperator(String),

    /// A node key file has the wrong format.
    #[error("the private key is not 64 hex digits; restore the file from a backup")]
    NodeKeyText,
    /// The number in a node key file is out of range.
    #[error("the private key is zero or too large for secp256k1; restore the file from a backup")]
    NodeKeyRange,
    /// A node's public key is invalid.
    #[error("the node public key is not a point of secp256k1; take it from a node record")]
    NodePublicKey,
    /// The random source does not yield a valid key.
    #[error("the random source is broken: it yields no valid secret key; do not make keys on this machine")]
    Randomness,

    /// The number of nodes is out of range.
    #[error("a cluster cannot have {0} nodes; choose from 3 to 255")]
    NodeCount(usize),
    /// The number of validators is out of range.
    #[error("a cluster cannot have {0} validators; choose from 1 to 65536")]
    NewValidatorCount(usize),
    /// The number of addresses is neither one nor that of the validators.
    #[error("{found} {what} addresses for {validators} validators; give one for all or one for each")]
    NewAddressCount { what: &'static str, found: usize, validators: usize },
    /// An address is zero. Its key does not exist, so funds sent there are lost.
    #[error("a {what} address is zero, and funds sent there are lost; give an address whose key you hold")]
    ZeroAddress { what: &'static str },
    /// The text is not an address.
    #[error("not an address: {0}")]
    Address(#[from] eth::HexError),
    /// The address has a wrong EIP-55 checksum.
    #[error("the address {0} has a wrong checksum, so a character of it is mistyped: copy it again")]
    AddressChecksum(String),
    /// The number of wallet addresses is neither zero nor that of the operators.
    #[error("{found} wallet addresses for {nodes} operators; give one for each or none")]
    WalletCount { found: usize, nodes: usize },
    /// Operators' wallets are given, but no creator's wallet.
    #[error(
        "operators' wallets are named without the creator's, which must sign too; name the creator's address"
    )]
    NoCreator,
    /// The number of node addresses is neither zero nor that of the nodes.
    #[error("{found} node addresses for {nodes} nodes; give one for each or none")]
    EndpointCount { found: usize, nodes: usize },
    /// A deposit's amount is out of range.
    #[error(
        "a deposit of {} ETH is refused; each must be from 1 ETH to {maximum_eth} ETH{}",
        crate::words::eth(*gwei),
        if *maximum_eth == 32 && *gwei > 32_000_000_000 { ". Only validators made with --compounding hold more" } else { "" }
    )]
    DepositAmount { gwei: u64, maximum_eth: u64 },
    /// The deposits are too small to activate a validator.
    #[error("the deposits add up to {} ETH, less than the 32 ETH a validator needs; add some", crate::words::eth(*gwei))]
    DepositSum { gwei: u64 },
    /// A secret key is given twice.
    #[error("the secret key of validator {key} is given twice; leave one out")]
    SameSecret { key: eth::PublicKeyBytes },
    /// A key could not be split.
    #[error("keys cannot be split: {0}")]
    Split(bls::Error),
}

impl Error {
    /// The error for a file of this kind that could not be read.
    pub(crate) fn unread(file: &'static str, problem: NotJson) -> Error {
        match problem {
            NotJson::Text(problem) => Error::Text { file, problem },
            NotJson::Shape(problem) => Error::Json { file, problem },
        }
    }
}

/// The longest node record that EIP-778 allows, in bytes before base64.
pub(crate) const ENR_BYTES_MAX: usize = 300;

/// A node record is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ThisError)]
pub enum EnrError {
    /// The text does not start with `enr:`.
    #[error("a node record starts with enr:")]
    Prefix,
    /// The text after the prefix is not URL-safe base64.
    #[error("it is not URL-safe base64")]
    Base64,
    /// The text ends before the record does.
    #[error("it is incomplete: copy it again, up to its end")]
    Incomplete,
    /// A text that should have one record has several.
    #[error("it has several different records: give one, and in a list put commas between them")]
    Several,
    /// The record is longer than EIP-778 allows.
    #[error("it is longer than {ENR_BYTES_MAX} bytes")]
    TooLong,
    /// The bytes are not an RLP list of a signature, a number and sorted pairs.
    #[error("it is not a list of signature, sequence number and sorted key-value pairs")]
    Structure,
    /// The identity scheme is not "v4".
    #[error("its identity scheme is not v4")]
    Scheme,
    /// A value has the wrong length or is invalid.
    #[error("its entry {0:?} is malformed")]
    Entry(&'static str),
    /// The signature is not by the record's own key.
    #[error("its signature is not by the key it carries")]
    Signature,
}

/// A hash stored in a cluster file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoredHash {
    /// The hash of the configuration that operators sign.
    Config,
    /// The hash of the definition.
    Definition,
    /// The hash of the lock.
    Lock,
}

impl StoredHash {
    pub(crate) fn check(self, stored: Root, computed: Root) -> Result<(), Error> {
        if stored == computed { Ok(()) } else { Err(Error::HashMismatch { which: self, stored, computed }) }
    }
}

impl fmt::Display for StoredHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            StoredHash::Config => "config",
            StoredHash::Definition => "definition",
            StoredHash::Lock => "lock",
        })
    }
}

/// A wallet's signature in a definition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WalletSignature {
    /// The creator's signature of the configuration.
    Creator,
    /// The signature of the configuration by the operator at this position.
    OperatorConfig(usize),
    /// The signature of its node record by the operator at this position.
    OperatorEnr(usize),
}

impl fmt::Display for WalletSignature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WalletSignature::Creator => f.write_str("creator.config_signature"),
            WalletSignature::OperatorConfig(position) => write!(f, "operators[{position}].config_signature"),
            WalletSignature::OperatorEnr(position) => write!(f, "operators[{position}].enr_signature"),
        }
    }
}

/// The fault of a builder registration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegistrationProblem {
    /// The file's version requires a registration, but it is missing.
    Missing,
    /// It is for another validator.
    OtherValidator,
    /// Its fee recipient is not that of the definition.
    FeeRecipient,
    /// The validator did not sign it for this network.
    Signature,
}

impl fmt::Display for RegistrationProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RegistrationProblem::Missing => "is missing",
            RegistrationProblem::OtherValidator => "names another validator's key",
            RegistrationProblem::FeeRecipient => "pays another fee recipient than the definition says",
            RegistrationProblem::Signature => "is not signed by the validator for this network",
        })
    }
}

/// The fault of a deposit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DepositProblem {
    /// It is for another validator.
    OtherValidator,
    /// Its withdrawal address is not that of the definition.
    Withdrawal,
    /// The validator did not sign it for this network.
    Signature,
}

impl fmt::Display for DepositProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DepositProblem::OtherValidator => "names another validator's key",
            DepositProblem::Withdrawal => "pays back to another address than the definition says",
            DepositProblem::Signature => "is not signed by the validator for this network",
        })
    }
}
