//! Derives a node's state from the *marker files* in its data directory. Each records a fact that must survive a restart, such as that the
//! node was restored from a backup. `reconfiguration::node_state` defines their meaning.

use error_help::Explanation;
use reconfiguration::node_state::{Markers, NodeState};

use crate::lock_rotation::{LockRotation, UnusedSharesMarker};
use crate::prohibitions::{is_set, left_lock};
use crate::{DataDirectory, names};

/// Returns the error that every command shows once this node has left its cluster.
pub fn has_left() -> Explanation {
    Explanation::new("you have left this cluster, so the node will no longer run")
        .help("Disable the node's service")
}

impl DataDirectory {
    /// Returns the state that the files in the data directory record, such as whether the node was restored from a backup, is in a
    /// doppelganger check, or is in the middle of a cluster change.
    pub fn node_state(&self) -> NodeState {
        let has = |name| is_set(&self.path(name));
        let lock_rotation = LockRotation::of(self);
        NodeState::of(Markers {
            // The hash of the operator's last cluster lock, if the operator has left the cluster. A start refuses a damaged marker.
            left: left_lock(self).unwrap_or(None),
            // Set only while no process has used the new key shares. Holds the hash of their lock, and the last epoch of the old shares.
            unused: UnusedSharesMarker::of(self).read(),
            is_restored: has(names::RESTORED),
            is_after_charon: has(names::AFTER_CHARON),
            // True while a doppelganger check is under way.
            are_keys_watched: has(names::KEYS_WATCHED),
            has_begun_change: lock_rotation.suggestion().is_some(),
            has_next_lock: lock_rotation.output().join(names::LOCK).exists(),
            is_recovered: lock_rotation.is_recovered(),
            is_switching: lock_rotation.is_switching(),
        })
    }
}
