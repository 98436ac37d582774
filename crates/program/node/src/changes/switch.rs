//! Switches the node to the new cluster lock from a cluster change. The lock is replaced during a restart, while the node performs no
//! duties.
//!
//! If the new lock has new key shares, the starting node then waits until those shares may sign (`FirstStart`). The timing rules for the
//! switch and for the wait are in `reconfiguration::start`.

use cluster::utc_time;
use duty::Time;
use eth::{Root, Slot, Spec};
use reconfiguration::node_state::Phase;
use reconfiguration::start::{self, FirstAction, FirstUse, PendingLock};
use reconfiguration::switch::UnusedShares;
use store::chain_file::ChainFile;
use store::clock::{Clock, EpochClock};
use store::cluster_files;
use store::lock_rotation::{self, LockRotation, NextLock, UnusedSharesMarker};
use tokio_util::sync::CancellationToken;

use crate::{Config, Error};

/// Returns the start of a slot in Unix seconds.
pub(super) fn unix_time(spec: &Spec, slot: Slot) -> u64 {
    spec.genesis.genesis_time.saturating_add(slot.0.saturating_mul(spec.slot_duration_ms) / 1_000)
}

/// Replaces the current cluster lock with the pending one that a cluster change has produced. The node must be stopped.
///
/// If the pending lock is invalid, the node keeps the current lock and the call succeeds. But if an earlier, interrupted call has already
/// begun to replace files, an invalid lock is an error.
pub(crate) fn to_next_lock(config: &Config) -> Result<(), Error> {
    let key = cluster_files::load_key(&config.private_key_file)?;
    let lock_rotation = LockRotation::of(&config.data);
    match lock_rotation.verified_next_lock(&config.membership()) {
        Ok(_) => Ok(lock_rotation.switch(&config.replaced_paths(), &key)?),
        Err(error) if config.data.node_state().phase == Phase::Switching => Err(error.into()),
        // The next lock is unusable, so keep the present lock. Running with it is still useful, because even expired key shares can sign
        // exits. The running node checks the next lock again and reports the error.
        Err(_) => Ok(()),
    }
}

/// Applies the outcome of a cluster change when the node starts. Fails if the operator has left the cluster.
///
/// Switches to a new cluster lock, if there is one, in any of these cases:
///
/// - The lock replaces the key shares, and the old shares have expired.
/// - The lock only adds validators, and its key ceremony is over.
/// - An earlier switch to it was interrupted.
pub(crate) fn take_first_action(config: &Config) -> Result<(), Error> {
    LockRotation::of(&config.data).clear_leftovers();
    store::keys_to_import::remove_if_unused(&config.data, store::clock::unix_now());

    match first_action(config)? {
        FirstAction::Refuse => {
            // The operator has left the cluster. The node may have been killed before it archived its key shares, so archive them now.
            let lock = cluster_files::load_lock(config.data.lock())?;
            let key = cluster_files::load_key(&config.private_key_file)?;
            let files_in_use = config.replaced_paths();
            lock_rotation::leave(&files_in_use, &lock, &key.public_key())?;
            Err(Error::Left)
        }
        FirstAction::Switch => to_next_lock(config),
        FirstAction::Run => Ok(()),
    }
}

/// Decides what the node has to do first when it starts: refuse to run, switch to the new cluster lock from a cluster change, or run.
pub(crate) fn first_action(config: &Config) -> Result<FirstAction, Error> {
    let node_state = config.data.node_state();
    // The node refuses to run if its operator has left this cluster. To check that, we must load the cluster lock, which is slow. So first
    // check whether the operator has left any cluster at all.
    let mut has_left = false;
    if let Some(left_lock) = store::prohibitions::left_lock(&config.data)? {
        let present_lock = cluster_files::load_lock(config.data.lock())?;
        has_left = left_lock == present_lock.lock_hash;
    }
    let lock_rotation = LockRotation::of(&config.data);
    let next = lock_rotation.next_lock()?;
    // A next lock with a `last_epoch` has new key shares, which take over after that epoch. The current epoch is needed only for such a
    // lock, and only if the switch has not begun.
    let mut current_epoch = None;
    if let Some(NextLock { lock, last_epoch: Some(_) }) = &next
        && node_state.phase != Phase::Switching
    {
        let chain = ChainFile::of(&config.data).known(lock.definition.fork_version)?;
        current_epoch = chain.map(|known| EpochClock::of(&known.spec).current_epoch());
    }
    let is_ceremony_over = !lock_rotation.journal().exists();
    let pending = next.map(|next_lock| PendingLock { last_epoch: next_lock.last_epoch, is_ceremony_over });
    let action = start::first_action(has_left, node_state.phase, pending, current_epoch);
    if action == FirstAction::Switch && custody::SqliteStore::is_in_use(config.data.ledger()) {
        // Another node process is using the ledger, so do not switch. With `Run`, this process will report that the ledger is in use, and
        // exit.
        return Ok(FirstAction::Run);
    }
    Ok(action)
}

