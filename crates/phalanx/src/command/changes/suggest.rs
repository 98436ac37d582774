//! Turns a draft of any kind into a suggestion, unless the same one exists already.

use std::time::Duration;

use anyhow::Context;
use reconfiguration::{Entry, Id, State};
use store::clock::unix_now;

use super::consent::{self, CheckedSuggestion};
use super::node::OpenedNode;
use super::outcome::Outcome;
use super::review::Draft;

/// What the author of a draft has to do.
pub(in crate::command) enum Prepared<'a> {
    Approve(Box<CheckedSuggestion<'a>>),
    /// The same change is suggestion `id`, and needs nothing more from this operator. `text` says what it is waiting for.
    Wait {
        id: Id,
        text: String,
    },
    /// What was asked for is in force already, as this sentence says.
    Unchanged(&'static str),
}

/// Prepares the suggestion for the operator's confirmation, and stores nothing.
pub(in crate::command) fn prepare(
    node: OpenedNode<'_>,
    draft: Draft,
    valid_for: Duration,
) -> anyhow::Result<Prepared<'_>> {
    let (content, review) = match draft {
        Draft::Change { content, review } => (content, review),
        Draft::Unchanged(text) => return Ok(Prepared::Unchanged(text)),
    };

    // Exit files resume by their own rule, because each request must have this machine's key.
    let earlier =
        node.changes.pool().repeated_by(&content, unix_now()).filter(|_| content.recipient().is_none());
    if let Some(earlier) = earlier.cloned() {
        return go_on_with(node, earlier);
    }

    node.changes.require_current_lock_for(&content)?;
    let (mut pool, now) = (node.changes.pool().clone(), unix_now());
    let suggestion = pool.suggest(content, now, valid_for.as_secs()).context("cannot suggest this change")?;
    let entry = pool.entry(suggestion.id()).context("the suggestion no longer exists")?.clone();
    pool.check_conflicts(entry.content(), Some(entry.id), now).context("cannot suggest this change")?;

    let review = review(&node, entry.content())?;
    Ok(Prepared::Approve(Box::new(CheckedSuggestion { node, entry, new: Some(suggestion), review })))
}

fn go_on_with(node: OpenedNode<'_>, entry: Entry) -> anyhow::Result<Prepared<'_>> {
    let (changes, now) = (&node.changes, unix_now());
    if entry.state(now) != State::Done {
        changes.require_current_lock_for(entry.content())?;
    }

    // The earlier command was interrupted before it had stored the approval, or the node has been restored since.
    if changes.pool().waits_for_me(&entry, now) {
        return Ok(Prepared::Approve(Box::new(CheckedSuggestion::of(node, entry)?)));
    }

    changes.warn_unless_running();
    Outcome::Unchanged.report(changes, entry.id);
    Ok(Prepared::Wait { id: entry.id, text: consent::describe_next_steps(changes, &entry) })
}
