//! `phalanx changes`: lists the cluster changes that operators have suggested.

use std::collections::BTreeMap;
use std::process::ExitCode;

use cluster::{Lock, OperatorName, utc_time};
use reconfiguration::{Entry, Id};
use setup::joining::PendingInvitation;
use store::clock::unix_now;
use store::past_changes::{self, ChangeRecord};

use super::outcome::Listed;
use super::pending_changes::PendingChanges;
use super::screen;
use crate::arguments::Changes;
use crate::terminal;

/// The maximum number of deleted suggestions in the text. JSON has all of them.
const SHOWN_PAST: usize = 10;

/// Lists the changes that have been suggested, the oldest first.
pub(crate) fn list(arguments: &Changes) -> anyhow::Result<ExitCode> {
    let pending_changes = PendingChanges::open(&arguments.node)?;
    let entries = pending_changes.pool().entries();
    let lock_hash = pending_changes.lock.lock_hash;

    let present = Vec::from_iter(entries.iter().map(|entry| ChangeRecord::of(entry, lock_hash, unix_now())));
    let past = past_changes::read(&arguments.node.data(), &present, lock_hash).unwrap_or_else(|error| {
        terminal::warning(&error.to_string());
        Vec::new()
    });

    if arguments.json {
        let mut numbers = numbers(&pending_changes.lock, &entries);
        let listed =
            entries.iter().map(|entry| Listed::of(&pending_changes, entry, numbers.remove(&entry.id)));
        let all: Vec<Listed> =
            past.into_iter().map(|record| Listed::past(record.seen_with(lock_hash))).chain(listed).collect();
        crate::json::set_verbatim(serde_json::to_string_pretty(&all)?);
    } else {
        for record in &past[past.len().saturating_sub(SHOWN_PAST)..] {
            terminal::say(&past_text(record))?;
        }

        let none = "No suggested changes for the current cluster lock. Create one with `phalanx suggest`.";
        terminal::say(&if entries.is_empty() {
            none.to_owned()
        } else {
            screen::table(pending_changes.pool(), &entries, pending_changes.roster(&arguments.running))
        })?;
        if let Some(pending) = PendingInvitation::unused(&pending_changes.stored) {
            let until = utc_time(pending.expires.into());
            terminal::say(&format!(
                "An unused invitation is valid until {until}. To cancel it, run `phalanx retract invitation`."
            ))?;
        }
    }
    pending_changes.warn_unless_running();
    Ok(ExitCode::SUCCESS)
}

/// The node has written the record, and nothing in it is signed.
fn past_text(ChangeRecord { id, title, author, state, created_s, .. }: &ChangeRecord) -> String {
    let head = terminal::one_line(&format!("{id:.8}  {title}, by {}", OperatorName::at(*author)));
    format!("{head}\n  {}; suggested at {}", state.text(), utc_time(*created_s))
}

/// Computes the verification codes for the suggested cluster changes that are still pending and add an operator. Operators compare such a
/// code to confirm who is joining. `entries` must be sorted oldest first.
///
/// Only the newest such suggestion from each author gets a code, since `phalanx suggest` invites one operator at a time. Computing a code
/// takes a third of a second, so a peer could otherwise slow this command down with dozens of suggestions.
fn numbers(lock: &Lock, entries: &[&Entry]) -> BTreeMap<Id, String> {
    let mut newest = BTreeMap::new();
    for entry in entries {
        if screen::is_open(entry) && !entry.content().newcomers(lock).is_empty() {
            newest.insert(entry.author, entry);
        }
    }
    newest.values().filter_map(|entry| Some((entry.id, screen::number(lock, entry)?))).collect()
}
