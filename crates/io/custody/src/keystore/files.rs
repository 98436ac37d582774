//! Helpers that read, write and sync the files of a keystore directory, and that process many files in parallel.

use std::fs::{File, OpenOptions};
use std::io::{Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use zeroize::Zeroizing;

use super::KeystoreFault;
use crate::Error;

/// Reads at most `max_bytes + 1` bytes of a file. The extra byte lets the caller detect a file that is too long.
pub(super) fn read_limited(path: &Path, max_bytes: usize) -> Result<Zeroizing<Vec<u8>>, Error> {
    let failed = |error| Error::io(path, "read", error);
    let file = File::open(path).map_err(failed)?;
    // The buffer must not grow, which would leave copies in freed memory. But all of it is wiped, which takes longer than reading a small
    // file. So it has the file's length where that is known; a pipe reports none.
    let length = file.metadata().map_err(failed)?.len();
    let capacity = if length == 0 { max_bytes } else { length.min(max_bytes as u64) as usize };
    let mut bytes = Zeroizing::new(Vec::with_capacity(capacity + 1));
    file.take(max_bytes as u64 + 1).read_to_end(&mut bytes).map_err(failed)?;
    Ok(bytes)
}

pub(super) fn write_once(path: &Path, bytes: &[u8], mode: u32) -> Result<(), Error> {
    let opened = OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    let written = opened.and_then(|mut file| file.write_all(bytes));
    written.map_err(|error| Error::io(path, "write", error))
}

pub(super) fn sync(path: &Path) -> Result<(), Error> {
    crate::durable::sync(path).map_err(|error| Error::io(path, "sync", error))
}

pub(super) fn fault_of(path: &Path, fault: KeystoreFault) -> Error {
    Error::Keystore { path: path.to_owned(), fault: Box::new(fault) }
}

pub(super) fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Applies `work` to the items on up to `threads` threads, and returns the results in order. Stops early and returns the error if an item
/// fails.
pub(super) fn in_parallel<T: Sync, R: Send>(
    items: &[T],
    threads: usize,
    work: impl Fn(usize, &T) -> Result<R, Error> + Sync,
) -> Result<Vec<R>, Error> {
    let next = AtomicUsize::new(0);
    let has_failed = AtomicBool::new(false);
    let done = Mutex::new(Vec::with_capacity(items.len()));
    std::thread::scope(|scope| {
        for _ in 0..threads.min(items.len()) {
            scope.spawn(|| {
                while !has_failed.load(Ordering::Relaxed) {
                    let index = next.fetch_add(1, Ordering::Relaxed);
                    let Some(item) = items.get(index) else { break };
                    let result = work(index, item);
                    has_failed.fetch_or(result.is_err(), Ordering::Relaxed);
                    done.lock().expect("no worker panics while it holds the lock").push((index, result));
                }
            });
        }
    });
    let mut done = done.into_inner().expect("no worker panics while it holds the lock");
    done.sort_by_key(|(index, _)| *index);
    done.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_cannot_be_synced_is_named_in_the_error() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let gone = directory.path().join("keystore-0.json");
        let failed = sync(&gone);
        assert!(matches!(&failed, Err(Error::Io { path, .. }) if *path == gone), "{failed:?}");
    }
}
