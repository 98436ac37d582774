//! Notifies the node's tasks when its files may have changed, so that they need not reread them every second.
//!
//! The operator's commands only create, replace or delete files, which the keeper watches for. A file edited in place is picked up by a
//! periodic fallback read.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::keeper::link::Link;
use crate::keeper::request::{Request, Response};

/// How often the tasks reread their files if the keeper cannot watch them. An operator's command then still takes effect within a second.
const POLL_INTERVAL: Duration = Duration::from_millis(400);

/// A command writes several files in a row.
const BETWEEN_NOTICES: Duration = Duration::from_millis(50);

/// How much longer the fallback takes while the node rests. No command relies on it.
const RESTING_FACTOR: u32 = 9;

/// Tells a task when to reread its files. Each task has its own clone, and every clone is told of every change.
#[derive(Clone)]
pub(crate) struct DirectoryWatch {
    changes: Arc<AtomicU64>,
    /// The value of the `changes` counter, and the time, when `should_read` last returned true. `None` before the first call.
    seen: Option<(u64, Instant)>,
    fallback: Duration,
}

impl DirectoryWatch {
    /// Returns the watch, and the task that drives it, which never ends.
    pub(crate) fn start(keeper: Link, fallback: Duration) -> (DirectoryWatch, impl Future<Output = ()>) {
        let changes = Arc::<AtomicU64>::default();
        let watch = DirectoryWatch { changes: Arc::clone(&changes), seen: None, fallback };

        let watching = async move {
            loop {
                let is_watched =
                    matches!(keeper.request(Request::AwaitFileChange).await, Ok(Response::IsWatching(true)));
                changes.fetch_add(1, Ordering::SeqCst);
                store::ticks::wake();
                tokio::time::sleep(if is_watched { BETWEEN_NOTICES } else { POLL_INTERVAL }).await;
            }
        };
        (watch, watching)
    }

    /// Returns true if the caller should reread its files, because one has changed or `fallback` has elapsed since its last read.
    pub(crate) fn should_read(&mut self) -> bool {
        let changes = self.changes.load(Ordering::SeqCst);
        let factor = if store::ticks::is_resting() { RESTING_FACTOR } else { 1 };
        let fallback = self.fallback.saturating_mul(factor);

        let is_current = self.seen.is_some_and(|(seen, at)| seen == changes && at.elapsed() < fallback);
        if !is_current {
            self.seen = Some((changes, Instant::now()));
        }
        !is_current
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reader_reads_at_first_after_a_change_and_at_the_fallback() {
        let fallback = Duration::MAX;
        let mut watch = DirectoryWatch { changes: Arc::default(), seen: None, fallback };
        assert_eq!([watch.should_read(), watch.should_read()], [true, false]);

        let mut other = watch.clone();
        watch.changes.fetch_add(1, Ordering::SeqCst);
        assert_eq!([watch.should_read(), watch.should_read(), other.should_read()], [true, false, true]);

        watch.fallback = Duration::ZERO;
        assert!(watch.should_read());
    }
}
