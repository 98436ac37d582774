//! Errors for invalid cluster files, keys and options.

use std::fmt;

use error_help::{Explain, Explanation};
use eth::{Root, Version};
use thiserror::Error as ThisError;

use crate::text::{NotJson, NotText, shown};

/// The error for an invalid cluster file, key or option. Operators and validators are identified by their index in the file's JSON arrays,
/// starting at 0.
#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
#[error("{}", self.explain())]
pub enum Error {
    /// The file is not JSON of the expected shape.
    Json {
        file: &'static str,
        problem: String,
    },
    Text {
        file: &'static str,
        problem: NotText,
    },
    /// A version of the format that this program does not know.
    UnknownVersion(String),
    Field {
        field: &'static str,
        expected: &'static str,
    },
    FieldLength {
        field: &'static str,
        expected: usize,
    },
    TooLong {
        field: &'static str,
        limit: usize,
    },
    /// The definition's `num_validators` does not match the length of its `validators` list.
    AddressCount {
        validators: u64,
        addresses: usize,
    },
    /// `num_validators` does not match the length of the lock's `distributed_validators` list.
    ValidatorCount {
        announced: u64,
        found: usize,
    },

    /// A stored hash does not match the content. The file was modified after it was created, or has fields of another version.
    HashMismatch {
        which: StoredHash,
        stored: Root,
        computed: Root,
    },
    NoOperators,
    /// The threshold is so low that two conflicting sets of signers may have no honest node in common, or higher than
    /// the number of nodes.
    Threshold {
        threshold: u64,
        nodes: usize,
        minimum: usize,
    },
    Enr {
        operator: usize,
        problem: EnrError,
    },
    /// Two operators have the same key. They would be one peer with two votes.
    SameNode {
        first: usize,
        second: usize,
    },
    /// The network is unknown, so there is no chain ID to check wallet signatures against.
    UnknownNetwork(Version),
    WalletSignature {
        what: WalletSignature,
    },

    /// Two copies of a cluster definition cannot have their wallet signatures merged, because they also differ in other fields.
    OtherDefinition,
    KeyAlgorithm(String),
    ConsensusProtocol(String),

    ShareCount {
        validator: usize,
        found: usize,
        nodes: usize,
    },
    /// A public key of a validator or of a key share appears twice in the cluster lock. `validator` is the position of the validator where
    /// it appears the second time.
    DuplicateKey {
        validator: usize,
        key: eth::PublicKeyBytes,
    },
    /// A validator's key is not a valid point.
    GroupKey {
        validator: usize,
        problem: bls::Error,
    },
    /// A share's key is not a valid point.
    ShareKey {
        validator: usize,
        share: usize,
        problem: bls::Error,
    },
    /// The share keys do not combine to the validator's group key.
    Sharing {
        validator: usize,
        problem: bls::Error,
    },
    SignatureAggregate {
        shares: usize,
    },
    Registration {
        validator: usize,
        problem: RegistrationProblem,
    },
    /// A validator's deposit data in the cluster lock has the wrong public key, the wrong withdrawal address or an invalid signature.
    Deposit {
        validator: usize,
        problem: DepositProblem,
    },
    NodeSignatureCount {
        found: usize,
        nodes: usize,
    },
    NodeSignature {
        operator: usize,
    },
    NotAnOperator(String),

    NodeKeyText,
    /// The secret in a node key file is not a valid secp256k1 scalar.
    NodeKeyRange,
    NodePublicKey,
    /// The random number generator is broken. While generating a node key, it twice in a row returned bytes that are not a valid secp256k1
    /// secret key.
    Randomness,

