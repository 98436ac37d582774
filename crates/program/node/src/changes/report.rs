//! Reports suggested cluster changes to the operator. The log records events as they happen, and the status always shows the current state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::OperatorName;
use diagnosis::risk::{Risk, StoredFile};
use diagnosis::status::{Change, ChangeKind, ChangeStage};
use qbft::PeerIndex;
use reconfiguration::{Content, Entry, Id, Kind, State, SuggestionPool};
use store::clock::unix_now;
use store::past_changes::{self, ChangeRecord, ChangeState};

use super::context::Context;
use super::details::Details;

/// How many suggested cluster changes the status keeps showing after they have ended. It shows the latest ones.
const CLOSED: usize = 10;

pub(super) struct Report {
    context: Arc<Context>,
    /// The last logged state of each suggested cluster change, or `None` before the first call of `show`.
    logged: Option<BTreeMap<Id, String>>,
    problem: Option<String>,
    details: Details,
    /// The changes as they were last written to the list of past changes.
    recorded: Option<Vec<ChangeRecord>>,
    /// The changes whose messages the node has deleted, oldest first.
    past: Vec<Change>,
}

impl Report {
    pub(super) fn new(context: Arc<Context>) -> Report {
        Report {
            context,
            logged: None,
            problem: None,
            details: Details::default(),
            recorded: None,
            past: Vec::new(),
        }
    }

    /// Logs an error that keeps the node from processing the cluster changes that operators have suggested, such as an exit or a new fee
    /// recipient. Logs nothing if the previous error was the same.
    pub(super) fn log_failure(&mut self, error: &str) {
        self.context.status.note_risk(Risk::Unstored(StoredFile::Suggestions), true);
        let previous = self.problem.replace(error.to_owned());
        if previous.as_deref() != Some(error) {
            tracing::warn!(topic = "change", error, "Failed to process suggested changes, retrying");
        }
    }

    /// Copies the suggested cluster changes in `pool` into the node's status, and logs each one whose state has changed. `progress` is the
    /// node's current step in changing its cluster lock.
    pub(super) fn show(&mut self, pool: &SuggestionPool, progress: Option<String>) {
        let now = unix_now();
        self.record(pool, now);

        let mut views = self.past.clone();
        let mut states = BTreeMap::new();
        for entry in pool.entries() {
            let mut view = self.view(pool, entry, progress.as_deref(), now);
            view.details = match view.is_closed {
                true => past_changes::first_values(entry.content()),
                false => self.details.of(&self.context, pool, entry, now),
            };
            let state = entry.state_text(now);
            let should_log = match &self.logged {
                // On the first call, do not log suggestions that are already closed.
                None => !view.is_closed,
                Some(previous_states) => previous_states.get(&entry.id) != Some(&state),
            };
            if should_log {
                log(&view, entry.state(now), &state);
            }
            // The status also tracks which exits this operator has approved.
            if entry.approved().contains(&pool.me()) {
                let exits = entry.content().exits(pool.lock());
                let exiting_validators = exits.into_iter().map(|(key, _)| key);
                self.context.status.update(|state| state.exits.note_own(exiting_validators));
            }
            states.insert(entry.id, state);
            views.push(view);
        }
        self.details.retain(|id| states.contains_key(id));
        self.logged = Some(states);
        drop_oldest_closed(&mut views);
        self.context.status.update(|state| state.changes = views);
        self.context.status.note_risk(Risk::Unstored(StoredFile::Suggestions), false);
    }

    fn record(&mut self, pool: &SuggestionPool, now: u64) {
        let lock_hash = pool.lock().lock_hash;
        let present =
            Vec::from_iter(pool.entries().into_iter().map(|entry| ChangeRecord::of(entry, lock_hash, now)));
        if self.recorded.as_ref() == Some(&present) {
            return;
        }

        let data = &self.context.config.data;
        let past = past_changes::read(data, &present, lock_hash).unwrap_or_default();
        self.past = past[past.len().saturating_sub(CLOSED)..].iter().map(past_view).collect();

        let saved = if present.is_empty() { Ok(()) } else { past_changes::update(data, &present, lock_hash) };
        match saved {
            Ok(()) => self.recorded = Some(present),
            Err(error) => {
                tracing::debug!(topic = "change", %error, "Failed to save the list of past changes")
            }
        }
    }

