//! The node's present lock and its next one. The next lock is read once, because a lock can be large.

use std::sync::Arc;
use std::time::SystemTime;

use change::LockSummary;
use change::lifecycle::{Next, OwnLock};
use change::parcel::Generation;
use cluster::Lock;
use parking_lot::Mutex;
use store::DataDirectory;
use store::cluster_files::MembershipConfig;
use store::lock_rotation::{LockRotation, NextLock};

/// A file's modification time and length, which show whether it has changed.
type Stamp = (SystemTime, u64);

/// The next lock, its summary, and the stamp that its file had when it was verified.
type Found = (Arc<Lock>, Next, Option<Stamp>);

pub(super) struct Locks {
    pub(super) present: OwnLock,
    next: Mutex<Option<Found>>,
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
        self.next.lock().clone().map(|(lock, next, _)| (lock, next))
    }

    /// Returns the summary of the next lock, if there is one, followed by that of the present lock.
    pub(super) fn summaries(&self) -> Vec<LockSummary> {
        let mut summaries = Vec::new();
        if let Some((_, next)) = self.next() {
            summaries.push(next.lock.summary);
        }
        summaries.push(self.present.summary.clone());
        summaries
    }

    /// Loads the next lock once a ceremony or a recovery has produced it. Marks the lock as unverified if its file has changed since the
    /// verification.
    pub(super) fn find_next(&self, lock_rotation: &LockRotation) -> Result<(), store::Error> {
        if self.next().is_none()
            && let Some(next) = lock_rotation.next_lock()?
        {
            self.set_next(next, None);
        }
        let stamp = stamp(lock_rotation);
        if let Some((_, next, verified_stamp)) = &mut *self.next.lock() {
            next.is_verified = stamp.is_some() && *verified_stamp == stamp;
        }
        Ok(())
    }

    /// Verifies the next lock as the node's start would, and marks it as verified. Returns false if there is no next lock. This can be
    /// slow.
    pub(super) fn verify_next(
        &self,
        lock_rotation: &LockRotation,
        config: &MembershipConfig,
    ) -> Result<bool, store::Error> {
        let stamp = stamp(lock_rotation);
        let Some(next) = lock_rotation.verified_next_lock(config)? else { return Ok(false) };
        self.set_next(next, stamp);
        Ok(true)
    }

    fn set_next(&self, NextLock { lock, last_epoch }: NextLock, verified: Option<Stamp>) {
        let generation = Generation::of(&lock, last_epoch.or(self.present.generation.last_old_epoch));
        let next = Next { lock: own_lock(&lock, generation), last_epoch, is_verified: verified.is_some() };
        *self.next.lock() = Some((Arc::new(lock), next, verified));
    }
}

fn stamp(lock_rotation: &LockRotation) -> Option<Stamp> {
    let file = lock_rotation.output().join(store::names::LOCK).metadata().ok()?;
    Some((file.modified().ok()?, file.len()))
}
