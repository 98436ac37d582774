//! How nodes exchange statements: a node sends each peer a list of the statements that it has, and the peer answers with the rest.
//!
//! The exchange needs no retries or acknowledgements. A node that was offline for days catches up with its next questions.

use std::collections::{BTreeMap, BTreeSet};

use eth::Root;
use serde::{Deserialize, Serialize};

use crate::board::Board;
use crate::builders::BuilderReport;
use crate::content::Content;
use crate::entry::Entry;
use crate::limits::{ANSWER_STATEMENTS, PER_AUTHOR, STATEMENT_BYTES};
use crate::statement::{Id, Kind, Statement};

/// A request for missing statements. It lists those that the asking node already has, by suggestion, kind and operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    lock: Root,
    has: BTreeMap<Id, BTreeMap<Kind, BTreeSet<u8>>>,
    /// Whether the asking node understands suggestions of exit files. Release 0.3.0 and earlier drop them, and would otherwise be sent them
    /// again in every answer.
    #[serde(default)]
    knows_exit_files: bool,
    /// Whether the asking node understands suggestions of builders, which release 0.4.0 and earlier do not.
    #[serde(default)]
    knows_builders: bool,
    /// The builders of the asking node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub builders: Option<BuilderReport>,
}

impl Question {
    /// Creates a question that lists the statements on this board.
    pub fn of(board: &Board) -> Question {
        let list_statements = |entry: &Entry| {
            let mut operators_by_kind: BTreeMap<Kind, BTreeSet<u8>> = BTreeMap::new();
            for (kind, operator) in entry.statements.keys() {
                operators_by_kind.entry(*kind).or_default().insert(operator.0);
            }
            (entry.id, operators_by_kind)
        };
        Question {
            lock: board.lock().lock_hash,
            has: board.entries().into_iter().map(list_statements).collect(),
            knows_exit_files: true,
            knows_builders: true,
            builders: None,
        }
    }

    /// Whether this question lists a statement that `other` lacks. Always false if the two questions are for different locks.
    pub fn has_more_than(&self, other: &Question) -> bool {
        if self.lock != other.lock {
            return false;
        }
        for (id, operators_by_kind) in &self.has {
            for (kind, operators) in operators_by_kind {
                if operators.iter().any(|operator| !other.has(*id, *kind, *operator)) {
                    return true;
                }
            }
        }
        false
    }

    /// Returns the board's statements that the asking node lacks, in an order that its board accepts, up to the size of one answer.
    ///
    /// Suggestions with more approvals come first. An author's new suggestions are left out if the asking node has reached its limit for
    /// that author. So an author who floods the nodes with suggestions cannot crowd out those of other authors.
    pub fn answer<'a>(&self, board: &'a Board) -> Vec<&'a Statement> {
        if self.lock != board.lock().lock_hash {
            return Vec::new();
        }
        let mut suggestions_by_author: BTreeMap<u8, usize> = BTreeMap::new();
        for author in self
            .has
            .values()
            .filter_map(|operators_by_kind| operators_by_kind.get(&Kind::Suggestion)?.first())
        {
            *suggestions_by_author.entry(*author).or_default() += 1;
        }
        let mut entries = board.entries();
        entries.retain(|entry| self.knows_exit_files || entry.content().recipient().is_none());
        entries.retain(|entry| self.knows_builders || !matches!(entry.content(), Content::Builders(_)));
        entries.retain(|entry| {
            self.has.contains_key(&entry.id)
                || suggestions_by_author.get(&entry.author.0).is_none_or(|count| *count < PER_AUTHOR)
        });
        // Suggestions that the asking node already has come first, then those with the most approvals.
        entries.sort_by_key(|entry| (!self.has.contains_key(&entry.id), usize::MAX - entry.approved().len()));
        let mut answer = Vec::new();
        let mut bytes = 0;
        for entry in entries {
            for ((kind, operator), statement) in &entry.statements {
                if self.has(entry.id, *kind, operator.0) {
                    continue;
                }
                // The last statement may cross the byte limit, so an answer stays below twice that limit.
                if answer.len() >= ANSWER_STATEMENTS || bytes >= STATEMENT_BYTES {
                    return answer;
                }
                bytes += statement.to_json().len() + 1;
                answer.push(statement);
            }
        }
        answer
    }

    fn has(&self, id: Id, kind: Kind, operator: u8) -> bool {
        self.has
            .get(&id)
            .and_then(|operators_by_kind| operators_by_kind.get(&kind))
            .is_some_and(|operators| operators.contains(&operator))
    }
}
