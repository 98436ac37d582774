//! The handover from old key shares to new ones (docs/decisions/0013). So that the two never sign in the same epoch, a key ceremony sets an
//! expiry epoch in the old shares' slashing protection database. This module executes the commands that query, set and remove that expiry.
//! It also builds the initial signing history of the new shares.
//!
//! Every command is idempotent, because a caller that gets no reply has to retry.

use cluster::GroupKey;
use eth::Epoch;
use serde::{Deserialize, Serialize};
use slashing::{Handover, Interchange, Ledger, Store};

use crate::epoch_clock::EpochClock;

/// A command to query, set or remove the expiry of a node's key shares: the last epoch in which the shares may sign. A key ceremony that
/// replaces the shares sends these commands to the old shares' slashing protection database.
///
/// Do not rename the variants, because their names are serialised and sent between processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// Check that no earlier key ceremony has begun to replace the key shares. The reply is `Reply::Refused` if the slashing protection
    /// database already stores a last epoch in which they may sign, and `Reply::Done` otherwise.
    Unchanged,
    /// Report the latest epoch in which the old key shares have signed, or the current epoch if that is later. The current epoch counts
    /// because the shares might yet sign in it. The reply is `Reply::Refused` if the shares already have an expiry.
    SignedUpTo,
    /// Make the slashing protection database refuse all blocks and attestations after this epoch, so that new key shares can safely take
    /// over.
    Promise(Epoch),
    /// Let the key shares keep signing, by removing the expiry that [`Command::Promise`] set. A key ceremony sets that expiry so that the
    /// old and new shares never sign in the same epoch.
    Release,
}

/// The slashing protection database's reply to a [`Command`]. The variants' names are serialised and sent between processes, so they must
/// not change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    /// The key shares that are being replaced have signed no block or attestation after this epoch.
    SignedUpTo(Epoch),
    /// The command has succeeded, and any change is on disk. This is the reply to commands that return no value, such as setting or
    /// removing the last epoch in which the key shares may sign.
    Done,
    /// [`Command::Promise`] asked that the key shares sign nothing after a given epoch, but they have already signed in a later one. The
    /// field is the latest epoch in which they have signed.
    Late(Epoch),
    /// The command was refused, for this reason.
    Refused(String),
}

/// Executes a key ceremony's command on the slashing ledger. The commands check, set or remove the key shares' expiry: the last epoch in
/// which they may sign. The code calls that expiry a *promise*.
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
        // Check that no ceremony has replaced the key shares. Such a ceremony would have left a promise in the ledger.
        Command::Unchanged => require_no_promise(ledger),
        Command::SignedUpTo => match ledger.handover() {
            Some(promise) => already_promised(promise.last_epoch),
            // Report at least the current epoch, because the shares might yet sign in it.
            None => Reply::SignedUpTo(ledger.signed_up_to(slots_per_epoch).max(clock.current_epoch())),
        },
        Command::Promise(last) => {
            let outcome = ledger.promise_handover(Handover { last_epoch: last, slots_per_epoch })?;
            match outcome {
                Ok(()) => Reply::Done,
                Err(latest_signed_epoch) => Reply::Late(latest_signed_epoch),
            }
        }
        // Withdraw the promise, so that the shares no longer expire.
        Command::Release => {
            ledger.withdraw_handover()?;
            Reply::Done
        }
    })
}

/// Like [`execute`], but for key shares whose expiry is final, because the node has proof that the cluster has moved to a new lock. The
/// expiry is the last epoch in which the shares may sign. Two commands behave differently:
///
/// - `Release` normally removes the expiry. Here it reports success but does nothing, so that the old shares can never resume signing.
/// - `Promise(epoch)` moves the expiry to `epoch` if that is earlier. It replies `Late` if the shares have already signed in a later epoch.
///   `execute` skips that check if the stored expiry is `epoch` or earlier. Here the check always runs.
pub(crate) fn execute_after_expiry<S: Store>(
    ledger: &mut Ledger<S>,
    command: Command,
    clock: &EpochClock,
) -> Result<Reply, slashing::Error> {
    let latest_signed_epoch = ledger.signed_up_to(clock.slots_per_epoch);
    match command {
        Command::Release => Ok(Reply::Done),
        // If the ledger has already promised `last` or an earlier epoch, `execute` does not check for later signatures. So check here.
        Command::Promise(last) if latest_signed_epoch > last => Ok(Reply::Late(latest_signed_epoch)),
        _ => execute(ledger, command, clock),
    }
}

/// Checks that the slashing DB holds no *promise*, which is a last epoch in which the key shares may sign. Returns `Done` if there is no
/// promise, and `Refused` otherwise.
///
/// A key ceremony stores a promise when it replaces the shares. A second ceremony would make a second set of new shares, with its own
/// slashing DB, and the two sets could sign conflicting messages. So a ceremony runs this check before storing its own promise.
pub fn require_no_promise<S: Store>(ledger: &Ledger<S>) -> Reply {
    match ledger.handover() {
        None => Reply::Done,
        Some(promise) => already_promised(promise.last_epoch),
    }
}

/// Builds the reply that rejects a cluster change, because an earlier change has already set these key shares to expire after epoch `last`.
fn already_promised(last: Epoch) -> Reply {
    Reply::Refused(format!(
        "the cluster has already been changed, and these key shares expire after epoch {last}. Apply your change to the new cluster \
         lock instead. If the earlier change failed and no operator has a new cluster lock, stop this node and run `phalanx slashing \
         resume --no-new-shares`"
    ))
}

/// Returns the initial signing history for new key shares. `last` is the last epoch of the old shares.
///
/// The history forbids blocks up to the end of `last`, and attestations with a target up to `last`. It also forbids attestations with a
/// source below `last - 1`, because they could surround the last attestation of the old shares.
///
/// The history's genesis validators root is zero. The node fills in the real root at its first start.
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
