//! Creates a directory with its content: completely, or not at all.
//!
//! Normally the content is written into a temporary directory next to the target, the *draft*. One rename puts the draft in place.
//!
//! That does not work if the parent directory is read-only. It also does not work if the target is a mount (docker's `-v ./node0:/data`), a
//! link or the current directory. In these cases the draft is created inside the target. When all files are written, they are moved up into
//! the target. The cluster lock is moved last, so a directory that has a lock is complete.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use custody::durable;

use super::{sync_directory, write_error};
use crate::{Error, names};

/// A newly formatted disk has this entry in its root. The entry is ignored when checking whether a directory is empty.
const LOST_AND_FOUND: &str = "lost+found";

/// Where a new directory's files are staged until all are written: in a temporary directory next to the destination, or in one inside it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DraftPlace {
    Sibling,
    Inside,
}

/// What to do if a killed process left behind a *draft*: the temporary directory in which files are written before they are moved into
/// place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Leftover {
    /// Fail with an error. The temporary directory that the killed process left behind may hold the only copy of some keys, so the operator
    /// must inspect it.
    Refuse,
    /// Delete the contents of the temporary directory that an interrupted run left behind, and reuse it.
    ///
    /// That directory may hold the only copy on disk of some keys. So use this only if the caller is about to write those same keys again.
    Replace,
}

/// Checks that the directory does not exist, or is empty, and that files can be written there. Leaves no trace.
///
/// # Errors
/// The directory contains files ([`Error::NotEmpty`]), or a killed process has left unfinished files ([`Error::Leftover`]). The call also
/// fails if the path is not a directory, or is read-only.
pub fn require_free(directory: &Path) -> Result<(), Error> {
    choose_draft_place(directory, Leftover::Refuse).map(|_| ())
}

/// Checks that a node's files can be written to the directory, which must be missing or empty. A killed process may have left unfinished
/// files. These do not count, because [`write_node`](super::write_node) replaces them.
///
/// # Errors
/// The directory contains files ([`Error::NotEmpty`]). The call also fails if the path is not a directory, or is read-only.
pub fn require_free_for_node(directory: &Path) -> Result<(), Error> {
    choose_draft_place(directory, Leftover::Replace).map(|_| ())
}

/// Creates a directory atomically. `fill` writes the content into a temporary directory, the *draft*, or returns false to abort. The
/// content is then moved into place. `leftover` says what to do if a killed run has left its draft behind.
pub(super) fn publish(
    directory: &Path,
    leftover: Leftover,
    fill: impl FnOnce(&Path) -> Result<bool, Error>,
) -> Result<(), Error> {
    let place = choose_draft_place(directory, leftover)?;
    let (parent, name) = split(directory).unwrap_or_default();
    let draft_path = match place {
        DraftPlace::Sibling => {
            fs::create_dir_all(&parent).map_err(|cause| write_error(&parent, cause))?;
            parent.join(draft_name(&name))
        }
        DraftPlace::Inside => directory.join(names::DRAFT),
    };
    let draft = Draft::new(draft_path, leftover)?;
    let is_complete = fill(&draft.0)?;
    if !is_complete {
        return Err(Error::Stopped { path: directory.to_owned() });
    }
    match place {
        DraftPlace::Sibling => {
            fs::rename(&draft.0, directory).map_err(|cause| write_error(directory, cause))?;
            sync_directory(&parent)
        }
        DraftPlace::Inside => {
            move_out(&draft.0, directory).map_err(|cause| write_error(directory, cause))?;
            // Dropping the draft deletes its directory, which is now empty.
            drop(draft);
            sync_directory(directory)
        }
    }
}

/// Chooses where to put the *draft*, a temporary directory that receives the content first. The final destination, `directory`, must be
/// missing, empty or left over from a killed run. Fails otherwise, or if `directory` cannot be written.
fn choose_draft_place(directory: &Path, leftover: Leftover) -> Result<DraftPlace, Error> {
    let file_names: BTreeSet<OsString> = match fs::read_dir(directory) {
        Ok(entries) => entry_names(entries).map_err(|cause| write_error(directory, cause))?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            require_creatable(directory)?;
            return Ok(DraftPlace::Sibling);
        }
        Err(cause) => return Err(write_error(directory, cause)),
    };
    let has_old_draft = file_names.iter().any(|name| name == names::DRAFT);
    if has_old_draft && leftover == Leftover::Refuse {
        return Err(Error::Leftover { path: directory.join(names::DRAFT) });
    }
    // An old draft shows that an earlier run was killed. Any other files in the directory come from that run too, and will be replaced.
    let has_files = file_names.iter().any(|name| name != LOST_AND_FOUND);
    if has_files && !has_old_draft {
        return Err(Error::NotEmpty { path: directory.to_owned() });
    }
    // With `Sibling`, a rename replaces the directory with the draft. That works only if the directory is completely empty, without even
    // `lost+found`.
    if file_names.is_empty() && can_be_replaced(directory).map_err(|cause| write_error(directory, cause))? {
        return Ok(DraftPlace::Sibling);
    }
    require_writable(directory).map_err(|cause| write_error(directory, cause))?;
    Ok(DraftPlace::Inside)
}

fn entry_names<C: FromIterator<OsString>>(entries: fs::ReadDir) -> io::Result<C> {
    entries.map(|entry| Ok(entry?.file_name())).collect()
}

