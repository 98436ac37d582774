//! Makes sentences of phrases.

use crate::step::Step;

/// The text with a capital letter.
pub fn capitalized(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().into_iter().flat_map(char::to_uppercase).chain(characters).collect()
}

/// The text with a capital letter and a full stop.
pub fn sentence(text: &str) -> String {
    format!("{}.", capitalized(text.trim_end_matches('.')))
}

/// As in `a, b and c`.
pub(crate) fn listed(items: impl Iterator<Item = String>) -> String {
    match &items.collect::<Vec<_>>()[..] {
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        one_or_none => one_or_none.concat(),
    }
}

/// As in `2027-01-26 14:40 UTC`.
pub fn utc_minute(unix_seconds: u64) -> String {
    let time = cluster::utc_time(unix_seconds);
    format!("{} UTC", time.rsplit_once(':').map_or(&*time, |(minute, _)| minute))
}

/// As in `4.25 s`.
pub(crate) fn seconds(ms: i64) -> String {
    format!("{:.2} s", ms as f64 / 1_000.0)
}

/// A cause with the next step. Both are phrases: a screen adds the capital letter and the full stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Advice {
    /// What has happened.
    pub cause: String,
    /// What the operator does next.
    pub step: Step,
}

impl Advice {
    pub(crate) fn new(cause: impl Into<String>, step: impl Into<Step>) -> Advice {
        Advice { cause: cause.into(), step: step.into() }
    }

    /// Both in whole sentences.
    pub fn sentences(&self) -> String {
        format!("{} {}", sentence(&self.cause), sentence(&self.step.to_string()))
    }

    /// Both as a line of the log has them, without the last full stop.
    pub fn text(&self) -> String {
        format!("{}. {}", self.cause, capitalized(self.step.to_string().trim_end_matches('.')))
    }
}
