//! An operator can cancel ("drop") a pending exit. This module keeps the node from publishing such an exit.
//!
//! Deleting our own partial signature is not enough. After a restart, the peers resend their partial signatures. Those can reach the
//! threshold without ours.

use cluster::GroupKey;
use eth::Epoch;

/// Records that the operator has cancelled ("dropped") a validator's exit. The second field selects the exit by its `VoluntaryExit::epoch`.
/// `None` cancels all exits of the validator.
///
/// This record is kept when the key shares are replaced, and is included in backups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dropped(pub GroupKey, pub Option<Epoch>);

/// Returns the two [`Dropped`] records to look up to learn whether the operator has cancelled validator `key`'s voluntary exit for `epoch`.
/// One record cancels just that exit, and the other cancels all exits of the validator.
///
/// The exit is cancelled if either record is stored. If the operator later signs or approves the exit, the caller deletes both.
pub fn notes_against(key: GroupKey, epoch: Epoch) -> [Dropped; 2] {
    [Dropped(key, Some(epoch)), Dropped(key, None)]
}

/// Whether the operator has cancelled ("dropped") validator `key`'s voluntary exit whose `epoch` field is `epoch`, or all exits of that
/// validator.
///
/// Each cancellation is stored as a [`Dropped`] record. `is_stored` returns whether the node's storage has a given record.
pub fn is_dropped(key: GroupKey, epoch: Epoch, is_stored: impl Fn(&Dropped) -> bool) -> bool {
    let possible_notes = notes_against(key, epoch);
    possible_notes.iter().any(is_stored)
}
