//! Notifies the node's tasks when its files may have changed, so that they need not reread them every second.
//!
//! The operator's commands only write files. Creating or replacing a file changes its directory's modification time, so any command from
//! any release wakes the node. A file edited in place is picked up by a periodic fallback read.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant, SystemTime};

/// How often the watcher's thread polls the directories' modification times. A task needs up to another 500 ms to pick up the result, so an
/// operator's command takes effect within a second.
const POLL_INTERVAL: Duration = Duration::from_millis(400);

/// Tells a task when to reread its files, by watching the directories passed to `start`. Each task has its own clone, and every clone is
/// told of every change.
#[derive(Clone)]
pub(crate) struct DirectoryWatch {
    changes: Arc<AtomicU64>,
    /// The value of the `changes` counter, and the time, when `should_read` last returned true. `None` before the first call.
    seen: Option<(u64, Instant)>,
    fallback: Duration,
}

impl DirectoryWatch {
    /// Starts a thread that watches `directories`, which need not exist yet. The thread ends when the returned watch and all its clones are
    /// dropped.
    ///
    /// The watch cannot detect a file that is edited in place. So `should_read` also returns true once per `fallback` interval.
    pub(crate) fn start(directories: Vec<PathBuf>, fallback: Duration) -> DirectoryWatch {
        let changes = Arc::default();
        let counter = Arc::downgrade(&changes);

        // On a thread of its own, a disk that hangs delays no duty. Without that thread, the readers poll as often as they tick.
        let thread = std::thread::Builder::new().name("directory watch".to_owned());
        let is_watching = thread.spawn(move || poll(directories, &counter)).is_ok();
        DirectoryWatch { changes, seen: None, fallback: if is_watching { fallback } else { Duration::ZERO } }
    }

    /// Returns true if the caller should reread its files, because a watched directory has changed or `fallback` has elapsed since its last
    /// read. The periodic reread catches files edited in place, which the watch cannot detect.
    pub(crate) fn should_read(&mut self) -> bool {
        let changes = self.changes.load(Ordering::SeqCst);
        let is_current = self.seen.is_some_and(|(seen, at)| seen == changes && at.elapsed() < self.fallback);
        if !is_current {
            self.seen = Some((changes, Instant::now()));
        }
        !is_current
    }
}

fn poll(directories: Vec<PathBuf>, changes: &Weak<AtomicU64>) {
    let mut stamps = Stamps { directories, times: Vec::new(), has_just_changed: false };
    while let Some(changes) = changes.upgrade() {
        if stamps.may_have_changed() {
            changes.fetch_add(1, Ordering::SeqCst);
        }
        drop(changes);
        std::thread::sleep(POLL_INTERVAL);
    }
}

struct Stamps {
    directories: Vec<PathBuf>,
    times: Vec<Option<SystemTime>>,
    has_just_changed: bool,
}

impl Stamps {
    /// Returns true if a directory's modification time changed in this poll or the previous one. Each change is reported twice because
    /// modification times are coarse, so a second write right after a poll may leave the time unchanged.
    fn may_have_changed(&mut self) -> bool {
        let modified = |path: &PathBuf| path.metadata().and_then(|metadata| metadata.modified()).ok();
        let times: Vec<_> = self.directories.iter().map(modified).collect();

        let has_changed = times != self.times;
        self.times = times;
        std::mem::replace(&mut self.has_just_changed, has_changed) || has_changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_directory_and_a_new_file_each_count_twice() {
        let place = tempfile::tempdir().expect("a directory");
        let directory = place.path().join("changes");
        let mut stamps =
            Stamps { directories: vec![directory.clone()], times: vec![None], has_just_changed: false };
        let mut looks = || [(); 3].map(|()| stamps.may_have_changed());
        assert_eq!(looks(), [false; 3]);

        std::fs::create_dir(&directory).expect("created");
        std::fs::File::open(&directory)
            .and_then(|it| it.set_modified(SystemTime::UNIX_EPOCH))
            .expect("backdated");
        assert_eq!(looks(), [true, true, false]);

        std::fs::write(directory.join("statement.json"), "").expect("written");
        assert_eq!(looks(), [true, true, false]);
    }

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
