//! Threshold signatures with hash-based keys, for the draft of leanXMSS from November 2026.
//!
//! **No cryptographer has reviewed this protocol, and the program does not link this crate.**
//! docs/protocol/threshold-xmss.md states the claims and the assumptions.
//!
//! Never here: a clock, a socket, a file, a source of randomness, a format for the wire or the disk.
//!
//! Words: a *leaf* is a one-time key, which consists of hash *chains*. A *codeword* names one position in each chain, and a signature
//! *opens* the leaf at those positions. A leaf of the *top* tree *certifies* the root of a *bottom* tree, whose leaves sign messages.
//! A *mask* hides the value of a chain, and is the XOR of *terms*, one from each seed. A *keeper* holds one operator's seeds.
//!
//! Read next: [`Scheme`] and [`verify`].
//! [`StoredLeaf`] is what the operators keep of a leaf.
//! [`Keeper`] signs.
//! [`Joint`] makes leaves without a dealer.
//! [`Successor`] describes the replacement of an operator.

#![forbid(unsafe_code)]

mod bytes;
mod channel;
mod combine;
mod error;
mod handover;
mod joint;
mod keccak_round;
mod keeper;
mod ledger;
mod opening;
mod operators;
#[cfg(test)]
mod probe;
mod remask;
mod root;
mod scheme;
mod search;
mod secrets;
mod signature;
mod stock_copy;
mod stored;
#[cfg(test)]
mod tests;
mod tree;

pub use channel::{Envelope, Subject};
pub use combine::Opened;
pub use error::Error;
pub use handover::{HandoverKeys, Successor};
pub use joint::{Joint, Progress};
pub use keeper::{Input, Keeper, Output};
pub use ledger::{Age, Ledger, Rejection};
pub use operators::{MAX_OPERATORS, MIN_OPERATORS, OperatorSet};
pub use remask::Remask;
pub use root::{RootBuilder, TreeRoot};
pub use scheme::{Digest, HashFunction, Hasher, Layer, Leaf, Scheme};
pub use search::search;
pub use secrets::{Generation, Secrets};
pub use signature::{LayerSignature, encode_signature, public_key, verify};
pub use stock_copy::StockCopy;
pub use stored::MAX_CHUNK_LEAVES;
pub use stored::{Dealer, StoredLeaf};
pub use tree::{SparseTree, Tree};
