//! Text helpers that format phrases as sentences for the operator.

use crate::step::Step;

/// Returns `text` with its first letter capitalised.
pub fn capitalized(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().into_iter().flat_map(char::to_uppercase).chain(characters).collect()
}

/// Returns `text` with its first letter capitalised and a final full stop.
pub fn sentence(text: &str) -> String {
    format!("{}.", capitalized(text.trim_end_matches('.')))
}

/// Joins the items in the form `a, b and c`.
pub(crate) fn listed(items: impl Iterator<Item = String>) -> String {
    match &items.collect::<Vec<_>>()[..] {
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        one_or_none => one_or_none.concat(),
    }
}

/// Formats milliseconds in the form `4.25 s`.
pub(crate) fn seconds(ms: i64) -> String {
    format!("{:.2} s", ms as f64 / 1_000.0)
}

/// A problem's cause and the operator's next step. Both are phrases, which get a capital letter and a full stop when displayed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Advice {
    pub cause: String,
    pub step: Step,
}

impl Advice {
    pub(crate) fn new(cause: impl Into<String>, step: impl Into<Step>) -> Advice {
        Advice { cause: cause.into(), step: step.into() }
    }

    /// Formats what happened, followed by what the operator should do, as capitalised sentences with full stops.
    pub fn sentences(&self) -> String {
        format!("{} {}", sentence(&self.cause), sentence(&self.step.to_string()))
    }

    /// Formats the cause, followed by what the operator should do, for a log line. The final full stop is omitted.
    pub fn text(&self) -> String {
        format!("{}. {}", self.cause, capitalized(self.step.to_string().trim_end_matches('.')))
    }
}
