//! Syncs suggested cluster changes, and the operators' signed messages about them, between nodes. A node sends each peer a *query* that
//! lists the messages it has. The peer responds with the messages that are missing from the list.
//!
//! The exchange needs no retries or acknowledgements. A node that was offline for days catches up with its next queries.

use std::collections::{BTreeMap, BTreeSet};

use eth::Root;
use serde::{Deserialize, Serialize};

use crate::builders::BuilderReport;
use crate::entry::Entry;
use crate::limits::{MESSAGE_BYTES, PER_AUTHOR, RESPONSE_MESSAGES};
use crate::message::{Id, Kind, SignedMessage};
use crate::pool::SuggestionPool;

/// Asks a peer for any signed messages about suggested cluster changes, such as approvals, that the sender is missing. The query lists the
/// messages that the sender already has, each identified by its change, kind and signer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    lock: Root,
    /// The messages that the querying node already has. Maps the ID of a suggested cluster change, and then a message kind, to the indices
    /// of the operators who signed those messages.
    has: BTreeMap<Id, BTreeMap<Kind, BTreeSet<u8>>>,
    /// The sender's builder configuration, which includes its copy of the cluster's builder list.
    ///
    /// The receiver adopts the list if it is newer than the receiver's own and enough peers report the same list. If the builders or their
    /// settings still differ after that, the two nodes have a mismatch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub builders: Option<BuilderReport>,
}

impl Query {
    /// Creates a query that asks a peer for new messages about suggested cluster changes, such as approvals. The query lists the messages
    /// that this node already has in `pool`, so that the peer can leave them out.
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
            builders: None,
        }
    }

    /// Whether `self` lists a message that `other` does not. Each query lists the signed messages about cluster changes, such as approvals,
    /// that its sender already has. So true means that the sender of `other` is missing one.
    ///
    /// Always false if the two senders use different cluster locks.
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

    /// Returns the suggested cluster changes whose messages may go into the response, most important first. Leaves out changes that the
    /// querying node would reject.
    ///
    /// A response has a size limit, and a faulty operator could fill it with new suggestions that nobody approves. So changes that the
    /// querying node already knows come first: it may still lack their approvals or signatures. Among the known changes, and then among the
    /// new ones, those with more approvals come first.
    fn entries_by_priority<'a>(&self, pool: &'a SuggestionPool) -> Vec<&'a Entry> {
        let is_new_to_requester = |entry: &Entry| !self.has.contains_key(&entry.id);
        let authors_at_limit = self.authors_at_their_limit();
        let exceeds_author_limit =
            |entry: &Entry| is_new_to_requester(entry) && authors_at_limit.contains(&entry.author.0);
        let mut entries = pool.entries();
        entries.retain(|entry| !exceeds_author_limit(entry));
        entries.sort_by_key(|entry| (is_new_to_requester(entry), std::cmp::Reverse(entry.approved().len())));
        entries
    }

    /// Returns the indices of the operators from which the sender of this query accepts no more suggested cluster changes. The sender
    /// already holds the maximum of `PER_AUTHOR` from each of them.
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

    /// Whether the sender of this query already has `operator`'s message of this `kind`, such as an approval, about the suggested cluster
    /// change `id`.
    fn has_message(&self, id: Id, kind: Kind, operator: u8) -> bool {
        self.has
            .get(&id)
            .and_then(|operators_by_kind| operators_by_kind.get(&kind))
            .is_some_and(|operators| operators.contains(&operator))
    }
}
