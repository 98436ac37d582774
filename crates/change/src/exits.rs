//! Keeps a node from publishing an exit that its operator has dropped. Peers send their partial signatures again after each restart or
//! restore, so a dropped exit would otherwise become complete again.

use cluster::GroupKey;
use eth::Epoch;

/// A note that the operator has dropped a validator's exit for one epoch, or for every epoch (`None`). The note survives changes of the key
/// shares, and is part of backups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dropped(pub GroupKey, pub Option<Epoch>);

/// Returns the two notes that would each forbid this exit. Signing or approving the exit again deletes them.
pub fn notes_against(key: GroupKey, epoch: Epoch) -> [Dropped; 2] {
    [Dropped(key, Some(epoch)), Dropped(key, None)]
}

/// Whether the operator has dropped this exit. `has_note` tells whether the node has stored a given note.
pub fn is_dropped(key: GroupKey, epoch: Epoch, has_note: impl Fn(&Dropped) -> bool) -> bool {
    notes_against(key, epoch).iter().any(has_note)
}
