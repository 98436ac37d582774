//! The columns of [the table of a node's files](crate::names::TABLE).

/// Describes one file or directory in a node's data directory, and how backups, lock rotation and the sandbox treat it.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    /// The name of the file or directory.
    pub name: &'static str,
    /// The directory that contains the file.
    pub place: Place,
    /// Whether `name` refers to a file or a directory.
    pub shape: Shape,
    /// Who writes the file.
    pub writer: Writer,
    /// What a backup and a restore do with the file.
    pub backup: Backup,
    /// What happens to this row's file when the node switches to a new cluster lock.
    pub switch: Switch,
    /// What a confined node may do with the file.
    pub access: Access,
    /// Describes what the node loses if this JSON file is damaged. `phalanx check` and backups print this text when they find damage. If
    /// the text is empty, the file is not checked.
    pub loss: &'static str,
}

/// Where one of a node's files is located.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// A command-line flag sets the path. By default, the file is next to the cluster lock.
    Flag,
    /// The file is in the same directory as the cluster lock. That directory may be read-only.
    Lock,
    /// The file is in the same directory as the slashing protection database.
    Ledger,
}

/// Whether a name in the data directory refers to a file or a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// One file.
    File,
    /// A directory.
    Directory,
}

/// Who writes a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// The file is written by cluster setup, by a restore, or manually by the operator. The node needs write access only when it switches
    /// to a new cluster lock.
    SetUp,
    /// Only the node writes the file.
    Node,
    /// Only the operator's commands write the file.
    Commands,
    /// Both the node and the operator's commands write the file.
    Both,
}

/// How backups and restores treat one file of the data directory. The field of `Copied` and `Built` is the first version of the backup
/// format that includes the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backup {
    /// Backups omit the file, so a restored node lacks it.
    Omitted,
    /// The file is copied unchanged, if it exists. The number is the first version of the backup format that includes the file.
    Copied(u64),
    /// The backup generates this file's content instead of copying the file. The field is the first version of the backup format that
    /// includes the file.
    Built(u64),
    /// The file is not in the backup. A restore writes a fresh file.
    Rebuilt,
}

/// What happens to a file when the node switches to the next lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Switch {
    /// Switching to the next cluster lock leaves the file unchanged.
    Stays,
    /// If the next cluster lock's directory has this file, switching to that lock moves the file into the node's directory.
    Brought,
    /// The file is deleted.
    Removed,
    /// `LockRotation::switch` replaces or creates the file if the cluster change requires it. Choosing this variant is not enough: the
    /// switch needs its own code for each such file.
    Replaced,
}

/// What a sandboxed node is allowed to do with a file, or with the files in a directory. A compromised node has the same rights.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// The node has no access.
    Closed,
    /// The node may read the file.
    Read,
    /// The node may read and delete the file.
    Delete,
    /// The node may read, write and delete the file.
    Write,
    /// The path is a directory, and the node's access is defined separately for each file or subdirectory in it.
    Parts,
}
