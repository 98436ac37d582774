//! Why an operator has to make a new backup.

/// Why a backup is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupNeed {
    /// The node has none.
    NoBackup,
    /// A ceremony has made key shares that no backup has.
    NewShares,
    /// The last backup has a former lock.
    NewLock,
    /// The last backup is of a release whose backups do not outlast a change.
    NoRecoveryKey,
}
