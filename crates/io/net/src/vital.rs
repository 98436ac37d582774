//! Marks the time in which a node, a ceremony or a relay runs. The program's panic hook then ends the process.

use std::sync::atomic::{AtomicUsize, Ordering};

/// How many [`Vital`] there are.
static VITAL: AtomicUsize = AtomicUsize::new(0);

/// While this lives, a panic ends the process. Afterwards it does not, because tasks may panic when their runtime is taken down
/// around them, and that must not spoil a clean end or a restart.
pub struct Vital(());

impl Vital {
    /// Makes panics end the process until the result is dropped.
    pub fn begin() -> Vital {
        VITAL.fetch_add(1, Ordering::SeqCst);
        Vital(())
    }

    /// Whether a panic has to end the process now.
    pub fn exists() -> bool {
        VITAL.load(Ordering::SeqCst) > 0
    }
}

impl Drop for Vital {
    fn drop(&mut self) {
        VITAL.fetch_sub(1, Ordering::SeqCst);
    }
}
