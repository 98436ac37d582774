//! Holds a running node's latest earnings figures in memory, for the dashboard and alerts.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::fees::Fee;
use crate::figures::Summary;

/// The maximum number of `Fee` records kept in memory for alerts. Each says whether one block paid the fee recipient. A cluster that
/// proposes every block on a test network produces this many in four epochs.
const KEPT_FEES: usize = 128;

/// The latest earnings summary and fee checks, shared between the tasks that collect them and their readers.
#[derive(Debug, Default)]
pub struct Latest {
    summary: Mutex<Option<Arc<Summary>>>,
    fees: Mutex<VecDeque<Fee>>,
    rebuilding: Mutex<()>,
}

impl Latest {
    pub fn set_summary(&self, summary: Summary) {
        *self.summary.lock() = Some(Arc::new(summary));
    }

    /// Runs `rebuild`, which reads the history and replaces the summary, once any other task has finished doing so. Otherwise an older
    /// reading could replace a newer one. Blocks the thread.
    pub fn in_turn<T>(&self, rebuild: impl FnOnce() -> T) -> T {
        let _turn = self.rebuilding.lock();
        rebuild()
    }

    /// Returns the earnings summary, or `None` just after startup.
    pub fn summary(&self) -> Option<Arc<Summary>> {
        self.summary.lock().clone()
    }

    /// Adds the result of checking whether a block paid the fee recipient. Only the latest `KEPT_FEES` results are kept.
    pub fn add_fee(&self, fee: Fee) {
        let mut fees = self.fees.lock();
        fees.push_front(fee);
        fees.truncate(KEPT_FEES);
    }

    /// Returns the latest results of checking whether the cluster's blocks paid the fee recipient, newest first. Only covers checks since
    /// startup.
    pub fn fees(&self) -> Vec<Fee> {
        self.fees.lock().iter().cloned().collect()
    }
}
