//! Keeps a node from publishing an exit that its operator has dropped. Peers send their partial signatures again after each restart or
//! restore, so a dropped exit would otherwise become complete again.

use cluster::GroupKey;
use eth::Epoch;

/// A note that the operator has dropped a validator's exit for one epoch, or for every epoch (`None`). The note survives changes of the key
/// shares, and is part of backups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dropped(pub GroupKey, pub Option<Epoch>);

/// Returns the two records that can forbid this exit: that the operator dropped the exit for this epoch, and that the operator dropped the
/// validator's exits for every epoch. Signing or approving the exit again deletes both records.
pub fn notes_against(key: GroupKey, epoch: Epoch) -> [Dropped; 2] {
    [Dropped(key, Some(epoch)), Dropped(key, None)]
}

/// Whether the operator has dropped this exit. The node stores a [`Dropped`] note for each drop, and `has_note` looks such a note up.
pub fn is_dropped(key: GroupKey, epoch: Epoch, has_note: impl Fn(&Dropped) -> bool) -> bool {
    notes_against(key, epoch).iter().any(has_note)
}
