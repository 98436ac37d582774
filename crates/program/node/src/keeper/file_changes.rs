//! Watches the node's directories with inotify. The keeper does this, because the sandbox could not limit the node to its own directories.

use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use rustix::io::Errno;
use store::names;
use tokio::io::unix::AsyncFd;
use tokio::task::block_in_place;

/// The `statfs` types of NFS, SMB, CIFS, SMB2, FUSE, 9p, Ceph and VirtualBox shares. They report no writes from another machine.
const SHARED_FILE_SYSTEMS: [u32; 8] =
    [0x6969, 0x517b, 0xff53_4d42, 0xfe53_4d42, 0x6573_5546, 0x0102_1997, 0x00c3_6400, 0x786f_4256];

#[derive(Default)]
pub(super) struct FileChanges(Option<AsyncFd<OwnedFd>>);

impl FileChanges {
    /// Waits until a file has been created, replaced or deleted since the previous call returned. The first call returns at once. A
    /// directory need not exist yet, if its parent comes before it in the list.
    #[expect(unsafe_code, reason = "tokio has no safe way to poll an inotify descriptor")]
    pub(super) async fn next(&mut self, directories: &[PathBuf]) -> io::Result<()> {
        let inotify = match self.0.take() {
            Some(inotify) => {
                while !read_events(&inotify).await? {}
                inotify
            }
            None => {
                let inotify = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
                // SAFETY: an `OwnedFd` keeps its descriptor open until it is dropped.
                unsafe { AsyncFd::register(inotify) }?
            }
        };

        let events = WatchFlags::CREATE | WatchFlags::DELETE | WatchFlags::MOVE;
        for directory in directories {
            match block_in_place(|| inotify::add_watch(&inotify, directory, events)) {
                Ok(_) if block_in_place(|| is_shared(directory)) => {
                    return Err(io::Error::other(format!(
                        "{} is on a shared file system",
                        directory.display()
                    )));
                }
                Ok(_) | Err(Errno::NOENT) => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.0 = Some(inotify);
        Ok(())
    }
}

fn is_shared(directory: &Path) -> bool {
    let kind = rustix::fs::statfs(directory).ok().and_then(|found| u32::try_from(found.f_type).ok());
    kind.is_some_and(|kind| SHARED_FILE_SYSTEMS.contains(&kind))
}

/// Waits for events, and returns true unless they are all about files that the node rewrites with each duty.
async fn read_events(inotify: &AsyncFd<OwnedFd>) -> io::Result<bool> {
    let mut ready = inotify.readable().await?;
    let mut buffer = [MaybeUninit::uninit(); 1_024];
    let mut events = inotify::Reader::new(inotify, &mut buffer);
    let routine =
        [names::PEER_WATERMARKS, names::PEER_WATERMARKS_DRAFT, names::WATCHED_EPOCH].map(str::as_bytes);

    let mut has_news = false;
    loop {
        match events.next() {
            Ok(event) => has_news |= event.file_name().is_none_or(|name| !routine.contains(&name.to_bytes())),
            Err(Errno::AGAIN) => break,
            Err(error) => return Err(error.into()),
        }
    }
    ready.clear_ready();
    Ok(has_news)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_file_in_a_new_directory_is_news_and_the_nodes_routine_write_is_not() {
        let place = tempfile::tempdir().expect("a directory");
        let directories = [place.path().to_owned(), place.path().join("changes")];
        let mut changes = FileChanges::default();
        changes.next(&directories).await.expect("watched");

        fs::create_dir(&directories[1]).expect("created");
        changes.next(&directories).await.expect("noticed");
        fs::write(directories[1].join("statement.json"), "").expect("written");
        changes.next(&directories).await.expect("noticed");

        fs::write(place.path().join(names::PEER_WATERMARKS), "").expect("written");
        assert!(!read_events(changes.0.as_ref().expect("it is open")).await.expect("read"));
    }
}
