//! Decides what a node has to do next to carry out the cluster changes that the operators have approved.

use eth::Epoch;

use super::SuggestionPool;
use crate::entry::{Entry, State};
use crate::message::{Id, Kind};

/// What a node has to do next to carry out a cluster change that an operator has suggested. `SuggestionPool::actions` keeps returning the
/// same action until the node reports the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Call [`SuggestionPool::release`] to send the peers this node's partial signatures over the exits or validator registrations in this
    /// cluster change. The signatures were made when the operator approved the change.
    Release(Id),
    /// Combine the partial signatures that the operators have sent, and apply the suggested change, such as a fee change or an exit. Then
    /// call [`SuggestionPool::finish`].
    Combine(Id),
    /// Begin the key ceremony that carries out this cluster change, and pass the change's ID to [`SuggestionPool::set_ceremony`].
    ///
    /// If the ceremony succeeds, call [`SuggestionPool::report_change`]. If the ceremony fails, call [`SuggestionPool::fail`].
    Begin(Id),
    /// Abort the key ceremony for this cluster change, unless this node has already signed the cluster lock that the ceremony produces.
    CallOff(Id),
    /// Leave the cluster after this epoch, because the change has removed this operator.
    Leave(Epoch),
}

impl SuggestionPool {
    /// Returns what this node has to do now to carry out the suggested cluster changes: begin or abort a ceremony, send or combine partial
    /// signatures, or leave the cluster.
    pub fn actions(&self, now: u64) -> Vec<Action> {
        let mut actions = Vec::new();
        // Begin no ceremony while one is running, or after the lock has been replaced.
        let mut may_begin_ceremony = self.ceremony.is_none() && !self.has_new_lock(now);
        for entry in self.entries() {
            let id = entry.id;
            if entry.content().changes_lock() {
                let is_agreed_or_done = matches!(entry.state(now), State::Agreed | State::Done);
                if self.ceremony == Some(id) && !is_agreed_or_done {
                    actions.push(Action::CallOff(id));
                } else if may_begin_ceremony && self.may_act(entry, now) {
                    may_begin_ceremony = false;
                    actions.push(Action::Begin(id));
                }
            } else {
                if self.should_release(entry, now) {
                    actions.push(Action::Release(id));
                }
                if should_combine(entry, now) {
                    actions.push(Action::Combine(id));
                }
            }
            if let Some(last_epoch) = entry.last_epoch()
                && entry.content().removes(self.me)
            {
                actions.push(Action::Leave(last_epoch));
            }
        }
        actions
    }

    /// Whether this node should now send its peers its partial signatures for the cluster change in `entry`. Call this only for a change
    /// that needs no key ceremony, such as a fee change or an exit.
    ///
    /// True if the change has enough approvals, this node's operator approved it on this machine, and the signatures have not been sent
    /// yet.
    ///
    /// The exception is an `entry` in which this node's own operator requests pre-signed exit files. Peers close such a request as soon as
    /// they get the requester's signatures. So the node holds its signatures back, and the CLI command sends them after writing the files.
    fn should_release(&self, entry: &Entry, now: u64) -> bool {
        // A suggestion with a recipient requests signed exits as files. If our own operator made such a suggestion, the node must not send
        // the signatures. The operator's CLI command sends them, after it has written the files.
        let makes_exit_files = entry.content().recipient().is_some();
        if makes_exit_files && entry.author == self.me {
            return false;
        }
        let has_released = entry.has(Kind::Signatures, self.me);
        self.may_act(entry, now) && !has_released
    }
}

/// Whether the node should now combine the operators' partial signatures for the cluster change in `entry`. Only changes without a key
/// ceremony have such signatures, for example a fee change or an exit.
///
/// True once enough operators have sent their signatures, unless the change is done or expired. There are two special cases:
///
/// - A change that a newer one has superseded is not combined, unless it is an exit. A node that was offline may see the validators
///   exiting, and mark the exit as superseded, before it receives the signatures that caused the exit.
/// - A request for pre-signed exit files is never combined. Those signatures are encrypted to the requesting operator, so the node cannot
///   read them.
pub(super) fn should_combine(entry: &Entry, now: u64) -> bool {
    // The signatures for exit files are encrypted, so no node can combine them.
    let makes_exit_files = entry.content().recipient().is_some();
    // A returning node may see the validators leave before it gets the signatures that have made them leave.
    let is_overtaken = entry.is_overtaken && !entry.content().publishes_exits();
    if makes_exit_files || is_overtaken || entry.state(now) == State::Done {
        return false;
    }
    // An operator cannot take back signatures after sending them. So combine the signatures once they reach the threshold, even if an
    // operator has declined in the meantime.
    let has_threshold = entry.signatures().count() >= entry.needed.count;
    has_threshold && now < entry.suggestion.expires
}
