//! Stores `past-changes.json`: what became of each suggested change. The signed messages about a change are deleted soon after it expires,
//! and when the cluster lock changes. This file only informs the operator, and nothing is decided by it.

use std::collections::BTreeSet;

use cluster::shown_address;
use cluster::words::count;
use eth::Root;
use qbft::PeerIndex;
use reconfiguration::{Content, Entry, Kind, State};
use serde::{Deserialize, Serialize};

use crate::{DataDirectory, Error, attempts, names};

/// The maximum number of changes in the file, apart from those whose messages the node still has.
const MOST_CHANGES: usize = 200;

/// The maximum number of lines in [`ChangeRecord::values`].
const MOST_VALUES: usize = 5;

/// A suggested change and how far it has got. Operators are given by their position in the lock with the hash `lock_hash`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeRecord {
    pub id: String,
    pub lock_hash: Root,
    pub title: String,
    /// From [`first_values`].
    pub values: Vec<String>,
    /// Stored as `Done` once a new lock exists. [`ChangeRecord::seen_with`] tells whether the node has switched to it.
    pub state: ChangeState,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub changes_lock: bool,
    /// The first epoch of the new lock, once the ceremony has fixed it. Added validators have none, because the nodes switch in turn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub switch_epoch: Option<u64>,
    pub author: u8,
    pub created_s: u64,
    pub expires_s: u64,
    pub needed: usize,
    pub approved: Vec<u8>,
    pub declined: Vec<u8>,
    pub failed: Vec<u8>,
    pub missing: Vec<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeState {
    Open,
    Agreed,
    Done,
    Withdrawn,
    Declined,
    Failed,
    Expired,
    Overtaken,
}

impl ChangeState {
    pub fn text(self) -> &'static str {
        match self {
            ChangeState::Open => "open",
            ChangeState::Agreed => "agreed",
            ChangeState::Done => "done",
            ChangeState::Withdrawn => "withdrawn",
            ChangeState::Declined => "declined",
            ChangeState::Failed => "failed",
            ChangeState::Expired => "expired",
            ChangeState::Overtaken => "superseded",
        }
    }
}

impl ChangeRecord {
    /// Describes a suggestion for the lock with this hash, as of `now` in Unix seconds.
    pub fn of(entry: &Entry, lock_hash: Root, now: u64) -> ChangeRecord {
        let positions =
            |operators: BTreeSet<PeerIndex>| operators.iter().map(|operator| operator.0).collect();
        ChangeRecord {
            id: entry.id.hex(),
            lock_hash,
            title: entry.content().title(&cluster::Roster::default()),
            values: first_values(entry.content()),
            state: match entry.state(now) {
                State::Open => ChangeState::Open,
                State::Agreed => ChangeState::Agreed,
                State::Done => ChangeState::Done,
                State::Withdrawn => ChangeState::Withdrawn,
                State::Declined => ChangeState::Declined,
                State::Failed => ChangeState::Failed,
                State::Expired => ChangeState::Expired,
                State::Overtaken => ChangeState::Overtaken,
            },
            changes_lock: entry.content().changes_lock(),
            switch_epoch: entry.last_epoch().map(|last| last.0.saturating_add(1)),
            author: entry.author.0,
            created_s: entry.suggestion.created,
            expires_s: entry.suggestion.expires,
            needed: entry.needed.count,
            approved: positions(entry.approved()),
            declined: positions(entry.said(Kind::Decline)),
            failed: positions(entry.said(Kind::Failure)),
            missing: positions(entry.missing()),
        }
    }

    /// Returns the change as a node with this lock shows it: a new lock is not done until the node has switched to it.
    #[must_use]
    pub fn seen_with(self, lock_hash: Root) -> ChangeRecord {
        let is_ahead = self.state == ChangeState::Done && self.changes_lock && self.lock_hash == lock_hash;
        if is_ahead { ChangeRecord { state: ChangeState::Agreed, ..self } } else { self }
    }
}

