//! Names the files of root in the directory of a node that belongs to another user, as `sudo` leaves them.
//!
//! Root does not give them away unasked, least of all through a directory that another user can change meanwhile.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use store::row::{Shape, Writer};
use store::{DataDirectory, names};

use crate::settings::Settings;

/// How many entries are looked at. A node with 10,000 validators has about 20,000.
const MOST_ENTRIES: usize = 100_000;

/// The warning for the start of a node, before it has written anything.
pub(crate) fn before_start(settings: &Settings) -> Option<String> {
    let directory = settings.path("data-dir")?;
    let user = match owner(&directory) {
        Some(owner) if node::process::is_root() => Some(owner.uid()),
        _ => None,
    };
    let as_root = user.map(|user| {
        format!(
            "the node is running as root, but {} is owned by user {user}. Before you run the node as that user, run `chown -R {user}` \
             on the directory",
            directory.display()
        )
    });
    as_root.or_else(|| of_files(settings))
}

/// The warning about the files that are there now.
pub(crate) fn of_files(settings: &Settings) -> Option<String> {
    let directory = settings.path("data-dir")?;
    let owner = owner(&directory)?;
    let ledger = settings.path("slashing-ledger-file").unwrap_or_else(|| directory.join(names::LEDGER));
    let data = DataDirectory::new(directory.join(names::LOCK), &ledger);
    let written = [ledger.with_added_extension("lock"), data.path(names::EARNINGS), ledger];
    let directories = || names::TABLE.iter().filter(|row| row.shape == Shape::Directory);
    let places = [directory.clone()].into_iter().chain(directories().map(|row| data.path(row.name)));
    let entries = places.flat_map(fs::read_dir).flatten().flatten().take(MOST_ENTRIES);
    let read = entries
        .map(|entry| entry.path())
        .chain(settings.path("overrides-file"))
        .filter(|path| !is_foreign(path));
    // Keystores and certificates may be read-only on purpose.
    let filled = directories().filter(|row| row.writer != Writer::SetUp);
    let needs = written
        .into_iter()
        .chain(filled.map(|row| data.path(row.name)))
        .map(|path| (path, 0o6))
        .chain(read.map(|path| (path, 0o4)));
    let closed: std::collections::BTreeSet<PathBuf> =
        needs.filter(|(path, needed)| is_closed(path, *needed, &owner)).map(|(path, _)| path).collect();
    let first = closed.first()?.display();
    let user = owner.uid();
    Some(format!(
        "root owns {} that user {user} cannot access, such as {first}. If the node runs as that user, run `chown -R {user}` on {} and \
         on any node files stored elsewhere",
        cluster::words::count(closed.len(), "file"),
        directory.display()
    ))
}

/// The owner of the nearest directory above this path that is not root's.
pub(crate) fn nearest_user(path: &Path) -> Option<u32> {
    std::path::absolute(path).ok()?.ancestors().find_map(owner).map(|owner| owner.uid())
}

/// A directory's owner and group, unless it is root's.
fn owner(directory: &Path) -> Option<Metadata> {
    directory.metadata().ok().filter(|directory| directory.uid() != 0)
}

/// Whether this often lies in a node's directory without being the node's.
fn is_foreign(path: &Path) -> bool {
    path.ends_with("lost+found") || path.extension() == Some("age".as_ref())
}

fn is_closed(path: &Path, needed: u32, user: &Metadata) -> bool {
    path.metadata().is_ok_and(|file| {
        let granted = if file.gid() == user.gid() { file.mode() >> 3 } else { file.mode() };
        file.uid() == 0 && granted & needed != needed
    })
}