fn require_creatable(directory: &Path) -> Result<(), Error> {
    let no_place = || Error::NoPlace { path: directory.to_owned() };
    if directory.is_symlink() {
        return Err(no_place());
    }
    let (parent, _) = split(directory).ok_or_else(no_place)?;
    let nearest_existing_ancestor =
        parent.ancestors().find(|ancestor| ancestor.exists()).unwrap_or(Path::new("."));
    require_writable(nearest_existing_ancestor).map_err(|cause| write_error(directory, cause))
}

/// Checks that the directory is writable, by creating a directory in it.
fn require_writable(directory: &Path) -> io::Result<()> {
    let trial = directory.join(format!(".phalanx.trial-{}", std::process::id()));
    // In a container, the process ID can be the same on every run. So a killed process may have left a trial directory with this very name.
    // Remove that directory first.
    let _ = fs::remove_dir(&trial);
    fs::create_dir(&trial)?;
    fs::remove_dir(&trial)
}

/// Whether a rename can replace this empty directory. A mount point cannot be renamed, and no check detects every kind of mount point. So
/// this function renames the directory as a test, and then renames it back.
fn can_be_replaced(directory: &Path) -> io::Result<bool> {
    if directory.is_symlink() {
        return Ok(false);
    }
    let Some((parent, name)) = split(directory) else { return Ok(false) };
    let away = parent.join(format!(".{name}.trial"));
    if fs::rename(directory, &away).is_err() {
        return Ok(false);
    }
    fs::rename(&away, directory).map(|()| true)
}

/// Moves all files from `draft` into `directory`. The cluster lock is moved last. If a step fails, removes the files that were already
/// moved.
fn move_out(draft: &Path, directory: &Path) -> io::Result<()> {
    keep_private(draft, directory)?;
    let mut file_names: Vec<OsString> = entry_names(fs::read_dir(draft)?)?;
    // The lock moves last, because a directory with a lock counts as complete. `false` sorts before `true`.
    file_names.sort_by_key(|name| name == names::LOCK);
    let mut moved = Vec::new();
    for name in file_names {
        let place = directory.join(&name);
        // An earlier run that was killed may have left a file of this name in the directory.
        remove(&place);
        // Sync before each rename, so that all earlier renames are durable. Then, if the cluster lock is in place after a crash, so are all
        // other files.
        let result = durable::sync(directory).and_then(|()| fs::rename(draft.join(&name), &place));
        moved.push(place);
        if let Err(error) = result {
            for place in &moved {
                remove(place);
            }
            return Err(error);
        }
    }
    Ok(())
}

/// Removes each permission from `directory` that `draft` does not have. `draft` is the temporary directory in which the files for
/// `directory` were staged.
///
/// If another user owns `directory`, its permissions cannot be changed. That error is ignored, and each file is then protected only by its
/// own permissions.
fn keep_private(draft: &Path, directory: &Path) -> io::Result<()> {
    const PERMISSION_BITS: u32 = 0o777;
    let directory_mode = fs::metadata(directory)?.permissions().mode();
    let draft_mode = fs::metadata(draft)?.permissions().mode();
    let common_permissions = directory_mode & draft_mode & PERMISSION_BITS;
    // The rest of the mode, such as the setgid and sticky bits, stays unchanged.
    let special_bits = directory_mode & !PERMISSION_BITS;
    let private = common_permissions | special_bits;
    let _ = fs::set_permissions(directory, fs::Permissions::from_mode(private));
    Ok(())
}

/// Removes a file or a directory, ignoring errors. If the path remains, the caller's next step fails and reports the problem.
fn remove(path: &Path) {
    let _ = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
}

/// Splits a path into its parent and its last component. Returns `None` if the path has no name, such as `/` or `..`.
pub(super) fn split(directory: &Path) -> Option<(PathBuf, String)> {
    let name = directory.file_name()?.to_string_lossy().into_owned();
    let parent = directory.parent().filter(|parent| !parent.as_os_str().is_empty());
    Some((parent.unwrap_or(Path::new(".")).to_owned(), name))
}

/// Returns the temporary (draft) name under which `name` is written before it is renamed into place. If the process is killed, the draft
/// may stay behind with secrets in it. The name is always the same, so the next process finds that draft.
pub(super) fn draft_name(name: &str) -> String {
    format!(".{name}.draft")
}

/// A temporary directory in which files are staged before they are moved to the target directory. It is removed when dropped, unless it was
/// moved into place.
struct Draft(PathBuf);

impl Draft {
    fn new(path: PathBuf, leftover: Leftover) -> Result<Draft, Error> {
        match fs::create_dir(&path) {
            Ok(()) => Ok(Draft(path)),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => match leftover {
                Leftover::Refuse => Err(Error::Leftover { path }),
                Leftover::Replace => match clear_draft(&path) {
                    Ok(()) => Ok(Draft(path)),
                    Err(cause) => Err(write_error(&path, cause)),
                },
            },
            Err(cause) => Err(write_error(&path, cause)),
        }
    }
}

/// Empties `draft`, a staging directory that a killed process has left behind.
///
/// The killed process may have moved only some of the files from `draft` to their destination directory. A later run recognises such an
/// incomplete destination by the presence of `draft`. So `draft` itself is not deleted.
fn clear_draft(draft: &Path) -> io::Result<()> {
    for entry in fs::read_dir(draft)? {
        remove(&entry?.path());
    }
    Ok(())
}

impl Drop for Draft {
    fn drop(&mut self) {
        // After a successful rename, nothing is left to remove. After an error, the draft may still contain secrets, so it must be deleted.
        let _ = fs::remove_dir_all(&self.0);
    }
}
