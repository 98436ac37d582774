//! Holds the node's current cluster lock and, during a cluster change, the *next* lock that will replace it. The next lock is read only
//! once, because a lock can be large.

use std::sync::Arc;
use std::time::SystemTime;

use cluster::Lock;
use parking_lot::Mutex;
use reconfiguration::LockSummary;
use reconfiguration::lifecycle::{Next, OwnLock};
use reconfiguration::share_bundle::Generation;
use store::DataDirectory;
use store::cluster_files::MembershipConfig;
use store::lock_rotation::{LockRotation, NextLock};

/// A file's modification time and length, which show whether it has changed.
type Stamp = (SystemTime, u64);

/// The cluster lock that will replace the node's current one after a cluster change, cached after it was read from its file.
#[derive(Clone)]
struct LoadedLock {
    lock: Arc<Lock>,
    /// What the node needs to decide when to switch to `lock`. This includes the last epoch of the current key shares, and whether `lock`
    /// has been verified.
    facts: Next,
    /// The file's modification time and length when the lock was verified. `None` if the lock was never verified.
    verified_stamp: Option<Stamp>,
}

pub(super) struct Locks {
    pub(super) present: OwnLock,
    next: Mutex<Option<LoadedLock>>,
}

fn own_lock(lock: &Lock, generation: Generation) -> OwnLock {
    OwnLock { summary: LockSummary::of(lock), generation, threshold: lock.definition.threshold }
}

impl Locks {
    pub(super) fn open(data: &DataDirectory, present: &Lock) -> Locks {
        Locks {
            present: own_lock(present, store::recovery::generation(data, present)),
            next: Mutex::default(),
        }
    }

    pub(super) fn next(&self) -> Option<(Arc<Lock>, Next)> {
        self.next.lock().clone().map(|loaded| (loaded.lock, loaded.facts))
    }

    /// Returns summaries of up to two cluster locks: first the new lock that the node is due to switch to, if any, and then the current
    /// one. A summary has the lock's hashes and the public keys of all operators' nodes.
    pub(super) fn summaries(&self) -> Vec<LockSummary> {
        let mut summaries = Vec::new();
        if let Some((_, next)) = self.next() {
            summaries.push(next.lock.summary);
        }
        summaries.push(self.present.summary.clone());
        summaries
    }

    /// Loads the cluster lock that will replace the current one, if it exists and is not cached yet. It comes from a key ceremony or from a
    /// recovery from peers.
    ///
    /// Marks that lock as unverified if its file has changed since `verify_next` checked it.
    pub(super) fn refresh_next(&self, lock_rotation: &LockRotation) -> Result<(), store::Error> {
        if self.next().is_none()
            && let Some(next) = lock_rotation.next_lock()?
        {
            let verified_stamp = None;
            self.set_next(next, verified_stamp);
        }
        // A *stamp* is the modification time and the length of the lock's file. A different stamp means that the file has changed.
        let current_stamp = read_stamp(lock_rotation);
        if let Some(loaded) = &mut *self.next.lock() {
            loaded.facts.is_verified = current_stamp.is_some() && loaded.verified_stamp == current_stamp;
        }
        Ok(())
    }

    /// Verifies the cluster lock that will replace the current one, with the same checks as at startup, and marks it as verified. Returns
    /// false if there is no such lock. This can be slow.
    pub(super) fn verify_next(
        &self,
        lock_rotation: &LockRotation,
        config: &MembershipConfig,
    ) -> Result<bool, store::Error> {
        let stamp = read_stamp(lock_rotation);
        let Some(next) = lock_rotation.verified_next_lock(config)? else { return Ok(false) };
        self.set_next(next, stamp);
        Ok(true)
    }

    /// Caches the new cluster lock that the node is due to switch to. `verified_stamp` is the modification time and length that the lock's
    /// file had when it passed `verify_next`, kept to detect later edits. `None` marks the lock as unverified.
    fn set_next(&self, next_lock: NextLock, verified_stamp: Option<Stamp>) {
        let NextLock { lock, last_epoch } = next_lock;
        // The old key shares sign until `last_epoch`, and the new shares begin after it. `last_epoch` is `None` if the change keeps the
        // shares. In that case, the shares still begin after the same epoch as in the present lock.
        let shares_begin_after = last_epoch.or(self.present.generation.last_old_epoch);
        let generation = Generation::of(&lock, shares_begin_after);
        let facts =
            Next { lock: own_lock(&lock, generation), last_epoch, is_verified: verified_stamp.is_some() };
        let loaded = LoadedLock { lock: Arc::new(lock), facts, verified_stamp };
        *self.next.lock() = Some(loaded);
    }
}

/// Returns the modification time and length of the new cluster lock file that the node is due to switch to. `None` if they cannot be read.
fn read_stamp(lock_rotation: &LockRotation) -> Option<Stamp> {
    let file = lock_rotation.output().join(store::names::LOCK).metadata().ok()?;
    Some((file.modified().ok()?, file.len()))
}

#[cfg(test)]
mod tests {
    use eth::Epoch;

    use super::*;

    #[test]
    fn a_lock_that_adds_validators_keeps_the_epoch_in_which_its_shares_began() {
        let lock = fixtures::cluster().lock;
        let present = own_lock(&lock, Generation::of(&lock, Some(Epoch(9))));
        let locks = Locks { present, next: Mutex::default() };
        for (last_epoch, began_after) in [(None, Epoch(9)), (Some(Epoch(20)), Epoch(20))] {
            locks.set_next(NextLock { lock: lock.clone(), last_epoch }, None);
            let (_, next) = locks.next().expect("it is set");
            assert_eq!(next.lock.generation.last_old_epoch, Some(began_after));
        }
    }
}
