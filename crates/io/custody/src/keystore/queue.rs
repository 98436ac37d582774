//! Decides which keystore a starting node decrypts next: first those of the validators whose key shares are needed soonest, and then the
//! rest in order.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use cluster::GroupKey;
use parking_lot::Mutex;

/// The validators whose key shares are needed soonest. All clones share one list.
#[derive(Clone, Debug, Default)]
pub struct UrgentValidators(Arc<Mutex<VecDeque<GroupKey>>>);

impl UrgentValidators {
    /// The maximum number of validators in an `UrgentValidators` list. The keystores of these validators are decrypted first at startup,
    /// because their key shares are needed soonest. The node refills the list as decryption proceeds.
    pub const MOST: usize = 64;

    /// Sets the validators whose keystores are decrypted first, replacing the previous ones. Only the first [`MOST`](Self::MOST) are kept,
    /// so `validators` must be sorted by how soon their key shares are needed.
    pub fn replace(&self, validators: Vec<GroupKey>) {
        *self.0.lock() = validators.into_iter().take(Self::MOST).collect();
    }
}

/// The work queue of keystores that no thread has started to decrypt, identified by their positions.
pub(super) struct Queue {
    urgent: UrgentValidators,
    positions: BTreeMap<GroupKey, usize>,
    waiting: Mutex<BTreeSet<usize>>,
}

impl Queue {
    /// Creates the queue of keystores to decrypt at startup. `validators` yields each keystore's validator, or `None` if the keystore
    /// declares no key. The keystores of the validators in `urgent` are decrypted first.
    pub(super) fn new(validators: impl Iterator<Item = Option<GroupKey>>, urgent: UrgentValidators) -> Queue {
        let mut positions = BTreeMap::new();
        let mut waiting = BTreeSet::new();
        for (position, validator) in validators.enumerate() {
            waiting.insert(position);
            if let Some(validator) = validator {
                positions.insert(validator, position);
            }
        }
        Queue { urgent, positions, waiting: Mutex::new(waiting) }
    }

    /// Removes the next keystore to decrypt from the queue, and returns its position.
    pub(super) fn take(&self) -> Option<usize> {
        let mut waiting = self.waiting.lock();
        let mut urgent = self.urgent.0.lock();
        while let Some(validator) = urgent.pop_front() {
            if let Some(position) = self.positions.get(&validator)
                && waiting.remove(position)
            {
                return Some(*position);
            }
        }
        waiting.pop_first()
    }
}
