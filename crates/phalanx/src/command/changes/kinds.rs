//! One module for each kind of change. Its `draft` turns the author's wish into a suggestion, and its `review` checks and describes a
//! suggestion for an operator. docs/develop/adding-a-change.md lists what else a new kind needs.

pub(in crate::command) mod builders;
mod ceremony;
pub(in crate::command) mod exit;
pub(super) mod exit_files;
pub(in crate::command) mod fees;
pub(in crate::command) mod import;
pub(in crate::command) mod new_validators;
pub(in crate::command) mod pq_keys;
pub(in crate::command) mod removal;
pub(in crate::command) mod resharing;

use reconfiguration::Content;

use super::node::OpenedNode;
use super::review::Review;

pub(super) fn review(node: &OpenedNode<'_>, content: &Content) -> anyhow::Result<Review> {
    match content {
        Content::Fees { .. } => fees::review(node, content),
        Content::Exit { .. } => exit::review(node, content),
        Content::ExitFiles { .. } => exit_files::review(node, content),
        Content::Builders(list) => builders::review(node, list),
        Content::Validators(groups) => new_validators::review(node, content, groups),
        Content::ImportValidators(import) => import::review(node, content, import, None),
        Content::RemoveValidators(_) => removal::review(node, content),
        Content::PqKeys(plan) => pq_keys::review(node, plan),
        Content::NewShares
        | Content::ReplaceOperator { .. }
        | Content::AddOperators(_)
        | Content::RemoveOperators { .. } => resharing::review(node, content),
    }
}
