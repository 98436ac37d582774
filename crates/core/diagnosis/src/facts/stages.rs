//! Counts the validators in each lifecycle [`Stage`].

use std::collections::BTreeMap;

use cluster::words::count;

use super::Facts;
use crate::validator_status::{NextStage, Stage, ValidatorSummary};

/// The number of validators in each lifecycle stage, such as awaiting deposit, active or exited. For each stage, also holds the earliest
/// upcoming move of a validator to its next stage.
#[derive(Clone, Debug, Default)]
pub struct Stages(BTreeMap<Stage, (usize, Option<NextStage>)>);

impl Stages {
    pub(crate) fn of(validators: &[ValidatorSummary]) -> Stages {
        validators.iter().map(|validator| (validator.stage, validator.next)).collect()
    }

    /// Whether the validators' lifecycle stages, such as active or exited, have been fetched from a beacon node yet.
    pub(crate) fn are_known(&self) -> bool {
        !self.0.is_empty()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn has<const N: usize>(&self, wanted: [Stage; N]) -> bool {
        wanted.iter().any(|stage| self.0.contains_key(stage))
    }

    /// Whether the stages are known, and no validator is in any other than these.
    pub(crate) fn are_all(&self, wanted: &[Stage]) -> bool {
        self.are_known() && self.0.keys().all(|stage| wanted.contains(stage))
    }

    /// Returns one line of text per validator lifecycle stage, with the number of validators in it. Active validators come first. `now` is
    /// in Unix seconds.
    pub(crate) fn lines(&self, now: u64) -> Vec<String> {
        let line = |(stage, (number, next)): (&Stage, &(usize, Option<NextStage>))| {
            let first = if *number == 1 { "" } else { "first " };
            let next = next.map(|next| format!(" ({first}{})", next.text(now)));
            format!("{} {}{}", count(*number, "validator"), stage.label(), next.unwrap_or_default())
        };
        let mut stages = Vec::from_iter(&self.0);
        stages.sort_by_key(|(stage, _)| **stage != Stage::Active);
        stages.into_iter().map(line).collect()
    }
}

impl FromIterator<(Stage, Option<NextStage>)> for Stages {
    fn from_iter<T: IntoIterator<Item = (Stage, Option<NextStage>)>>(validators: T) -> Stages {
        let mut stages = Stages::default();
        for (stage, next) in validators {
            let (number, first) = stages.0.entry(stage).or_default();
            *number += 1;
            *first = first.iter().copied().chain(next).min_by_key(|next| next.time.unwrap_or(u64::MAX));
        }
        stages
    }
}

impl Facts {
    /// Whether no validator is known to have duties now, so that nothing can be missed.
    pub(crate) fn has_no_duties(&self) -> bool {
        self.active == 0 && self.stages.are_known() && !self.is_in_sync_committee
    }

    pub(crate) fn have_duties_ended(&self) -> bool {
        self.have_proposals_ended() && !self.is_in_sync_committee
    }

    /// An exited validator proposes no block, but stays in its sync committee.
    pub(crate) fn have_proposals_ended(&self) -> bool {
        self.active == 0 && self.stages.has([Stage::Exited, Stage::Withdrawn])
    }
}
