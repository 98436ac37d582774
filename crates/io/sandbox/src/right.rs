//! The kinds of access to a path that a sandboxed process can be granted.

/// What a confined process may do with one path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    Read,
    /// The sandboxed process may create a directory at this path, and list its entries.
    Directory,
    /// The sandboxed process may read and delete the file, but may not create or change it.
    Delete,
    /// Create the file and open it for appending, but never read it.
    Append,
    /// Read, create, change and delete the file. Also rename it, if the new path has the `Write` right too.
    Write,
    /// The sandboxed process may connect to the Unix socket at this path.
    Connect,
}
