//! The JSON of the commands that list, suggest and answer changes.

use std::sync::{Mutex, PoisonError};

use custody::pq_keys::CeremonyDirectory;
use reconfiguration::{Content, Entry, Id};
use serde::Serialize;
use store::clock::unix_now;
use store::past_changes::{self, ChangeRecord};

use super::pending_changes::PendingChanges;
use super::screen;
use crate::json;

#[derive(Serialize)]
pub(super) struct Listed {
    #[serde(flatten)]
    pub(super) record: ChangeRecord,
    waits_for_me: bool,
    /// The verification code, if an operator is joining.
    number: Option<String>,
    /// `None` once the node has deleted the suggestion.
    content: Option<Content>,
    /// The progress of the post-quantum keys that the change makes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pq_keys: Option<threshold_xmss::Progress>,
}

impl Listed {
    pub(super) fn of(pending_changes: &PendingChanges<'_>, entry: &Entry, number: Option<String>) -> Listed {
        let (now, lock_hash) = (unix_now(), pending_changes.lock.lock_hash);
        Listed {
            record: ChangeRecord::of(entry, lock_hash, now).seen_with(lock_hash),
            waits_for_me: pending_changes.pool().waits_for_me(entry, now),
            number,
            content: Some(entry.content().clone()),
            pq_keys: CeremonyDirectory::of(
                &pending_changes.node.data().path(store::names::PQ_KEYS),
                entry.id.0,
            )
            .progress(),
        }
    }

    /// Looks among the present and the past changes for one whose ID begins with these digits. Leaves out its verification code.
    pub(super) fn find(pending_changes: &PendingChanges<'_>, digits: &str) -> Option<Listed> {
        let entries = pending_changes.pool().entries();
        if let Some(entry) = entries.into_iter().find(|entry| entry.id.hex().starts_with(digits)) {
            return Some(Listed::of(pending_changes, entry, None));
        }

        let lock_hash = pending_changes.lock.lock_hash;
        let past = past_changes::read(&pending_changes.node.data(), &[], lock_hash).ok()?;
        let record = past.into_iter().rfind(|record| record.id.starts_with(digits))?;
        Some(Listed::past(record.seen_with(lock_hash)))
    }

    pub(super) fn past(record: ChangeRecord) -> Listed {
        Listed { record, waits_for_me: false, number: None, content: None, pq_keys: None }
    }
}

#[derive(Clone, Serialize)]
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

/// What the command has reported so far.
static REPORTED: Mutex<Outcome> = Mutex::new(Outcome::Unchanged);

#[derive(Serialize)]
struct Answered {
    #[serde(flatten)]
    outcome: Outcome,
    #[serde(flatten)]
    change: Option<Listed>,
}

impl Outcome {
    /// Makes this the command's result, together with the present state of the change `id`.
    pub(super) fn report(self, pending_changes: &PendingChanges<'_>, id: Id) {
        if json::is_wanted() {
            let listed =
                |entry| Listed::of(pending_changes, entry, screen::number(&pending_changes.lock, entry));
            self.report_with(pending_changes.pool().entry(id).map(listed));
        }
    }

    pub(super) fn report_with(self, change: Option<Listed>) {
        *REPORTED.lock().unwrap_or_else(PoisonError::into_inner) = self.clone();
        json::set_result(Answered { outcome: self, change });
    }
}

/// Replaces the change in the command's result, and keeps the outcome.
pub(super) fn update(change: Listed) {
    let outcome = REPORTED.lock().unwrap_or_else(PoisonError::into_inner).clone();
    outcome.report_with(Some(change));
}