/// Returns a line for each detail that a change's title omits: fee recipients, gas limits, withdrawal addresses or builder names.
pub fn values(content: &Content) -> Vec<String> {
    match content {
        Content::Fees { groups, .. } => Vec::from_iter(groups.iter().map(|group| {
            let (validators, address) =
                (count(group.validators.len(), "validator"), shown_address(group.fee_recipient));
            format!("{validators}: fee recipient {address}, gas limit {}", group.gas_limit)
        })),
        Content::Validators(groups) => Vec::from_iter(groups.iter().map(|group| {
            let (validators, withdrawal) =
                (count(u64::from(group.count), "validator"), shown_address(group.withdrawal));
            format!(
                "{validators}: withdrawal address {withdrawal}, fee recipient {}",
                shown_address(group.fee_recipient)
            )
        })),
        Content::Builders(list) => {
            list.builders.iter().map(|builder| format!("builder {}", builder.name())).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns a few lines by which an operator recognises a finished change.
pub fn first_values(content: &Content) -> Vec<String> {
    let mut lines = match content {
        Content::Exit { validators, .. } | Content::ExitFiles { validators, .. } => {
            validators.iter().map(|exiting| format!("validator {}", exiting.index)).collect()
        }
        _ => values(content),
    };
    let more = lines.len().saturating_sub(MOST_VALUES);

    lines.truncate(MOST_VALUES);
    lines.extend((more > 0).then(|| format!("and {more} more")));
    lines
}

/// Returns the stored changes other than those in `present`, oldest first. `lock_hash` is that of the lock in use.
///
/// # Errors
/// The file exists, but cannot be read or is not a JSON list.
pub fn read(
    data: &DataDirectory,
    present: &[ChangeRecord],
    lock_hash: Root,
) -> Result<Vec<ChangeRecord>, Error> {
    let present: BTreeSet<&str> = present.iter().map(|record| record.id.as_str()).collect();
    let mut past: Vec<ChangeRecord> = attempts::read_list(data, names::PAST_CHANGES, "list of past changes")?;
    past.retain(|record| !present.contains(record.id.as_str()));

    // The node has deleted these before it saw them end.
    for record in
        past.iter_mut().filter(|record| matches!(record.state, ChangeState::Open | ChangeState::Agreed))
    {
        record.state =
            if record.lock_hash == lock_hash { ChangeState::Expired } else { ChangeState::Overtaken };
    }
    Ok(past.split_off(past.len().saturating_sub(MOST_CHANGES)))
}

/// Stores the changes in `present`, which the node has now, after the earlier ones. Replaces a damaged file.
///
/// # Errors
/// The file cannot be written.
pub fn update(data: &DataDirectory, present: &[ChangeRecord], lock_hash: Root) -> Result<(), Error> {
    let past = match read(data, present, lock_hash) {
        Err(Error::Invalid { .. }) => Vec::new(),
        read => read?,
    };
    attempts::write_list(data, names::PAST_CHANGES, &[past.as_slice(), present].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = r#"{"id":"ab","lock_hash":"0x0000000000000000000000000000000000000000000000000000000000000000","title":"exit 1 validator","values":[],"state":"open","author":1,"created_s":5,"expires_s":9,"needed":3,"approved":[1],"declined":[2],"failed":[],"missing":[0,3]}"#;

    fn record(id: &str, state: ChangeState) -> ChangeRecord {
        ChangeRecord { id: id.to_owned(), state, ..serde_json::from_str(STORED).expect("the format") }
    }

    #[test]
    fn a_new_lock_is_done_only_after_the_switch() {
        let made =
            ChangeRecord { changes_lock: true, switch_epoch: Some(7), ..record("ab", ChangeState::Done) };
        let states = [Root::ZERO, Root([1; 32])].map(|lock_hash| made.clone().seen_with(lock_hash).state);
        assert_eq!(states, [ChangeState::Agreed, ChangeState::Done]);
        assert_eq!(record("ab", ChangeState::Done).seen_with(Root::ZERO).state, ChangeState::Done);

        let json = serde_json::to_string(&made).expect("JSON");
        assert!(json.contains(r#""state":"done","changes_lock":true,"switch_epoch":7,"#), "{json}");
    }

    #[test]
    fn a_change_keeps_its_format_and_its_last_state_after_the_node_has_deleted_it() {
        let place = tempfile::tempdir().expect("a directory");
        let (data, file) = (DataDirectory::at(place.path()), place.path().join("past-changes.json"));
        let states = |lock_hash| {
            Vec::from_iter(read(&data, &[], lock_hash).expect("read").iter().map(|it| it.state.text()))
        };

        std::fs::write(&file, "[{").expect("written");
        update(&data, &[record("ab", ChangeState::Open)], Root::ZERO).expect("the damaged file is replaced");
        assert_eq!(std::fs::read_to_string(&file).expect("read"), format!("[{STORED}]"));
        assert_eq!([states(Root::ZERO), states(Root([1; 32]))], [["expired"], ["superseded"]]);

        update(&data, &[record("ab", ChangeState::Done)], Root::ZERO).expect("written");
        update(&data, &[record("cd", ChangeState::Declined)], Root::ZERO).expect("written");
        assert_eq!(states(Root([1; 32])), ["done", "declined"]);

        let many = Vec::from_iter((0..MOST_CHANGES).map(|id| record(&id.to_string(), ChangeState::Failed)));
        update(&data, &many, Root::ZERO).expect("written");
        assert_eq!(states(Root::ZERO), ["failed"; MOST_CHANGES]);
    }
}
