//! Warns about root-owned files in a data directory that belongs to another user. Running a command with `sudo` leaves such files behind.
//!
//! Their owner is not changed automatically, especially since the other user could modify the directory while root works in it.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use store::row::{Shape, Writer};
use store::{DataDirectory, names};

use crate::settings::Settings;

/// The maximum number of entries in the data directory to check for root ownership. A node with 10,000 validators has about 20,000.
const MOST_ENTRIES: usize = 100_000;

/// Returns a warning if a node is about to start as root in another user's data directory, or if root owns files there that the node's user
/// cannot access. Otherwise returns `None`.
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

/// Returns a warning if the node's user cannot access some of the node's files because root owns them.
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

/// Returns the user ID of the owner of `path`. If root owns `path`, returns the owner of the nearest ancestor directory that root does not
/// own.
pub(crate) fn nearest_user(path: &Path) -> Option<u32> {
    std::path::absolute(path).ok()?.ancestors().find_map(owner).map(|owner| owner.uid())
}

/// Returns the metadata of a directory that belongs to a user other than root. Callers read the user and group IDs from it. Returns `None`
/// if root owns the directory, or if the metadata cannot be read.
fn owner(directory: &Path) -> Option<Metadata> {
    directory.metadata().ok().filter(|directory| directory.uid() != 0)
}

/// Returns true for entries that are common in a data directory but that the node does not use: `lost+found` and `.age` files.
fn is_foreign(path: &Path) -> bool {
    path.ends_with("lost+found") || path.extension() == Some("age".as_ref())
}

fn is_closed(path: &Path, needed: u32, user: &Metadata) -> bool {
    path.metadata().is_ok_and(|file| {
        let granted = if file.gid() == user.gid() { file.mode() >> 3 } else { file.mode() };
        file.uid() == 0 && granted & needed != needed
    })
}
