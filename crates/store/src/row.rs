//! The columns of [the table of a node's files](crate::names::TABLE).

/// One file or directory of a node.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    /// The name of the file or directory.
    pub name: &'static str,
    /// The directory that contains the file.
    pub place: Place,
    /// Whether the name is that of a file or of a directory.
    pub shape: Shape,
    /// Who writes the file.
    pub writer: Writer,
    /// What a backup and a restore do with the file.
    pub backup: Backup,
    /// What the switch to the next lock does with the file.
    pub switch: Switch,
    /// What a confined node may do with the file.
    pub access: Access,
    /// The consequence if the node ignores this JSON file because it is damaged. Empty if checks need not report the damage.
    pub loss: &'static str,
}

/// Where a file lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// At the path that the file's own flag gives, by default beside the cluster lock.
    Flag,
    /// Beside the cluster lock, whose directory may be read-only.
    Lock,
    /// Beside the slashing ledger.
    Ledger,
}

/// Whether a name is that of a directory.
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
    /// The set-up, a restore or the operator. The node changes the file only when it switches locks, so the file may be read-only.
    SetUp,
    /// The node.
    Node,
    /// The operator's commands.
    Commands,
    /// The node and the commands.
    Both,
}

/// What a backup and a restore do with a file. A variant's number is the first version of the backup format that includes the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backup {
    /// Backups omit the file, so a restored node lacks it.
    Omitted,
    /// The file is copied unchanged, if it exists.
    Copied(u64),
    /// The backup selects or generates the file's content.
    Built(u64),
    /// Backups omit the file, and the restore creates it anew.
    Rebuilt,
}

/// What the switch to the next lock does with a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Switch {
    /// The file stays as it is.
    Stays,
    /// The file is replaced by the file of the same name in the next lock's directory, if there is one.
    Brought,
    /// The file is deleted.
    Removed,
    /// A step of `LockRotation::switch` may write or replace the file.
    Replaced,
}

/// What a confined node may do with a file, or with the files in a directory. An intruder in the node can do the same.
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
    /// The access differs between the files in the directory.
    Parts,
}
