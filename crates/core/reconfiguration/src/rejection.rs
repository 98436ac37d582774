//! The reasons why a suggestion pool rejects a message.

use error_help::{Explain, Explanation};

use crate::limits::{LIFETIME_S, PER_AUTHOR};

/// Why a suggestion pool refuses to sign or accept a message. Each error text is written to follow a prefix such as "cannot approve: ".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.explain())]
pub enum Rejection {
    /// The message is not signed by its claimed author, or belongs to another cluster lock.
    Forged,
    /// The change cannot be made.
    Impossible(String),
    /// The suggested change is dated in the future, has expired, or has an invalid lifetime.
    Time,
    /// The author has reached the limit of suggestions.
    TooMany,
    /// The message is about a suggestion that this node does not have.
    Unknown,
    /// The change does not need this operator's approval.
    NotRequired,
    /// The message makes no sense for the suggested change that it refers to. For example, it has the wrong number of signatures, or
    /// reports a new lock before the change has enough approvals.
    Misplaced,
    /// The suggested change is no longer pending, for example because it has expired or was withdrawn. Also returned if this operator has
    /// declined it.
    Closed,
    /// The operator has approved a conflicting suggestion. The field is that suggestion's short ID.
    Conflict(String),
    /// The operator can no longer decline the suggested change. This node has already sent its partial signatures to its peers, or has
    /// finished the change. Neither can be undone.
    TooLate,
}

impl Explain for Rejection {
    fn explain(&self) -> Explanation {
        match self {
            Rejection::Forged => Explanation::new("it is not signed by an operator in this cluster lock"),
            Rejection::Impossible(why) => Explanation::new(why),
            Rejection::Time => Explanation::new(format!(
                "it is dated in the future, has expired, or would stay open for more than {} days",
                LIFETIME_S / 86_400
            )),
            Rejection::TooMany => Explanation::new(format!(
                "its author has reached the limit of {PER_AUTHOR} unexpired suggestions"
            ))
            .help("Ask another operator to suggest it"),
            Rejection::Unknown => Explanation::new("suggestion not found on this node"),
            Rejection::NotRequired => Explanation::new(
                "this operator is not involved in that change, so their approval is not needed",
            ),
            Rejection::Misplaced => Explanation::new("it does not match the suggestion"),
            Rejection::Closed => {
                Explanation::new("the suggestion is closed, or this operator has already declined it")
                    .help("Suggest the change again")
            }
            Rejection::Conflict(id) => Explanation::new(format!(
                "it conflicts with suggestion {id}, which this operator has already approved"
            ))
            .help(format!("Wait until that suggestion is complete, or run `phalanx decline {id}`")),
            Rejection::TooLate => {
                Explanation::new("this node has already done its part of the change, which cannot be undone")
            }
        }
    }
}
