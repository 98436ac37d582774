//! What the operator is told about the end of the node's key shares. `change::summary::SharesState` has the states.

/// The state of the key shares in words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharesNotice {
    /// What has happened, with the deadline. It begins with a small letter and has no full stop.
    pub cause: String,
    /// What to do, in whole sentences.
    pub remedy: String,
    /// How much the notice matters while the shares still sign.
    pub urgency: Urgency,
}

/// How much a [`SharesNotice`] matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// The node gets on by itself.
    None,
    /// The operator has probably planned the stop, and has to be ready for it.
    Reminder,
    /// The node stops unless the operator acts.
    Alarm,
}

impl SharesNotice {
    /// Cause and remedy, without the last full stop.
    pub fn text(&self) -> String {
        format!("{}. {}", self.cause, self.remedy.trim_end_matches('.'))
    }
}