    NodeCount(usize),
    NewValidatorCount(usize),
    /// The wrong number of fee recipient or withdrawal addresses was given for new validators. Expected either one address for all, or one
    /// per validator.
    NewAddressCount {
        what: &'static str,
        found: usize,
        validators: usize,
    },
    /// An address is the zero address. Nobody has its key, so funds sent there are lost.
    ZeroAddress {
        what: &'static str,
    },
    /// The text is not an address.
    Address(#[from] eth::HexError),
    /// The address has a wrong EIP-55 checksum.
    AddressChecksum(String),
    /// Expected either no wallet addresses, or one per operator.
    WalletCount {
        found: usize,
        nodes: usize,
    },
    /// Wallet addresses were given for a new cluster's operators, but not for the author of its cluster definition (the creator). If the
    /// operators sign the definition, the creator must sign it too.
    NoCreator,
    /// Expected either no node addresses, or one per node.
    EndpointCount {
        found: usize,
        nodes: usize,
    },
    DepositAmount {
        gwei: u64,
        maximum_eth: u64,
    },
    DepositSum {
        gwei: u64,
    },
    SameSecret {
        key: eth::PublicKeyBytes,
    },
    /// A key could not be split.
    Split(bls::Error),
}

impl Explain for Error {
    fn explain(&self) -> Explanation {
        match self {
            Error::Json { file, problem } => {
                Explanation::new(format!("cannot read the {file}: {problem}"))
                    .help("get an intact copy from another operator or from a backup")
            }
            Error::Text { file, problem } => problem.explain().within(format!("cannot read the {file}")),
            Error::UnknownVersion(version) => {
                Explanation::new(format!("unknown cluster file version \"{}\" (supported: v1.0.0 to v1.12.0)", shown(version)))
                    .help("upgrade Phalanx if the file uses a newer version")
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
                Explanation::new(format!("{field} in the cluster file exceeds the format's limit of {limit}"))
                    .help("shorten it")
            }
            Error::AddressCount { validators, addresses } => {
                Explanation::new(format!("the cluster definition declares {validators} validators but lists addresses for {addresses}"))
                    .help("fix the cluster definition")
            }
            Error::ValidatorCount { announced, found } => {
                Explanation::new(format!("the cluster definition declares {announced} validators but the cluster lock contains {found}"))
                    .help("get an intact cluster lock")
            }
            Error::HashMismatch { which, stored, computed } => {
                Explanation::new(format!(
                    "the {which} hash in the file is {stored}, but its contents hash to {computed}: the file was edited or is corrupt"
                ))
                    .help("get an intact copy from another operator")
            }
            Error::NoOperators => {
                Explanation::new("the cluster has no operators")
                    .help("get an intact copy of the file")
            }
            Error::Threshold { threshold, nodes, minimum } => {
                Explanation::new(format!(
                    "the threshold is {threshold} of {nodes} nodes but must be between {minimum} and {nodes}: with a lower threshold, \
                     malicious nodes could make the cluster double-sign"
                ))
                    .help(format!("create a new cluster with a threshold of {minimum}"))
            }
            Error::Enr { operator, problem } => {
                Explanation::new(format!("the node record (ENR) of operators[{operator}] is invalid: {}", problem.explain().cause))
                    .help("ask that operator for a valid ENR")
            }
            Error::SameNode { first, second } => {
                Explanation::new(format!("operators[{first}] and operators[{second}] have the same node key"))
                    .help("each operator needs their own node key")
            }
            Error::UnknownNetwork(version) => {
                Explanation::new(format!("fork version {version} does not match any known network, so wallet signatures cannot be verified"))
                    .help("specify the network")
            }
            Error::WalletSignature { what } => {
                Explanation::new(format!("{what} is missing or was not made by the wallet in the cluster definition"))
                    .help("have it signed again (for a smart contract wallet, pass an execution client with \
                         --execution-client-rpc-endpoint)")
            }
            Error::OtherDefinition => {
                Explanation::new("it is a different cluster definition: copies may differ only in their signatures")
                    .help("have all operators sign the same file")
            }
            Error::KeyAlgorithm(name) => {
                Explanation::new(format!(
                    "unknown DKG algorithm \"{}\"; expected default, frost or pedersen", shown(name)
                ))
            }
            Error::ConsensusProtocol(name) => {
                Explanation::new(format!("unknown consensus protocol \"{}\"; expected qbft", shown(name)))
            }
            Error::ShareCount { validator, found, nodes } => {
                Explanation::new(format!("validator {validator} has {found} key shares for {nodes} operators"))
                    .help("get an intact cluster lock")
            }
            Error::DuplicateKey { validator, key } => {
                Explanation::new(format!("key {key} of validator {validator} appears twice in the cluster lock"))
                    .help("do not use this cluster lock; repeat the key ceremony")
            }
            Error::GroupKey { validator, problem } => {
                Explanation::new(format!("the key of validator {validator} is invalid: {problem}"))
                    .help("get an intact cluster lock")
            }
            Error::ShareKey { validator, share, problem } => {
                Explanation::new(format!("key share {share} of validator {validator} is invalid: {problem}"))
                    .help("get an intact cluster lock")
            }
            Error::Sharing { validator, problem } => {
                Explanation::new(format!("validator {validator}: {problem}"))
                    .help("do not use this cluster lock; repeat the key ceremony")
            }
            Error::SignatureAggregate { shares } => {
                Explanation::new(format!("signature_aggregate was not signed by all {shares} key shares, so a node may be missing its key share"))
                    .help("get an intact cluster lock")
            }
            Error::Registration { validator, problem } => {
                Explanation::new(format!("the builder registration for validator {validator} {problem}"))
                    .help("get an intact cluster lock")
            }
            Error::Deposit { validator, problem } => {
                Explanation::new(format!("a deposit for validator {validator} {problem}"))
                    .help("do not make this deposit; get an intact cluster lock")
            }
            Error::NodeSignatureCount { found, nodes } => {
                Explanation::new(format!("the cluster lock has {found} node signatures for {nodes} operators"))
                    .help("get an intact cluster lock")
            }
            Error::NodeSignature { operator } => {
                Explanation::new(format!("node_signatures[{operator}] was not signed by the node key of operators[{operator}]"))
                    .help("get an intact cluster lock")
            }
            Error::NotAnOperator(key) => {
                Explanation::new(format!("node key {key} does not belong to any operator in this cluster"))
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
                Explanation::new("the node public key is not a valid secp256k1 point")
                    .help("copy it from a node record (ENR)")
            }
            Error::Randomness => {
                Explanation::new("the random source is broken: it did not produce a valid secret key")
                    .help("do not generate keys on this machine")
            }
            Error::NodeCount(nodes) => {
                Explanation::new(format!("a cluster cannot have {nodes} nodes"))
                    .help("choose between 3 and 255")
            }
            Error::NewValidatorCount(validators) => {
                Explanation::new(format!("a cluster cannot have {validators} validators"))
                    .help("choose between 1 and 65536")
            }
            Error::NewAddressCount { what, found, validators } => {
                Explanation::new(format!("got {found} {what} addresses for {validators} validators"))
                    .help("give either one address for all validators or one per validator")
            }
            Error::ZeroAddress { what } => {
                Explanation::new(format!("a {what} address is the zero address, and funds sent there are lost"))
                    .help("use an address that you control")
            }
            Error::Address(problem) => Explanation::new(format!("invalid address: {problem}")),
            Error::AddressChecksum(address) => {
                Explanation::new(format!("the address {address} has an invalid checksum, so it probably contains a typo"))
                    .help("copy it again")
            }
            Error::WalletCount { found, nodes } => {
                Explanation::new(format!("got {found} wallet addresses for {nodes} operators"))
                    .help("give one per operator, or none")
            }
            Error::NoCreator => {
                Explanation::new("operator wallets were given without the creator's wallet, which must also sign")
                    .help("add the creator's address")
            }
            Error::EndpointCount { found, nodes } => {
                Explanation::new(format!("got {found} node addresses for {nodes} nodes"))
                    .help("give one per node, or none")
            }
            Error::DepositAmount { gwei, maximum_eth } => {
                let amount = crate::words::eth(*gwei);
                let error = Explanation::new(format!("invalid deposit amount {amount} ETH; each deposit must be between 1 and {maximum_eth} ETH"));
                if *maximum_eth == 32 && *gwei > 32_000_000_000 {
                    return error.help("Only validators created with --compounding can take larger deposits");
                }
                error
            }
            Error::DepositSum { gwei } => {
                Explanation::new(format!(
                    "the deposits add up to {} ETH, less than the 32 ETH that a validator needs", crate::words::eth(*gwei)
                ))
                    .help("increase the amounts or add another deposit")
            }
            Error::SameSecret { key } => {
                Explanation::new(format!("the secret key of validator {key} was given twice"))
                    .help("remove the duplicate")
            }
            Error::Split(problem) => Explanation::new(format!("cannot split the keys: {problem}")),
        }
    }
}

impl Error {
    /// Converts a decoding or JSON error into an `Error`. `file` says which kind of file was being read.
    pub(crate) fn unread(file: &'static str, problem: NotJson) -> Error {
        match problem {
            NotJson::Text(problem) => Error::Text { file, problem },
            NotJson::Shape(problem) => Error::Json { file, problem },
        }
    }
}

/// The longest node record that EIP-778 allows, in bytes before base64.
pub(crate) const ENR_BYTES_MAX: usize = 300;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ThisError)]
#[error("{}", self.explain())]
pub enum EnrError {
    /// The text does not start with `enr:`.
    Prefix,
    /// The text after the prefix is not URL-safe base64.
    Base64,
    /// The text ends before the record does.
    Incomplete,
    /// The text contains several records, but only one was expected.
    Several,
    /// The record is longer than EIP-778 allows.
    TooLong,
    /// The bytes do not have the structure of an ENR: an RLP list of a signature, a sequence number, and key-value pairs sorted by key.
    Structure,
    /// The identity scheme is not "v4".
    Scheme,
    /// The value of one of the ENR's key-value pairs is invalid or has the wrong length. Holds that pair's key.
    Entry(&'static str),
    /// The signature is not by the record's own key.
    Signature,
}

impl Explain for EnrError {
    fn explain(&self) -> Explanation {
        match self {
            EnrError::Prefix => Explanation::new("a node record must start with enr:"),
            EnrError::Base64 => Explanation::new("it is not URL-safe base64"),
            EnrError::Incomplete => {
                Explanation::new("it is incomplete").help("copy it again, including the end of the line")
            }
            EnrError::Several => Explanation::new("it contains several different records")
                .help("give a single record, or separate a list of records with commas"),
            EnrError::TooLong => Explanation::new(format!("it is longer than {ENR_BYTES_MAX} bytes")),
            EnrError::Structure => {
                Explanation::new("it is not a list of signature, sequence number and sorted key-value pairs")
            }
            EnrError::Scheme => Explanation::new("its identity scheme is not v4"),
            EnrError::Entry(key) => Explanation::new(format!("its entry {key:?} is malformed")),
            EnrError::Signature => Explanation::new("its signature does not match its public key"),
        }
    }
}

/// Identifies one of the three hashes that cluster definition and cluster lock files store. Errors use it to say which hash does not match
/// the file's content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoredHash {
    /// The file's `config_hash` field, which operators sign. It covers the whole cluster definition except ENRs and signatures.
    Config,
    /// The file's `definition_hash` field. It covers the whole cluster definition, including the operators' ENRs and signatures.
    Definition,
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

/// Identifies a signature in a cluster definition file, by its signer and what it covers. The cluster's creator and operators make these
/// signatures with their Ethereum wallets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WalletSignature {
    /// The signature of the cluster definition's author (its creator) over `config_hash`, the hash of the cluster's settings.
    Creator,
    /// An operator's signature over `config_hash`, the hash of the cluster's settings. Holds the operator's zero-based position.
    OperatorConfig(usize),
    /// The ENR signature of the operator at this position.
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegistrationProblem {
    /// The cluster lock has no builder registration for the validator, although its format version (v1.7 or later) requires one.
    Missing,
    OtherValidator,
    FeeRecipient,
    /// The registration is not signed by the validator for this network.
    Signature,
}

impl fmt::Display for RegistrationProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RegistrationProblem::Missing => "is missing",
            RegistrationProblem::OtherValidator => "is for a different validator's key",
            RegistrationProblem::FeeRecipient => "has a different fee recipient than the cluster definition",
            RegistrationProblem::Signature => "is not signed by the validator for this network",
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DepositProblem {
    OtherValidator,
    Withdrawal,
    /// The deposit is not signed by the validator for this network.
    Signature,
}

impl fmt::Display for DepositProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DepositProblem::OtherValidator => "is for a different validator's key",
            DepositProblem::Withdrawal => "has a different withdrawal address than the cluster definition",
            DepositProblem::Signature => "is not signed by the validator for this network",
        })
    }
}
