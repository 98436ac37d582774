//! Tracks whether a node, a key ceremony or a relay is running in this process. While any of them runs, a panic terminates the process, so
//! that it does not carry on with a dead task. The exception is a panic that is caught and costs only one connection or message. At other
//! times, such as during shutdown, panics are handled as usual.

use std::sync::atomic::{AtomicUsize, Ordering};

/// The number of live [`Vital`] guards. While it is above zero, a panic terminates the process.
static VITAL: AtomicUsize = AtomicUsize::new(0);

/// A guard that makes panics terminate the process, so that it does not carry on with a dead task. Panics that are caught while handling a
/// single connection or message are exempt.
///
/// Drop the guard before shutdown. Tasks may panic while their runtime shuts down, and that must not spoil a clean exit or restart.
pub struct Vital(());

impl Vital {
    /// Makes panics terminate the process until the returned guard is dropped.
    pub fn begin() -> Vital {
        VITAL.fetch_add(1, Ordering::SeqCst);
        Vital(())
    }

    /// Returns true if any `Vital` guard is alive, which means that a node, key ceremony or relay is running. A panic must then terminate
    /// the process, so that it does not carry on with a dead task.
    pub fn exists() -> bool {
        VITAL.load(Ordering::SeqCst) > 0
    }
}

impl Drop for Vital {
    fn drop(&mut self) {
        VITAL.fetch_sub(1, Ordering::SeqCst);
    }
}
