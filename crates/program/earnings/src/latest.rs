//! The newest figures of a running node, for its dashboard and its alerts.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::fees::Fee;
use crate::figures::Summary;

/// How many checks of fees wait for an alert. A cluster with every block of a test network has that many in four epochs.
const KEPT_FEES: usize = 128;

/// The newest figures. The tasks that collect them write while others read.
#[derive(Debug, Default)]
pub struct Latest {
    summary: Mutex<Option<Arc<Summary>>>,
    fees: Mutex<VecDeque<Fee>>,
}

impl Latest {
    /// Replaces what the validators have earned.
    pub fn set_summary(&self, summary: Summary) {
        *self.summary.lock() = Some(Arc::new(summary));
    }

    /// What the validators have earned. `None` in the first moments after the start.
    pub fn summary(&self) -> Option<Arc<Summary>> {
        self.summary.lock().clone()
    }

    /// Adds the check of a block's fees.
    pub fn add_fee(&self, fee: Fee) {
        let mut fees = self.fees.lock();
        fees.push_front(fee);
        fees.truncate(KEPT_FEES);
    }

    /// The latest checks of fees since the start, the last one first.
    pub fn fees(&self) -> Vec<Fee> {
        self.fees.lock().iter().cloned().collect()
    }
}
