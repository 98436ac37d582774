//! Recognises the `phalanx.toml` of a node by its paths. They follow the standard layout of a node's directory, and may have gone stale
//! when that was moved or copied. They then mean the files beside the config file.

use std::path::Path;

use store::config_file::Entry;
use store::config_file::is_same;
use store::names;

/// The node that the `lock-file` of a config file names.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Named {
    Own,
    /// That node or another copy of it, another node of the same cluster, or a lock that is missing.
    Unclear,
    Other,
}

pub(super) fn named_node(file: &Path, entries: &[Entry]) -> Named {
    let own = file.with_file_name(names::LOCK);
    let Some(lock) = lock_in(entries).filter(|_| own.exists() && !names_another_lock(file, entries)) else {
        return Named::Other;
    };

    if is_same(lock, &own) || (!lock.exists() && is_from_other_directory(lock, &own)) {
        Named::Own
    } else if file.with_file_name(names::PRIVATE_KEY).exists() {
        Named::Unclear
    } else {
        Named::Other
    }
}

/// Whether a missing lock is the node's own, as seen from another working directory. Any other may be on a disk that is not mounted.
fn is_from_other_directory(lock: &Path, own: &Path) -> bool {
    let is_tail =
        || std::path::absolute(own).is_ok_and(|own| own.ends_with(lock.strip_prefix(".").unwrap_or(lock)));
    lock.is_relative() && (lock.ends_with(Path::new(".charon").join(names::LOCK)) || is_tail())
}

fn lock_in(entries: &[Entry]) -> Option<&Path> {
    entries.iter().find(|entry| entry.name == "lock-file")?.items.first().map(Path::new)
}

/// Returns true if `lock-file` names a lock with another file name or content than the one beside `file`.
pub(super) fn names_another_lock(file: &Path, entries: &[Entry]) -> bool {
    let own = || std::fs::read(file.with_file_name(names::LOCK)).ok();
    lock_in(entries).filter(|lock| *lock != Path::new(names::LOCK)).is_some_and(|lock| {
        !lock.ends_with(names::LOCK) || std::fs::read(lock).is_ok_and(|named| Some(named) != own())
    })
}

/// Returns the settings that point to a standard name in the directory of `lock-file`, each with that name.
pub(super) fn own_paths(entries: &[Entry]) -> Vec<(&'static str, &'static str)> {
    let Some(lock) = lock_in(entries).filter(|lock| lock.ends_with(names::LOCK)) else { return Vec::new() };
    let all = [
        ("lock-file", names::LOCK),
        ("private-key-file", names::PRIVATE_KEY),
        ("validator-keys-dir", names::KEYSTORES),
    ];
    let is_own = |(flag, name): &(&str, &str)| {
        entries
            .iter()
            .any(|entry| entry.name == *flag && *Path::new(&entry.value()) == lock.with_file_name(name))
    };
    all.into_iter().filter(is_own).collect()
}
