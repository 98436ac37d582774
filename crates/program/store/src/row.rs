//! The types that describe each file in a node's data directory: where it is, who writes it, whether it is backed up, and so on.
//! [`TABLE`](crate::names::TABLE) has one `Row` per file or directory.

/// Describes one file or directory in a node's data directory. This includes whether it is backed up, what happens to it when the cluster
/// lock is replaced, and whether the sandboxed node process may access it.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    pub name: &'static str,
    /// Where the file or directory called `name` is stored, such as next to the cluster lock.
    pub place: Place,
    pub shape: Shape,
    /// Who writes this entry of the data directory, such as the running node or the operator's CLI commands.
    pub writer: Writer,
    pub backup: Backup,
    /// What happens to the file when the node switches to a new cluster lock after a cluster change.
    pub switch: Switch,
    pub edit: Edit,
    /// What the node process may do with the file when it runs in its sandbox.
    pub access: Access,
    /// What the node loses if this file is corrupt, such as "your signature for that exit is lost". `phalanx check` and `phalanx backup`
    /// print this text if the file is not valid JSON. If the text is empty, they skip the JSON test for this file.
    pub loss: &'static str,
}

/// Where one of a node's files is stored: next to the cluster lock, next to the slashing protection database, or at a path given on the
/// command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// A command-line flag sets the file's path. Without the flag, the file is in the same directory as the cluster lock.
    Flag,
    /// The file is in the same directory as the cluster lock. That directory may be read-only.
    Lock,
    /// The file is in the same directory as the slashing protection database.
    Ledger,
}

/// Whether a name in the data directory refers to a file or a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// The name refers to a single file, not a directory.
    File,
    Directory,
}

/// Who writes a given file in the data directory: cluster setup, the running node, the operator's CLI commands, or both of the last two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// The file is written by cluster setup, by a restore, or manually by the operator. The node does not write it, except when switching
    /// to a new cluster lock.
    SetUp,
    /// Only the node writes the file.
    Node,
    /// Only the operator's `phalanx` commands write the file. The running node never does.
    Commands,
    Both,
}

/// How backups and restores treat one file of the data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backup {
    /// Backups omit the file, so a restored node lacks it.
    Omitted,
    /// The file is copied unchanged, if it exists.
    Copied,
    /// The backup generates this file's content instead of copying the file.
    Built,
    /// The file is not in the backup. A restore writes a fresh file.
    Rebuilt,
}

/// What happens to a file in the data directory when the node switches to a new cluster lock after a cluster change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Switch {
    Stays,
    /// A new version of this data directory file may be staged together with a new cluster lock. The node installs that version when it
    /// switches to the lock. If none was staged, the file stays as it is.
    Brought,
    Removed,
    /// When the node switches to a new cluster lock, it replaces or creates this data directory file if the cluster change requires it.
    ///
    /// Marking a file as `Replaced` in `names::TABLE` does not make that happen. You must also write the code for that file in
    /// `LockRotation::switch`.
    Replaced,
}

/// How the file gets into the new directory that `phalanx edit` makes, while the old node may still be running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edit {
    /// It belongs to the old node. The operator moves the ledger and the settings, if the new node needs them.
    Left,
    /// The ceremony writes it together with the new lock.
    ByCeremony,
    /// It is copied unchanged.
    Taken,
    /// `edit` has its own code for it, because a plain copy would be wrong.
    Converted,
}

/// What a sandboxed node is allowed to do with a file, or with the files in a directory. A compromised node has the same rights.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// The sandboxed node may not read, write or delete the file.
    Closed,
    /// The node may read the file.
    Read,
    /// The node may read and delete the file.
    Delete,
    /// The node may read, write and delete the file.
    Write,
    /// The path is a directory with no single permission. What the sandboxed node may read, write or delete is defined separately for each
    /// file or subdirectory in it.
    Parts,
}
