//! The reasons for rejecting an operator's message about a cluster change, such as a request for a change or an approval.

use error_help::{Explain, Explanation};

use crate::limits::{LIFETIME_S, PER_AUTHOR};

/// Why `SuggestionPool`, which tracks the cluster changes that operators suggest, refuses to sign or accept a message. Each error text is
/// written to follow a prefix such as "cannot approve: ".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.explain())]
pub enum Rejection {
    /// The message is not signed by its claimed author, or belongs to another cluster lock.
    Forged,
    /// The suggested cluster change cannot be applied to this cluster. The string tells the operator why.
    Impossible(String),
    /// The suggested change is dated in the future, has expired, or has an invalid lifetime.
    Time,
    /// This node already stores the maximum number of cluster changes suggested by the same operator (`PER_AUTHOR`).
    TooMany,
    /// The message refers to a suggested cluster change that this node does not know.
    Unknown,
    /// The operator has no say in this cluster change, so their approval or other response is not accepted. For example, a departing
    /// operator who takes no part in the key ceremony cannot approve it, and can decline it only if they suggested it.
    NotRequired,
    /// The message makes no sense for the suggested change that it refers to. For example, it has the wrong number of signatures, or
    /// reports a new lock before the change has enough approvals.
    Misplaced,
    /// The suggested change is no longer pending, for example because it has expired or was withdrawn. Also returned if this operator has
    /// declined it.
    Closed,
    /// The operator has already approved another cluster change that conflicts with this one. The field is the other change's short ID.
    Conflict(String),
    /// The operator can no longer decline the cluster change. This node has finished applying it, or has already sent the partial
    /// signatures that carry it out, such as those of voluntary exits. Neither can be undone.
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
