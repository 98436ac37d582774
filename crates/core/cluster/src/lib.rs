//! The files that define a distributed validator cluster: its operators, its validators' public keys, and the signatures that authenticate
//! them.
//!
//! - A `Definition` describes the cluster. Operators sign it with their wallets (EIP-712), and each node's identity key appears in an ENR
//!   (Ethereum Node Record).
//! - A `Lock` holds the definition and, for each validator, its group key and the share keys that result from splitting its key. The lock's
//!   hash covers the definition's hash, and is signed by every key share and every node.
//! - `verify()` checks a lock. After that, read the lock with `keys()`, `operators()` and `share_index()`.
//! - `create()` generates all of this on one machine.
//!
//! **Never here:** disk, clock, randomness, threads (they enter as arguments), keystores and their passwords (`custody`),
//! sockets (`net`), BLS itself (`bls`).
//!
//! **Terms.** The *group key* is a validator's public key on the chain, and a *share key* is the public key of one node's share. Each
//! *operator* runs one *node*. An operator's position in the definition is its node's peer number, and that position plus one is its share
//! number. The *lock hash* identifies the cluster.
//!
//! **Read next:** [`Lock::verify`], then [`create`](mod@create), then [`hash`].

#![forbid(unsafe_code)]

pub mod builders;
pub mod create;
pub mod funding;
pub mod hash;
pub mod k1;
pub mod network;
pub mod text;
pub mod words;

mod activation;
mod artefact;
mod checksum;
mod definition;
mod deposit;
mod eip712;
mod encoding;
mod enr;
mod error;
mod file;
mod json;
mod keys;
mod lock;
mod operator;
mod operator_name;
mod roster;
mod signed;
mod version;
mod workers;

pub use activation::ActivationMessages;
pub use artefact::{Artefact, deposit_files};
pub use checksum::{shown_address, typed_address};
pub use create::{
    DefinitionOptions, NewCluster, NewNode, Options, Secrets, create, file_stamp, new_definition, utc_date,
    utc_minute, utc_minute_of_day, utc_time, utc_time_of_day,
};
pub use definition::{
    Addresses, Creator, Definition, DefinitionCheck, OperatorEntry, ValidatorAddresses, WalletClaim,
};
pub use deposit::{
    Balance, FULL_DEPOSIT, check_top_up, file_name as deposit_file_name, is_signed as is_deposit_signed,
    withdrawal_address, withdrawal_credentials,
};
pub use eip712::TypedMessage;
pub use encoding::AddressText;
pub use enr::Enr;
pub use error::{DepositProblem, EnrError, Error, RegistrationProblem, StoredHash, WalletSignature};
pub use file::ClusterFile;
pub use k1::{NodeKey, NodePublicKey};
pub use keys::{GroupKey, ShareKey};
pub use lock::{BatchContext, CHECKS, Check, Lock, Validator, ValidatorKeys};
pub use network::{Network, gas_limit_schedule};
pub use operator::Operator;
pub use operator_name::OperatorName;
pub use roster::Roster;
pub use signed::{Assignment, Signed};
pub use version::FormatVersion;
pub use workers::{Sequential, Workers};
