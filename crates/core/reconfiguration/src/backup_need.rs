//! The reasons why an operator has to make a new backup.

/// Why a backup is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupNeed {
    /// The node has no backup.
    NoBackup,
    /// A ceremony has created key shares that are not in any backup.
    NewShares,
    /// The last backup contains a previous cluster lock.
    NewLock,
    /// The last backup was made by an older release. It lacks the recovery key that decrypts later key shares stored at peers, so it
    /// becomes useless once the cluster changes.
    NoRecoveryKey,
}
