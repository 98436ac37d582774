//! Measures the free space on the disk that holds the slashing ledger.

use std::io;
use std::path::Path;

/// Returns the number of bytes that this user can still write in `directory`.
///
/// # Errors
/// The directory cannot be accessed.
pub fn free_space(directory: &Path) -> io::Result<u64> {
    let disk = rustix::fs::statvfs(directory)?;
    Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
}
