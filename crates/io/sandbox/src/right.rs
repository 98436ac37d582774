//! The access rights that a broker can grant for a path.

/// What a confined process may do with one path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// Read the file, or list the directory.
    Read,
    /// Create and list the directory.
    Directory,
    /// Read and delete the file, but never create or change it.
    Delete,
    /// Create the file and open it for appending, but never read it.
    Append,
    /// Read, create, change and delete the file. Also rename it, if the new path has the `Write` right too.
    Write,
    /// Connect to the local socket.
    Connect,
}