    fn view(&self, pool: &SuggestionPool, entry: &Entry, progress: Option<&str>, now: u64) -> Change {
        let name = |operator| self.context.host.operator(operator);
        let names = |operators: BTreeSet<PeerIndex>| operators.into_iter().map(name).collect();
        let state = entry.state(now);
        // `progress` is shown only for a lock change that is under way. That includes the state `Done`, because this node may not have
        // switched to the new lock yet.
        let is_under_way = entry.content().changes_lock() && matches!(state, State::Agreed | State::Done);
        let progress = if is_under_way { progress } else { None };
        Change {
            id: entry.id.to_string(),
            kind: match entry.content() {
                Content::Builders(_) => ChangeKind::Builders,
                Content::ReplaceOperator { .. } => ChangeKind::ReplaceOperator,
                _ => ChangeKind::Other,
            },
            title: entry.content().title(&self.context.host.roster()),
            action: match entry.content() {
                Content::ReplaceOperator { .. } | Content::RemoveOperators { .. } => String::new(),
                content => content.action().to_owned(),
            },
            hash: entry.id.hex(),
            details: Vec::new(),
            author: name(entry.author),
            state: progress.map_or_else(|| entry.state_text(now), |progress| format!("approved; {progress}")),
            stage: match state {
                State::Open => ChangeStage::Approvals,
                State::Agreed if entry.content().recipient().is_some() => ChangeStage::Collection,
                _ => ChangeStage::Other,
            },
            restarts_nodes: is_under_way,
            switch_epoch: entry.last_epoch().map(|last| last.0.saturating_add(1)),
            is_closed: progress.is_none() && !matches!(state, State::Open | State::Agreed),
            waits_for_me: pool.waits_for_me(entry, now),
            approved: names(entry.approved()),
            // The author retracts a suggestion by declining it.
            declined: names(&entry.said(Kind::Decline) - &BTreeSet::from([entry.author])),
            missing: names(entry.missing()),
            created_s: entry.suggestion.created,
            expires_s: entry.suggestion.expires,
        }
    }
}

/// The operators' numbers may have changed since, so the author has no name.
fn past_view(record: &ChangeRecord) -> Change {
    Change {
        id: format!("{:.8}", record.id),
        hash: record.id.clone(),
        title: record.title.clone(),
        details: record.values.clone(),
        author: OperatorName::at(record.author).to_string(),
        state: match record.state {
            ChangeState::Done => "completed".to_owned(),
            state => state.text().to_owned(),
        },
        stage: ChangeStage::Other,
        switch_epoch: record.switch_epoch,
        is_closed: true,
        created_s: record.created_s,
        expires_s: record.expires_s,
        ..Change::default()
    }
}

/// Limits the ended cluster changes in `views` to the latest `CLOSED`, and keeps all that are still open. `views` is the status display's
/// list of suggested changes, sorted from old to new.
fn drop_oldest_closed(views: &mut Vec<Change>) {
    let mut surplus = views.iter().filter(|view| view.is_closed).count().saturating_sub(CLOSED);
    views.retain(|view| {
        if view.is_closed && surplus > 0 {
            surplus -= 1;
            return false;
        }
        true
    });
}

/// Logs a suggested change to the cluster. `state_text` describes the change's progress, and comes from `Entry::state_text`.
fn log(view: &Change, state: State, state_text: &str) {
    let Change { id, title, author, .. } = view;
    // An agreed suggestion still takes this operator's approval. Only a ceremony needs that, at a node that was restored since.
    let is_needed = state == State::Open || view.restarts_nodes;
    if view.waits_for_me && is_needed {
        tracing::warn!(
            topic = "change",
            id,
            author,
            state = state_text,
            help = format!("review it with `phalanx approve {id}`"),
            "Suggestion to {title} needs your approval"
        );
    } else if view.restarts_nodes && state == State::Done {
        tracing::info!(
            topic = "change",
            id,
            author,
            help = "see `phalanx status`",
            "Suggestion to {title}: waiting for key rotation"
        );
    } else {
        tracing::info!(topic = "change", id, author, "Suggestion to {title}: {state_text}");
    }
}
