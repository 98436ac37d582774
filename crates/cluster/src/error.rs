//! Errors of cluster files, keys and options.

use std::fmt;

use eth::{Root, Version};
use remedy::{Explain, Explanation};
use thiserror::Error as ThisError;

use crate::text::{NotJson, NotText, shown};

/// A cluster file, a key or an option is invalid. Positions count from 0, as in the file.
#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
#[expect(missing_docs, reason = "fields say what the message says of them")]
#[error("{}", self.explain())]
pub enum Error {
    /// The file is not JSON of the expected shape.
    Json { file: &'static str, problem: String },
    /// The file's text encoding is unknown.
    Text { file: &'static str, problem: NotText },
    /// A version of the format that this program does not know.
    UnknownVersion(String),
    /// A field has an invalid value.
    Field { field: &'static str, expected: &'static str },
    /// A field of the wrong length.
    FieldLength { field: &'static str, expected: usize },
    /// A field is longer than the format allows.
    TooLong { field: &'static str, limit: usize },
    /// `num_validators` and `validators` of the definition differ.
    AddressCount { validators: u64, addresses: usize },
    /// `num_validators` and `distributed_validators` differ.
    ValidatorCount { announced: u64, found: usize },

    /// The file was changed after it was made, or has fields of another version.
    HashMismatch { which: StoredHash, stored: Root, computed: Root },
    /// The cluster has no operators.
    NoOperators,
    /// The threshold is so low that two conflicting sets of signers may have no honest node in common, or higher than
    /// the number of nodes.
    Threshold { threshold: u64, nodes: usize, minimum: usize },
    /// An operator's node record is invalid.
    Enr { operator: usize, problem: EnrError },
    /// Two operators have the same key. They would be one peer with two votes.
    SameNode { first: usize, second: usize },
    /// The chain that wallet signatures must name is unknown.
    UnknownNetwork(Version),
    /// A wallet's signature is missing or wrong.
    WalletSignature { what: WalletSignature },

    /// The files to merge differ in more than signatures.
    OtherDefinition,
    /// The key generation algorithm is unknown.
    KeyAlgorithm(String),
    /// The consensus protocol is unknown.
    ConsensusProtocol(String),

    /// A validator has more or fewer shares than operators.
    ShareCount { validator: usize, found: usize, nodes: usize },
    /// A key occurs twice.
    DuplicateKey { validator: usize, key: eth::PublicKeyBytes },
    /// A validator's key is not a valid point.
    GroupKey { validator: usize, problem: bls::Error },
    /// A share's key is not a valid point.
    ShareKey { validator: usize, share: usize, problem: bls::Error },
    /// The shares do not make up the validator's key.
    Sharing { validator: usize, problem: bls::Error },
    /// The aggregate signature of the lock hash is wrong.
    SignatureAggregate { shares: usize },
    /// A builder registration is missing or wrong.
    Registration { validator: usize, problem: RegistrationProblem },
    /// A deposit is wrong.
    Deposit { validator: usize, problem: DepositProblem },
    /// The number of node signatures differs from that of the operators.
    NodeSignatureCount { found: usize, nodes: usize },
    /// A node's signature of the lock hash is wrong.
    NodeSignature { operator: usize },
    /// The key is not one of this cluster's node keys.
    NotAnOperator(String),

    /// A node key file has the wrong format.
    NodeKeyText,
    /// The number in a node key file is out of range.
    NodeKeyRange,
    /// A node's public key is invalid.
    NodePublicKey,
    /// The random source does not yield a valid key.
    Randomness,

    /// The number of nodes is out of range.
    NodeCount(usize),
    /// The number of validators is out of range.
    NewValidatorCount(usize),
    /// The number of addresses is neither one nor that of the validators.
    NewAddressCount { what: &'static str, found: usize, validators: usize },
    /// An address is zero. Its key does not exist, so funds sent there are lost.
    ZeroAddress { what: &'static str },
    /// The text is not an address.
    Address(#[from] eth::HexError),
    /// The address has a wrong EIP-55 checksum.
    AddressChecksum(String),
    /// The number of wallet addresses is neither zero nor that of the operators.
    WalletCount { found: usize, nodes: usize },
    /// Operators' wallets are given, but no creator's wallet.
    NoCreator,
    /// The number of node addresses is neither zero nor that of the nodes.
    EndpointCount { found: usize, nodes: usize },
    /// A deposit's amount is out of range.
    DepositAmount { gwei: u64, maximum_eth: u64 },
    /// The deposits are too small to activate a validator.
    DepositSum { gwei: u64 },
    /// A secret key is given twice.
    SameSecret { key: eth::PublicKeyBytes },
    /// A key could not be split.
    Split(bls::Error),
}

impl Explain for Error {
    fn explain(&self) -> Explanation {
        match self {
            Error::Json { file, problem } => {
                Explanation::new(format!("the {file} cannot be read: {problem}"))
                    .help("get an intact copy from another operator or from a backup")
            }
            Error::Text { file, problem } => problem.explain().within(format!("the {file} cannot be read")),
            Error::UnknownVersion(version) => {
                Explanation::new(format!("cluster file version \"{}\" is unknown (known are v1.0.0 to v1.11.0)", shown(version)))
                    .help("update Phalanx if it is newer")
            }
            Error::Field { field, expected } => {
                Explanation::new(format!("{field} in the cluster file is not {expected}"))
                    .help("get an intact copy of the file")
            }
            Error::FieldLength { field, expected } => {
                Explanation::new(format!("{field} in the cluster file is not {expected} bytes of hex"))
                    .help("get an intact copy of the file")
            }
            Error::TooLong { field, limit } => {
                Explanation::new(format!("{field} in the cluster file is longer than the {limit} the format allows"))
                    .help("shorten it")
            }
            Error::AddressCount { validators, addresses } => {
                Explanation::new(format!("the definition announces {validators} validators but lists addresses for {addresses}"))
                    .help("correct it")
            }
            Error::ValidatorCount { announced, found } => {
                Explanation::new(format!("the definition announces {announced} validators but the lock holds {found}"))
                    .help("get an intact lock")
            }
            Error::HashMismatch { which, stored, computed } => {
                Explanation::new(format!(
                    "the {which} hash in the file is {stored} but its content hashes to {computed}: it was edited or damaged"
                ))
                    .help("get an intact copy from another operator")
            }
            Error::NoOperators => {
                Explanation::new("the cluster has no operators")
                    .help("get an intact copy of the file")
            }
            Error::Threshold { threshold, nodes, minimum } => {
                Explanation::new(format!(
                    "the threshold is {threshold} of {nodes} nodes but must be from {minimum} to {nodes}: with fewer, nodes that lie could make the cluster sign twice"
                ))
                    .help(format!("create a new cluster with a threshold of {minimum}"))
            }
            Error::Enr { operator, problem } => {
                Explanation::new(format!("the node record of operators[{operator}] is invalid: {}", problem.explain().cause))
                    .help("ask that operator for a valid one")
            }
            Error::SameNode { first, second } => {
                Explanation::new(format!("operators[{first}] and operators[{second}] have the same node key"))
                    .help("each operator needs its own")
            }
            Error::UnknownNetwork(version) => {
                Explanation::new(format!("no known network has fork version {version}, so wallet signatures cannot be checked"))
                    .help("name the network")
            }
            Error::WalletSignature { what } => {
                Explanation::new(format!("{what} is missing or not by the wallet the definition names"))
                    .help("have it signed again (for a smart-contract wallet, name an execution node with --execution-client-rpc-endpoint)")
            }
            Error::OtherDefinition => {
                Explanation::new("it is a copy of another definition: only signatures may differ")
                    .help("have all operators sign the same file")
            }
            Error::KeyAlgorithm(name) => {
                Explanation::new(format!(
                    "there is no key generation algorithm called \"{}\"; there are default, frost and pedersen", shown(name)
                ))
            }
            Error::ConsensusProtocol(name) => {
                Explanation::new(format!("there is no consensus protocol called \"{}\"; there is qbft", shown(name)))
            }
            Error::ShareCount { validator, found, nodes } => {
                Explanation::new(format!("validator {validator} has {found} shares for {nodes} operators"))
                    .help("get an intact lock")
            }
            Error::DuplicateKey { validator, key } => {
                Explanation::new(format!("key {key} of validator {validator} occurs twice in the lock"))
                    .help("do not run this lock, repeat the DKG")
            }
            Error::GroupKey { validator, problem } => {
                Explanation::new(format!("the key of validator {validator} is invalid: {problem}"))
                    .help("get an intact lock")
            }
            Error::ShareKey { validator, share, problem } => {
                Explanation::new(format!("share {share} of validator {validator} is invalid: {problem}"))
                    .help("get an intact lock")
            }
            Error::Sharing { validator, problem } => {
                Explanation::new(format!("validator {validator}: {problem}"))
                    .help("do not run this lock, repeat the DKG")
            }
            Error::SignatureAggregate { shares } => {
                Explanation::new(format!("signature_aggregate is not by all {shares} shares, so a node may lack its share"))
                    .help("get an intact lock")
            }
            Error::Registration { validator, problem } => {
                Explanation::new(format!("the builder registration of validator {validator} {problem}"))
                    .help("get an intact lock")
            }
            Error::Deposit { validator, problem } => {
                Explanation::new(format!("a deposit of validator {validator} {problem}"))
                    .help("do not make it, get an intact lock")
            }
            Error::NodeSignatureCount { found, nodes } => {
                Explanation::new(format!("the lock has {found} node signatures for {nodes} operators"))
                    .help("get an intact lock")
            }
            Error::NodeSignature { operator } => {
                Explanation::new(format!("node_signatures[{operator}] is not by the node key of operators[{operator}]"))
                    .help("get an intact lock")
            }
            Error::NotAnOperator(key) => {
                Explanation::new(format!("node key {key} belongs to no operator of this cluster"))
                    .help("check the private key file and the lock file")
            }
            Error::NodeKeyText => {
                Explanation::new("the private key is not 64 hex digits")
                    .help("restore the file from a backup")
            }
            Error::NodeKeyRange => {
                Explanation::new("the private key is zero or too large for secp256k1")
                    .help("restore the file from a backup")
            }
            Error::NodePublicKey => {
                Explanation::new("the node public key is not a point of secp256k1")
                    .help("take it from a node record")
            }
            Error::Randomness => {
                Explanation::new("the random source is broken: it yields no valid secret key")
                    .help("do not make keys on this machine")
            }
            Error::NodeCount(nodes) => {
                Explanation::new(format!("a cluster cannot have {nodes} nodes"))
                    .help("choose from 3 to 255")
            }
            Error::NewValidatorCount(validators) => {
                Explanation::new(format!("a cluster cannot have {validators} validators"))
                    .help("choose from 1 to 65536")
            }
            Error::NewAddressCount { what, found, validators } => {
                Explanation::new(format!("{found} {what} addresses for {validators} validators"))
                    .help("give one for all or one for each")
            }
            Error::ZeroAddress { what } => {
                Explanation::new(format!("a {what} address is zero, and funds sent there are lost"))
                    .help("give an address whose key you hold")
            }
            Error::Address(problem) => Explanation::new(format!("not an address: {problem}")),
            Error::AddressChecksum(address) => {
                Explanation::new(format!("the address {address} has a wrong checksum, so a character of it is mistyped"))
                    .help("copy it again")
            }
            Error::WalletCount { found, nodes } => {
                Explanation::new(format!("{found} wallet addresses for {nodes} operators"))
                    .help("give one for each or none")
            }
            Error::NoCreator => {
                Explanation::new("operators' wallets are named without the creator's, which must sign too")
                    .help("name the creator's address")
            }
            Error::EndpointCount { found, nodes } => {
                Explanation::new(format!("{found} node addresses for {nodes} nodes"))
                    .help("give one for each or none")
            }
            Error::DepositAmount { gwei, maximum_eth } => {
                let amount = crate::words::eth(*gwei);
                let error = Explanation::new(format!("a deposit of {amount} ETH is refused; each must be from 1 ETH to {maximum_eth} ETH"));
                if *maximum_eth == 32 && *gwei > 32_000_000_000 {
                    return error.help("Only validators made with --compounding hold more");
                }
                error
            }
            Error::DepositSum { gwei } => {
                Explanation::new(format!(
                    "the deposits add up to {} ETH, less than the 32 ETH a validator needs", crate::words::eth(*gwei)
                ))
                    .help("add some")
            }
            Error::SameSecret { key } => {
                Explanation::new(format!("the secret key of validator {key} is given twice"))
                    .help("leave one out")
            }
            Error::Split(problem) => Explanation::new(format!("keys cannot be split: {problem}")),
        }
    }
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
#[error("{}", self.explain())]
pub enum EnrError {
    /// The text does not start with `enr:`.
    Prefix,
    /// The text after the prefix is not URL-safe base64.
    Base64,
    /// The text ends before the record does.
    Incomplete,
    /// A text that should have one record has several.
    Several,
    /// The record is longer than EIP-778 allows.
    TooLong,
    /// The bytes are not an RLP list of a signature, a number and sorted pairs.
    Structure,
    /// The identity scheme is not "v4".
    Scheme,
    /// A value has the wrong length or is invalid.
    Entry(&'static str),
    /// The signature is not by the record's own key.
    Signature,
}

impl Explain for EnrError {
    fn explain(&self) -> Explanation {
        match self {
            EnrError::Prefix => Explanation::new("a node record starts with enr:"),
            EnrError::Base64 => Explanation::new("it is not URL-safe base64"),
            EnrError::Incomplete => Explanation::new("it is incomplete").help("copy it again, up to its end"),
            EnrError::Several => Explanation::new("it has several different records")
                .help("give one, and in a list put commas between them"),
            EnrError::TooLong => Explanation::new(format!("it is longer than {ENR_BYTES_MAX} bytes")),
            EnrError::Structure => {
                Explanation::new("it is not a list of signature, sequence number and sorted key-value pairs")
            }
            EnrError::Scheme => Explanation::new("its identity scheme is not v4"),
            EnrError::Entry(key) => Explanation::new(format!("its entry {key:?} is malformed")),
            EnrError::Signature => Explanation::new("its signature is not by the key it carries"),
        }
    }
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
