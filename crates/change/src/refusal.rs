//! The reasons for which a board refuses a statement.

use crate::limits::{LIFETIME_S, PER_AUTHOR};

/// Why a board refuses to sign or accept a statement. Each message is written to follow a prefix such as "cannot approve: ".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The statement lacks the signature of its claimed author, or belongs to another cluster lock.
    #[error("it is not signed by an operator for this cluster lock")]
    Forged,
    /// The change cannot be made.
    #[error("{0}")]
    Impossible(String),
    /// The suggestion is dated in the future, has expired, or has an invalid lifetime.
    #[error("it is dated ahead, has expired, or would wait for more than {} days", LIFETIME_S / 86_400)]
    Time,
    /// The author has reached the limit of suggestions.
    #[error(
        "its author has made {PER_AUTHOR} suggestions that have not expired yet. Another operator can suggest it"
    )]
    TooMany,
    /// The statement is about a suggestion that this node does not have.
    #[error("this node knows no such suggestion")]
    Unknown,
    /// The change does not need this operator's approval.
    #[error("this operator takes no part in that change, so its word is not needed")]
    NotAsked,
    /// The statement does not match the suggestion that it refers to, or the suggestion does not have enough approvals yet.
    #[error("it does not fit the suggestion")]
    Misplaced,
    /// The suggestion is closed, or this operator has declined it.
    #[error("the suggestion is closed, or this operator has declined it. Suggest the change again")]
    Closed,
    /// The operator has approved a conflicting suggestion. The field is that suggestion's short ID.
    #[error(
        "it conflicts with suggestion {0}, which this operator has approved. Wait until that is carried out, or run `phalanx decline {0}`"
    )]
    Conflict(String),
    /// The node has already released its signatures or finished the change. Neither can be undone.
    #[error("this node has done its part of the change already, and that cannot be taken back")]
    TooLate,
}
