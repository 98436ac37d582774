//! The handover from old key shares to new shares (docs/decisions/0013). This module has a ceremony's commands for the old shares' ledger,
//! and the signing history with which the new shares begin.
//!
//! Every command may be repeated, because a caller that got no reply cannot know whether the command took effect.

use cluster::GroupKey;
use eth::Epoch;
use serde::{Deserialize, Serialize};
use slashing::{Handover, Interchange, Ledger, Store};

use crate::epoch_clock::EpochClock;

/// What a ceremony asks of the ledger of the old key shares. The names are those on the control socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// Confirm that no handover is promised.
    Unchanged,
    /// Report the latest epoch in which the old shares may have signed.
    SignedUpTo,
    /// Promise to sign nothing after this epoch.
    Promise(Epoch),
    /// Withdraw the promise.
    Release,
}

/// The ledger's reply. The names are those on the control socket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    /// The old shares may have signed up to this epoch.
    SignedUpTo(Epoch),
    /// The command has succeeded, and any change is on disk.
    Done,
    /// The ledger cannot make the promise, because the shares have already signed in this later epoch.
    Late(Epoch),
    /// The command was refused, for this reason.
    Refused(String),
}

/// Executes a command on the ledger.
///
/// # Errors
/// The epoch is too large for any chain, or the store fails or has failed before.
pub fn execute<S: Store>(
    ledger: &mut Ledger<S>,
    command: Command,
    clock: &EpochClock,
) -> Result<Reply, slashing::Error> {
    let slots_per_epoch = clock.slots_per_epoch;
    Ok(match command {
        Command::Unchanged => require_no_promise(ledger),
        Command::SignedUpTo => match require_no_promise(ledger) {
            Reply::Done => Reply::SignedUpTo(ledger.signed_up_to(slots_per_epoch).max(clock.current_epoch())),
            refused => refused,
        },
        Command::Promise(last) => {
            match ledger.promise_handover(Handover { last_epoch: last, slots_per_epoch })? {
                Ok(()) => Reply::Done,
                Err(signed) => Reply::Late(signed),
            }
        }
        Command::Release => {
            ledger.withdraw_handover()?;
            Reply::Done
        }
    })
}

/// Executes a command on a ledger whose key shares already have a proven last epoch.
///
/// `Release` does not remove that limit. `Promise` still checks the history, because the shares may have signed before the limit was known.
pub(crate) fn execute_after_end<S: Store>(
    ledger: &mut Ledger<S>,
    command: Command,
    clock: &EpochClock,
) -> Result<Reply, slashing::Error> {
    let signed = ledger.signed_up_to(clock.slots_per_epoch);
    match command {
        Command::Release => Ok(Reply::Done),
        Command::Promise(last) if signed > last => Ok(Reply::Late(signed)),
        _ => execute(ledger, command, clock),
    }
}

/// Refuses if the ledger has already promised a handover.
///
/// A ceremony checks this before it makes its own promise, so an existing promise belongs to another ceremony. Two ceremonies for one lock
/// would make two sets of new shares, whose ledgers could not protect against each other.
pub fn require_no_promise<S: Store>(ledger: &Ledger<S>) -> Reply {
    match ledger.handover() {
        None => Reply::Done,
        Some(Handover { last_epoch: last, .. }) => Reply::Refused(format!(
            "the cluster was changed before, and these key shares stop after epoch {last}. Change the new cluster lock \
             instead of this one. If that change failed and no operator has a new lock, stop this node and run `phalanx \
             slashing resume --no-new-shares`"
        )),
    }
}

/// Returns the signing history with which new key shares begin, given the old shares' `last` epoch.
///
/// The history forbids attestations with a source before `last - 1` or a target up to `last`, and blocks up to the end of `last`. The
/// history names no network, which the node's first start fills in.
pub fn initial_history(
    validators: impl IntoIterator<Item = GroupKey>,
    last: Epoch,
    slots_per_epoch: u64,
) -> Interchange {
    Handover { last_epoch: last, slots_per_epoch }.history(validators)
}

#[cfg(test)]
mod tests {
    use eth::Root;
    use slashing::MemoryStore;

    use super::*;

    #[test]
    fn a_lock_that_was_changed_is_not_changed_again() {
        let clock = EpochClock { genesis_time: 0, slot_duration_ms: 12_000, slots_per_epoch: 32 };
        let mut ledger = Ledger::open(MemoryStore::new(Root::ZERO)).expect("an empty store");
        let mut run = |command| execute(&mut ledger, command, &clock).expect("the store works");
        assert!(matches!(run(Command::SignedUpTo), Reply::SignedUpTo(_)));
        assert_eq!(run(Command::Promise(Epoch(3))), Reply::Done);
        let Reply::Refused(reason) = run(Command::SignedUpTo) else { panic!("two sets of new shares") };
        assert!(reason.contains("after epoch 3") && reason.contains("resume --no-new-shares"), "{reason}");
        assert_eq!(run(Command::Release), Reply::Done);
        assert!(matches!(run(Command::SignedUpTo), Reply::SignedUpTo(_)));
    }
}
