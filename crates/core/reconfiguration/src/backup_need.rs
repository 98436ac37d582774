//! The reasons why an operator has to make a new backup.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupNeed {
    NoBackup,
    /// A ceremony has created key shares that are not in any backup.
    NewShares,
    /// The cluster lock has changed since the last backup, for example because validators were added.
    NewLock,
    /// The last backup was made by an older release, and becomes useless once the key shares change. Peers store an encrypted copy of a
    /// node's new key shares, but this backup lacks the key to decrypt that copy.
    NoRecoveryKey,
}
