//! Reads all marker files of a node. Their meaning is defined in `change::standing`.

use change::standing::{Markers, Standing};

use crate::succession::{FirstEpoch, Succession, left_lock};
use crate::{DataDirectory, names};

impl DataDirectory {
    /// Reads the marker files, and returns the node state that they show.
    pub fn standing(&self) -> Standing {
        let has = |name| self.path(name).exists();
        let succession = Succession::of(self);
        Standing::of(Markers {
            left: left_lock(self),
            unused: FirstEpoch::of(self).read(),
            is_restored: has(names::RESTORED),
            is_after_charon: has(names::AFTER_CHARON),
            are_keys_watched: has(names::KEYS_WATCHED),
            has_begun_change: succession.suggestion().is_some(),
            has_next_lock: succession.output().join(names::LOCK).exists(),
            is_recovered: succession.is_recovered(),
            is_switching: succession.is_switching(),
        })
    }
}
