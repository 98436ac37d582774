//! Errors from creating or restoring a backup. Each message says what to do.

use error_help::{Explain, Explanation};

#[derive(Debug, thiserror::Error)]
#[error("{}", self.explain())]
pub enum Error {
    /// The node's files would not produce a restorable backup, for example because it is in the middle of switching to a new cluster lock.
    Unfit(Explanation),
    /// The file is not a backup.
    NoBackup(String),
    /// The passphrase does not decrypt the file. The format cannot distinguish this from a corrupt header.
    WrongPassphrase,
    /// The file has changed since it was written.
    Damaged(String),
    /// A share bundle cannot be created or used. A bundle is an encrypted copy of a node's current key shares, for a node that is restored
    /// from an older backup.
    ShareBundle(Explanation),
    /// The backup file requires a higher scrypt work factor than is allowed, or has a format version that this release does not support.
    Unsupported(Explanation),
    /// A keystore or a password cannot be read.
    Keystores(#[from] custody::Error),
    /// A file cannot be read or written.
    Store(#[from] store::Error),
}

impl Explain for Error {
    fn explain(&self) -> Explanation {
        match self {
            Error::Unfit(why) => why.within("backup failed"),
            Error::NoBackup(why) => Explanation::new(format!("not a Phalanx backup: {why}"))
                .help("Use the file created by `phalanx backup`"),
            Error::WrongPassphrase => Explanation::new("wrong passphrase")
                .help("If you are sure the passphrase is correct, the start of the file is corrupt: try another copy"),
            Error::Damaged(why) => {
                Explanation::new(format!("the backup is corrupt: {why}")).help("Try another copy")
            }
            Error::ShareBundle(why) => why.within("cannot use the encrypted share bundle (parcel)"),
            Error::Unsupported(why) => why.clone(),
            Error::Keystores(error) => error.explain(),
            Error::Store(error) => error.explain(),
        }
    }
}
