//! Summarises a suggested change for an operator who approves it in several clusters at once.

use super::CheckedSuggestion;

/// The summary of one suggested cluster change. `phalanx fleet` shows it when the operator approves changes in several clusters at once.
pub(in crate::command) struct Summary {
    /// A short description of the type of cluster change, such as "exit validators" or "replace an operator".
    pub(in crate::command) kind: &'static str,
    pub(in crate::command) consequences: Vec<Consequence>,
}

/// One effect of a suggested cluster change, such as a new fee recipient, as shown to the operator who approves it.
pub(in crate::command) struct Consequence {
    pub(in crate::command) meaning: String,
    /// The number of affected validators, if the effect applies to only some of them.
    pub(in crate::command) validators: Option<usize>,
}

impl Consequence {
    fn of_cluster(meaning: String) -> Consequence {
        Consequence { meaning, validators: None }
    }

    fn of_validators((meaning, validators): (String, usize)) -> Consequence {
        Consequence { meaning, validators: Some(validators) }
    }
}

impl CheckedSuggestion<'_> {
    pub(in crate::command) fn summary(&self) -> Summary {
        let (roster, review) = (self.node.roster(), &self.review);

        let mut consequences = Vec::new();
        if self.new.is_none() {
            let author = roster.person(self.entry.author.0.into());
            consequences.push(Consequence::of_cluster(format!("suggested by {author}")));
        }
        consequences.extend(review.in_fleet.counts.clone().into_iter().map(Consequence::of_validators));

        let lines = review.in_fleet.lines.iter().chain(&review.notes).cloned();
        let warnings =
            self.warnings().into_iter().map(|warning| format!("warning: {}", roster.by_person(&warning)));
        consequences.extend(lines.chain(warnings).map(Consequence::of_cluster));
        Summary { kind: self.entry.content().action(), consequences }
    }
}
