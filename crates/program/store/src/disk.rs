//! The room on the disk of the slashing ledger.

use std::io;
use std::path::Path;

/// The bytes that this user can still write in the directory.
///
/// # Errors
/// The directory cannot be reached.
pub fn free_space(directory: &Path) -> io::Result<u64> {
    let disk = rustix::fs::statvfs(directory)?;
    Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
}
