//! Syncs suggestion pools between nodes. A node sends each peer a *query* that lists the signed messages it has. The peer responds with the
//! messages that are missing from the list.
//!
//! The exchange needs no retries or acknowledgements. A node that was offline for days catches up with its next queries.

use std::collections::{BTreeMap, BTreeSet};

use eth::Root;
use serde::{Deserialize, Serialize};

use crate::builders::BuilderReport;
use crate::content::Content;
use crate::entry::Entry;
use crate::limits::{MESSAGE_BYTES, PER_AUTHOR, RESPONSE_MESSAGES};
use crate::message::{Id, Kind, SignedMessage};
use crate::pool::SuggestionPool;

/// A request to a peer for missing signed messages, which lists the ones that the sender already has. A message is identified by its
/// suggestion, kind and operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    lock: Root,
    /// The messages that the querying node already has: for each suggestion and message kind, the operators that signed one.
    has: BTreeMap<Id, BTreeMap<Kind, BTreeSet<u8>>>,
    /// Whether the querying node understands [`Content::ExitFiles`] suggestions. Releases up to 0.3.0 discard such suggestions, so a peer
    /// sends them only if this flag is set.
    #[serde(default)]
    knows_exit_files: bool,
    /// Whether the querying node understands suggested changes to the cluster's builder list. Releases up to 0.4.0 do not.
    #[serde(default)]
    knows_builders: bool,
    /// The querying node's builder configuration. The peer uses it to update an outdated builder list, or to detect a mismatch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub builders: Option<BuilderReport>,
}

impl Query {
    /// Creates a query for the messages that this node is missing. The query tells the peer which messages `pool` already has.
    pub fn of(pool: &SuggestionPool) -> Query {
        let list_messages = |entry: &Entry| {
            let mut operators_by_kind: BTreeMap<Kind, BTreeSet<u8>> = BTreeMap::new();
            for (kind, operator) in entry.messages.keys() {
                operators_by_kind.entry(*kind).or_default().insert(operator.0);
            }
            (entry.id, operators_by_kind)
        };
        Query {
            lock: pool.lock().lock_hash,
            has: pool.entries().into_iter().map(list_messages).collect(),
            knows_exit_files: true,
            knows_builders: true,
            builders: None,
        }
    }

    /// Whether the node that sent `self` has a signed message about a cluster change, such as an approval, that the sender of `other` is
    /// missing. Each query lists the messages that its sender has.
    ///
    /// Always false if the two queries are for different cluster locks.
    pub fn has_more_than(&self, other: &Query) -> bool {
        if self.lock != other.lock {
            return false;
        }
        for (id, operators_by_kind) in &self.has {
            for (kind, operators) in operators_by_kind {
                if operators.iter().any(|operator| !other.has_message(*id, *kind, *operator)) {
                    return true;
                }
            }
        }
        false
    }

    /// Returns the messages in `pool` that the querying node is missing, up to the size limit of one response. That node can add them to
    /// its own pool in the returned order.
    pub fn response<'a>(&self, pool: &'a SuggestionPool) -> Vec<&'a SignedMessage> {
        if self.lock != pool.lock().lock_hash {
            return Vec::new();
        }
        let mut response = Vec::new();
        let mut bytes = 0;
        for entry in self.entries_by_priority(pool) {
            for ((kind, operator), message) in &entry.messages {
                if self.has_message(entry.id, *kind, operator.0) {
                    continue;
                }
                // Stop once the response reaches `MESSAGE_BYTES`. No single message exceeds that size, so the response stays below `2 *
                // MESSAGE_BYTES`.
                if response.len() >= RESPONSE_MESSAGES || bytes >= MESSAGE_BYTES {
                    return response;
                }
                // The extra byte allows for a separator between messages.
                bytes += message.to_json().len() + 1;
                response.push(message);
            }
        }
        response
    }

    /// Returns the suggested cluster changes (*suggestions*) to put in the response, most important first. Leaves out any that the querying
    /// node would reject.
    ///
    /// Suggestions that the querying node already knows come before new ones. Within each group, those with more approvals come first. So
    /// if the response is too large, a faulty author's unapproved suggestions are the first to be cut.
    fn entries_by_priority<'a>(&self, pool: &'a SuggestionPool) -> Vec<&'a Entry> {
        let is_new_to_requester = |entry: &Entry| !self.has.contains_key(&entry.id);
        let authors_at_limit = self.authors_at_their_limit();
        let exceeds_author_limit =
            |entry: &Entry| is_new_to_requester(entry) && authors_at_limit.contains(&entry.author.0);
        let mut entries = pool.entries();
        entries.retain(|entry| self.understands(entry) && !exceeds_author_limit(entry));
        entries.sort_by_key(|entry| (is_new_to_requester(entry), std::cmp::Reverse(entry.approved().len())));
        entries
    }

    /// Whether the querying node's release understands this kind of suggestion.
    fn understands(&self, entry: &Entry) -> bool {
        match entry.content() {
            Content::ExitFiles { .. } => self.knows_exit_files,
            Content::Builders(_) => self.knows_builders,
            _ => true,
        }
    }

    /// Returns the authors from which the querying node accepts no more suggestions. The limit is `PER_AUTHOR` suggestions per author.
    fn authors_at_their_limit(&self) -> Vec<u8> {
        let mut suggestions_by_author: BTreeMap<u8, usize> = BTreeMap::new();
        for signers_by_kind in self.has.values() {
            // Only one operator signs the suggestion itself, and that operator is the author.
            let Some(signers) = signers_by_kind.get(&Kind::Suggestion) else { continue };
            let Some(&author) = signers.first() else { continue };
            *suggestions_by_author.entry(author).or_default() += 1;
        }
        suggestions_by_author.retain(|_, count| *count >= PER_AUTHOR);
        suggestions_by_author.into_keys().collect()
    }

    /// Whether the querying node already has this operator's message of this kind about the suggestion `id`.
    fn has_message(&self, id: Id, kind: Kind, operator: u8) -> bool {
        self.has
            .get(&id)
            .and_then(|operators_by_kind| operators_by_kind.get(&kind))
            .is_some_and(|operators| operators.contains(&operator))
    }
}
