//! Why an operation fails.

use crate::operators::OperatorSet;

/// Why an operation fails. Each variant says who causes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The caller's table of sizes is outside the limits that its fields state.
    #[error("the table of sizes is outside its limits")]
    InvalidScheme,
    /// The caller's table has one layer. A ledger protects a key by rationing its bottom trees, which needs two.
    #[error("a keeper needs a table with two layers")]
    OneLayer,
    /// The caller has passed a parameter, a message or a hash of another length than the scheme's.
    #[error("a value has another length than the scheme states")]
    WrongLength,
    /// The caller has named leaves that do not exist, are too many or too few, or belong elsewhere.
    #[error("the leaves do not exist, are too many or too few, or belong to another tree or key")]
    WrongLeaves,
    /// The caller has named operators for which the operation is not defined.
    #[error("the operation is not defined for these operators")]
    WrongOperators,
    /// The caller has combined secrets with a ledger or leaves of other seeds or another key.
    #[error("the secrets, the ledger and the leaves belong to different seeds or keys")]
    WrongGeneration,
    /// The network has changed, forged or misdirected an envelope.
    #[error("the envelope is not from the keeper that it names, or is not for this keeper")]
    NotAuthentic,
    /// An operator has sent an authentic envelope whose content has the wrong length.
    #[error("operator {sender} has sent a message of the wrong length")]
    Malformed {
        /// The operator's index.
        sender: usize,
    },
    /// The caller's leaf, trees or certificate are not those of the key.
    #[error("the combined signature does not verify")]
    InvalidSignature,
    /// A participant of a joint computation has sent a wrong value or a wrong hash.
    #[error("the operators {suspects:?} disagree about a value of round {round}")]
    Mismatch {
        /// The round of the wrong message, from 0.
        round: usize,
        /// The sender of the value and the sender of the differing hash. At least one of them is faulty.
        suspects: OperatorSet,
    },
    /// An operator has reported floors beyond what the key's age allows.
    #[error("operator {sender} cannot have the floors that it reports")]
    ImpossibleReport {
        /// The operator's index.
        sender: usize,
    },
}
