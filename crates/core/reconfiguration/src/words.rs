//! Human-readable descriptions of suggested cluster changes, shared by the log, the dashboard and the commands.

use cluster::Roster;
use cluster::words::count;

use crate::content::Content;
use crate::entry::{Entry, State};

impl Content {
    /// Returns what the change does, without counts or names, such as "exit validators".
    pub fn action(&self) -> &'static str {
        match self {
            Content::Fees { .. } => "change the fee recipient or gas limit",
            Content::Exit { .. } => "exit validators",
            Content::ExitFiles { .. } => "create exit files for the author",
            Content::Builders(_) => "set the builder list",
            Content::Validators(_) => "add validators",
            Content::ImportValidators(_) => "import existing validators",
            Content::RemoveValidators(_) => "remove validators",
            Content::PqKeys(_) => "make post-quantum keys",
            Content::NewShares => "reshare the keys",
            Content::ReplaceOperator { .. } => "replace an operator",
            Content::AddOperators(_) => "add operators",
            Content::RemoveOperators { .. } => "remove operators",
        }
    }

    /// Returns a short description of this cluster change for operators, such as "exit 2 validators".
    pub fn title(&self, roster: &Roster) -> String {
        let validators = count(self.validator_positions().len(), "validator");
        match self {
            Content::Fees { .. } => format!("change the fee recipient or gas limit of {validators}"),
            Content::Exit { .. } => format!("exit {validators}"),
            Content::ExitFiles { .. } => format!("give its author exit files for {validators}"),
            Content::Builders(list) if list.builders.is_empty() => "stop requesting builder bids".to_owned(),
            Content::Builders(list) => format!("request bids from {}", count(list.builders.len(), "builder")),
            Content::Validators(groups) => {
                let added: u64 = groups.iter().map(|group| u64::from(group.count)).sum();
                format!("add {}", count(added, "validator"))
            }
            Content::ImportValidators(import) => {
                format!("import {}", count(import.validators.len(), "existing validator"))
            }
            Content::RemoveValidators(positions) => format!("remove {}", count(positions.len(), "validator")),
            Content::PqKeys(plan) => {
                format!("make post-quantum keys for {}", count(plan.validators.len(), "validator"))
            }
            Content::NewShares => "reshare the validator keys".to_owned(),
            Content::ReplaceOperator { leaving, .. } => format!("replace {}", roster.name(*leaving)),
            Content::AddOperators(joining) => format!("add {}", count(joining.len(), "operator")),
            Content::RemoveOperators { leaving, .. } => {
                let names: Vec<String> =
                    leaving.iter().map(|position| roster.name(*position).to_string()).collect();
                format!("remove {}", names.join(" and "))
            }
        }
    }
}

impl Entry {
    /// Describes the state of this suggested cluster change at `now`. The text is worded to appear after the change's title.
    pub fn state_text(&self, now: u64) -> String {
        match self.state(now) {
            State::Open => {
                format!("approved by {} of {} required", self.approved().len(), self.needed.count)
            }
            State::Agreed if self.content().recipient().is_some() => {
                "approved, waiting for its author to collect the files".to_owned()
            }
            State::Agreed if matches!(self.content(), Content::PqKeys(_)) => {
                "approved, in progress: see `phalanx pq-keys`".to_owned()
            }
            State::Agreed => "approved, in progress".to_owned(),
            State::Done => "completed".to_owned(),
            State::Withdrawn => "withdrawn by its author".to_owned(),
            State::Declined => "declined".to_owned(),
            // A ceremony that fails may leave a last epoch in the ledgers.
            State::Failed if self.content().changes_lock() => "failed".to_owned(),
            State::Failed => "failed, nothing was changed".to_owned(),
            State::Overtaken => {
                "superseded by another change; suggest it again if you still want it".to_owned()
            }
            State::Expired => "expired".to_owned(),
        }
    }
}
