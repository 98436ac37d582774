//! Why a backup cannot be made or restored. Each message says what to do.

/// Why a backup cannot be made or restored.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The node's files would not make a backup that restores.
    #[error("no backup was made: {0}")]
    Unfit(String),
    /// The file is something else than a backup.
    #[error("this is no backup of Phalanx: {0}. Name the file that `phalanx backup` has written")]
    NoBackup(String),
    /// The passphrase does not open the file. The format cannot tell that from damage in the header.
    #[error(
        "the passphrase is wrong. If you are sure of it, the beginning of the file is damaged: try another copy"
    )]
    WrongPassphrase,
    /// The file has changed since it was written.
    #[error("the backup is damaged: {0}. Try another copy")]
    Damaged(String),
    /// A parcel does not give this backup newer key shares.
    #[error("the parcel cannot be used: {0}")]
    Parcel(&'static str),
    /// The file is beyond a limit, or of a later release.
    #[error("{0}")]
    Unsupported(String),
    /// A keystore or a password cannot be read.
    #[error(transparent)]
    Keystores(#[from] custody::Error),
    /// A file cannot be read or written.
    #[error(transparent)]
    Store(#[from] store::Error),
}
