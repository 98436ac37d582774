//! Makes changes to directories survive a power loss.

use std::fs::{self, File};
use std::io;
use std::path::Path;

/// Waits until a file, or the entries of a directory, are on disk.
///
/// # Errors
/// The path cannot be opened or synced.
pub fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Waits until the name of `path` is on disk.
///
/// # Errors
/// Its directory cannot be opened or synced.
pub fn sync_name(path: &Path) -> io::Result<()> {
    sync(&path.with_file_name("."))
}

/// Renames a file or a directory, and waits until the new name is on disk.
///
/// # Errors
/// The rename or the sync fails.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_name(to)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_synced_in_its_own_directory() {
        let directory = tempfile::tempdir().expect("a directory");
        assert!(sync_name(&directory.path().join("new")).is_ok());
        assert!(sync_name(&directory.path().join("gone/new")).is_err());
        assert!(sync_name(Path::new("bare")).is_ok(), "it is in the working directory");
    }
}