/// The state of a node that is starting with new key shares for the first time. The node has to wait until the cluster switches to these
/// shares.
///
/// A marker file records that the shares are unused, so the wait resumes after a restart.
pub(crate) struct FirstStart {
    marker: UnusedSharesMarker,
    shares: UnusedShares,
}

impl FirstStart {
    /// Returns `Some` if this is the node's first start with the key shares of the cluster lock `lock_hash`. The result holds the epoch
    /// from which those shares may sign.
    ///
    /// This relies on a marker file in the data directory, which records new shares as unused until the node starts using them.
    pub(crate) fn find(config: &Config, lock_hash: Root) -> Option<FirstStart> {
        Some(FirstStart {
            shares: config.data.node_state().unused_shares(lock_hash)?,
            marker: UnusedSharesMarker::of(&config.data),
        })
    }

    /// Returns true if more than one epoch remains until this node's new key shares start signing, as is usual when an operator joins the
    /// cluster. There is then enough time for slow startup work, such as decrypting the keystores, before the first duty.
    pub(crate) fn is_far(&self, spec: &Spec) -> bool {
        let now = Clock::new(spec.genesis.genesis_time).now();
        let remaining_ns = self.shares.switch_time(spec).0.saturating_sub(now.0);
        let slots_left = remaining_ns / spec.slot_duration_ns();
        slots_left > spec.slots_per_epoch as i64
    }

    /// Returns the Unix time of the first slot in which the new key shares may sign.
    pub(crate) fn time(&self, spec: &Spec) -> u64 {
        unix_time(spec, spec.first_slot(self.shares.first_epoch))
    }

    fn decide(&self, spec: &Spec) -> (Time, FirstUse) {
        let now = Clock::new(spec.genesis.genesis_time).now();
        (now, FirstUse::at(self.shares, now, spec))
    }

    /// Waits until this node may start using its new key shares, or until shutdown. The other nodes switch to their new shares at the same
    /// moment.
    pub(crate) async fn wait(&self, spec: &Spec, shutdown: &CancellationToken) {
        let mut has_logged = false;
        while !shutdown.is_cancelled()
            && let (now, FirstUse::WaitUntil(moment)) = self.decide(spec)
        {
            let left_ns = moment.0.saturating_sub(now.0);
            if left_ns > spec.slot_duration_ns() && !has_logged {
                has_logged = true;
                let first_slot_time = self.time(spec);
                let time = utc_time(first_slot_time);
                let epoch = self.shares.first_epoch;
                tracing::info!(
                    topic = "change",
                    help = "keep the node running",
                    "Key shares become active at {time} (epoch {epoch})"
                );
            }
            // The wall clock may be adjusted during the wait, so the node reads it again in every slot.
            let delay = std::time::Duration::from_nanos(left_ns.min(spec.slot_duration_ns()).unsigned_abs());
            shutdown.run_until_cancelled(tokio::time::sleep(delay)).await;
        }
    }

    /// Marks the new key shares as used, by durably deleting their marker file. Call this after [`FirstStart::wait`].
    ///
    /// `Some` means that the node may skip asking its peers whether its slashing DB is outdated, because the shares have never signed.
    /// Asking could make the node miss the first slot in which the shares are valid. The node may sign for duties after the returned time:
    /// now, or just before that first slot if it has already begun.
    ///
    /// Returns `None` if that first slot is over or the clock was set back. The node must then ask its peers as usual.
    pub(crate) fn take(self, spec: &Spec) -> Result<Option<Time>, Error> {
        self.marker.remove()?;
        match self.decide(spec) {
            (_, FirstUse::Begin { trusted_since }) => Ok(trusted_since),
            // The caller has already waited, so this arm is reached only if the clock was set back. To be safe, require the rollback check.
            (_, FirstUse::WaitUntil(_)) => Ok(None),
        }
    }
}
