//! `phalanx changes`: lists the cluster changes that operators have suggested.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use cluster::{Lock, utc_time};
use qbft::PeerIndex;
use reconfiguration::{Entry, Id, Kind, State};
use serde_json::{Value, json};
use setup::joining::PendingInvitation;
use store::clock::unix_now;

use super::pending_changes::PendingChanges;
use super::screen;
use crate::arguments::Changes;
use crate::terminal;

/// Lists all changes that have been suggested for the current cluster lock, the oldest first.
pub(crate) fn list(arguments: &Changes) -> anyhow::Result<ExitCode> {
    let pending_changes = PendingChanges::open(&arguments.node)?;
    let entries = pending_changes.pool().entries();
    if arguments.json {
        let numbers = numbers(&pending_changes.lock, &entries);
        let all: Vec<Value> =
            entries.iter().map(|entry| in_json(&pending_changes, entry, numbers.get(&entry.id))).collect();
        crate::json::set_verbatim(serde_json::to_string_pretty(&all)?);
    } else {
        let none = "No suggested changes for the current cluster lock. Create one with `phalanx suggest`.";
        terminal::say(&if entries.is_empty() {
            none.to_owned()
        } else {
            diagnosis::with_nicknames(
                &screen::table(pending_changes.pool(), &entries),
                &pending_changes.operators(&arguments.running),
            )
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

fn in_json(pending_changes: &PendingChanges<'_>, entry: &Entry, number: Option<&String>) -> Value {
    let now = unix_now();
    let positions = |operators: BTreeSet<PeerIndex>| operators.iter().map(|one| one.0).collect::<Vec<_>>();
    let state = match entry.state(now) {
        State::Open => "open",
        State::Agreed => "agreed",
        State::Done => "done",
        State::Withdrawn => "withdrawn",
        State::Declined => "declined",
        State::Failed => "failed",
        State::Overtaken => "overtaken",
        State::Expired => "expired",
    };
    json!({
        "id": entry.id.hex(),
        "title": entry.content().title(),
        "state": state,
        "waits_for_me": pending_changes.pool().waits_for_me(entry, now),
        "author": entry.author.0,
        "created_s": entry.suggestion.created,
        "expires_s": entry.suggestion.expires,
        "needed": entry.needed.count,
        "approved": positions(entry.approved()),
        "declined": positions(entry.said(Kind::Decline)),
        "failed": positions(entry.said(Kind::Failure)),
        "missing": positions(entry.missing()),
        "number": number,
        "content": entry.content(),
    })
}
