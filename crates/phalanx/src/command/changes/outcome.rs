//! The JSON of the commands that list, suggest and answer changes.

use reconfiguration::{Content, Entry, Id};
use serde::Serialize;
use store::clock::unix_now;
use store::past_changes::ChangeRecord;

use super::pending_changes::PendingChanges;
use super::screen;
use crate::json;

#[derive(Serialize)]
pub(super) struct Listed {
    #[serde(flatten)]
    record: ChangeRecord,
    waits_for_me: bool,
    /// The verification code, if an operator is joining.
    number: Option<String>,
    /// `None` once the node has deleted the suggestion.
    content: Option<Content>,
}

impl Listed {
    pub(super) fn of(pending_changes: &PendingChanges<'_>, entry: &Entry, number: Option<String>) -> Listed {
        let now = unix_now();
        Listed {
            record: ChangeRecord::of(entry, pending_changes.lock.lock_hash, now),
            waits_for_me: pending_changes.pool().waits_for_me(entry, now),
            number,
            content: Some(entry.content().clone()),
        }
    }

    pub(super) fn past(record: ChangeRecord) -> Listed {
        Listed { record, waits_for_me: false, number: None, content: None }
    }
}

#[derive(Serialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub(super) enum Outcome {
    Approved,
    Suggested,
    Unchanged,
    Declined,
    Retracted,
    Invited { invitation: String, expires_s: u64 },
    InvitationRetracted,
    FilesComplete { new_files: usize },
}

impl Outcome {
    /// Makes this the command's result, together with the present state of the change `id`.
    pub(super) fn report(self, pending_changes: &PendingChanges<'_>, id: Id) {
        #[derive(Serialize)]
        struct Answered {
            #[serde(flatten)]
            outcome: Outcome,
            #[serde(flatten)]
            change: Option<Listed>,
        }

        if json::is_wanted() {
            let listed =
                |entry| Listed::of(pending_changes, entry, screen::number(&pending_changes.lock, entry));
            json::set_result(Answered {
                outcome: self,
                change: pending_changes.pool().entry(id).map(listed),
            });
        }
    }
}
